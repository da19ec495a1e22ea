/* One shared group at feature level 3. A test plays the worker threads: it sees
 * each member's assignments, and sends the reports. A job's payload is its
 * number, from 1. After every command, a machine that was loaded from the rows
 * must have done the same as the one that lived. */
#ifndef TESTS_BROKER_STATE_JOB_WORLD_H
#define TESTS_BROKER_STATE_JOB_WORLD_H

#include "tests/broker/state/backlog_fixture.h"

#define GROUP       "$share/g/t/#"
#define OTHER_GROUP "$share/h/u"
#define MEMBERS     4U
#define HELD_MAX    1100U

struct member {
    uint64_t node, conn, session;
    uint64_t serial;
    uint64_t id;    /* of the membership of the last delivery or notice */
    uint32_t epoch; /* likewise */
    unsigned revoked;
    /* Deliveries that the test has not answered, oldest first. */
    struct effect held[HELD_MAX];
    size_t count;
    unsigned notices[GROUP_NOTICE_LEFT + 1];
    bool claims_wait; /* its node does not claim QoS 2 offers */
};

static struct fixture *f;
static struct member members[MEMBERS];
static uint64_t last_conn;
static unsigned published;

static inline void world_open(void)
{
    f = fixture_open();
    fixture_level_2(f, "");
    f->at.level = 3;
    (void)fixture_setting(f, "queue_head_max", "");
    fixture_again(f);
}

static inline void world_close(void)
{
    fixture_close(f);
}

static inline struct group *the_group(void)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(GROUP));
}

static inline struct member *member_at(const struct effect *e)
{
    for (struct member *m = members; m < members + MEMBERS; m++) {
        if (m->conn != 0 && m->conn == e->conn && m->node == e->node) {
            return m;
        }
    }
    return NULL;
}

static inline void note_effect(const struct effect *e, struct buf *claims)
{
    struct member *m = member_at(e);
    if (m == NULL) {
        return;
    }
    if (e->member != 0) {
        m->id = e->member;
        m->epoch = e->epoch;
    }
    if (e->kind == EFFECT_DELIVER || e->kind == EFFECT_GROUP_DELIVER) {
        cr_assert_lt(m->count, HELD_MAX);
        m->held[m->count++] = *e;
    } else if (e->kind == EFFECT_NOTICE) {
        m->notices[e->n]++;
    } else if (e->kind == EFFECT_REVOKE) {
        m->revoked++;
    } else if (e->kind == EFFECT_OFFER && !m->claims_wait) {
        buf_add(claims, e, sizeof *e);
    }
}

/* Call after each command. It makes the claims as the replica does. */
static inline void collect(void)
{
    struct buf claims = {0};
    for (size_t at = 0;; at += sizeof(struct effect)) {
        for (size_t i = 0; i < f->count; i++) {
            note_effect(&f->effects[i], &claims);
        }
        f->count = 0;
        if (at == claims.len) {
            break;
        }
        struct effect offer;
        memcpy(&offer, claims.data + at, sizeof offer);
        (void)fixture_ack(f, offer.node, COMMAND_ACK_GROUP_CLAIM, 0, offer.n,
                          offer.session);
    }
    buf_close(&claims);
}

/* From now on, compares with a machine that has loaded the present state. */
static inline void reload(void)
{
    fixture_check(f);
    fixture_again(f);
}

static inline void set_policy(const char *words)
{
    char text[200];
    (void)snprintf(text, sizeof text, "declared=true %s", words);
    cr_assert_not(fixture_setting(f, "shared_group/g/t/#", text).ignored);
    collect();
}

static inline void pass_ms(uint64_t ms)
{
    reload();
    f->at.stamp_ms += ms;
    for (unsigned i = 0; machine_next_expire(f->m[0]) <= f->at.stamp_ms; i++) {
        cr_assert_lt(i, 100, "EXPIRE comes to an end");
        fixture_expire(f);
        collect();
    }
}

/* ---- connections */

/* Member i is called "ci" and connects to node 1 or 2 in turn. */
static inline struct member *open_member(size_t i, bool durable)
{
    struct member *m = &members[i];
    char name[8];
    (void)snprintf(name, sizeof name, "c%zu", i);
    m->node = 1 + i % 2;
    m->conn = ++last_conn;
    m->count = 0;
    m->serial = 0;
    m->session = OPEN(f, .node = m->node, .conn = m->conn, .client = name,
                      .expiry_s = durable ? NEVER : 0, .clean = !durable,
                      .receive_max = 20);
    collect();
    return m;
}

static inline void subscribe(struct member *m, const char *filter, uint8_t qos)
{
    (void)SUBSCRIBE(f, .node = m->node, .conn = m->conn, .session = m->session,
                    .filter = filter, .qos = qos);
    collect();
}

static inline struct member *join(size_t i, uint8_t qos, bool durable)
{
    struct member *m = open_member(i, durable);
    subscribe(m, GROUP, qos);
    return m;
}

static inline uint8_t unsubscribe(struct member *m)
{
    struct machine_result result =
        fixture_unsubscribe(f, m->node, m->conn, m->session, GROUP);
    uint8_t reason = result.reasons[0];
    collect();
    return reason;
}

/* The connection has sent the first `sent` of its deliveries. */
static inline void close_member(struct member *m, size_t sent, bool excused)
{
    struct buf list = {0};
    for (size_t i = 0; i < sent; i++) {
        command_sent_put(&list, &(struct command_sent){m->held[i].member,
                                                       m->held[i].number});
    }
    const struct command c = {.type = COMMAND_CLOSED,
                              .closed = {.session = m->session,
                                         .conn = m->conn,
                                         .excused = excused,
                                         .sent_known = true,
                                         .sent = buf_bytes(&list)}};
    m->conn = 0;
    m->count = 0;
    cr_assert_not(fixture_apply(f, m->node, &c).ignored);
    buf_close(&list);
    collect();
    reload();
}

static inline void crash(struct member *m)
{
    close_member(m, m->count, false);
}

/* ---- jobs */

static inline void publish_to(const char *topic, unsigned count, uint8_t qos)
{
    for (unsigned i = 0; i < count; i++) {
        char payload[16];
        (void)snprintf(payload, sizeof payload, "%u", ++published);
        cr_assert_eq(
            PUBLISH(f, .topic = topic, .payload = payload, .qos = qos).reason,
            0);
        collect();
    }
}

static inline void publish(unsigned count)
{
    publish_to("t/a", count, 1);
}

static inline unsigned job_at(const struct member *m, size_t i)
{
    cr_assert_lt(i, m->count);
    return (unsigned)strtoul(m->held[i].payload, NULL, 10);
}

/* `expected` lists the member's unanswered jobs, as in "1 2 5". */
#define EXPECT_JOBS(m, expected) cr_assert_str_eq(jobs_of(m), expected)
static inline const char *jobs_of(const struct member *m)
{
    static char text[256];
    size_t len = 0;
    text[0] = '\0';
    for (size_t i = 0; i < m->count && len < sizeof text - 16; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len,
                                i == 0 ? "%u" : " %u", job_at(m, i));
    }
    return text;
}

static inline struct effect forget(struct member *m, size_t i)
{
    cr_assert_lt(i, m->count);
    struct effect e = m->held[i];
    memmove(&m->held[i], &m->held[i + 1], (--m->count - i) * sizeof e);
    return e;
}

/* ---- answers and reports */

/* The list of one ACK command. */
static struct buf answers;
static uint32_t answer_count;

static inline void commit(const struct member *m)
{
    const struct command c = {.type = COMMAND_ACK,
                              .ack = {buf_bytes(&answers), answer_count}};
    (void)fixture_apply(f, m->node, &c);
    buf_close(&answers);
    answer_count = 0;
    collect();
}

/* `kind` is COMMAND_ACK_DONE, COMMAND_ACK_REJECTED or COMMAND_ACK_REFUSED. */
static inline void put_answer(const struct effect *e,
                              enum command_ack_kind kind)
{
    struct command_ack_range range = {
        .session = e->session, .first = e->seq, .count = 1, .kind = kind};
    if (e->kind == EFFECT_GROUP_DELIVER) {
        range = (struct command_ack_range){
            .first = e->n,
            .count = e->session,
            .kind = kind == COMMAND_ACK_DONE       ? COMMAND_ACK_GROUP
                    : kind == COMMAND_ACK_REJECTED ? COMMAND_ACK_GROUP_REJECTED
                                                   : COMMAND_ACK_GROUP_REFUSED};
    }
    command_ack_put(&answers, &range);
    answer_count++;
}

static inline void answer(struct member *m, size_t i,
                          enum command_ack_kind kind)
{
    const struct effect e = forget(m, i);
    put_answer(&e, kind);
    commit(m);
}

static inline void ack(struct member *m, size_t i)
{
    answer(m, i, COMMAND_ACK_DONE);
}

static inline void put_report(const struct member *m,
                              struct command_report report)
{
    report.session = m->session;
    report.conn = report.conn != 0 ? report.conn : m->conn;
    command_report_put(&answers, &report);
    answer_count++;
}

static inline void report(const struct member *m, struct command_report r)
{
    put_report(m, r);
    commit(m);
}

static inline void pace(struct member *m, uint32_t window, uint32_t allowance,
                        bool stalled)
{
    report(m, (struct command_report){.kind = REPORT_PACE,
                                      .member = m->id,
                                      .serial = ++m->serial,
                                      .window = window,
                                      .limit = window,
                                      .allowance = allowance,
                                      .stalled = stalled});
}

/* The first `sent` deliveries were sent; the worker discards the others. */
static inline struct command_report return_of(struct member *m, size_t sent)
{
    cr_assert_leq(sent, m->count);
    m->count = sent;
    return (struct command_report){
        .kind = REPORT_RETURN,
        .member = m->id,
        .epoch = m->epoch,
        .number = sent == 0 ? 0 : m->held[sent - 1].number};
}

static inline struct command_report time_out_of(struct member *m, size_t i,
                                                bool excused)
{
    const struct effect e = forget(m, i);
    return (struct command_report){.kind = REPORT_TIMED_OUT,
                                   .member = e.member,
                                   .job = e.job,
                                   .number = e.number,
                                   .excused = excused};
}

static inline uint64_t dead_letters(void)
{
    const struct lane *lane =
        lanes_find(machine_lanes(f->m[0]), bytes_str(GROUP));
    return lane == NULL ? 0 : lane->count;
}

#endif
