/* SPDX-License-Identifier: Apache-2.0 */
/* Parses load headers in groups. The first group that fails provides the error message. */
#include "formats/text/load_options.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/doris_status.h"
#include "common/base/percent.h"
#include "common/base/utf8.h"
#include "common/catalog/kafka_label.h"
#include "common/proto/default_exactness.h"
#include "common/proto/txn_2pc_response.h"

struct reader {
    load_header_lookup *lookup;
    void *ctx;
    const char *default_label;
    struct load_options *options;
    struct tg_errmsg *msg;
};

/* Whether two attempts of one load may differ in the header. */
static bool describes_attempt(const char *name)
{
    return strcmp(name, "timeout") == 0 || strcmp(name, "comment") == 0 ||
           strcmp(name, "file_name") == 0 || strcmp(name, "line_offset") == 0;
}

/* Returns the value of a header, or NULL if it is absent or empty. Adds it to headers_hash. */
static const char *header(const struct reader *r, const char *name)
{
    const char *value = r->lookup(r->ctx, name);

    if (value == NULL || *value == 0)
        return NULL;
    if (!describes_attempt(name))
        r->options->headers_hash += checksum64_named(name, strlen(name), value, strlen(value));
    return value;
}

/* Only "true" (case-insensitive) is true. */
static bool header_bool(const struct reader *r, const char *name)
{
    const char *value = header(r, name);
    return value != NULL && strcasecmp(value, "true") == 0;
}

/* Headers with a second name. All but time_zone are StarRocks's, whose clients use the same URL. */
static const char *const ALIASES[][2] = {{"timezone", "time_zone"},
                                         {"line_delimiter", "row_delimiter"},
                                         {"skip_lines", "skip_header"},
                                         {"compress_type", "compression"}};

/* The header's value under either name; the Doris name takes precedence. */
static const char *aliased_header(const struct reader *r, const char *name)
{
    const char *value = header(r, name);

    for (size_t i = 0; value == NULL && i < sizeof ALIASES / sizeof ALIASES[0]; i++)
        if (strcmp(ALIASES[i][0], name) == 0)
            value = header(r, ALIASES[i][1]);
    return value;
}

static int unsupported(const struct reader *r, const char *name, const char *value)
{
    return tg_fail(r->msg, TG_UNSUPPORTED, DORIS_INVALID "header '%s' is not supported: %.100s",
                   name, value);
}

/* Parses like Doris's std::stoi, but rejects trailing characters. */
static int parse_int(const struct reader *r, const char *name, const char *value, int64_t *number)
{
    char *end;
    errno = 0;
    long long n = strtoll(value, &end, 10);
    if (end == value || *end != 0)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "Invalid format of '%s': '%.64s', stoi",
                       name, value);
    if (errno == ERANGE || n < INT32_MIN || n > INT32_MAX)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "'%s' value out of range: '%.64s', stoi",
                       name, value);
    *number = n;
    return 0;
}

static int read_label(const struct reader *r)
{
    const char *label = header(r, "label");
    struct load_options *o = r->options;

    if (label == NULL && o->join != 0)
        o->label[0] = 0;
    if (label != NULL && !txn_label_is_valid(label))
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_ANALYSIS
                       "Label format error. regex: ^[-_A-Za-z0-9:+]{1,128}$, label: %.200s",
                       label);
    return 0;
}

static int read_transaction(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *two_phase = header(r, "two_phase_commit");
    const char *txn = header(r, "txn_id");
    const char *comment = header(r, "comment");
    const char *digest = header(r, "digest");

    /* Doris treats "True" as false, which would publish rows that should wait for a commit. */
    o->two_phase_commit = two_phase != NULL && strcmp(two_phase, "true") == 0;
    if (two_phase != NULL && !o->two_phase_commit && strcasecmp(two_phase, "false") != 0)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID "Invalid two_phase_commit: '%.64s'. It must be true or false",
                       two_phase);
    if (comment != NULL)
        snprintf(o->comment, sizeof o->comment, "%s", comment);
    if (digest != NULL && txn_digest_parse(digest, o->input_digest, r->msg) != 0)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "%s", r->msg->text);
    if (txn == NULL)
        return 0;
    uint64_t id;
    if (!ascii_parse_uint(txn, 1, UINT64_MAX, &id))
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "Invalid txn_id: '%.64s'", txn);
    if (!o->two_phase_commit)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID "a load with txn_id needs two_phase_commit: true");
    o->join = id;
    return 0;
}

/* Concurrent loads already share Raft entries and fsyncs, so both modes run an ordinary load. */
static int read_group_commit(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *mode = header(r, "group_commit");
    const char *update = header(r, "unique_key_update_mode");

    if (mode == NULL || strcasecmp(mode, "off_mode") == 0)
        return 0;
    if (strcasecmp(mode, "sync_mode") != 0 && strcasecmp(mode, "async_mode") != 0)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID "group_commit can only be [async_mode, sync_mode, off_mode]");
    o->group_commit = !o->two_phase_commit && header(r, "label") == NULL &&
                      header(r, "partitions") == NULL && !header_bool(r, "partial_columns") &&
                      (update == NULL || strcasecmp(update, "UPSERT") == 0);
    if (o->group_commit)
        snprintf(o->label, sizeof o->label, "group_commit_%s", r->default_label);
    return 0;
}

static int read_format(const struct reader *r)
{
    static const struct {
        const char *name;
        enum load_format format;
        uint32_t skip;
        enum csv_dialect dialect;
    } FORMATS[] = {{"csv", LOAD_CSV, 0, CSV_DORIS},
                   {"csv_with_names", LOAD_CSV, 1, CSV_DORIS},
                   {"csv_with_names_and_types", LOAD_CSV, 2, CSV_DORIS},
                   {"mysql_text", LOAD_CSV, 0, CSV_MYSQL},
                   {"postgres_text", LOAD_CSV, 0, CSV_POSTGRES},
                   {"arrow", LOAD_ARROW, 0, CSV_DORIS},
                   {"parquet", LOAD_ARROW, 0, CSV_DORIS},
                   {"json", LOAD_JSON, 0, CSV_DORIS}};
    struct load_options *o = r->options;
    const char *value = header(r, "format"), *envelope = header(r, "envelope");

    o->is_debezium = envelope != NULL && strcasecmp(envelope, "debezium") == 0;
    if (envelope != NULL && !o->is_debezium && strcasecmp(envelope, "none") != 0)
        return unsupported(r, "envelope", envelope);
    if (value == NULL)
        value = o->is_debezium ? "json" : "csv";
    for (size_t i = 0; i < sizeof FORMATS / sizeof FORMATS[0]; i++) {
        if (strcasecmp(FORMATS[i].name, value) == 0) {
            o->format = FORMATS[i].format;
            o->is_parquet = strcasecmp(value, "parquet") == 0;
            o->skip_lines = FORMATS[i].skip;
            o->named_header = FORMATS[i].skip > 0;
            o->dialect = FORMATS[i].dialect;
            return 0;
        }
    }
    bool columnar = strcasecmp(value, "orc") == 0;
    return tg_fail(r->msg, TG_INVALID, DORIS_INTERNAL "unknown data format, format=%.64s%s", value,
                   columnar ? "; convert the file with pyarrow and send it with format: arrow"
                            : "");
}

/* RFC 9110 section 8.4.1. Java clients often put their character set here by mistake. */
static int read_content_encoding(const struct reader *r)
{
    static const struct {
        const char *name;
        enum load_compression compression;
    } CODINGS[] = {{"gzip", LOAD_GZ},        {"x-gzip", LOAD_GZ},   {"deflate", LOAD_ZLIB},
                   {"zstd", LOAD_ZSTD},      {"lz4", LOAD_LZ4},     {"bzip2", LOAD_BZ2},
                   {"identity", LOAD_PLAIN}, {"utf-8", LOAD_PLAIN}, {"utf8", LOAD_PLAIN}};
    const char *value = header(r, "content-encoding");

    if (value == NULL)
        return 0;
    for (size_t i = 0; i < sizeof CODINGS / sizeof CODINGS[0]; i++) {
        if (strcasecmp(CODINGS[i].name, value) == 0) {
            r->options->compression = CODINGS[i].compression;
            return 0;
        }
    }
    return tg_fail(r->msg, TG_UNSUPPORTED,
                   DORIS_INVALID
                   "Content-Encoding '%.64s' is not supported; use one of gzip, deflate, "
                   "zstd, lz4 and bzip2, or send the body uncompressed",
                   value);
}

/* Clients that send both compress_type and Content-Encoding describe one layer twice. */
static int read_compression(const struct reader *r)
{
    static const struct {
        const char *name;
        enum load_compression compression;
    } KINDS[] = {{"gz", LOAD_GZ},        {"gzip", LOAD_GZ},       {"deflate", LOAD_DEFLATE},
                 {"bz2", LOAD_BZ2},      {"bzip2", LOAD_BZ2},     {"lz4", LOAD_LZ4},
                 {"lz4frame", LOAD_LZ4}, {"lz4_frame", LOAD_LZ4}, {"zstd", LOAD_ZSTD},
                 {"lzo", LOAD_LZOP},     {"lzop", LOAD_LZOP},     {"plain", LOAD_PLAIN}};
    const char *value = aliased_header(r, "compress_type");

    if (value == NULL)
        return read_content_encoding(r);
    for (size_t i = 0; i < sizeof KINDS / sizeof KINDS[0]; i++) {
        if (strcasecmp(KINDS[i].name, value) == 0) {
            r->options->compression = KINDS[i].compression;
            return 0;
        }
    }
    return tg_fail(r->msg, TG_INVALID, DORIS_INTERNAL "unknown data format, compress_type=%.64s",
                   value);
}

static void read_file_name(const struct reader *r)
{
    const char *encoded = header(r, "file_name");
    struct buf name = BUF_INIT;

    if (encoded == NULL)
        return;
    percent_decode(slice_str(encoded), false, &name);
    name.len = utf8_prefix_len(name.data, name.len, sizeof r->options->file_name - 1);
    ascii_copy(r->options->file_name, sizeof r->options->file_name, buf_slice(&name));
    buf_close(&name);
}

static int read_line_offset(const struct reader *r)
{
    const char *text = header(r, "line_offset");
    int64_t lines = 0;
    const int err = text != NULL ? parse_int(r, "line_offset", text, &lines) : 0;

    if (err != 0)
        return err;
    if (lines < 0)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "Invalid 'line_offset': %lld",
                       (long long)lines);
    r->options->line_offset = (uint64_t)lines;
    return 0;
}

static int read_limits(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *ratio = header(r, "max_filter_ratio");
    const char *strict = header(r, "strict_mode");
    const char *timeout = header(r, "timeout");
    int64_t seconds = LOAD_TIMEOUT_S_DEFAULT;
    int err;

    if (ratio != NULL) {
        char *end;
        o->max_filter_ratio = strtod(ratio, &end);
        if (end == ratio || *end != 0 || !isfinite(o->max_filter_ratio) ||
            o->max_filter_ratio < 0 || o->max_filter_ratio > 1)
            return tg_fail(r->msg, TG_INVALID,
                           DORIS_INVALID "Invalid max_filter_ratio: '%.64s'. It must be a number "
                                         "between 0 and 1",
                           ratio);
    }
    read_file_name(r);
    if (read_line_offset(r) != 0)
        return TG_INVALID;
    o->report_conversions = header_bool(r, "report_conversions");
    o->report_shared_keys = header_bool(r, "report_shared_keys");
    o->needs_all_columns = header_bool(r, "all_columns");
    o->is_replayable = header_bool(r, "replayable");
    if (strict != NULL) {
        o->strict_mode = strcasecmp(strict, "true") == 0;
        if (!o->strict_mode && strcasecmp(strict, "false") != 0)
            return tg_fail(r->msg, TG_INVALID,
                           DORIS_INVALID "Invalid strict mode format. Must be bool type");
    }
    if (timeout != NULL && (err = parse_int(r, "timeout", timeout, &seconds)) != 0)
        return err;
    if (seconds < LOAD_TIMEOUT_S_MIN || seconds > LOAD_TIMEOUT_S_MAX)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID
                       "Invalid timeout: %lld. Timeout should between %d and %d seconds",
                       (long long)seconds, LOAD_TIMEOUT_S_MIN, LOAD_TIMEOUT_S_MAX);
    o->timeout_ms = (uint64_t)seconds * 1000;
    return 0;
}

static int read_time_zone(const struct reader *r)
{
    const char *name = aliased_header(r, "timezone");

    if (name == NULL)
        return 0;
    r->options->has_zone = true;
    int err = time_zone_open(name, &r->options->zone);
    if (err == TG_NOT_FOUND || err == TG_CORRUPT)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_ANALYSIS
                       "Unknown or incorrect time zone: '%.64s' (expected an offset such "
                       "as +08:00 or a zone in " TIME_ZONE_DIR ", from the tzdata package)",
                       name);
    if (err != 0)
        return tg_fail(r->msg, err,
                       DORIS_INTERNAL "could not read time zone '%.64s' from " TIME_ZONE_DIR, name);
    return 0;
}

/* Reads a single-character header; *byte is -1 if it is absent. */
static int read_byte(const struct reader *r, const char *name, int *byte)
{
    const char *value = header(r, name);

    *byte = -1;
    if (value == NULL)
        return 0;
    if (value[1] != 0)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID "%s must be single-char, actually is %.64s", name, value);
    /* A higher byte would match inside UTF-8 characters. */
    if ((unsigned char)value[0] >= 0x80)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "%s must be an ASCII character", name);
    *byte = (unsigned char)value[0];
    return 0;
}

static enum empty_field_nulls read_empty_field_nulls(const struct reader *r)
{
    const char *value = header(r, "empty_field_as_null");

    if (value == NULL || r->options->format != LOAD_CSV)
        return EMPTY_NULL_NOWHERE;
    if (strcasecmp(value, LOAD_EMPTY_NULL_IN_VALUES) == 0)
        return EMPTY_NULL_IN_VALUES;
    return strcasecmp(value, "true") == 0 ? EMPTY_NULL_EVERYWHERE : EMPTY_NULL_NOWHERE;
}

static int read_csv(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *column = header(r, "column_separator");
    const char *line = aliased_header(r, "line_delimiter");
    const char *skip = aliased_header(r, "skip_lines");
    int64_t lines;
    int err;

    if ((err = load_text_separator(column != NULL ? column : "\t", &o->column_separator, r->msg)))
        return err;
    if ((err = load_text_separator(line != NULL ? line : "\n", &o->line_delimiter, r->msg)) != 0)
        return err;
    /* MySQL does not escape '\r', so there it is data. */
    o->strip_cr =
        o->dialect != CSV_MYSQL && o->line_delimiter.len == 1 && o->line_delimiter.bytes[0] == '\n';
    if ((err = read_byte(r, "enclose", &o->enclose)) != 0 ||
        (err = read_byte(r, "escape", &o->escape)) != 0)
        return err;
    if (o->escape < 0 && o->dialect != CSV_DORIS)
        o->escape = '\\';
    if (o->enclose >= 0 &&
        (memchr(o->column_separator.bytes, o->enclose, o->column_separator.len) != NULL ||
         memchr(o->line_delimiter.bytes, o->enclose, o->line_delimiter.len) != NULL))
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID
                       "enclose must not be part of column_separator or line_delimiter");
    o->trim_double_quotes = header_bool(r, "trim_double_quotes");
    o->empty_field_as_null = read_empty_field_nulls(r);
    o->strict_allows_empty = header_bool(r, "strict_allows_empty") && o->format == LOAD_CSV;
    if (skip == NULL)
        return 0;
    if ((err = parse_int(r, "skip_lines", skip, &lines)) != 0)
        return err;
    if (lines < 0)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "Invalid 'skip_lines': %lld",
                       (long long)lines);
    if (!o->named_header) /* csv_with_names overrides skip_lines */
        o->skip_lines = (uint32_t)lines;
    return 0;
}

static int read_json(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *paths = header(r, "jsonpaths");
    const char *root = header(r, "json_root");
    int err;

    o->keep_placeholders = header_bool(r, "keep_placeholders");
    o->documents_as_strings = o->is_debezium || header_bool(r, "documents_as_strings");
    o->by_line = header_bool(r, "read_json_by_line");
    o->strip_outer_array = header_bool(r, "strip_outer_array");
    if (header(r, "read_json_by_line") == NULL && header(r, "strip_outer_array") == NULL) {
        o->by_line = true;
        o->multi_line = o->line_delimiter.bytes[o->line_delimiter.len - 1] == '\n';
    }
    if (o->format != LOAD_JSON)
        return 0;
    if (root != NULL) {
        if ((err = json_path_parse(root, strlen(root), &o->json_root, r->msg)) != 0)
            return err;
        o->has_json_root = o->json_root.count > 0;
    }
    if (paths == NULL)
        return 0;
    if ((err = json_paths_parse(paths, &o->jsonpaths, r->msg)) != 0)
        return err;
    o->jsonpaths_text = strdup(paths);
    return o->jsonpaths_text != NULL ? 0
                                     : tg_fail(r->msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
}

static int read_condition(const struct reader *r, const char *name, struct sql_tree *tree)
{
    const char *text = header(r, name);
    int err = text != NULL ? sql_parse_expression(text, NULL, tree, r->msg) : 0;

    return err != 0 ? load_text_failed(r->msg, err, name, NULL) : 0;
}

static int read_columns(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *columns = header(r, "columns");
    const char *hidden = header(r, "hidden_columns");
    int err = read_condition(r, "where", &o->where);

    if (err == 0 && columns != NULL)
        err = load_names_parse(columns, &o->columns, r->msg);
    if (err != 0 || hidden == NULL)
        return err;
    if (strcasecmp(hidden, "__DORIS_DELETE_SIGN__") != 0)
        return unsupported(r, "hidden_columns", hidden);
    o->hidden_delete_sign = true;
    return 0;
}

static int read_merge(const struct reader *r)
{
    const char *merge = header(r, "merge_type");
    const char *predicate = header(r, "delete");

    if (merge != NULL && strcasecmp(merge, "MERGE") == 0) {
        if (predicate == NULL)
            return tg_fail(r->msg, TG_INVALID,
                           DORIS_ANALYSIS "Excepted DELETE ON clause when merge type is MERGE.");
        return read_condition(r, "delete", &r->options->delete_when);
    }
    if (merge != NULL && strcasecmp(merge, "APPEND") != 0 && strcasecmp(merge, "DELETE") != 0)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "Invalid merge type %.64s", merge);
    if (predicate != NULL)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_ANALYSIS "Not support DELETE ON clause when merge type is not MERGE.");
    r->options->delete_rows = merge != NULL && strcasecmp(merge, "DELETE") == 0;
    return 0;
}

static int read_partitions(const struct reader *r)
{
    const char *names = header(r, "partitions");

    if (names != NULL && (r->options->partitions = strdup(names)) == NULL)
        return tg_fail(r->msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
    return 0;
}

/* Unlike header_bool, refuses other values, since ignoring them would overwrite data. */
static int read_flag(const struct reader *r, const char *name, bool *flag)
{
    const char *value = header(r, name);

    *flag = header_bool(r, name);
    return value == NULL || *flag || strcasecmp(value, "false") == 0 ? 0
                                                                     : unsupported(r, name, value);
}

static int read_offset_gaps(const struct reader *r)
{
    bool allows;
    const int err = read_flag(r, ALLOW_OFFSET_GAPS, &allows);

    r->options->checks_offsets =
        !allows && kafka_label_parse(r->options->label, &(struct kafka_label){0});
    return err;
}

static int read_exact(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *exact = header(r, "exact"), *markers = header(r, "null_markers");

    if (exact != NULL && !exactness_parse(exact, &o->exact))
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID "Invalid exact: '%.64s'. It must be " EXACTNESS_CHOICES,
                       exact);
    if (markers != NULL && snprintf(o->null_markers, NAME_BYTES, "%s", markers) >= NAME_BYTES)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "null_markers is longer than %d bytes",
                       NAME_BYTES - 1);
    o->chooses_exactness = exact != NULL || (header(r, "strict_mode") != NULL && !o->strict_mode);
    o->chooses_unknown_fields = header(r, "ignore_unknown_fields") != NULL;
    return read_flag(r, "ignore_unknown_fields", &o->ignore_unknown_fields);
}

/* Other functions read the three headers that are older than the tables' declarations. */
static int read_declarations(const struct reader *r)
{
    struct load_options *o = r->options;
    struct tg_errmsg reason = {0};

    for (unsigned i = 0; i < DECLARATIONS; i++) {
        const bool is_read = i == DECLARATION_NULL_MARKERS || i == DECLARATION_SKIP_LINES ||
                             i == DECLARATION_JSON_ROOT;
        const char *name = declaration_name(i);
        const char *value = is_read ? r->lookup(r->ctx, name) : header(r, name);

        if (value == NULL || *value == 0)
            continue;
        o->has_headers |= 1u << i;
        if (!is_read && declarations_set(&o->given, i, value, &reason) != 0)
            return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "%.400s", reason.text);
    }
    const char *ignored = header(r, "ignore_declarations");

    if (ignored == NULL || strcasecmp(ignored, "layout") != 0)
        return read_flag(r, "ignore_declarations", &o->ignores_declarations);
    o->has_headers |= 1u << DECLARATION_ENCODING | 1u << DECLARATION_SKIP_LINES |
                      1u << DECLARATION_SKIP_LAST_LINES | 1u << DECLARATION_JSON_ROOT;
    return 0;
}

static int read_guesses(const struct reader *r)
{
    const char *guesses = header(r, "guesses");

    r->options->guesses = guesses != NULL ? tg_must_strdup(guesses) : NULL;
    return 0;
}

static int read_rules(const struct reader *r)
{
    struct load_options *o = r->options;
    const char *mode = header(r, "unique_key_update_mode");
    const char *sequence = header(r, "function_column.sequence_col");
    int err = read_flag(r, "partial_columns", &o->partial);

    if (err != 0 || (err = read_flag(r, "negative", &o->negative)) != 0)
        return err;
    if (mode != NULL) {
        o->partial = strcasecmp(mode, "UPDATE_FIXED_COLUMNS") == 0 ||
                     strcasecmp(mode, "UPDATE_FLEXIBLE_COLUMNS") == 0;
        if (!o->partial && strcasecmp(mode, "UPSERT") != 0)
            return unsupported(r, "unique_key_update_mode", mode);
    }
    if (sequence != NULL && snprintf(o->sequence_field, NAME_BYTES, "%s", sequence) >= NAME_BYTES)
        return unsupported(r, "function_column.sequence_col", sequence);
    return 0;
}

/* Decides what an overwrite removes, and refuses headers that suggest something else. */
static int read_overwrite(const struct reader *r)
{
    struct load_options *o = r->options;

    if (o->partial || o->negative || o->delete_rows)
        return tg_fail(r->msg, TG_INVALID,
                       DORIS_INVALID
                       "header 'overwrite' removes the existing rows, so it cannot be "
                       "combined with a partial update, negative or merge_type DELETE");
    /* In Delta and Iceberg, the condition of an overwrite selects the rows to replace. An empty
     * `partitions` has its own error. */
    if (o->where.root != NULL && r->lookup(r->ctx, "partitions") == NULL)
        return tg_fail(
            r->msg, TG_INVALID,
            DORIS_INVALID
            "header 'where' filters only the input, so 'overwrite' would also remove "
            "the table's rows that do not match; DELETE the rows to replace and load "
            "without 'overwrite', or, if the table has partitions, list those to replace "
            "in 'partitions'");
    if (o->partitions != NULL && strcmp(o->partitions, OVERWRITE_WRITTEN_PARTITIONS) == 0) {
        free(o->partitions);
        o->partitions = NULL;
        o->commit_options.only_written = true;
    }
    o->commit_options.partitions = o->partitions;
    return 0;
}

static int read_commit_options(const struct reader *r)
{
    struct load_options *o = r->options;
    struct tg_errmsg reason;

    if (commit_condition_parse(header(r, "if_version"), header(r, "if_unchanged_since"),
                               &o->commit_options.condition, &reason) != 0)
        return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "%.400s", reason.text);
    int err = read_flag(r, "overwrite", &o->commit_options.overwrite);
    return err != 0 || !o->commit_options.overwrite ? err : read_overwrite(r);
}

static int read_envelope(const struct reader *r)
{
    struct load_options *o = r->options;

    if (!o->is_debezium)
        return 0;
    if (o->format != LOAD_JSON || header(r, "columns") != NULL || o->jsonpaths.count > 0 ||
        o->has_json_root || o->strip_outer_array || o->where.root != NULL ||
        o->delete_when.root != NULL || o->delete_rows || o->commit_options.overwrite)
        return tg_fail(
            r->msg, TG_INVALID,
            DORIS_INVALID
            "envelope debezium applies JSON events as they are; remove any other format, and "
            "columns, jsonpaths, json_root, strip_outer_array, where, merge_type and overwrite");
    o->partial = o->strict_mode = true;
    if (header(r, "source_key") != NULL)
        o->source_key = tg_must_strdup(header(r, "source_key"));
    return 0;
}

/* Unsupported headers that would change what is stored must fail the load. */
static int refuse_unsupported(const struct reader *r)
{
    static const struct {
        const char *name;
        const char *neutral; /* the value that disables the feature, if any */
    } REFUSED[] = {
        {"temporary_partitions", NULL},
        {"sql", NULL},
        {"partial_update_new_key_behavior", "APPEND"},
        /* StarRocks */
        {"partial_update", "false"},
        {"merge_condition", NULL},
        {"trim_space", "false"},
    };

    for (size_t i = 0; i < sizeof REFUSED / sizeof REFUSED[0]; i++) {
        const char *value = header(r, REFUSED[i].name);
        if (value != NULL &&
            (REFUSED[i].neutral == NULL || strcasecmp(value, REFUSED[i].neutral) != 0))
            return unsupported(r, REFUSED[i].name, value);
    }
    return 0;
}

/* Doris treats an empty header as absent. Here an unset variable in a client would then drop a
 * condition, leave a transaction, or widen what the load removes. */
static int refuse_empty(const struct reader *r)
{
    bool removes = r->options->commit_options.overwrite || r->options->delete_rows;
    const struct {
        const char *name;
        bool needs_value;
    } headers[] = {{"if_version", true}, {"if_unchanged_since", true}, {"overwrite", true},
                   {"txn_id", true},     {"partitions", removes},      {"where", removes},
                   {"exact", true}};

    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        const char *value = headers[i].needs_value ? r->lookup(r->ctx, headers[i].name) : NULL;

        if (value != NULL && *value == 0)
            return tg_fail(r->msg, TG_INVALID,
                           DORIS_INVALID "header '%s' is empty; give it a value or omit it",
                           headers[i].name);
    }
    return 0;
}

/* Validates headers that have no effect here. */
static int check_ignored(const struct reader *r)
{
    const char *parallelism = header(r, "send_batch_parallelism");
    const char *memory = header(r, "exec_mem_limit");
    int64_t number;

    if (memory != NULL) {
        char *end;
        strtoll(memory, &end, 10);
        if (end == memory)
            return tg_fail(r->msg, TG_INVALID, DORIS_INVALID "Invalid mem limit format, stoll");
    }
    return parallelism == NULL ? 0 : parse_int(r, "send_batch_parallelism", parallelism, &number);
}

int load_options_parse(load_header_lookup *lookup, void *ctx, const char *default_label,
                       struct load_options *options, struct tg_errmsg *msg)
{
    /* The transaction and label come first, because error responses echo them. */
    static int (*const READERS[])(const struct reader *) = {
        read_transaction,   read_label,   read_group_commit, read_offset_gaps, read_format,
        read_compression,   read_limits,  read_time_zone,    read_csv,         read_json,
        read_columns,       read_merge,   read_rules,        read_partitions,  read_commit_options,
        refuse_unsupported, refuse_empty, read_envelope,     read_exact,       read_declarations,
        read_guesses,       check_ignored};
    struct reader reader = {lookup, ctx, default_label, options, msg};

    *options = (struct load_options){.enclose = -1, .escape = -1};
    const char *label = header(&reader, "label");
    options->has_label = label != NULL;
    snprintf(options->label, sizeof options->label, "%s", label != NULL ? label : default_label);
    for (size_t i = 0; i < sizeof READERS / sizeof READERS[0]; i++) {
        int err = READERS[i](&reader);
        if (err != 0)
            return err;
    }
    return 0;
}

int load_options_set_zones(struct load_options *options, const struct table_zones *zones,
                           struct tg_errmsg *msg)
{
    time_zone_close(&options->now_zone);
    int err = time_zone_open_recorded(table_zones_for_timestamps(zones), &options->now_zone, msg);
    if (err == 0 && !options->has_zone) {
        time_zone_close(&options->zone);
        err = time_zone_open_recorded(table_zones_for_requests(zones), &options->zone, msg);
    }
    return err;
}

int load_options_set_metadata(struct load_options *options, const char *parts, const char *names,
                              struct tg_errmsg *msg)
{
    const int err = names != NULL ? load_names_parse(names, &options->extra_columns, msg) : 0;

    for (uint32_t i = 0; err == 0 && i < options->extra_columns.count; i++) {
        const struct slice word =
            parts != NULL ? slice_of(parts, strcspn(parts, ",")) : slice_str("");
        unsigned part = 0;

        while (part < MESSAGE_PARTS && !slice_equal_str(word, message_part_name(part)))
            part++;
        if (part == MESSAGE_PARTS || i >= MESSAGE_PARTS)
            return tg_fail(msg, TG_INVALID,
                           "the job's INCLUDE METADATA is invalid; set it with ALTER ROUTINE LOAD");
        options->extra_parts[i] = part;
        parts += word.len + (parts[word.len] == ',');
    }
    return err;
}

bool load_options_needs_part(const struct load_options *options, enum message_part part)
{
    for (uint32_t i = 0; i < options->extra_columns.count; i++)
        if (options->extra_parts[i] == part)
            return true;
    return part == MESSAGE_KEY ? options->is_debezium
                               : part == MESSAGE_SEQUENCE && options->fills_sequence;
}

static void imply_strict_mode(struct load_options *o)
{
    o->strict_allows_empty |= load_options_implies_empty_nulls(o);
    o->strict_mode = true;
}

void load_options_set_exactness(struct load_options *options, const struct schema *schema,
                                uint32_t feature_level)
{
    struct load_options *o = options;
    const bool has_defaults = level_has(feature_level, FEATURE_SAFE_DEFAULTS);
    const struct exactness_choice choice = {.has_exact = o->chooses_exactness,
                                            .exact = o->exact,
                                            .has_unknown_fields = o->chooses_unknown_fields,
                                            .ignores_unknown_fields = o->ignore_unknown_fields};

    o->exact = (uint8_t)schema_write_exactness(schema, choice, feature_level);
    o->ignore_unknown_fields = schema_write_ignores_fields(schema, choice);
    o->is_table_exact = schema->exact != EXACT_OFF;
    if (o->is_table_exact && o->overridden_markers[0] == '\0')
        memcpy(o->overridden_markers, o->null_markers, sizeof o->null_markers);
    if (o->is_table_exact)
        o->null_markers[0] = '\0';
    o->refuses_codes = o->matches_respelled = has_defaults;
    o->is_exact_by_default = !o->chooses_exactness && !o->is_table_exact && !schema->is_lenient;
    /* In release 0.5.0, even an exact job ignored unknown fields. */
    o->keeps_fields_by_default =
        o->is_exact_by_default || (o->framed && !o->chooses_unknown_fields && !o->is_table_exact);
    o->default_check = o->exact == EXACT_OFF && !o->is_exact_by_default ? DEFAULT_UNCHECKED
                       : has_defaults                                   ? DEFAULT_REFUSES
                                                                        : DEFAULT_COUNTS;
    /* strict_mode makes bad rows, which may be filtered, so the default must not imply it. */
    if (o->exact != EXACT_OFF && !o->is_exact_by_default)
        imply_strict_mode(o);
}

void load_options_split(const struct load_options *options, struct load_options *tolerant,
                        struct load_options *exact)
{
    TG_CHECK(options->default_check != DEFAULT_UNCHECKED);
    *tolerant = *exact = *options;
    tolerant->ignore_unknown_fields |= options->keeps_fields_by_default;
    tolerant->refuses_codes = false;
    exact->refuses_codes = true;
    if (options->is_exact_by_default) {
        tolerant->exact = EXACT_OFF;
        exact->exact = EXACT_FULL;
        imply_strict_mode(exact);
    }
}

bool load_options_stops_at_bad_row(const struct load_options *options, bool stores_rejected)
{
    /* A skipped change event would leave the table wrong, wherever the event is kept. */
    if (options->is_debezium || options->commit_options.of_rejected)
        return true;
    return options->exact != EXACT_OFF && !options->is_exact_by_default && !stores_rejected &&
           (options->is_table_exact || options->max_filter_ratio == 0);
}

int load_options_refuse_field(const struct load_options *options, struct slice name,
                              struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_INVALID,
                   LOAD_UNKNOWN_FIELD " '%.*s'; add the column to the table%s, or discard the "
                                      "field by setting ignore_unknown_fields to true, as %s",
                   (int)utf8_prefix_len(name.data, name.len, NAME_BYTES), (const char *)name.data,
                   options->columns.count > 0 ? " and list it in columns" : "",
                   options->is_table_exact
                       ? "a table property, because the table has the property exact"
                       : load_options_name_setting(options));
}

bool load_options_is_document(const struct load_options *options)
{
    return options->format == LOAD_JSON && !options->by_line && !options->framed &&
           (!options->strip_outer_array || options->has_json_root);
}

void load_options_close(struct load_options *options)
{
    free(options->partitions);
    free(options->source_key);
    free(options->guesses);
    options->partitions = options->source_key = options->guesses = NULL;
    time_zone_close(&options->zone);
    time_zone_close(&options->now_zone);
    load_names_close(&options->columns);
    load_names_close(&options->extra_columns);
    sql_tree_close(&options->where);
    sql_tree_close(&options->delete_when);
    json_path_close(&options->json_root);
    json_paths_close(&options->jsonpaths);
    free(options->jsonpaths_text);
    options->jsonpaths_text = NULL;
}
