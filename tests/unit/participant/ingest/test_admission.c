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
    uint64_t size, user, memory;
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
    m.admission.free_memory = UINT64_MAX;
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
        .ticket = {.user = group->user, .size = group->size, .memory = group->memory},
        .group = group,
        .sent_ms = m.now_ms};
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
    while (admission_next(&m.admission, m.now_ms) != NULL)
        continue;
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

static void test_lasting_waits_for_memory_are_overload(void **state)
{
    (void)state;
    reset((struct group){0});
    m.admission.has_memory_waiters = true;
    run(4);
    assert_false(admission_is_overloaded(&m.admission, m.now_ms));
    run(60);
    assert_true(admission_is_overloaded(&m.admission, m.now_ms));
    m.admission.has_memory_waiters = false;
    run(6);
    assert_false(admission_is_overloaded(&m.admission, m.now_ms));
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

/* Sends loads that need 16 MiB each, and returns how many of them need not queue. */
static uint64_t send_burst(struct group *group, uint64_t count)
{
    const uint64_t queued = group->queued;

    group->size = 8 * MB;
    group->memory = 16 << 20;
    for (uint64_t i = 0; i < count; i++)
        send_load(group);
    return count - (group->queued - queued);
}

static void test_burst_waits_for_memory(void **state)
{
    struct group *g = reset((struct group){.extra_ms = 2000, .extra = ADMISSION_BEGINNING});

    (void)state;
    m.admission.free_memory = 50 << 20;
    assert_int_equal(send_burst(g, 10), 3);
    run(1); /* loads that wait for the leader keep their memory */
    assert_int_equal(m.admission.queued, 7);
    run(60);
    assert_int_equal(g->stored, 10);
    assert_int_equal(m.admission.starting_memory, 0);

    static const enum admission_activity make_room[] = {ADMISSION_IDLE, ADMISSION_FINISHING};
    for (size_t i = 0; i < 2; i++) {
        g = reset((struct group){.extra_ms = UINT64_MAX, .extra = make_room[i]});
        m.admission.free_memory = 50 << 20;
        assert_int_equal(send_burst(g, 10), 3);
        run(2);
        assert_int_equal(m.admission.queued, 0);
    }
}

static void test_each_user_runs_one_load_without_memory(void **state)
{
    struct group *g = reset((struct group){.extra_ms = UINT64_MAX, .extra = ADMISSION_BUSY});

    (void)state;
    m.admission.free_memory = 0;
    assert_int_equal(send_burst(g, 3), 1);
    run(20);
    assert_int_equal(m.admission.queued, 2);
    struct admission_ticket of_other_class = {.size = MB, .memory = 4 * MB};
    assert_false(admission_is_full(&m.admission, &of_other_class));
    of_other_class.lacks_memory = true;
    assert_true(admission_is_full(&m.admission, &of_other_class));
    g[1].user = 1;
    assert_int_equal(send_burst(&g[1], 3), 1);
    run(10);
    assert_int_equal(g[1].stored, 3);

    /* The old load has taken its memory, so none is kept for it. */
    m.admission.free_memory = 32 << 20;
    tick();
    assert_in_range(m.admission.queued, 0, 1);
}

static void test_large_load_leaves_the_memory_of_small_ones(void **state)
{
    struct admission admission = {.free_memory = 256 * MB, .free_for_large = 16 * MB};
    struct admission_ticket first = {.memory = 16 * MB, .is_large = true}, second = first;
    const struct admission_ticket small = {.memory = MB};

    (void)state;
    admission_run(&admission, &first);
    assert_true(admission_is_full(&admission, &second));
    assert_false(admission_is_full(&admission, &small));
    admission.free_for_large = 32 * MB;
    assert_false(admission_is_full(&admission, &second));
}

/* An upload that waits for its client, and a load that arrives after it. */
struct slow_case {
    uint64_t size, kib_per_s, sending_s, free_mb;
    uint64_t next_user, next_size;
    uint64_t queued_s; /* expected of the next load */
};

static uint64_t queued_seconds(const struct slow_case *c)
{
    struct admission admission = {.free_memory = 256 * MB, .free_for_large = c->free_mb * MB};
    struct admission_ticket slow = {.size = c->size, .memory = 16 * MB, .is_large = true};
    struct admission_ticket next = {
        .user = c->next_user, .size = c->next_size, .memory = 16 * MB, .is_large = true};
    struct admission_ticket busy = next; /* a user's only load of a class would not wait */
    uint64_t now_ms = 0;

    slow.activity = ADMISSION_IDLE;
    admission_run(&admission, &slow);
    busy.activity = ADMISSION_BUSY;
    busy.memory = 1;
    if (next.user != slow.user || next.size != slow.size)
        admission_run(&admission, &busy);
    while (admission_is_full(&admission, &next) && now_ms < 1000 * 1000) {
        now_ms += ADMISSION_TICK_MS;
        slow.progress = c->kib_per_s * 1024 * MIN(now_ms, c->sending_s * 1000) / 1000;
        admission_tick(&admission, 0, now_ms);
    }
    return now_ms / 1000;
}

static void test_slow_upload_keeps_its_memory_reserved(void **state)
{
    enum { SIZE = 100 * MB };
    static const struct slow_case cases[] = {
        {SIZE, 128, 100, 20, 0, SIZE, 60},  /* for at most one minute */
        {SIZE, 16, 100, 20, 0, SIZE, 60},   /* at a low rate too */
        {SIZE, 128, 10, 20, 0, SIZE, 12},   /* until the client stops */
        {SIZE, 128, 100, 10, 0, SIZE, 102}, /* the next does not fit beside it */
        {SIZE, 1, 100, 20, 0, SIZE, 0},     /* the client sends too little */
        {0, 128, 100, 20, 0, 0, 0},         /* the size is unknown */
        {SIZE, 128, 100, 20, 0, 0, 0},      /* the size of the next is unknown */
        {SIZE, 128, 100, 20, 1, SIZE, 0},   /* the next is another user's */
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_int_equal(queued_seconds(&cases[i]), cases[i].queued_s);
}

static void test_slow_upload_delays_no_small_load_and_none_once_it_is_stored(void **state)
{
    struct admission admission = {.free_memory = 20 * MB, .free_for_large = 20 * MB};
    struct admission_ticket slow = {.size = 4 * MB, .memory = 16 * MB, .is_large = true};
    const struct admission_ticket large = slow, small = {.size = MB, .memory = 5 * MB};
    uint64_t now_ms = 0;

    (void)state;
    admission_run(&admission, &slow);
    slow.progress = MB;
    while (now_ms < 1000)
        admission_tick(&admission, 0, now_ms += ADMISSION_TICK_MS);
    assert_int_equal(admission.active, 1);
    assert_true(admission_is_full(&admission, &large));
    assert_false(admission_is_full(&admission, &small));
    slow.activity = ADMISSION_FINISHING;
    admission_tick(&admission, 0, now_ms + ADMISSION_TICK_MS);
    assert_false(admission_is_full(&admission, &large));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_goodput_and_recovery),
        cmocka_unit_test(test_limit_is_rounded_to_whole_loads),
        cmocka_unit_test(test_few_small_loads_run_beyond_those_that_finish),
        cmocka_unit_test(test_lasting_waits_for_memory_are_overload),
        cmocka_unit_test(test_patient_writers_do_not_starve),
        cmocka_unit_test(test_others_pass_a_flood),
        cmocka_unit_test(test_what_is_not_overload),
        cmocka_unit_test(test_idle_uploads_use_no_capacity),
        cmocka_unit_test(test_burst_waits_for_memory),
        cmocka_unit_test(test_each_user_runs_one_load_without_memory),
        cmocka_unit_test(test_large_load_leaves_the_memory_of_small_ones),
        cmocka_unit_test(test_slow_upload_keeps_its_memory_reserved),
        cmocka_unit_test(test_slow_upload_delays_no_small_load_and_none_once_it_is_stored),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
