#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/store/row_list.h"
#include "broker/state/ground/groups/stream_marks.h"
#include "broker/state/ground/groups/substitute.h"

/* ---- rows */

#define MEMBER_DURABLE 0x01u
#define MEMBER_RAP     0x02u
#define MEMBER_HELD    0x04u
#define MEMBER_SLOW    0x10u /* it has slow_start_ms; from level 5 on */
#define MEMBER_NAMED   0x20u /* it has client_id; from level 7 on */
#define MEMBER_EXEMPT  0x40u /* from level 10 on */
#define MEMBER_SUSPECT 0x80u /* it has the fields of suspects.c; likewise */
/* With an entry's state: at which QoS its member got it, and whether that
 * member is not stored. */
#define ENTRY_STATE_MASK   0x07u
#define ENTRY_HANDED_SHIFT 4u
#define ENTRY_OFFERED      0x40u
#define ENTRY_VOLATILE     0x80u
/* With its node, from level 10 on. */
#define ENTRY_MARKED 0x80u
/* With a session behind it: it has refused the entry. */
#define ENTRY_REFUSED (UINT64_C(1) << 62)
/* Level 2 adds values only where the loader of level 1 accepts them, so that it
 * gets far enough to report the level. This one goes with a member's
 * changed_ms.
 */
#define MEMBER_PROBE_DUE (UINT64_C(1) << 62)
/* In the list of a group's rotors, this stands for group.left_ms. */
#define ROTOR_LEFT_MS 0u
/* These stand for the members of group.gate, from level 3 on. */
#define ROTOR_GATE_SLOT    65u
#define ROTOR_GATE_WAKE    66u
#define ROTOR_GATE_RELEASE 67u

/* A row has the values of level 3 only while one of them is not 0. So the rows
 * of lower levels stay as they are when the level rises. */
#define GROUP_TAG_REFUSALS 64u  /* in the list of rotors */
#define GROUP_TAG_POSITION 68u  /* the same: group.stream.at */
#define GROUP_TAG_KEEPS    72u  /* the same: group.keeps_backlog; level 4 */
#define GROUP_TAG_MARKS    76u  /* the same: group.stream.marks; level 4 */
#define GROUP_TAG_LAST_KEY 80u  /* the same, from level 4 on */
#define GROUP_TAG_JOBS     96u  /* the same: group.is_job_queue; level 4 */
#define GROUP_TAG_CREATOR  100u /* the same: group.charge.creator */
#define GROUP_TAG_TENANTS  104u /* the same: group.charge.has_other_tenant */
#define GROUP_TAG_LIFE     112u /* the same: group.life; level 5 */
#define GROUP_TAG_ALONE    116u /* the same: group.charge.standalone; level 5 */
#define GROUP_TAG_JOINED   132u /* group.charge.keeps_tenant; level 6 */
#define GROUP_TAG_CONSUMER 136u /* group.charge.consumer; level 6 */
#define GROUP_TAG_CRASHES  140u /* group.is_in_crash_loop; level 9 */
#define MEMBER_LEVEL_3     0x08u
#define ENTRY_LEVEL_3      0x08u /* with its state */
enum {
    JOBS_END_MASK = 0x03,
    JOBS_STALLED = 0x04,
    JOBS_HAS_RESERVED = 0x08,
    JOBS_RECALLED = 0x10,
    JOBS_LEAVING = 0x20,
    JOBS_HAS_LAST_KEY = 0x40, /* from level 4 on */
    JOBS_HAS_OPTIONS = 0x80,  /* the same */

    JOB_LOSSES_MASK = 0x03,
    JOB_PARKED = 0x04,
    JOB_ANSWERED = 0x08,    /* from level 4 on */
    JOB_HAS_ERROR = 0x10,   /* the same */
    JOB_HAS_STRIKES = 0x20, /* from level 9 on */
    JOB_LOST_ALONE = 0x40,  /* only with that */
    JOB_OVERDUE = 0x80,     /* from level 10 on */
};

static unsigned member_job_flags(const struct group_member *m)
{
    return m->end | (m->pace.stalled ? JOBS_STALLED : 0u) |
           (m->has_reserved ? JOBS_HAS_RESERVED : 0u) |
           (m->recalled ? JOBS_RECALLED : 0u) |
           (m->leaving ? JOBS_LEAVING : 0u) |
           (job_options_are_set(m->jobs) ? JOBS_HAS_OPTIONS : 0u) |
           (m->last_key != 0 ? JOBS_HAS_LAST_KEY : 0u);
}

static bool member_has_level_3(const struct group_member *m)
{
    return member_job_flags(m) != 0 || m->pace.serial != 0 ||
           m->last_number != 0 || m->returns != 0 || m->refusal_generation != 0;
}

static void member_put_level_3(const struct group_member *m, struct buf *out)
{
    buf_add_u8(out, (uint8_t)member_job_flags(m));
    buf_add_uvarint(out, m->pace.serial);
    buf_add_uvarint(out, m->pace.window);
    buf_add_uvarint(out, m->pace.limit);
    buf_add_uvarint(out, m->pace.allowance);
    buf_add_uvarint(out, m->last_number);
    buf_add_uvarint(out, m->resent_upto);
    buf_add_uvarint(out, m->lost_upto);
    buf_add_uvarint(out, m->unsubscribed_ms);
    buf_add_uvarint(out, m->returns);
    buf_add_uvarint(out, m->refusal_generation);
    if (m->last_key != 0) {
        buf_add_u64(out, m->last_key);
    }
    if (job_options_are_set(m->jobs)) {
        job_options_encode(out, m->jobs);
    }
    if (m->jobs.claim != 0) {
        buf_add_u8(out, m->claims);
    }
}

static uint32_t read_u32(struct reader *r)
{
    uint64_t value = reader_uvarint(r);
    r->failed |= value > UINT32_MAX;
    return (uint32_t)value;
}

static void member_take_level_3(struct reader *r, struct group_member *m)
{
    unsigned flags = reader_u8(r);
    m->end = flags & JOBS_END_MASK;
    m->pace.stalled = (flags & JOBS_STALLED) != 0;
    m->has_reserved = (flags & JOBS_HAS_RESERVED) != 0;
    m->recalled = (flags & JOBS_RECALLED) != 0;
    m->leaving = (flags & JOBS_LEAVING) != 0;
    m->pace.serial = reader_uvarint(r);
    m->pace.window = read_u32(r);
    m->pace.limit = read_u32(r);
    m->pace.allowance = read_u32(r);
    m->last_number = reader_uvarint(r);
    m->resent_upto = reader_uvarint(r);
    m->lost_upto = reader_uvarint(r);
    m->unsubscribed_ms = reader_uvarint(r);
    m->returns = read_u32(r);
    m->refusal_generation = read_u32(r);
    m->last_key = (flags & JOBS_HAS_LAST_KEY) != 0 ? reader_u64(r) : 0;
    if ((flags & JOBS_HAS_OPTIONS) != 0) {
        m->jobs = job_options_decode(r);
    }
    m->claims = m->jobs.claim != 0 ? reader_u8(r) : 0;
}

static uint32_t entry_generation(const struct group_entry *e)
{
    return e->refused == NULL ? 0 : e->refused->generation;
}

static bool entry_has_level_3(const struct group_entry *e)
{
    return e->losses != 0 || e->parked || e->answered || e->overdue ||
           e->number != 0 ||
           e->due_ms != 0 || entry_generation(e) != 0 || e->error != NULL ||
           e->strikes != 0;
}

static void encode_group(void *ctx, const struct row *row, struct buf *out)
{
    const struct group *g = container_of(row, const struct group, row);
    buf_add_blob(out, g->name);
    buf_add_blob(out, g->filter);
    buf_add_u8(out, g->durable ? 1 : 0);
    buf_add_uvarint(out, g->rotor);
    if (g->left_ms != 0) {
        buf_add_u8(out, ROTOR_LEFT_MS);
        buf_add_uvarint(out, g->left_ms);
    }
    if (g->lapses != 0 || g->lapse_ms != 0) {
        buf_add_u8(out, GROUP_TAG_REFUSALS);
        buf_add_uvarint(out, g->lapses);
        buf_add_uvarint(out, g->lapse_ms);
    }
    if (groups_position_is_set(&g->stream.at)) {
        buf_add_u8(out, GROUP_TAG_POSITION);
        groups_position_encode(out, &g->stream.at);
    }
    if (g->stream.marks != NULL) {
        buf_add_u8(out, GROUP_TAG_MARKS);
        stream_marks_encode(out, g->stream.marks);
    }
    if (g->is_job_queue) {
        buf_add_u8(out, GROUP_TAG_JOBS);
    }
    if (g->charge.creator != NULL) {
        buf_add_u8(out, GROUP_TAG_CREATOR);
        holder_id_encode(out, holder_id_of(g->charge.creator));
    }
    if (g->charge.has_other_tenant) {
        buf_add_u8(out, GROUP_TAG_TENANTS);
    }
    if (g->charge.standalone) {
        buf_add_u8(out, GROUP_TAG_ALONE);
    }
    if (g->charge.keeps_tenant) {
        buf_add_u8(out, GROUP_TAG_JOINED);
    }
    if (g->charge.consumer != NULL) {
        buf_add_u8(out, GROUP_TAG_CONSUMER);
        holder_id_encode(out, holder_id_of(g->charge.consumer));
    }
    if (g->is_in_crash_loop) {
        buf_add_u8(out, GROUP_TAG_CRASHES);
    }
    if (g->keeps_backlog) {
        buf_add_u8(out, GROUP_TAG_KEEPS);
    }
    if (group_life_is_set(&g->life)) {
        buf_add_u8(out, GROUP_TAG_LIFE);
        group_life_encode(out, &g->life);
    }
    if (g->last_key != 0) {
        buf_add_u8(out, GROUP_TAG_LAST_KEY);
        buf_add_u64(out, g->last_key);
    }
    if (g->gate.slot_ns != 0) {
        buf_add_u8(out, ROTOR_GATE_SLOT);
        buf_add_uvarint(out, g->gate.slot_ns);
    }
    if (g->gate.wake_ms != 0) {
        buf_add_u8(out, ROTOR_GATE_WAKE);
        buf_add_uvarint(out, g->gate.wake_ms);
    }
    if (g->gate.release_ms != 0) {
        buf_add_u8(out, ROTOR_GATE_RELEASE);
        buf_add_uvarint(out, g->gate.release_ms);
    }
    for (size_t node = 1; g->rotors != NULL && node < GROUP_NODES; node++) {
        if (g->rotors[node] != 0) {
            buf_add_u8(out, (uint8_t)node);
            buf_add_uvarint(out, g->rotors[node]);
        }
    }
}

static void encode_member(void *ctx, const struct row *row, struct buf *out)
{
    const struct group_member *m =
        container_of(row, const struct group_member, row);
    bool has_suspects = m->cleared_suspects != 0 || m->lost_suspects;
    unsigned flags = (m->durable ? MEMBER_DURABLE : 0) |
                     (m->retain_as_published ? MEMBER_RAP : 0) |
                     (m->held ? MEMBER_HELD : 0) |
                     (m->exempt ? MEMBER_EXEMPT : 0) |
                     (m->slow_start_ms != 0 ? MEMBER_SLOW : 0) |
                     (m->client_id.len != 0 ? MEMBER_NAMED : 0) |
                     (has_suspects ? MEMBER_SUSPECT : 0) |
                     (member_has_level_3(m) ? MEMBER_LEVEL_3 : 0);
    buf_add_uvarint(out, m->group->row.key);
    buf_add_uvarint(out, m->session);
    buf_add_uvarint(out, m->node);
    buf_add_uvarint(out, m->conn);
    buf_add_u8(out, (uint8_t)flags);
    buf_add_u8(out, m->qos);
    buf_add_uvarint(out, m->subscription_id);
    buf_add_uvarint(out, m->receive_max);
    buf_add_u64(out, m->identity);
    buf_add_uvarint(out, m->since);
    buf_add_uvarint(out, m->changed_ms | (m->probe_due ? MEMBER_PROBE_DUE : 0));
    if (m->slow_start_ms != 0) {
        buf_add_u64(out, m->slow_start_ms);
    }
    if (member_has_level_3(m)) {
        member_put_level_3(m, out);
    }
    if (m->client_id.len != 0) {
        buf_add_blob(out, buf_bytes(&m->client_id));
    }
    if ((flags & MEMBER_SUSPECT) != 0) {
        buf_add_u16(out, m->cleared_suspects);
        buf_add_u8(out, m->lost_suspects);
    }
}

static void encode_entry(void *ctx, const struct row *row, struct buf *out)
{
    const struct group_entry *e =
        container_of(row, const struct group_entry, row);
    bool volatile_member = e->member != NULL && e->member->row.volatile_row;
    buf_add_uvarint(out, e->group->row.key);
    buf_add_uvarint(out, e->body->row.key);
    buf_add_uvarint(out, e->member == NULL ? 0 : e->member->row.key);
    buf_add_u8(out, e->qos);
    unsigned state = e->state | (unsigned)e->handed << ENTRY_HANDED_SHIFT;
    state |= e->offered ? ENTRY_OFFERED : 0;
    state |= entry_has_level_3(e) ? ENTRY_LEVEL_3 : 0;
    buf_add_u8(out, (uint8_t)(state | (volatile_member ? ENTRY_VOLATILE : 0)));
    buf_add_u8(out, e->node | (job_marks_exist(e->marks) ? ENTRY_MARKED : 0));
    job_marks_encode(out, e->marks);
    buf_add_u32(out, e->publisher);
    buf_add_uvarint(out, e->deliveries);
    buf_add_uvarint(out, e->member != NULL || e->deferred ? e->assigned_ms : 0);
    if (entry_has_level_3(e)) {
        buf_add_u8(out, (uint8_t)(e->losses | (e->parked ? JOB_PARKED : 0) |
                                  (e->error != NULL ? JOB_HAS_ERROR : 0) |
                                  (e->strikes != 0 ? JOB_HAS_STRIKES : 0) |
                                  (e->lost_alone ? JOB_LOST_ALONE : 0) |
                                  (e->overdue ? JOB_OVERDUE : 0) |
                                  (e->answered ? JOB_ANSWERED : 0)));
        buf_add_uvarint(out, e->number);
        buf_add_uvarint(out, e->due_ms);
        buf_add_uvarint(out, entry_generation(e));
    }
    if (e->error != NULL) {
        buf_add_blob(out, groups_last_error(e));
    }
    if (e->strikes != 0) {
        buf_add_u8(out, e->strikes);
    }
    for (size_t i = 0; e->seen != NULL && i < e->seen->count; i++) {
        buf_add_uvarint(out, e->seen->sessions[i]);
    }
    for (size_t i = 0; e->refused != NULL && i < e->refused->count; i++) {
        buf_add_uvarint(out, e->refused->sessions[i] | ENTRY_REFUSED);
    }
}

void groups_set_encoders(struct rows *rs)
{
    rows_set_encoder(rs, ROW_GROUP, encode_group, NULL);
    rows_set_encoder(rs, ROW_GROUP_MEMBER, encode_member, NULL);
    rows_set_encoder(rs, ROW_GROUP_ENTRY, encode_entry, NULL);
}

/* ---- loading */

static void rotors_take(struct reader *r, struct group *g,
                        struct holder_id *creator, struct holder_id *consumer)
{
    while (!r->failed && reader_left(r) > 0) {
        uint8_t node = reader_u8(r);
        if (node == GROUP_TAG_REFUSALS) {
            g->lapses = read_u32(r);
            g->lapse_ms = reader_uvarint(r);
            continue;
        }
        if (node == GROUP_TAG_JOBS) {
            g->is_job_queue = true;
            continue;
        }
        if (node == GROUP_TAG_CREATOR) {
            *creator = holder_id_decode(r);
            continue;
        }
        if (node == GROUP_TAG_TENANTS) {
            g->charge.has_other_tenant = true;
            continue;
        }
        if (node == GROUP_TAG_ALONE) {
            g->charge.standalone = true;
            continue;
        }
        if (node == GROUP_TAG_JOINED) {
            g->charge.keeps_tenant = true;
            continue;
        }
        if (node == GROUP_TAG_CONSUMER) {
            *consumer = holder_id_decode(r);
            continue;
        }
        if (node == GROUP_TAG_CRASHES) {
            g->is_in_crash_loop = true;
            continue;
        }
        if (node == GROUP_TAG_KEEPS) {
            g->keeps_backlog = true;
            continue;
        }
        if (node == GROUP_TAG_LIFE) {
            group_life_decode(r, &g->life);
            continue;
        }
        if (node == GROUP_TAG_LAST_KEY) {
            g->last_key = reader_u64(r);
            continue;
        }
        if (node == GROUP_TAG_MARKS) {
            struct bytes list = reader_blob(r);
            r->failed |= !stream_marks_add(&g->stream.marks, list);
            continue;
        }
        if (node == GROUP_TAG_POSITION) {
            groups_position_decode(r, &g->stream.at);
            continue;
        }
        uint64_t member = reader_uvarint(r);
        if (node >= ROTOR_GATE_SLOT && node <= ROTOR_GATE_RELEASE) {
            uint64_t *const times[] = {&g->gate.slot_ns, &g->gate.wake_ms,
                                       &g->gate.release_ms};
            *times[node - ROTOR_GATE_SLOT] = member;
            continue;
        }
        if (node >= GROUP_NODES || member == 0) {
            r->failed = true;
            return;
        }
        if (node == ROTOR_LEFT_MS) {
            g->left_ms = member;
            continue;
        }
        if (g->rotors == NULL) {
            g->rotors = mem_zalloc(GROUP_NODES, sizeof *g->rotors);
        }
        g->rotors[node] = member;
    }
}

int groups_load_group(struct groups *gs, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    struct group_name key = {0};
    key.name = reader_blob(&r);
    key.filter = reader_blob(&r);
    uint8_t durable = reader_u8(&r);
    uint64_t rotor = reader_uvarint(&r);
    struct group rotors = {0};
    struct holder_id creator = {0};
    struct holder_id consumer = {0};
    rotors_take(&r, &rotors, &creator, &consumer);
    if (r.failed || key.filter.len == 0 || durable > 1 ||
        groups_get(gs, id) != NULL ||
        groups_find(gs, key.name, key.filter) != NULL) {
        mem_free(rotors.rotors);
        mem_free(rotors.stream.marks);
        return ERR_CORRUPT;
    }
    struct group *g = groups_group_new(gs, id, &key);
    rows_adopt(gs->rows, &g->row, ROW_GROUP, id);
    g->durable = durable != 0;
    g->rotor = rotor;
    g->rotors = rotors.rotors;
    g->charge.creator = holdings_acquire(rows_holdings(gs->rows), creator);
    g->charge.has_other_tenant = rotors.charge.has_other_tenant;
    g->charge.standalone = rotors.charge.standalone;
    g->charge.keeps_tenant = rotors.charge.keeps_tenant;
    g->charge.consumer = holdings_acquire(rows_holdings(gs->rows), consumer);
    g->gate = rotors.gate;
    g->last_key = rotors.last_key;
    g->left_ms = gs->level >= LINGER_LEVEL ? rotors.left_ms : 0;
    g->keeps_backlog = rotors.keeps_backlog;
    g->is_job_queue = rotors.is_job_queue;
    g->is_in_crash_loop = rotors.is_in_crash_loop;
    g->life = rotors.life;
    row_list_set(&gs->handing, &g->row, g->life.handover.active);
    g->lapses = rotors.lapses;
    g->lapse_ms = rotors.lapse_ms;
    g->stream.at = rotors.stream.at;
    g->stream.marks = rotors.stream.marks;
    bool reads = g->stream.at.serial != 0;
    return reads && !groups_reader_begin(gs, g) ? ERR_CORRUPT : 0;
}

static bool member_valid(const struct group_member *m)
{
    return m->qos <= 2 && m->node < 64 && m->receive_max <= UINT16_MAX;
}

int groups_load_member(struct groups *gs, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    struct group *g = groups_get(gs, reader_uvarint(&r));
    struct group_member o = {0};
    o.session = reader_uvarint(&r);
    o.node = reader_uvarint(&r);
    o.conn = reader_uvarint(&r);
    uint8_t flags = reader_u8(&r);
    o.durable = (flags & MEMBER_DURABLE) != 0;
    o.retain_as_published = (flags & MEMBER_RAP) != 0;
    o.held = (flags & MEMBER_HELD) != 0;
    o.exempt = (flags & MEMBER_EXEMPT) != 0;
    r.failed |= o.exempt && gs->level < EXEMPT_SUBSCRIPTIONS_LEVEL;
    o.qos = reader_u8(&r);
    uint64_t subscription_id = reader_uvarint(&r);
    uint64_t receive_max = reader_uvarint(&r);
    o.subscription_id = (uint32_t)subscription_id;
    o.receive_max = (uint32_t)receive_max;
    o.identity = reader_u64(&r);
    o.since = reader_uvarint(&r);
    o.changed_ms = reader_uvarint(&r);
    if ((flags & MEMBER_SLOW) != 0) {
        o.slow_start_ms = reader_u64(&r);
        r.failed |= gs->level < SLOW_START_LEVEL || o.qos != 0;
    }
    if ((flags & MEMBER_LEVEL_3) != 0) {
        member_take_level_3(&r, &o);
        r.failed |= gs->level < GROUP_JOBS_LEVEL;
    }
    struct bytes client_id = {0};
    if ((flags & MEMBER_NAMED) != 0) {
        client_id = reader_blob(&r);
        r.failed |= gs->level < ABSENT_CLIENT_ID_LEVEL || client_id.len == 0 ||
                    o.jobs.claim == 0 || o.session != id;
    }
    if ((flags & MEMBER_SUSPECT) != 0) {
        o.cleared_suspects = reader_u16(&r);
        o.lost_suspects = reader_u8(&r) != 0;
        r.failed |= gs->level < SUSPECT_GROUPS_LEVEL;
    }
    if (!reader_done(&r) || g == NULL || !member_valid(&o) ||
        subscription_id > UINT32_MAX || receive_max > UINT32_MAX ||
        groups_member(gs, id) != NULL ||
        groups_member_find(gs, g, o.session) != NULL ||
        (o.jobs.claim != 0 &&
         (o.durable || (o.session == id && (o.node != 0 || !o.leaving)))) ||
        (o.durable && !g->durable)) {
        return ERR_CORRUPT;
    }
    struct group_member *m = mem_dup(&o, sizeof o);
    rows_adopt(gs->rows, &m->row, ROW_GROUP_MEMBER, id);
    m->changed_ms = o.changed_ms & ~MEMBER_PROBE_DUE;
    m->probe_due = (o.changed_ms & MEMBER_PROBE_DUE) != 0;
    buf_add(&m->client_id, client_id.p, client_id.len);
    groups_member_link(gs, g, m);
    return 0;
}

struct entry_value {
    struct group *group;
    struct body *body;
    uint64_t member;
    uint64_t deliveries;
    uint64_t assigned_ms;
    uint32_t publisher;
    uint8_t node;
    uint8_t qos;
    uint8_t handed;
    uint8_t state;
    bool volatile_member;
    bool offered;
    uint8_t job_flags;
    uint8_t strikes;
    uint32_t generation;
    uint64_t number, due_ms;
    struct job_marks marks;
    struct bytes error;
    struct reader seen;
};

/* Reads what follows the ids of the group, the message and the member. */
static bool history_decode(const struct groups *gs, struct reader r,
                           struct entry_value *out)
{
    out->qos = reader_u8(&r);
    uint8_t state = reader_u8(&r);
    out->volatile_member = (state & ENTRY_VOLATILE) != 0;
    out->offered = (state & ENTRY_OFFERED) != 0;
    out->handed = state >> ENTRY_HANDED_SHIFT & 3u;
    out->state = state & ENTRY_STATE_MASK;
    out->node = reader_u8(&r);
    if ((out->node & ENTRY_MARKED) != 0 && gs->level >= JOB_SETS_LEVEL) {
        out->node ^= ENTRY_MARKED;
        out->marks = job_marks_decode(&r);
    }
    out->publisher = reader_u32(&r);
    out->deliveries = reader_uvarint(&r);
    out->assigned_ms = reader_uvarint(&r);
    if ((state & ENTRY_LEVEL_3) != 0) {
        out->job_flags = reader_u8(&r);
        out->number = reader_uvarint(&r);
        out->due_ms = reader_uvarint(&r);
        out->generation = read_u32(&r);
        bool assigned = out->number != 0 || (out->job_flags & JOB_PARKED) != 0;
        r.failed |= gs->level < GROUP_JOBS_LEVEL ||
                    (out->job_flags & JOB_LOSSES_MASK) > GROUP_SUSPECT ||
                    (assigned && (out->member == 0 || out->offered));
    }
    if ((out->job_flags & JOB_HAS_ERROR) != 0) {
        out->error = reader_blob(&r);
        r.failed |= out->error.len == 0 || out->error.len > JOB_TRACE_MAX ||
                    !utf8_valid(out->error);
    }
    if ((out->job_flags & JOB_HAS_STRIKES) != 0) {
        out->strikes = reader_u8(&r);
        r.failed |= gs->level < LOSS_YIELD_LEVEL || out->strikes == 0;
    }
    r.failed |= (out->job_flags & JOB_LOST_ALONE) != 0 && out->strikes == 0;
    r.failed |= (out->job_flags & JOB_OVERDUE) != 0 &&
                gs->level < DEFAULT_ACK_TIMEOUT_LEVEL;
    out->seen = r;
    while (!r.failed && reader_left(&r) > 0) {
        (void)reader_uvarint(&r);
    }
    return !r.failed;
}

struct group_attempts groups_history_attempts(const struct groups *gs,
                                              struct bytes history)
{
    struct entry_value v = {0};
    return history_decode(gs, reader_of(history), &v)
               ? (struct group_attempts){(uint16_t)v.deliveries, v.error}
               : (struct group_attempts){0};
}

static bool entry_decode(const struct groups *gs, struct bytes value,
                         struct entry_value *out)
{
    struct reader r = reader_of(value);
    out->group = groups_get(gs, reader_uvarint(&r));
    out->body = bodies_resolve(gs->bodies, reader_uvarint(&r));
    out->member = reader_uvarint(&r);
    return history_decode(gs, r, out) && out->group != NULL &&
           (out->group->durable || gs->level >= UNMATCHED_TIMERS_LEVEL) &&
           (!out->offered || out->state == GROUP_ENTRY_ASSIGNED) &&
           out->body != NULL && out->qos == out->body->message->qos &&
           (out->qos > 0 || gs->level >= AWAITED_TIMERS_LEVEL) &&
           out->handed <= out->qos && out->state <= GROUP_ENTRY_STUCK &&
           out->node < GROUP_NODES && out->deliveries <= UINT16_MAX &&
           (out->state == GROUP_ENTRY_WAITING) == (out->member == 0);
}

uint64_t groups_entry_body(struct bytes value, uint8_t *qos)
{
    struct reader r = reader_of(value);
    (void)reader_uvarint(&r); /* the group */
    uint64_t body = reader_uvarint(&r);
    (void)reader_uvarint(&r); /* the member */
    *qos = reader_u8(&r);
    return body;
}

void groups_substitute_row(struct buf *out, struct bytes name,
                           struct bytes filter)
{
    const struct group g = {.name = name, .filter = filter, .durable = true};
    encode_group(NULL, &g.row, out);
}

static uint64_t read_entry_member(struct reader *r)
{
    (void)reader_uvarint(r); /* the group */
    (void)reader_uvarint(r); /* the body */
    return reader_uvarint(r);
}

uint64_t groups_entry_row_member(struct bytes row)
{
    struct reader r = reader_of(row);
    return read_entry_member(&r);
}

void groups_requeued_row(struct buf *out, struct bytes row)
{
    struct reader r = reader_of(row);
    (void)read_entry_member(&r);
    (void)reader_u8(&r); /* the QoS */
    buf_add(out, row.p, row.len - reader_left(&r));
    unsigned state = reader_u8(&r) & ~(3u << ENTRY_HANDED_SHIFT);
    buf_add_u8(out, (uint8_t)(state | ENTRY_VOLATILE));
    buf_add(out, r.p, reader_left(&r));
}

static void entry_fill(struct group_entry *e, const struct entry_value *v)
{
    e->deliveries = (uint16_t)v->deliveries;
    e->publisher = v->publisher;
    e->node = v->node;
    e->losses = v->job_flags & 3u;
    e->answered = (v->job_flags & JOB_ANSWERED) != 0;
    e->lost_alone = (v->job_flags & JOB_LOST_ALONE) != 0;
    e->overdue = (v->job_flags & JOB_OVERDUE) != 0;
    e->strikes = v->strikes;
    e->due_ms = v->due_ms;
    e->marks = v->marks;
    struct reader seen = v->seen;
    while (reader_left(&seen) > 0) {
        uint64_t session = reader_uvarint(&seen);
        if ((session & ENTRY_REFUSED) != 0) {
            groups_refused_add(e, session & ~ENTRY_REFUSED);
            e->refused->generation = v->generation;
        } else {
            groups_seen_add(e, session);
        }
    }
}

static enum job_state stored_state(const struct entry_value *v)
{
    if (v->member == 0 && v->assigned_ms == 0) {
        return JOB_STATE_WAITING;
    }
    if (v->member == 0) {
        return v->handed == 2 ? JOB_STATE_IN_DOUBT : JOB_STATE_BACKOFF;
    }
    if ((v->job_flags & JOB_PARKED) != 0) {
        return JOB_STATE_PARKED;
    }
    if (v->state == GROUP_ENTRY_STUCK) {
        return JOB_STATE_STUCK;
    }
    return v->offered ? JOB_STATE_OFFERED : JOB_STATE_ASSIGNED;
}

/* An entry whose member was volatile, so that a restart has ended it. */
static void entry_orphaned(struct groups *gs, struct group_entry *e,
                           const struct job_place *was)
{
    bool unsent =
        was->state == JOB_STATE_OFFERED || was->state == JOB_STATE_PARKED;
    if (was->handed < 2 || unsent) {
        rows_touch(gs->rows, &e->row);
        job_requeue(e);
    } else {
        groups_entry_drop(gs, e, GROUP_DROP_MEMBER);
    }
}

int groups_load_entry(struct groups *gs, uint64_t id, struct bytes value)
{
    struct entry_value v = {0};
    if (!entry_decode(gs, value, &v) || groups_entry(gs, id) != NULL) {
        return ERR_CORRUPT;
    }
    struct group_member *m =
        v.member != 0 ? groups_member(gs, v.member) : NULL;
    if (v.member != 0 && m == NULL && !v.volatile_member) {
        return ERR_CORRUPT;
    }
    const struct job_place place = {.state = stored_state(&v),
                                    .member = m,
                                    .time_ms = v.assigned_ms,
                                    .number = v.number,
                                    .handed = v.member != 0 ? v.handed : 0};
    if (m != NULL && m->group != v.group) {
        return ERR_CORRUPT;
    }
    struct group_entry *e = job_create(v.group, id, v.body);
    rows_adopt(gs->rows, &e->row, ROW_GROUP_ENTRY, id);
    entry_fill(e, &v);
    groups_set_error(gs, e, v.error);
    if (v.member != 0 && m == NULL) {
        entry_orphaned(gs, e, &place);
    } else {
        job_move(e, &place);
    }
    return 0;
}

void groups_sweep(struct groups *gs)
{
    struct group **empty = NULL;
    size_t n = 0;
    size_t cap = 0;
    size_t cursor = 0;
    struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        groups_take_policy(gs, g);
        if (g->member_count == 0 && g->entry_count == 0) {
            empty = mem_grow(empty, &cap, n + 1, sizeof(struct group *));
            empty[n++] = g;
        }
    }
    for (size_t i = 0; i < n; i++) {
        groups_group_review(gs, empty[i]);
    }
    mem_free(empty);
}

void groups_rows(const struct groups *gs, rows_visit_fn *fn, void *ctx)
{
    size_t cursor = 0;
    uint64_t id = 0;
    const struct group *g = NULL;
    while ((g = u64map_next(&gs->by_id, &cursor, &id)) != NULL) {
        fn(ctx, &g->row);
    }
    cursor = 0;
    const struct group_member *m = NULL;
    while ((m = u64map_next(&gs->members, &cursor, &id)) != NULL) {
        fn(ctx, &m->row);
    }
    cursor = 0;
    const struct group_entry *e = NULL;
    while ((e = id_index_next(&gs->entries, &cursor)) != NULL) {
        fn(ctx, &e->row);
    }
}
