#include "broker/session/flow/shared.h"

#include "base/counter.h"
#include "base/discard.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/report/mistake.h"
#include "broker/mqtt/message.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/share_key.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/core/group_rights.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/sequencer.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/acks.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/batch.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/forward.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/jobs.h"
#include "broker/session/flow/joining.h"
#include "broker/session/flow/returns.h"
#include "broker/session/flow/ticket.h"
#include "broker/session/flow/window.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

/* A full member that acknowledges nothing for so long counts as hung. */
#define HUNG_MS 10000U
/* Members that are drawn in search of a substitute for one key. */
#define SUBSTITUTE_DRAWS 16U

/* ---- rooms: whether a member's window is full, for those who pick */

/* See SHARE_BURST_JOBS. */
static bool takes_burst(const struct consumer *c, uint32_t jobs)
{
    bool is_slow = c->acked_order >= SHARE_BURST_WINDOW &&
                   jobs_window(c) < SHARE_BURST_WINDOW;
    return jobs < SHARE_BURST_JOBS && c->prefetch_max == 0 && !is_slow &&
           !list_empty(&c->sent) &&
           held_job_of(c->sent.next)->since_ms + SHARE_BURST_MS >
               c->session->host->now_ms;
}

INLINED enum room_load load_of(const struct session *s)
{
    const struct consumer *c = consumer_of(s);
    if (c == NULL) {
        bool full = s->unacked >= s->window || s->waiting != NULL;
        return full ? ROOM_FULL : ROOM_OPEN;
    }
    uint32_t jobs = consumer_window_used(c) + c->reserved_count;
    bool busy = jobs >= jobs_window(c);
    if ((busy && jobs >= JOB_WINDOW_CONCURRENT && !takes_burst(c, jobs)) ||
        s->unacked + jobs + c->order.skipped_count >= s->receiver->total_max) {
        return ROOM_FULL;
    }
    return !busy ? ROOM_OPEN : c->transient_stalled ? ROOM_STALLED : ROOM_BUSY;
}

static void tell_load(const struct session *s, struct share_room *room)
{
    atomic_store_explicit(&room->full, s->room_load >= ROOM_STALLED,
                          memory_order_relaxed);
    atomic_store_explicit(&room->busy, s->room_load >= ROOM_BUSY,
                          memory_order_relaxed);
}

/* Tells the groups that ask for it how much the client has to do. */
static void tell_unacked(struct session *s)
{
    const struct consumer *c = consumer_of(s);
    uint32_t n = s->unacked + (s->waiting != NULL ? s->waiting->count : 0) +
                 (c != NULL ? consumer_in_flight(c) + c->reserved_count : 0);
    s->rooms_counted = false;
    for (uint16_t i = 0; i < s->room_count; i++) {
        struct share_room *room = s->extra->rooms[i];
        if (atomic_load_explicit(&room->counted, memory_order_relaxed)) {
            atomic_store_explicit(&room->unacked, n, memory_order_relaxed);
            s->rooms_counted = true;
        }
    }
}

static void learn_room(struct session *s, struct share_room *room)
{
    if (room == NULL) {
        return;
    }
    s->rooms_counted |=
        atomic_load_explicit(&room->counted, memory_order_relaxed);
    if (atomic_load_explicit(&room->teller, memory_order_relaxed) == s->conn ||
        s->room_count == UINT16_MAX) { /* it is then only never passed over */
        return;
    }
    if (s->room_count == 0) {
        s->room_load = (uint8_t)load_of(s); /* nobody asked before */
    }
    struct session_extra *x = session_extra(s);
    x->rooms = mem_realloc(x->rooms, (s->room_count + 1u) * sizeof(*x->rooms));
    x->rooms[s->room_count++] = share_room_ref(room);
    atomic_store_explicit(&room->teller, s->conn, memory_order_relaxed);
    tell_load(s, room);
}

void shared_room_tell(struct session *s)
{
    if (s->rooms_counted) {
        tell_unacked(s);
    }
    enum room_load load = load_of(s);
    if (load == s->room_load) {
        return;
    }
    s->room_load = (uint8_t)load;
    for (uint16_t i = 0; i < s->room_count; i++) {
        tell_load(s, s->extra->rooms[i]);
    }
}

void shared_rooms_close(struct session *s)
{
    for (uint16_t i = 0; i < s->room_count; i++) {
        struct share_room *room = s->extra->rooms[i];
        if (atomic_load_explicit(&room->teller, memory_order_relaxed) ==
            s->conn) { /* the member's next connection has room */
            atomic_store_explicit(&room->full, false, memory_order_relaxed);
            atomic_store_explicit(&room->busy, false, memory_order_relaxed);
            atomic_store_explicit(&room->unacked, 0, memory_order_relaxed);
        }
        share_room_unref(room);
    }
    s->room_count = 0;
}

/* ---- delivering */

/* How a member gets it, but for the packet id. */
static inline __attribute__((always_inline)) struct delivery
delivery_to(const struct publication *p, const struct shared_target *m)
{
    return (struct delivery){
        .ids = &m->subscription_id,
        .id_count = m->subscription_id != 0,
        .qos = p->qos < m->qos ? p->qos : m->qos,
        .retain = p->retain && m->retain_as_published,
    };
}

enum given {
    GIVEN,
    GONE,      /* the member is not to be reached */
    DENIED,    /* it has no right to it */
    TOO_LARGE, /* for its Maximum Packet Size */
    NO_ROOM,   /* at QoS 0, until its SUBACK */
};

/* A replay is as fast as the log, so a reader of a stream must hold it back
 * even at QoS 0. Its entries are finished only once they are in the outbox. */
static bool holds_back_stream(const struct session *s, uint64_t group)
{
    if (s->out->bytes <= OUTBOX_WRITE_AT && !s->in_order) {
        return false;
    }
    const struct router_group *g = router_group(s->host->router, group);
    struct topic_filter t;
    return g != NULL && topic_filter_parse(&t, buf_bytes(&g->full)) == 0 &&
           stream_is_named_by(t.filter);
}

INLINED enum given give(struct session *s, struct publication *p,
                        const struct shared_target *m)
{
    struct delivery d = delivery_to(p, m);
    if (!group_rights_may_have(s, p, d.qos, d.retain, m->group)) {
        return DENIED;
    }
    if (s->packet_max != UINT32_MAX && !delivery_fits(s, p, &d)) {
        session_extra(s)->dropped_too_large++;
        return TOO_LARGE;
    }
    /* The session may have had a copy of its own, whose bytes may be written
     * while this one is added. */
    p->encoded_bits = 0;
    if (d.qos > 0 && m->entry == 0) {
        jobs_give(s, p, &d, m->group);
    } else if (joining_withholds(s, m->group)) {
        return joining_keep(s, publication_message(p), m) ? GIVEN : NO_ROOM;
    } else if (d.qos > 0) {
        window_give(s, p, &d,
                    shared_create(publication_message(p), m->group, m->entry));
    } else if (m->entry != 0 && holds_back_stream(s, m->group)) {
        window_queue_qos0(
            s, p, &d,
            shared_create(publication_message(p), m->group, m->entry));
    } else {
        delivery_qos0(s, p, &d);
        if (m->entry != 0) {
            returns_add_group(s->host, m->group, m->entry);
        }
    }
    p->encoded_bits = 0;
    return GIVEN;
}

static struct shared_target membership_of(uint64_t group,
                                          const struct router_member *m)
{
    return (struct shared_target){.group = group,
                                  .subscription_id = m->subscription_id,
                                  .qos = m->qos,
                                  .retain_as_published = m->retain_as_published};
}

/* Which members may still be tried: a message whose member had no right to it
 * goes to another place once, lest it wander about for ever. */
enum reach {
    ANYWHERE,
    DETOUR,    /* away from a full member: it stays unless it is refused */
    ONCE_MORE, /* anywhere, and that is the last place */
    THIS_NODE, /* on any worker of it, and that is the last place */
    HERE,      /* on this worker */
};

/* The frame to another node is expected by `*slot` of `from`, if given. */
struct way {
    struct session *from;
    const uint32_t *slot;
    enum reach reach;
};

static uint64_t marked(uint64_t member, enum reach reach)
{
    if (reach == DETOUR) {
        return member | SHARED_LAST | SHARED_DETOUR;
    }
    return reach == ANYWHERE ? member : member | SHARED_LAST;
}

/* To a member of another worker of this node: it has it from now on. */
static void give_worker(struct session_host *h, struct publication *p,
                        uint64_t group, const struct router_member *to,
                        enum reach reach)
{
    uint64_t member = marked(to->id, reach);
    if (to->room != NULL &&
        atomic_load_explicit(&to->room->counted, memory_order_relaxed)) {
        atomic_fetch_add_explicit(&to->room->coming, 1, memory_order_relaxed);
        member |= SHARED_COMING;
    }
    forward_add(h, EXCHANGE_CONN_WORKER(to->conn), publication_message(p),
                group, member);
}

/* To a member on this node. */
static inline __attribute__((always_inline)) enum given
give_here(struct session_host *h, struct publication *p, uint64_t group,
          const struct router_member *to, enum reach reach)
{
    unsigned worker = EXCHANGE_CONN_WORKER(to->conn);
    if (worker != h->worker && reach == HERE) {
        return GONE;
    }
    if (worker != h->worker) {
        give_worker(h, p, group, to, reach);
        return GIVEN;
    }
    struct session *s = session_connected(h, to->conn, to->session);
    if (s == NULL) {
        return GONE;
    }
    learn_room(s, to->room);
    struct shared_target m = membership_of(group, to);
    return give(s, p, &m);
}

static enum given give_elsewhere(struct session_host *h, struct publication *p,
                                 const struct router_group *g,
                                 const struct router_member *to,
                                 const struct way *way)
{
    bool live = to->node != 0 && (h->live & SESSION_NODE_BIT(to->node)) != 0;
    if (h->mesh == NULL || way->reach >= THIS_NODE || !live) {
        return GONE;
    }
    uint64_t ticket = 0;
    if (way->slot != NULL) {
        ticket = ticket_take(
            h, &(struct ticket){.conn = way->from->conn, .slot = *way->slot});
        acks_expect(way->from, *way->slot);
    } else if (way->from != NULL && sequencer_of(way->from) != NULL) {
        ticket = ticket_take_for_member(way->from);
    }
    const struct session *from = way->from;
    uint64_t after = from != NULL && from->publisher
                         ? from->publisher->log_index
                         : host_state(h)->call_after;
    struct router_member member = *to;
    member.id = marked(to->id, way->reach);
    publish_to_member(h, publication_message(p), g, &member, after, ticket);
    return GIVEN;
}

static inline __attribute__((always_inline)) enum given
give_to(struct session_host *h, struct publication *p,
        const struct router_group *g, const struct router_member *to,
        const struct way *way)
{
    return to->node == h->self_node ? give_here(h, p, g->id, to, way->reach)
                                    : give_elsewhere(h, p, g, to, way);
}

static void count_nobody(void)
{
    counter_add(COUNTER_SHARED_NO_MEMBER, 1);
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
}

/* The group's own choice did not lead anywhere: to any member that there is. */
static enum given give_any(struct session_host *h, struct publication *p,
                           const struct router_group *g, const struct way *way)
{
    enum given result = GONE;
    for (size_t i = 0; i < g->member_count && result != GIVEN; i++) {
        enum given given = give_to(h, p, g, &g->members[i], way);
        result = given == GONE ? result : given;
    }
    return result;
}

/* As the machine has it. The publisher is known where it is connected; for what
 * is passed on later, by the number of its session. */
static inline __attribute__((always_inline)) uint64_t
key_of(const struct publication *p, const struct router_group *g,
       const struct session *from)
{
    if (g->strategy == SHARE_HASH_TOPIC) {
        return share_key_of_message(buf_bytes(&g->key), p->topic,
                                    p->properties);
    }
    if (g->strategy != SHARE_HASH_CLIENTID) {
        return 0;
    }
    struct bytes id =
        from != NULL ? session_client_id(from)
                     : bytes_of((const uint8_t *)&p->origin, sizeof p->origin);
    return share_key_of_publisher((uint32_t)share_identity(id));
}

static bool hashes(const struct router_group *g)
{
    return g->strategy == SHARE_HASH_TOPIC ||
           g->strategy == SHARE_HASH_CLIENTID;
}

static bool is_full(const struct router_member *m)
{
    return m->room != NULL &&
           atomic_load_explicit(&m->room->full, memory_order_relaxed);
}

static bool is_hung(const struct session *s)
{
    const struct consumer *c = consumer_of(s);
    return c != NULL && s->room_load == ROOM_FULL && !list_empty(&c->sent) &&
           s->host->now_ms >= c->progress_ms + HUNG_MS;
}

/* Only the member's own worker can tell. */
static bool is_overloaded(const struct session_host *h,
                          const struct router_member *m)
{
    if (!is_full(m) || m->node != h->self_node ||
        EXCHANGE_CONN_WORKER(m->conn) != h->worker) {
        return false;
    }
    struct session *s = session_connected(h, m->conn, m->session);
    return s != NULL &&
           (is_hung(s) || (s->lagging && !backpressure_is_catching_up(s)));
}

/* A key waits for a busy member. But a transient group has no time-out and no
 * backlog, so the key moves before that member's queue overflows. True if
 * another member has the message now. */
INLINED bool give_substitute(struct session_host *h, struct publication *p,
                             const struct router_group *g,
                             const struct router_member *home, struct way way)
{
    if (!hashes(g) || way.reach != ANYWHERE || !is_overloaded(h, home)) {
        return false;
    }
    way.reach = DETOUR;
    struct router_choice choice = {.live = h->live,
                                   .key = key_of(p, g, way.from)};
    for (choice.tries = 1; choice.tries <= SUBSTITUTE_DRAWS; choice.tries++) {
        const struct router_member *to = router_pick(h->router, g, &choice);
        if (to != NULL && !is_full(to)) {
            return give_to(h, p, g, to, &way) == GIVEN;
        }
    }
    return false;
}

/* What a durable group distributes comes from the machine: a client may keep a
 * packet id beyond its connection, and only the machine knows of it then. True:
 * it has this message now, which was on its way since the group was transient.
 */
static inline __attribute__((always_inline)) bool
give_machine(struct session_host *h, struct publication *p,
             const struct router_group *g)
{
    if (!g->durable || p->qos == 0) {
        return false;
    }
    const struct command c = {
        .type = COMMAND_PASS,
        .pass = {.group = buf_bytes(&g->full),
                 .message = message_parts_of(publication_message(p))}};
    batch_add(h, 0, &c, BATCH_PASS, 0);
    return true;
}

/* One message to one member, picked over the cluster. */
static inline __attribute__((always_inline)) bool
give_one(struct session_host *h, struct publication *p,
         const struct router_group *g, const struct way *way)
{
    if (give_machine(h, p, g)) {
        return true;
    }
    if (g->limited) {
        mistake_note(MISTAKE_QOS0_UNLIMITED, buf_bytes(&g->full));
    }
    enum given result = GONE;
    uint64_t draw = router_pick_draws(g) ? rand_u64(&h->rand) : 0;
    struct router_choice choice = {
        .live = h->live, .draw = draw, .key = key_of(p, g, way->from)};
    /* A member that has just gone may still be picked: then the next is. */
    for (; choice.tries <= g->member_count && way->reach < THIS_NODE;
         choice.tries++) {
        const struct router_member *to = router_pick(h->router, g, &choice);
        if (to == NULL) {
            break;
        }
        if (give_substitute(h, p, g, to, *way)) {
            return true;
        }
        enum given given = give_to(h, p, g, to, way);
        if (given == GIVEN) {
            return true;
        }
        result = given == GONE ? result : given;
    }
    if (choice.tries > 0 || way->reach >= THIS_NODE) {
        result = give_any(h, p, g, way);
    }
    if (result == DENIED) {
        rights_count_denied();
    } else if (result == TOO_LARGE) {
        counter_add(COUNTER_DELIVERY_DROPPED, 1);
        counter_add(COUNTER_DELIVERY_DROPPED_TOO_LARGE, 1);
        discard_note(COUNTER_DELIVERY_DROPPED_TOO_LARGE, p->topic, 1);
    } else if (result == NO_ROOM) {
        counter_add(COUNTER_DELIVERY_DROPPED, 1);
        counter_add(COUNTER_DELIVERY_DROPPED_QOS0, 1);
        discard_note(COUNTER_DELIVERY_DROPPED_QOS0, buf_bytes(&g->full), 1);
    } else if (result == GONE) {
        count_nobody();
        if (g->declared && !g->sink) {
            counter_add(COUNTER_SHARED_QOS0_MISSED, 1);
            discard_note(COUNTER_SHARED_QOS0_MISSED, buf_bytes(&g->full), 1);
        }
    }
    return result == GIVEN;
}

bool shared_route(struct session_host *h, struct publication *p,
                  const struct router_match *match, struct session *from,
                  const uint32_t *slot)
{
    const struct way way = {.from = from, .slot = slot};
    bool found = false;
    for (size_t i = 0; i < match->count; i++) {
        const struct router_group *g = match->entries[i]->groups;
        for (; g != NULL; g = g->next) {
            found |= give_one(h, p, g, &way);
        }
    }
    return found;
}

/* ---- by group number, after the fact */

static void give_group(struct session_host *h, struct message *m,
                       uint64_t group, enum reach reach)
{
    if (delivery_expired(h, m)) {
        counter_add(COUNTER_DELIVERY_DROPPED, 1);
        counter_add(COUNTER_DELIVERY_DROPPED_EXPIRED, 1);
        return;
    }
    const struct router_group *g = router_group(h->router, group);
    if (g == NULL) {
        count_nobody();
        return;
    }
    struct publication p;
    publication_of(&p, h, m);
    const struct way way = {.reach = reach};
    give_one(h, &p, g, &way);
}

/* Ignores the members of this worker whose connections are ending. */
static bool has_members(const struct session_host *h, uint64_t group)
{
    const struct router_group *g = router_group(h->router, group);
    for (size_t i = 0; g != NULL && i < g->member_count; i++) {
        const struct router_member *m = &g->members[i];
        if (m->node != h->self_node ||
            EXCHANGE_CONN_WORKER(m->conn) != h->worker ||
            session_connected(h, m->conn, m->session) != NULL) {
            return true;
        }
    }
    return g != NULL && g->durable;
}

bool shared_pass_on(struct session_host *h, struct inflight_shared *sh)
{
    if (!has_members(h, sh->group)) {
        counter_add(COUNTER_SHARED_NO_MEMBER, 1);
        return false;
    }
    counter_add(COUNTER_SHARED_REDELIVERED, 1);
    give_group(h, sh->message, sh->group, ANYWHERE);
    return true;
}

bool shared_store(struct session_host *h, struct message *m, uint64_t group)
{
    const struct router_group *g = router_group(h->router, group);
    struct publication p;
    publication_of(&p, h, m);
    return g != NULL && !batch_full(h) && host_has_lease(h) &&
           give_machine(h, &p, g);
}

static bool is_session(const struct session *s, const struct router_member *m)
{
    return m->node == s->host->self_node && m->conn == s->conn;
}

bool shared_has_only_others(const struct session *s, uint64_t group)
{
    const struct router_group *g = router_group(s->host->router, group);
    for (size_t i = 0; g != NULL && i < g->member_count; i++) {
        if (is_session(s, &g->members[i])) {
            return false;
        }
    }
    return has_members(s->host, group);
}

static bool is_taker(const struct session *s, const struct router_member *m,
                     bool here)
{
    const struct session_host *h = s->host;
    if (!here) {
        return m->node != h->self_node && m->node != 0 && h->mesh != NULL &&
               (h->live & SESSION_NODE_BIT(m->node)) != 0;
    }
    return m->node == h->self_node && m->conn != s->conn &&
           (m->room == NULL ||
            !atomic_load_explicit(&m->room->busy, memory_order_relaxed));
}

size_t shared_takers(struct session *s, uint64_t group,
                     const struct router_member **out, size_t max)
{
    const struct router_group *g = router_group(s->host->router, group);
    if (g == NULL || g->durable || g->member_count == 0 ||
        (router_group_is_affine(g) && !(hashes(g) && is_hung(s)))) {
        return 0;
    }
    size_t start = rand_u64(&s->host->rand) % g->member_count;
    size_t count = 0;
    for (int round = 0; round < 2 && count == 0; round++) {
        for (size_t i = 0; i < g->member_count && count < max; i++) {
            const struct router_member *m =
                &g->members[(start + i) % g->member_count];
            if (is_taker(s, m, round == 0)) {
                out[count++] = m;
            }
        }
    }
    return count;
}

bool shared_pass_to(struct session_host *h, struct message *m, uint64_t group,
                    const struct router_member *to)
{
    struct publication p;
    publication_of(&p, h, m);
    const struct way way = {.reach = ANYWHERE};
    /* A link that is full must not collect messages that have a place here. */
    return !delivery_expired(h, m) &&
           retries_first(&host_state(h)->retries, to->node) == NULL &&
           give_to(h, &p, router_group(h->router, group), to, &way) == GIVEN;
}

/* Only this node knows that the windows of its members are full: what was meant
 * for one goes to another node, where it stays. */
static bool give_free(struct session_host *h, struct publication *p,
                      const struct router_group *g,
                      const struct router_member *to)
{
    if (router_group_is_affine(g)) {
        return give_substitute(h, p, g, to, (struct way){.reach = ANYWHERE});
    }
    if (!is_full(to) || h->mesh == NULL) {
        return false;
    }
    const struct way way = {.reach = DETOUR};
    const struct router_choice choice = {
        .live = h->live & ~SESSION_NODE_BIT(h->self_node),
        .draw = rand_u64(&h->rand)};
    const struct router_member *other = router_pick(h->router, g, &choice);
    return other != NULL && give_elsewhere(h, p, g, other, &way) == GIVEN;
}

/* `to`, of this node, was chosen by another worker or node; NULL: none is. A
 * place where it is no more was not the last one. */
static void give_chosen(struct session_host *h, struct message *m,
                        const struct router_group *g,
                        const struct router_member *to, enum reach reach)
{
    struct publication p;
    publication_of(&p, h, m);
    if (give_machine(h, &p, g) ||
        (to != NULL && reach == ANYWHERE && give_free(h, &p, g, to))) {
        return;
    }
    enum given given = GONE;
    if (to != NULL) {
        given = give_here(h, &p, g->id, to, reach);
    }
    if (given != GIVEN) {
        bool as_far = reach != DETOUR && (reach == ANYWHERE) == (given == GONE);
        give_group(h, m, g->id, as_far ? reach : ONCE_MORE);
    }
}

/* What another worker counted as coming is there, or has gone elsewhere. */
static void uncount(const struct router_group *g, uint64_t member)
{
    const struct router_member *m = router_member_get(g, member);
    if (m != NULL && m->room != NULL) {
        atomic_fetch_sub_explicit(&m->room->coming, 1, memory_order_relaxed);
    }
}

void shared_to_member(struct session_host *h, struct message *m, uint64_t group,
                      uint64_t member, bool from_node)
{
    const struct router_group *g = router_group(h->router, group);
    if (g == NULL) {
        count_nobody();
        return;
    }
    uint64_t id = member & ~SHARED_MARKS;
    enum reach reach = from_node ? THIS_NODE : HERE;
    if ((member & SHARED_LAST) == 0) {
        reach = ANYWHERE;
    } else if ((member & SHARED_DETOUR) != 0) {
        reach = DETOUR;
    }
    /* At the last place even a full member gets it: the one with room may be
     * the one that has refused it. */
    const struct router_member *to =
        reach >= THIS_NODE ? router_member_get(g, id) : NULL;
    if (to == NULL || to->node != h->self_node) {
        to = from_node ? router_member_arrived(h->router, g, id)
                       : router_member_here(h->router, g, id);
    }
    give_chosen(h, m, g, to, reach);
    if ((member & SHARED_COMING) != 0) {
        uncount(g, id);
    }
}

void shared_lost(struct session_host *h, struct message *m, uint64_t group,
                 uint64_t member, bool sent)
{
    const struct router_group *g = router_group(h->router, group);
    const struct router_member *to =
        g == NULL ? NULL : router_member_get(g, member & ~SHARED_MARKS);
    uint8_t qos = to != NULL && to->qos < m->qos ? to->qos : m->qos;
    if (sent && qos != 1) {
        /* At most once, or begun perhaps [MQTT-4.8.2-5]. */
        counter_add(COUNTER_DELIVERY_DROPPED, 1);
        counter_add(COUNTER_DELIVERY_DROPPED_NODE_LOST, 1);
        discard_note(COUNTER_DELIVERY_DROPPED_NODE_LOST, message_topic(m), 1);
        return;
    }
    counter_add(COUNTER_SHARED_REDELIVERED, 1);
    give_group(h, m, group, ANYWHERE);
}

void shared_deny(struct session *s, const struct inflight_shared *sh)
{
    if (sh->entry == 0) {
        give_group(s->host, sh->message, sh->group, ONCE_MORE);
    } else {
        rights_count_denied();
        returns_refuse_member(s, sh->group, sh->entry);
        job_report_refused(s);
    }
}

void shared_deliver(struct session *s, struct exchange_delivery *x)
{
    struct publication p;
    publication_of(&p, s->host, x->message);
    struct shared_target m = {.group = x->group,
                              .entry = x->seq,
                              .subscription_id = x->subscription_id,
                              .qos = x->qos,
                              .retain_as_published = x->retain_as_published};
    enum given given = give(s, &p, &m);
    if (given == TOO_LARGE && x->seq != 0) {
        returns_refuse_member(s, x->group, x->seq);
    } else if (given != GIVEN) {
        const struct inflight_shared sh = {
            .message = x->message, .group = x->group, .entry = x->seq};
        shared_deny(s, &sh);
    }
}

/* ---- frames to members elsewhere */

void publish_to_member(struct session_host *h, struct message *m,
                       const struct router_group *g,
                       const struct router_member *to, uint64_t after,
                       uint64_t ticket)
{
    struct host_state *st = host_state(h);
    if (!retries_precede(&st->retries, to->node, m) &&
        mesh_send(h->mesh, SESSION_NODE_BIT(to->node), m, g->id, to->id, after,
                  ticket)) {
        return;
    }
    retries_add(&st->retries, &(struct mesh_retry){.message = m,
                                                   .node = to->node,
                                                   .group = g->id,
                                                   .member = to->id,
                                                   .after = after,
                                                   .ticket = ticket});
}

static void retry_link(struct session_host *h, uint64_t node)
{
    struct retries *retries = &host_state(h)->retries;
    const struct mesh_retry *r;
    while ((r = retries_first(retries, node)) != NULL) {
        if (!mesh_send(h->mesh, SESSION_NODE_BIT(r->node), r->message, r->group,
                       r->member, r->after, r->ticket)) {
            return;
        }
        struct mesh_retry sent = retries_take_first(retries, node);
        if ((h->live & SESSION_NODE_BIT(sent.node)) == 0) {
            shared_lost(h, sent.message, sent.group, sent.member, false);
        }
        message_unref(sent.message);
    }
}

void publish_retry(struct session_host *h)
{
    uint64_t nodes = host_state(h)->retries.nodes;
    for (; nodes != 0; nodes &= nodes - 1) {
        retry_link(h, (uint64_t)__builtin_ctzll(nodes));
    }
}
