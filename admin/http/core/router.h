/* Which handler answers a request: a table of {method, path pattern, who may,
 * handler}. Pure. */
#ifndef ADMIN_HTTP_ROUTER_H
#define ADMIN_HTTP_ROUTER_H

#include "base/bytes.h"

struct request;

/* Bits: a route names the methods' single one, a request too. */
enum http_method {
    HTTP_OTHER = 0, /* no route has it, so the answer is 404 or 405 */
    HTTP_GET = 1,
    HTTP_POST = 2,
    HTTP_PUT = 4,
    HTTP_DELETE = 8,
    HTTP_PATCH = 16,
};
/* "GET" …; "?" for none of them. */
const char *http_method_name(enum http_method m);
/* 0 when it is none of them. */
enum http_method http_method_parse(struct bytes name);

/* What somebody may do: a route names one, an account holds one. */
enum role {
    ROLE_NONE,          /* open to everybody */
    ROLE_VIEWER,        /* reads */
    ROLE_MONITOR,       /* reads metrics and alarms, and no payload */
    ROLE_PUBLISHER,     /* publishes, nothing else */
    ROLE_BACKUP,        /* makes backups, nothing else; API keys only */
    ROLE_ADMINISTRATOR, /* everything */
    ROLE_ANY,           /* of a route: whoever has an account */
    ROLE_PEER,          /* routes between nodes only */
};
bool role_allows(enum role has, enum role needed);
const char *role_name(enum role r);
/* ROLE_NONE when it is no name of an account's role. */
enum role role_parse(struct bytes name);

enum route_flags {
    ROUTE_LEADER = 1,      /* answered by the leader: others pass it on */
    ROUTE_MEMBERS = 2,     /* needs the members and the names of the nodes */
    ROUTE_USER_ONLY = 4,   /* not for API keys */
    ROUTE_LARGE = 8,       /* its body may be as large as a packet */
    ROUTE_FRESH = 16,      /* uses replicated data (fresh.h), and members */
    ROUTE_FIRST = 32,      /* may be called with a password that must change */
    ROUTE_UPLOAD = 64,     /* accepts a large file */
    ROUTE_DATABASE = 128,  /* has an effect only with user_database true */
    ROUTE_METRICS = 256,   /* admin_prometheus_anonymous makes it public */
    ROUTE_UNAUDITED = 512, /* application traffic, as is ROUTE_LARGE */
    ROUTE_NODE = 1024,     /* ?node= selects the node that answers */
    ROUTE_CURRENT = 2048,  /* a read that is refused if the data may be stale */
    ROUTE_ACTION = 4096,   /* not a read, but changes no replicated data */
};

struct route {
    enum http_method method;
    const char *pattern; /* "/clients/{clientid}": {…} is one segment */
    enum role role;
    unsigned flags; /* enum route_flags */
    void (*handler)(struct request *q);
};

#define ROUTE_PARAMETERS_MAX 3u

/* What {…} stood for, decoded. Zero-initialised is valid. */
struct route_parameters {
    struct buf text;
    struct bytes v[ROUTE_PARAMETERS_MAX];
    size_t count;
};

/* The first route of the table that fits; NULL when there is none: then
 * `allowed` has the methods that the path knows (0: no such path). A segment
 * that cannot be decoded fits nothing. */
const struct route *route_find(const struct route *routes, size_t count,
                               enum http_method method, struct bytes path,
                               struct route_parameters *out, unsigned *allowed);

#endif
