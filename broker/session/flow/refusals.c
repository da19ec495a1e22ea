#include "broker/session/flow/refusals.h"

#include "base/utf8.h"
#include "broker/mqtt/letter_reason.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/topic.h"
#include "broker/session/core/rights.h"
#include "broker/session/delayed.h"
#include "broker/state/ground/command_address.h"

#include <assert.h>

/* A replay cannot ask a token, or another grant that came with the login. */
static bool can_authorize_again(const struct session *s)
{
    const struct session_access *a = &s->host->access;
    struct bytes grant = session_who(s).grant;
    return grant.len == 0 ||
           (a->is_database_login != NULL && a->is_database_login(grant)) ||
           (a->is_file_login != NULL && a->is_file_login(grant));
}

void refusal_describe(const struct session *s, struct command_publish *p,
                      uint8_t reason, struct bytes address, const char *error)
{
    assert(p->delayed && address.len > 0);
    p->address = utf8_truncate(address, REFUSAL_ADDRESS_MAX);
    p->address_error = bytes_str(error);
    p->refusal.reason = reason;
    if (reason == LETTER_NOT_AUTHORIZED) {
        p->refusal.peer = bytes_str(s->address);
        p->refusal.is_final = !can_authorize_again(s);
    } else {
        p->refusal.is_final = reason != 0 && reason != LETTER_TOO_LARGE;
    }
}

bool refusal_is_unreported(const struct session *s,
                           const struct exchange_result *r)
{
    if (r->reason < REASON_UNSPECIFIED || r->ignored ||
        s->host->level < REFUSED_MESSAGES_LEVEL) {
        return false;
    }
    if (r->routed) {
        return r->only_unretained && (s->version != MQTT_5_0 || s->own_bridge);
    }
    return s->version != MQTT_5_0 && r->reason != REASON_QUOTA_EXCEEDED;
}

static const char *error_of(const struct exchange_result *r)
{
    if (r->routed) {
        return "it was delivered but not retained: max_retained_messages, "
               "max_retained_bytes or a tenant's share of them is reached";
    }
    if (r->refusal != STEP_OK) {
        return step_refusal_text((enum step_refusal)r->refusal);
    }
    return r->reason == REASON_IMPLEMENTATION_SPECIFIC
               ? step_refusal_text(STEP_SCHEDULE_OVER)
               : reason_text(r->reason);
}

struct command refusal_command(const struct session *s,
                               const struct command_publish *refused,
                               const struct exchange_result *r,
                               struct buf *address)
{
    /* The packet id of a routed message is stored already. */
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.session = refused->session,
                    .conn = refused->conn,
                    .packet_id = r->routed ? 0 : refused->packet_id,
                    .delayed = true,
                    .expiry_s = refused->expiry_s,
                    .message = refused->message}};
    delayed_describe(s, &(struct topic_publish){.kind = TOPIC_DELAYED},
                     &c.publish);
    command_put_address(address, refused);
    refusal_describe(s, &c.publish,
                     r->routed ? LETTER_NOT_RETAINED : LETTER_BAD_REQUEST,
                     buf_bytes(address), error_of(r));
    return c;
}
