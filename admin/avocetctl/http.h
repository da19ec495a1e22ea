/* A blocking HTTP/1.1 client for the administration API: one connection per
 * request. */
#ifndef ADMIN_AVOCETCTL_HTTP_H
#define ADMIN_AVOCETCTL_HTTP_H

#include "admin/avocetctl/socket.h"

#include <jansson.h>

#define API_ERROR_SIZE 512u

struct api {
    const char *url;    /* http://host:port or https://host:port */
    const char *cafile; /* for https; NULL: the system's */
    const char *user;
    const char *password; /* NULL: none is sent */
};

struct api_reply {
    int status;
    json_t *body; /* NULL: empty or no JSON */
};

/* Of "http://host[:port]" or "https://…", the host perhaps in brackets; false:
 * it is neither. */
bool api_address(const char *url, struct node_address *out);

/* `path` below /api/v5, encoded. Takes the body, which may be NULL. Returns 0,
 * or -1 with a sentence in error (API_ERROR_SIZE) when there was no whole
 * answer. */
int api_call(const struct api *api, const char *method, const char *path,
             json_t *body, struct api_reply *out, char *error);
void api_reply_close(struct api_reply *r);

/* POSTs and hands over the answer's bytes as they come, until `take` returns
 * false. 0 when the connection ended after them (which says nothing of whether
 * they are all), API_REFUSED (also when take was false), or API_UNREACHABLE;
 * with a sentence in error (API_ERROR_SIZE). */
#define API_REFUSED     -1
#define API_UNREACHABLE -2
int api_download(const struct api *api, const char *path,
                 bool (*take)(void *ctx, struct bytes piece), void *ctx,
                 char *error);

#endif
