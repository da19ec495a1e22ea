/* Decides what a CONNECT gets on a node without a lease. Pure; any thread.
 *
 * Client libraries need opposite answers. mqtt.js and mosquitto_sub take any
 * refusing CONNACK as final, a one-shot publisher fails only if it gets one,
 * and Telegraf stops if a connection closes without one. The resulting table is
 * in docs/operations/clustering.md, and test_connect_rule.c checks it. */
#ifndef BROKER_LIMITS_CONNECT_RULE_H
#define BROKER_LIMITS_CONNECT_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* Just below the 30 s that Paho and mqtt.js wait for a CONNACK. */
#define CONNECT_CATCH_UP_HOLD_MS 25000U

/* A CONNECT is decided again whenever more is known about it. */
enum connect_stage {
    CONNECT_BEFORE_LOGIN, /* only on a starting node */
    CONNECT_AFTER_LOGIN,
    CONNECT_AT_REGISTRY, /* on the cluster thread, which has the state */
};

enum connect_ban {
    CONNECT_NOT_BANNED,
    CONNECT_BAN_ENDED, /* by the wall clock, but not by the cluster's time */
    CONNECT_BANNED,
};

/* A fact that a stage does not know is zero. */
struct connect_facts {
    enum connect_stage stage;

    bool starting;    /* the node has never had a lease in this process */
    bool searching;   /* it has been without one for less than about 3 s */
    bool catching_up; /* see broker/replica/start_progress.h */
    bool refuses;     /* refuse_without_quorum */
    bool not_member;  /* it was removed, or waits to be added */
    bool log_full;    /* it could not register the client's subscriptions */

    bool mqtt_5;
    bool bridge;
    bool will;
    bool persistent;     /* the client asks for a session, or has one */
    bool expected;       /* REDIRECT_EXPECTED */
    bool blocked;        /* REDIRECT_BLOCKED */
    bool needs_database; /* its listener has user_database */
    bool overdue;        /* it has been held for as long as it may be */
    enum connect_ban ban;
};

enum connect_action {
    CONNECT_PROCEED, /* to the next stage; after the last, as a local client */
    CONNECT_HOLD,
    CONNECT_REFUSE,
};

struct connect_verdict {
    enum connect_action action;
    uint32_t hold_ms; /* replaces connect_timeout, if it is longer */
    uint8_t reason;   /* of a refusal */
    bool expect;      /* set REDIRECT_EXPECTED before the refusal */
};

struct connect_verdict connect_rule_decide(const struct connect_facts *f);
/* Whether a refusal closes the connection without a CONNACK. Also for those of
 * a login service and of a node that stops. */
bool connect_rule_is_silent(const struct connect_facts *f, uint8_t reason);

#endif
