/* A machine with rows in every table, commands that mean something to it, and
 * a disk in memory, which takes the place of storage/table.c. */
#ifndef TESTS_FUZZ_SCENE_H
#define TESTS_FUZZ_SCENE_H

#include "broker/state/machine/machine.h"

/* ---- commands */

/* Any three numbers are a command. */
struct scene_step {
    uint8_t type; /* enum command_type; one that is none: PUBLISH */
    uint8_t who;  /* 2 bits: the client; the others: its filter, topic … */
    uint8_t how;  /* options, by type */
};

/* Appends it, with the ids that the machine has given. Returns the node that
 * would propose it, 1 or 2. */
uint64_t scene_command(struct machine *m, struct scene_step step,
                       struct buf *out);

/* A machine that has lived, up to *at; nodes 1 and 2 are in their first
 * incarnation. */
struct machine *scene_create(struct machine_at *at);
/* Raises that machine from level 4 to the highest, and gives it a job that
 * yields after lost connections. */
void scene_upgrade(struct machine *m, struct machine_at *at);
/* Reads what workers and the API would, and asserts that it makes sense. */
void scene_inspect(struct machine *m);

/* ---- the disk; zero-initialised it is empty */

struct tables_view {
    struct scene_row {
        uint8_t table;
        uint64_t key;
        struct buf value;
    } * rows; /* by table and key */
    size_t n, cap;
    const struct machine *loading;
};

void scene_write(struct tables_view *disk, const struct table_write *w);
/* Writes what has changed since the last time. */
void scene_checkpoint(struct tables_view *disk, struct machine *m);
/* NULL: refused. */
struct machine *scene_load(struct tables_view *disk);
void scene_close(struct tables_view *disk);

#endif
