/* Passes messages from one side of a bridge to the other. A source gets its
 * acknowledgement when the message has arrived, or is stored somewhere else. */
#include "broker/bridge/pair_private.h"
#include "broker/mqtt/id_set.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/unforwarded.h"

#include <assert.h>

#define EARLY_BYTES_MAX (16U << 20)
#define OUTPUT_BYTES_MAX                                                       \
    (PEER_ANSWERED_MAX / 2) /* QoS 0 is dropped beyond it */
#define HOLD_PERIOD_MS 50U
/* It can take several commands until the first message in flight is held. After
 * more than that, the bridge asks rarely. */
#define FUTILE_HOLDS_MAX 20U
#define FUTILE_PERIOD_MS 2000U
#define NO_RULE          "no topic line matches it"

static struct transfer *transfer_of(const struct list *link)
{
    return container_of(link, struct transfer, link);
}

/* ---- the ends of a transfer */

static void finish(struct pair *p, struct transfer *t)
{
    peer_ack(&p->peers[t->origin], t->source);
    transfer_destroy(t);
}

static void finish_forwarded(struct pair *p, struct transfer *t)
{
    struct bridge_status *status = &p->report.status;
    if (!t->is_letter) {
        bool out = t->origin == SIDE_LOCAL;
        report_count(p, out ? METRIC_OUT : METRIC_IN);
        *(out ? &status->sent : &status->received) += 1;
        if (out) {
            conflicts_on_accepted(p, t);
        }
    }
    finish(p, t);
}

/* For a loss that MQTT allows. */
static void drop(struct pair *p, struct transfer *t)
{
    report_count(p, METRIC_DROPPED);
    finish(p, t);
}

/* For any other loss. It raises an alarm. */
static void discard(struct pair *p, struct transfer *t, const char *error)
{
    report_count(p, METRIC_DISCARDED);
    if (t->is_letter) {
        report_incident(p, INCIDENT_LETTER_REFUSED, t, error);
        finish(p, t);
    } else {
        report_incident(p, INCIDENT_DISCARDED, t, error);
        drop(p, t);
    }
}

static void on_ended(void *ctx, struct transfer *t, enum transfer_end end)
{
    struct pair *p = ctx;
    switch (end) {
    case TRANSFER_ACCEPTED:
        finish_forwarded(p, t);
        break;
    case TRANSFER_EXPIRED:
        drop(p, t);
        break;
    case TRANSFER_HELD:
        finish(p, t);
        break;
    case TRANSFER_GIVEN_UP:
        list_push_back(&p->relay.given_up, &t->link);
        break;
    }
}

static void on_blocked(void *ctx, const struct transfer *t, const char *error)
{
    report_incident(ctx, INCIDENT_BLOCKED, t, error);
}

void relay_init(struct pair *p)
{
    static const struct sender_events events = {on_ended, on_blocked};
    struct relay *r = &p->relay;
    *r = (struct relay){.expects_remote = true};
    list_init(&r->given_up);
    list_init(&r->burying);
    list_init(&r->early);
    conflicts_init(p);
    for (unsigned side = 0; side < 2; side++) {
        sender_init(&p->senders[side], &p->peers[side], &events, p);
    }
    if (p->settings->inflight_max != 0) {
        p->senders[SIDE_REMOTE].window_max = p->settings->inflight_max;
    }
}

/* ---- QoS 0 */

static void send_qos0(struct pair *p, struct transfer *t)
{
    enum side to = other_side(t->origin);
    struct peer *peer = &p->peers[to];
    const struct message *m = t->message;
    const struct message_delivery d = {.version = peer->hello.version,
                                       .retain =
                                           m->retain && peer->terms.retain,
                                       .now_ms = p->now_ms};
    if (peer->state != PEER_UP || peer->out.len >= OUTPUT_BYTES_MAX ||
        (m->expires_ms != 0 && m->expires_ms <= p->now_ms)) {
        drop(p, t);
    } else if (message_publish_size(m, &d) > peer->terms.packet_max) {
        discard(p, t, SENDER_TOO_LARGE);
    } else {
        message_publish_encode(&peer->out, m, &d);
        if (m->retain) {
            sender_supersede(&p->senders[to], message_topic(m));
        }
        finish_forwarded(p, t);
    }
}

static bool qos0_waits(const struct pair *p)
{
    return p->peers[SIDE_REMOTE].state == PEER_UP
               ? sender_is_at_risk(&p->senders[SIDE_REMOTE])
               : p->relay.expects_remote;
}

static void flush_early(struct pair *p)
{
    if (!qos0_waits(p)) {
        LIST_FOREACH_SAFE (it, &p->relay.early) {
            send_qos0(p, transfer_of(it));
        }
        p->relay.early_bytes = 0;
    }
}

/* Only the newest value of each topic waits. Half the sender stays free for
 * the messages of the session. */
static void queue_retained(struct pair *p, struct transfer *t)
{
    struct sender *sender = &p->senders[SIDE_REMOTE];
    if (sender->count >= SENDER_COUNT_MAX / 2 ||
        sender->bytes >= SENDER_BYTES_MAX / 2) {
        discard(p, t, "too many retained messages wait");
    } else {
        sender_add(sender, t);
    }
}

/* Returns false if the node has no room for it. */
static bool store_deletion(struct pair *p, const struct transfer *t)
{
    struct bridge_deletions *d = &p->port.deletions;
    pair_lock(p);
    bool fits = d->listed_bytes + d->topics.len < BRIDGE_DELETIONS_BYTES;
    if (fits) {
        buf_add_blob(&d->topics, bytes_of(t->local_topic, t->local_topic_len));
    }
    pair_unlock(p);
    return fits;
}

static void forward_qos0(struct pair *p, struct transfer *t)
{
    struct relay *r = &p->relay;
    const struct message *m = t->message;
    bool is_up = p->peers[SIDE_REMOTE].state == PEER_UP;
    bool closes = false;
    bool is_blocked =
        sender_blocks(&p->senders[SIDE_REMOTE], message_topic(m), &closes);
    flush_early(p);
    bool is_hindered = !is_up || is_blocked || qos0_waits(p) ||
                       p->peers[SIDE_REMOTE].out.len >= OUTPUT_BYTES_MAX;
    /* The next scan finds the topic's last value, or its deletion. A link that
     * is up may have failed unnoticed, so that is stored in any case. */
    bool is_scanned = m->retain && t->local_topic[0] != '$' &&
                      !p->settings->local_clean &&
                      (m->payload_len > 0 || store_deletion(p, t));
    bool is_stored = is_scanned && !is_up;
    if (m->retain && is_hindered && !is_stored) {
        queue_retained(p, t);
    } else if (is_stored || closes ||
               (qos0_waits(p) && r->early_bytes >= EARLY_BYTES_MAX)) {
        drop(p, t);
    } else if (qos0_waits(p)) {
        r->early_bytes += sizeof *t + message_size(m);
        list_push_back(&r->early, &t->link);
    } else {
        send_qos0(p, t);
    }
}

/* ---- arriving messages */

/* Its `error` is set if it cannot cross. */
static struct transfer *translate(struct pair *p, enum side from,
                                  const struct message_parts *source)
{
    assert(from == SIDE_LOCAL || from == SIDE_REMOTE);
    struct relay *r = &p->relay;
    struct message_parts parts = *source;
    const char *error = NULL;
    buf_clear(&r->properties);
    if (topics_carry(&p->settings->topics, from, parts.topic, &r->topic) ==
        NULL) {
        error = NO_RULE;
    } else {
        parts.topic = buf_bytes(&r->topic);
        if (!step_put_relayed(&r->properties, parts.properties)) {
            error = "job-ack and delayed-cancel cannot cross a bridge";
        }
    }
    parts.properties = buf_bytes(&r->properties);
    parts.retain &= from == SIDE_REMOTE || p->settings->outgoing_retain;
    struct transfer *t =
        transfer_create(message_create(&parts),
                        from == SIDE_LOCAL ? source->topic : parts.topic);
    t->origin = from;
    t->error = error;
    return t;
}

bool relay_is_two_way(struct pair *p, enum side origin, const struct message *m,
                      struct bytes source_topic)
{
    return topics_carry(&p->settings->topics, other_side(origin),
                        message_topic(m), &p->relay.topic) != NULL &&
           bytes_equal(buf_bytes(&p->relay.topic), source_topic);
}

static uint64_t expiry_of(const struct pair *p, const struct packet_publish *m)
{
    if (!property_has(&m->properties, PROPERTY_MESSAGE_EXPIRY)) {
        return 0;
    }
    /* Zero is less than a second, or in a repeated delivery any time ago. */
    uint64_t seconds = m->properties.message_expiry;
    return p->now_ms + 1000 * (seconds > 0 || m->dup ? seconds : 1);
}

static struct transfer *receive(struct pair *p, enum side from,
                                const struct packet_publish *m)
{
    struct buf properties = {0};
    if (m->properties.raw.len > 0) {
        message_filter_properties(&properties, &m->properties);
    }
    struct transfer *t =
        translate(p, from,
                  &(struct message_parts){.topic = m->topic,
                                          .properties = buf_bytes(&properties),
                                          .payload = m->payload,
                                          .retain = m->retain,
                                          .expires_ms = expiry_of(p, m)});
    t->source = peer_source(m);
    buf_close(&properties);
    return t;
}

static bool is_too_large_for_node(const struct pair *p,
                                  const struct transfer *t)
{
    const struct peer *node = &p->peers[SIDE_LOCAL];
    return node->state == PEER_UP &&
           t->message->payload_len > node->terms.packet_max;
}

static void forward(struct pair *p, struct transfer *t,
                    const struct packet_publish *m)
{
    if (t->origin == SIDE_LOCAL) {
        conflicts_on_outgoing(p, t);
    } else {
        conflicts_on_received(p, t);
        conflicts_on_incoming(p, t, m->topic);
    }
    if (t->origin == SIDE_REMOTE && is_too_large_for_node(p, t)) {
        /* Behind a blocked topic, it would take the memory of all others. */
        discard(p, t, SENDER_TOO_LARGE);
    } else if (m->qos > 0) {
        sender_add(&p->senders[other_side(t->origin)], t);
    } else if (t->origin == SIDE_LOCAL) {
        forward_qos0(p, t);
    } else {
        send_qos0(p, t);
    }
}

void relay_on_message(struct pair *p, enum side from,
                      const struct packet_publish *m)
{
    bool out = from == SIDE_LOCAL;
    if (m->retain && out) {
        resync_collect(p);
    }
    p->resync.is_dirty |=
        m->retain && ((out && m->qos == 0) || p->settings->local_clean);
    struct transfer *t = receive(p, from, m);
    const struct message *newer = NULL;
    if (t->error != NULL && (out || m->qos > 0)) {
        list_push_back(&p->relay.given_up, &t->link);
    } else if (t->error != NULL) {
        discard(p, t, t->error);
    } else if (!out && m->retain &&
               resync_is_repeat(p, t->message, m->topic, &newer)) {
        finish(p, t);
    } else if (!out && m->qos > 0 &&
               overflow_skip(p, message_topic(t->message))) {
        transfer_destroy(t);
    } else {
        forward(p, t, m);
    }
    if (newer != NULL) {
        relay_return(p, SIDE_LOCAL, newer);
    }
}

void relay_return(struct pair *p, enum side origin, const struct message *m)
{
    const struct message_parts parts = message_parts_of(m);
    struct transfer *t = translate(p, other_side(origin), &parts);
    if (origin == SIDE_LOCAL) {
        conflicts_on_incoming(p, t, parts.topic);
    } else {
        t->repair_ms = p->now_ms;
    }
    sender_add(&p->senders[origin], t);
}

void relay_resend(struct pair *p, const struct message_parts *local)
{
    struct transfer *t = translate(p, SIDE_LOCAL, local);
    if (t->error != NULL) {
        transfer_destroy(t);
    } else {
        queue_retained(p, t);
    }
}

/* ---- messages that were given up */

static void send_to_misaddressed(struct pair *p, struct transfer *t)
{
    const char *prefix =
        t->origin == SIDE_LOCAL ? UNFORWARDED_OUT : UNFORWARDED_IN;
    if (t->source == 0 || t->is_letter || t->local_topic[0] == '$' ||
        is_too_large_for_node(p, t) ||
        t->local_topic_len + strlen(prefix) > UINT16_MAX) {
        discard(p, t, t->error);
        return;
    }
    report_count(p, METRIC_DROPPED);
    report_incident(p, INCIDENT_MISADDRESSED, t, t->error);
    struct buf *topic = &p->relay.topic;
    buf_clear(topic);
    buf_add_str(topic, prefix);
    buf_add(topic, t->local_topic, t->local_topic_len);
    struct message_parts parts = message_parts_of(t->message);
    parts.topic = buf_bytes(topic);
    parts.retain = false; /* or a replay would replace a newer value */
    struct transfer *letter =
        transfer_create(message_create(&parts), (struct bytes){0});
    letter->origin = t->origin;
    letter->source = t->source;
    letter->is_letter = true;
    transfer_destroy(t);
    sender_add(&p->senders[SIDE_LOCAL], letter);
}

/* Leaves those that can become dead letters of the bridge's own. */
static void sort_given_up(struct pair *p, bool has_letters)
{
    LIST_FOREACH_SAFE (it, &p->relay.given_up) {
        struct transfer *t = transfer_of(it);
        bool is_unwanted = strcmp(t->error, NO_RULE) == 0;
        if (t->origin == SIDE_LOCAL && t->source != 0 && has_letters &&
            !t->is_letter) {
            continue;
        }
        if (is_unwanted && t->source == 0) {
            drop(p, t);
        } else if (is_unwanted) {
            discard(p, t, t->error); /* it would flood the shared list */
        } else {
            send_to_misaddressed(p, t);
        }
    }
}

/* ---- requests to the node */

static void begin_burial(struct pair *p, struct bridge_request *request)
{
    struct relay *r = &p->relay;
    LIST_FOREACH_SAFE (it, &r->given_up) {
        const struct transfer *t = transfer_of(it);
        if (t->is_letter || t->source == 0 ||
            (request->error != NULL && strcmp(t->error, request->error) != 0)) {
            break;
        }
        request->error = t->error;
        buf_add_u16(&request->ids, (uint16_t)t->source);
        list_remove(it);
        list_push_back(&r->burying, it);
    }
}

static void end_burial(struct pair *p, struct bytes ids)
{
    struct relay *r = &p->relay;
    struct id_set buried;
    id_set_init(&buried, ids);
    LIST_FOREACH_SAFE (it, &r->burying) {
        struct transfer *t = transfer_of(it);
        if (id_set_has(&buried, (uint16_t)t->source)) {
            report_incident(p, INCIDENT_LETTER, t, t->error);
            drop(p, t);
        }
    }
    list_splice_back(&r->burying, &r->given_up); /* the rest stays in front */
    list_splice_back(&r->given_up, &r->burying);
}

static void end_request(struct pair *p, struct bridge_request *request)
{
    struct relay *r = &p->relay;
    if (request->state == BRIDGE_REQUEST_UNKNOWN) {
        peer_abort(&p->peers[SIDE_LOCAL], "the cluster did not answer");
    } else if (request->error != NULL) {
        end_burial(p, buf_bytes(&request->ids));
    } else {
        sender_end_hold(&p->senders[SIDE_REMOTE], buf_bytes(&request->ids));
        r->futile_holds = request->ids.len > 0 ? 0 : r->futile_holds + 1;
        /* The pause also gives dead letters their turn. */
        r->hold_ms =
            p->now_ms +
            (r->futile_holds < FUTILE_HOLDS_MAX ? 1 : FUTILE_PERIOD_MS);
    }
    buf_close(&request->ids);
}

static void begin_request(struct pair *p, bool has_lanes)
{
    struct relay *r = &p->relay;
    struct sender *sender = &p->senders[SIDE_REMOTE];
    struct bridge_request request = {.state = BRIDGE_REQUEST_NEW};
    if (sender_is_crowded(sender) && p->now_ms >= r->hold_ms) {
        r->hold_ms = p->now_ms + HOLD_PERIOD_MS;
        if (!has_lanes) {
            sender_shed(sender, p->settings->local_clean);
        }
        if (sender->has_disk) {
            sender_begin_hold(sender, &request.ids);
        }
    }
    if (sender->has_disk && request.ids.len == 0) {
        begin_burial(p, &request);
    }
    if (request.ids.len > 0) {
        r->awaits_node = true;
        pair_lock(p);
        p->port.request = request;
        pair_unlock(p);
    }
}

void relay_step(struct pair *p)
{
    struct sender *sender = &p->senders[SIDE_REMOTE];
    pair_lock(p);
    struct bridge_request request = p->port.request;
    bool has_ended = request.state >= BRIDGE_REQUEST_DONE;
    if (has_ended) {
        p->port.request = (struct bridge_request){0};
    }
    sender->has_disk = p->port.takes_requests;
    bool has_lanes = sender->has_disk && p->port.has_lanes;
    pair_unlock(p);
    if (has_ended) {
        end_request(p, &request);
    }
    sort_given_up(p, sender->has_disk);
    p->relay.awaits_node = !has_ended && request.state != BRIDGE_REQUEST_NONE;
    if (!p->relay.awaits_node) {
        begin_request(p, has_lanes);
    }
    flush_early(p);
}

/* ---- the end of a connection */

static void forget_listed(struct list *list, enum side origin)
{
    LIST_FOREACH_SAFE (it, list) {
        if (transfer_of(it)->origin == origin) {
            transfer_destroy(transfer_of(it));
        }
    }
}

void relay_forget(struct pair *p, enum side origin)
{
    sender_forget(&p->senders[SIDE_LOCAL], origin);
    sender_forget(&p->senders[SIDE_REMOTE], origin);
    forget_listed(&p->relay.given_up, origin);
    forget_listed(&p->relay.burying, origin);
    if (origin == SIDE_LOCAL) {
        /* A proposed request names the old connection. It is applied before the
         * session is resumed, or has no effect. */
        pair_lock(p);
        buf_close(&p->port.request.ids);
        p->port.request = (struct bridge_request){0};
        pair_unlock(p);
    }
}

void relay_close(struct pair *p)
{
    relay_forget(p, SIDE_LOCAL);
    relay_forget(p, SIDE_REMOTE);
    forget_listed(&p->relay.early, SIDE_LOCAL);
    sender_close(&p->senders[SIDE_LOCAL]);
    sender_close(&p->senders[SIDE_REMOTE]);
    conflicts_close(p);
    buf_close(&p->relay.topic);
    buf_close(&p->relay.properties);
    pair_lock(p);
    buf_close(&p->port.deletions.topics);
    buf_close(&p->port.deletions.unstored);
    pair_unlock(p);
}
