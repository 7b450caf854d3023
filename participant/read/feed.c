/* SPDX-License-Identifier: Apache-2.0 */
/* The feed of a database merges those of its tables by completion time, which the versions of one
 * transaction share and no other has. */
#include "participant/read/feed.h"

#include "formats/arrow/arrow_writer.h"
#include "participant/read/feed_text.h"
#include "participant/read/table_feed.h"

int feed_run_table(const struct table_reader_context *reader, const struct read_request *request,
                   const struct msg_read_point_reply *point, const struct read_sink *sink,
                   struct buf *rest, bool *overflow, struct tg_errmsg *msg)
{
    struct feed_context context = {
        .reader = reader,
        .request = request,
        .page = {.limit = request->limit, .sink = sink, .overflow = overflow, .head = *point},
        .msg = msg};
    struct feed_token end = {.kind = TOKEN_ROWS, .id = point->table, .after = point->version};
    bool unmoved = point->version <= point->after && request->token.kind != TOKEN_NONE;
    struct table_feed *feed;
    int err = table_feed_open(&context, point, NULL, &feed);

    if (err == 0) {
        feed_page_set_end(&context.page, unmoved ? &request->token : &end);
        err = table_feed_write(feed);
    }
    table_feed_close(feed);
    if (context.page.text.err == TG_TOO_LARGE)
        tg_fail(msg, err, ARROW_WRITER_TOO_LARGE);
    return feed_page_finish(&context.page, err, rest);
}

static int merge_tables(const struct msg_read_database_reply *point, struct table_feed **feeds,
                        const struct feed_page *page)
{
    uint32_t next[READ_TABLES_MAX] = {0};

    for (;;) {
        uint64_t time_us = UINT64_MAX;
        uint32_t first = 0;

        for (uint32_t i = 0; i < point->table_count; i++) {
            const struct msg_read_point_reply *table = &point->tables[i].point;

            if (next[i] < table->version_count && table->versions[next[i]].time_us < time_us) {
                time_us = table->versions[next[i]].time_us;
                first = i;
            }
        }
        if (time_us == UINT64_MAX || time_us > page->end.after)
            return 0;
        int err = table_feed_write_version(feeds[first], next[first]++);
        if (err != 0)
            return err;
    }
}

int feed_run_database(const struct table_reader_context *reader, const struct read_request *request,
                      const struct msg_read_database_reply *point, const struct read_sink *sink,
                      struct buf *rest, bool *overflow, struct tg_errmsg *msg)
{
    struct feed_context context = {
        .reader = reader,
        .request = request,
        .page = {.limit = request->limit,
                 .sink = sink,
                 .overflow = overflow,
                 .head = {.time_us = point->until_us, .more = point->more}},
        .database = point->database,
        .msg = msg};
    struct feed_token end = {.kind = TOKEN_TIME, .id = point->database, .after = point->until_us};
    struct table_feed *feeds[READ_TABLES_MAX] = {0};
    int err = 0;

    for (uint32_t i = 0; i < point->table_count && err == 0; i++) {
        err = table_feed_open(&context, &point->tables[i].point, point->tables[i].name, &feeds[i]);
        if (err == TG_INVALID)
            tg_wrap(msg, err, "table %s", point->tables[i].name);
    }
    if (err == 0) {
        feed_page_set_end(&context.page, &end);
        err = merge_tables(point, feeds, &context.page);
    }
    for (uint32_t i = 0; i < point->event_count && context.page.end.after == point->until_us; i++)
        feed_text_table_event(&point->events[i], point->until_us, request->format,
                              &context.page.text);
    for (uint32_t i = 0; i < point->table_count; i++)
        table_feed_close(feeds[i]);
    return feed_page_finish(&context.page, err, rest);
}
