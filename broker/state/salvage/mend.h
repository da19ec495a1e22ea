/* Makes a copy loadable that lacks rows to which others refer. Messages that
 * have lost their queue get a substitute session or group; other references are
 * cut. Private to broker/state/salvage. */
#ifndef BROKER_STATE_SALVAGE_MEND_H
#define BROKER_STATE_SALVAGE_MEND_H

#include "broker/state/salvage/internal.h"

struct mending {
    struct salvage *salvage;
    struct tables_view *view; /* as the current pass began */
    struct table_write *writes;
    size_t count, cap, bytes;
    struct buf value;               /* for mend_put() */
    struct u64map sessions, groups; /* struct substitute by id */
    uint64_t last_group, last_attach;
    int status; /* the first error, after which passes do nothing */
};

struct substitute {
    uint64_t messages;
    uint64_t entries; /* of those, in a session's head */
};

typedef int mend_visit_fn(void *ctx, uint64_t key, struct bytes value);

/* Visits a table. It sees all writes from before the call. */
void mend_pass(struct mending *m, enum row_table table, mend_visit_fn *visit,
               void *ctx);
bool mend_has(const struct mending *m, enum row_table table, uint64_t key);
/* 0 if the table is empty. This is a pass. */
uint64_t mend_last_key(struct mending *m, enum row_table table);
/* Writes m->value, and clears it. Both return m->status. */
int mend_put(struct mending *m, enum row_table table, uint64_t key);
int mend_remove(struct mending *m, enum row_table table, uint64_t key);
/* Finds or adds one in m->sessions or m->groups. */
struct substitute *mend_substitute(struct u64map *map, uint64_t id);
/* Frees the values too. */
void mend_close_map(struct u64map *map);

/* ---- mend_lanes.c */
void mend_lanes(struct mending *m);

#endif
