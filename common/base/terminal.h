/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps users' text from controlling a terminal, or from disguising itself on one.
 *
 * A program guards its standard streams once, so that no printer has a rule of its own. The guard applies to pipes
 * and files too, because those often end on a terminal. The rule is in terminal_char.h. */
#ifndef TG_COMMON_BASE_TERMINAL_H
#define TG_COMMON_BASE_TERMINAL_H

#include <stdio.h>

#include "common/base/buf.h"
#include "common/base/terminal_char.h"

/* Appends what to show for the text. */
void terminal_escape(struct slice text, enum terminal_layout layout, struct buf *out);
/* Prints a text as a part of one line. */
void terminal_print_inline(struct slice text, FILE *stream);
/* Whether a text of one line is shown as it is. */
bool terminal_is_plain(struct slice text);

/* Replaces stdout and stderr with streams that escape what they get, as TERMINAL_LINES. They have no fileno.
 * Call it first in main. */
void terminal_guard_streams(void);
/* Whether stdout passes on all bytes to a pipe or file, for data such as CSV and JSON. A terminal still gets
 * escapes, which in a JSON string stand for the same characters. Returns the previous setting. */
bool terminal_set_exact(bool is_exact);
/* The stream behind stdout or stderr, for a line editor. */
FILE *terminal_unguarded(FILE *stream);
/* Sends the program's own control sequence to stdout or stderr. */
void terminal_control(FILE *stream, const char *sequence);

#endif
