#include "broker/limits/refusal.h"

#include "base/counter.h"
#include "base/log.h"

#include <assert.h>
#include <string.h>

#define QUIET_MS 1000u

static const struct {
    enum counter counter;
    bool limit; /* one of those that all count as refused for a limit */
} kinds[REFUSAL_KINDS] = {
    [REFUSAL_NODE] = {COUNTER_CLIENT_REFUSED_NODE, true},
    [REFUSAL_LISTENER] = {COUNTER_CLIENT_REFUSED_LISTENER, true},
    [REFUSAL_ADDRESS] = {COUNTER_CLIENT_REFUSED_ADDRESS, true},
    [REFUSAL_BANNED] = {COUNTER_CLIENT_REFUSED_BANNED, false},
    [REFUSAL_BEGINNERS] = {COUNTER_CLIENT_REFUSED_UNAUTHENTICATED, true},
    [REFUSAL_PROXY] = {COUNTER_CLIENT_REFUSED_PROXY, false},
    [REFUSAL_TLS] = {COUNTER_CLIENT_REFUSED_TLS, false},
    [REFUSAL_WEBSOCKET] = {COUNTER_CLIENT_REFUSED_WEBSOCKET, false},
    [REFUSAL_TIMEOUT] = {COUNTER_CLIENT_CONNECT_TIMEOUT, false},
};

void refusal_note(struct refusals *r, enum refusal kind, uint64_t now_ms,
                  const char *listener, const char *address, const char *why)
{
    assert(kind < REFUSAL_MISMATCH);
    counter_add(kinds[kind].counter, 1);
    if (kinds[kind].limit) {
        counter_add(COUNTER_CLIENT_REFUSED_LIMIT, 1);
    }
    refusal_log(r, kind, now_ms, listener, address, why);
}

void refusal_log(struct refusals *r, enum refusal kind, uint64_t now_ms,
                 const char *listener, const char *address, const char *why)
{
    assert(kind < REFUSAL_KINDS);
    if (now_ms < r->kinds[kind].quiet_until_ms) {
        r->kinds[kind].hidden++;
        return;
    }
    log_notice(
        "net",
        "connection refused host=%s listener=%s reason=\"%s\" suppressed=%u",
        address == NULL ? "-" : address, listener == NULL ? "-" : listener,
        LOG_TEXT(why, strlen(why)), (unsigned)r->kinds[kind].hidden);
    r->kinds[kind].quiet_until_ms = now_ms + QUIET_MS;
    r->kinds[kind].hidden = 0;
}
