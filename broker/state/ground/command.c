#include "broker/state/ground/command.h"

#include "base/error.h"
#include "broker/mqtt/job_request.h"
#include "broker/state/ground/command_backlog.h"
#include "broker/state/ground/command_extras.h"

#include <assert.h>

#define COMMAND_VERSION 3u

/* Flags of OPEN, its will, CLOSED, filters and PUBLISH. */
enum {
    OPEN_CLEAN_START = 1u << 0,
    OPEN_WILL = 1u << 1,
    OPEN_WILL_RETAIN = 1u << 2,
    OPEN_WILL_QOS_SHIFT = 3,
    OPEN_RIGHTS = 1u << 5,
    OPEN_SAME_USER = 1u << 6,
    OPEN_EXTERNAL_LOGIN = 1u << 7,
    OPEN_MASK = 0xff,

    CLOSED_DISCARD_WILL = 1u << 0,
    CLOSED_EXPIRY_SET = 1u << 1,
    CLOSED_EXCUSED = 1u << 2,
    CLOSED_SENT_KNOWN = 1u << 3,
    CLOSED_BY_CLIENT = 1u << 4,
    CLOSED_LOST = 1u << 5,
    CLOSED_MASK = 0x3f,

    FILTER_QOS_MASK = 0x03,
    FILTER_NO_LOCAL = 1u << 2,
    FILTER_RETAIN_AS_PUBLISHED = 1u << 3,
    FILTER_HANDLING_SHIFT = 4,
    FILTER_OFFSET = 1u << 6,
    FILTER_JOBS = 1u << 7,
    FILTER_MASK = 0xff,
    FILTER_EXEMPT_SHIFT = 32, /* in the subscription id */

    PUBLISH_QOS_MASK = 0x03,
    PUBLISH_RETAIN = 1u << 2,
    PUBLISH_DELAYED = 1u << 3,
    PUBLISH_ABSOLUTE = 1u << 4,
    PUBLISH_EXPIRES = 1u << 5, /* while it waits */
    PUBLISH_CLIENT = 1u << 6,  /* not delayed, and its client id is told */
    /* Versions before 0.3.0 ignore that bit in a delayed message. */
    PUBLISH_EXTERNAL_LOGIN = PUBLISH_CLIENT,
    PUBLISH_CRON = 1u << 7,
    PUBLISH_PUBLISHER = PUBLISH_CRON, /* not delayed; needs machine level 3 */
    PUBLISH_MASK = 0xff,

    FIRE_WANTED = 2, /* where the rights begin with 0 or 1 */
    FIRE_RELEASED,
};

static unsigned flag(bool on, unsigned bit)
{
    return on ? bit : 0;
}

static size_t uvarint_size(uint64_t v)
{
    size_t n = 1;
    while (v >= 0x80) {
        v >>= 7;
        n++;
    }
    return n;
}

/* ---- reading narrower numbers */

static uint64_t take_max(struct reader *r, uint64_t max)
{
    uint64_t v = reader_uvarint(r);
    if (v > max) {
        r->failed = true;
        return 0;
    }
    return v;
}

static uint32_t take_u32(struct reader *r)
{
    return (uint32_t)take_max(r, UINT32_MAX);
}

static uint16_t take_u16(struct reader *r)
{
    return (uint16_t)take_max(r, UINT16_MAX);
}

static unsigned take_flags(struct reader *r, unsigned mask)
{
    unsigned flags = reader_u8(r);
    if ((flags & ~mask) != 0) {
        r->failed = true;
    }
    return flags;
}

static uint8_t take_qos(struct reader *r, unsigned qos)
{
    if (qos > 2) {
        r->failed = true;
        return 0;
    }
    return (uint8_t)qos;
}

/* ---- lists, and rights among them */

static void list_put(struct buf *out, struct bytes list, uint32_t count)
{
    buf_add_uvarint(out, count);
    buf_add(out, list.p, list.len);
}

/* The rest of the command is a list of `count` elements. */
static struct bytes list_take(struct reader *r, uint32_t *count)
{
    *count = take_u32(r);
    return reader_bytes(r, reader_left(r));
}

void command_right_put(struct buf *out, const struct command_right *right)
{
    assert(right->id >> 63 == 0);
    buf_add_uvarint(out, right->id << 1 | (right->allowed ? 1 : 0));
}

bool command_right_next(struct reader *r, struct command_right *out)
{
    *out = (struct command_right){0};
    if (r->failed || reader_left(r) == 0) {
        return false;
    }
    uint64_t v = reader_uvarint(r);
    *out = (struct command_right){.id = v >> 1, .allowed = (v & 1) != 0};
    return !r->failed;
}

static void rights_put(struct buf *out, const struct command_rights *rights)
{
    list_put(out, rights->list, rights->count);
}

static void rights_take(struct reader *r, struct command_rights *rights)
{
    rights->asked = true;
    rights->list = list_take(r, &rights->count);
    struct reader list = reader_of(rights->list);
    struct command_right right;
    uint32_t n = 0;
    while (command_right_next(&list, &right)) {
        n++;
    }
    r->failed = r->failed || !reader_done(&list) || n != rights->count;
}

/* At the end of a command: nothing when nobody was asked. */
static void duty_rights_put(struct buf *out,
                            const struct command_rights *rights)
{
    buf_add_u8(out, rights->asked);
    if (rights->asked) {
        rights_put(out, rights);
    }
}

static void duty_rights_take(struct reader *r, struct command_rights *rights)
{
    if (take_flags(r, 1) != 0) {
        rights_take(r, rights);
    }
}

/* ---- OPEN */

static void will_put(struct buf *out, const struct command_will *w)
{
    buf_add_uvarint(out, w->delay_s);
    buf_add_uvarint(out, w->expiry_s);
    buf_add_blob(out, w->topic);
    buf_add_blob(out, w->properties);
    buf_add_blob(out, w->payload);
}

static void open_put(struct buf *out, const struct command_open *o)
{
    unsigned flags = flag(o->clean_start, OPEN_CLEAN_START);
    if (o->will.present) {
        flags |= OPEN_WILL | flag(o->will.retain, OPEN_WILL_RETAIN) |
                 (unsigned)o->will.qos << OPEN_WILL_QOS_SHIFT;
    }
    flags |= flag(o->rights.asked, OPEN_RIGHTS);
    flags |= flag(o->same_user, OPEN_SAME_USER);
    flags |= flag(o->external_login, OPEN_EXTERNAL_LOGIN);
    buf_add_u8(out, (uint8_t)flags);
    buf_add_blob(out, o->client_id);
    buf_add_uvarint(out, o->conn);
    buf_add_uvarint(out, o->expiry_s);
    buf_add_uvarint(out, o->receive_max);
    buf_add_uvarint(out, o->queue_max);
    buf_add_uvarint(out, o->queue_bytes_max);
    command_version_encode(out, o);
    buf_add_uvarint(out, o->keep_alive);
    buf_add_uvarint(out, o->port);
    buf_add_blob(out, o->username);
    buf_add_blob(out, o->peer);
    buf_add_blob(out, o->listener);
    if (o->will.present) {
        will_put(out, &o->will);
    }
    if (o->rights.asked) {
        rights_put(out, &o->rights);
    }
}

static void will_take(struct reader *r, unsigned flags, struct command_will *w)
{
    w->present = true;
    w->retain = (flags & OPEN_WILL_RETAIN) != 0;
    w->qos = take_qos(r, flags >> OPEN_WILL_QOS_SHIFT & 3u);
    w->delay_s = take_u32(r);
    w->expiry_s = take_u32(r);
    w->topic = reader_blob(r);
    w->properties = reader_blob(r);
    w->payload = reader_blob(r);
}

static void open_take(struct reader *r, struct command_open *o)
{
    unsigned flags = take_flags(r, OPEN_MASK);
    o->clean_start = (flags & OPEN_CLEAN_START) != 0;
    o->same_user = (flags & OPEN_SAME_USER) != 0;
    o->external_login = (flags & OPEN_EXTERNAL_LOGIN) != 0;
    o->client_id = reader_blob(r);
    o->conn = reader_uvarint(r);
    o->expiry_s = take_u32(r);
    o->receive_max = take_u32(r);
    o->queue_max = take_u32(r);
    o->queue_bytes_max = reader_uvarint(r);
    command_version_decode(r, o);
    o->keep_alive = take_u16(r);
    o->port = take_u16(r);
    o->username = reader_blob(r);
    o->peer = reader_blob(r);
    o->listener = reader_blob(r);
    if ((flags & OPEN_WILL) != 0) {
        will_take(r, flags, &o->will);
    }
    if ((flags & OPEN_RIGHTS) != 0) {
        rights_take(r, &o->rights);
    }
}

/* ---- CLOSED */

static void closed_put(struct buf *out, const struct command_closed *c)
{
    buf_add_u8(out, (uint8_t)(flag(c->discard_will, CLOSED_DISCARD_WILL) |
                              flag(c->expiry_set, CLOSED_EXPIRY_SET) |
                              flag(c->excused, CLOSED_EXCUSED) |
                              flag(c->by_client, CLOSED_BY_CLIENT) |
                              flag(c->lost, CLOSED_LOST) |
                              flag(c->sent_known, CLOSED_SENT_KNOWN)));
    buf_add_uvarint(out, c->session);
    buf_add_uvarint(out, c->conn);
    buf_add_u8(out, c->reason);
    if (c->expiry_set) {
        buf_add_uvarint(out, c->expiry_s);
    }
    buf_add_uvarint(out, c->unsent_from);
    buf_add(out, c->sent.p, c->sent_known ? c->sent.len : 0);
}

static void closed_take(struct reader *r, struct command_closed *c)
{
    unsigned flags = take_flags(r, CLOSED_MASK);
    c->discard_will = (flags & CLOSED_DISCARD_WILL) != 0;
    c->expiry_set = (flags & CLOSED_EXPIRY_SET) != 0;
    c->session = reader_uvarint(r);
    c->conn = reader_uvarint(r);
    c->reason = reader_u8(r);
    if (c->expiry_set) {
        c->expiry_s = take_u32(r);
    }
    c->unsent_from = reader_uvarint(r);
    c->excused = (flags & CLOSED_EXCUSED) != 0;
    c->by_client = (flags & CLOSED_BY_CLIENT) != 0;
    c->lost = (flags & CLOSED_LOST) != 0;
    c->sent_known = (flags & CLOSED_SENT_KNOWN) != 0;
    c->sent = c->sent_known ? command_sent_take(r) : (struct bytes){0};
}

/* ---- SUBSCRIBE, UNSUBSCRIBE, INTEREST */

void command_filter_put(struct buf *out, const struct command_filter *f)
{
    unsigned flags = f->qos & FILTER_QOS_MASK;
    flags |= flag(f->no_local, FILTER_NO_LOCAL) |
             flag(f->retain_as_published, FILTER_RETAIN_AS_PUBLISHED) |
             flag(job_options_are_set(f->jobs), FILTER_JOBS) |
             (unsigned)f->retain_handling << FILTER_HANDLING_SHIFT;
    buf_add_u8(out, (uint8_t)(flags | flag(f->offset != 0, FILTER_OFFSET)));
    buf_add_blob(out, f->full);
    uint64_t exempt = (uint64_t)f->exempt << FILTER_EXEMPT_SHIFT;
    buf_add_uvarint(out, exempt | f->subscription_id);
    if (f->offset != 0) {
        buf_add_uvarint(out, f->offset);
    }
    if (job_options_are_set(f->jobs)) {
        job_options_encode(out, f->jobs);
    }
}

bool command_filter_next(struct reader *r, struct command_filter *out)
{
    *out = (struct command_filter){0};
    if (r->failed || reader_left(r) == 0) {
        return false;
    }
    unsigned flags = take_flags(r, FILTER_MASK);
    out->qos = take_qos(r, flags & FILTER_QOS_MASK);
    out->no_local = (flags & FILTER_NO_LOCAL) != 0;
    out->retain_as_published = (flags & FILTER_RETAIN_AS_PUBLISHED) != 0;
    out->retain_handling = take_qos(r, flags >> FILTER_HANDLING_SHIFT & 3u);
    out->full = reader_blob(r);
    uint64_t id = take_max(r, (UINT64_C(2) << FILTER_EXEMPT_SHIFT) - 1);
    out->subscription_id = (uint32_t)id;
    out->exempt = id >> FILTER_EXEMPT_SHIFT != 0;
    out->offset = (flags & FILTER_OFFSET) != 0 ? reader_uvarint(r) : 0;
    if ((flags & FILTER_JOBS) != 0) {
        out->jobs = job_options_decode(r);
    }
    return !r->failed;
}

static bool filters_valid(struct bytes list, uint32_t count)
{
    struct reader r = reader_of(list);
    struct command_filter f;
    uint32_t n = 0;
    while (command_filter_next(&r, &f)) {
        n++;
    }
    return reader_done(&r) && n == count;
}

static bool blobs_valid(struct bytes list, uint32_t count)
{
    struct reader r = reader_of(list);
    uint32_t n = 0;
    while (!r.failed && reader_left(&r) > 0) {
        (void)reader_blob(&r);
        n++;
    }
    return reader_done(&r) && n == count;
}

static bool changes_valid(struct bytes list, uint32_t count)
{
    struct reader r = reader_of(list);
    uint32_t n = 0;
    while (!r.failed && reader_left(&r) > 0) {
        (void)take_flags(&r, 1);
        (void)reader_blob(&r);
        n++;
    }
    return reader_done(&r) && n == count;
}

static void subscribe_put(struct buf *out, const struct command_subscribe *s)
{
    buf_add_uvarint(out, s->session);
    buf_add_uvarint(out, s->conn);
    buf_add_blob(out, s->client_id);
    command_section_encode(out, 0, s->username);
    list_put(out, s->filters, s->count);
}

static void subscribe_take(struct reader *r, struct command_subscribe *s)
{
    s->session = reader_uvarint(r);
    s->conn = reader_uvarint(r);
    s->client_id = reader_blob(r);
    if (reader_left(r) > 1) { /* the tag alone is an empty list */
        s->username = command_section_decode(r, 0);
    }
    s->filters = list_take(r, &s->count);
    r->failed = r->failed || !filters_valid(s->filters, s->count);
}

static void unsubscribe_put(struct buf *out,
                            const struct command_unsubscribe *u)
{
    buf_add_uvarint(out, u->session);
    buf_add_uvarint(out, u->conn);
    list_put(out, u->filters, u->count);
}

static void unsubscribe_take(struct reader *r, struct command_unsubscribe *u)
{
    u->session = reader_uvarint(r);
    u->conn = reader_uvarint(r);
    u->filters = list_take(r, &u->count);
    r->failed = r->failed || !blobs_valid(u->filters, u->count);
}

static void interest_take(struct reader *r, struct command_interest *i)
{
    i->changes = list_take(r, &i->count);
    r->failed = r->failed || !changes_valid(i->changes, i->count);
}

/* ---- PUBLISH, RELEASE */

static void publish_put(struct buf *out, const struct command_publish *p)
{
    bool named = !p->delayed && p->message.publisher.len > 0;
    unsigned flags = p->message.qos & PUBLISH_QOS_MASK;
    flags |= flag(p->message.retain, PUBLISH_RETAIN) |
             flag(p->delayed, PUBLISH_DELAYED) |
             flag(p->delay_absolute, PUBLISH_ABSOLUTE) |
             flag(p->expiry_from_publish, PUBLISH_EXPIRES) |
             flag(p->cron.len > 0, PUBLISH_CRON) |
             flag(named, PUBLISH_PUBLISHER) |
             flag(p->delayed && p->external_login, PUBLISH_EXTERNAL_LOGIN) |
             flag(!p->delayed && p->client_id.len > 0, PUBLISH_CLIENT);
    buf_add_u8(out, (uint8_t)flags);
    buf_add_uvarint(out, p->session);
    buf_add_uvarint(out, p->conn);
    buf_add_uvarint(out, p->packet_id);
    buf_add_uvarint(out, p->expiry_s);
    if (p->delayed) {
        buf_add_uvarint(out, p->delay);
        buf_add_blob(out, p->delayed_id);
        buf_add_uvarint(out, p->every_s);
        buf_add_uvarint(out, p->times);
        buf_add_uvarint(out, p->until_ms);
        buf_add_blob(out, p->client_id);
        buf_add_blob(out, p->username);
        buf_add_blob(out, p->listener);
    } else if (p->client_id.len > 0) {
        buf_add_blob(out, p->client_id);
    }
    if (p->cron.len > 0 || named) {
        buf_add_blob(out, named ? p->message.publisher : p->cron);
    }
    buf_add_blob(out, p->message.topic);
    buf_add_blob(out, p->message.properties);
    buf_add_blob(out, p->message.payload);
    command_extras_encode(out, p);
}

static void publish_take(struct reader *r, struct command_publish *p)
{
    unsigned flags = take_flags(r, PUBLISH_MASK);
    p->message.qos = take_qos(r, flags & PUBLISH_QOS_MASK);
    p->message.retain = (flags & PUBLISH_RETAIN) != 0;
    p->delayed = (flags & PUBLISH_DELAYED) != 0;
    p->delay_absolute = (flags & PUBLISH_ABSOLUTE) != 0;
    p->expiry_from_publish = (flags & PUBLISH_EXPIRES) != 0;
    p->session = reader_uvarint(r);
    p->conn = reader_uvarint(r);
    p->packet_id = take_u16(r);
    p->expiry_s = take_u32(r);
    if (p->delayed) {
        p->delay = reader_uvarint(r);
        p->delayed_id = reader_blob(r);
        p->every_s = take_u32(r);
        p->times = take_u32(r);
        p->until_ms = reader_uvarint(r);
        p->client_id = reader_blob(r);
        p->username = reader_blob(r);
        p->listener = reader_blob(r);
        p->external_login = (flags & PUBLISH_EXTERNAL_LOGIN) != 0;
    } else if ((flags & PUBLISH_CLIENT) != 0) {
        p->client_id = reader_blob(r);
    }
    if (p->delayed && (flags & PUBLISH_CRON) != 0) {
        p->cron = reader_blob(r);
        r->failed = r->failed || p->cron.len == 0;
    } else if ((flags & PUBLISH_PUBLISHER) != 0) {
        p->message.publisher = message_publisher_read(r);
    }
    p->message.topic = reader_blob(r);
    p->message.properties = reader_blob(r);
    p->message.payload = reader_blob(r);
    p->message.origin = p->session;
    command_extras_decode(r, p);
}

static void step_put(struct buf *out, const struct command_publish *p)
{
    command_step_encode(out, &p->step);
    publish_put(out, p);
}

static void step_take(struct reader *r, struct command_publish *p)
{
    command_step_decode(r, &p->step);
    publish_take(r, p);
    r->failed |= p->message.qos == 0;
}

static void release_put(struct buf *out, const struct command_release *c)
{
    buf_add_uvarint(out, c->session);
    buf_add_uvarint(out, c->conn);
    buf_add_uvarint(out, c->packet_id);
}

static void release_take(struct reader *r, struct command_release *c)
{
    c->session = reader_uvarint(r);
    c->conn = reader_uvarint(r);
    c->packet_id = take_u16(r);
}

/* ---- ACK */

void command_ack_put(struct buf *out, const struct command_ack_range *r)
{
    buf_add_u8(out, (uint8_t)r->kind);
    if (r->kind == COMMAND_ACK_REPORT) {
        buf_add(out, r->report.p, r->report.len);
        return;
    }
    buf_add_uvarint(out, r->session);
    buf_add_uvarint(out, r->first);
    buf_add_uvarint(out, r->count);
}

bool command_ack_next(struct reader *r, struct command_ack_range *out)
{
    *out = (struct command_ack_range){0};
    if (r->failed || reader_left(r) == 0) {
        return false;
    }
    uint8_t kind = reader_u8(r);
    if (kind > COMMAND_ACK_LAST) {
        r->failed |= kind != COMMAND_ACK_REPORT;
        out->kind = COMMAND_ACK_REPORT;
        out->report = command_report_skip(r);
        return !r->failed;
    }
    out->kind = (enum command_ack_kind)kind;
    out->session = reader_uvarint(r);
    out->first = reader_uvarint(r);
    out->count = reader_uvarint(r);
    return !r->failed;
}

static void ack_take(struct reader *r, struct command_ack *a)
{
    a->ranges = list_take(r, &a->count);
    struct reader ranges = reader_of(a->ranges);
    struct command_ack_range range;
    uint32_t n = 0;
    while (command_ack_next(&ranges, &range)) {
        n++;
    }
    r->failed = r->failed || !reader_done(&ranges) || n != a->count;
}

/* ---- what the leader and administrators propose */

static void fire_put(struct buf *out, const struct command_fire *f)
{
    buf_add_uvarint(out, f->until_ms);
    buf_add_uvarint(out, f->max);
    command_section_encode(out, FIRE_WANTED, f->wanted);
    command_section_encode(out, FIRE_RELEASED, f->released);
    duty_rights_put(out, &f->rights);
}

static void fire_take(struct reader *r, struct command_fire *f)
{
    f->until_ms = reader_uvarint(r);
    f->max = take_u32(r);
    f->wanted = command_section_decode(r, FIRE_WANTED);
    f->released = command_section_decode(r, FIRE_RELEASED);
    duty_rights_take(r, &f->rights);
}

static void expire_put(struct buf *out, const struct command_expire *e)
{
    buf_add_uvarint(out, e->max);
    duty_rights_put(out, &e->rights);
}

static void expire_take(struct reader *r, struct command_expire *e)
{
    e->max = take_u32(r);
    duty_rights_take(r, &e->rights);
}

static void settle_put(struct buf *out, const struct command_settle *s)
{
    buf_add_uvarint(out, s->node);
    buf_add_uvarint(out, s->incarnation);
    buf_add_uvarint(out, s->max);
    duty_rights_put(out, &s->rights);
}

static void settle_take(struct reader *r, struct command_settle *s)
{
    s->node = reader_uvarint(r);
    s->incarnation = reader_uvarint(r);
    s->max = take_u32(r);
    duty_rights_take(r, &s->rights);
}

static void interest_put(struct buf *out, const struct command_interest *c)
{
    list_put(out, c->changes, c->count);
}

static void ack_put(struct buf *out, const struct command_ack *c)
{
    list_put(out, c->ranges, c->count);
}

static void slice_put(struct buf *out, const uint32_t *c)
{
    buf_add_uvarint(out, *c);
}

static void slice_take(struct reader *r, uint32_t *c)
{
    *c = take_u32(r);
}

static void kick_put(struct buf *out, const struct command_kick *c)
{
    buf_add_blob(out, c->client_id);
    if (c->session) {
        buf_add_u8(out, 1);
    }
}

static void kick_take(struct reader *r, struct command_kick *c)
{
    c->client_id = reader_blob(r);
    c->session = reader_left(r) > 0 && reader_u8(r) != 0;
}

static void setting_put(struct buf *out, const struct command_setting *c)
{
    buf_add_blob(out, c->name);
    buf_add_blob(out, c->value);
}

static void setting_take(struct reader *r, struct command_setting *c)
{
    c->name = reader_blob(r);
    c->value = reader_blob(r);
}

static void pass_put(struct buf *out, const struct command_pass *c)
{
    buf_add_blob(out, c->group);
    message_parts_encode(out, &c->message);
    command_sent_to_encode(out, c);
}

static void pass_take(struct reader *r, struct command_pass *c)
{
    c->group = reader_blob(r);
    r->failed |= message_decode(&c->message, r) != 0;
    command_sent_to_decode(r, c);
}

static void import_put(struct buf *out, const struct bytes *c)
{
    buf_add_blob(out, *c);
}

static void import_take(struct reader *r, struct bytes *c)
{
    *c = reader_blob(r);
}

/* ---- any command */

#define ENCODE(type, member, level, encode, decode, apply)                     \
    case COMMAND_##type:                                                       \
        encode(out, &c->member);                                               \
        return;

static void body_put(struct buf *out, const struct command *c)
{
    switch (c->type) {
        COMMAND_TABLE(ENCODE)
    }
    assert(false && "not a command type");
}

#define DECODE(type, member, level, encode, decode, apply)                     \
    case COMMAND_##type:                                                       \
        decode(r, &c->member);                                                 \
        return true;

/* False for a type that this program does not know. */
static bool body_take(struct reader *r, struct command *c)
{
    switch (c->type) {
        COMMAND_TABLE(DECODE)
    }
    return false;
}

/* A guess of the body's size, so that the length's place is right nearly
 * always and big payloads are not moved. */
static size_t body_guess(const struct command *c)
{
    const struct message_parts *m = command_publishes(c) ? &c->publish.message
                                    : c->type == COMMAND_PASS ? &c->pass.message
                                                              : NULL;
    if (m != NULL) {
        return m->topic.len + m->properties.len + m->payload.len +
               m->publisher.len + 16;
    }
    if (c->type == COMMAND_REFILL) {
        return c->refill.shelves.len + c->refill.runs.len +
               c->refill.copies.len;
    }
    return c->type == COMMAND_OPEN ? 0x80 : 0;
}

void command_encode(struct buf *out, const struct command *c)
{
    buf_add_u8(out, (uint8_t)c->type);
    buf_add_u8(out, COMMAND_VERSION);
    size_t at = out->len;
    size_t width = uvarint_size(body_guess(c));
    (void)buf_reserve(out, width);
    out->len += width;
    body_put(out, c);
    size_t len = out->len - at - width;
    size_t need = uvarint_size(len);
    if (need != width) {
        (void)buf_reserve(out, need);
        memmove(out->data + at + need, out->data + at + width, len);
    }
    out->len = at;
    buf_add_uvarint(out, len);
    out->len += len;
}

int command_next(struct reader *r, struct command *out)
{
    if (!r->failed && reader_left(r) == 0) {
        return 0;
    }
    memset(out, 0, sizeof *out);
    uint8_t type = reader_u8(r);
    uint8_t version = reader_u8(r);
    if (r->failed) {
        return ERR_CORRUPT;
    }
    if (version != COMMAND_VERSION || type < COMMAND_OPEN ||
        type > COMMAND_LAST) {
        r->failed = true;
        return ERR_VERSION;
    }
    struct reader body = reader_of(reader_blob(r));
    out->type = (enum command_type)type;
    if (r->failed || !body_take(&body, out) || !reader_done(&body)) {
        r->failed = true;
        return ERR_CORRUPT;
    }
    return 1;
}

struct command_frame command_skip(struct reader *r)
{
    uint8_t type = reader_u8(r);
    (void)reader_u8(r); /* the version */
    return (struct command_frame){type, reader_blob(r)};
}
