/* The HTTP/1.1 request that asks for WebSocket (RFC 6455 4.2), and its answer.
 * Pure; strict: one request, no body, nothing behind it. What proxies say about
 * the client (X-Forwarded-For and the like) is not looked at.
 * Limits: WS_REQUEST_MAX bytes, header lines by that. */
#ifndef BROKER_NET_WS_REQUEST_H
#define BROKER_NET_WS_REQUEST_H

#include "base/bytes.h"

#include <sys/types.h>

#define WS_REQUEST_MAX 8192u
#define WS_KEY_SIZE    24u /* 16 bytes in base64 */
#define WS_ANSWER_MAX  512u

enum ws_protocol { WS_PROTOCOL_NONE, WS_PROTOCOL_MQTT, WS_PROTOCOL_MQTT_3_1 };

/* Views into the input; p NULL: not there. */
struct ws_request {
    struct bytes method, path; /* path: without query */
    struct bytes host, origin, key;
    bool upgrade;     /* Upgrade: websocket, and Connection: upgrade */
    bool version_13;  /* Sec-WebSocket-Version */
    bool body;        /* it announces one */
    uint8_t protocol; /* enum ws_protocol: the first offered that we know */
};

/* Size of the request, 0: incomplete, or minus a status of HTTP. */
ssize_t ws_request_parse(struct ws_request *out, const uint8_t *p, size_t len);

/* Among `origins`: pages that this machine itself serves, at any port. */
#define WS_ORIGIN_LOCAL "local"
/* 101, or the status to refuse it with. `path` NULL: any; `origins`: what an
 * Origin header may be, blank-separated; NULL: anything. A request without that
 * header does not come from a web page: it is accepted. */
int ws_request_check(const struct ws_request *r, const char *path,
                     const char *origins);

/* What to say to a checked request; `r` is of use with 101 only. Appends at
 * most WS_ANSWER_MAX bytes. */
void ws_request_answer(struct buf *out, int status, const struct ws_request *r);

#endif
