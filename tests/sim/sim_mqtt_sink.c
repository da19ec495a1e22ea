/* A sink on g/#, which an operator creates and deletes. The leader plays its
 * destination. Every message that is routed while the sink exists must end as
 * delivered or as a dead letter, whatever happens to the nodes. */
#include "tests/sim/sim_mqtt.h"

#include "broker/mqtt/levels.h"
#include "broker/state/backlog/set_aside.h"
#include "broker/state/backlog/sink_hold.h"
#include "broker/state/ground/groups/groups.h"

#define NAME   "k"
#define FILTER "g/#"
#define POLICY SHARE_SETTING "/" SINK_GROUP_PREFIX NAME

static void submit_record(struct mq_node *n, const struct sink_record *record)
{
    struct buf command = {0};
    sink_propose_record(&command, bytes_str(NAME), record);
    replica_submit(n->replica, buf_bytes(&command), NULL, NULL);
    buf_close(&command);
}

void mq_sink_operate(struct mq_node *n, struct rand *random)
{
    const struct machine *m = replica_machine(n->replica);
    uint64_t what = rand_below(random, 2000);
    if (machine_level(m) < SINK_LEVEL) {
        return;
    }
    if (sink_group(m, bytes_str(NAME)) != NULL) {
        if (what == 0) {
            submit_record(n, NULL);
        }
    } else if (machine_setting(m, bytes_str(POLICY)).len > 0) {
        if (what < 10) {
            submit_record(n,
                          &(struct sink_record){.filter = bytes_str(FILTER)});
        }
    } else if (what < 10) {
        /* The policies for all groups must not discard its messages. */
        mq_submit(n, &(struct command){
                         .type = COMMAND_SETTING,
                         .setting = {bytes_str(POLICY),
                                     bytes_str("dead_letter= max_age_s=0 "
                                               "max_messages=0")}});
    }
}

struct writing {
    struct mq_shared *shared;
    struct rand *random;
    struct buf delivered, rejected;
    struct buf retries, blockers;
};

static bool write_entry(void *ctx, const struct group_entry *e)
{
    struct writing *w = ctx;
    struct reader payload = reader_of(message_payload(e->body->message));
    uint64_t number = reader_u64(&payload);
    struct mq_message *m = mq_message(w->shared, number);
    uint64_t outcome = rand_below(w->random, 10);
    if (m->routed == 1 && m->sink_id != 0 && m->sink_id != e->body->row.key) {
        sim_fail("message %llu has two ids in the sink",
                 (unsigned long long)number);
    }
    m->sink_id = e->body->row.key;
    if (outcome == 0) {
        buf_add_uvarint(&w->rejected, e->row.key);
    } else if (outcome == 1 && number % 2 == 0) {
        buf_add_uvarint(&w->blockers, e->row.key);
    } else if (outcome == 1) {
        uint32_t delay_ms = (uint32_t)rand_below(w->random, 500);
        sink_retry_encode(&w->retries,
                          &(struct sink_retry){e->row.key, delay_ms, 2});
    } else {
        m->sink_done = true;
        buf_add_uvarint(&w->delivered, e->row.key);
    }
    return rand_below(w->random, 20) != 0;
}

void mq_sink_write(struct mq_node *n, struct rand *random)
{
    struct writing w = {.shared = n->shared, .random = random};
    const struct group *g =
        sink_group(replica_machine(n->replica), bytes_str(NAME));
    if (g == NULL || !replica_leads(n->replica) || rand_below(random, 3) != 0) {
        return;
    }
    sink_entries(g, 0, write_entry, &w);
    if (w.delivered.len + w.rejected.len > 0) {
        mq_submit(
            n, &(struct command){.type = COMMAND_SINK,
                                 .sink = {.delivered = buf_bytes(&w.delivered),
                                          .rejected = buf_bytes(&w.rejected),
                                          .error = bytes_str("refused")}});
    }
    struct sink_hold_limit limit =
        sink_hold_limit(replica_machine(n->replica), g);
    if (w.retries.len > 0 && limit.may_move) {
        struct buf items = {0};
        set_aside_list_retries(replica_machine(n->replica),
                               buf_bytes(&w.retries),
                               rand_below(random, 2) == 0, &items);
        mq_submit(n, &(struct command){.type = COMMAND_SET_ASIDE,
                                       .set_aside = buf_bytes(&items)});
        buf_close(&items);
    } else if (w.retries.len + w.blockers.len > 0 && limit.may_move) {
        mq_submit(n, &(struct command){.type = COMMAND_SINK_HOLD,
                                       .sink_hold = {buf_bytes(&w.retries),
                                                     buf_bytes(&w.blockers)}});
    }
    buf_close(&w.retries);
    buf_close(&w.blockers);
    buf_close(&w.delivered);
    buf_close(&w.rejected);
}

/* ---- what the log says */

bool mq_sink_setting(struct mq_shared *s, const struct command_setting *c)
{
    if (bytes_equal_str(c->name, SINK_SETTING NAME)) {
        s->log.sink = c->value.len > 0;
        return true;
    }
    return bytes_equal_str(c->name, POLICY);
}

void mq_sink_routed(const struct mq_shared *s, struct mq_message *m)
{
    m->sink_expected |= s->log.sink && mq_matches(FILTER, m->topic);
}

static bool note_letter(void *ctx, const struct lane_item *item)
{
    struct reader payload = reader_of(item->record.message.payload);
    mq_message(ctx, reader_u64(&payload))->sink_done = true;
    return true;
}

void mq_sink_verdict(struct mq_shared *s)
{
    mq_read_dead_letters(s, "$share/" SINK_GROUP_PREFIX NAME "/" FILTER,
                         note_letter);
    for (uint64_t number = 1; number <= s->message_n; number++) {
        const struct mq_message *m = mq_message(s, number);
        if (m->sink_expected && !m->sink_done) {
            sim_fail("message %llu of the sink is neither delivered nor a dead "
                     "letter",
                     (unsigned long long)number);
        }
    }
}
