/* SPDX-License-Identifier: Apache-2.0 */
/* Derives statements from a grammar with boundary values, and runs each through the leader: parser,
 * command, log entry, decoder, apply, snapshot and restore. The input bytes choose the alternatives.
 *
 * A statement may fail, but not because its command does not decode: the parser should have applied the
 * same limit. Whatever is accepted must survive a snapshot and fit in the messages to participants.
 * FUZZ_PRINT=1 prints the statements and their errors. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/leader/txn/txn_plan.h"
#include "coordinator/machine/state/read_point.h"
#include "coordinator/serve/ops/op.h"
#include "tests/lib/coordinator_scene.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { STEPS_MAX = 16, DEPTH_MAX = 12, ALL_SLOTS = 7 };

/* | separates alternatives. The first is taken once the input has ended, and must not recurse.
 * $name; expands a rule. {N text} repeats text once, or N - 1, N or N + 1 times, and # counts them. */
static const char *const grammar[][2] = {
    {"statement", "$create;|$alter;|$alter;|$alter;|$alter;|$partitions;|$index;|$history;|$job;|"
                  "$user;|$other;"},
    {"table", "t|u|u"},
    {"column", "a|b|c|k|v|`{64 n}`"},
    {"number", "1|0|2|3|6|7|9|10|38|39|255|256|1024|1025|65533|65536|4294967295|4294967296|"
               "9223372036854775807|9223372036854775808|18446744073709551615"},
    {"digits", "0|3|6|7|9|10|38"},
    {"buckets", "1|1|2|3|0|1025"},
    {"text", "x||{64 x}|{255 x}|{512 x}|{4096 x}|{65535 x}|{256 \xc3\xa9}|a\\0b|\xff"},
    {"time", "'2024-01-01'|'2024-03-01 10:00:00'|'0000-01-01'|'9999-12-31 23:59:59.999999'|"
             "'2024-01-01 00:00:00.5'"},
    {"zone", "+14:00|UTC|America/Argentina/ComodRivadavia|$text;"},
    {"unit", "DAY|SECOND|HOUR|WEEK|MONTH|YEAR"},

    {"key_type", "INT|BIGINT|TINYINT|LARGEINT|DATE|DATETIME($digits;)|VARCHAR($number;)|VARCHAR|"
                 "CHAR(255)|BOOLEAN|DECIMAL(38,$digits;)"},
    {"type", "INT|$key_type;|$key_type;|DECIMAL(20,10)|DATETIME(6)|STRING|DOUBLE|FLOAT($number;)|"
             "JSON|IPV6|ARRAY<$type;>|MAP<$key_type;,$type;>|STRUCT<`{64 f}`:$type;{255 ,f#:INT}>"},
    {"default", "NULL|1|'$text;'|$number;|-1.5|$time;|'[{256 1,}1]'|CURRENT_DATE|CURRENT_TIMESTAMP|"
                "CURRENT_TIMESTAMP($digits;)|NOW($digits;)"},
    {"attributes", "|| DEFAULT $default;| DEFAULT $default;| NOT NULL DEFAULT $default;|"
                   " COMMENT '$text;'| NOT NULL AUTO_INCREMENT($number;)| SUM| REPLACE| KEY"},
    {"definition", "$type;$attributes;"},

    {"create", "CREATE TABLE u (k $key_type;, b DATETIME, a $definition;$more;) $model; $layout;|"
               "CREATE TABLE u (k INT, b DATETIME, a STRING) $by_int; $layout;|"
               "CREATE TABLE u (k DATETIME($digits;), b DATE) $by_time; $layout;|"
               "CREATE TABLE u (k VARCHAR, b DATE) $by_list; $layout;|"
               "CREATE TABLE u (k INT{63 ,c# INT}) UNIQUE KEY(k{63 ,c#})|"
               "CREATE TABLE u (k INT{15 ,c# LARGEINT}) PARTITION BY RANGE(k{15 ,c#}) "
               "(PARTITION p VALUES LESS THAN (1{15 ,#}))"},
    {"more", "||, c $definition;|{1021 ,c# INT}|{256 ,INDEX i# (k)}|, INDEX i ($terms;) $method;"},
    {"model", "|DUPLICATE KEY(k)|UNIQUE KEY(k)|UNIQUE KEY(k)|AGGREGATE KEY(k, b)|COMMENT '$text;'"},
    {"layout", "DISTRIBUTED BY HASH(k) BUCKETS 1|DISTRIBUTED BY HASH(k) BUCKETS 2|"
               "DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ($property;)|"
               "DISTRIBUTED BY RANDOM BUCKETS $buckets;"},
    {"property", "'retention_seconds'='$number;'|'retention_versions'='$number;'|"
                 "'clustering_loads'='$number;'|'replication_num'='$digits;'|"
                 "'function_column.sequence_col'='$column;'|"
                 "'function_column.sequence_type'='$key_type;'|'bloom_filter_columns'='$column;'|"
                 "'row_ttl.column'='b','row_ttl.seconds'='$number;'|'row_ttl.time_zone'='$zone;'|"
                 "$dynamic;|$dynamic;|$property;,$property;"},
    {"dynamic", "'dynamic_partition.time_unit'='$unit;','dynamic_partition.end'='$digits;',"
                "'dynamic_partition.prefix'='{47 p}','dynamic_partition.buckets'='$buckets;'"},

    {"by_int", "PARTITION BY RANGE(k) (PARTITION $range;)|PARTITION BY RANGE(k) ($series;)|"
               "PARTITION BY LIST(k) (PARTITION p VALUES IN (NULL{4095 ,#}))"},
    {"by_time", "PARTITION BY RANGE(k) ()|AUTO PARTITION BY RANGE(date_trunc(k, '$unit;')) ()|"
                "PARTITION BY RANGE(k) (FROM ($time;) TO ($time;) INTERVAL $number; $unit;)"},
    {"by_list", "PARTITION BY LIST(k) (PARTITION $list;)|AUTO PARTITION BY LIST(k) ()"},
    {"partition", "p|q|`{64 p}`|p_0_1"},
    {"bound", "$number;|-$number;|$time;|MAXVALUE"},
    {"range", "$partition; VALUES LESS THAN ($bound;)|$partition; VALUES [($bound;), ($bound;))"},
    {"series", "FROM (0) TO ($digits;) INTERVAL 1|FROM ($bound;) TO ($bound;) INTERVAL $number;"},
    {"list",
     "$partition; VALUES IN ('$text;')|$partition; VALUES IN ('{1021 v}') BUCKETS $buckets;"},
    {"partitions", "ALTER TABLE u ADD PARTITION $range;|ALTER TABLE u ADD PARTITION $list;|"
                   "ALTER TABLE u ADD PARTITIONS $series;|ALTER TABLE u DROP PARTITION $partition;|"
                   "TRUNCATE TABLE u PARTITION (p{4095 ,p})|SHOW PARTITIONS FROM $table;"},

    {"alter", "ALTER TABLE $table; $clause;|ALTER TABLE $table; $clause;, $clause;|"
              "ALTER TABLE $table; SET ($property;)"},
    {"clause", "ADD COLUMN $column; $definition;$position;|ADD COLUMN IF NOT EXISTS c $definition;|"
               "MODIFY COLUMN $column; $definition;$position;|MODIFY COLUMN v VARCHAR($number;)|"
               "MODIFY COLUMN $column; COMMENT '$text;'|DROP COLUMN $column;|"
               "RENAME COLUMN $column; $column;|ADD COLUMN (c INT{1021 ,d# INT})"},
    {"position", "||| FIRST| AFTER $column;"},

    {"index", "CREATE INDEX `{64 i}` ON $table; ($terms;) $method;|DROP INDEX i ON $table;|"
              "BUILD INDEX i ON $table;|SHOW INDEX FROM $table;"},
    {"terms", "k|$column;|k{63 ,k}|k{818 +k}|concat(k, '$text;')|concat(k, '{4080 x}')"},
    {"method", "|USING MINMAX|USING RECORD|USING BLOOM_FILTER COMMENT '$text;'"},

    {"history",
     "RESTORE TABLE $table; VERSION $digits;|RESTORE TABLE $table; VERSION 1 FORCE|"
     "CREATE SAVEPOINT `{64 s}` ON $table;|DROP SAVEPOINT s ON $table;|"
     "REVERT TABLE $table; VERSION $digits;|REVERT TABLE $table; LABEL 'l' LIST $number;|"
     "RESTORE TABLE $table; SAVEPOINT s|CLEAN TABLE $table; KEEP $number; NOWAIT|"
     "CREATE HOLD `{64 h}` ON $table; VERSION $digits; TTL $number;|"
     "CLUSTER TABLE $table; BUCKETS $number; NOWAIT|TRUNCATE TABLE $table;"},

    {"job", "CREATE ROUTINE LOAD `{128 j}` ON $table; $input; PROPERTIES ($limit;) FROM KAFKA "
            "('kafka_broker_list'='h:1', 'kafka_topic'='t'$kafka;) COMMENT '$text;'|"
            "PAUSE ALL ROUTINE LOAD|RESUME ALL ROUTINE LOAD|STOP ROUTINE LOAD FOR j|"
            "ALTER ROUTINE LOAD FOR j $input; FROM KAFKA ('kafka_topic'='t'$kafka;)|"
            "LOAD LABEL `{128 l}` ($file;) WITH HTTP|LOAD LABEL m ({63 $file;,}$file;) WITH HTTP|"
            "CANCEL LOAD WHERE LABEL = 'l'|SHOW ALL ROUTINE LOAD|SHOW LOAD"},
    {"input", "|COLUMNS (k{1023 ,c#})|WHERE k = '$text;'|COLUMNS TERMINATED BY '$text;'"},
    {"limit", "'max_batch_rows'='1'|'max_batch_interval'='$number;'|'jsonpaths'='$text;'"},
    {"kafka", "||,'kafka_partitions'='0{1023 ,#}'|,'property.client.id'='$text;'|"
              ",'kafka_default_offsets'='$number;'|{62 ,'property.p#'='v'}"},
    {"file", "DATA INFILE ('http://h/{4086 f}') INTO TABLE $table; $input;|"
             "DATA INFILE ('http://h/f'{2047 ,'http://h/#'}) INTO TABLE t"},

    {"user", "CREATE USER `{64 w}` IDENTIFIED BY '$text;'|DROP USER w|GRANT ALL ON d.`{64 t}` TO w|"
             "GRANT ADMIN_PRIV ON *.* TO w|REVOKE LOAD_PRIV ON d.t FROM w"},
    {"other", "SHOW CREATE TABLE $table;|SHOW FULL COLUMNS FROM $table; LIKE '$text;'|"
              "SHOW TABLE STATUS|SHOW COLLATION LIKE '$text;'|"
              "SET GLOBAL time_zone = '$zone;'|DROP TABLE u|DROP TABLE "
              "$table; FORCE|"
              "ALTER TABLE t RENAME `{64 u}`|CREATE DATABASE `{64 e}`|SHOW TIMELINE FROM $table;"},
};

/* ---- Generating statements ---- */

static uint32_t choose(struct cursor *input, uint32_t count)
{
    return count > 1 && cursor_left(input) > 0 ? cursor_u8(input) % count : 0;
}

static struct slice choose_alternative(struct cursor *input, struct slice name, int depth)
{
    size_t rule = 0;
    uint32_t count = 1;

    while (!slice_equal(slice_str(grammar[rule][0]), name))
        TG_CHECK(++rule < sizeof grammar / sizeof grammar[0]);
    const char *text = grammar[rule][1];
    for (const char *at = text; *at != '\0'; at++)
        count += *at == '|';
    for (uint32_t skip = depth < DEPTH_MAX ? choose(input, count) : 0; skip > 0; skip--)
        text = strchr(text, '|') + 1;
    return slice_of(text, strcspn(text, "|"));
}

static void expand(struct cursor *input, struct slice pattern, unsigned long counter, int depth,
                   struct buf *out)
{
    const char *at = (const char *)pattern.data;

    for (const char *end = at + pattern.len; at < end && out->len < QUERY_TEXT_MAX; at++) {
        if (*at == '$') {
            struct slice name = slice_of(at + 1, strcspn(at + 1, ";"));
            expand(input, choose_alternative(input, name, depth), counter, depth + 1, out);
            at += name.len + 1;
        } else if (*at == '{') {
            char *text;
            unsigned long limit = strtoul(at + 1, &text, 10);
            uint32_t choice = choose(input, 8);
            at = strchr(text, '}');
            for (unsigned long i = 1; i <= (choice < 5 ? 1 : limit + choice - 6); i++)
                expand(input, slice_of(text + 1, (size_t)(at - text - 1)), i, depth + 1, out);
        } else if (*at == '#') {
            buf_printf(out, "%lu", counter);
        } else {
            buf_append_u8(out, (uint8_t)*at);
        }
    }
}

/* ---- Running them ---- */

static void on_done(void *data, int err, const struct tg_errmsg *error, struct slice header)
{
    (void)header;
    if (getenv("FUZZ_PRINT") != NULL)
        fprintf(stderr, "  -> %s\n", err == 0 ? "ok" : error->text);
    TG_CHECK(strstr(error->text, "the log cannot store") == NULL);
    *(bool *)data = true;
}

static void run_statement(struct coordinator_scene *scene, const struct health *health,
                          struct cursor *input)
{
    const struct op_context context = {.consensus = scene->consensus,
                                       .health = health,
                                       .clock = &scene->clock.clock,
                                       .self = FAKE_CONSENSUS_ID};
    struct msg_query message = {.kind = QUERY_STATEMENT, .user = ROOT_USER, .db = "d"};
    bool done = false;

    expand(input, slice_str("$statement;"), 0, 0, &message.text);
    if (getenv("FUZZ_PRINT") != NULL)
        fprintf(stderr, "%.300s\n", buf_cstr(&message.text));
    op_run(&context, &message, on_done, &done);
    msg_query_close(&message);
    fake_consensus_run(scene->fake);
    TG_CHECK(done);
}

static void check_decodes(record_type *type, void *record)
{
    struct buf bytes = BUF_INIT;

    TG_CHECK(record_encode_checked(type, record, &bytes) == 0);
    buf_close(&bytes);
    record_close(type, record);
}

/* Commits a row, or leaves it precommitted. */
static void run_load(struct state_builder *builder, struct cursor *input)
{
    const char *table = choose(input, 2) == 0 ? "t" : "u";
    struct msg_txn_begin_reply plan;
    char label[32];

    snprintf(label, sizeof label, "load-%lu", (unsigned long)builder->state.seq);
    if (state_builder_begin(builder, 1, "d", table, label, choose(input, 4) == 3) != 0)
        return;
    const struct txn *txn = txn_table_find(&builder->state.txns, builder->last.txn);
    msg_txn_begin_reply_init(&plan);
    TG_CHECK(txn_plan_fill(&builder->state, txn, builder->last.rowset,
                           &(struct wanted_partitions){0}, &plan) == 0);
    check_decodes(msg_txn_begin_reply_record, &plan);
    state_builder_done(builder, txn->id, builder->last.rowset, 1, ALL_SLOTS);
}

/* Does the work of the leader's daemons: publishing and issuing retention records. */
static void run_daemons(struct state_builder *builder)
{
    const struct txn_list *publishing = &builder->state.txns.publishing;

    for (uint32_t n = publishing->count; n > 0 && publishing->first != NULL; n--)
        state_builder_publish(builder, COMMAND_TXN_VISIBLE, publishing->first->id, ALL_SLOTS);
    for (struct table *t = builder->state.catalog.tables; t != NULL; t = t->hh.next) {
        const struct retention next = {.seq = t->retention.issued.seq + 1,
                                       .horizon = t->retention.horizon};
        if (next.horizon > t->retention.issued.horizon)
            state_builder_apply(
                builder, &(struct command){.type = COMMAND_CLEAN_END, .clean_end = {t->id, next}});
    }
}

static void check_read_points(const struct state *state, const char *table)
{
    for (int with_changes = 0; with_changes < 2; with_changes++) {
        struct msg_read_point message = {
            .db = "d", .with_changes = with_changes, .after.at = READ_EARLIEST};
        struct msg_read_point_reply reply;

        snprintf(message.table, sizeof message.table, "%s", table);
        msg_read_point_reply_init(&reply);
        if (catalog_read_point(state, &(struct time_lookup){0}, &message, state->timestamp_us,
                               &reply, NULL) == 0)
            check_decodes(msg_read_point_reply_record, &reply);
        msg_read_point_reply_close(&reply);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct coordinator_scene scene;
    static struct state_builder builder;
    struct health health;
    struct cursor input;

    log_set_level(LOG_ERROR);
    cursor_init(&input, data, size);
    coordinator_scene_open(&scene);
    struct state *state = fake_consensus_state(scene.fake);
    state->feature_level =
        FEATURE_LEVEL_MAX - choose(&input, FEATURE_LEVEL_MAX - FEATURE_LEVEL_MIN + 1);
    health_init(&health, 5000, clock_monotonic_ms(&scene.clock.clock));
    builder = (struct state_builder){.next_request = 1};

    for (int i = 0; i < STEPS_MAX && cursor_left(&input) > 0; i++) {
        uint32_t step = choose(&input, 8);

        run_statement(&scene, &health, &input);
        builder.state = *state; /* lent, for the commands of participants and daemons */
        if (step == 7)
            run_load(&builder, &input);
        if (step != 6)
            run_daemons(&builder);
        check_read_points(&builder.state, "t");
        check_read_points(&builder.state, "u");
        uint64_t hash = state_hash(&builder.state);
        state_builder_restore(&builder);
        TG_CHECK(state_hash(&builder.state) == hash);
        *state = builder.state;
        scene.clock.wall = state->timestamp_us + 1000;
    }
    buf_close(&builder.log);
    health_close(&health);
    coordinator_scene_close(&scene);
    return 0;
}
