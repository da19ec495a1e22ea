/* A blocking client for the HTTP API, built on libcurl. A request follows no
 * redirect. Outside a batch, it uses its own connection and is never retried.
 * Proxy variables in the environment are ignored. */
#ifndef ADMIN_AVOCETCTL_HTTP_H
#define ADMIN_AVOCETCTL_HTTP_H

#include "admin/avocetctl/socket.h"

#include <jansson.h>

#define API_ERROR_SIZE 512u
#define API_REPLY_MAX  (256u << 20) /* bytes */

struct api {
    const char *url;    /* http[s]://host[:port][/prefix] */
    const char *cafile; /* replaces the system's CAs; may be NULL */
    const char *proxy;  /* NULL: connect directly */
    const char *user;
    const char *password; /* NULL: no credentials are sent */
    unsigned timeout_s;   /* without progress; 0: SOCKET_TIMEOUT_S */
    /* Optional. Called at least once a second while a request is running. */
    void (*on_progress)(uint64_t sent_bytes, uint64_t total_bytes);
};

struct api_reply {
    int status;
    json_t *body;     /* NULL: empty, or not JSON */
    struct buf raw;   /* a body that is not JSON */
    json_t *warnings; /* array of Avocet-Warning header values, or NULL */
    /* The other Avocet-NAME headers, by NAME in lower case, or NULL. */
    json_t *headers;
};

/* Parses "http[s]://host[:port][/prefix]". The default port is 18083, or with a
 * prefix that of the scheme. Returns false if the URL is invalid or contains
 * credentials. */
bool api_address(const char *url, struct node_address *out);

/* `path` is percent-encoded and relative to /api/v5. Takes ownership of `body`,
 * which may be NULL. Returns 0, or -1 with a message in `error`
 * (API_ERROR_SIZE) if no complete response arrived. */
int api_call(const struct api *api, const char *method, const char *path,
             json_t *body, struct api_reply *out, char *error);
/* Like api_call(), with a body that is JSON text already. */
int api_call_text(const struct api *api, const char *method, const char *path,
                  const char *text, struct api_reply *out, char *error);
/* Like api_call(), but POSTs `data` with the given media type. */
int api_upload(const struct api *api, const char *path, const char *type,
               struct bytes data, struct api_reply *out, char *error);
/* Describes an error response. `body` may be NULL, and must outlive the text. */
const char *api_error_text(int status, const json_t *body);
void api_reply_close(struct api_reply *r);

/* Requests that run at the same time, so that they share their commits. A batch
 * reuses its connections. If the other side has closed one meanwhile, the
 * request is sent again. SIGPIPE is ignored while a batch exists. */
#define API_BATCH_MAX 64u
struct api_batch;
/* Unless it `reads_bodies`, a reply with status 200 has none. */
struct api_batch *api_batch_create(const struct api *api, bool reads_bodies);
/* As api_call(), while fewer than API_BATCH_MAX requests have not been taken.
 * `method` must outlive the request. */
void api_batch_add(struct api_batch *b, const char *method, const char *path,
                   json_t *body);
/* Sends the new requests, and waits for the oldest. Returns as api_call(). */
int api_batch_take(struct api_batch *b, struct api_reply *out, char *error);
/* The batch must be empty. */
void api_batch_destroy(struct api_batch *b);

/* Sends a POST and streams the response body to `take` until that returns
 * false. Returns 0 when the stream has ended; the caller checks that it is
 * complete. Otherwise returns API_REFUSED (an HTTP error, or `take` returned
 * false) or API_UNREACHABLE, with a message in `error` (API_ERROR_SIZE). */
#define API_REFUSED     -1
#define API_UNREACHABLE -2
int api_download(const struct api *api, const char *path,
                 bool (*take)(void *ctx, struct bytes piece), void *ctx,
                 char *error);

#endif
