#include "broker/state/routing/incoming.h"

#include "base/counter.h"
#include "base/saturating.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/routing/incoming_lanes.h"
#include "broker/state/routing/incoming_letters.h"

#include <assert.h>

#define BACK_OFF_MAX_MS 5000U

/* ---- storing */

/* NULL if the leader has not recorded the bridge, and so would not retry. */
static struct session *open_session(struct machine *m, struct bytes local_id)
{
    struct bridge_record record;
    struct session *s = NULL;
    struct buf id = {0};
    bridge_incoming_id(&id, local_id);
    if (bridge_find(m, local_id, &record) &&
        session_by_name(m, buf_bytes(&id)) == NULL) {
        s = session_register(m, machine_new_id(m), true, buf_bytes(&id));
        session_set(
            m, s,
            &(struct command_open){.username = bytes_str(BRIDGE_USERNAME),
                                   .expiry_s = MACHINE_EXPIRY_NEVER,
                                   .version = MQTT_5_0});
        s->disconnected_ms = m->at.stamp_ms;
        s->durable->end_ms = MACHINE_NEVER;
    }
    buf_close(&id);
    return s;
}

/* `topic` is NULL if the message needs a new lane. */
static bool can_store(const struct machine *m, const struct session *s,
                      const struct held_topic *topic, const struct message *msg)
{
    bool is_deleted = s->durable->end_ms != MACHINE_NEVER;
    return !is_deleted &&
           admission_may_store_incoming(m, s, message_size(msg)) &&
           (topic != NULL ? lane_span(topic->lane) < LANE_COUNT_MAX
                          : held_topics_have_room(m, s));
}

/* It changes no replicated state. */
static void note_refusal(const struct machine *m, const struct session *s,
                         struct held_topic *topic, const struct message *msg,
                         uint64_t refuser)
{
    struct held_topics *held = s->durable->queue.held;
    uint64_t now_ms = m->at.stamp_ms;
    topic->refused_ms = topic->refused_ms != 0 ? topic->refused_ms : now_ms;
    topic->due_ms =
        now_ms + min_u64(now_ms - topic->refused_ms, BACK_OFF_MAX_MS);
    topic->refuser = refuser;
    topic->refused_size = message_size(msg);
    const struct held_topic *oldest = held_topic_at(s, held->oldest.key);
    if (oldest == NULL || oldest->refused_ms == 0 ||
        oldest->refused_ms >= topic->refused_ms) {
        struct bytes name = message_topic(msg);
        held->oldest.key = topic->key;
        held->oldest.payload_len = msg->payload_len;
        buf_clear(&held->oldest.topic);
        buf_add(&held->oldest.topic, name.p, name.len);
    }
}

static void append(struct machine *m, struct session *s,
                   const struct held_topic *topic, const struct message *msg,
                   uint64_t id)
{
    struct buf note = {0};
    incoming_letters_note(m, message_topic(msg), &note);
    const struct lane_record record = {.id = id,
                                       .time_ms = msg->expires_ms,
                                       .note = buf_bytes(&note),
                                       .message = message_parts_of(msg)};
    backlog_append(m, topic->lane, &record);
    held_topics_update(s, topic->key);
    buf_close(&note);
}

struct route_result incoming_route(struct machine *m, struct message *msg,
                                   uint64_t id, struct route_context context,
                                   bool is_wanted)
{
    struct session *s = bridge_incoming_session(m, context.publisher);
    struct held_topic *topic = s != NULL ? incoming_lane_find(m, s, msg) : NULL;
    struct route_result result = {.reason = REASON_QUOTA_EXCEEDED};
    if (topic == NULL) {
        context.can_wait = !is_wanted;
        result = machine_route_new(m, msg, id, &context, false);
    }
    if (result.routed) {
        /* No receiver that missed it wants the bridge to try again. */
        result.missed &= is_wanted || machine_level(m) < BRIDGE_OVERFLOW_LEVEL;
        return result;
    }
    s = s != NULL ? s : open_session(m, context.publisher);
    if (s == NULL || !can_store(m, s, topic, msg)) {
        return result;
    }
    if (topic == NULL) {
        topic = incoming_lane_open(m, s, msg);
        note_refusal(m, s, topic, msg, result.refuser);
    }
    append(m, s, topic, msg, id);
    machine_route_retain(m, msg, machine_new_id(m), &context);
    return (struct route_result){.routed = true, .received = true};
}

/* ---- retrying */

/* Has a retained value passed this message, instead of waiting after it? With
 * its flag, the message would replace that value beyond a further bridge. */
static bool is_overtaken(const struct machine *m,
                         const struct message_parts *stored)
{
    const struct retained_item *item = retained_get(m->retained, stored->topic);
    if (item == NULL) {
        return stored->payload.len > 0;
    }
    const struct message *value = item->body->message;
    return value->origin != stored->origin || value->qos == 0;
}

bool incoming_retry(struct machine *m, const struct lane *lane,
                    const struct lane_record *record, bool is_wanted)
{
    struct session *s = session_by_id(m, lane->owner);
    struct held_topic *topic = held_topic_at(s, lane->topic_key);
    struct message_parts parts = record->message;
    assert(topic != NULL && held_key_is_incoming(topic->key));
    if (parts.expires_ms != 0 && parts.expires_ms <= m->at.stamp_ms) {
        machine_session_dropped(m, s, COUNTER_DELIVERY_DROPPED_EXPIRED, 1);
        return true;
    }
    bool has_letters = incoming_letters_are_due(m, record->note);
    const struct route_context context = {.publisher = bridge_of_incoming(s),
                                          .keep_unmatched =
                                              !is_wanted && !has_letters,
                                          .can_wait = true,
                                          .stored_ms = parts.published_ms,
                                          .needs_no_queue = is_wanted};
    struct bridge_record bridge;
    (void)bridge_find(m, context.publisher, &bridge);
    parts.retain = parts.retain && !is_overtaken(m, &parts);
    parts.origin = bridge.session; /* for No Local; a clean session changes */
    parts.published_ms = m->at.stamp_ms;
    struct message *msg = message_create(&parts);
    const struct route_result result =
        machine_route_new(m, msg, machine_new_id(m), &context, false);
    if (result.routed) {
        topic->refused_ms = 0;
        incoming_letters_keep(m, record, &parts);
    } else {
        note_refusal(m, s, topic, msg, result.refuser);
    }
    message_unref(msg);
    return result.routed;
}
