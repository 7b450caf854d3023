/* SPDX-License-Identifier: Apache-2.0 */
/* Redirects loads and reads to a participant. Only the headers are needed, so a client that waits
 * for 100 Continue never sends its body here. */
#include "coordinator/api/api_redirect.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

struct redirect {
    struct backend_wait wait; /* must be first */
    struct api_request *request;
    bool is_load;
};

/* The URL includes the credentials, because some clients drop the Authorization header when they
 * follow a redirect. */
static void print_location(const struct api_request *request, const char *http, struct buf *out)
{
    const struct http_request *original = http_exchange_request(request->exchange);

    buf_append_str(out, "Location: http://");
    if (request->user.user[0] != '\0') {
        http_encode_userinfo(request->user.user, out);
        buf_append_u8(out, ':');
        http_encode_userinfo(request->user.password, out);
        buf_append_u8(out, '@');
    }
    buf_printf(out, "%s%s?%s\r\n", http, original->path, original->query);
}

static void chosen(struct backend_wait *wait, const struct backend *backend)
{
    struct redirect *redirect = (struct redirect *)wait;
    struct api_request *request = redirect->request;
    struct buf location = BUF_INIT;

    if (request->exchange == NULL) {
        /* The client has disconnected. */
    } else if (backend != NULL) {
        print_location(request, backend->http, &location);
        http_exchange_respond(request->exchange, 307, "text/html;charset=utf-8",
                              buf_cstr(&location), "", 0);
    } else if (redirect->is_load) {
        api_respond_load_error(request,
                               "No backend load available., policy: no participant is alive");
    } else {
        api_respond_status(request, 503, "no participant is alive");
    }
    buf_close(&location);
    api_request_unref(request);
    free(redirect);
}

static void redirect(struct api_request *request, bool is_load)
{
    struct redirect *r = calloc(1, sizeof *r);

    TG_CHECK_MEMORY(r != NULL);
    r->wait.chosen = chosen;
    r->request = request;
    r->is_load = is_load;
    api_request_ref(request);
    backend_list_choose(&request->api->backends, &r->wait);
}

void api_redirect_load(struct api_request *request)
{
    struct tg_errmsg msg;

    if (api_request_check_user(request, &msg) != 0)
        api_respond_load_error(request, msg.text);
    else if (request->api->options.strict_expect &&
             !http_exchange_request(request->exchange)->has_expect)
        api_respond_load_error(request, "There is no 100-continue header");
    else
        redirect(request, true);
}

void api_redirect_read(struct api_request *request)
{
    struct tg_errmsg msg;

    if (api_request_check_user(request, &msg) != 0)
        api_respond_status(request, 401, msg.text);
    else
        redirect(request, false);
}
