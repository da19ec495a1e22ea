/* Commands, whole and damaged, for a machine that has a past: decoding never
 * reads beyond them, a decoded command encodes to what decodes to the same,
 * applying never crashes, each checkpoint loads to the same hash, and the
 * machine that was loaded goes on as the one that lived.
 *
 * Input: a batch of the log; and the same bytes as steps of {what u8, who u8,
 * how u8}. The low 5 bits of `what` are a command (scene.h) or a STEP_…; with
 * 0x80 a damage to the command follows (damage.h). An input of odd length runs
 * at the highest feature level, and any other at level 4. */
#include "base/hash.h"
#include "tests/fuzz/damage.h"
#include "tests/fuzz/scene.h"
#include "tests/support/state_invariants.h"

#include <assert.h>

#define INPUT_MAX 65536u
#define STEPS_MAX 48u

enum { STEP_WAIT = 28, STEP_LEAD, STEP_NODE, STEP_CHECKPOINT };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct world {
    struct machine *lived;
    struct machine *loaded; /* from the last checkpoint; NULL: none */
    struct tables_view disk;
    struct machine_at at;
    uint64_t incarnations[3]; /* by node */
    struct buf commands;      /* all that were well-formed */
};

static void decode(struct bytes batch)
{
    struct reader r = reader_of(batch);
    struct command c;
    while (command_next(&r, &c) == 1) {
        struct buf once = {0};
        struct buf twice = {0};
        command_encode(&once, &c);
        struct reader again = reader_of(buf_bytes(&once));
        struct command same;
        int status = command_next(&again, &same);
        assert(status == 1 && same.type == c.type && reader_done(&again));
        command_encode(&twice, &same);
        assert(bytes_equal(buf_bytes(&once), buf_bytes(&twice)));
        buf_close(&once);
        buf_close(&twice);
    }
}

static void apply(struct world *w, uint64_t node, struct bytes batch)
{
    decode(batch);
    w->at.index++;
    w->at.node = node;
    w->at.incarnation = w->incarnations[node];
    struct machine_result a = {0};
    struct machine_result b = {0};
    int n = machine_apply(w->lived, &w->at, batch, &a, 1);
    if (w->loaded != NULL) {
        int same = machine_apply(w->loaded, &w->at, batch, &b, 1);
        assert(same == n && a.reason == b.reason && a.ignored == b.ignored &&
               a.id == b.id);
    }
    if (n > 0) {
        buf_add(&w->commands, batch.p, batch.len);
    }
}

/* Yes and no in turn. */
static bool allow(void *ctx, const struct machine_late *late)
{
    bool *last = ctx;
    assert(late->client_id.len > 0 && late->message.topic.len > 0);
    *last = !*last;
    return *last;
}

/* What a leader would propose, with answers to its questions. */
static void lead(struct world *w)
{
    struct machine *m = w->lived;
    bool last = false;
    struct buf out = {0};
    for (int round = 0; round < 10; round++) {
        struct machine_judge judge = {.allow = allow, .ctx = &last, .left = 5};
        bool some = machine_propose_fire(m, w->at.stamp_ms, 4, &judge, &out);
        some |= machine_propose_expire(m, w->at.stamp_ms, 4, &judge, &out);
        some |= machine_work(m, &judge, &out);
        if (!some) {
            break;
        }
        apply(w, 1, buf_bytes(&out));
        buf_clear(&out);
    }
    buf_close(&out);
}

static void node_down(struct world *w, uint64_t node, bool returns)
{
    struct machine *both[] = {w->lived, w->loaded};
    w->at.index++;
    for (size_t i = 0; i < 2 && both[i] != NULL; i++) {
        machine_node_down(both[i], &w->at, node, w->incarnations[node]);
        if (returns) {
            machine_node_up(both[i], &w->at, node, w->incarnations[node] + 1);
        }
    }
    w->incarnations[node] += returns;
}

static void loaded_end(struct world *w)
{
    assert(w->loaded == NULL ||
           machine_hash(w->loaded) == machine_hash(w->lived));
    machine_destroy(w->loaded);
    w->loaded = NULL;
}

static void checkpoint(struct world *w)
{
    loaded_end(w);
    scene_checkpoint(&w->disk, w->lived);
    w->loaded = scene_load(&w->disk);
    assert(w->loaded != NULL);
    assert(machine_hash(w->loaded) == machine_hash(w->lived));
}

/* Type and version stay, and the length is right. */
static void damage_body(struct buf *command, struct reader *in)
{
    struct reader r = reader_of(buf_bytes(command));
    size_t head = reader_bytes(&r, 2).len;
    struct bytes whole = reader_blob(&r);
    struct buf body = {0};
    buf_add(&body, whole.p, whole.len);
    damage(&body, in);
    command->len = head;
    buf_add_blob(command, buf_bytes(&body));
    damage_fit(command);
    buf_close(&body);
}

static void step(struct world *w, struct reader *in)
{
    uint8_t what = reader_u8(in);
    struct scene_step s = {.type = what & 31u};
    s.who = reader_u8(in);
    s.how = reader_u8(in);
    if (s.type == STEP_WAIT) {
        w->at.stamp_ms += s.how * 100u;
    } else if (s.type == STEP_LEAD) {
        lead(w);
    } else if (s.type == STEP_NODE) {
        node_down(w, 1 + s.who % 2u, s.how % 2 != 0);
    } else if (s.type == STEP_CHECKPOINT) {
        checkpoint(w);
    } else {
        struct buf command = {0};
        uint64_t node = scene_command(w->lived, s, &command);
        if ((what & 0x80) != 0) {
            damage_body(&command, in);
        }
        apply(w, node, buf_bytes(&command));
        buf_close(&command);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > INPUT_MAX) {
        return 0;
    }
    hash_init();
    struct world w = {.incarnations = {0, 1, 1}};
    w.lived = scene_create(&w.at);
    if (size % 2 != 0) {
        scene_upgrade(w.lived, &w.at);
    }
    apply(&w, 1, bytes_of(data, size));
    struct reader in = reader_of(bytes_of(data, size));
    for (size_t i = 0; i < STEPS_MAX && !in.failed && reader_left(&in) > 0;
         i++) {
        step(&w, &in);
    }
    checkpoint(&w);
    scene_inspect(w.loaded);
    w.at.stamp_ms += 5000;
    lead(&w);
    loaded_end(&w);

    /* As a cluster of one: past the log, and then what meets that. */
    (void)machine_apply_volatile(w.lived, &w.at, buf_bytes(&w.commands), NULL,
                                 0);
    w.at.index++;
    (void)machine_apply(w.lived, &w.at, buf_bytes(&w.commands), NULL, 0);
    node_down(&w, 1, false);
    w.at.stamp_ms += 1u << 20;
    lead(&w);
    assert(state_violation(w.lived) == NULL);
    machine_destroy(w.lived);
    scene_close(&w.disk);
    buf_close(&w.commands);
    return 0;
}
