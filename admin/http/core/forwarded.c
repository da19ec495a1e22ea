#include "admin/http/core/forwarded.h"

#include "admin/http/core/context.h"
#include "admin/http/core/origin.h"

#include <event2/http.h>
#include <event2/keyvalq_struct.h>
#include <stdio.h>
#include <strings.h>

#define FORWARDED_FOR "X-Forwarded-For"
#define CONSEQUENCE                                                            \
    "the audit log and the limits on failed logins see only the address of "   \
    "the proxy; "

static const char *peer_of(const struct request *q)
{
    char *address = NULL;
    ev_uint16_t port = 0;
    struct evhttp_connection *c = evhttp_request_get_connection(q->client);
    if (c != NULL) {
        evhttp_connection_get_peer(c, &address, &port);
    }
    return address == NULL ? "" : address;
}

void forwarded_find_caller(struct request *q)
{
    (void)snprintf(q->address, sizeof q->address, "%s", peer_of(q));
    if (!proxies_trust(&q->http->proxies, q->address)) {
        return;
    }
    /* HAProxy adds a header line, where nginx extends the existing one. */
    struct buf list = {0};
    for (const struct evkeyval *header =
             evhttp_request_get_input_headers(q->client)->tqh_first;
         header != NULL; header = header->next.tqe_next) {
        if (strcasecmp(header->key, FORWARDED_FOR) == 0) {
            buf_printf(&list, "%s,", header->value);
        }
    }
    proxies_find_caller(&q->http->proxies, buf_bytes(&list), q->address);
    buf_close(&list);
}

void forwarded_warn(struct request *q)
{
    const struct proxies *proxies = &q->http->proxies;
    bool has_header = request_header(q, FORWARDED_FOR) != NULL;
    if (!has_header &&
        !origin_is_public(proxies, request_header(q, "Origin"))) {
        return;
    }
    if (!proxies_trust(proxies, peer_of(q))) {
        request_warn(q, CONSEQUENCE "add %s to admin_trusted_proxies",
                     peer_of(q));
    } else if (!has_header) {
        request_warn(q, CONSEQUENCE "make it send " FORWARDED_FOR);
    }
}
