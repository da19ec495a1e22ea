/* A whole node for tests: a cluster, its thread, and a state machine that
 * keeps a count and a hash chain of everything applied, checkpointed as rows.
 * Plain C (no Criterion), so that race programs use it too. The test thread
 * talks to a node by node_post() and reads its atomics. */
#ifndef TESTS_CLUSTER_NODE_H
#define TESTS_CLUSTER_NODE_H

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/cluster.h"
#include "storage/snapshot.h"
#include "storage/table.h"
#include "tests/support/port.h"

#include <ftw.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define NODE_PATIENCE_MS 20000u
#define NODE_COOKIE      77u
#define NODE_COMMAND_LEN 64u
#define NODE_CACHE_BYTES 32768u /* small: logs are trimmed, snapshots sent */

/* Ends the test program at once, with a reason. */
#define node_check(condition)                                                  \
    do {                                                                       \
        if (!(condition)) {                                                    \
            (void)fprintf(stderr, "%s:%d: failed: %s\n", __FILE__, __LINE__,   \
                          #condition);                                         \
            abort();                                                           \
        }                                                                      \
    } while (0)

enum node_order {
    NODE_PROPOSE,    /* number: how many commands more */
    NODE_CHECKPOINT, /* cut one now */
    NODE_ADD,        /* number: node id, text: address */
    NODE_REMOVE,     /* number: node id */
    NODE_ASK,        /* number: node id, text: the question */
    NODE_BARRIER,    /* at the applied index */
    NODE_EXPORT,     /* number: the socket */
    NODE_STOP,       /* number: graceful? */
};

struct node_item {
    struct inbox_item item;
    uint64_t number;
    char text[64];
};

struct node {
    uint64_t id;
    char dir[96];
    char address[64];
    struct cluster *cluster;
    struct thread *thread;
    struct inbox *inbox;

    /* the cluster thread's */
    struct tables *state;
    uint64_t count, hash;
    struct table_write *rows; /* since the last checkpoint; values copied */
    size_t row_count, row_cap;
    uint64_t to_propose;
    bool checkpoint_wanted; /* once it may be cut */

    /* written by the cluster thread, read by the test */
    _Atomic uint64_t applied_count, applied_hash, index;
    _Atomic uint64_t proposed, done, lost;
    _Atomic uint64_t incarnation, leader, role;
    _Atomic uint64_t live, members, first_index;
    _Atomic uint64_t installs, checkpoints, meshes, removed;
    _Atomic uint64_t answers, failures, last_answer, barriers;
    _Atomic int added;
};

/* ---- the directory */

static inline int node_unlink(const char *path, const struct stat *st, int type,
                              struct FTW *at)
{
    return remove(path);
}

static inline void node_remove_dir(const char *dir)
{
    (void)nftw(dir, node_unlink, 8, FTW_DEPTH | FTW_PHYS);
}

static inline void node_init(struct node *n, uint64_t id, const char *dir)
{
    *n = (struct node){.id = id};
    (void)snprintf(n->dir, sizeof n->dir, "%s/%llu", dir,
                   (unsigned long long)id);
    node_check(mkdir(n->dir, 0700) == 0);
    (void)snprintf(n->address, sizeof n->address, "127.0.0.1:%u", port_free());
}

/* ---- the state */

static inline void node_open_state(struct node *n)
{
    char path[128];
    char error[256];
    (void)snprintf(path, sizeof path, "%s/state", n->dir);
    struct env_options opt = {.path = path,
                              .kind = "state",
                              .version = 1,
                              .map_bytes = (size_t)1 << 30,
                              .sync = true};
    if (tables_open(&n->state, &opt, error) != 0) {
        (void)fprintf(stderr, "%s\n", error);
        abort();
    }
}

/* Takes count and hash from the meta record; appends the position to out. */
static inline void node_load(struct node *n, struct buf *position)
{
    struct buf meta = {0};
    n->count = 0;
    n->hash = 0;
    if (tables_meta(n->state, &meta) == 0) {
        struct reader r = reader_of(buf_bytes(&meta));
        struct bytes p = reader_blob(&r);
        n->count = reader_u64(&r);
        n->hash = reader_u64(&r);
        node_check(reader_done(&r));
        buf_add(position, p.p, p.len);
    }
    buf_close(&meta);
    atomic_store(&n->applied_count, n->count);
    atomic_store(&n->applied_hash, n->hash);
}

static inline void node_drop_rows(struct node *n)
{
    for (size_t i = 0; i < n->row_count; i++) {
        mem_free((void *)(uintptr_t)n->rows[i].value.p);
    }
    n->row_count = 0;
}

static inline void node_checkpoint(struct node *n)
{
    struct buf position = {0};
    struct buf meta = {0};
    cluster_position(n->cluster, &position);
    buf_add_blob(&meta, buf_bytes(&position));
    buf_add_u64(&meta, n->count);
    buf_add_u64(&meta, n->hash);
    node_check(
        tables_commit(n->state, n->rows, n->row_count, buf_bytes(&meta)) == 0);
    node_drop_rows(n);
    cluster_checkpointed(n->cluster, buf_bytes(&position));
    buf_close(&position);
    buf_close(&meta);
    atomic_fetch_add(&n->checkpoints, 1);
}

/* ---- events */

static inline void node_on_apply(void *ctx, const struct cluster_entry *e)
{
    struct node *n = ctx;
    node_check(e->index > atomic_load(&n->index));
    n->count++;
    n->hash = hash_u64(n->hash + hash_stable(0, e->payload.p, e->payload.len));
    if (n->row_count == n->row_cap) {
        n->rows =
            mem_grow(n->rows, &n->row_cap, n->row_count + 1, sizeof *n->rows);
    }
    n->rows[n->row_count++] = (struct table_write){
        .table = 0,
        .key = e->index,
        .value =
            bytes_of(mem_dup(e->payload.p, e->payload.len), e->payload.len)};
    if (e->mine) {
        node_check(e->cookie == NODE_COOKIE);
        atomic_fetch_add(&n->done, 1);
    }
    atomic_store(&n->index, e->index);
    atomic_store(&n->applied_hash, n->hash);
    atomic_store(&n->applied_count, n->count);
}

static inline void node_on_live(void *ctx, const struct cluster_entry *at,
                                uint64_t node, uint64_t incarnation)
{
    struct node *n = ctx;
    atomic_store(&n->live, cluster_live(n->cluster));
}

static inline void node_on_level(void *ctx, const struct cluster_entry *at,
                                 uint32_t level)
{
}

static inline void node_on_open(void *ctx, uint64_t incarnation)
{
    struct node *n = ctx;
    node_check(atomic_load(&n->incarnation) == 0);
    atomic_store(&n->incarnation, incarnation);
}

static inline void node_on_closed(void *ctx, uint64_t incarnation)
{
    struct node *n = ctx;
    node_check(atomic_load(&n->incarnation) == incarnation);
    atomic_store(&n->incarnation, 0);
}

static inline void node_on_lost(void *ctx, uint64_t cookie)
{
    struct node *n = ctx;
    node_check(cookie == NODE_COOKIE);
    atomic_fetch_add(&n->lost, 1);
}

static inline void node_on_role(void *ctx, enum cluster_role role,
                                uint64_t leader, uint64_t term)
{
    struct node *n = ctx;
    atomic_store(&n->role, (uint64_t)role);
    atomic_store(&n->leader, leader);
}

static inline void node_on_barrier(void *ctx, uint64_t cookie, bool ok)
{
    struct node *n = ctx;
    node_check(cookie == NODE_COOKIE);
    atomic_fetch_add(ok ? &n->barriers : &n->failures, 1);
}

static inline void node_on_checkpoint_wanted(void *ctx)
{
    struct node *n = ctx;
    /* Once a turn: the core asks after every entry while the log is long. */
    n->checkpoint_wanted = true;
}

static inline void node_on_install(void *ctx, const char *staging,
                                   struct bytes meta)
{
    struct node *n = ctx;
    char path[128];
    (void)snprintf(path, sizeof path, "%s/state", n->dir);
    tables_close(n->state);
    node_check(snapshot_swap(staging, path) == 0);
    node_open_state(n);
    struct buf position = {0};
    node_load(n, &position);
    node_drop_rows(n);
    buf_close(&position);
    atomic_fetch_add(&n->installs, 1);
    cluster_installed(n->cluster, n->state);
}

static inline void node_on_mesh(void *ctx, const struct channel *channel,
                                uint64_t node, uint64_t incarnation,
                                uint32_t worker, struct bytes rest)
{
    struct node *n = ctx;
    struct channel came = *channel;
    channel_close(&came);
    atomic_fetch_add(&n->meshes, 1);
}

/* Answers with the question and one more byte. */
static inline void node_on_request(void *ctx, uint64_t node,
                                   uint64_t request_id, struct bytes body)
{
    struct node *n = ctx;
    struct buf b = {0};
    buf_add(&b, body.p, body.len);
    buf_add_u8(&b, '!');
    cluster_answer(n->cluster, node, request_id, buf_bytes(&b));
    buf_close(&b);
}

static inline void node_on_answer(void *ctx, uint64_t cookie, bool ok,
                                  struct bytes body)
{
    struct node *n = ctx;
    node_check(cookie == NODE_COOKIE);
    atomic_store(&n->last_answer, body.len);
    atomic_fetch_add(ok ? &n->answers : &n->failures, 1);
}

static inline void node_on_removed(void *ctx)
{
    struct node *n = ctx;
    atomic_fetch_add(&n->removed, 1);
}

static const struct cluster_events node_events = {
    .apply = node_on_apply,
    .node_up = node_on_live,
    .node_down = node_on_live,
    .level = node_on_level,
    .incarnation_open = node_on_open,
    .incarnation_closed = node_on_closed,
    .proposal_lost = node_on_lost,
    .role = node_on_role,
    .barrier_done = node_on_barrier,
    .checkpoint_wanted = node_on_checkpoint_wanted,
    .install = node_on_install,
    .mesh_accept = node_on_mesh,
    .request = node_on_request,
    .answer = node_on_answer,
    .removed = node_on_removed,
};

/* ---- orders and the thread */

static inline void node_on_order(void *ctx, struct inbox_item *item)
{
    struct node *n = ctx;
    struct node_item *o = (struct node_item *)(void *)item;
    switch ((enum node_order)item->type) {
    case NODE_PROPOSE:
        n->to_propose += o->number;
        break;
    case NODE_CHECKPOINT:
        node_checkpoint(n);
        break;
    case NODE_ADD:
        atomic_store(&n->added,
                     cluster_member_add(n->cluster, o->number, o->text));
        break;
    case NODE_REMOVE:
        atomic_store(&n->added, cluster_member_remove(n->cluster, o->number));
        break;
    case NODE_ASK:
        cluster_request(n->cluster, o->number, bytes_str(o->text), NODE_COOKIE,
                        2000);
        break;
    case NODE_BARRIER:
        cluster_barrier(n->cluster, cluster_applied(n->cluster), NODE_COOKIE);
        break;
    case NODE_EXPORT:
        node_check(cluster_export(n->cluster, (int)o->number) == 0);
        break;
    case NODE_STOP:
        cluster_stop(n->cluster, o->number != 0);
        break;
    }
    mem_free(o);
}

static inline bool node_before_sleep(void *ctx)
{
    struct node *n = ctx;
    bool busy = false;
    uint8_t command[NODE_COMMAND_LEN] = {0};
    while (n->to_propose > 0) {
        uint64_t number = atomic_load(&n->proposed) + 1;
        memcpy(command, &n->id, sizeof n->id);
        memcpy(command + 8, &number, sizeof number);
        if (cluster_propose(n->cluster, bytes_of(command, sizeof command),
                            NODE_COOKIE) != 0) {
            break;
        }
        atomic_store(&n->proposed, number);
        n->to_propose--;
        busy = true;
    }
    /* The route table of these nodes is always up to date. */
    cluster_published(n->cluster, cluster_applied(n->cluster));
    if (n->checkpoint_wanted && !cluster_streaming(n->cluster)) {
        n->checkpoint_wanted = false;
        node_checkpoint(n);
        busy = true;
    }
    struct cluster_status status;
    cluster_status(n->cluster, &status);
    atomic_store(&n->members, status.member_count);
    atomic_store(&n->first_index, status.first_index);
    return !inbox_sleep(n->inbox) || busy;
}

static inline void node_after_sleep(void *ctx)
{
    struct node *n = ctx;
    inbox_awake(n->inbox);
    (void)inbox_drain(n->inbox);
}

static inline void node_run(void *arg)
{
    struct node *n = arg;
    cluster_run(n->cluster, node_before_sleep, node_after_sleep, n);
}

/* `members` NULL: alone when n is 0 and `listen` is false, else blank. */
static inline void node_start(struct node *n, const struct cluster_member *m,
                              size_t count, bool listen)
{
    char staging[128];
    char state[128];
    (void)snprintf(staging, sizeof staging, "%s/staging", n->dir);
    (void)snprintf(state, sizeof state, "%s/state", n->dir);
    node_check(snapshot_recover(staging, state) == 0);
    node_open_state(n);
    struct buf position = {0};
    node_load(n, &position);
    struct cluster_options opt = {
        .id = n->id,
        .name = "test",
        .secrets.primary = "a secret of the test",
        .data_dir = n->dir,
        .listen = listen ? n->address : NULL,
        .bootstrap = m,
        .bootstrap_n = count,
        .map_bytes = (size_t)1 << 30,
        .cache_bytes_max = NODE_CACHE_BYTES,
        .level = 1,
        .state = n->state,
        .position = buf_bytes(&position),
        .events = &node_events,
        .events_ctx = n,
    };
    char error[256] = "";
    atomic_store(&n->incarnation, 0);
    atomic_store(&n->index, 0);
    if (cluster_open(&n->cluster, &opt, error) != 0) {
        (void)fprintf(stderr, "cluster_open: %s\n", error);
        abort();
    }
    buf_close(&position);
    n->inbox = inbox_create(cluster_base(n->cluster), node_on_order, n);
    n->thread = thread_start("cluster", node_run, n);
}

static inline void node_post(struct node *n, enum node_order order,
                             uint64_t number, const char *text)
{
    struct node_item *o = mem_zalloc(1, sizeof *o);
    o->item.type = (int)order;
    o->number = number;
    if (text != NULL) {
        (void)snprintf(o->text, sizeof o->text, "%s", text);
    }
    inbox_post(n->inbox, &o->item);
}

static inline void node_stop(struct node *n, bool graceful)
{
    node_post(n, NODE_STOP, graceful, NULL);
    thread_join(n->thread);
    inbox_destroy(n->inbox);
    cluster_close(n->cluster);
    tables_close(n->state);
    node_drop_rows(n);
    mem_free(n->rows);
    n->rows = NULL;
    n->row_cap = 0;
    n->to_propose = 0;
    n->cluster = NULL;
}

/* Waits until the condition holds; it reads atomics only. */
#define node_await(condition)                                                  \
    do {                                                                       \
        uint64_t end_ms_ = clock_mono_ms() + NODE_PATIENCE_MS;                 \
        while (!(condition)) {                                                 \
            if (clock_mono_ms() > end_ms_) {                                   \
                (void)fprintf(stderr, "%s:%d: timed out: %s\n", __FILE__,      \
                              __LINE__, #condition);                           \
                abort();                                                       \
            }                                                                  \
            (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);     \
        }                                                                      \
    } while (0)

#endif
