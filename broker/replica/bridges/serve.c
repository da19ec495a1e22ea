/* Serves one bridge on the leader. */
#include "base/clock.h"
#include "base/utf8.h"
#include "broker/mqtt/id_set.h"
#include "broker/replica/bridges/private.h"
#include "broker/state/backlog/held_plan.h"

#define RETURN_PACE_MAX 256U /* held topics that are tried in one poll */

/* ---- proposals */

static void on_ended(void *ctx, int status, const struct machine_result *result)
{
    struct replica_bridges *b = ctx;
    b->ended++;
    if (status != 0) {
        b->failed = b->proposed;
    }
}

uint64_t bridges_propose(struct replica_bridges *b, const struct command *c)
{
    struct buf encoded = {0};
    command_encode(&encoded, c);
    b->proposed++;
    replica_submit(b->replica, buf_bytes(&encoded), on_ended, b);
    buf_close(&encoded);
    return b->proposed;
}

uint64_t bridges_store(struct replica_bridges *b, struct bytes local_id,
                       const struct bridge_record *record)
{
    char name[BRIDGE_SETTING_SIZE];
    struct buf value = {0};
    if (record != NULL) {
        bridge_record_encode(&value, record);
    }
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {bridge_setting_name(name, local_id), buf_bytes(&value)}};
    bool is_stored = bytes_equal(
        machine_setting(b->replica->machine, c.setting.name), c.setting.value);
    uint64_t ticket = is_stored ? 0 : bridges_propose(b, &c);
    buf_close(&value);
    return ticket;
}

void bridges_publish(struct replica_bridges *b, struct bytes topic,
                     const char *payload)
{
    struct command c = {.type = COMMAND_PUBLISH};
    struct buf encoded = {0};
    c.publish.expiry_s = UINT32_MAX;
    c.publish.message = (struct message_parts){.topic = topic,
                                               .payload = bytes_str(payload),
                                               .qos = 1,
                                               .retain = true};
    if (topic_name_check(topic) == 0) {
        command_encode(&encoded, &c);
        replica_submit(b->replica, buf_bytes(&encoded), NULL, NULL);
        buf_close(&encoded);
    }
}

/* ---- the record */

struct search {
    struct bytes filter;
    uint8_t qos_min;
    bool found;
};

static bool compare_filter(void *ctx, const struct machine_subscription *s)
{
    struct search *search = ctx;
    search->found = search->found || (s->qos >= search->qos_min &&
                                      bytes_equal(s->full, search->filter));
    return !search->found;
}

static bool has_subscription(const struct machine *m, struct bytes client_id,
                             struct bytes filter, uint8_t qos_min)
{
    struct machine_session session;
    struct search search = {.filter = filter, .qos_min = qos_min};
    if (machine_session_get(m, client_id, &session) && session.durable) {
        machine_subscriptions_list(m, session.id, compare_filter, &search);
    }
    return search.found;
}

bool bridges_is_subscribed(const struct machine *m, struct bytes client_id,
                           struct bytes filter)
{
    return has_subscription(m, client_id, filter, 0);
}

/* Appends bridge_record.queued. A new subscription puts all retained values
 * into the backlog. One whose QoS was raised does not, so a scan must still
 * find those that have changed before. */
static void list_queued(const struct machine *m, const struct bridge_port *port,
                        const struct bridge_record *old, struct buf *out)
{
    for (size_t i = 0; i < port->rule_count; i++) {
        const struct bridge_rule *rule = &port->rules[i];
        struct bridge_filter f = {.text = bytes_str(rule->local)};
        struct bridge_filter known = f;
        if (!rule->out || rule->qos == 0) {
            continue;
        }
        if (!bridge_filter_find(old->queued, &f) &&
            bridge_filter_find(old->filters, &known)) {
            if (!has_subscription(m, bytes_str(port->local_id), f.text, 1)) {
                continue;
            }
            f.mark = port->position;
        }
        bridge_filter_encode(out, &f);
    }
}

/* Appends the filters of the file, each with its new mark. */
static void add_current(const struct machine *m, struct bridge_port *port,
                        struct bytes configured, struct bytes stored,
                        struct buf *out)
{
    struct bridge_filter f;
    port->was_subscribed = true;
    for (struct reader r = reader_of(configured); bridge_filter_next(&r, &f);) {
        uint64_t wanted = f.mark;
        if (!bridge_filter_find(stored, &f)) {
            /* An older version has sent the values of its subscriptions. */
            bool is_inherited =
                !f.is_remote &&
                bridges_is_subscribed(m, bytes_str(port->local_id), f.text);
            f.mark = is_inherited ? port->position : 0;
        }
        if (f.is_remote) {
            f.mark = port->subscribed ? wanted : f.mark;
            port->was_subscribed &= f.mark == wanted;
        } else if (port->confirmed > f.mark) {
            f.mark = port->confirmed;
        }
        bridge_filter_encode(out, &f);
    }
}

/* Appends the other stored filters, as long as a broker may have them. */
static void add_former(const struct replica_bridges *b,
                       struct bridge_port *port, struct bytes configured,
                       const struct bridge_record *old, struct buf *out)
{
    struct bridge_filter f;
    buf_clear(&port->obsolete);
    for (struct reader r = reader_of(old->filters);
         bridge_filter_next(&r, &f);) {
        if (bridge_filter_find(configured, &f)) {
            continue;
        }
        bool is_kept = bridges_kept_by(b, old, &f) != 0;
        if (f.is_remote ? bytes_equal(f.text, buf_bytes(&port->unsubscribed))
                        : !is_kept) {
            continue;
        }
        if (!is_kept && port->obsolete.len == 0) {
            buf_add(&port->obsolete, f.text.p, f.text.len);
        }
        bridge_filter_encode(out, &f);
    }
    buf_clear(&port->unsubscribed);
}

static void list_destinations(const struct bridge_port *port, struct buf *out)
{
    for (size_t i = 0; i < port->rule_count; i++) {
        const struct bridge_rule *rule = &port->rules[i];
        struct bridge_filter f = {.text = bytes_str(rule->local)};
        if (rule->out && !bridge_filter_find(buf_bytes(out), &f)) {
            f.mark = port->values == BRIDGE_VALUES_OWED
                         ? 0
                         : bridge_digest(bytes_str(rule->remote));
            bridge_filter_encode(out, &f);
        }
    }
}

static enum bridge_values compare_destinations(struct bytes current,
                                               struct bytes stored)
{
    struct bridge_filter f;
    for (struct reader r = reader_of(current); bridge_filter_next(&r, &f);) {
        uint64_t wanted = f.mark;
        if (bridge_filter_find(stored, &f) && f.mark != wanted) {
            return BRIDGE_VALUES_OWED;
        }
    }
    return stored.len > 0 ? BRIDGE_VALUES_SENT : BRIDGE_VALUES_UNKNOWN;
}

/* The stored list stays until the bridge has connected. */
static void review_destinations(struct bridge_port *port, struct bytes stored,
                                struct buf *out)
{
    list_destinations(port, out);
    if (port->values == BRIDGE_VALUES_UNKNOWN) {
        port->stored_values = compare_destinations(buf_bytes(out), stored);
        buf_clear(out);
        buf_add(out, stored.p, stored.len);
    }
}

static void review_record(struct replica_bridges *b, struct bridge_port *port,
                          struct bytes configured, uint64_t session,
                          const struct bridge_record *old)
{
    uint64_t now_ms = clock_mono_ms();
    if (b->ended < port->record_ticket ||
        (now_ms < port->review_ms && old->absent == port->status.absent &&
         old->session == session)) {
        return;
    }
    struct buf filters = {0};
    struct buf deletions = {0};
    struct buf destinations = {0};
    struct buf queued = {0};
    list_queued(b->replica->machine, port, old, &queued);
    review_destinations(port, old->destinations, &destinations);
    add_current(b->replica->machine, port, configured, old->filters, &filters);
    add_former(b, port, configured, old, &filters);
    bridges_list_deletions(b->replica->machine, port, old->deletions,
                           &deletions);
    buf_clear(&port->deletions.unstored);
    const struct bridge_record record = {
        .absent = port->status.absent,
        .refused = port->status.refused,
        .local_id = bytes_str(port->local_id),
        .name = bytes_str(port->name),
        .state_topic = bytes_str(port->state_topic),
        .filters = buf_bytes(&filters),
        .deletions = buf_bytes(&deletions),
        .destinations = buf_bytes(&destinations),
        .session = session,
        .queued = buf_bytes(&queued)};
    port->record_ticket = bridges_store(b, record.local_id, &record);
    port->review_ms = now_ms + BRIDGES_REVIEW_MS;
    buf_close(&filters);
    buf_close(&deletions);
    buf_close(&destinations);
    buf_close(&queued);
}

/* ---- requests */

static void keep_departed(const struct machine *m, uint64_t session,
                          struct buf *ids)
{
    struct id_set in_flight = {0};
    struct buf departed = {0};
    bridge_add_in_flight(m, session, &in_flight);
    for (struct reader r = reader_of(buf_bytes(ids)); reader_left(&r) > 0;) {
        uint16_t id = reader_u16(&r);
        if (!id_set_has(&in_flight, id)) {
            buf_add_u16(&departed, id);
        }
    }
    buf_close(ids);
    *ids = departed;
}

static void serve_request(struct replica_bridges *b,
                          struct bridge_request *request,
                          const struct machine_session *s)
{
    bool is_proposed = request->state == BRIDGE_REQUEST_PROPOSED;
    if (request->state == BRIDGE_REQUEST_NEW) {
        const struct command_bridge c = {.action = request->error != NULL
                                                       ? COMMAND_BRIDGE_REJECT
                                                       : COMMAND_BRIDGE_HOLD,
                                         .session = s->id,
                                         .conn = s->conn,
                                         .ids = buf_bytes(&request->ids),
                                         .text = bytes_str(request->error)};
        request->state = BRIDGE_REQUEST_PROPOSED;
        request->ticket = bridges_propose(
            b, &(struct command){.type = COMMAND_BRIDGE, .bridge = c});
    } else if (is_proposed && (b->failed >= request->ticket || !s->online)) {
        request->state = BRIDGE_REQUEST_UNKNOWN;
    } else if (is_proposed && b->ended >= request->ticket) {
        keep_departed(b->replica->machine, s->id, &request->ids);
        request->state = BRIDGE_REQUEST_DONE;
    }
}

/* Held topics return faster as long as no topic becomes blocked. */
static void return_held(struct replica *r, struct bridge_port *port,
                        uint64_t session)
{
    if (port->status.blocks != port->blocks_seen) {
        port->blocks_seen = port->status.blocks;
        port->return_pace /= 2;
    } else if (port->return_pace < RETURN_PACE_MAX) {
        port->return_pace++;
    }
    held_plan_grant(r->machine, session, replica_now_ms(r),
                    1 + port->return_pace);
}

static void describe_stored(const struct replica *r, struct bridge_port *port)
{
    const struct bridge_incoming in =
        bridge_incoming_of(r->machine, bytes_str(port->local_id));
    struct bridge_stored *out = &port->stored;
    uint64_t now_ms = replica_now_ms(r);
    *out = (struct bridge_stored){.topics = in.topics};
    if (in.refused_ms != 0 && in.refused_ms < now_ms) {
        out->waited_ms = now_ms - in.refused_ms;
        out->payload_len = in.payload_len;
        (void)bytes_put((uint8_t *)out->topic,
                        utf8_truncate(in.topic, sizeof out->topic - 1));
    }
}

void bridges_serve(struct replica_bridges *b, struct bridge_port *port,
                   const struct local_bridge *local)
{
    const struct machine *m = b->replica->machine;
    struct machine_session session = {0};
    struct bridge_record record;
    (void)machine_session_get(m, bytes_str(port->local_id), &session);
    bool is_stored = bridge_find(m, bytes_str(port->local_id), &record);
    const struct bridge_backlog backlog = bridge_backlog_of(m, session.id);
    port->position = bridge_position(m);
    port->takes_requests = !port->clean;
    port->has_lanes = backlog.has_lanes;
    port->has_backlog = backlog.waiting > 0;
    port->has_held = backlog.held_topics > 0;
    describe_stored(b->replica, port);
    bridges_collect_deletions(port, record.deletions);
    if (is_stored && b->ended >= port->record_ticket && port->scan.running &&
        port->scan.is_wanted) {
        bridges_scan(b->replica, port, session.id, &record);
    }
    review_record(b, port, buf_bytes(&local->filters), session.id, &record);
    bridges_look_up(b->replica->machine, &port->lookup);
    serve_request(b, &port->request, &session);
    if (port->status.connected) {
        port->last_session = port->subscribed ? session.id : port->last_session;
        return_held(b->replica, port, session.id);
    }
}
