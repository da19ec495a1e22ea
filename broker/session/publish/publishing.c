#include "broker/session/publish/publishing.h"

#include "broker/mqtt/message.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/topic.h"
#include "broker/session/core/host_state.h"

struct bytes filter_properties(const struct publishing *w)
{
    const uint64_t own = UINT64_C(1) << PROPERTY_MESSAGE_EXPIRY |
                         UINT64_C(1) << PROPERTY_TOPIC_ALIAS;
    const struct properties *props = &w->packet.properties;
    bool scheduled =
        w->topic.kind == TOPIC_DELAYED && property_has(props, PROPERTY_USER);
    if (w->has_waited || ((props->present & own) == 0 && !scheduled)) {
        return props->raw;
    }
    struct buf *out = &host_state(w->session->host)->properties;
    buf_clear(out);
    message_filter_properties(out, props);
    if (scheduled) {
        schedule_strip_properties(out);
    }
    return buf_bytes(out);
}

bool has_subscriber(const struct session_host *h,
                    const struct router_match *match)
{
    if (match->receivers || match->workers != 0 ||
        (match->nodes & h->live) != 0) {
        return true;
    }
    for (size_t i = 0; match->groups && i < match->count; i++) {
        const struct router_group *g = match->entries[i]->groups;
        for (; g != NULL; g = g->next) {
            if (!g->durable && g->member_count > 0) {
                return true;
            }
        }
    }
    return false;
}
