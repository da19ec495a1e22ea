/* Sessions: what four clients send to three nodes, which are the simulator's,
 * in calm weather. Whatever it is, every node goes on, all nodes come to the
 * same state, and who began with a right CONNECT is only sent right packets.
 *
 * The input is steps, a byte each: bits 0 and 1 say who, 2 and 3 what:
 *   0  connects, to the node that runs now; bits 4 and 5: how long it keeps its
 *      session, bit 6: a clean start
 *   1  sends a packet: its first byte, how many follow (< 128), and these
 *   2  sends any bytes: how many, and these
 *   3  hangs up */
#include "tests/sim/sim_mqtt.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/auth/access.h"
#include "tests/support/logging.h"

#include <assert.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>

enum { PEOPLE = 4, STEPS_MAX = 200, PROBE_MS = 500, LONGEST_S = 60 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct {
    struct reader input;
    size_t steps;
    struct mq_conn *conns[PEOPLE]; /* NULL: not connected */
} fuzz;

/* ---- the clients */

static void hang_up(struct mq_conn **conn)
{
    if (*conn != NULL) {
        (*conn)->client_gone = true;
        mq_wake(*conn);
        *conn = NULL;
    }
}

static void come(struct mq_node *n, unsigned who, uint8_t how)
{
    static const uint32_t expiries[4] = {0, 1, 60, UINT32_MAX};
    struct mq_shared *s = n->shared;
    struct mq_conn *c = mem_zalloc(1, sizeof *c);
    s->conns = mem_grow(s->conns, &s->conn_cap, s->conn_n + 1, sizeof(c));
    s->conns[s->conn_n++] = c;
    c->token = s->conn_n;
    c->client = who;
    c->clean = (how & 64) != 0;
    hang_up(&fuzz.conns[who]);
    fuzz.conns[who] = c;
    mq_write_connect(c, expiries[how >> 4 & 3], 0);
    mq_accept(n, c);
}

static void say(struct mq_conn *c, bool packet)
{
    uint8_t first = packet ? reader_u8(&fuzz.input) : 0;
    uint8_t len = reader_u8(&fuzz.input) & 127;
    size_t left = reader_left(&fuzz.input);
    struct bytes body = reader_bytes(&fuzz.input, len < left ? len : left);
    if (c != NULL) {
        if (packet) {
            buf_add_u8(&c->up, first);
            buf_add_u8(&c->up, (uint8_t)body.len);
        }
        buf_add(&c->up, body.p, body.len);
        mq_wake(c);
    }
}

static void act(struct mq_node *n)
{
    uint8_t step = reader_u8(&fuzz.input);
    struct mq_conn **conn = &fuzz.conns[step & 3];
    switch (step >> 2 & 3) {
    case 0:
        come(n, step & 3, step);
        break;
    case 1:
    case 2:
        say(*conn, (step >> 2 & 3) == 1);
        break;
    default:
        hang_up(conn);
    }
}

/* ---- a node, for the simulator */

static bool is_over(void)
{
    return reader_left(&fuzz.input) == 0 || fuzz.steps >= STEPS_MAX;
}

static void step(void *m, struct rand *random, bool calm)
{
    static const struct command nobody = {.type = COMMAND_KICK};
    struct mq_node *n = m;
    struct mq_packet p;
    for (size_t i = 0; i < PEOPLE; i++) {
        while (fuzz.conns[i] != NULL && mq_read(fuzz.conns[i], &p)) {
        }
    }
    if (!is_over()) {
        fuzz.steps++;
        act(n);
    } else if (clock_boot_ms() - n->probe_ms >= PROBE_MS) {
        n->probe_ms = clock_boot_ms();
        mq_submit(n, &nobody); /* the log goes on */
    }
}

static bool rests(const void *m)
{
    return is_over();
}

static void witness(void *m, const struct cluster_entry *e)
{
    ((struct mq_node *)m)->hash = 0;
}

static void witness_node(void *m, const struct cluster_entry *at, uint64_t node,
                         uint64_t incarnation, bool up)
{
    ((struct mq_node *)m)->hash = 0;
}

static void verdict(const void *m)
{
}

static void took_too_long(int sig)
{
    abort();
}

/* libFuzzer's own watch is of no use here: the clock that it reads is the
 * simulator's. */
static void watch(void)
{
    const struct itimerval longest = {.it_value.tv_sec = LONGEST_S};
    (void)signal(SIGALRM, SIG_IGN);
    (void)signal(SIGPROF, took_too_long);
    (void)setitimer(ITIMER_PROF, &longest, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim_machine machine = sim_mqtt;
    machine.step = step;
    machine.rests = rests;
    machine.witness = witness;
    machine.witness_node = witness_node;
    machine.verdict = verdict;
    const struct sim_options opt = {.seed = 1, .nodes = 3, .machine = &machine};
    char error[256];
    watch();
    memset(&fuzz, 0, sizeof fuzz);
    fuzz.input = reader_of(bytes_of(data, size));
    log_only(LOG_MASK(LOG_LEVEL_ERROR));
    if (!sim_run(&opt, error)) {
        fprintf(stderr, "%s\n", error);
        abort();
    }
    return 0;
}

/* ---- nobody decides about rights: takes the place of broker/auth/access.c */

const char *mq_listener(const struct mq_role *role)
{
    return "tcp:default";
}

uint32_t access_message_size_max(const struct access *a)
{
    return 0;
}

bool access_decides(const struct access *a)
{
    return false;
}

bool access_allow_late(struct access *a, const struct machine_late *late)
{
    return true;
}

struct access *access_ref(struct access *a)
{
    return a;
}

void access_unref(struct access *a)
{
}

void access_serve(struct access *a,
                  bool (*publish)(void *ctx, const struct avocet_message *m),
                  void *ctx)
{
}

void access_lead(struct access *a, bool leads)
{
}

void access_session_ended(struct access *a, struct bytes client_id,
                          struct bytes username, struct bytes peer,
                          struct bytes listener)
{
}
