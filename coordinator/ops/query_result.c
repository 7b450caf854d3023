/* SPDX-License-Identifier: Apache-2.0 */
/* Result sets in the format of Doris's HTTP query API. */
#include "coordinator/ops/query_result.h"

#include "common/base/time_text.h"

void query_result_begin(struct json_writer *out, const struct query_column *columns, size_t count)
{
    json_writer_object(out);
    json_member_str(out, "type", "result_set");
    json_writer_key(out, "meta");
    json_writer_array(out);
    for (size_t i = 0; i < count; i++) {
        json_writer_object(out);
        json_member_str(out, "name", columns[i].name);
        json_member_str(out, "type", columns[i].type);
        json_writer_object_end(out);
    }
    json_writer_array_end(out);
    json_writer_key(out, "data");
    json_writer_array(out);
}

void query_result_end(struct json_writer *out, uint64_t time_ms)
{
    json_writer_array_end(out);
    json_writer_key(out, "status");
    json_writer_object(out);
    json_writer_object_end(out);
    json_member_uint(out, "time", time_ms);
    json_writer_object_end(out);
}

void query_result_text(struct json_writer *out, const char *text)
{
    if (text != NULL)
        json_writer_str(out, text);
    else
        json_writer_null(out);
}

void query_result_time(struct json_writer *out, uint64_t us)
{
    enum { DATE_END = 10, SECONDS_END = 19 };
    char text[TIME_TEXT_SIZE];

    if (us == 0) {
        json_writer_null(out);
        return;
    }
    time_text_print(us, text);
    text[DATE_END] = ' ';
    text[SECONDS_END] = '\0';
    json_writer_str(out, text);
}
