/* SPDX-License-Identifier: Apache-2.0 */
/* Tells rows of totals from rows of data, in the window of a survey.
 *
 * A label alone proves little: statistics have a category "Total", and a company is called "Total Energies".
 * So a row is compared with its group, the rows between it and the previous label. Totals leave out what
 * those rows have, or add them up. If a file begins with totals, the rows up to the next label count too. */
#ifndef TG_CLIENT_IMPORT_SURVEY_TOTALS_H
#define TG_CLIENT_IMPORT_SURVEY_TOTALS_H

#include "client/import/survey_rows.h"

/* What the earlier rows of a file have shown. Starts zeroed. */
struct survey_totals {
    size_t group_at;   /* where the current group begins in the window */
    bool is_group_cut; /* it began in an earlier window */
    bool has_label;
    bool has_subtotal;
    bool come_first; /* the first row had the totals of those below it */
    uint64_t gaps;   /* a hash of which fields the latest row of subtotals leaves empty */
};

/* Whether a physical line has a label in its first field that is not empty. */
bool survey_totals_may_be_label(const struct csv_format *format, struct slice line);
/* Takes each row of the window in order, and returns whether it has subtotals. */
bool survey_totals_add_row(struct survey_totals *totals, struct survey *survey,
                           const struct row *row);
/* Judges one of the last rows of a file, for which less evidence is enough. The window's rows begin at `from`,
 * and are all rows of the file if `is_whole`. */
bool survey_totals_is_footer(const struct survey *survey, const struct row *row, size_t from,
                             bool is_whole);

#endif
