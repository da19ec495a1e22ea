/* Plays the state machine's side of jobs for harness.h: assigns jobs, lets time
 * pass, and collects what the worker reports. */
#ifndef TESTS_SESSION_JOB_RIG_H
#define TESTS_SESSION_JOB_RIG_H

#include "harness.h"

#include "broker/session/flow/job_list.h"

#include <stdlib.h>

#define EVENTS_MAX 8192U

/* One membership in a durable group. Its jobs have the policy of `job`. */
struct membership {
    struct client *client;
    struct share_job job;
    uint64_t group;
    uint8_t qos;
};

/* An element of a COMMAND_ACK. */
struct ack_event {
    struct command_ack_range range;
    struct command_report report; /* if range.kind is COMMAND_ACK_REPORT */
};

static struct {
    struct ack_event events[EVENTS_MAX];
    size_t count;
    uint64_t next_member, next_seq;
} job_rig;

static inline void job_rig_setup(void)
{
    rig_setup();
    rig.host.limits.inflight_max = 20;
    rig.host.limits.inflight_adaptive = true;
    rig.host.limits.queued_max = 0;
    memset(&job_rig, 0, sizeof(job_rig));
}

/* Moves the elements of the proposed ACK commands to job_rig.events. */
static inline void collect(void)
{
    size_t kept = 0;
    for (size_t i = 0; i < rig.proposed_count; i++) {
        struct proposed p = rig.proposed[i];
        rig.proposed[i] = (struct proposed){0};
        if (p.c.type != COMMAND_ACK) {
            rig.proposed[kept++] = p;
            continue;
        }
        struct reader r = reader_of(p.c.ack.ranges);
        struct ack_event e = {0};
        while (command_ack_next(&r, &e.range)) {
            if (e.range.kind == COMMAND_ACK_REPORT) {
                struct reader body = reader_of(e.range.report);
                command_report_take(&body, &e.report);
            }
            cr_assert_lt(job_rig.count, EVENTS_MAX);
            job_rig.events[job_rig.count++] = e;
        }
        buf_close(&p.raw);
    }
    rig.proposed_count = kept;
}

static inline void forget_events(void)
{
    collect();
    job_rig.count = 0;
}

static inline bool is_report(const struct ack_event *e, enum report_kind kind)
{
    return e->range.kind == COMMAND_ACK_REPORT && e->report.kind == kind;
}

static inline size_t count_reports(enum report_kind kind)
{
    size_t n = 0;
    collect();
    for (size_t i = 0; i < job_rig.count; i++) {
        n += is_report(&job_rig.events[i], kind);
    }
    return n;
}

/* The position of the last such report about `member`; -1 if there is none. */
static inline int report_at(enum report_kind kind, uint64_t member)
{
    collect();
    for (size_t i = job_rig.count; i-- > 0;) {
        const struct ack_event *e = &job_rig.events[i];
        if (is_report(e, kind) && e->report.member == member) {
            return (int)i;
        }
    }
    return -1;
}

static inline struct command_report last_report(enum report_kind kind,
                                                uint64_t member)
{
    int at = report_at(kind, member);
    cr_assert_geq(at, 0, "no report of kind %d", kind);
    return job_rig.events[at].report;
}

/* The same for a range that begins with `first`. */
static inline int range_at(enum command_ack_kind kind, uint64_t first)
{
    collect();
    for (size_t i = job_rig.count; i-- > 0;) {
        const struct command_ack_range *r = &job_rig.events[i].range;
        if (r->kind == kind && r->first == first) {
            return (int)i;
        }
    }
    return -1;
}

static inline void pass_ms(uint32_t ms)
{
    while (ms > 0) {
        uint32_t step = ms < 10 ? ms : 10;
        rig.host.now_ms += step;
        ms -= step;
        rig_turn();
        collect();
    }
}

static inline struct session_info info_of(const struct client *c)
{
    struct session_info info;
    session_info(c->s, &info);
    return info;
}

static inline struct membership membership_of(struct client *c)
{
    uint64_t n = ++job_rig.next_member;
    return (struct membership){.client = c,
                               .job = {.member = 500 + n, .epoch = 1},
                               .group = 700 + n,
                               .qos = 1};
}

/* The job's payload is its id. */
static inline struct exchange_delivery assignment(struct membership *m,
                                                  uint64_t id)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)id);
    m->job.id = id;
    m->job.number++;
    bool queued = info_of(m->client).durable;
    return (struct exchange_delivery){
        .kind = queued ? EXCHANGE_DELIVER : EXCHANGE_MEMBER,
        .conn = m->client->conn,
        .session = client_session(m->client),
        .group = m->group,
        .seq = queued ? ++job_rig.next_seq : id,
        .qos = m->qos,
        .job = m->job,
        .message = message_made("job", text, m->qos)};
}

/* Assigns the jobs `first` to `last`. */
static inline void assign(struct membership *m, uint64_t first, uint64_t last)
{
    for (uint64_t id = first; id <= last; id++) {
        struct exchange_delivery d = assignment(m, id);
        give_delivery(&d);
        collect();
    }
}

static inline void notify(const struct membership *m,
                          enum exchange_delivery_kind kind)
{
    give_delivery(&(struct exchange_delivery){.kind = (uint8_t)kind,
                                              .conn = m->client->conn,
                                              .group = m->group,
                                              .job = m->job});
}

struct received {
    uint64_t id; /* 0: nothing was sent */
    uint16_t packet_id;
};

static inline struct received receive_job(struct client *c)
{
    struct got g = client_next(c);
    if (g.h.type == 0) {
        return (struct received){0};
    }
    cr_assert_eq(g.h.type, PACKET_PUBLISH, "type %u", g.h.type);
    struct packet_publish p;
    cr_assert_eq(packet_publish_decode(&p, &g.h, c->version, g.body, false), 0);
    char text[24] = {0};
    cr_assert_lt(p.payload.len, sizeof text);
    memcpy(text, p.payload.p, p.payload.len);
    return (struct received){strtoull(text, NULL, 10), p.id};
}

/* Returns the packet id. */
static inline uint16_t expect_job(struct client *c, uint64_t id)
{
    struct received r = receive_job(c);
    cr_assert_eq(r.id, id, "job %llu, not %llu", (unsigned long long)r.id,
                 (unsigned long long)id);
    return r.packet_id;
}

static inline size_t count_jobs(struct client *c)
{
    size_t n = 0;
    while (receive_job(c).id != 0) {
        n++;
    }
    return n;
}

static inline void puback(struct client *c, uint16_t packet_id)
{
    send_ack(c, PACKET_PUBACK, packet_id, 0);
    collect();
}

static inline struct client *connected_receiving(uint16_t receive_max)
{
    struct client *c = client_new(MQTT_5_0);
    struct buf properties = {0};
    property_put_u16(&properties, PROPERTY_RECEIVE_MAXIMUM, receive_max);
    client_connect_with(c, "limited", &properties);
    expect_connack(c, 0, NULL);
    return c;
}

static inline void send_unsubscribe(struct client *c, const char *filter)
{
    struct buf b = {0};
    struct bytes name = bytes_str(filter);
    packet_unsubscribe_encode(&b, c->version, 7, &name, 1, (struct bytes){0});
    client_send(c, &b);
    buf_close(&b);
}

#endif
