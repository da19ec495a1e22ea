/* Applies the recorded logs on standard input.
 *
 * Without an argument, it prints each log in which a hash differs, and then
 * fails. With --sign, it copies the logs to standard output with its own
 * hashes, and leaves out the entries that it cannot decode.
 *
 * record.py also compiles this file against each release. */
#include "base/hash.h"
#include "broker/state/machine/machine.h"
#include "tests/broker/state/recorded/call.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* It has no clients, so it gets only the common effects. */
#define ABSENT_NODE 63

struct player {
    bool signs;
    struct machine *machine;
    char name[256];
    bool differs; /* in this log */
    size_t logs, failures;
};

static bool on_publish(void *ctx, struct message *msg, uint64_t index)
{
    return false;
}

static void on_route(void *ctx, struct bytes filter, uint64_t nodes,
                     bool durable)
{
}

static void on_group(void *ctx, const struct group *g,
                     const struct group_member *m, bool joined)
{
}

static void on_dropped(void *ctx, int counter, uint64_t n)
{
}

static void begin_log(struct player *p, struct bytes name)
{
    static const struct machine_events events = {.publish = on_publish,
                                                 .route = on_route,
                                                 .group_changed = on_group,
                                                 .dropped = on_dropped};
    machine_destroy(p->machine);
    p->machine = machine_create(
        &(struct machine_options){.self = ABSENT_NODE, .events = &events});
    (void)snprintf(p->name, sizeof p->name, "%.*s", (int)name.len, name.p);
    p->differs = false;
    p->logs++;
}

static bool decodes(struct bytes batch)
{
    struct reader r = reader_of(batch);
    struct command c;
    int status = 1;
    while (status == 1) {
        status = command_next(&r, &c);
    }
    return status == 0;
}

static void report(struct player *p, const struct call *call, const char *what)
{
    if (!p->differs) {
        (void)fprintf(stderr, "%s: %s at index %" PRIu64 ", level %d\n",
                      p->name, what, call->index, call->level);
        p->differs = true;
        p->failures++;
    }
}

static void hash_state(struct player *p, const struct call *call,
                       uint64_t *stored)
{
    assert(call->size == sizeof *stored);
    uint64_t hash = machine_hash(p->machine);
    if (p->signs) {
        *stored = hash;
    } else if (*stored != hash) {
        report(p, call, "the state differs");
    }
}

static void play(struct player *p, const struct call *call, void *data)
{
    const struct bytes body = {data, call->size};
    const struct call_node *subject = data;
    struct machine_at at = {.index = call->index,
                            .stamp_ms = call->stamp_ms,
                            .node = call->node,
                            .incarnation = call->incarnation};
    at.level = call->level;
    assert(call->kind <= CALL_HASH);
    switch ((enum call_kind)call->kind) {
    case CALL_CREATE:
        begin_log(p, body);
        break;
    case CALL_APPLY:
        if (p->signs && !decodes(body)) {
            return;
        }
        if (machine_apply(p->machine, &at, body, NULL, 0) < 0) {
            report(p, call, "the entry is refused");
        }
        break;
    case CALL_LEVEL_RAISED:
        machine_level_raised(p->machine, &at);
        break;
    case CALL_NODE_UP:
        machine_node_up(p->machine, &at, subject->node, subject->incarnation);
        break;
    case CALL_NODE_DOWN:
        machine_node_down(p->machine, &at, subject->node, subject->incarnation);
        break;
    case CALL_HASH:
        hash_state(p, call, data);
        break;
    }
    if (p->signs) {
        (void)fwrite(call, sizeof *call, 1, stdout);
        (void)fwrite(data, 1, call->size, stdout);
    }
}

int main(int argc, char **argv)
{
    struct player p = {.signs = argc == 2 && strcmp(argv[1], "--sign") == 0};
    if (argc > 1 && !p.signs) {
        (void)fprintf(stderr, "usage: %s [--sign] <LOGS\n", argv[0]);
        return 2;
    }
    hash_init();
    struct call call;
    while (fread(&call, sizeof call, 1, stdin) == 1) {
        void *data = calloc(1, call.size + sizeof(struct call_node));
        assert(data != NULL);
        size_t size = fread(data, 1, call.size, stdin);
        assert(size == call.size);
        play(&p, &call, data);
        free(data);
    }
    machine_destroy(p.machine);
    (void)fprintf(stderr, "%zu of %zu logs differ\n", p.failures, p.logs);
    return p.failures > 0 || p.logs == 0 || fflush(stdout) != 0;
}
