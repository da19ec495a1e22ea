#include "broker/bridge/pair.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/thread.h"
#include "broker/bridge/identity.h"
#include "broker/bridge/peer.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/unforwarded.h"

#include <inttypes.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>

#define LOOK_MS        100 /* for the end, and who leads */
#define LOCAL_RETRY_MS 200u
/* A shorter outage of the local connection is normal during a failover. */
#define LOCAL_QUIET_MS 3000u
#define DISCARD_LOG_MS 1000u
#define STALL_MS       60000u

/* How the other broker is greeted: one that refuses the first way is asked in
 * the next. */
enum manner {
    MANNER_BRIDGE,   /* as Mosquitto's bridges: own messages do not come back */
    MANNER_NO_STATE, /* without telling it our state on $SYS */
    MANNER_CLIENT,   /* as any client */
    MANNER_COUNT,
};

enum metric {
    TO_REMOTE,
    TO_LOCAL,
    DROPPED,
    CONNECTS,
    DISCARDED,
    STALLED,
    METRIC_COUNT
};

struct pair {
    const struct avocet_host *host;
    const struct pair_local *local;
    struct settings *settings;
    struct identity identity;
    int metrics[METRIC_COUNT];
    SSL_CTX *tls;
    struct thread *thread;
    atomic_bool stopping;
    atomic_bool paused; /* written by the cluster thread */
    /* the thread's own */
    struct peer peers[2]; /* by enum side */
    uint64_t retry_at_ms[2];
    unsigned delay_ms; /* before the next try */
    size_t address;
    unsigned choice, choices; /* of the addresses that its name has */
    enum manner manner;
    bool was_up; /* the other broker took us, since the last try */
    struct rand rand;
    struct buf topic;         /* scratch */
    struct buf relayed;       /* scratch: properties */
    struct buf properties[2]; /* of hellos */
    char *told_down; /* the reason last logged for this outage, or NULL */
    uint64_t local_down_ms; /* since when local attempts fail; 0: they do not */
    bool told_local_down, told_paused;
    struct message_log {
        uint64_t next_ms, unlogged;
    } discards, rescues;
    struct progress {
        uint64_t ready_ms; /* when it was last connected */
        uint64_t moved_ms; /* when `oldest` last changed */
        uint64_t next_log_ms;
        uint16_t oldest; /* packet id */
    } progress[2];       /* by enum side */
    uint64_t watched_ms;
};

static struct pair *pair_of(struct peer *peer, enum side *side)
{
    *side = peer->side;
    return container_of(peer - peer->side, struct pair, peers[0]);
}

static void count(const struct pair *p, enum metric m)
{
    p->host->count(p->host, p->metrics[m], 1);
}

static void say(const struct pair *p, int level, enum side side,
                const char *what)
{
    char line[640];
    const struct address *a = &p->settings->addresses[p->address];
    if (side == SIDE_LOCAL) {
        (void)snprintf(line, sizeof line, "connection=%.64s local side: %s",
                       p->settings->name, what);
    } else {
        (void)snprintf(line, sizeof line,
                       "connection=%.64s address=%.128s:%.16s %s",
                       p->settings->name, a->host, a->port, what);
    }
    p->host->log(p->host, level, line);
}

/* ---- what the peers say */
static void subscribe(struct pair *p, enum side side)
{
    const struct topics *t = &p->settings->topics;
    struct packet_filter *filters = mem_zalloc(t->count, sizeof *filters);
    size_t filter_count = 0;
    for (size_t i = 0; i < t->count; i++) {
        if (t->v[i].from[side]) {
            filters[filter_count++] = (struct packet_filter){
                .filter = bytes_str(t->v[i].filter[side]),
                .qos = t->v[i].qos,
                .no_local = true,
                .retain_as_published = true,
                .retain_handling = 1};
        }
    }
    peer_subscribe(&p->peers[side], filters, filter_count);
    mem_free(filters);
}

static void on_remote_up(struct pair *p)
{
    struct peer *remote = &p->peers[SIDE_REMOTE];
    char line[192];
    (void)snprintf(line, sizeof line, "connected as client=%.128s",
                   p->identity.remote_id);
    say(p, AVOCET_LOG_NOTICE, SIDE_REMOTE, line);
    count(p, CONNECTS);
    p->delay_ms = 0;
    mem_free(p->told_down);
    p->told_down = NULL;
    p->was_up = true;
    subscribe(p, SIDE_REMOTE);
    if (remote->hello.has_will) {
        const struct packet_publish state = {.retain = true,
                                             .topic = remote->hello.will_topic,
                                             .payload = bytes_str("1")};
        (void)peer_publish(remote, &state, 0);
    }
}

/* A clean local session has subscriptions only while both sides are connected,
 * so that it collects no backlog. */
static void on_up(struct peer *peer)
{
    enum side side;
    struct pair *p = pair_of(peer, &side);
    if (side == SIDE_REMOTE) {
        on_remote_up(p);
    }
    if (p->settings->local_clean ? p->peers[SIDE_LOCAL].state == PEER_UP &&
                                       p->peers[SIDE_REMOTE].state == PEER_UP
                                 : side == SIDE_LOCAL) {
        subscribe(p, SIDE_LOCAL);
    }
}

static void log_message(struct pair *p, enum side side, struct message_log *log,
                        const char *what, const struct peer_discard *d)
{
    uint64_t now = clock_mono_ms();
    char line[400];
    if (now < log->next_ms) {
        log->unlogged++;
        return;
    }
    (void)snprintf(line, sizeof line,
                   "%s: %s; topic=%.*s bytes=%zu count=%" PRIu64, what,
                   d->reason, (int)(d->topic.len < 200 ? d->topic.len : 200),
                   (const char *)d->topic.p, d->size, log->unlogged + 1);
    say(p, AVOCET_LOG_WARNING, side, line);
    log->next_ms = now + DISCARD_LOG_MS;
    log->unlogged = 0;
}

static void on_discarded(struct peer *peer, const struct peer_discard *d)
{
    enum side side;
    struct pair *p = pair_of(peer, &side);
    const char *what = "discarded a message";
    if ((d->source & PEER_SOURCE_LETTER) == 0) {
        count(p, DROPPED);
    } else {
        what = "discarded a message that $misaddressed refused (the list needs "
               "feature level 4 and disk space)";
    }
    if (!d->expected) {
        count(p, DISCARDED);
        log_message(p, side, &p->discards, what, d);
    }
}

/* The source gets its acknowledgement when the dead letter is stored. */
static bool on_rescue(struct peer *peer, const struct peer_discard *d,
                      const struct packet_publish *m)
{
    enum side side;
    struct pair *p = pair_of(peer, &side);
    const char *prefix = side == SIDE_LOCAL ? UNFORWARDED_IN : UNFORWARDED_OUT;
    if (m->topic.p[0] == '$' || d->size > p->peers[SIDE_LOCAL].packet_max ||
        m->topic.len + strlen(prefix) > UINT16_MAX) {
        return false;
    }
    count(p, DROPPED);
    log_message(p, side, &p->rescues, "moving a message to $misaddressed", d);
    struct buf topic = {0};
    buf_add_str(&topic, prefix);
    buf_add(&topic, m->topic.p, m->topic.len);
    struct packet_publish letter = *m;
    letter.topic = buf_bytes(&topic);
    letter.dup = false;
    letter.retain = false; /* or a replay would replace a newer value */
    (void)peer_publish(&p->peers[SIDE_LOCAL], &letter,
                       d->source | PEER_SOURCE_LETTER |
                           (side == SIDE_REMOTE ? PEER_SOURCE_RETURNED : 0));
    buf_close(&topic);
    return true;
}

static void on_message(struct peer *peer, const struct packet_publish *m)
{
    enum side side;
    struct pair *p = pair_of(peer, &side);
    struct peer *other =
        &p->peers[side == SIDE_LOCAL ? SIDE_REMOTE : SIDE_LOCAL];
    struct packet_publish one = *m;
    buf_clear(&p->topic);
    buf_clear(&p->relayed);
    const char *obstacle = NULL;
    if (topics_carry(&p->settings->topics, side, m->topic, &p->topic) == NULL) {
        obstacle = "no topic line matches it";
    } else if (!step_put_relayed(&p->relayed, m->properties.raw)) {
        obstacle = "job-ack and delayed-cancel cannot cross a bridge";
    }
    if (obstacle != NULL) {
        const struct peer_discard d = {
            .topic = m->topic, .size = m->payload.len, .reason = obstacle};
        on_discarded(peer, &d);
        if (m->qos > 0) {
            peer_ack(peer, peer_source(m));
        }
        return;
    }
    one.topic = buf_bytes(&p->topic);
    one.properties.raw = buf_bytes(&p->relayed);
    one.dup = false;
    one.qos = m->qos > 0 ? 1 : 0;
    one.retain =
        m->retain && (side == SIDE_REMOTE || p->settings->outgoing_retain);
    if (peer_forward(other, &one, peer_source(m),
                     side == SIDE_LOCAL ? m->topic : one.topic)) {
        count(p, side == SIDE_LOCAL ? TO_REMOTE : TO_LOCAL);
    }
}

static void on_acked(struct peer *peer, uint32_t source)
{
    enum side side;
    struct pair *p = pair_of(peer, &side);
    bool incoming = side == SIDE_LOCAL && (source & PEER_SOURCE_RETURNED) == 0;
    peer_ack(&p->peers[incoming ? SIDE_REMOTE : SIDE_LOCAL], source);
}

/* Later and later, by chance, so that many bridges do not come at once. */
static void put_off(struct pair *p)
{
    const struct settings *s = p->settings;
    unsigned top = p->delay_ms == 0 ? s->restart_min_ms : p->delay_ms * 3;
    top = top < s->restart_max_ms ? top : s->restart_max_ms;
    p->delay_ms = s->restart_min_ms;
    if (top > s->restart_min_ms) {
        p->delay_ms +=
            (unsigned)rand_below(&p->rand, top - s->restart_min_ms + 1);
    }
    p->retry_at_ms[SIDE_REMOTE] = clock_mono_ms() + p->delay_ms;
    p->address = s->round_robin || p->address + 1 < s->address_count
                     ? (p->address + 1) % s->address_count
                     : 0;
}

static void on_local_down(struct pair *p, const char *why)
{
    uint64_t now = clock_mono_ms();
    p->retry_at_ms[SIDE_LOCAL] = now + LOCAL_RETRY_MS;
    p->local_down_ms = p->local_down_ms != 0 ? p->local_down_ms : now;
    bool warns =
        !p->told_local_down && now - p->local_down_ms >= LOCAL_QUIET_MS;
    p->told_local_down = p->told_local_down || warns;
    say(p, warns ? AVOCET_LOG_WARNING : AVOCET_LOG_DEBUG, SIDE_LOCAL, why);
}

static void log_remote_down(struct pair *p, const char *why)
{
    char line[256];
    if (p->told_down == NULL || strcmp(p->told_down, why) != 0) {
        (void)snprintf(line, sizeof line, "%s: %s",
                       p->was_up ? "disconnected" : "cannot connect", why);
        say(p, AVOCET_LOG_WARNING, SIDE_REMOTE, line);
        mem_free(p->told_down);
        p->told_down = mem_strdup(why);
    }
}

static void on_down(struct peer *peer, const char *why, uint8_t refused)
{
    enum side side;
    struct pair *p = pair_of(peer, &side);
    /* What came from there comes again. */
    peer_forget_from(&p->peers[SIDE_LOCAL], side);
    peer_forget_from(&p->peers[SIDE_REMOTE], side);
    if (side == SIDE_LOCAL) {
        on_local_down(p, why);
        return;
    }
    if (p->was_up && p->settings->local_clean) {
        peer_close(&p->peers[SIDE_LOCAL]);
        peer_forget(peer);
    }
    bool manner = refused != REASON_BAD_USER_OR_PASSWORD &&
                  refused != REASON_SERVER_UNAVAILABLE;
    if (peer->greeted && !p->was_up && manner && p->manner + 1 < MANNER_COUNT) {
        p->manner++; /* at once */
        return;
    }
    if (!peer->greeted && ++p->choice < p->choices) {
        return; /* the name's next address, at once */
    }
    p->choice = 0;
    log_remote_down(p, why);
    peer_stop_expecting(peer);
    p->manner = p->was_up ? p->manner : MANNER_BRIDGE;
    put_off(p);
}

/* ---- connecting */
static void greet_local(const struct pair *p, struct packet_connect *hello,
                        struct buf *properties)
{
    if (!p->settings->local_clean) {
        property_put_u32(properties, PROPERTY_SESSION_EXPIRY, UINT32_MAX);
    }
    *hello =
        (struct packet_connect){.version = MQTT_5_0,
                                .clean_start = p->settings->local_clean,
                                .keep_alive = 60,
                                .client_id = bytes_str(p->identity.local_id),
                                .has_username = true,
                                .has_password = true,
                                .username = bytes_str(p->local->username),
                                .password = bytes_str(p->local->password)};
}

static void greet_remote(const struct pair *p, struct packet_connect *hello,
                         struct buf *properties)
{
    const struct settings *s = p->settings;
    bool v5 = s->version == MQTT_5_0;
    if (v5 && !s->clean) {
        property_put_u32(properties, PROPERTY_SESSION_EXPIRY, UINT32_MAX);
    }
    *hello = (struct packet_connect){
        .version = (uint8_t)s->version,
        .bridge = !v5 && s->try_private && p->manner != MANNER_CLIENT,
        .clean_start = s->clean,
        .has_will = s->notify_remote && p->manner == MANNER_BRIDGE,
        .will_qos = 1,
        .will_retain = true,
        .will_topic = bytes_str(p->identity.state_topic),
        .will_payload = bytes_str("0"),
        .keep_alive = (uint16_t)s->keep_alive_s,
        .client_id = bytes_str(p->identity.remote_id),
        .has_username = s->username != NULL,
        .has_password = s->password != NULL,
        .username = bytes_str(s->username),
        .password = bytes_str(s->password)};
}

static void start(struct pair *p, enum side side)
{
    const struct settings *s = p->settings;
    const struct address *a = &s->addresses[p->address];
    struct peer *peer = &p->peers[side];
    struct buf *properties = &p->properties[side];
    struct link link;
    buf_clear(properties);
    const char *why = NULL;
    if (side == SIDE_LOCAL) {
        greet_local(p, &peer->hello, properties);
        const struct link_target to = {.host = p->local->path};
        why = link_open(&link, &to);
    } else {
        greet_remote(p, &peer->hello, properties);
        const struct link_target to = {.host = a->host,
                                       .port = a->port,
                                       .bind_address = s->bind_address,
                                       .choice = p->choice,
                                       .context = p->tls,
                                       .check_name = !s->tls.insecure};
        why = link_open(&link, &to);
        p->choices = link.choices;
        p->was_up = false;
        peer->expected_up = true;
        peer->greeted = false;
    }
    peer->hello.properties.raw = buf_bytes(properties);
    if (why != NULL) {
        on_down(peer, why, 0);
        return;
    }
    peer_begin(peer, link, clock_mono_ms());
}

/* ---- the thread */
static bool is_ready(const struct peer *peer)
{
    return peer->state == PEER_UP && peer->subscribing == 0;
}

/* A paused bridge keeps its local side, so that messages wait in its session. */
static bool may_connect_remote(struct pair *p)
{
    bool paused = atomic_load(&p->paused);
    if (paused && !p->told_paused) {
        p->told_paused = true;
        say(p, AVOCET_LOG_WARNING, SIDE_REMOTE,
            "paused since the restore; run 'avocetctl bridges resume', or "
            "'avocetctl cluster unfreeze' if the cluster is frozen");
    }
    return !paused && p->peers[SIDE_LOCAL].state == PEER_UP;
}

static void log_stall(struct pair *p, enum side side)
{
    const struct peer_oldest oldest = peer_oldest(&p->peers[side]);
    char line[400];
    int len = snprintf(line, sizeof line, "stalled: %s",
                       !is_ready(&p->peers[side]) ? "not connected"
                       : oldest.refused           ? "the destination is full"
                                        : "a message is not acknowledged");
    if (oldest.id != 0) {
        (void)snprintf(line + len, sizeof line - (size_t)len,
                       "; oldest message: topic=%.*s bytes=%zu",
                       (int)(oldest.topic.len < 200 ? oldest.topic.len : 200),
                       (const char *)oldest.topic.p, oldest.size);
    }
    say(p, AVOCET_LOG_WARNING, side, line);
}

/* A new connection alone does not end a stall, because the oldest message may
 * be what ends each connection. */
static bool is_stalled(struct progress *progress, const struct peer *peer,
                       bool runs, uint64_t now_ms)
{
    uint16_t oldest = peer_oldest(peer).id;
    if (!runs || is_ready(peer)) {
        progress->ready_ms = now_ms;
    }
    if (!runs || oldest == 0 || oldest != progress->oldest) {
        progress->moved_ms = now_ms;
    }
    progress->oldest = oldest;
    return now_ms - progress->ready_ms >= STALL_MS ||
           now_ms - progress->moved_ms >= STALL_MS;
}

static void watch_progress(struct pair *p, bool runs)
{
    uint64_t now_ms = clock_mono_ms();
    uint64_t seconds = now_ms / 1000 - p->watched_ms / 1000;
    bool stalled = false;
    for (unsigned side = 0; side < 2; side++) {
        struct progress *progress = &p->progress[side];
        if (!is_stalled(progress, &p->peers[side], runs, now_ms)) {
            continue;
        }
        stalled = true;
        if (now_ms >= progress->next_log_ms) {
            progress->next_log_ms = now_ms + STALL_MS;
            log_stall(p, (enum side)side);
        }
    }
    if (stalled) {
        p->host->count(p->host, p->metrics[STALLED], seconds);
    }
    p->watched_ms = now_ms;
}

/* Connects what is down and due; without the lead nothing is connected. The
 * local side comes first, so that it can receive the remote's first messages.
 */
static void look(struct pair *p)
{
    bool leads =
        p->host->leads(p->host) != 0 && atomic_load(&p->identity.resolved);
    for (unsigned side = 0; side < 2; side++) {
        struct peer *peer = &p->peers[side];
        if (!leads) {
            if (peer->state != PEER_DOWN) {
                peer_disconnect(peer);
            }
            peer_forget(peer); /* who leads now gets it again */
            peer->expected_up = side == SIDE_REMOTE;
        } else if (peer->state == PEER_DOWN &&
                   (side == SIDE_LOCAL || may_connect_remote(p)) &&
                   clock_mono_ms() >= p->retry_at_ms[side]) {
            start(p, (enum side)side);
        }
    }
    bool local_ready = is_ready(&p->peers[SIDE_LOCAL]);
    if (local_ready || !leads) {
        p->local_down_ms = 0;
        p->told_local_down = false;
    }
    atomic_store(&p->identity.connected,
                 local_ready && is_ready(&p->peers[SIDE_REMOTE]));
    watch_progress(p, leads && !atomic_load(&p->paused));
}

static void run(void *arg)
{
    struct pair *p = arg;
    watch_progress(p, false); /* starts its clocks */
    while (!atomic_load(&p->stopping)) {
        struct pollfd fds[2];
        bool pending = false;
        look(p);
        for (unsigned side = 0; side < 2; side++) {
            const struct peer *peer = &p->peers[side];
            bool reads = peer_reads(peer, &p->peers[1 - side]);
            pending |= reads && link_pending(&peer->link);
            fds[side] = (struct pollfd){.fd = peer->link.fd,
                                        .events = peer_wants(peer, reads)};
        }
        (void)poll(fds, 2, pending ? 0 : LOOK_MS);
        for (unsigned side = 0; side < 2; side++) {
            if (p->peers[side].state != PEER_DOWN) {
                peer_step(&p->peers[side], &p->peers[1 - side],
                          clock_mono_ms());
            }
        }
    }
    peer_close(&p->peers[SIDE_REMOTE]);
    peer_close(&p->peers[SIDE_LOCAL]);
}

/* ---- life */
static void release(struct pair *p)
{
    for (unsigned side = 0; side < 2; side++) {
        buf_close(&p->properties[side]);
    }
    buf_close(&p->topic);
    buf_close(&p->relayed);
    mem_free(p->told_down);
    identity_close(&p->identity);
    SSL_CTX_free(p->tls);
    settings_destroy(p->settings);
    mem_free(p);
}

struct pair *pair_create(const struct avocet_host *host,
                         const struct pair_local *local,
                         struct settings *settings, char *error,
                         size_t error_size)
{
    static const struct peer_events events = {.up = on_up,
                                              .message = on_message,
                                              .acked = on_acked,
                                              .discarded = on_discarded,
                                              .rescue = on_rescue,
                                              .down = on_down};
    static const char *const names[] = {
        "messages.out", "messages.in",        "messages.dropped",
        "connected",    "messages.discarded", "stalled_seconds"};
    struct pair *p = mem_zalloc(1, sizeof *p);
    p->host = host;
    p->local = local;
    p->settings = settings;
    identity_init(&p->identity, settings);
    if (settings->has_tls) {
        char why[192];
        p->tls = link_context(&settings->tls, why, sizeof why);
        if (p->tls == NULL) {
            (void)snprintf(error, error_size, "bridge %.32s: %s",
                           settings->name, why);
            release(p);
            return NULL;
        }
    }
    for (unsigned i = 0; i < METRIC_COUNT; i++) {
        p->metrics[i] = host->metric(host, names[i]);
    }
    uint64_t seed;
    rand_secret(&seed, sizeof seed);
    rand_seed(&p->rand, seed);
    peer_init(&p->peers[SIDE_LOCAL], SIDE_LOCAL, &events);
    peer_init(&p->peers[SIDE_REMOTE], SIDE_REMOTE, &events);
    p->peers[SIDE_REMOTE].packet_limit = settings->packet_max;
    p->peers[SIDE_REMOTE].expected_up = true;
    p->thread = thread_try_start("bridge", run, p);
    if (p->thread == NULL) {
        (void)snprintf(error, error_size, "bridge %.32s: " THREAD_START_ERROR,
                       settings->name);
        release(p);
        return NULL;
    }
    return p;
}

bool pair_poll(struct pair *p, const struct bridge_node *node)
{
    /* First: the thread may connect as soon as the identity is resolved. */
    atomic_store(&p->paused,
                 node->setting(node->ctx, BRIDGE_PAUSED_SETTING).len > 0);
    return identity_poll(&p->identity, node);
}

void pair_stop(struct pair *p)
{
    atomic_store(&p->stopping, true);
}

void pair_destroy(struct pair *p)
{
    pair_stop(p);
    thread_join(p->thread);
    release(p);
}
