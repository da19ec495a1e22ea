/* Applies a sink's `where` to the messages that its runner is fed. Those that
 * do not match never enter the window, so they use none of the sink's rate and
 * say nothing about the destination's health. Pure. Owner: the sink's thread.
 */
#ifndef BROKER_SINKS_SCREEN_H
#define BROKER_SINKS_SCREEN_H

#include "broker/sinks/batch.h"
#include "broker/sinks/runner.h"
#include "plugins/sinks/common/where.h"

/* `options` are those of a struct sink_record. Returns NULL if they have no
 * valid `where`; a definition with an invalid one never opens. */
struct sink_where *sink_screen_load(struct bytes options);

/* Moves the items that match to the front, and returns their number. The others
 * are released, and added to the report as filtered or rejected. `count` is 1
 * to SINK_BATCH_MAX. `buffer` is scratch memory. */
size_t sink_screen(const struct sink_where *where,
                   struct sink_batch_buffer *buffer, struct sink_item *items,
                   size_t count, struct sink_report *report);

#endif
