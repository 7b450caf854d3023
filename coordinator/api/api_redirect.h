/* SPDX-License-Identifier: Apache-2.0 */
/* Redirects loads and reads to a participant with HTTP 307. */
#ifndef TG_COORDINATOR_API_API_REDIRECT_H
#define TG_COORDINATOR_API_API_REDIRECT_H

#include "coordinator/api/api_request.h"

void api_redirect_load(struct api_request *request);
void api_redirect_read(struct api_request *request);

#endif
