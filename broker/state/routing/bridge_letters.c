#include "broker/state/routing/bridge_letters.h"

#include "broker/state/model/admission.h"
#include "broker/state/model/bridges.h"

/* An older value must not replace a newer one on the remote broker. */
static bool is_current_value(const struct machine *m,
                             const struct message_parts *parts)
{
    const struct retained_item *item = retained_get(m->retained, parts->topic);
    return item != NULL ? bytes_equal(message_payload(item->body->message),
                                      parts->payload)
                        : parts->payload.len == 0;
}

enum letter_fate bridge_letter_replay(struct machine *m,
                                      const struct letter *letter,
                                      uint64_t ticket)
{
    struct session *s = session_by_name(m, letter->consumer);
    struct bridge_record record;
    if (s == NULL || s->durable == NULL ||
        !bridge_find(m, letter->consumer, &record)) {
        return LETTER_STAYS;
    }
    struct message_parts parts = letter->message;
    parts.qos = 1;
    parts.published_ms = m->at.stamp_ms;
    parts.expires_ms = 0;
    struct message *msg = message_create(&parts);
    const struct queue_new n = {
        .body = body_add(m->bodies, machine_new_id(m), msg),
        .qos = 1,
        .retain = parts.retain && is_current_value(m, &parts)};
    bool queued = queue_make_room(m, s, &n) &&
                  admission_place_session(m, s, &n) != BACKLOG_DROP &&
                  queue_append(m, s, &n);
    body_unref(m->bodies, n.body);
    message_unref(msg);
    if (!queued) {
        ticket_mark_full(m, ticket);
        return LETTER_NO_ROOM;
    }
    ticket_count(m, ticket);
    return LETTER_REPLAYED;
}
