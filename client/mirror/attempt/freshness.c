/* SPDX-License-Identifier: Apache-2.0 */
/* Declares to the cluster how fresh the mirrored tables are, so that a dead or slow mirror is reported.
 *
 * A mirror that has died cannot say so, and its position table goes on saying `current`. So the mirror
 * declares a deadline and its incomplete tables on that table, and the cluster reports both.
 *
 * The invariant: the declared list has every table that is not current in the visible version of the
 * position table. A table joins the list before the commit that makes it stale, and leaves after the
 * one that makes it current, so a crash can only leave too many. Each request is conditional on the
 * position table's version, which fences an earlier mirror.
 *
 * The deadline is DEADLINE_S after the last instant whose source transactions are known to be applied.
 * To find such an instant without comparing clocks, the mirror notes the end of the source's WAL every
 * second, and takes the newest of those that it has passed. Merely running or restarting renews nothing. */
#include "client/mirror/attempt/freshness.h"

#include <inttypes.h>

#include "common/base/ascii.h"
#include "common/base/checksum.h"
#include "common/base/utf8.h"
#include "common/catalog/freshness.h"

#define SEE_POSITION_TABLE "; see table " POSITION_TABLE

enum { DEADLINE_S = 60, RENEWALS_PER_DEADLINE = 6 };

static uint64_t deadline_s(void)
{
    const char *text = getenv("TIDEGATE_TEST_MIRROR_DEADLINE_S");
    uint64_t seconds;

    return text != NULL && ascii_parse_uint(text, 1, UINT32_MAX, &seconds) ? seconds : DEADLINE_S;
}

/* Declares a deadline and a JSON list of tables. Either may be NULL, and then stays as it is. */
static int declare(struct mirror *m, const uint64_t *within_s, const char *tables)
{
    struct buf body = BUF_INIT;

    buf_printf(&body, "{\"if_version\":%" PRIu64, m->position.version);
    if (within_s != NULL)
        buf_printf(&body, ",\"within_s\":%" PRIu64, *within_s);
    if (tables != NULL)
        buf_printf(&body, ",\"incomplete\":%s", tables);
    buf_append_u8(&body, '}');
    TG_CHECK_MEMORY(body.err == 0);
    const int err =
        target_declare(&m->target, POSITION_TABLE, buf_slice(&body), &m->freshness.declared);
    buf_close(&body);
    return err;
}

/* Prints one entry of the list. A reason that is too long loses its whole remedy, which follows a
 * semicolon, because a part of a command could do harm. */
static void print_entry(struct json_writer *out, const char *name, const char *reason,
                        bool is_stopped)
{
    char shortened[INCOMPLETE_REASON_BYTES];
    size_t name_len = strlen(name);

    if (strlen(reason) >= sizeof shortened) {
        const size_t len = utf8_prefix_len(reason, strcspn(reason, ";"),
                                           sizeof shortened - sizeof SEE_POSITION_TABLE);

        snprintf(shortened, sizeof shortened, "%.*s" SEE_POSITION_TABLE, (int)len, reason);
        reason = shortened;
    }
    while (!utf8_valid(name, name_len)) /* the name of a skipped table may have been cut */
        name_len--;
    json_writer_object(out);
    json_writer_key(out, "table");
    json_writer_slice(out, name_len > 0 ? slice_of(name, name_len) : slice_str(ANY_TABLE));
    json_member_str(out, "reason", reason);
    json_member_bool(out, "stopped", is_stopped);
    json_writer_object_end(out);
}

static void print_tables(const struct mirror *m, struct buf *text)
{
    struct json_writer out;
    unsigned count = 0;
    bool omits_stopped = false;

    json_writer_init(&out, text, 0);
    json_writer_array(&out);
    FOR_EACH_TABLE (table, m) {
        if (!table->saved.is_declared)
            continue;
        if (++count < INCOMPLETE_TABLES_MAX)
            print_entry(&out, table->name, table->facts.reason,
                        table_state(table) == TABLE_SKIPPED);
        else
            omits_stopped |= table_state(table) == TABLE_SKIPPED;
    }
    if (count >= INCOMPLETE_TABLES_MAX)
        print_entry(&out, ANY_TABLE, "further tables" SEE_POSITION_TABLE, omits_stopped);
    else if (m->lsn == 0)
        print_entry(&out, ANY_TABLE, "the mirror is creating its slot", false);
    json_writer_array_end(&out);
}

int freshness_declare_tables(struct mirror *m, bool is_visible)
{
    struct mirror_freshness *f = &m->freshness;
    struct buf text = BUF_INIT;
    bool has_grown = m->lsn == 0;

    FOR_EACH_TABLE (table, m) {
        const bool is_incomplete =
            table_state(table) != TABLE_CURRENT && table_state(table) != TABLE_REMOVED;

        has_grown |= is_incomplete && !table->saved.is_declared;
        table->saved.is_declared = is_incomplete || (table->saved.is_declared && !is_visible);
    }
    if (!is_visible && !has_grown)
        return 0;
    print_tables(m, &text);
    TG_CHECK_MEMORY(buf_cstr(&text) != NULL);
    const uint64_t checksum = checksum64(text.data, text.len);
    int err = checksum != f->checksum ? declare(m, NULL, buf_cstr(&text)) : 0;
    buf_close(&text);
    f->checksum = err == 0 ? checksum : 0;
    /* Without a first deadline, a mirror that never catches up would never be reported. */
    if (err == 0 && f->keeps_deadline && !f->declared.has_deadline)
        err = declare(m, &(uint64_t){deadline_s()}, NULL);
    return err;
}

static int renew(struct mirror *m, uint64_t within_s)
{
    struct mirror_freshness *f = &m->freshness;
    const uint64_t count_before = f->declared.incomplete_count;
    const int err = declare(m, &within_s, NULL);
    /* An operator has cleared the declaration. */
    const bool lacks_list = f->declared.incomplete_count != count_before;

    if (err != 0 || !lacks_list)
        return err;
    f->checksum = 0;
    return freshness_declare_tables(m, true);
}

void freshness_add_sample(struct mirror_freshness *f, struct wal_sample sample, uint64_t span_s)
{
    f->samples[sample.ms * WAL_SAMPLES / (span_s * 1000) % WAL_SAMPLES] = sample;
}

uint64_t freshness_applied_ms(const struct mirror_freshness *f, uint64_t lsn)
{
    uint64_t ms = 0;

    for (int i = 0; i < WAL_SAMPLES; i++)
        if (f->samples[i].lsn <= lsn && f->samples[i].ms > ms)
            ms = f->samples[i].ms;
    return ms;
}

int freshness_note_position(struct mirror *m, uint64_t lsn, uint64_t source_ms)
{
    struct mirror_freshness *f = &m->freshness;
    const uint64_t now_ms = mirror_now_ms(), seconds = deadline_s();

    freshness_add_sample(f, (struct wal_sample){m->source_lsn, source_ms}, seconds);
    const uint64_t applied_ms = freshness_applied_ms(f, lsn);
    const bool is_due = now_ms >= f->renewed_ms + seconds * 1000 / RENEWALS_PER_DEADLINE;
    if (!f->keeps_deadline || !is_due || applied_ms <= f->renewed_ms)
        return 0;
    const uint64_t age_s = (now_ms - applied_ms) / 1000;
    f->renewed_ms = applied_ms;
    return age_s < seconds ? renew(m, seconds - age_s) : 0;
}

int freshness_end_deadline(struct mirror *m)
{
    return declare(m, &(uint64_t){0}, NULL);
}

int freshness_clear(struct mirror *m)
{
    return declare(m, &(uint64_t){0}, "[]");
}
