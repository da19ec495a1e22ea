/* The sinks and bridges of a restored node, which call the same destinations as
 * those of the original. Finds them, pauses them on request, and reports them.
 * Owner: the main thread, while the node is stopped. */
#ifndef ADMIN_AVOCETD_OUTBOUND_H
#define ADMIN_AVOCETD_OUTBOUND_H

#include "base/bytes.h"
#include "broker/state/model/sinks.h"

struct config;
struct tables;

/* Set `pause`, and zero the rest. */
struct outbound {
    bool pause;
    bool bridges_paused; /* in the backup */
    size_t sink_count;
    struct outbound_sink {
        char name[SINK_NAME_MAX + 1];
        bool paused;    /* in the backup */
        uint64_t key;   /* of its row */
        struct buf row; /* with the sink paused */
    } sinks[SINKS_MAX];
};

/* For offline_options.review; `ctx` is a struct outbound. Returns 0,
 * ERR_CORRUPT, or an error of tables_commit(). */
int outbound_review(void *ctx, struct tables *state);
/* Prints how to resume what is paused, and warns on stderr of the rest. */
void outbound_report(const struct outbound *o, const struct config *cfg,
                     bool frozen);
void outbound_close(struct outbound *o);

#endif
