/* Finds the retained messages that a bridge needs after an outage. */
#include "base/saturating.h"
#include "broker/mqtt/expiry.h"
#include "broker/replica/bridges/private.h"

/* The limits of one slice, and of one step of it. */
#define SLICE_LOOKS 8192U
#define SLICE_BYTES (2U << 20)
#define STEP_ITEMS  8U

struct scanning {
    struct bridge_port *port;
    const struct bridge_rule *rule;
    uint64_t session, mark, now_ms;
    struct bytes queued; /* of the bridge's record */
};

/* Did it enter the backlog, if the rule matches it? */
static bool is_queued(const struct scanning *s, const struct bridge_rule *rule,
                      const struct body *body)
{
    struct bridge_filter since = {.text = bytes_str(rule->local)};
    return !s->port->clean && rule->qos > 0 && body->message->qos > 0 &&
           bridge_filter_find(s->queued, &since) && body->row.key > since.mark;
}

/* Is this the first rule that sends it, and does no backlog hold it? */
static bool depends_on_scan(const struct scanning *s, const struct body *body)
{
    const struct bridge_port *port = s->port;
    for (size_t i = 0; i < port->rule_count; i++) {
        const struct bridge_rule *rule = &port->rules[i];
        if (rule->out &&
            topic_matches(bytes_str(rule->local),
                          message_topic(body->message)) &&
            (rule < s->rule || is_queued(s, rule, body))) {
            return false;
        }
    }
    return true;
}

static void visit(void *ctx, const struct retained_item *item)
{
    const struct scanning *s = ctx;
    struct bridge_scan *scan = &s->port->scan;
    const struct message *msg = item->body->message;
    if (s->rule->in) {
        buf_add_u64(&scan->digests, bridge_digest(message_topic(msg)));
        buf_add_u64(&scan->digests, bridge_digest(message_payload(msg)));
    }
    bool is_remote = msg->origin != 0 && (msg->origin == s->session ||
                                          msg->origin == s->port->last_session);
    if (s->rule->out && item->body->row.key > s->mark && !is_remote &&
        depends_on_scan(s, item->body)) {
        struct message_parts parts = message_parts_of(msg);
        if (parts.expires_ms != 0) {
            parts.expires_ms = max_u64(
                expiry_left_ms(parts.published_ms, parts.expires_ms, s->now_ms),
                1);
        }
        parts.published_ms = 0; /* the bridge has another clock */
        message_parts_encode(&scan->changed, &parts);
    }
}

/* Returns the number of topics that it has looked at. */
static size_t scan_rule(struct machine *m, struct scanning *s, size_t max)
{
    struct bridge_scan *scan = &s->port->scan;
    /* A clean session sends all values of a one-way rule anyway. */
    struct retained_cursor cursor = {.last = scan->topic,
                                     .done = s->port->clean && !s->rule->in};
    size_t looks = 1;
    while (!cursor.done && looks < max && scan->changed.len < SLICE_BYTES) {
        retained_scan(machine_retained(m), bytes_str(s->rule->local), &cursor,
                      STEP_ITEMS, s->now_ms, visit, s);
        looks += cursor.looked;
    }
    scan->topic = cursor.last;
    if (cursor.done) {
        buf_clear(&scan->topic);
        scan->rule++;
    }
    return looks;
}

static void add_deletions(struct machine *m, struct bridge_port *port,
                          struct bytes stored)
{
    struct buf list = {0};
    struct bridge_filter f;
    bridges_list_deletions(m, port, stored, &list);
    for (struct reader r = reader_of(buf_bytes(&list));
         bridge_filter_next(&r, &f);) {
        message_parts_encode(
            &port->scan.changed,
            &(struct message_parts){.topic = f.text, .retain = true});
    }
    buf_close(&list);
}

void bridges_scan(struct replica *r, struct bridge_port *port, uint64_t session,
                  const struct bridge_record *record)
{
    struct bridge_scan *scan = &port->scan;
    size_t looks = 0;
    while (scan->rule < port->rule_count && looks < SLICE_LOOKS &&
           scan->changed.len < SLICE_BYTES) {
        const struct bridge_rule *rule = &port->rules[scan->rule];
        struct bridge_filter stored = {.text = bytes_str(rule->local)};
        (void)bridge_filter_find(record->filters, &stored);
        struct scanning s = {
            port,          rule, session, stored.mark, replica_now_ms(r),
            record->queued};
        looks += scan_rule(r->machine, &s, SLICE_LOOKS - looks);
    }
    scan->is_wanted = false;
    scan->running = scan->rule < port->rule_count;
    if (!scan->running) {
        add_deletions(r->machine, port, record->deletions);
    }
}

void bridges_look_up(struct machine *m, struct bridge_lookup *lookup)
{
    for (struct reader r = reader_of(buf_bytes(&lookup->topics));
         reader_left(&r) > 0;) {
        struct bytes topic = reader_blob(&r);
        const struct retained_item *item =
            retained_get(machine_retained(m), topic);
        struct bytes payload =
            item != NULL ? message_payload(item->body->message) : bytes_str("");
        buf_add_u64(&lookup->digests, bridge_digest(topic));
        buf_add_u64(&lookup->digests, bridge_digest(payload));
    }
    buf_clear(&lookup->topics);
}
