/* Records what worker threads observe of the shared groups that are in memory,
 * for the alarms. A worker knows only a group's id. Times are cluster time.
 * Owner: any thread. */
#ifndef BASE_REPORT_MEMORY_GROUPS_H
#define BASE_REPORT_MEMORY_GROUPS_H

#include <stddef.h>
#include <stdint.h>

/* Groups for each kind of event. A further one replaces the least recent. */
#define MEMORY_GROUPS_MAX 256U

/* All concern only messages at QoS 1 and 2. */
enum memory_group_event {
    MEMORY_GROUP_BACKLOG, /* messages keep waiting for a busy member */
    MEMORY_GROUP_DISCARD, /* a member has left, and no other gets its message */
    MEMORY_GROUP_MISS,    /* a message came after the last member had left */
    MEMORY_GROUP_EVENTS
};

struct memory_group_record {
    uint64_t group;
    uint64_t count; /* of events since first_ms */
    uint64_t first_ms, last_ms;
};

void memory_groups_note(enum memory_group_event event, uint64_t group,
                        uint64_t now_ms);
/* Forgets the groups whose last event is at least `age_ms` old, and copies the
 * others, the most recent first. Returns their number. */
size_t memory_groups_list(enum memory_group_event event, uint64_t now_ms,
                          uint64_t age_ms,
                          struct memory_group_record out[MEMORY_GROUPS_MAX]);

/* The discards between these two calls are logged, because no alarm check of a
 * stopping node follows, and it may be the only node. */
void memory_groups_begin_stop(void);
void memory_groups_end_stop(void);

#endif
