/* SPDX-License-Identifier: Apache-2.0 */
/* How a character is shown to people. Control characters (C0, DEL and C1), bidirectional controls and zero-width
 * spaces become \t, \n, \r or \u001b, as in the web console, and bytes that are not UTF-8 become \xff. */
#ifndef TG_COMMON_BASE_TERMINAL_CHAR_H
#define TG_COMMON_BASE_TERMINAL_CHAR_H

#include "common/base/buf.h"

enum { TERMINAL_ESCAPE_BYTES = sizeof "\\u0000" };

enum terminal_layout {
    TERMINAL_ONE_LINE,
    TERMINAL_LINES /* line feeds and tabs stay */
};

/* Removes at least one byte from the start of a text that is not empty, and returns what to show for that: one
 * character of the text, or an escape in `scratch`. Safe in a signal handler. */
struct slice terminal_next(struct slice *text, enum terminal_layout layout,
                           char scratch[TERMINAL_ESCAPE_BYTES]);

#endif
