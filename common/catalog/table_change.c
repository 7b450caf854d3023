/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of steps that change tables. */
#include "common/catalog/table_change.h"

RECORD_DEFINE(table_change, TABLE_CHANGE_FIELDS, );
RECORD_DEFINE(table_changes, TABLE_CHANGES_FIELDS, );
