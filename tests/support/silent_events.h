/* A machine that talks to nobody: effects that nobody looks at. Programs that
 * look at some copy the table and put their own functions in. */
#ifndef TESTS_SUPPORT_SILENT_EVENTS_H
#define TESTS_SUPPORT_SILENT_EVENTS_H

#include "broker/state/machine/machine.h"

static inline void silent_opened(void *ctx, const struct machine_opened *o)
{
}
static inline void silent_subscription(void *ctx, uint64_t node, uint64_t conn,
                                       const struct machine_subscription *s)
{
}
static inline void silent_close(void *ctx, uint64_t node, uint64_t conn,
                                uint64_t session, uint8_t reason)
{
}
static inline void silent_deliver(void *ctx, const struct machine_delivery *d)
{
}
static inline void silent_pubrel(void *ctx, uint64_t node, uint64_t conn,
                                 uint64_t session, uint64_t seq)
{
}
static inline void silent_group_deliver(void *ctx, const struct group_member *m,
                                        uint64_t entry, struct message *msg,
                                        bool dup)
{
}
static inline bool silent_publish(void *ctx, struct message *msg,
                                  uint64_t index)
{
    return false;
}
static inline void silent_route(void *ctx, struct bytes filter, uint64_t nodes,
                                bool durable)
{
}
static inline void silent_group_changed(void *ctx, const struct group *g,
                                        const struct group_member *m,
                                        bool joined)
{
}
static inline void silent_dropped(void *ctx, int counter, uint64_t n)
{
}

static const struct machine_events silent_events = {
    .opened = silent_opened,
    .subscription = silent_subscription,
    .close_connection = silent_close,
    .deliver = silent_deliver,
    .pubrel = silent_pubrel,
    .group_deliver = silent_group_deliver,
    .publish = silent_publish,
    .route = silent_route,
    .group_changed = silent_group_changed,
    .dropped = silent_dropped,
};

#endif
