#include "broker/limits/connect_rule.h"

#include "broker/mqtt/reason.h"

static const struct connect_verdict proceed = {.action = CONNECT_PROCEED};

static struct connect_verdict hold(uint32_t ms)
{
    return (struct connect_verdict){.action = CONNECT_HOLD, .hold_ms = ms};
}

static struct connect_verdict refuse(uint8_t reason)
{
    return (struct connect_verdict){.action = CONNECT_REFUSE, .reason = reason};
}

static struct connect_verdict redirect(const struct connect_facts *f)
{
    return refuse(f->refuses ? REASON_SERVER_UNAVAILABLE
                             : REASON_USE_ANOTHER_SERVER);
}

/* The client must keep trying. */
static struct connect_verdict await_return(const struct connect_facts *f)
{
    struct connect_verdict v = redirect(f);
    v.expect = !f->refuses;
    return v;
}

static bool needs_cluster(const struct connect_facts *f)
{
    return f->will || f->persistent;
}

/* The other nodes serve, so a local client's messages would miss their
 * subscribers. A client that could be Telegraf must not be closed. */
static struct connect_verdict while_catching_up(const struct connect_facts *f)
{
    if (f->refuses) {
        return hold(0);
    }
    return f->mqtt_5 || needs_cluster(f) ? refuse(REASON_SERVER_UNAVAILABLE)
                                         : hold(CONNECT_CATCH_UP_HOLD_MS);
}

static struct connect_verdict before_login(const struct connect_facts *f)
{
    if (f->overdue) {
        return refuse(REASON_SERVER_UNAVAILABLE);
    }
    if (!f->starting) {
        return proceed;
    }
    if (f->searching) {
        return hold(0);
    }
    if (f->catching_up) {
        return while_catching_up(f);
    }
    if (!f->needs_database) {
        return proceed;
    }
    /* An old copy of the database could accept a replaced password. */
    return needs_cluster(f) ? refuse(REASON_SERVER_UNAVAILABLE) : redirect(f);
}

static struct connect_verdict after_login(const struct connect_facts *f)
{
    if (f->not_member) {
        return redirect(f);
    }
    if (f->blocked && !f->refuses) {
        return redirect(f);
    }
    if (f->expected || f->refuses) {
        return needs_cluster(f) ? redirect(f) : proceed;
    }
    /* A client with a persistent session is no one-shot program. It may start
     * together with the node. For the others, only the registry knows whether
     * they are connected elsewhere, which decides the form of a refusal. */
    return f->starting && f->persistent ? await_return(f) : proceed;
}

static struct connect_verdict at_registry(const struct connect_facts *f)
{
    if (f->ban == CONNECT_BANNED) {
        return refuse(REASON_BANNED);
    }
    /* The wall clock may be wrong, so it admits no client. */
    if (f->ban == CONNECT_BAN_ENDED) {
        return await_return(f);
    }
    if (needs_cluster(f) || f->not_member) {
        return redirect(f);
    }
    return f->log_full ? refuse(REASON_SERVER_UNAVAILABLE) : proceed;
}

struct connect_verdict connect_rule_decide(const struct connect_facts *f)
{
    if (f->stage == CONNECT_BEFORE_LOGIN) {
        return before_login(f);
    }
    return f->stage == CONNECT_AFTER_LOGIN ? after_login(f) : at_registry(f);
}

bool connect_rule_is_silent(const struct connect_facts *f, uint8_t reason)
{
    /* A bridge may take a closed connection for a refusal of its flag, and
     * without the flag, its own messages return to it. */
    if (f->bridge || f->refuses) {
        return false;
    }
    if (reason == REASON_USE_ANOTHER_SERVER) {
        return f->expected;
    }
    if (f->stage == CONNECT_BEFORE_LOGIN) {
        return true;
    }
    switch (reason) {
    case REASON_SERVER_SHUTTING_DOWN:
        return f->expected;
    case REASON_SERVER_UNAVAILABLE:
        return f->expected && (f->starting || f->stage == CONNECT_AT_REGISTRY);
    case REASON_SERVER_BUSY: /* the login service may still be starting too */
        return f->expected && f->starting;
    default:
        return false;
    }
}
