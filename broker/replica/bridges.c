#include "broker/replica/bridges.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "broker/replica/internal.h"
#include "broker/state/model/clock.h"
#include "plugins/api/bridge_node.h"

#include <event2/event.h>

#define POLL_US 50000
/* The longest delay of logins, counted from the start and again from the moment
 * when the node has joined a quorum. */
#define HOLD_MAX_MS 5000u

struct replica_bridges {
    struct replica *replica;
    struct event *timer;
    bool joined;  /* the node has had a quorum since it started */
    bool settled; /* logins are never held again */
    uint64_t hold_until_ms;
};

static struct bytes setting(void *ctx, const char *name)
{
    const struct machine *m = replica_machine(ctx);
    if (machine_clock(m)->frozen && strcmp(name, BRIDGE_PAUSED_SETTING) == 0) {
        name = FROZEN_SETTING;
    }
    return machine_setting(m, bytes_str(name));
}

static bool has_session(void *ctx, const char *client_id)
{
    struct machine_session session;
    return machine_session_get(replica_machine(ctx), bytes_str(client_id),
                               &session);
}

struct search {
    struct bytes filter;
    bool found;
};

static bool compare_filter(void *ctx, const struct machine_subscription *s)
{
    struct search *search = ctx;
    search->found = search->found || bytes_equal(s->full, search->filter);
    return !search->found;
}

static bool is_subscribed(void *ctx, const char *client_id, const char *filter)
{
    const struct machine *m = replica_machine(ctx);
    struct machine_session session;
    struct search search = {.filter = bytes_str(filter)};
    if (machine_session_get(m, bytes_str(client_id), &session) &&
        session.durable) {
        machine_subscriptions_list(m, session.id, compare_filter, &search);
    }
    return search.found;
}

static void submit(struct replica *r, const struct command *command)
{
    struct buf encoded = {0};
    command_encode(&encoded, command);
    replica_submit(r, buf_bytes(&encoded), NULL, NULL);
    buf_close(&encoded);
}

static void store_setting(void *ctx, const char *name, const char *value)
{
    submit(ctx, &(struct command){.type = COMMAND_SETTING,
                                  .setting = {.name = bytes_str(name),
                                              .value = bytes_str(value)}});
}

static void publish_retained(void *ctx, const char *topic, const char *payload)
{
    struct command command = {.type = COMMAND_PUBLISH};
    command.publish.expiry_s = UINT32_MAX;
    command.publish.message =
        (struct message_parts){.topic = bytes_str(topic),
                               .payload = bytes_str(payload),
                               .qos = 1,
                               .retain = true};
    if (topic_name_check(command.publish.message.topic) == 0) {
        submit(ctx, &command);
    }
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

static void on_poll(evutil_socket_t fd, short what, void *ctx)
{
    struct replica_bridges *b = ctx;
    struct replica *r = b->replica;
    const struct bridge_node node = {.ctx = r,
                                     .leads = r->incarnation != 0 &&
                                              !r->installing &&
                                              cluster_is_leader(r->cluster),
                                     .setting = setting,
                                     .has_session = has_session,
                                     .is_subscribed = is_subscribed,
                                     .store_setting = store_setting,
                                     .publish_retained = publish_retained};
    if (r->access != NULL) {
        bool ready = !r->installing && access_poll_bridges(r->access, &node);
        access_hold_logins(r->access, holds_logins(b, ready));
    }
}

struct replica_bridges *replica_bridges_create(struct replica *r)
{
    if (r->access == NULL || !access_has_bridges(r->access)) {
        return NULL;
    }
    struct replica_bridges *b = mem_zalloc(1, sizeof *b);
    b->replica = r;
    b->hold_until_ms = clock_mono_ms() + HOLD_MAX_MS;
    b->timer = event_new(cluster_base(r->cluster), -1, EV_PERSIST, on_poll, b);
    if (b->timer == NULL ||
        event_add(b->timer, &(struct timeval){.tv_usec = POLL_US}) != 0) {
        fatal("bridge", "cannot create a timer");
    }
    access_hold_logins(r->access, true);
    return b;
}

void replica_bridges_destroy(struct replica_bridges *b)
{
    if (b != NULL) {
        event_free(b->timer);
        mem_free(b);
    }
}
