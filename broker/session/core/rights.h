/* Authorization of a session's requests and deliveries, with cached
 * decisions.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_RIGHTS_H
#define BROKER_SESSION_CORE_RIGHTS_H

#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

struct session_identity session_who(const struct session *s);
/* Has the client a user name that the user database did not check? A will or a
 * delayed message keeps this fact, because the grant ends with the client. */
bool rights_is_external_login(const struct session *s);
/* See session_access.recheck_ms. */
uint32_t rights_recheck_ms(const struct session *s);
/* The bit of a decision among those on one topic. */
static inline uint8_t rights_bit(uint8_t qos, bool retain)
{
    return (uint8_t)(1u << (qos * 2u + (retain ? 1u : 0u)));
}
#define SESSION_HOOKS 3u
static inline bool hooked(const struct session *s, enum session_hook hook)
{
    return (s->decides >> (SESSION_HOOKS + hook) & 1u) != 0;
}
static inline bool rights_decided(const struct session *s,
                                  enum session_action action)
{
    return (s->decides >> action & 1u) != 0;
}
/* Where the late answer to a question will go; *ticket gets its number. */
struct session_question rights_question(const struct session *s,
                                        uint32_t *ticket);
/* Asks. With `may_wait` the answer may be SESSION_LATER: the caller holds the
 * session (HOLD_ACCESS) and asks again when it is resumed. */
enum session_decision
rights_ask(struct session *s, const struct session_request *r, bool may_wait);
/* May the client have a message? Every path to a client asks, as late as
 * possible. */
bool rights_deliver(struct session *s, struct publication *p, uint8_t qos,
                    bool retain);
static inline bool rights_may_have(struct session *s, struct publication *p,
                                   uint8_t qos, bool retain)
{
    return s->plain || rights_deliver(s, p, qos, retain);
}
/* See session_access.has_delivery_rules. */
bool rights_has_rules(const struct session *s);
/* Fetches the session's delivery rules. False: as for SESSION_LATER. */
bool rights_load_rules(struct session *s);
/* Call it when a subscription is added or removed: it may overrule them. */
void rights_note_subscriptions(struct session *s);
/* Takes the result of session_request.rules. An empty one changes nothing. */
void rights_take_rules(struct session *s, struct buf *rules);
/* Learns what access decides of the session, and what is then plain. */
void rights_learn(struct session *s);
/* Whenever sessions are entered: rights may have changed. */
void rights_changed(struct session_host *h);
static inline void rights_refresh(struct session_host *h)
{
    if (host_state(h)->rights_generation != h->access_generation) {
        rights_changed(h);
    }
}
void rights_close(struct session *s);
/* A delivery that the client had no right to. */
void rights_count_denied(void);
/* Keeps what came with a login; takes its text. */
void rights_grant(struct session *s, struct session_grant *grant);
/* Ends connections whose logins are over. */
void rights_end_overdue(struct session_host *h);

#endif
