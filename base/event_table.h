/* A bounded table of recent events, counted by code and subject, for the alarm
 * checks. Times are in any one clock. Pure. Owner: one thread at a time. */
#ifndef BASE_EVENT_TABLE_H
#define BASE_EVENT_TABLE_H

#include "base/bytes.h"

struct event_record {
    unsigned code;
    struct buf subject; /* raw bytes: escape for display */
    uint64_t count;
    uint64_t first_ms, last_ms;
    /* For an owner that also logs the events; 0 in a new record. */
    uint64_t logged, next_log_ms;
};

/* Zero-initialised is empty and valid. */
struct event_table {
    struct event_record *v; /* the most recent first */
    size_t count;
    uint64_t evicted_unlogged; /* events of records that were replaced */
};

/* Counts `n` events, and returns their record, which is valid until the next
 * change. A table always gets the same `max`; with so many records, a new one
 * replaces the least recent. */
struct event_record *event_table_note(struct event_table *all, size_t max,
                                      unsigned code, struct bytes subject,
                                      uint64_t n, uint64_t now_ms);
/* Removes the records whose last event is at least `age_ms` old. */
void event_table_expire(struct event_table *all, uint64_t now_ms,
                        uint64_t age_ms);
void event_table_close(struct event_table *all);

#endif
