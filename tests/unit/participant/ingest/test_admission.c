/* SPDX-License-Identifier: Apache-2.0 */
/* Admission in front of a model of a CPU, which the running loads share equally. */
#include "participant/ingest/admission.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>

enum { MB = 1000 * 1000, BYTES_PER_S = 10 * MB, LOADS_MAX = 8192, GROUPS = 2 };

/* Clients of one kind. */
struct group {
    uint64_t size, user;
    uint64_t per_s, writers;       /* an open or a closed loop */
    uint64_t timeout_ms;           /* 0: none */
    uint64_t extra_ms;             /* that a load spends in `extra`, without CPU */
    enum admission_activity extra; /* ADMISSION_IDLE unless set */
    uint64_t active, due;
    uint64_t stored, queued, longest_ms; /* in the last run */
};

struct model_load {
    struct admission_ticket ticket;
    struct group *group; /* NULL if unused */
    uint64_t sent_ms, extra_ms;
};

static struct {
    struct admission admission;
    struct group groups[GROUPS];
    struct model_load loads[LOADS_MAX];
    size_t used, free_from;
    uint64_t now_ms, commit_ms;
} m;

static struct group *reset(struct group first)
{
    memset(&m, 0, sizeof m);
    m.groups[0] = first;
    return m.groups;
}

static void send_load(struct group *group)
{
    while (m.loads[m.free_from].group != NULL)
        assert_true(++m.free_from < LOADS_MAX);
    struct model_load *load = &m.loads[m.free_from];

    m.used = MAX(m.used, m.free_from + 1);
    *load = (struct model_load){
        .ticket = {.user = group->user, .size = group->size}, .group = group, .sent_ms = m.now_ms};
    group->active++;
    if (admission_is_full(&m.admission, &load->ticket)) {
        admission_enqueue(&m.admission, &load->ticket, m.now_ms);
        group->queued++;
    } else {
        admission_run(&m.admission, &load->ticket);
    }
}

static bool needs_cpu(const struct model_load *load)
{
    return load->ticket.state == TICKET_RUNNING && load->extra_ms >= load->group->extra_ms;
}

static void advance(struct model_load *load, uint64_t bytes)
{
    struct group *group = load->group;
    const uint64_t age_ms = m.now_ms - load->sent_ms;

    load->ticket.activity = needs_cpu(load) ? ADMISSION_BUSY : group->extra;
    load->ticket.progress += needs_cpu(load) ? bytes : 0;
    load->extra_ms += load->ticket.state == TICKET_RUNNING ? ADMISSION_TICK_MS : 0;
    group->longest_ms = MAX(group->longest_ms, age_ms);
    const bool is_stored = load->ticket.progress >= group->size;
    if (is_stored || age_ms == group->timeout_ms) {
        admission_leave(&m.admission, &load->ticket, is_stored, !is_stored, m.now_ms);
        group->stored += is_stored;
        group->active--;
        load->group = NULL;
    }
}

static void tick(void)
{
    uint64_t running = 0;

    m.now_ms += ADMISSION_TICK_MS;
    m.free_from = 0;
    for (size_t i = 0; i < m.used; i++)
        running += needs_cpu(&m.loads[i]);
    for (size_t i = 0; i < m.used; i++)
        if (m.loads[i].group != NULL)
            advance(&m.loads[i], BYTES_PER_S / 1000 * ADMISSION_TICK_MS / MAX(running, 1));
    admission_tick(&m.admission, m.commit_ms, m.now_ms);
    for (struct admission_ticket *t; (t = admission_next(&m.admission, m.now_ms)) != NULL;)
        admission_run(&m.admission, t);
    for (struct group *g = m.groups; g < m.groups + GROUPS; g++) {
        for (g->due += g->per_s * ADMISSION_TICK_MS; g->due >= 1000; g->due -= 1000)
            send_load(g);
        while (g->active < g->writers)
            send_load(g);
    }
}

/* Returns the first group's goodput, in percent of the capacity. */
static uint64_t run(uint64_t seconds)
{
    for (struct group *g = m.groups; g < m.groups + GROUPS; g++)
        g->stored = g->queued = g->longest_ms = 0;
    for (uint64_t i = 0; i < seconds * 1000 / ADMISSION_TICK_MS; i++)
        tick();
    return 100 * m.groups[0].stored * m.groups[0].size / (seconds * BYTES_PER_S);
}

static void test_goodput_and_recovery(void **state)
{
    static const struct group cases[] = {{.size = MB, .per_s = 25, .timeout_ms = 5000},
                                         {.size = MB, .per_s = 100, .timeout_ms = 5000},
                                         {.size = MB, .per_s = 25, .timeout_ms = 15000},
                                         {.size = 20000, .per_s = 1250, .timeout_ms = 5000},
                                         {.size = 8 * MB, .per_s = 3, .timeout_ms = 5000}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct group *g = reset(cases[i]);

        assert_in_range(run(60), 80, 100);
        assert_true(admission_is_overloaded(&m.admission, m.now_ms));
        g->per_s = BYTES_PER_S / g->size / 2;
        run(g->timeout_ms / 1000 + 5);
        run(5);
        assert_int_equal(g->queued, 0);
        assert_false(admission_is_overloaded(&m.admission, m.now_ms));
    }
}

/* Several participants share the same disks, so one load too many on each doubles every wait. */
static void test_limit_is_rounded_to_whole_loads(void **state)
{
    struct group *g = reset((struct group){.size = 15 * MB, .per_s = 3, .timeout_ms = 5000});

    (void)state;
    run(20);
    for (int i = 0; i < 20; i++) {
        run(1);
        assert_int_equal(g->active - m.admission.queued, 1);
    }
}

/* Each load takes three times the target, as when other participants fill the stores' queues. */
static void test_few_small_loads_run_beyond_those_that_finish(void **state)
{
    struct group *g = reset((struct group){
        .size = 10000, .per_s = 40, .timeout_ms = 5000, .extra_ms = 3000, .extra = ADMISSION_BUSY});

    (void)state;
    run(60);
    assert_in_range(g->active - m.admission.queued, 4, 12);
}

static void test_patient_writers_do_not_starve(void **state)
{
    struct group *g = reset((struct group){.size = MB, .writers = 64});

    (void)state;
    assert_in_range(run(60), 90, 100);
    assert_in_range(g->longest_ms, 6000, 15000);
    g = reset((struct group){.size = MB, .writers = 2});
    g[1] = (struct group){.size = MB, .per_s = 25, .timeout_ms = 5000};
    run(60);
    assert_in_range(g->longest_ms, 1000, 10000);
}

static void test_others_pass_a_flood(void **state)
{
    struct group *g = reset((struct group){.size = MB, .per_s = 50, .timeout_ms = 5000});

    (void)state;
    run(10);
    g[1] = (struct group){.size = 1000, .per_s = 20};
    run(10);
    assert_int_equal(g[1].queued, 0);
    g[1].per_s = 0;
    run(1);
    g[1] = (struct group){.size = MB, .per_s = 3, .user = 1};
    run(30);
    assert_in_range(g[1].longest_ms, 1, 3000);
}

static void test_what_is_not_overload(void **state)
{
    static const struct group cases[] = {
        {.size = MB, .per_s = 5, .extra_ms = 20000, .extra = ADMISSION_IDLE},
        {.size = MB, .per_s = 5, .extra_ms = 3000, .extra = ADMISSION_FINISHING},
        {.size = MB, .per_s = 5, .extra_ms = 3000, .extra = ADMISSION_BUSY}, /* slow syncs */
        {.size = 200 * MB, .writers = 1}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct group *g = reset(cases[i]);

        m.commit_ms = g->extra == ADMISSION_BUSY ? 1000 : 0;
        run(60);
        assert_int_equal(g->queued, 0);
    }
    const struct group *g = reset((struct group){.size = MB, .writers = 6});
    run(1);
    m.now_ms += 60000; /* suspended */
    run(5);
    assert_int_equal(g->queued, 0);
}

static void test_idle_uploads_use_no_capacity(void **state)
{
    struct group *g = reset((struct group){.size = MB, .per_s = 25, .timeout_ms = 5000});

    (void)state;
    g[1] = (struct group){.size = MB, .per_s = 5, .extra_ms = UINT64_MAX, .user = 1};
    assert_in_range(run(60), 85, 100);
}

static void test_load_that_lacks_memory_stays_queued(void **state)
{
    struct admission_ticket lacking = {.size = MB, .lacks_memory = true};
    const struct group *g = reset((struct group){.size = MB, .per_s = 1});

    (void)state;
    assert_true(admission_is_full(&m.admission, &lacking));
    admission_enqueue(&m.admission, &lacking, m.now_ms);
    run(4);
    assert_false(admission_is_overloaded(&m.admission, m.now_ms));
    run(60);
    assert_true(admission_is_overloaded(&m.admission, m.now_ms));
    assert_int_equal(lacking.state, TICKET_QUEUED);
    assert_int_equal(g->queued, 0); /* loads that have memory pass it */
    lacking.lacks_memory = false;
    tick();
    assert_int_equal(lacking.state, TICKET_RUNNING);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_goodput_and_recovery),
        cmocka_unit_test(test_limit_is_rounded_to_whole_loads),
        cmocka_unit_test(test_few_small_loads_run_beyond_those_that_finish),
        cmocka_unit_test(test_patient_writers_do_not_starve),
        cmocka_unit_test(test_others_pass_a_flood),
        cmocka_unit_test(test_what_is_not_overload),
        cmocka_unit_test(test_idle_uploads_use_no_capacity),
        cmocka_unit_test(test_load_that_lacks_memory_stays_queued),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
