/* Searches the history (broker/state/model/history.h) on any node. The disk
 * reader's thread reads it, one slice at a time. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_HISTORY_H
#define BROKER_REPLICA_HISTORY_H

#include "broker/state/history/history_record.h"

struct replica;

struct history_search {
    bool of_steps; /* search the records of steps' jobs instead */
    /* The index skips records without this key (history_index.h; 0: any) or
     * before this time, but `record` still gets some of them. */
    uint64_t key;
    uint64_t from_ms;
    /* Where the next slice begins. 0: at the oldest record. During `record`, it
     * is that record's position. */
    uint64_t cursor;
    /* Gets a borrowed record and its `ts`. Returns false to stop before it. */
    bool (*record)(struct history_search *search, uint64_t ts,
                   const struct history_record *record);
    /* Called once for each slice, perhaps before replica_search_history()
     * returns. Status: 0, or ERR_BUSY to try again later. With `more`, records
     * follow at `cursor`. */
    void (*done)(struct history_search *search, int status, bool more);

    /* Private. A search first reads those records of the reserve that the
     * history has deleted, and then goes on at `after_reserve`. */
    uint64_t deleted, after_reserve;
    bool reserve_is_over;
};
/* Reads one slice. The search must live until `done` is called. */
void replica_search_history(struct replica *r, struct history_search *search);

/* Private to broker/replica: call in each iteration of the event loop. After a
 * load, it reads the history once to rebuild the index. `now_ms` is a reading
 * of clock_boot_ms(). */
void replica_history_step(struct replica *r, uint64_t now_ms);

#endif
