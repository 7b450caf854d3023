/* SPDX-License-Identifier: Apache-2.0 */
/* Examines inputs that carry a schema. Both functions expect a window at the start of the input, and fail
 * as detect_input does. */
#ifndef TG_CLIENT_IMPORT_SURVEY_ARROW_H
#define TG_CLIENT_IMPORT_SURVEY_ARROW_H

#include "client/import/survey.h"

int survey_arrow(struct survey *survey);
/* Needs tidegate-parquet, and fails also as parquet_source.h does. */
int survey_parquet(struct survey *survey);

#endif
