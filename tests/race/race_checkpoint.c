/* The checkpoint thread beside a machine that goes on: writes, an install, a
 * stop in the middle of a write. For ThreadSanitizer. */
#include "base/hash.h"
#include "base/mem.h"
#include "broker/state/machine/checkpoint.h"
#include "storage/snapshot.h"
#include "tests/support/silent_events.h"

#include <assert.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

#define ROUNDS 20

static const struct machine_options options = {.self = 1,
                                               .events = &silent_events};

struct node {
    struct event_base *base;
    struct machine *machine;
    struct tables *tables;
    struct checkpoint *checkpoint;
    uint64_t index;
    size_t done;
    bool loaded;
};

static void on_position(void *ctx, struct buf *out)
{
    const struct node *n = ctx;
    buf_add_u64(out, n->index);
}

static void on_done(void *ctx, struct bytes position)
{
    struct node *n = ctx;
    n->done++;
}

static void on_loaded(void *ctx, struct machine *m, struct tables *t,
                      const char *error)
{
    struct node *n = ctx;
    assert(error == NULL);
    assert(machine_hash(m) == machine_hash(n->machine));
    machine_destroy(n->machine);
    n->machine = m;
    n->tables = t;
    n->loaded = true;
}

static void publish(struct node *n, size_t topics)
{
    char topic[32];
    n->index++;
    (void)snprintf(topic, sizeof topic, "t/%zu", (size_t)n->index % topics);
    struct command c = {.type = COMMAND_PUBLISH};
    c.publish.expiry_s = UINT32_MAX;
    c.publish.message = (struct message_parts){
        .topic = bytes_str(topic),
        .payload = bytes_of(&n->index, n->index % 7 == 0 ? 0 : 8),
        .qos = 1,
        .retain = true};
    struct buf batch = {0};
    command_encode(&batch, &c);
    struct machine_at at = {
        .index = n->index, .stamp_ms = n->index, .node = 1, .incarnation = 1};
    int count = machine_apply(n->machine, &at, buf_bytes(&batch), NULL, 0);
    assert(count == 1);
    buf_close(&batch);
}

/* Until one checkpoint is durable; the machine changes all the while. */
static void checkpoint_one(struct node *n)
{
    size_t done = n->done;
    checkpoint_ask(n->checkpoint);
    while (n->done == done) {
        for (int i = 0; i < 20; i++) {
            publish(n, 500);
        }
        (void)checkpoint_step(n->checkpoint, 1, 0, false);
        (void)event_base_loop(n->base, EVLOOP_NONBLOCK);
    }
}

static void stage(struct node *n, const struct env_options *env)
{
    struct snapshot_reader *r = NULL;
    struct snapshot_writer *w = NULL;
    struct buf chunk = {0};
    char error[256];
    int rc = snapshot_reader_open(&r, n->tables);
    assert(rc == 0);
    rc = snapshot_writer_open(&w, env, error);
    assert(rc == 0);
    int more = 1;
    while (more == 1) {
        buf_clear(&chunk);
        more = snapshot_reader_next(r, &chunk, 65536);
        rc = snapshot_writer_feed(w, buf_bytes(&chunk));
        assert(more >= 0 && rc == 0);
    }
    rc = snapshot_writer_finish(w);
    assert(rc == 0);
    snapshot_writer_close(w);
    snapshot_reader_close(r);
    buf_close(&chunk);
}

static void install(struct node *n, const struct env_options *staging,
                    const struct env_options *state)
{
    checkpoint_ask(n->checkpoint);
    size_t done = n->done;
    while (n->done == done) {
        (void)checkpoint_step(n->checkpoint, 1, 0, false);
        (void)event_base_loop(n->base, EVLOOP_NONBLOCK);
    }
    stage(n, staging);
    checkpoint_load_staged(n->checkpoint, staging->path, state, &options);
    n->loaded = false;
    while (!n->loaded) {
        (void)event_base_loop(n->base, EVLOOP_ONCE);
    }
}

int main(void)
{
    char dir[] = "/tmp/race_checkpoint.XXXXXX";
    char *made = mkdtemp(dir);
    assert(made != NULL);
    char *state_path = mem_printf("%s/state", dir);
    char *staging_path = mem_printf("%s/staging", dir);
    struct env_options state = {.path = state_path,
                                .kind = "state",
                                .version = CHECKPOINT_FORMAT,
                                .version_max = CHECKPOINT_FORMAT_MAX,
                                .map_bytes = 1u << 28};
    struct env_options staging = state;
    staging.path = staging_path;
    hash_init();

    struct node n = {.base = event_base_new()};
    n.machine = machine_create(&options);
    char error[256];
    int rc = tables_open(&n.tables, &state, error);
    assert(rc == 0);
    struct checkpoint_events events = {.position = on_position,
                                       .done = on_done,
                                       .loaded = on_loaded,
                                       .ctx = &n};
    n.checkpoint = checkpoint_start(n.base, n.machine, n.tables, &events);
    struct machine_at up = {.index = ++n.index, .stamp_ms = 1};
    machine_node_up(n.machine, &up, 1, 1);
    for (int round = 0; round < ROUNDS; round++) {
        checkpoint_one(&n);
        if (round % 5 == 4) {
            install(&n, &staging, &state);
        }
    }
    checkpoint_ask(n.checkpoint);
    while (checkpoint_step(n.checkpoint, 1, 0, false)) {
        publish(&n, 500);
    }
    checkpoint_stop(n.checkpoint);
    machine_destroy(n.machine);
    tables_close(n.tables);
    event_base_free(n.base);

    char *command = mem_printf("rm -r %s", dir);
    rc = system(command);
    mem_free(command);
    mem_free(state_path);
    mem_free(staging_path);
    return rc == 0 ? 0 : 1;
}
