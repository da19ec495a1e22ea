#include "broker/session/core/memory.h"

#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/limits/user_connections.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/listener_share.h"
#include "broker/session/session.h"

#include <assert.h>

static const char cause[] = "the node is near its memory limit; retry later or "
                            "connect to another node";

void session_count_towards(struct session *s, unsigned listener)
{
    assert(!s->user_counted);
    s->counted_listener = (uint16_t)listener;
}

static struct user_connection user_connection_of(const struct session *s)
{
    return (struct user_connection){session_username(s), session_client_id(s),
                                    s->counted_listener};
}

static bool is_within_user_share(struct session *s)
{
    const struct session_host *h = s->host;
    if (h->users == NULL) {
        return true;
    }
    struct user_connection c = user_connection_of(s);
    const char *limit =
        user_connections_enter(h->users, &c, h->limits.connections_max);
    if (limit == NULL) {
        s->counted_listener = c.listener;
        s->user_counted = true;
        return true;
    }
    char name[128];
    char *text = mem_printf(
        "tenant \"%s\" is at its share of %s",
        c.user.len > 0 ? log_escape(name, sizeof name, c.user.p, c.user.len)
                       : "(anonymous)",
        limit);
    session_extra(s)->cause = memory_keep_cause(s, text);
    mem_free(text);
    counter_add(COUNTER_CLIENT_REFUSED_LIMIT, 1);
    return false;
}

bool memory_admits_connect(struct session *s, bool clean_start)
{
    struct session_host *h = s->host;
    if (!is_within_user_share(s)) {
        return false;
    }
    if (h->memory != SESSION_MEMORY_EXHAUSTED) {
        return true;
    }
    uint32_t *used = &host_state(h)->reserve_used[clean_start ? 1 : 0];
    if (*used * h->workers >= MEMORY_RESERVE_CONNECTIONS) {
        counter_add(COUNTER_CLIENT_REFUSED_MEMORY, 1);
        session_extra(s)->cause = cause;
        return false;
    }
    (*used)++;
    session_extra(s)->reserve = used;
    return true;
}

bool memory_admits_subscription(const struct session *s, struct bytes filter)
{
    if (s->host->memory == SESSION_MEMORY_AMPLE) {
        return true;
    }
    bool reserved = s->extra != NULL && s->extra->reserve != NULL;
    uint32_t max = s->host->memory == SESSION_MEMORY_TIGHT || reserved
                       ? MEMORY_SUBSCRIPTIONS
                       : 1;
    if (s->subscriptions.count < max && filter.len <= MEMORY_TOPIC_BYTES) {
        return true;
    }
    counter_add(COUNTER_SUBSCRIBE_REFUSED_MEMORY, 1);
    return false;
}

/* The session would keep the topic (as its last one, or under an alias) or one
 * more packet id. */
bool memory_admits_publish(struct session *s, const struct packet_publish *p)
{
    assert(s->host->memory == SESSION_MEMORY_EXHAUSTED);
    if (p->topic.len <= MEMORY_TOPIC_BYTES &&
        (p->qos < 2 || s->publisher->incoming.count < MEMORY_QOS2_IDS)) {
        return true;
    }
    counter_add(COUNTER_CLIENT_CLOSED_MEMORY, 1);
    session_extra(s)->cause = cause;
    return false;
}

static void drop_cause(struct session *s)
{
    if (s->extra->cause == s->extra->tenant_cause) {
        s->extra->cause = NULL;
    }
    mem_free(s->extra->tenant_cause);
    s->extra->tenant_cause = NULL;
}

const char *memory_keep_cause(struct session *s, const char *text)
{
    (void)session_extra(s);
    drop_cause(s);
    s->extra->tenant_cause = mem_strdup(text);
    return s->extra->tenant_cause;
}

void memory_close(struct session *s)
{
    if (s->extra != NULL) {
        drop_cause(s);
    }
    if (s->user_counted) {
        const struct user_connection c = user_connection_of(s);
        user_connections_leave(s->host->users, &c);
        s->user_counted = false;
    }
    if (s->extra != NULL && s->extra->reserve != NULL) {
        assert(*s->extra->reserve > 0);
        (*s->extra->reserve)--;
        s->extra->reserve = NULL;
    }
}
