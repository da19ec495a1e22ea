/* Backlogs larger than memory. The queue of a persistent session or a durable
 * group has a head in memory and, when that is full, a lane on disk:
 *
 *   publish --> lane (disk) -- REFILL --> head (memory) --> in flight
 *      '------- no lane, and room in the head ---^
 *
 * Only the head has behaviour: packet ids, QoS 2, strategies, time-outs.
 * Apply never reads a lane. The leader reads records on another thread and
 * proposes REFILL, which carries them. SHELVE moves the head of a queue that
 * no client reads back to the front of its lane. All this needs machine
 * level 2.
 *
 *   backlog.c                  the sizes of heads, and the records of lanes
 *   admission.h                where a message goes, and the bounds
 *   backlog_enqueue.c          adds a message to a group's backlog
 *   side_lanes.c               further lanes for a group's blocked jobs
 *   streams.h                  lanes that readers copy from
 *   backlog/backlog_side.c    when jobs move there, and back
 *   backlog/backlog_plan.c    what the leader reads and proposes
 *   backlog/backlog_refill.c  REFILL and SHELVE
 *
 * Settings (decimal bytes or messages; absent or 0: the default):
 *
 *   queue_memory_max   all heads; else queue_memory_auto, else 256 MiB
 *   queue_disk_max     all lanes; else queue_disk_auto, else no limit
 *   queue_disk_scale   the lanes' pages in percent of their estimate, as the
 *                      nodes have measured them; 100; from machine level 3 on
 *   backlog_bytes_max  one session or undeclared group; no limit, or 1 GiB
 *                      below DISK_SHARES_LEVEL
 *   queue_head_max     messages in one head; 65,536
 *
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_BACKLOG_H
#define BROKER_STATE_MODEL_BACKLOG_H

#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/events.h"

#define BACKLOG_MEMORY_DEFAULT (UINT64_C(256) << 20)
#define BACKLOG_BYTES_DEFAULT  (UINT64_C(1) << 30)
#define BACKLOG_HEAD_DEFAULT   65536u
/* The range of queue_disk_scale. LMDB merges pages that are 25 % full. */
#define BACKLOG_SCALE_MIN 100u
#define BACKLOG_SCALE_MAX 400u

struct backlog_status {
    uint64_t memory_bytes, memory_max; /* heads */
    uint64_t disk_bytes, disk_max;     /* lane pages; disk_max 0: no limit */
    uint64_t disk_messages;            /* without dead letters */
    uint64_t lanes;
    uint64_t key_lanes, key_lanes_max; /* see backlog_key_lanes_max() */
    uint64_t fanouts; /* messages that some receivers still lack */
    uint64_t dedup_keys, dedup_max;
    /* See struct ended_usage; ended_max is its basic_limit. */
    uint64_t ended_names, ended_max, ended_capacity, ended_horizon_s;
};
void backlog_status(const struct machine *m, struct backlog_status *out);
/* Its two bounds alone, in bytes, for callers that run in every iteration. */
uint64_t backlog_memory_max(const struct machine *m);
uint64_t backlog_disk_max(const struct machine *m);
/* Likewise, its memory_bytes. */
uint64_t backlog_memory_bytes(const struct machine *m);
/* From so many side lanes on, further keys share the lanes of their buckets. */
uint64_t backlog_key_lanes_max(const struct machine *m);
/* True while the lanes are at queue_disk_max. */
bool backlog_disk_is_full(const struct machine *m);
/* The bytes of pages that such an estimate of lanes.h stands for. */
uint64_t backlog_page_bytes(const struct machine *m, uint64_t estimated_bytes);
/* Has the leader stored FULL_DISKS_SETTING? */
bool backlog_disks_are_full(const struct machine *m);
/* The queue_disk_scale that this measurement calls for, rounded up to 5 %. It
 * is 0 while the pages are less than a tenth of queue_disk_max. */
uint16_t backlog_scale_of(const struct machine *m, struct lanes_footprint f);

struct lanes *machine_lanes(struct machine *m);
/* The lane of a persistent session; NULL if it has none. */
const struct lane *backlog_of_session(const struct machine *m,
                                      uint64_t session);
/* The QoS at which a record of such a lane will be delivered. */
uint8_t backlog_record_qos(const struct lane_record *record);

#endif
