/* Polls the bridge plugin. */
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/bridges/private.h"
#include "broker/state/backlog/incoming_plan.h"
#include "broker/state/model/clock.h"
#include "plugins/api/bridge_node.h"

#include <event2/event.h>

#define POLL_US 50000
/* The longest delay of logins, counted from the start and again from the moment
 * when the node has joined a quorum. */
#define HOLD_MAX_MS 5000u

/* ---- what the plugin calls */

static const struct machine *machine_of(const struct replica_bridges *b)
{
    return b->replica->machine;
}

bool bridges_are_paused(const struct machine *m)
{
    return machine_clock(m)->frozen ||
           machine_setting(m, bytes_str(BRIDGE_PAUSED_SETTING)).len > 0;
}

static struct bytes setting(void *ctx, const char *name)
{
    return machine_setting(machine_of(ctx), bytes_str(name));
}

static bool has_session(void *ctx, const char *client_id)
{
    struct machine_session session;
    return machine_session_get(machine_of(ctx), bytes_str(client_id), &session);
}

static bool is_subscribed(void *ctx, const char *client_id, const char *filter)
{
    return bridges_is_subscribed(machine_of(ctx), bytes_str(client_id),
                                 bytes_str(filter));
}

struct naming {
    const struct machine *machine;
    const char *name;
    struct bytes local_id;
    unsigned found;
};

static void match_name(void *ctx, const struct bridge_record *record)
{
    struct naming *n = ctx;
    struct machine_session s;
    if (bytes_equal_str(record->name, n->name) &&
        machine_session_get(n->machine, record->local_id, &s) && s.durable) {
        n->local_id = record->local_id;
        n->found++;
    }
}

static struct bytes session_of(void *ctx, const char *name)
{
    struct naming n = {.machine = machine_of(ctx), .name = name};
    bridge_each(n.machine, match_name, &n);
    return n.found == 1 ? n.local_id : (struct bytes){0};
}

static void store_setting(void *ctx, const char *name, const char *value)
{
    (void)bridges_propose(
        ctx, &(struct command){.type = COMMAND_SETTING,
                               .setting = {bytes_str(name), bytes_str(value)}});
}

static void publish_retained(void *ctx, const char *topic, const char *payload)
{
    bridges_publish(ctx, bytes_str(topic), payload);
}

static char *copy_text(const char *text)
{
    return mem_strdup(text != NULL ? text : "");
}

static void serve(void *ctx, struct bridge_port *port)
{
    struct replica_bridges *b = ctx;
    b->local =
        mem_grow(b->local, &b->local_cap, b->local_count + 1, sizeof *b->local);
    struct local_bridge *local = &b->local[b->local_count++];
    *local = (struct local_bridge){.name = copy_text(port->name),
                                   .local_id = copy_text(port->local_id),
                                   .remote_id = copy_text(port->remote_id),
                                   .state_topic = copy_text(port->state_topic),
                                   .status = port->status};
    for (size_t i = 0; i < port->rule_count; i++) {
        const struct bridge_rule *rule = &port->rules[i];
        const struct bridge_filter out = {.text = bytes_str(rule->local)};
        const struct bridge_filter in = {true, bytes_str(rule->remote),
                                         rule->qos + 1U};
        if (rule->out) {
            bridge_filter_encode(&local->filters, &out);
        }
        if (rule->in) {
            bridge_filter_encode(&local->filters, &in);
        }
    }
    if (b->leads && port->local_id != NULL) {
        bridges_serve(b, port, local);
    }
}

/* ---- polling */

static void forget_local(struct replica_bridges *b)
{
    for (size_t i = 0; i < b->local_count; i++) {
        mem_free(b->local[i].name);
        mem_free(b->local[i].local_id);
        mem_free(b->local[i].remote_id);
        mem_free(b->local[i].state_topic);
        buf_close(&b->local[i].filters);
    }
    b->local_count = 0;
}

static bool holds_logins(struct replica_bridges *b, bool ready)
{
    uint64_t now = clock_mono_ms();
    if (!b->joined && b->replica->incarnation != 0) {
        b->joined = true;
        b->hold_until_ms = now + HOLD_MAX_MS;
    }
    if (!b->settled && !ready && b->joined && now >= b->hold_until_ms) {
        log_warning("bridge",
                    "accepting clients although a bridge has not subscribed to "
                    "its outgoing topics; check that the leader has the same "
                    "bridge configuration");
        b->settled = true;
    }
    b->settled = b->settled || ready;
    return !b->settled && now < b->hold_until_ms;
}

/* Also for a bridge that is disconnected or removed. */
static void retry_incoming(void *ctx, const struct bridge_record *record)
{
    struct replica *r = ctx;
    incoming_plan_grant(r->machine, record->local_id, replica_now_ms(r));
}

static void on_poll(evutil_socket_t fd, short what, void *ctx)
{
    struct replica_bridges *b = ctx;
    struct replica *r = b->replica;
    if (r->access == NULL) {
        return;
    }
    if (r->installing) {
        access_hold_logins(r->access, holds_logins(b, false));
        return;
    }
    b->leads = r->incarnation != 0 && cluster_is_leader(r->cluster);
    const struct bridge_node node = {.ctx = b,
                                     .leads = b->leads,
                                     .paused = bridges_are_paused(r->machine),
                                     .setting = setting,
                                     .has_session = has_session,
                                     .is_subscribed = is_subscribed,
                                     .session_of = session_of,
                                     .serve = serve,
                                     .store_setting = store_setting,
                                     .publish_retained = publish_retained};
    forget_local(b);
    bool ready = access_poll_bridges(r->access, &node);
    access_hold_logins(r->access, holds_logins(b, ready));
    if (b->leads) {
        bridge_each(r->machine, retry_incoming, r);
    }
    /* A plugin that is stopping reports none of its bridges. */
    if (r->incarnation != 0 &&
        (b->local_count > 0 || !access_has_bridges(r->access))) {
        bridges_review(b);
    }
}

void replica_bridges_reload(struct replica_bridges *b)
{
    static const struct timeval busy = {.tv_usec = POLL_US};
    static const struct timeval idle = {.tv_sec = 1};
    if (b != NULL && b->replica->access != NULL &&
        event_add(b->timer,
                  access_has_bridges(b->replica->access) ? &busy : &idle) !=
            0) {
        fatal("bridge", "cannot start a timer");
    }
}

struct replica_bridges *replica_bridges_create(struct replica *r)
{
    if (r->access == NULL) {
        return NULL;
    }
    struct replica_bridges *b = mem_zalloc(1, sizeof *b);
    b->replica = r;
    b->settled = !access_has_bridges(r->access);
    b->hold_until_ms = clock_mono_ms() + HOLD_MAX_MS;
    b->timer = event_new(cluster_base(r->cluster), -1, EV_PERSIST, on_poll, b);
    if (b->timer == NULL) {
        fatal("bridge", "cannot create a timer");
    }
    replica_bridges_reload(b);
    access_hold_logins(r->access, !b->settled);
    return b;
}

void replica_bridges_destroy(struct replica_bridges *b)
{
    if (b != NULL) {
        event_free(b->timer);
        forget_local(b);
        mem_free(b->local);
        mem_free(b);
    }
}
