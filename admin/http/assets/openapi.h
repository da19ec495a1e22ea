/* The API's description, OpenAPI 3.1. admin/api-docs/api.json says of each
 * route what it is for and what it takes and answers; who may call it, and what
 * its path holds, the table of routes says (tests compare both). */
#ifndef ADMIN_HTTP_OPENAPI_H
#define ADMIN_HTTP_OPENAPI_H

#include "admin/http/core/router.h"

#include <jansson.h>

struct evhttp_request;

/* What api.json holds; the caller frees it. */
json_t *openapi_source(void);
/* The document of these routes; the caller frees it. */
json_t *openapi_document(const struct route *routes, size_t count);

/* Whether openapi_answer() needs `document` for this path. */
bool openapi_is_document(const char *path);

/* Answers GET for the document and for the page to try it on: /api-docs. Open
 * to everybody. `document` is the former's text. False: it is another path. */
bool openapi_answer(struct evhttp_request *client, const char *path,
                    struct bytes document);

#endif
