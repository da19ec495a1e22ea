/* One request to the API, from a client over HTTP or from another node, until
 * its answer. Handlers look at it, start jobs (job.h) and answer once.
 *
 * A request lives until it is answered and its last job is back; what comes
 * back after the answer (the time was over) is dropped.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_REQUEST_H
#define ADMIN_HTTP_REQUEST_H

#include "admin/http/core/proxy.h"
#include "admin/http/core/router.h"
#include "admin/json/reply.h"
#include "base/list.h"
#include "base/log.h"

struct evbuffer;
struct evhttp_request;
struct http;
struct tenant;

#define REQUEST_TIMEOUT_MS 5000u
#define REQUEST_BODY_MAX   (1u << 20)
#define LARGE_BODY_MAX     (24u << 20) /* 16 MiB in Base64, and some */
#define REQUEST_LISTS_MAX      256u
#define REQUEST_PAGE_BYTES_MAX (16u << 20)

struct request;

/* Returns false after answering. */
typedef bool request_check_fn(struct request *q);

/* Another version of the API, which is translated to and from this one. */
struct request_dialect {
    /* Rewrites the parsed body, may change the route, and must call `validate`.
     * Returns false after answering. May be NULL. */
    bool (*body)(struct request *q, request_check_fn *validate);
    /* Consumes a response and returns its translation. */
    json_t *(*response)(struct request *q, int *status, json_t *body);
    /* The same for one row of a list, whose response then has no rows. */
    json_t *(*row)(struct request *q, json_t *row);
};

/* Whether this node's replicated data is current for a request; see fresh.h. */
enum freshness {
    FRESHNESS_UNCHECKED,
    FRESHNESS_CURRENT,
    FRESHNESS_STALE, /* possibly: answers say so, and a 404 becomes 503 */
};

struct request {
    struct list link; /* http->requests, by deadline */
    struct http *http;
    struct evhttp_request *client; /* NULL: another node asks */
    uint64_t peer, peer_request;   /* that node, and its question's number */
    json_t *peer_warnings;         /* for that node's client; may be NULL */
    char address[PROXY_ADDRESS_SIZE]; /* of the client; see forwarded.h */
    enum http_method method;
    bool head;       /* HEAD: the answer's body stays away */
    struct buf path; /* as received: encoded, without query */
    const struct request_dialect *dialect; /* NULL: /api/v5 */
    struct buf api_path; /* with a dialect: the translated path */
    struct buf query_text;
    struct query query;
    struct route_parameters parameters;
    const struct route *route;
    enum freshness freshness;
    json_t *body;    /* NULL: none */
    json_t *rounded_payloads; /* see validate/payloads.h; may be NULL */
    const char *unenforced; /* see request_warn_unenforced() */
    /* A bulk deletion has begun, and has deleted so many. For the audit log. */
    bool deletes;
    uint64_t deleted;
    /* Who asks: the name of a user or, `by_key`, of an API key. */
    struct buf who;
    enum role role;
    bool by_key;
    bool scoped;         /* limited to a tenant; see dispatch/scope.h */
    bool must_change;    /* its password, before anything else */
    bool wrong_password; /* `who` is who it says to be */
    struct token_state *token; /* see auth/token_store.h; may be NULL */
    /* The tenant of a `scoped` caller, else NULL. It is one allocation, which
     * does not change once the handler runs, so jobs may read it. */
    struct tenant *scope;
    /* Begins anew after this node has caught up; once. */
    void (*again)(struct request *q);
    uint64_t now_ms; /* the date that relative times refer to */
    uint64_t deadline_ms;
    unsigned jobs;  /* under way */
    unsigned calls; /* of them those that come back in bounded time */
    bool listing;   /* counts in http->list_count */
    size_t page_bytes; /* as last passed to request_page_fits() */
    bool answered;
    bool late; /* … because its time was over */
    /* What comes after the present step (nodes_refresh, metrics_refresh). */
    void (*next)(struct request *q);
    struct list turn; /* of those that change records, see turn_take() */
    void (*on_turn)(struct request *q);
    /* The handler's own, freed with the request. */
    void *state;
    void (*state_free)(void *state);
};

struct request *request_create(struct http *h);
/* After a call that may have answered it or brought back a job: frees it if it
 * is over, and before that its body when only commands are under way. */
void request_review(struct request *q);
/* Moves the deadline to `timeout_ms` from now. */
void request_hurry(struct request *q, unsigned timeout_ms);
/* Frees it whatever is under way. */
void request_destroy(struct request *q);

/* Whoever changes what must stay consistent (users, API keys, bans) does so on
 * the leader, one after the other: calls `then` when those before are freed. */
void turn_take(struct request *q, void (*then)(struct request *q));
/* Ends the turn, if the request has one, before the request is freed. */
void turn_pass(struct request *q);

/* Attaches zeroed state of this size, freed with the request (after `close`, if
 * not NULL). */
void *request_state(struct request *q, size_t size, void (*close)(void *state));
/* The path as received, below /api/v5; empty when it is another one. */
struct bytes request_path(const struct request *q);
/* A header of an HTTP request; NULL if it is absent or another node asks. */
const char *request_header(const struct request *q, const char *name);
/* The unparsed body of an HTTP request, valid until it is answered. */
struct bytes request_content(const struct request *q);

/* Path parameter i, escaped for the %s of a message. */
#define PARAMETER_TEXT(q, i) BYTES_TEXT(request_parameter(q, i))
/* A string member of the body, likewise. */
#define FIELD_TEXT(q, name) BYTES_TEXT(json_get_bytes((q)->body, name))
#define BYTES_TEXT(b)       LOG_TEXT((b).p, (b).len)

/* The client's IP address; empty if another node asks. */
static inline struct bytes request_address(const struct request *q)
{
    return bytes_str(q->address);
}

/* Parameter i of the route. */
static inline struct bytes request_parameter(const struct request *q, size_t i)
{
    return q->parameters.v[i];
}

/* Adds an Avocet-Warning header to the response. Escape user text with
 * LOG_TEXT. A node that has forwarded the request passes it on. */
void request_warn(struct request *q, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* Warns with the result of database_why_unenforced(), if any. A successful
 * change also logs this, and adds it to a JSON object as "warning". */
void request_warn_unenforced(struct request *q, const char *cause);

/* Reads a query parameter that is described as a time, and therefore was
 * validated. Returns `fallback` if it is absent or 0. */
uint64_t request_time(const struct request *q, const char *name,
                      uint64_t fallback);

/* ---- the answer: one of these, once. They take the json. */
void request_reply(struct request *q, int status, json_t *body);
/* To an HTTP client, with JSON that request_add_json() has rendered in the
 * request's dialect. Takes the content of `body`. See also list_reply.h. */
void request_reply_rendered(struct request *q, int status,
                            struct evbuffer *body);
void request_add_json(struct evbuffer *out, const json_t *value);
void request_text(struct request *q, int status, const char *type,
                  struct bytes text);
void request_no_content(struct request *q); /* 204 */
/* 200 with a body that comes by and by: the caller goes on with what is
 * returned (evhttp_send_reply_chunk() …), which outlives the request. */
struct evhttp_request *request_stream(struct request *q, const char *type);
void request_error(struct request *q, int status, const char *code,
                   const char *fmt, ...) __attribute__((format(printf, 4, 5)));
/* 503: a command's outcome is not known. */
void request_unconfirmed(struct request *q);
/* 400: not a cursor that this endpoint returned. */
void request_bad_cursor(struct request *q, struct bytes cursor);
/* The reason of an ERR_* of the cluster. */
void request_failed(struct request *q, int err);

/* Handlers that need a body begin with this: answers 400 and returns false when
 * it is not an object (array with `array`). */
bool request_wants_object(struct request *q);
bool request_wants_array(struct request *q);
/* Answers 400 with `code` and returns false if the topic filter is invalid. */
bool request_wants_filter(struct request *q, struct bytes filter,
                          const char *code);
/* Answers 409 and returns false if the cluster is below the feature level that
 * `feature` needs. The cluster status must be fresh. */
bool request_has_level(struct request *q, unsigned level, const char *feature);
/* Parses page and limit. Returns false after answering 400, or 503 if
 * REQUEST_LISTS_MAX other lists are in progress. */
bool request_page(struct request *q, struct page *out);
/* Call it after each slice of a list, with the size of its rows so far. Returns
 * false after answering 400, or 503 (see connections_can_send()). */
bool request_page_fits(struct request *q, size_t bytes);

#endif
