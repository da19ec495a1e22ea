/* BRIDGE: see ground/command_bridge.h. */
#include "base/mem.h"
#include "broker/mqtt/id_set.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/subscribe.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/queue_ring.h"
#include "broker/state/routing/letters_private.h"

struct selection {
    struct id_set ids;
    struct entry **head; /* oldest first */
    size_t count;
    size_t moved, moved_bytes;
};

static bool is_in_flight(const struct entry *e)
{
    return e->seq <= e->session->durable->queue.handed;
}

static bool is_listed(const struct selection *sel, const struct entry *e)
{
    return is_in_flight(e) &&
           id_set_has(&sel->ids, command_delivery_id(e->seq));
}

static bool has_budget(const struct selection *sel)
{
    return sel->moved < COMMAND_BRIDGE_ENTRIES_MAX &&
           sel->moved_bytes < COMMAND_BRIDGE_BYTES_MAX;
}

static void charge(struct selection *sel, const struct entry *e)
{
    sel->moved++;
    sel->moved_bytes += message_size(e->body->message);
}

static void hold(struct machine *m, struct selection *sel)
{
    struct u64map topics = {0}; /* a set of keys */
    for (size_t i = 0; i < sel->count; i++) {
        if (is_listed(sel, sel->head[i])) {
            (void)u64map_put(&topics, held_key_of(sel->head[i]->body->message),
                             sel);
        }
    }
    uint64_t on_disk = lanes_totals(m->lanes)->queued;
    for (size_t i = sel->count;
         i-- > 0 && topics.count > 0 && has_budget(sel);) {
        struct entry *e = sel->head[i];
        uint64_t key = held_key_of(e->body->message);
        if (u64map_get(&topics, key) == NULL) {
            continue;
        }
        bool may_move = (e->flags & (ENTRY_GROUP | ENTRY_JOB)) == 0 &&
                        (!is_in_flight(e) || is_listed(sel, e));
        charge(sel, e);
        if (!may_move || !held_topics_take(m, e)) {
            (void)u64map_remove(&topics, key);
        }
    }
    if (lanes_totals(m->lanes)->queued != on_disk) {
        lanes_next_epoch(m->lanes);
    }
    u64map_close(&topics);
}

static void reject(struct machine *m, struct session *s, struct selection *sel,
                   struct bytes error)
{
    struct bytes client_id = session_text(s, SESSION_CLIENT_ID);
    struct bridge_record record;
    struct buf list = {0};
    bridge_letters_name(&list, bridge_find(m, client_id, &record) ? record.name
                                                                  : client_id);
    for (size_t i = 0; i < sel->count && has_budget(sel); i++) {
        const struct entry *e = sel->head[i];
        if (!is_listed(sel, e)) {
            continue;
        }
        charge(sel, e);
        letters_keep(
            m, buf_bytes(&list),
            &(struct letter){.reason = LETTER_REJECTED,
                             .deliveries = 1,
                             .consumer = client_id,
                             .error = error,
                             .body = e->body->row.key,
                             .message = message_parts_of(e->body->message)});
        lane_set_holder(lanes_find(m->lanes, buf_bytes(&list)),
                        s->charge.holder);
        (void)queue_finish(m, s, e->seq);
    }
    buf_close(&list);
}

static void move_listed(struct machine *m, struct session *s,
                        const struct command_bridge *c)
{
    const struct queue *q = &s->durable->queue;
    struct selection sel = {
        .head = mem_zalloc(queue_count(q) + 1, sizeof(struct entry *))};
    id_set_init(&sel.ids, c->ids);
    for (uint64_t seq = ring_seek(q, 0); seq < q->next;
         seq = ring_seek(q, seq + 1)) {
        sel.head[sel.count] = entry_at(q, seq);
        sel.count += sel.head[sel.count] != NULL;
    }
    session_touch(m, s);
    if (c->action == COMMAND_BRIDGE_HOLD) {
        hold(m, &sel);
    } else {
        reject(m, s, &sel, c->text);
    }
    mem_free(sel.head);
    queue_hand_over(m, s);
}

void machine_do_bridge(struct machine *m, const struct command_bridge *c,
                       struct machine_result *result)
{
    const struct machine_owner owner = {
        .node = m->at.node, .incarnation = m->at.incarnation, .conn = c->conn};
    struct session *s = session_by_id(m, c->session);
    bool unsubscribes = c->action == COMMAND_BRIDGE_UNSUBSCRIBE;
    if (s == NULL || s->durable == NULL || s->ended ||
        (!unsubscribes && !session_owned_by(m, s, &owner))) {
        result->ignored = true;
    } else if (unsubscribes) {
        result->reason = machine_unsubscribe(m, s, c->text);
    } else {
        move_listed(m, s, c);
    }
}
