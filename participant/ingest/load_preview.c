/* SPDX-License-Identifier: Apache-2.0 */
/* The stages of load_body.c, up to the partitioner. */
#include "participant/ingest/load_preview.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/base/doris_status.h"
#include "participant/ingest/chunk_parser.h"
#include "participant/ingest/partitioner.h"

struct stages {
    struct load_preview *preview;
    struct msg_txn_begin_reply plan; /* borrows from the read point */
    struct error_log log;
    struct row_tally tally;
    struct row_mapping mapping;
    struct partitioner partitioner;
    struct tg_errmsg msg;
};

static int refuse_fetch(void *data, const struct partition_map *create,
                        const struct wanted_partitions *wanted, struct msg_txn_begin_reply *plan)
{
    (void)wanted;
    struct load_preview *preview = data;

    (void)create;
    (void)plan;
    preview->lacks_partition = true;
    return TG_BUSY;
}

static int consume(void *data, const struct field_rows *rows, struct row_batch *batch)
{
    struct stages *s = data;
    struct load_preview *preview = s->preview;
    const uint32_t converted = batch->count;
    const int err =
        preview->lacks_partition ? 0 : partitioner_run(&s->partitioner, batch, rows, &s->msg);

    if (err != 0 && !preview->lacks_partition)
        return err;
    s->tally.filtered += converted - batch->count;
    return rows->broken ? TG_DATA_QUALITY : preview->rows(preview->data, batch);
}

static int parse(struct stages *s, struct slice body)
{
    const struct load_file file = {.size_hint = body.len};
    const struct chunk_parser_options options = {.load = s->preview->options,
                                                 .file = &file,
                                                 .mapping = &s->mapping,
                                                 .schema = &s->plan.schema,
                                                 .now_us = s->preview->now_us,
                                                 .tally = &s->tally,
                                                 .consume = consume,
                                                 .ctx = s,
                                                 .msg = &s->msg};
    struct chunk_parser *parser;
    int err = chunk_parser_open(&options, &parser);

    for (size_t done = 0; err == 0 && done < body.len;) {
        uint8_t *at;
        size_t len;

        err = chunk_parser_buffer(parser, &at, &len);
        if (err != 0)
            break;
        len = MIN(len, body.len - done);
        memcpy(at, body.data + done, len);
        done += len;
        chunk_parser_filled(parser, len);
        err = chunk_parser_parse(parser, NULL, done == body.len);
    }
    chunk_parser_close(parser);
    return err;
}

static void set_result(const struct stages *s)
{
    const struct row_tally *tally = &s->tally;
    struct load_result *result = &s->preview->result;
    const uint64_t selected = tally->total - tally->unselected;

    result->table = s->preview->table->table;
    result->total_rows = tally->total;
    result->filtered_rows = tally->filtered;
    result->unselected_rows = tally->unselected;
    result->first_generated = tally->first_generated;
    result->last_supplied = tally->last_supplied;
    result->loaded_rows = selected - tally->filtered;
    snprintf(result->first_error, sizeof result->first_error, "%s", s->log.first);
    s->preview->auto_values = tally->auto_values;
    const bool has_too_many = selected > 0 && (double)tally->filtered / (double)selected >
                                                  s->preview->options->max_filter_ratio;

    if (has_too_many || s->log.fatal.text[0] != '\0') {
        result->status = LOAD_FAIL;
        result->err = result->input_err = TG_DATA_QUALITY;
        result->has_fatal_row = s->log.fatal.text[0] != '\0';
        snprintf(result->message, sizeof result->message, DORIS_DATA_QUALITY "%.450s",
                 result->has_fatal_row ? s->log.fatal.text : "too many filtered rows");
    }
}

bool load_preview_run(struct load_preview *preview, struct slice body)
{
    const struct msg_read_point_reply *table = preview->table;
    struct stages s = {.preview = preview,
                       .plan = {.schema = table->schema,
                                .partitions = table->partitions,
                                .has_more_partitions = table->ranges.is_set}};

    preview->result = (struct load_result){.status = LOAD_SUCCESS};
    preview->lacks_partition = false;
    error_log_init(&s.log, NULL);
    s.tally = (struct row_tally){.log = &s.log, .report = &preview->result.conversions};
    s.partitioner =
        (struct partitioner){.plan = &s.plan, .log = &s.log, .fetch = refuse_fetch, .ctx = preview};
    auto_values_init(&s.tally.auto_values, &table->schema, preview->auto_first, AUTO_VALUES_END);
    s.tally.auto_values.own = preview->options->own_keys;
    load_options_set_exactness(preview->options, &table->schema, table->feature_level);
    const bool is_known =
        load_options_set_zones(preview->options, &table->zones, &s.msg) == 0 &&
        row_mapping_build(&table->schema, preview->options, preview->now_us, &s.mapping, &s.msg) ==
            0 &&
        partitioner_open(&s.partitioner, preview->options->partitions, &s.msg) == 0 &&
        parse(&s, body) == 0;
    if (is_known)
        set_result(&s);
    partitioner_close(&s.partitioner);
    row_mapping_close(&s.mapping);
    error_log_close(&s.log);
    return is_known;
}
