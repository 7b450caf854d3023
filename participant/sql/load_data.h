/* SPDX-License-Identifier: Apache-2.0 */
/* LOAD DATA LOCAL INFILE. */
#ifndef TG_PARTICIPANT_SQL_LOAD_DATA_H
#define TG_PARTICIPANT_SQL_LOAD_DATA_H

#include "participant/sql/insertion.h"

/* Starts an insertion whose table is open, and pushes the rows of the client's file. Asks for the file
 * only if the statement is valid. */
void load_data_run(struct insertion *in);

#endif
