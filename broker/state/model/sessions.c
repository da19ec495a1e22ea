#include "broker/state/model/sessions.h"

#include "base/counter.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/jobs.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/session_mark.h"
#include "broker/state/model/session_row.h"
#include "broker/state/model/session_users.h"

#include <assert.h>
#include <string.h>

/* A row's flags are full, so this one shares the byte of the MQTT version. Only
 * machine level 3 sets it. */
#define VERSION_ANNOUNCED 0x80u
/* Likewise, from feature level 4 on. */
#define VERSION_LOST_STREAM 0x40U
/* Likewise, from CHECKED_SESSIONS_LEVEL on. */
#define VERSION_NAME_CHECKED 0x20U

void sessions_init(struct sessions *ss)
{
    *ss = (struct sessions){0};
    list_init(&ss->all);
    ss->last_logged = ss->mark.last = &ss->all;
}

struct bytes session_text(const struct session *s, enum session_text which)
{
    size_t at = 0;
    for (unsigned i = 0; i < (unsigned)which; i++) {
        at += s->text_len[i];
    }
    return bytes_of(s->text + at, s->text_len[which]);
}

static bool name_match(const struct hashmap_node *node, const void *key)
{
    const struct session *s = container_of(node, const struct session, name);
    return bytes_equal(session_text(s, SESSION_CLIENT_ID),
                       *(const struct bytes *)key);
}

struct session *session_by_id(const struct machine *m, uint64_t id)
{
    return u64map_get(&m->sessions.by_id, id);
}

struct session *session_by_name(const struct machine *m, struct bytes name)
{
    struct hashmap_node *node = hashmap_get(
        &m->sessions.by_name, hash_bytes(name.p, name.len), name_match, &name);
    return node == NULL ? NULL : container_of(node, struct session, name);
}

static void name_add(struct machine *m, struct session *s)
{
    struct bytes id = session_text(s, SESSION_CLIENT_ID);
    s->named = true;
    m->sessions.volatile_named += session_volatile(s);
    hashmap_add(&m->sessions.by_name, &s->name, hash_bytes(id.p, id.len));
}

static void name_remove(struct machine *m, struct session *s)
{
    if (s->named) {
        hashmap_remove(&m->sessions.by_name, &s->name);
        m->sessions.volatile_named -= session_volatile(s);
        s->named = false;
    }
}

bool sessions_full(const struct machine *m, bool all)
{
    uint64_t max = m->limits.clients_max;
    uint64_t named = m->sessions.by_name.count;
    return max != 0 &&
           (all ? named : named - m->sessions.volatile_named) >= max;
}

/* ---- tests */

bool session_volatile(const struct session *s)
{
    return s->row.volatile_row;
}

bool session_online(const struct machine *m, const struct session *s)
{
    return s->node != 0 && machine_is_live(m, s->node, s->incarnation);
}

bool session_served(const struct machine *m, const struct session *s)
{
    return s->pending == NULL && session_online(m, s) &&
           !machine_clock_holds_session(&m->clock, s->row.key);
}

bool session_owned_by(const struct machine *m, const struct session *s,
                      const struct machine_owner *owner)
{
    return s != NULL && s->node == owner->node && s->conn == owner->conn &&
           s->incarnation == owner->incarnation && session_online(m, s);
}

/* ---- life */

static void durable_create(struct machine *m, struct session *s)
{
    struct durable *d = mem_zalloc(1, sizeof *d);
    d->session = s;
    queue_init(&d->queue);
    list_init(&d->subscriptions);
    list_init(&d->replays);
    s->durable = d;
    m->sessions.durable++;
}

static void all_add(struct sessions *ss, struct session *s)
{
    if ((s->row.key & MACHINE_VOLATILE_BIT) != 0) {
        list_push_back(&ss->all, &s->all);
        return;
    }
    list_insert_between(ss->last_logged, ss->last_logged->next, &s->all);
    ss->last_logged = &s->all;
    session_mark_note_added(ss, s);
}

static void all_remove(struct sessions *ss, struct session *s)
{
    if (ss->last_logged == &s->all) {
        ss->last_logged = s->all.prev;
    }
    session_mark_note_removed(ss, s);
    list_remove(&s->all);
}

/* One allocation for all texts, which may lie in the old one. */
static void texts_set(struct session *s, const struct bytes *texts)
{
    uint8_t *old = s->text;
    size_t len = 0;
    for (unsigned i = 0; i < SESSION_TEXTS; i++) {
        len += texts[i].len;
    }
    uint8_t *at = mem_alloc(len);
    s->text = at;
    for (unsigned i = 0; i < SESSION_TEXTS; i++) {
        assert(texts[i].len <= UINT32_MAX);
        s->text_len[i] = (uint32_t)texts[i].len;
        if (texts[i].len > 0) {
            memcpy(at, texts[i].p, texts[i].len);
        }
        at += texts[i].len;
    }
    mem_free(old);
}

static struct session *session_new(struct machine *m, uint64_t id, bool durable)
{
    struct session *s = mem_zalloc(1, sizeof *s);
    list_init(&s->all);
    list_init(&s->node_link);
    list_init(&s->memberships);
    if (durable) {
        durable_create(m, s);
    }
    void *old = u64map_put(&m->sessions.by_id, id, s);
    assert(old == NULL);
    m->sessions.count++;
    return s;
}

struct session *session_register(struct machine *m, uint64_t id, bool durable,
                                 struct bytes client_id)
{
    struct session *s = session_new(m, id, durable);
    if (m->volatile_apply) {
        rows_add_volatile(m->rows, &s->row, ROW_SESSION, id);
    } else {
        rows_add(m->rows, &s->row, ROW_SESSION, id);
    }
    all_add(&m->sessions, s);
    s->created_ms = m->at.stamp_ms;
    s->receive_max = UINT16_MAX;
    texts_set(s,
              (struct bytes[SESSION_TEXTS]){[SESSION_CLIENT_ID] = client_id});
    session_users_add(&m->sessions, s);
    if (client_id.len > 0) {
        name_add(m, s);
    }
    return s;
}

void session_set(struct machine *m, struct session *s,
                 const struct command_open *o)
{
    session_touch(m, s);
    struct bytes texts[] = {[SESSION_CLIENT_ID] =
                                session_text(s, SESSION_CLIENT_ID),
                            [SESSION_USERNAME] = o->username,
                            [SESSION_PEER] = o->peer,
                            [SESSION_LISTENER] = o->listener};
    session_users_rename(&m->sessions, s, o->username);
    texts_set(s, texts);
    s->clean_start = o->clean_start;
    s->external_login = o->external_login && machine_level(m) >= OWNERS_LEVEL;
    s->name_checked =
        o->name_checked && machine_level(m) >= CHECKED_SESSIONS_LEVEL;
    s->expiry_s = o->expiry_s;
    uint32_t window = o->receive_max < 1 ? 1 : o->receive_max;
    s->receive_max = window > UINT16_MAX ? UINT16_MAX : window;
    s->queue_max = o->queue_max;
    s->queue_bytes_max = o->queue_bytes_max;
    s->version = o->version & (uint8_t)~VERSION_ANNOUNCED;
    s->keep_alive = o->keep_alive;
    s->port = o->port;
    machine_recharge(m, s);
}

void session_attach(struct machine *m, struct session *s,
                    const struct machine_owner *owner)
{
    assert(s->node == 0 && owner->node != 0 && owner->node < MACHINE_NODES);
    session_touch(m, s);
    session_unschedule(m, s);
    s->node = (uint8_t)owner->node;
    s->incarnation = owner->incarnation;
    s->conn = owner->conn;
    s->connected_ms = machine_date(m); /* it names the connection in events */
    s->disconnected_ms = 0;
    if (!session_volatile(s)) {
        rows_touch(m->rows, &m->row);
        s->attached = ++m->last_attach;
    }
    list_push_back(&m->nodes[s->node].sessions, &s->node_link);
    m->sessions.online++;
}

void session_detach(struct machine *m, struct session *s)
{
    assert(s->node != 0);
    session_touch(m, s);
    session_unschedule(m, s);
    groups_connection_ends(m->groups, &s->memberships,
                           s->excused || !session_online(m, s));
    bool may_claim = !s->gives_up_jobs;
    s->gives_up_jobs = false;
    s->excused = false;
    s->announced = false;
    if (s->durable != NULL) {
        queue_return(m, s, 0); /* unless CLOSED has said what was not sent */
    }
    list_remove(&s->node_link);
    m->sessions.online--;
    s->node = 0;
    s->incarnation = 0;
    s->conn = 0;
    s->disconnected_ms = m->at.stamp_ms;
    if (s->durable != NULL) {
        backlog_note_idle(m, s);
    }
    memberships_disconnect(m, s, may_claim);
}

void session_schedule(struct machine *m, struct session *s)
{
    struct durable *d = s->durable;
    session_unschedule(m, s);
    uint64_t due = d->end_ms;
    if (d->will_due_ms != 0 && d->will_due_ms < due) {
        due = d->will_due_ms;
    }
    if (due != MACHINE_NEVER) {
        wheel_add(m->timers, &d->timer, due, s->row.key);
        d->wheel = SESSION_IN_TIMERS;
    }
}

static struct wheel *wheel_of(struct machine *m, enum session_wheel which)
{
    switch (which) {
    case SESSION_IN_TIMERS:
        return m->timers;
    case SESSION_IN_READY:
        return m->ready;
    case SESSION_IN_GARBAGE:
        return m->garbage;
    case SESSION_IN_NONE:
        break;
    }
    return NULL;
}

void session_unschedule(struct machine *m, struct session *s)
{
    struct durable *d = s->durable;
    if (d != NULL && d->wheel != SESSION_IN_NONE) {
        wheel_remove(wheel_of(m, d->wheel), &d->timer);
        d->wheel = SESSION_IN_NONE;
    }
}

void session_review(struct machine *m, struct session *s)
{
    struct durable *d = s->durable;
    if (d == NULL || s->node == 0) {
        return;
    }
    bool ready =
        queue_stalled(m, s) || (!list_empty(&d->replays) &&
                                queue_takes_any(m, s) && session_served(m, s));
    if (ready == (d->wheel == SESSION_IN_READY)) {
        return;
    }
    session_unschedule(m, s);
    if (ready) {
        wheel_add(m->ready, &d->timer, s->row.key, 0);
        d->wheel = SESSION_IN_READY;
    }
}

void session_touch(struct machine *m, struct session *s)
{
    rows_touch(m->rows, &s->row);
}

void session_promote(struct machine *m, struct session *s)
{
    m->sessions.volatile_named -= s->named;
    rows_persist(m->rows, &s->row);
    rows_touch(m->rows, &m->row);
    s->attached = ++m->last_attach;
    list_remove(&s->node_link);
    list_push_back(&m->nodes[s->node].sessions, &s->node_link);
}

void pending_free(struct session *s)
{
    if (s->pending != NULL) {
        buf_close(&s->pending->command);
        mem_free(s->pending);
        s->pending = NULL;
    }
}

/* ---- the end */

static void session_free(struct machine *m, struct session *s)
{
    session_charge_set(m->quotas->holdings, &s->charge,
                       (struct session_charge){0});
    pending_free(s);
    if (s->durable != NULL) {
        mem_free(s->durable->received);
        mem_free(s->durable);
        m->sessions.durable--;
    }
    (void)u64map_remove(&m->sessions.by_id, s->row.key);
    m->sessions.count--;
    mem_free(s->text);
    mem_free(s);
}

bool session_sweep(struct machine *m, struct session *s, size_t max,
                   size_t *done)
{
    struct durable *d = s->durable;
    size_t n = 0;
    if (d != NULL) {
        uint64_t on_disk =
            queue_waiting(&d->queue) - d->queue.waiting + held_count(&d->queue);
        held_topics_discard(&d->queue);
        if (d->queue.lane != NULL) {
            lane_orphan(d->queue.lane);
        }
        n = queue_drop(m, s, max);
        machine_discarded(m, session_text(s, SESSION_CLIENT_ID),
                          COUNTER_DELIVERY_DROPPED_SESSION, n + on_disk);
        while (n < max && !list_empty(&d->subscriptions)) {
            subscription_remove(m, container_of(d->subscriptions.next,
                                                struct subscription, link));
            n++;
        }
        *done += n;
        if (queue_count(&d->queue) > 0 || !list_empty(&d->subscriptions)) {
            return false;
        }
    }
    rows_remove(m->rows, &s->row); /* a checkpoint takes it as it is */
    if (d != NULL) {
        queue_close(m, &d->queue);
    }
    all_remove(&m->sessions, s);
    session_free(m, s);
    return true;
}

struct machine_client session_as_client(const struct session *s)
{
    return (struct machine_client){
        .client_id = session_text(s, SESSION_CLIENT_ID),
        .username = session_text(s, SESSION_USERNAME),
        .peer = session_text(s, SESSION_PEER),
        .listener = session_text(s, SESSION_LISTENER)};
}

static void tell_end(struct machine *m, const struct session *s)
{
    if (m->opt.events->session_ended != NULL) {
        const struct machine_client who = session_as_client(s);
        m->opt.events->session_ended(m->opt.ctx, &who);
    }
}

void session_remove(struct machine *m, struct session *s)
{
    assert(s->node == 0 && !s->ended && s->will == NULL);
    machine_counted(m, COUNTER_SESSION_TERMINATED);
    tell_end(m, s);
    session_unschedule(m, s);
    session_touch(m, s);
    name_remove(m, s);
    session_users_remove(&m->sessions, s);
    session_mark_note_change(&m->sessions, s,
                             -(int64_t)session_count_subscriptions(s));
    s->ended = true;
    uint64_t id = s->row.key;
    pending_free(s);
    memberships_end(m, s);
    size_t done = 0;
    bool swept = session_sweep(m, s, m->sweep_budget, &done);
    m->sweep_budget -= done < m->sweep_budget ? done : m->sweep_budget;
    if (!swept) {
        wheel_add(m->garbage, &s->durable->timer, id, 0);
        s->durable->wheel = SESSION_IN_GARBAGE;
    }
}

void sessions_close(struct machine *m)
{
    while (!list_empty(&m->sessions.all)) {
        struct session *s =
            container_of(m->sessions.all.next, struct session, all);
        list_remove(&s->all);
        struct durable *d = s->durable;
        if (d != NULL) {
            queue_close(m, &d->queue);
            subscriptions_close(s);
        }
        session_free(m, s);
    }
    u64map_close(&m->sessions.by_id);
    hashmap_close(&m->sessions.by_name);
    pairs_close(&m->sessions.by_user);
}

/* ---- inbound QoS 2 */

/* Where the id stands or belongs. */
static size_t received_at(const struct durable *d, uint16_t id)
{
    size_t low = 0;
    size_t high = d->received_count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (d->received[mid] < id) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

bool session_received(const struct session *s, uint16_t id)
{
    const struct durable *d = s->durable;
    size_t at = received_at(d, id);
    return at < d->received_count && d->received[at] == id;
}

void session_received_add(struct machine *m, struct session *s, uint16_t id)
{
    struct durable *d = s->durable;
    session_touch(m, s);
    size_t at = received_at(d, id);
    if (d->received_count == d->received_cap) {
        d->received = mem_grow(d->received, &d->received_cap,
                               d->received_count + 1, sizeof *d->received);
    }
    memmove(d->received + at + 1, d->received + at,
            (d->received_count - at) * sizeof *d->received);
    d->received[at] = id;
    d->received_count++;
}

bool session_received_remove(struct machine *m, struct session *s, uint16_t id)
{
    struct durable *d = s->durable;
    size_t at = received_at(d, id);
    if (at == d->received_count || d->received[at] != id) {
        return false;
    }
    session_touch(m, s);
    d->received_count--;
    memmove(d->received + at, d->received + at + 1,
            (d->received_count - at) * sizeof *d->received);
    return true;
}

/* ---- rows */

enum {
    SESSION_DURABLE = 1u << 0,
    SESSION_CLEAN = 1u << 1,
    SESSION_ENDED = 1u << 2,
    SESSION_ATTACHED = 1u << 3,
    SESSION_WILL = 1u << 4,
    SESSION_PENDING = 1u << 5,
    SESSION_NAMED = 1u << 6,
    SESSION_EXTERNAL_LOGIN = 1u << 7,
};

static void durable_put(struct buf *out, const struct durable *d)
{
    buf_add_uvarint(out, d->queue.next);
    buf_add_uvarint(out, d->queue.handed);
    buf_add_uvarint(out, d->queue.sent);
    buf_add_uvarint(out, d->queue.dropped);
    buf_add_uvarint(out, d->end_ms);
    buf_add_uvarint(out, d->will_due_ms);
    buf_add_uvarint(out, d->received_count);
    uint32_t last = 0;
    for (size_t i = 0; i < d->received_count; i++) {
        buf_add_uvarint(out, d->received[i] - last);
        last = d->received[i];
    }
    if (d->queue.pace_serial != 0) {
        buf_add_uvarint(out, d->queue.pace_serial);
        buf_add_uvarint(out, d->queue.allowance);
    }
}

static void pending_put(struct buf *out, const struct pending_open *p)
{
    buf_add_uvarint(out, p->node);
    buf_add_uvarint(out, p->incarnation);
    buf_add_uvarint(out, p->conn);
    buf_add_uvarint(out, p->session_id);
    buf_add_uvarint(out, p->will_id);
    buf_add_blob(out, buf_bytes(&p->command));
}

static unsigned row_flags(const struct session *s)
{
    unsigned flags = s->durable != NULL ? SESSION_DURABLE : 0;
    flags |= s->clean_start ? SESSION_CLEAN : 0;
    flags |= s->ended ? SESSION_ENDED : 0;
    flags |= s->node != 0 ? SESSION_ATTACHED : 0;
    flags |= s->will != NULL ? SESSION_WILL : 0;
    flags |= s->pending != NULL ? SESSION_PENDING : 0;
    flags |= s->named ? SESSION_NAMED : 0;
    flags |= s->external_login ? SESSION_EXTERNAL_LOGIN : 0;
    return flags;
}

void session_row_encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct session *s = container_of(row, const struct session, row);
    buf_add_u8(out, (uint8_t)row_flags(s));
    buf_add_u8(out, s->version | (s->announced ? VERSION_ANNOUNCED : 0) |
                        (s->lost_stream ? VERSION_LOST_STREAM : 0) |
                        (s->name_checked ? VERSION_NAME_CHECKED : 0));
    for (unsigned i = 0; i < SESSION_TEXTS; i++) {
        buf_add_blob(out, session_text(s, (enum session_text)i));
    }
    buf_add_uvarint(out, s->attached);
    buf_add_uvarint(out, s->created_ms);
    buf_add_uvarint(out, s->connected_ms);
    buf_add_uvarint(out, s->disconnected_ms);
    buf_add_uvarint(out, s->expiry_s);
    buf_add_uvarint(out, s->receive_max);
    buf_add_uvarint(out, s->queue_max);
    buf_add_uvarint(out, s->queue_bytes_max);
    buf_add_uvarint(out, s->keep_alive);
    buf_add_uvarint(out, s->port);
    if (s->node != 0) {
        buf_add_uvarint(out, s->node);
        buf_add_uvarint(out, s->incarnation);
        buf_add_uvarint(out, s->conn);
    }
    if (s->will != NULL) {
        buf_add_uvarint(out, s->will->row.key);
        buf_add_uvarint(out, s->will_delay_s);
        buf_add_uvarint(out, s->will_expiry_s);
    }
    if (s->pending != NULL) {
        pending_put(out, s->pending);
    }
    if (s->durable != NULL) {
        durable_put(out, s->durable);
    }
}

static void durable_take(struct reader *r, struct durable *d)
{
    d->queue.next = reader_uvarint(r);
    d->queue.first = d->queue.next;
    d->queue.handed = reader_uvarint(r);
    d->queue.sent = reader_uvarint(r);
    d->queue.dropped = reader_uvarint(r);
    d->end_ms = reader_uvarint(r);
    d->will_due_ms = reader_uvarint(r);
    uint64_t count = reader_uvarint(r);
    if (count > UINT16_MAX) {
        r->failed = true;
        return;
    }
    d->received = mem_grow(NULL, &d->received_cap, (size_t)count + 1,
                           sizeof *d->received);
    uint64_t id = 0;
    for (uint64_t i = 0; i < count; i++) {
        id += reader_uvarint(r);
        if (id > UINT16_MAX) {
            r->failed = true;
            return;
        }
        d->received[d->received_count] = (uint16_t)id;
        d->received_count += PLANTED(forget_received_ids) ? 0 : 1;
    }
    if (reader_left(r) > 0) {
        d->queue.pace_serial = reader_uvarint(r);
        d->queue.allowance = (uint32_t)reader_uvarint(r);
        r->failed |= d->queue.pace_serial == 0;
    }
}

static void pending_take(struct reader *r, struct session *s)
{
    struct pending_open *p = mem_zalloc(1, sizeof *p);
    p->node = reader_uvarint(r);
    p->incarnation = reader_uvarint(r);
    p->conn = reader_uvarint(r);
    p->session_id = reader_uvarint(r);
    p->will_id = reader_uvarint(r);
    struct bytes command = reader_blob(r);
    buf_add(&p->command, command.p, command.len);
    s->pending = p;
    struct reader open = reader_of(command);
    struct command c;
    r->failed = r->failed || p->node >= MACHINE_NODES ||
                command_next(&open, &c) != 1 || c.type != COMMAND_OPEN;
}

static void texts_take(struct reader *r, struct session *s)
{
    struct bytes texts[SESSION_TEXTS];
    for (unsigned i = 0; i < SESSION_TEXTS; i++) {
        texts[i] = reader_blob(r);
    }
    texts_set(s, texts);
}

static void numbers_take(struct reader *r, struct session *s)
{
    s->attached = reader_uvarint(r);
    s->created_ms = reader_uvarint(r);
    s->connected_ms = reader_uvarint(r);
    s->disconnected_ms = reader_uvarint(r);
    s->expiry_s = (uint32_t)reader_uvarint(r);
    s->receive_max = (uint32_t)reader_uvarint(r);
    s->queue_max = (uint32_t)reader_uvarint(r);
    s->queue_bytes_max = reader_uvarint(r);
    s->keep_alive = (uint16_t)reader_uvarint(r);
    s->port = (uint16_t)reader_uvarint(r);
}

static void will_take(struct machine *m, struct reader *r, struct session *s)
{
    struct body *body = bodies_resolve(m->bodies, reader_uvarint(r));
    s->will_delay_s = (uint32_t)reader_uvarint(r);
    s->will_expiry_s = (uint32_t)reader_uvarint(r);
    if (body == NULL) {
        r->failed = true;
        return;
    }
    s->will = body_ref(body);
}

static void owner_take(struct reader *r, struct session *s)
{
    uint64_t node = reader_uvarint(r);
    s->incarnation = reader_uvarint(r);
    s->conn = reader_uvarint(r);
    r->failed = r->failed || node == 0 || node >= MACHINE_NODES;
    s->node = (uint8_t)node;
}

struct session_links session_row_peek(struct bytes row)
{
    struct reader r = reader_of(row);
    struct session s = {0};
    unsigned flags = reader_u8(&r);
    s.version = reader_u8(&r);
    for (unsigned i = 0; i < SESSION_TEXTS; i++) {
        (void)reader_blob(&r);
    }
    numbers_take(&r, &s);
    if ((flags & SESSION_ATTACHED) != 0) {
        owner_take(&r, &s);
    }
    uint64_t will = (flags & SESSION_WILL) != 0 ? reader_uvarint(&r) : 0;
    return (struct session_links){s.attached, will};
}

void session_substitute_row(struct buf *out, struct bytes client_id,
                            uint64_t entries)
{
    struct durable d = {.queue.next = entries + 1, .end_ms = MACHINE_NEVER};
    struct session s = {.durable = &d,
                        .named = true,
                        .version = 5,
                        .expiry_s = MACHINE_EXPIRY_NEVER,
                        .receive_max = 1};
    texts_set(&s, (struct bytes[SESSION_TEXTS]){client_id});
    session_row_encode(NULL, &s.row, out);
    mem_free(s.text);
}

/* What follows from a loaded row; the list of the node's sessions is made when
 * all are there (machine_load). */
static int session_link(struct machine *m, struct session *s, unsigned flags)
{
    if ((flags & SESSION_NAMED) != 0) {
        if (session_by_name(m, session_text(s, SESSION_CLIENT_ID)) != NULL) {
            return ERR_CORRUPT;
        }
        name_add(m, s);
    }
    session_users_add(&m->sessions, s);
    if (s->node != 0) {
        m->sessions.online++;
    } else if (s->durable == NULL) {
        return ERR_CORRUPT; /* a transient one is always attached */
    } else if (s->ended) {
        wheel_add(m->garbage, &s->durable->timer, s->row.key, 0);
        s->durable->wheel = SESSION_IN_GARBAGE;
    } else {
        session_schedule(m, s);
    }
    return 0;
}

int session_load(struct machine *m, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    unsigned flags = reader_u8(&r);
    if (session_by_id(m, id) != NULL) {
        return ERR_CORRUPT;
    }
    struct session *s = session_new(m, id, (flags & SESSION_DURABLE) != 0);
    rows_adopt(m->rows, &s->row, ROW_SESSION, id);
    all_add(&m->sessions, s);
    s->clean_start = (flags & SESSION_CLEAN) != 0;
    s->ended = (flags & SESSION_ENDED) != 0;
    s->external_login = (flags & SESSION_EXTERNAL_LOGIN) != 0;
    s->version = reader_u8(&r);
    s->announced = (s->version & VERSION_ANNOUNCED) != 0;
    s->lost_stream = (s->version & VERSION_LOST_STREAM) != 0;
    s->name_checked = (s->version & VERSION_NAME_CHECKED) != 0;
    s->version &= (uint8_t)~(VERSION_ANNOUNCED | VERSION_LOST_STREAM |
                             VERSION_NAME_CHECKED);
    texts_take(&r, s);
    numbers_take(&r, s);
    if ((flags & SESSION_ATTACHED) != 0) {
        owner_take(&r, s);
    }
    if ((flags & SESSION_WILL) != 0) {
        will_take(m, &r, s);
    }
    if ((flags & SESSION_PENDING) != 0) {
        pending_take(&r, s);
    }
    if (s->durable != NULL) {
        durable_take(&r, s->durable);
    }
    return reader_done(&r) ? session_link(m, s, flags) : ERR_CORRUPT;
}
