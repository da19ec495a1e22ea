/* Inside of the plugin host: what the files of this folder share. */
#ifndef PLUGINS_HOST_PRIVATE_H
#define PLUGINS_HOST_PRIVATE_H

#include "plugins/host/host.h"
#include "plugins/host/load.h"
#include "plugins/host/pool.h"
#include "plugins/host/slots.h"

#include <stdatomic.h>

struct instance {
    struct host *host;
    struct load load;
    struct avocet_host services;
    struct avocet_option *options; /* copies: they outlive a configuration */
    size_t option_count;
    void *state;
    bool opened;
    uint32_t recheck_ms; /* 0: it has not called recheck_after() */
    _Atomic uint64_t complained_ms; /* of what is logged once a second */
};

struct realm {
    struct instance *v;
    size_t count;
    bool asks[HOST_ASKS], keys, events, ticks;
    uint8_t hooks; /* bits by enum host_hook */
};

struct host {
    struct realm *realms;
    size_t realm_count;
    host_answered_fn *answered;
    void *ctx;
    struct pool *pool;
    struct slots requests;  /* struct request, enum request_state */
    struct slots exchanges; /* struct exchange, enum exchange_state */
    /* A ring of the connections most recently passed to host_abandon(). */
    _Atomic uint64_t abandoned[SLOTS_MAX];
    _Atomic uint32_t abandoned_next;
    _Atomic uint64_t errors;
    atomic_bool stopping, leads;
    void *publisher; /* set before `publish` */
    _Atomic(host_publisher *) publish;
    struct ticker *ticker; /* NULL: no plugin wants ticks */
};

/* A question that a plugin may answer later belongs to its asker while ASKING,
 * to whoever moves it out of WAITING afterwards. */
enum request_state {
    REQUEST_ASKING = 1, /* the callback has not returned */
    REQUEST_WAITING,    /* it returned LATER */
    REQUEST_ANSWERING,  /* answer() came first, writes it down … */
    REQUEST_ANSWERED,   /* … has done so */
};

enum exchange_state {
    EXCHANGE_IDLE = 1,  /* between two steps */
    EXCHANGE_BUSY,      /* in a step */
    EXCHANGE_ABANDONED, /* in a step, and ended by its session */
};

struct exchange {
    struct instance *instance; /* that has it, or was asked last; or NULL */
    void *own;                 /* the plugin's */
    uint64_t number;
};

/* A question and how far it got. On the asker's stack until a plugin may answer
 * it later. */
struct request {
    struct host *host;
    struct realm *realm;
    size_t at; /* the plugin that is asked */
    enum host_ask what;
    struct avocet_client client; /* its grant: of the plugin that is asked */
    struct avocet_text grant;    /* as host_login has it */
    struct avocet_credentials credentials;
    struct avocet_act act;
    struct avocet_step step;
    struct exchange *exchange; /* BUSY with this step */
    bool first;                /* … its first */
    bool waits;                /* `question` is there */
    struct host_question question;
    int answer;                /* an early one */
    struct buf data, username; /* of an exchange's step */
    struct buf given;          /* of a login: the new grant */
    uint32_t valid_s;
    bool kept; /* on the heap, with its texts behind it */
    size_t size;
};

struct request request_of(struct host *h, unsigned realm, enum host_ask what,
                          const struct avocet_client *client,
                          const struct host_question *question);
/* Asks from r->at on; on AVOCET_LATER *r is not the caller's any more. *r may
 * be replaced by a copy, which request_release() frees. */
int request_ask(struct request **r);
void request_release(struct request *r);
/* The late answer to a request that was taken out of its slot. */
void request_finish(struct request *r, int answer);

/* The callback of a step. */
int exchange_call(struct request *r, struct instance *i, uint64_t number);
/* A step was answered: ends the exchange or makes it ready for the next. */
void exchange_settle(struct host *h, struct exchange *e, int answer);
void exchange_end_all(struct host *h);

/* host->answer() */
void host_take_answer(const struct avocet_host *services, uint64_t number,
                      int answer, const struct avocet_result *result);

/* host->abandoned() */
int host_is_abandoned(const struct avocet_host *services, uint64_t number);

/* ---- grant.c: what plugins give connections. Before it stands the
 * plugin's name and a zero. */

/* The part of `grant` that is the plugin's, or empty. */
struct avocet_text grant_of(const struct instance *i, struct avocet_text grant);
/* Takes what came with the answer to a login; false when it is too large. */
bool grant_take(struct request *r, const struct instance *i,
                const struct avocet_result *result);

/* ---- tick.c: the thread that calls tick() */
struct ticker *ticker_start(struct host *h); /* NULL: nobody wants it */
/* When it returns no tick() runs any more. Accepts NULL. */
void ticker_stop(struct ticker *t);

/* Counts and logs a plugin's failure. */
void host_complain(struct instance *i, const char *what);

#endif
