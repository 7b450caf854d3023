/* SPDX-License-Identifier: Apache-2.0 */
/* A load_source over generated rows. */
#include "tests/sim/sim_input.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "participant/ingest/load_pipeline.h"
#include "tests/sim/sim_check.h"

enum { SLOW_PERMILLE = 30, SLOW_US_MAX = 500 * 1000 };

static int read_text(struct load_source *source, uint8_t *out, size_t cap, uint64_t deadline_ms,
                     size_t *n, struct tg_errmsg *msg)
{
    struct sim_input *input = source->ctx;
    const size_t end = source == &input->file ? input->ends[input->next_file - 1] : input->text.len;
    (void)deadline_ms;
    if (!input->never_stalls && sim_world_chance(input->world, SLOW_PERMILLE))
        fiber_sleep(sim_world_below(input->world, SLOW_US_MAX));
    if (input->disconnects)
        return tg_fail(msg, TG_CLOSED, "simulated disconnect");
    *n = MIN(cap, end - input->source.received);
    memcpy(out, input->text.data + input->source.received, *n);
    input->source.received += *n;
    return 0;
}

static int next_file(struct load_source *source, struct load_file *file, struct tg_errmsg *msg)
{
    struct sim_input *input = source->ctx;
    (void)msg;
    file->name = "file";
    if (input->next_file < input->file_count) {
        file->body = &input->file;
        file->size_hint = input->ends[input->next_file++] - source->received;
    }
    return 0;
}

void sim_input_open(struct sim_input *input, uint32_t file_count)
{
    const struct sim_content *content = &input->content;
    TG_CHECK(file_count <= SIM_FILES_MAX);
    input->file_count = content->is_large ? 1 : MIN(file_count, content->count);
    input->next_file = 0;
    input->source = input->file = (struct load_source){.read = read_text, .ctx = input};
    if (input->file_count > 1)
        input->source.next_file = next_file;
    buf_clear(&input->text);
    for (uint32_t i = 0; i < content->count; i++) {
        sim_content_print(content, &content->rows[i], &input->text);
        input->ends[i * input->file_count / content->count] = input->text.len;
    }
    TG_CHECK(input->text.err == 0);
}

void sim_input_close(struct sim_input *input)
{
    buf_close(&input->text);
}

/* ---- around the row pipeline ---- */

int __real_load_body_run(struct load_pipeline *pipeline);
bool __real_load_body_try(struct load_pipeline *pipeline, struct slice body);
int __wrap_load_body_run(struct load_pipeline *pipeline);
bool __wrap_load_body_try(struct load_pipeline *pipeline, struct slice body);

/* Stands between the read of a rebucketing or revert and its load. */
struct copy {
    const struct load_request *request;
    const struct schema *schema;
    load_add_rows *add;
    void *load;
    struct buf rows; /* struct sim_row */
};

static int add_copied(void *data, partition_id partition, const struct vector *columns,
                      uint32_t count)
{
    struct copy *copy = data;
    const struct schema *schema = copy->schema;
    const uint32_t stored = schema_stored_count(schema) - schema->has_row_rules;
    struct vector vectors[SIM_COLUMNS] = {0};
    struct memory_account *account = memory_account_enter(NULL);

    for (uint32_t i = 0; i < stored; i++)
        vectors[sim_column_at(copy->schema, i)] = columns[i];
    for (uint32_t i = 0; i < count; i++) {
        struct sim_row row = sim_content_row(vectors, i);
        row.has_extra = true;
        for (uint32_t c = 0; schema->has_row_rules && c < schema->column_count; c++) {
            const enum column_rule rule =
                rowset_rule(vector_bytes(&columns[stored], i), schema->columns[c].id);
            const bool keeps = rule == RULE_KEEP || rule == RULE_KEEP_SEQUENCE;

            row.omitted = keeps && (c == SIM_ID || c == SIM_FILLER) ? c : row.omitted;
            row.has_extra &= !keeps || c != SIM_EXTRA;
        }
        buf_append(&copy->rows, &row, sizeof row);
    }
    memory_account_enter(account);
    return copy->add(copy->load, partition, columns, count);
}

static int read_copied(void *data, const struct schema *schema, load_add_rows *add, void *load,
                       struct tg_errmsg *msg)
{
    struct copy *copy = data;

    *copy = (struct copy){copy->request, schema, add, load, BUF_INIT};
    return copy->request->copy(copy->request->data, schema, add_copied, copy, msg);
}

static int run_copy(struct load_pipeline *pipeline)
{
    const struct sim_participant *participant = fiber_current_process()->data;
    struct copy copy = {.request = pipeline->request};
    struct load_request observed = *pipeline->request;

    observed.copy = read_copied;
    observed.data = &copy;
    pipeline->request = &observed;
    const int err = __real_load_body_run(pipeline);
    pipeline->request = copy.request;
    if (err == 0)
        sim_check_load(participant->net->check, &pipeline->plan, (const void *)copy.rows.data,
                       (uint32_t)(copy.rows.len / sizeof(struct sim_row)),
                       &pipeline->options->commit_options);
    buf_close(&copy.rows);
    return err;
}

int __wrap_load_body_run(struct load_pipeline *pipeline)
{
    if (pipeline->request->system)
        return __real_load_body_run(pipeline);
    if (pipeline->request->copy != NULL)
        return run_copy(pipeline);
    const struct sim_input *input = pipeline->request->source->ctx;
    struct memory_budget *memory = pipeline->context->memory;
    const uint64_t taken = input->file_count > 1 ? memory_budget_available(memory) : 0;

    memory_budget_force(memory, taken);
    const int err = __real_load_body_run(pipeline);
    memory_budget_release(memory, taken);
    if (err == 0)
        input->written(input->data, &pipeline->plan);
    return err;
}

bool __wrap_load_body_try(struct load_pipeline *pipeline, struct slice body)
{
    const struct sim_input *input = pipeline->request->source->ctx;
    const bool written = __real_load_body_try(pipeline, body);

    if (written && !pipeline->request->system)
        input->written(input->data, &pipeline->plan);
    return written;
}
