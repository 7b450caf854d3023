/* SPDX-License-Identifier: Apache-2.0 */
/* Examines delimited text. */
#ifndef TG_CLIENT_IMPORT_SURVEY_CSV_H
#define TG_CLIENT_IMPORT_SURVEY_CSV_H

#include "client/import/survey.h"

/* Detects the dialect and the header from the first window. Reads the rest to check the quoting and to
 * infer types. */
int survey_csv(struct survey *survey);

#endif
