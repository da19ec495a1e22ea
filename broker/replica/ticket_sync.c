#include "broker/replica/ticket_sync.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/tls/ticket_keys.h"
#include "cluster/cluster.h"

#include <assert.h>
#include <event2/event.h>
#include <inttypes.h>

#define NODES_MAX  64U
#define TIMEOUT_MS 5000U

struct ticket_sync {
    struct cluster *cluster;
    struct ticket_keys *keys; /* NULL: no sharing, and no timer */
    struct event *timer;
    uint64_t self;
    struct {
        uint64_t version; /* of the keys last sent; 0 if that failed */
        bool pending;
    } peers[NODES_MAX];
};

static void merge(const struct ticket_sync *s, uint64_t node, struct bytes body)
{
    if (ticket_keys_merge(s->keys, body, clock_wall_ms() / 1000) != 0) {
        log_warning("tls", "ignoring malformed ticket keys from node %" PRIu64,
                    node);
    }
}

static void send_keys(struct ticket_sync *s, uint64_t node, uint64_t version)
{
    uint8_t body[TICKET_KEYS_ENCODED_MAX];
    size_t size = ticket_keys_encode(s->keys, body);
    s->peers[node].version = version;
    s->peers[node].pending = true;
    cluster_request(s->cluster, node, bytes_of(body, size),
                    TICKET_SYNC_COOKIE | node, TIMEOUT_MS);
    explicit_bzero(body, size);
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct ticket_sync *s = ctx;
    uint64_t live = cluster_live(s->cluster);
    uint64_t version = ticket_keys_version(s->keys);
    for (uint64_t node = 1; node < NODES_MAX; node++) {
        if (node != s->self && (live >> node & 1) != 0 &&
            !s->peers[node].pending && s->peers[node].version != version) {
            send_keys(s, node, version);
        }
    }
}

struct ticket_sync *ticket_sync_create(struct cluster *c, uint64_t self,
                                       struct ticket_keys *keys)
{
    struct ticket_sync *s = mem_zalloc(1, sizeof *s);
    s->cluster = c;
    s->self = self;
    s->keys = keys;
    if (keys != NULL) {
        const struct timeval second = {.tv_sec = 1};
        s->timer = event_new(cluster_base(c), -1, EV_PERSIST, on_timer, s);
        if (s->timer == NULL || event_add(s->timer, &second) != 0) {
            fatal("tls", "cannot create the timer for ticket keys");
        }
    }
    return s;
}

bool ticket_sync_on_request(struct ticket_sync *s, uint64_t node,
                            uint64_t request_id, struct bytes body)
{
    if (!ticket_keys_is_encoding(body)) {
        return false;
    }
    uint8_t answer[TICKET_KEYS_ENCODED_MAX];
    size_t size = 0;
    if (s->keys != NULL) {
        merge(s, node, body);
        size = ticket_keys_encode(s->keys, answer);
    }
    cluster_answer(s->cluster, node, request_id, bytes_of(answer, size));
    explicit_bzero(answer, size);
    return true;
}

void ticket_sync_on_answer(struct ticket_sync *s, uint64_t cookie, bool ok,
                           struct bytes body)
{
    uint64_t node = cookie & ~TICKET_SYNC_COOKIE;
    assert(node < NODES_MAX && s->peers[node].pending);
    s->peers[node].pending = false;
    if (!ok) {
        s->peers[node].version = 0;
    } else if (body.len > 0) { /* empty: that node shares no keys */
        merge(s, node, body);
    }
}

void ticket_sync_destroy(struct ticket_sync *s)
{
    if (s->timer != NULL) {
        event_free(s->timer);
    }
    mem_free(s);
}
