/* What the clients of a random command stream know, and the checks of the
 * machine's effects against it. */
#ifndef TESTS_BROKER_STATE_RANDOM_WORLD_H
#define TESTS_BROKER_STATE_RANDOM_WORLD_H

#include "broker/mqtt/levels.h"
#include "tests/broker/state/backlog_fixture.h"
#include "tests/broker/state/import_sample.h"

#include "base/rand.h"
#include "broker/state/model/settings.h"

#define CLIENTS        6u
#define CONNS          400u
#define SEQS           4096u
#define LEVEL_2_SEED   10000u   /* from this seed on; with lanes */
#define LEVEL_3_SEED   20000u   /* from this seed on; with streams */
#define LEVEL_4_SEED   30000u   /* further seeds */
#define FULL_DISK_SEED 90000u   /* the same; the disk is often full */
#define LEVEL_9_SEED   900000U  /* further seeds */
#define LEVEL_10_SEED  1000000U /* rises to level 10 in the middle */
#define KNOWN          512u     /* sessions; the oldest are over */
#define JOBS_KNOWN     16u      /* the latest assignments and notices */

struct conn {
    bool used, open, closing;
    uint64_t node, incarnation, session;
    unsigned client;
};

/* What a session's client would know. */
struct known {
    uint64_t session;
    uint64_t last; /* highest number seen */
    uint64_t sent; /* the highest that an earlier owner may have sent */
    uint64_t got;  /* the highest with a PUBREC */
    uint64_t packet_id;
    uint64_t base; /* the machine's numbers are higher by this */
    struct {
        bool handed, received, shared;
        uint8_t qos;
    } seqs[SEQS];
};

struct world {
    struct fixture *f;
    struct rand rand;
    struct conn conns[CONNS];
    uint64_t conn_count;
    struct known known[KNOWN];
    size_t known_count;
    uint64_t incarnation[3]; /* by node, 0: down */
    uint64_t next_incarnation;
    struct buf batch;
    size_t batch_commands;
    uint64_t batch_node;
    uint64_t delayed[64];
    size_t delayed_count;
    size_t delivered, repeated;
    struct {
        uint64_t group, entry, node;
    } shared[256];
    size_t shared_count;
    struct effect jobs[JOBS_KNOWN];
    size_t job_count;
};

static struct world *w;

static uint64_t below(uint64_t n)
{
    return rand_below(&w->rand, n);
}

static struct known *known_of(uint64_t session)
{
    for (size_t i = 0; i < w->known_count && i < KNOWN; i++) {
        if (w->known[i].session == session) {
            return &w->known[i];
        }
    }
    struct known *k = &w->known[w->known_count++ % KNOWN];
    *k = (struct known){.session = session};
    return k;
}

/* ---- effects against what is known */

static void check_deliver(const struct effect *e)
{
    struct known *k = known_of(e->session);
    const struct conn *c = &w->conns[e->conn];
    cr_assert(c->open && c->session == e->session && c->node == e->node,
              "to its owner");
    cr_assert(e->qos == 1 || e->qos == 2);
    cr_assert_lt(e->seq, SEQS);
    if (e->dup && e->seq <= k->last) {
        cr_assert(k->seqs[e->seq].handed && !k->seqs[e->seq].received,
                  "only what is in flight is repeated");
        w->repeated++;
        return;
    }
    cr_assert(!e->dup || (e->topic[0] == 's' && e->qos == 1),
              "a group may give it the same message again");
    cr_assert_gt(e->seq, k->last, "in order, each once");
    k->last = e->seq;
    k->seqs[e->seq].handed = true;
    k->seqs[e->seq].qos = e->qos;
    k->seqs[e->seq].shared = e->topic[0] == 's';
    w->delivered++;
    size_t handed = 0;
    for (uint64_t seq = 1; seq <= k->last; seq++) {
        handed += k->seqs[seq].handed;
    }
    cr_assert_leq(handed, 256u, "within the window");
}

/* After opened(): everything in flight comes again, in order. */
static void check_resume(size_t from)
{
    const struct effect *opened = &w->f->effects[from];
    struct known *k = known_of(opened->session);
    uint64_t seq = 0;
    for (size_t i = from + 1; i < w->f->count; i++) {
        const struct effect *e = &w->f->effects[i];
        bool repeat =
            (e->kind == EFFECT_DELIVER && e->dup && e->seq <= k->last) ||
            e->kind == EFFECT_PUBREL;
        if (e->session != opened->session || !repeat) {
            continue;
        }
        for (seq++; seq < e->seq; seq++) {
            cr_assert(!k->seqs[seq].handed || k->seqs[seq].shared,
                      "nothing in flight is forgotten");
            k->seqs[seq].handed = false; /* went to another member */
        }
        cr_assert_eq(seq, e->seq);
        cr_assert(k->seqs[seq].handed);
        cr_assert_eq(e->kind == EFFECT_PUBREL, k->seqs[seq].received);
    }
    for (seq++; seq < SEQS; seq++) {
        cr_assert(!k->seqs[seq].handed || k->seqs[seq].shared);
        k->seqs[seq].handed = false;
    }
}

static void check_opened(size_t at)
{
    const struct effect *e = &w->f->effects[at];
    struct conn *c = &w->conns[e->conn];
    cr_assert(!c->open && c->used);
    c->open = true;
    c->session = e->session;
    for (size_t i = 0; i < CONNS; i++) {
        if (i != e->conn && w->conns[i].open &&
            w->conns[i].client == c->client) {
            cr_assert_neq(w->conns[i].incarnation,
                          w->incarnation[w->conns[i].node],
                          "one live owner per client");
            w->conns[i].open = false;
        }
    }
    if (e->present) {
        check_resume(at);
    }
}

/* From level 4 on, the numbers of a member's session start anywhere. */
static void rebase(struct effect *e)
{
    if (e->kind != EFFECT_DELIVER && e->kind != EFFECT_PUBREL) {
        return;
    }
    struct known *k = known_of(e->session);
    if (k->last == 0 && e->seq - k->base - 1 >= SEQS / 2 &&
        w->f->at.level >= 4) {
        k->base = e->seq - SEQS / 8; /* lower ones may follow a return */
    }
    e->seq -= k->base;
}

static void check_effects(void)
{
    for (size_t i = 0; i < w->f->count; i++) {
        rebase(&w->f->effects[i]);
    }
    for (size_t i = 0; i < w->f->count; i++) {
        const struct effect *e = &w->f->effects[i];
        if (e->member != 0) {
            w->jobs[w->job_count++ % JOBS_KNOWN] = *e;
        }
        if (e->kind == EFFECT_OPENED) {
            check_opened(i);
        } else if (e->kind == EFFECT_DELIVER) {
            check_deliver(e);
        } else if (e->kind == EFFECT_PUBREL) {
            cr_assert(known_of(e->session)->seqs[e->seq].handed);
            known_of(e->session)->seqs[e->seq].received = true;
        } else if (e->kind == EFFECT_CLOSE) {
            w->conns[e->conn].closing = true;
        } else if (e->kind == EFFECT_GROUP_DELIVER && e->n != 0) {
            w->shared[w->shared_count % 256].entry = e->n;
            w->shared[w->shared_count++ % 256].node = e->node;
        }
    }
}

/* ---- batches and connections */

static void flush(void)
{
    if (w->batch_commands == 0) {
        return;
    }
    w->f->at.incarnation = w->incarnation[w->batch_node];
    (void)fixture_batch(w->f, w->batch_node, buf_bytes(&w->batch));
    buf_clear(&w->batch);
    w->batch_commands = 0;
    check_effects();
}

static void put(uint64_t node, const struct command *c)
{
    if (w->incarnation[node] == 0) {
        return;
    }
    if (node != w->batch_node) {
        flush();
    }
    w->batch_node = node;
    command_encode(&w->batch, c);
    w->batch_commands++;
    if (below(3) == 0) {
        flush();
    }
}

static struct conn *any_open(void)
{
    size_t start = below(CONNS);
    for (size_t i = 0; i < CONNS; i++) {
        struct conn *c = &w->conns[(start + i) % CONNS];
        if (c->open && c->incarnation == w->incarnation[c->node]) {
            return c;
        }
    }
    return NULL;
}

static uint64_t number_of(const struct conn *c)
{
    return (uint64_t)(c - w->conns);
}

/* Proposes the PASS for a message that some connection has already. */
static inline void put_as_sent(struct command pass)
{
    const struct conn *holder =
        w->f->at.level >= DURABLE_POLICY_LEVEL ? any_open() : NULL;
    if (holder != NULL) {
        pass.pass.sent_to = (struct command_sent_to){
            holder->session, number_of(holder), pass.pass.message.qos};
        put(holder->node, &pass);
    }
}

static inline void set_disk_full(bool full)
{
    bool by_disks = w->f->at.level >= FULL_DISKS_LEVEL && below(2) == 0;
    const struct command cmd = {
        .type = COMMAND_SETTING,
        .setting = {
            .name = bytes_str(by_disks ? FULL_DISKS_SETTING : "queue_disk_max"),
            .value = bytes_str(full ? "100" : "")}};
    put(1 + below(2), &cmd);
}

#endif
