/* SPDX-License-Identifier: Apache-2.0 */
/* The state of examining one input: a window on its text, and the fields found so far. */
#ifndef TG_CLIENT_IMPORT_SURVEY_H
#define TG_CLIENT_IMPORT_SURVEY_H

#include "client/import/column_list.h"
#include "common/format/load_source.h"

enum first_line { FIRST_LINE_DETECT, FIRST_LINE_NAMES, FIRST_LINE_DATA, FIRST_LINE_SKIP };

/* What the user has specified. */
struct survey_options {
    const char *format;    /* "csv" or "json"; NULL to detect */
    const char *separator; /* NULL to detect */
    const char *quote;     /* one character, "" for none; NULL to detect */
    enum first_line first_line;
    bool ignore_unknown; /* skip fields that the table lacks */
    bool skips_bad_rows; /* the user allows some */
    bool own_columns;    /* the user sends the header `columns` */
};

struct survey {
    const struct survey_options *options;
    struct column_list *table;
    struct load_source *source;
    struct buf text;           /* the window */
    size_t at;                 /* start of its unread part */
    bool ended;                /* the window reaches the end of the input */
    struct column_list fields; /* as the input names and orders them */
    int targets[COLUMNS_MAX];  /* per field: index in the table, or -1 */
    struct buf *headers;       /* Stream Load header lines */
    struct buf *description;   /* for the user */
    struct tg_errmsg *msg;
};

/* Discards the text before `at` and reads at least 1 MiB more, unless the input ends. Errors: those of
 * the source, TG_TOO_LARGE. */
int survey_read(struct survey *survey);
/* Adds a field and links it to the column of that name. Returns its index, or TG_INVALID or TG_LIMIT. */
int survey_add_field(struct survey *survey, struct slice name);

#endif
