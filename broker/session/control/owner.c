#include "broker/session/control/owner.h"

#include "base/counter.h"
#include "broker/mqtt/topic.h"
#include "broker/session/control/stream.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/memory.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"

#include <assert.h>

static enum session_names names_of(const struct session *s)
{
    const struct session_access *a = &s->host->access;
    return a->names != NULL ? a->names(a->ctx, s->listener)
                            : SESSION_NAMES_LABELS;
}

void owner_assess_name(struct session *s, bool has_credentials)
{
    bool proved = s->extra != NULL &&
                  (s->extra->proved != NULL || s->extra->auth != NULL);
    s->anonymous = !proved && !s->own_bridge &&
                   !(has_credentials && names_of(s) == SESSION_NAMES_CHECKED);
    if (session_username(s).len == 0) {
        return;
    }
    s->name_checked = proved || names_of(s) == SESSION_NAMES_CHECKED;
    s->name_ignored = !proved && names_of(s) == SESSION_NAMES_IGNORED;
    if (s->name_ignored) {
        session_extra(s)->cause =
            "the name is unchecked, and its rules also serve a listener that "
            "checks names; to keep it, give this listener its own rules with "
            "per_listener_settings";
        audit_connect(s, AUDIT_NAME_IGNORED, REASON_SUCCESS);
        s->extra->cause = NULL;
    }
}

bool owner_prepare_open(const struct session *s, struct command_open *open)
{
    const struct session_access *a = &s->host->access;
    open->name_checked = s->name_checked;
    /* No client can lock a bridge out by taking its client id first. */
    if (s->own_bridge) {
        return false;
    }
    enum session_owner owner = s->host->limits.session_owner;
    open->same_user = owner == SESSION_OWNER_USER;
    /* Where the last check of names has been switched off, no user could prove
     * that a session is its own. */
    open->respects_owner =
        owner != SESSION_OWNER_ANY && names_of(s) != SESSION_NAMES_LABELS;
    return !open->clean_start && a->trusts_subscriptions != NULL &&
           a->trusts_subscriptions(a->ctx, s->listener);
}

static void refuse(struct session *s, uint8_t reason, const char *cause)
{
    session_extra(s)->cause = cause;
    audit_connect(s, AUDIT_REFUSED, reason);
    session_end(s, reason);
}

void owner_refuse(struct session *s, const char *cause)
{
    if (s->state != SESSION_CLOSING) {
        counter_add(COUNTER_CLIENT_REFUSED_SESSION_OWNER, 1);
        refuse(s, REASON_NOT_AUTHORIZED,
               cause != NULL
                   ? memory_keep_cause(s, cause)
                   : "the client identifier has a session of another user; "
                     "delete it with avocetctl clients end, or if clients "
                     "change their user names, set session_owner any");
    }
}

/* A stored filter has its mount point already. */
static enum session_decision authorize(struct session *s,
                                       const struct command_filter *stored)
{
    struct topic_filter parsed;
    if (topic_filter_parse(&parsed, stored->full) != 0) {
        return SESSION_DENY;
    }
    return stream_authorize(s, &parsed, stored->qos);
}

/* The session stays in HOLD_OPEN, so connect_timeout bounds all of this. */
static void authorize_rest(struct session *s)
{
    struct connecting *c = s->connecting;
    const struct buf *list = &c->inheriting->subscriptions;
    struct reader rest = reader_of(buf_bytes(list));
    struct command_filter stored;
    (void)reader_bytes(&rest, c->inherited);
    while (command_filter_next(&rest, &stored)) {
        enum session_decision decision = authorize(s, &stored);
        if (decision == SESSION_DENY) {
            owner_refuse(s, "the client identifier has a session of another "
                            "user, with a subscription that is denied");
        }
        if (decision != SESSION_ALLOW) {
            return;
        }
        c->inherited = list->len - reader_left(&rest);
    }
    struct inbox_item *open = &c->inheriting->item;
    c->inheriting = NULL;
    open->type = EXCHANGE_COMMAND;
    inbox_post(s->host->cluster, open);
}

void owner_take_inherit(struct session_host *h, struct exchange_command *x)
{
    struct session *s = session_by_conn(h, x->conn);
    if (s == NULL || s->state != SESSION_OPENING) {
        exchange_free(&x->item);
        return;
    }
    assert(s->connecting->inheriting == NULL);
    s->connecting->inheriting = x;
    s->connecting->inherited = 0;
    authorize_rest(s);
}

bool owner_is_inheriting(const struct session *s)
{
    return s->connecting != NULL && s->connecting->inheriting != NULL;
}

void owner_resume(struct session *s, uint8_t reason)
{
    assert(owner_is_inheriting(s));
    if (reason == REASON_SERVER_BUSY) {
        refuse(s, reason,
               "the authorization backend is unavailable; retry later");
    } else {
        authorize_rest(s);
    }
}
