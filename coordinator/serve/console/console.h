/* SPDX-License-Identifier: Apache-2.0 */
/* The web console (docs/guide/console.md): the files in web/, embedded at build time. They are a client of
 * the public HTTP API, so this module has no access to the state. */
#ifndef TG_COORDINATOR_SERVE_CONSOLE_CONSOLE_H
#define TG_COORDINATOR_SERVE_CONSOLE_CONSOLE_H

#include "common/http/http_router.h"

/* Route handlers; ctx is unused. */
/* Serves the file that params names, or index.html. */
void console_get_file(void *ctx, struct http_exchange *exchange, const struct http_params *params);
/* Redirects to /ui. */
void console_redirect(void *ctx, struct http_exchange *exchange, const struct http_params *params);

#endif
