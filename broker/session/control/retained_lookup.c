#include "broker/session/control/retained_lookup.h"

#include "broker/mqtt/property.h"
#include "broker/mqtt/topic.h"
#include "broker/session/containers/outbox.h"
#include "broker/session/core/group_rights.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/rights.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/session.h"

#include <assert.h>

bool retained_lookup_is_wanted(struct bytes properties)
{
    struct reader r = reader_of(properties);
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER &&
            bytes_equal_str(p.value, "retained-lookup")) {
            return bytes_equal_str(p.pair, "true");
        }
    }
    return false;
}

const char *retained_lookup_refusal(struct bytes filter, uint32_t count)
{
    return count == 1 && topic_name_valid(filter) && filter.p[0] != '$'
               ? NULL
               : "retained-lookup requires a single topic that has no wildcard "
                 "and does not start with $";
}

bool retained_lookup_is_denied(struct session *s, struct bytes topic)
{
    const struct session_request r = {
        .action = SESSION_ACTION_DELIVER, .topic = topic, .retain = true};
    return rights_decided(s, SESSION_ACTION_DELIVER) &&
           rights_ask(s, &r, false) != SESSION_ALLOW;
}

/* Half of the buffer is left to live messages. */
static bool has_room(const struct session *s)
{
    const struct session_host *h = s->host;
    return s->out->bytes <= h->limits.outbox_bytes_max / 2 &&
           (!h->pool.ledger.pressure || s->out->bytes <= OUTBOX_PRESSURE_BYTES);
}

const char *retained_lookup_send(struct session *s,
                                 const struct exchange_subscribe *x)
{
    assert(x->retained_lookup);
    const struct exchange_filter *f = &x->filters[0];
    if (f->reason >= 0x80) {
        return NULL;
    }
    assert(x->count == 1);
    if (x->retained == NULL || delivery_expired(s->host, x->retained)) {
        return "false";
    }
    struct publication p;
    publication_of(&p, s->host, x->retained);
    if (!group_rights_may_have(s, &p, 0, true, 0)) {
        rights_count_denied();
        /* A permission that has just ended refuses the next attempt. */
        return retained_lookup_is_denied(s, p.topic) ? "retry" : "false";
    }
    if (!has_room(s)) {
        return "retry";
    }
    const struct delivery d = {.ids = &f->subscription_id,
                               .id_count = f->subscription_id != 0,
                               .retain = true};
    return delivery_write(s, &p, &d) ? "true" : "too-large";
}
