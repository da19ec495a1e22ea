/* The cluster thread's object, for the files that make it up:
 * open.c (opening, closing), world.c (what its parts call), rounds.c (the
 * pacing of replication), pressure.c (disk and memory limits), store.c (the
 * space in the store) and cluster.c (the loop and the commands). */
#ifndef CLUSTER_CLUSTER_INTERNAL_H
#define CLUSTER_CLUSTER_INTERNAL_H

#include "base/inbox.h"
#include "cluster/cluster.h"
#include "cluster/core/core.h"
#include "cluster/log/reader.h"
#include "cluster/log/round_pacer.h"
#include "cluster/log/writer.h"
#include "cluster/net/gate.h"
#include "cluster/net/link.h"
#include "cluster/net/requests.h"
#include "cluster/snapshot/snapshots.h"
#include "cluster/space.h"
#include "cluster/verifier.h"
#include "storage/ballast.h"

struct event;

struct cluster_pressure {
    struct ballast *ballast;
    struct space_usage usage;
    struct space_verdict verdict;
    struct space_gauge usable;
    uint16_t page_percent;           /* see cluster_set_page_percent() */
    uint64_t measure_ms, reclaim_ms; /* when each is due next */
    uint64_t ours_or_free;           /* disk bytes, at the last measurement */
    bool busy, behind, memory_low;
    _Atomic enum cluster_refusal refusal;
    uint64_t refusal_node;
    struct cluster_shortages disk_shortages, memory_shortages;
    _Atomic bool paused;
};

struct cluster_round {
    bool paced; /* entries may wait for more */
    struct round_pacer pacer;
    uint64_t due_us;  /* monotonic, of the writes that wait; 0: none do */
    uint64_t late_us; /* see round_pacer_late_us() */
    struct cluster_unwritten {
        uint64_t last; /* index; 0: there are no entries */
        uint64_t bytes;
        bool urgent; /* more than an append, such as a vote */
    } unwritten;
    uint64_t written_us; /* when a follower last began to write entries */
};

struct cluster {
    /* immutable after cluster_open(), except for the secrets */
    struct hello_self self;
    struct hello_origin mesh_origin;
    char *name, *data_dir, *staging;
    bool alone;
    struct cluster_member listed[CLUSTER_NODES_MAX]; /* cluster_node lines */
    size_t listed_n;
    unsigned election_ms;
    const struct cluster_events *events;
    void *events_ctx;

    struct event_base *base;
    struct event *timer;
    struct inbox *inbox; /* enum cluster_message */
    struct inbox *log_inbox; /* CLUSTER_LOG_DONE, which need not always wake */
    struct tables *state; /* closed while a snapshot is installed */
    struct entry_log *log;
    struct log_writer *writer;
    struct log_reader *reader; /* if alone, NULL until a peer needs it */
    struct core *core;
    struct gate *gate; /* NULL: cluster of one */
    struct links *links;
    struct snapshots *snapshots;
    struct requests *requests;
    struct verifier *verifier; /* NULL while the state is closed */
    uint64_t verified_ms;      /* see cluster_status */
    _Atomic enum log_fault log_fault;

    unsigned owner; /* thread_self() of the loop, 0 before */
    bool in_turn;
    bool closing;
    uint64_t timeout_ms;          /* when core_timeout() is due, boot ms */
    uint64_t members_ms;          /* of the last look at the membership */
    bool sole;                    /* the only member, as of then */
    uint64_t applied, applied_ms; /* when that index was last seen to rise */

    uint64_t meshed; /* nodes whose mesh has ever connected, bit per id */

    bool led, leased; /* at the end of the last turn */
    bool clock_apart; /* and it was said */

    bool stop, graceful, transferring;
    uint64_t stop_ms; /* boot ms: when to stop even as leader */

    enum { INSTALL_NONE, INSTALL_WAITS, INSTALL_RUNS } install;
    struct buf install_meta;
    struct buf to_self; /* frames of requests to this node itself */

    struct cluster_pressure pressure;
    struct cluster_round round;

    _Atomic uint64_t lease;
    _Atomic int64_t time_offset;
    _Atomic uint64_t incarnation; /* the last one stored: open, or next */
};

/* Every way into the core begins here: the first one after the loop slept
 * begins a turn with fresh clocks. */
void cluster_enter(struct cluster *c);
/* The same with the present time. What is stamped must not seem older than it
 * is: a delay would end early. */
void cluster_enter_now(struct cluster *c);

/* ---- pressure.c */
/* The disks are measured again at the next step. Pass `state` if the state file
 * was opened, written or replaced, and otherwise NULL. */
void cluster_measure_state(struct cluster *c, struct tables *state);
void cluster_pressure_step(struct cluster *c, uint64_t now_ms);
void cluster_pressure_status(const struct cluster *c,
                             struct cluster_status *out);

/* ---- store.c */
/* After each checkpoint. */
void cluster_measure_pinned(struct cluster *c);
/* With each measurement of the disk: before the verdict, and after it. */
void cluster_measure_store(struct cluster *c);
void cluster_store_step(struct cluster *c, uint64_t now_ms);

/* ---- faults.c */
enum cluster_data_fault cluster_stored_fault(const struct cluster *c,
                                             bool unreadable);
/* As core_world.store_fault. */
void cluster_store_fault(void *ctx, enum cluster_data_fault fault);
/* Verifies this state from now on; NULL: none. */
void cluster_verify(struct cluster *c, struct tables *state);
void cluster_faults_step(struct cluster *c);

/* ---- rounds.c */
/* As core_world.write. */
void cluster_round_write(struct cluster *c, const struct core_write *w);
/* Passes on what was held back, unless it is to wait until round.due_us. */
void cluster_round_step(struct cluster *c);
/* Sleeps until round.due_us and returns true, if nothing else is expected. */
bool cluster_round_sleep(struct cluster *c);
/* Whether a finished log write should wake the loop. */
bool cluster_round_awaits_log(const struct cluster *c);
/* In how many ms cluster_round_step() is due; UINT64_MAX: nothing waits. */
uint64_t cluster_round_wait_ms(const struct cluster *c);

/* ---- world.c */
struct core_world cluster_world(struct cluster *c);
extern const struct links_events cluster_link_events;
extern const struct snapshots_events cluster_snapshot_events;
/* The inbox's: enum cluster_message. */
void cluster_on_message(void *ctx, struct inbox_item *item);
/* End of a turn: hands a staged snapshot to the user once nothing streams. */
void cluster_install_step(struct cluster *c);
/* End of a turn: frames of this node to itself; those that come meanwhile wait
 * for the next turn. True when there are such. */
bool cluster_deliver_to_self(struct cluster *c);

#endif
