/* Shared by the files that implement access.h. Private to broker/auth. */
#ifndef BROKER_AUTH_INTERNAL_H
#define BROKER_AUTH_INTERNAL_H

#include "base/dictionary.h"
#include "broker/auth/access.h"
#include "broker/session/session.h"
#include "plugins/host/host.h"

#include <stdatomic.h>

#define ACCESS_DEFERRED_SLOTS 1024u /* a power of two */

struct access {
    _Atomic unsigned refs;
    /* Copied from the configuration. Its strings may be freed: do not use
     * them. */
    struct listener_options listeners[CONFIG_LISTENERS_MAX];
    size_t listener_count, realm_count;
    enum session_names names[CONFIG_LISTENERS_MAX]; /* by listener */
    atomic_bool system_publish;
    _Atomic uint32_t message_size_max;
    struct host *host;
    /* Deferred authorization results (authorize.c). Each slot holds the upper
     * bits of a request's key, and enum session_decision + 1 in its lowest two.
     * A request whose result is overwritten is repeated. */
    _Atomic uint64_t known[ACCESS_DEFERRED_SLOTS];
    atomic_bool any_known;
    struct dictionary revoked; /* see session_access.revoked */
    /* Events on plugin threads; the next request adds them to the counters. */
    _Atomic uint64_t busy, busy_counted, errors_counted;
    /* See access_hold_logins(). */
    atomic_bool holds_logins;
    _Atomic(struct held_login *) held; /* a stack */
    _Atomic unsigned held_count;
};

/* Plugins never receive a NULL pointer. */
static inline struct avocet_text text_of(struct bytes b)
{
    return (struct avocet_text){.data = b.len == 0 ? "" : (const char *)b.p,
                                .size = b.len};
}

static inline struct bytes bytes_of_text(struct avocet_text t)
{
    return bytes_of(t.data, t.size);
}

/* Returns NULL if there is no such listener or it has no realm. Everything is
 * denied in that case. */
static inline const struct listener_options *
access_listener_of(const struct access *a, unsigned listener)
{
    if (listener >= a->listener_count ||
        a->listeners[listener].policy.realm >= a->realm_count) {
        return NULL;
    }
    return &a->listeners[listener];
}

/* ---- access.c */
struct avocet_client access_client_of(const struct session_identity *who,
                                      const struct listener_options *l);
struct host_question access_question_of(const struct session_question *q,
                                        uint64_t key, uint32_t flags);
/* A reply for the session's inbox, with the reason code 0. */
struct exchange_access *access_reply_create(uint64_t conn, uint32_t ticket);
/* Counts a request to the plugins, and returns `answer`. */
int access_note_asked(struct access *a, int answer);

/* ---- names.c */
/* Fills in a->names, once the host is open. */
void access_assess_names(struct access *a);
void access_bind_names(struct session_access *table);

/* ---- bridges.c */
bool access_holds_listener(const struct access *a,
                           const struct listener_options *l);
/* Posts the reply to `to` when logins are no longer held. Takes the reply. */
void access_post_held(struct access *a, struct inbox *to,
                      struct exchange_access *reply);

/* ---- authenticate.c, authorize.c, hooks.c */
/* Each sets its own callbacks in the table. */
void access_bind_authentication(struct session_access *table);
void access_bind_authorization(struct session_access *table);
void access_bind_hooks(struct session_access *table);

/* Fill in the reply for a plugin's deferred result. Any thread. */
void access_finish_authentication(const struct host_question *q,
                                  const struct host_answer *answer,
                                  struct exchange_access *reply);
void access_finish_authorization(struct access *a,
                                 const struct host_question *q,
                                 const struct host_answer *answer,
                                 struct exchange_access *reply);

#endif
