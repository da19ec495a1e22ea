/* A cluster of one that keeps transient clients out of the log: what durable
 * sessions have in flight, and every id, must come out the same when the log
 * alone is applied again after a crash. */
#include "tests/broker/state/machine_fixture.h"

#include "base/rand.h"
#include "broker/state/model/machine_internal.h"

#define CLIENTS 5u
#define CONNS   300u

struct logged {
    uint64_t index, stamp_ms;
    struct buf batch;
};

struct conn {
    bool open;
    unsigned client;
    uint64_t session, last;
};

struct alone {
    struct fixture *f;
    struct rand rand;
    struct logged *log;
    size_t log_count, log_cap, applied;
    struct conn conns[CONNS];
    uint64_t conn_count;
};
static struct alone *a;

static uint64_t below(uint64_t n)
{
    return rand_below(&a->rand, n);
}

static void take_effects(void)
{
    for (size_t i = 0; i < a->f->count; i++) {
        const struct effect *e = &a->f->effects[i];
        struct conn *c = &a->conns[e->conn];
        if (e->kind == EFFECT_OPENED) {
            c->open = true;
            c->session = e->session;
        } else if (e->kind == EFFECT_DELIVER && e->seq > c->last) {
            c->last = e->seq;
        }
    }
}

static void apply_to(struct machine *m, const struct logged *l)
{
    struct machine_at at = a->f->at;
    at.index = l->index;
    at.stamp_ms = l->stamp_ms;
    cr_assert_eq(machine_apply(m, &at, buf_bytes(&l->batch), NULL, 0), 1);
}

/* The disk has the next `n` of the log. */
static void commit(size_t n)
{
    for (; n > 0 && a->applied < a->log_count; n--) {
        a->f->count = 0;
        apply_to(a->f->m[0], &a->log[a->applied++]);
        take_effects();
    }
}

/* As the broker does: into the log only what needs it. The rest may overtake
 * what waits for the disk. */
static void propose(const struct command *c)
{
    struct fixture *f = a->f;
    struct buf b = {0};
    command_encode(&b, c);
    if (!machine_needs_log(f->m[0], c)) {
        f->count = 0;
        cr_assert_eq(
            machine_apply_volatile(f->m[0], &f->at, buf_bytes(&b), NULL, 0), 1);
        buf_close(&b);
        take_effects();
        return;
    }
    if (c->type == COMMAND_SUBSCRIBE) {
        machine_subscribe_proposed(f->m[0], c->subscribe.session);
    }
    a->log = mem_grow(a->log, &a->log_cap, a->log_count + 1, sizeof *a->log);
    a->log[a->log_count++] = (struct logged){
        .index = ++f->at.index, .stamp_ms = f->at.stamp_ms, .batch = b};
    if (below(3) != 0) {
        commit(1 + below(5));
    }
}

static const char *name_of(unsigned client)
{
    static char name[8];
    (void)snprintf(name, sizeof name, "c%u", client);
    return name;
}

static void close_one(uint64_t number)
{
    struct conn *c = &a->conns[number];
    c->open = false;
    const struct command cmd = {
        .type = COMMAND_CLOSED,
        .closed = {.session = c->session, .conn = number}};
    propose(&cmd);
}

/* Connections that were told to go do so, sooner or later. */
static void open_one(void)
{
    if (a->conn_count == CONNS) {
        return;
    }
    uint64_t number = a->conn_count++;
    unsigned client = (unsigned)below(CLIENTS);
    struct command c = open_command(
        &(struct open_options){.node = 1,
                               .conn = number,
                               .client = name_of(client),
                               .expiry_s = below(2) == 0 ? NEVER : 0,
                               .clean = below(6) == 0,
                               .receive_max = 1 + (uint32_t)below(300),
                               .will = below(5) == 0 ? "t" : NULL,
                               .will_qos = 1});
    a->conns[number].client = client;
    propose(&c);
    for (uint64_t i = 0; i < number && below(4) != 0; i++) {
        if (a->conns[i].open && a->conns[i].client == client) {
            close_one(i);
        }
    }
}

static uint64_t any(void)
{
    uint64_t start = below(CONNS);
    for (uint64_t i = 0; i < CONNS; i++) {
        uint64_t number = (start + i) % CONNS;
        if (a->conns[number].open) {
            return number;
        }
    }
    return 0;
}

static void subscribe_one(void)
{
    static const char *const filters[] = {"$share/g/t", "$share/g/#", "t"};
    uint64_t number = any();
    const struct conn *c = &a->conns[number];
    struct machine_session s;
    if (!c->open || !machine_session_by_id(a->f->m[0], c->session, &s)) {
        return;
    }
    struct buf list = {0};
    const struct command_filter filter = {
        .full = bytes_str(filters[below(s.durable ? 3 : 2)]),
        .qos = (uint8_t)(1 + below(2))};
    command_filter_put(&list, &filter);
    const struct command cmd = {
        .type = COMMAND_SUBSCRIBE,
        .subscribe = {.session = c->session,
                      .conn = number,
                      .client_id = bytes_str(name_of(c->client)),
                      .filters = buf_bytes(&list),
                      .count = 1}};
    propose(&cmd);
    buf_close(&list);
}

static void setting_one(void)
{
    static const char *const texts[] = {
        "", "strategy=hash_clientid", "strategy=sticky ack_timeout_s=1",
        "strategy=hash_clientid ordered=true grace_s=1", "declared=true"};
    const struct command cmd = {
        .type = COMMAND_SETTING,
        .setting = {.name = bytes_str("shared_group"),
                    .value = bytes_str(texts[below(5)])}};
    propose(&cmd);
    const struct command expire = {.type = COMMAND_EXPIRE,
                                   .expire = {.max = 9}};
    propose(&expire);
}

static void publish_one(void)
{
    uint64_t number = any();
    const struct conn *c = &a->conns[number];
    const struct command cmd = {
        .type = COMMAND_PUBLISH,
        .publish = {.session = c->open ? c->session : 0,
                    .conn = number,
                    .client_id =
                        bytes_str(below(2) == 0 ? name_of(c->client) : ""),
                    .expiry_s = NEVER,
                    .message = {.topic = bytes_str("t"),
                                .payload = bytes_str("x"),
                                .retain = below(4) == 0,
                                .qos = (uint8_t)below(3)}}};
    propose(&cmd);
}

/* A member of a group that has become durable left something, or an
 * administrator drains it. */
static void group_one(void)
{
    const struct group *g =
        groups_find(machine_groups(a->f->m[0]), bytes_str("g"), bytes_str("t"));
    if (g == NULL || !g->durable) {
        return;
    }
    const struct command pass = {
        .type = COMMAND_PASS,
        .pass = {.group = bytes_str("$share/g/t"),
                 .message = {.topic = bytes_str("t"),
                             .payload = bytes_str("back"),
                             .qos = (uint8_t)(1 + below(2))}}};
    const struct command drain = {
        .type = COMMAND_DRAIN,
        .drain = {.group = bytes_str("$share/g/t"), .max = 3}};
    propose(below(3) == 0 ? &drain : &pass);
}

static void ack_some(void)
{
    struct conn *c = &a->conns[any()];
    if (!c->open) {
        return;
    }
    struct buf list = {0};
    const struct command_ack_range range = {.session = c->session,
                                            .first = below(c->last + 1),
                                            .count = below(20),
                                            .kind = COMMAND_ACK_DONE};
    command_ack_put(&list, &range);
    const struct command cmd = {
        .type = COMMAND_ACK, .ack = {.ranges = buf_bytes(&list), .count = 1}};
    propose(&cmd);
    buf_close(&list);
}

static void step(void)
{
    uint64_t what = below(100);
    if (what < 10) {
        open_one();
    } else if (what < 15) {
        uint64_t number = any();
        if (a->conns[number].open) {
            close_one(number);
        }
    } else if (what < 30) {
        subscribe_one();
    } else if (what < 33) {
        setting_one();
    } else if (what < 37) {
        group_one();
    } else if (what < 75) {
        publish_one();
    } else {
        ack_some();
    }
    a->f->at.stamp_ms += below(10) == 0 ? 300 : 1;
}

struct sum {
    struct machine *m;
    uint64_t value, count;
};

static void add_row(void *ctx, const struct row *row)
{
    struct sum *s = ctx;
    struct buf b = {0};
    buf_add_u64(&b, row->key);
    rows_encode(s->m->rows, row, &b);
    s->value += hash_stable(row->table, b.data, b.len);
    s->count++;
    buf_close(&b);
}

/* What durable sessions have to deliver, under which numbers and ids. */
static struct sum entries_of(struct machine *m)
{
    struct sum s = {.m = m};
    LIST_FOREACH_LINK (it, &m->sessions.all) {
        struct session *session = container_of(it, struct session, all);
        if (session->durable != NULL) {
            queue_rows(&session->durable->queue, add_row, &s);
            s.value +=
                hash_u64(session->row.key + session->durable->queue.next);
        }
    }
    return s;
}

static void run(uint64_t seed)
{
    a = mem_zalloc(1, sizeof *a);
    a->f = fixture_open();
    a->conn_count = 1;
    rand_seed(&a->rand, seed);
    for (int i = 0; i < 1500; i++) {
        step();
    }
    commit(a->log_count);
    struct fixture *f = a->f;
    struct machine *again = f->m[1];
    for (size_t i = 0; i < a->log_count; i++) {
        apply_to(again, &a->log[i]);
        buf_close(&a->log[i].batch);
    }
    struct sum lived = entries_of(f->m[0]);
    struct sum replayed = entries_of(again);
    cr_assert_eq(again->last_id, f->m[0]->last_id, "seed %d", (int)seed);
    cr_assert_eq(lived.count, replayed.count, "seed %d", (int)seed);
    cr_assert_eq(lived.value, replayed.value, "seed %d", (int)seed);
    machine_destroy(f->m[0]);
    machine_destroy(again);
    mem_free(f->effects);
    mem_free(f);
    mem_free(a->log);
    mem_free(a);
}

Test(replay, a_log_without_transient_clients_decides_the_same)
{
    const char *count = getenv("SEEDS");
    uint64_t seeds = count == NULL ? 50 : strtoull(count, NULL, 10);
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        run(seed);
    }
}
