/* HTTP requests by a thread of its own (libcurl, one multi handle): connections
 * are kept and reused, answers have a limit in time and size.
 *
 * Owner: any thread may call web_send(); everything else that a request has is
 * called by the web's thread alone, which may so own a cache without a lock.
 * Limits: `waiting_max` requests; answers of WEB_REPLY_MAX bytes. */
#ifndef PLUGINS_KIT_WEB_H
#define PLUGINS_KIT_WEB_H

#include "base/bytes.h"
#include "base/inbox.h"
#include "base/list.h"
#include "plugins/kit/endpoint.h"

#define WEB_REPLY_MAX (256u << 10)

struct web;
struct curl_slist;

struct web_options {
    const char *name;        /* of the thread, at most 15 characters */
    unsigned waiting_max;    /* requests that are not done */
    unsigned connecting_max; /* connections */
    bool truncates_bodies;   /* at WEB_REPLY_MAX, instead of failing */
    /* timeout_ms runs from web_send(), so it includes all waiting. */
    struct endpoint_options endpoint;
};

struct web_reply {
    unsigned status;   /* 0: there is no answer */
    const char *error; /* then: why, a sentence */
    struct bytes type; /* Content-Type; empty: none */
    struct bytes body;
};

/* Embedded by its maker, who fills it in. */
struct web_request {
    struct inbox_item item; /* the web's */
    const char *method;     /* "GET", "POST", … */
    struct buf url;         /* without terminator */
    struct buf body;        /* sent if it is not empty */
    struct curl_slist *headers;
    /* Before it is sent: false when the answer is known already, and `r` is not
     * the web's any more. May be NULL. */
    bool (*begin)(struct web_request *r);
    /* Takes `r`. */
    void (*done)(struct web_request *r, const struct web_reply *reply);

    /* the web's */
    void *call;
    uint64_t deadline_ms; /* clock_mono_ms() */
    struct list link;
    struct buf answer;
};

/* NULL when libcurl fails. */
struct web *web_create(const struct web_options *options);
/* False: too many are waiting, or the web is stopped; `r` stays the caller's.
 */
bool web_send(struct web *w, struct web_request *r);
/* Gives what is under way two seconds, then ends it without an answer; every
 * request is done when it returns. Nobody sends meanwhile. Idempotent. */
void web_stop(struct web *w);
void web_destroy(struct web *w); /* accepts NULL */

/* Adds a whole header line. */
void web_header(struct web_request *r, const char *line);
/* Frees what is in it, wiped: texts may hold passwords. Not `r`. */
void web_request_close(struct web_request *r);

#endif
