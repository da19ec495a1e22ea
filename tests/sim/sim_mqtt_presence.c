/* A sink on $events/#, which an operator creates in every second run. The
 * leader plays its destination. That must receive exactly the changes of owner
 * that the reference has seen, in their order, whatever happens to the nodes.
 */
#include "tests/sim/sim_mqtt.h"

#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/presence_sinks.h"

#include <stdlib.h>

#define NAME   "p"
#define POLICY SHARE_SETTING "/" SINK_GROUP_PREFIX NAME

static void append(struct mq_events *list, struct mq_event event)
{
    list->v = mem_grow(list->v, &list->cap, list->count + 1, sizeof *list->v);
    list->v[list->count++] = event;
}

void mq_presence_operate(struct mq_node *n, struct rand *random)
{
    struct mq_presence *p = &n->shared->presence;
    const struct machine *m = replica_machine(n->replica);
    if (!p->drawn) {
        p->drawn = true;
        p->wanted = rand_below(random, 2) == 0;
    }
    if (!p->wanted || p->exists || machine_level(m) < PRESENCE_LEVEL ||
        rand_below(random, 20) != 0) {
        return;
    }
    if (machine_setting(m, bytes_str(POLICY)).len == 0) {
        /* The policies for all groups must not discard its events. */
        mq_submit(n,
                  &(struct command){.type = COMMAND_SETTING,
                                    .setting = {bytes_str(POLICY),
                                                bytes_str("max_age_s=0 "
                                                          "max_messages=0")}});
        return;
    }
    struct buf command = {0};
    sink_propose_record(
        &command, bytes_str(NAME),
        &(struct sink_record){.filter = bytes_str("$events/#")});
    replica_submit(n->replica, buf_bytes(&command), NULL, NULL);
    buf_close(&command);
}

/* ---- the destination */

static struct mq_event parse_event(const struct body *body)
{
    const struct message *m = body->message;
    struct bytes payload = message_payload(m);
    char *text = mem_strndup((const char *)payload.p, payload.len);
    const char *since = strstr(text, "\"connected_at\":");
    struct mq_event event = {
        .id = body->row.key,
        .connected_ms =
            since != NULL ? strtoull(strchr(since, ':') + 1, NULL, 10) : 0,
        .connected =
            bytes_equal_str(message_topic(m), "$events/client_connected"),
        .node_down = strstr(text, "\"reason\":\"node_down\"") != NULL};
    struct bytes client_id;
    struct bytes username;
    message_publisher_decode(message_publisher(m), &client_id, &username);
    while (event.client < MQ_CLIENTS &&
           !bytes_equal_str(client_id, mq_roles[event.client].id)) {
        event.client++;
    }
    mem_free(text);
    return event;
}

static bool same_event(const struct mq_event *a, const struct mq_event *b)
{
    return a->client == b->client && a->connected == b->connected &&
           a->node_down == b->node_down && a->connected_ms == b->connected_ms;
}

/* A duplicate must repeat an earlier event, with its id. */
static void receive(struct mq_events *received, struct mq_event event)
{
    size_t at = received->count;
    while (at > 0 && received->v[at - 1].id > event.id) {
        at--;
    }
    bool repeats = at > 0 && received->v[at - 1].id == event.id;
    if (!repeats && at == received->count) {
        append(received, event);
    } else if (!repeats || !same_event(&received->v[at - 1], &event)) {
        sim_fail("event %llu is out of order, or has changed",
                 (unsigned long long)event.id);
    }
}

struct writing {
    struct mq_events *received;
    struct rand *random;
    struct buf delivered;
};

static bool write_entry(void *ctx, const struct group_entry *e)
{
    struct writing *w = ctx;
    receive(w->received, parse_event(e->body));
    if (rand_below(w->random, 10) != 0) { /* else the response is lost */
        buf_add_uvarint(&w->delivered, e->row.key);
    }
    return rand_below(w->random, 20) != 0;
}

void mq_presence_write(struct mq_node *n, struct rand *random)
{
    struct writing w = {.received = &n->shared->presence.received,
                        .random = random};
    const struct group *g =
        sink_group(replica_machine(n->replica), bytes_str(NAME));
    if (g == NULL || !replica_leads(n->replica) || rand_below(random, 3) != 0) {
        return;
    }
    sink_entries(g, 0, write_entry, &w);
    if (w.delivered.len > 0) {
        mq_submit(n,
                  &(struct command){.type = COMMAND_SINK,
                                    .sink.delivered = buf_bytes(&w.delivered)});
    }
    buf_close(&w.delivered);
}

/* ---- what the log says */

bool mq_presence_setting(struct mq_shared *s, const struct command_setting *c)
{
    if (bytes_equal_str(c->name, SINK_SETTING NAME)) {
        s->presence.exists = true;
        return true;
    }
    return bytes_equal_str(c->name, POLICY);
}

void mq_presence_expect(struct mq_shared *s, struct mq_event event)
{
    if (s->presence.exists) {
        append(&s->presence.expected, event);
    }
}

/* Each connected event is followed by exactly one disconnected event for the
 * same connection, unless the client is still connected. */
static void check_pairs(const struct mq_shared *s)
{
    const struct mq_events *received = &s->presence.received;
    const struct mq_event *last[MQ_CLIENTS] = {0};
    for (size_t i = 0; i < received->count; i++) {
        const struct mq_event *e = &received->v[i];
        const struct mq_event *before = last[e->client];
        if (before != NULL &&
            (before->connected == e->connected ||
             (before->connected && before->connected_ms != e->connected_ms))) {
            sim_fail("the events of %s do not alternate at event %zu",
                     mq_roles[e->client].id, i);
        }
        last[e->client] = e;
    }
    for (unsigned i = 0; i < MQ_CLIENTS; i++) {
        if (last[i] != NULL &&
            last[i]->connected != (s->log.places[i].owner.token != 0)) {
            sim_fail("the last event of %s is not its state", mq_roles[i].id);
        }
    }
}

void mq_presence_verdict(const struct mq_shared *s)
{
    const struct mq_presence *p = &s->presence;
    if (p->received.count != p->expected.count) {
        sim_fail("%zu presence events have arrived, not %zu", p->received.count,
                 p->expected.count);
        return;
    }
    for (size_t i = 0; i < p->received.count; i++) {
        if (!same_event(&p->received.v[i], &p->expected.v[i])) {
            sim_fail("presence event %zu is not the expected one of %s", i,
                     mq_roles[p->expected.v[i].client].id);
            return;
        }
        sim_totals.presence_events++;
        sim_totals.presence_lost += p->received.v[i].node_down;
    }
    check_pairs(s);
}

void mq_presence_close(struct mq_presence *p)
{
    mem_free(p->expected.v);
    mem_free(p->received.v);
}
