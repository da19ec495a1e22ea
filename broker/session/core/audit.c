#include "broker/session/core/audit.h"

#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mqtt/secret_name.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* Addresses with the same hash share their limit. */
#define ADDRESS_SLOTS 1024u

struct audit {
    struct audit_limit {
        uint64_t interval_end_ms;
        uint64_t suppressed;
        uint32_t lines;
        uint8_t address_lines[ADDRESS_SLOTS];
    } events[AUDIT_EVENTS];
};

static const char *const event_names[AUDIT_EVENTS] = {
    [AUDIT_LOGIN_FAILED] = "authentication failed",
    [AUDIT_LOGIN_UNAVAILABLE] = "authentication unavailable",
    [AUDIT_REFUSED] = "connection refused",
    [AUDIT_PUBLISH_DENIED] = "publish denied",
    [AUDIT_SUBSCRIBE_DENIED] = "subscribe denied",
    [AUDIT_SCHEDULE_REFUSED] = "delayed message refused",
    [AUDIT_STEP_REFUSED] = "step refused",
    [AUDIT_NAME_IGNORED] = "user name ignored",
};

const char *audit_address(const struct session *s, char out[AUDIT_ADDRESS_SIZE])
{
    bool ipv6 = strchr(s->address, ':') != NULL;
    (void)snprintf(out, AUDIT_ADDRESS_SIZE, "%s%s%s:%u", ipv6 ? "[" : "",
                   s->address, ipv6 ? "]" : "", (unsigned)s->port);
    return out;
}

/* True if a line may be written; *suppressed is then its count. */
static bool reserve_line(const struct session *s, enum audit_event event,
                         unsigned long long *suppressed)
{
    assert(event < AUDIT_EVENTS);
    struct host_state *st = host_state(s->host);
    if (st->audit == NULL) {
        st->audit = mem_zalloc(1, sizeof(*st->audit));
    }
    struct audit_limit *l = &st->audit->events[event];
    if (s->host->now_ms >= l->interval_end_ms) {
        *l = (struct audit_limit){.interval_end_ms =
                                      s->host->now_ms + AUDIT_INTERVAL_MS,
                                  .suppressed = l->suppressed};
    }
    size_t slot = hash_bytes(s->address, strlen(s->address)) % ADDRESS_SLOTS;
    if (l->lines == AUDIT_EVENT_LINES ||
        l->address_lines[slot] == AUDIT_ADDRESS_LINES) {
        l->suppressed++;
        return false;
    }
    l->lines++;
    l->address_lines[slot]++;
    *suppressed = l->suppressed;
    l->suppressed = 0;
    return true;
}

void audit_connect(const struct session *s, enum audit_event event,
                   uint8_t code)
{
    unsigned long long suppressed = 0;
    if (!reserve_line(s, event, &suppressed)) {
        return;
    }
    struct bytes id = bytes_str("");
    struct bytes user = bytes_str("");
    if (s->identity != NULL) { /* CONNECT may be refused before it is set */
        id = secret_name_hide(session_client_id(s));
        user = secret_name_hide(session_claimed_name(s));
    }
    char address[AUDIT_ADDRESS_SIZE];
    log_notice("client",
               "%s address=%s listener=%s code=0x%02x reason=\"%s\" "
               "client=\"%s\" user=\"%s\" suppressed=%llu",
               event_names[event], audit_address(s, address), s->listener_name,
               code, session_cause(s, code), LOG_TEXT(id.p, id.len),
               LOG_TEXT(user.p, user.len), suppressed);
}

void audit_denied(const struct session *s, enum audit_event event,
                  struct bytes topic)
{
    audit_refused(s, event, topic, REASON_NOT_AUTHORIZED,
                  reason_text(REASON_NOT_AUTHORIZED));
}

void audit_refused(const struct session *s, enum audit_event event,
                   struct bytes topic, uint8_t code, const char *cause)
{
    unsigned long long suppressed = 0;
    if (!reserve_line(s, event, &suppressed)) {
        return;
    }
    struct bytes id = session_client_id(s);
    struct bytes user = session_claimed_name(s);
    char address[AUDIT_ADDRESS_SIZE];
    log_notice("client",
               "%s address=%s listener=%s code=0x%02x reason=\"%s\" "
               "client=\"%s\" user=\"%s\" topic=\"%s\" suppressed=%llu",
               event_names[event], audit_address(s, address), s->listener_name,
               code, cause, LOG_TEXT(id.p, id.len), LOG_TEXT(user.p, user.len),
               LOG_TEXT(topic.p, topic.len), suppressed);
}
