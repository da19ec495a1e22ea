/* The inside of the simulator: nodes with clock, disk and links, and the queue
 * of what happens next. */
#ifndef SIM_SIM_WORLD_H
#define SIM_SIM_WORLD_H

#include "base/hashmap.h"
#include "base/list.h"
#include "cluster/common/read.h"
#include "tests/sim/sim.h"

enum {
    SIM_NODES_MAX = 7,
    SIM_THREADS = 3, /* of a node: 0 is the cluster thread, then workers */
    SIM_MS = 1000,   /* the world counts in us */
};

enum sim_event_kind {
    SIM_FRAME,          /* to node, from peer */
    SIM_LINK,           /* node sees its link to peer up (a 1) or down */
    SIM_CONNECT,        /* try to bring up node - peer */
    SIM_TIMER,          /* core_next_timeout() */
    SIM_DISK,           /* the batch in flight is durable */
    SIM_LOG_READ,       /* node has read the entries in `data` for peer */
    SIM_CHECKPOINT,     /* so is the checkpoint */
    SIM_PUBLISH,        /* the workers' tables include index a */
    SIM_STREAM,         /* node reads a checkpoint >= a for peer */
    SIM_STREAM_ARRIVED, /* at node, from peer */
    SIM_STREAM_ENDED,   /* node's stream to peer, in life a of their link */
    SIM_INSTALLED,      /* the staged snapshot is loaded */
    SIM_STEP,           /* clients of node act */
    SIM_WAKE,           /* thread a of node has something to do */
    SIM_DIAL,           /* peer wants to connect its socket a to node */
    SIM_BYTES,          /* `life` bytes come to socket a of node, from peer */
    SIM_CUT,            /* node takes a checkpoint */
    SIM_RESUME,         /* node runs again */
    SIM_START,          /* node starts */
    SIM_FAULT,
    SIM_DISK_FAULT,
    SIM_HARDWARE, /* a: enum hardware_event */
};

struct sim_event {
    uint64_t at, seq;
    enum sim_event_kind kind;
    uint64_t node, peer;
    uint64_t life; /* of the node (or link): another one, and it is void */
    uint64_t a;
    struct buf data, more;
};

/* A log record on disk. */
struct sim_record {
    uint64_t term;
    uint8_t type;
    struct buf payload;
};

struct sim_disk {
    uint64_t term, voted_for, incarnation;
    uint64_t first; /* index of records[0] */
    struct sim_record *records;
    size_t n, cap;
    uint64_t bytes;             /* of their payloads */
    struct buf position, state; /* the checkpoint */
    enum cluster_data_fault fault;
};

/* A write that waits for the disk. */
struct sim_write {
    struct core_write w; /* records point to copies */
    struct sim_record *records;
    uint64_t incarnation; /* instead of w, if not 0 */
};

struct sim_node {
    struct sim *sim;
    uint64_t id;
    /* Whom the core tells. */
    const struct cluster_events *events;
    void *events_ctx;
    struct cluster *cluster;       /* NULL: nobody opened one */
    struct checkpoint *checkpoint; /* the same */
    struct hardware *hardware;     /* NULL: work takes no time */
    struct sim_thread {
        uint64_t wake_at;   /* 0: nobody wakes it */
        struct list events; /* struct event */
    } threads[SIM_THREADS];
    /* What the cluster thread would have posted, had it not been stopped. */
    struct sim_post {
        struct inbox *to;
        struct inbox_item *first, *last;
    } * late;
    size_t late_n, late_cap;
    uint64_t stopped_until; /* us */
    bool alive, paused, cutting, installing;
    uint32_t level_max; /* that it offers from its next start on; 0: all */
    bool outsider; /* it has another history, which is not checked */
    bool wiped; /* joins again instead of beginning a cluster */
    uint64_t life;
    struct core *core;
    void *machine;
    struct sim_disk disk;
    struct sim_write *writes;
    size_t writes_n, writes_cap, in_flight;
    bool disk_busy;
    uint64_t sync_us;                   /* added to each sync of the log */
    uint64_t distance_us;               /* added to each frame from or to it */
    uint64_t disk_hangs_until;          /* us */
    struct buf cut_position, cut_state; /* checkpoint on its way to disk */
    struct buf staged_position, staged_state;
    struct sim_event *inbox; /* while paused */
    size_t inbox_n, inbox_cap;
    uint64_t boot_base_ms;
    int64_t drift_ppm, wall_offset_ms;
    uint64_t timer_at;
    uint64_t incarnation; /* open one, 0: none */
    uint64_t up_index;    /* of the entry that opened it */
    uint64_t lease_until; /* as its workers see it */
    uint64_t published;
    uint64_t last_index, last_stamp; /* applied */
    struct cluster_read read;        /* done is NULL unless it is pending */
    uint64_t read_top;               /* sim.top when it began */
    bool in_turn;
};

struct sim_link {
    bool up, cut; /* cut: what is sent this way is lost */
    uint64_t life;
    uint64_t last_at;    /* keeps the order */
    uint64_t greeted_at; /* the same for greetings, where frames are reordered */
};

struct sim_applied {
    uint64_t entry, state; /* hashes, 0: not seen */
};

struct sim {
    struct sim_options opt;
    /* Who runs now: clocks, inboxes and events are this thread's. */
    struct sim_node *running;
    unsigned thread;
    uint64_t rounds; /* of event loops */
    struct sim_socket *sockets;
    size_t sockets_n, sockets_cap;
    struct rand random;
    uint64_t now, seq;
    struct sim_event *heap;
    size_t heap_n, heap_cap;
    struct sim_node nodes[SIM_NODES_MAX + 1];
    struct sim_link links[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];
    struct cluster_member bootstrap[SIM_NODES_MAX];
    size_t bootstrap_n; /* the founders list so many */
    bool grows;         /* the others list all nodes, and join by themselves */
    uint64_t replicas;  /* nodes with cluster_role replica, bit per id */
    uint32_t origin;    /* of the one cluster that may exist */
    /* The weather of this seed. */
    bool reorder, lossy, calm;
    bool storm; /* processes die all the time, disks are slow */
    uint64_t delay_max, disk_max, cut_max, cache_bytes;
    uint64_t log_stalls_us;  /* the sum of the rare long writes to a log */
    uint64_t mesh_delay_max; /* us; 0: delay_max */
    unsigned faults; /* kinds that may happen, bit per kind */
    /* Of faults that came later: a seed without them runs as it always did. */
    struct rand disk_random;
    /* What is checked (sim_check.c). */
    struct u64map leaders; /* term -> node */
    struct sim_applied *applied;
    size_t applied_cap;
    uint64_t top;                       /* largest index applied anywhere */
    uint64_t acked;                     /* largest index acknowledged */
    uint64_t closed[SIM_NODES_MAX + 1]; /* largest incarnation closed */
    uint64_t barrier_index;             /* largest reached barrier */
    struct u64map barriers;             /* id -> struct sim_barrier */
    uint64_t barrier_id;
    void *shared;
    bool failed;
    char error[256];
};

extern struct sim *sim_current;

/* ---- sim_world.c */
/* With --verbose: a line about what happened. */
void sim_trace(struct sim *s, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
void sim_schedule(struct sim *s, uint64_t delay_us, struct sim_event e);
uint64_t sim_below(struct sim *s, uint64_t bound);
/* Draws the weather and the clocks, and schedules the start of all nodes. */
void sim_begin(struct sim *s);
/* Runs until then (us), or a failure. */
void sim_advance(struct sim *s, uint64_t until);
struct sim_node *sim_leader(struct sim *s);
uint64_t sim_boot_ms(const struct sim_node *n);
uint64_t sim_wall_ms(const struct sim_node *n);
void sim_turn_begin(struct sim_node *n);
void sim_turn_end(struct sim_node *n);
/* Starts a round of replication, in most turns. */
void sim_replicate(struct sim_node *n);
void sim_arm_timer(struct sim_node *n);
/* Is the event still meant for this life of the node or link? */
bool sim_event_is_current(const struct sim_node *n, const struct sim_event *e);
/* Passes an event to the cluster thread, within a turn. */
void sim_node_event(struct sim_node *n, struct sim_event *e);
void sim_links_reset(struct sim *s, uint64_t a, uint64_t b, uint64_t delay_us);

/* ---- sim_ground.c */
/* What follows is done by that thread. */
void sim_run_as(struct sim_node *n, unsigned thread);
/* Has a thread run then (us), or sooner. */
void sim_wake_at(struct sim_node *n, unsigned thread, uint64_t at);
/* As soon as the machine has time for it. */
void sim_wake(struct sim_node *n, unsigned thread);
/* Calls back for the running thread's events that are due. */
void sim_loop(void);
/* Its turn is over: has it woken for the next ones. */
void sim_rest(void);
/* The cluster thread runs again, after it was stopped in a turn. */
void sim_post_late(struct sim_node *n);
/* Handles the oldest item, if any. True if more are left. */
bool sim_inbox_step(struct inbox *in);

/* ---- sim_socket.c */
enum { SIM_FD = 1 << 20 }; /* the first descriptor of ours */
void sim_socket_dialled(struct sim_node *n, const struct sim_event *e);
void sim_socket_arrived(struct sim *s, const struct sim_event *e);
/* What of EV_READ and EV_WRITE it is ready for; `thread` is told of changes. */
short sim_socket_ready(int fd, unsigned thread);
/* Breaks the connections between two nodes: what is on its way is lost. */
void sim_sockets_reset(struct sim *s, uint64_t a, uint64_t b);
void sim_sockets_close(struct sim *s);

/* ---- sim_cluster.c */
/* Around what a turn brings to the core. */
void sim_cluster_begin(struct sim_node *n);
void sim_cluster_end(struct sim_node *n);

/* ---- sim_state.c */
/* Appends `rows` with one row added or replaced. */
void sim_state_put(struct bytes rows, uint8_t table, uint64_t key,
                   struct bytes value, struct buf *out);
/* What the next tables_open() finds. */
void sim_state_found(struct bytes rows);
/* Appends the rows as they are now: the next checkpoint. */
void sim_state_cut(struct checkpoint *c, struct buf *out);
/* The same in three steps, between which the node goes on. The first appends
 * the position and returns the bytes to write. The second appends the rows. */
uint64_t sim_state_freeze(struct checkpoint *c, struct buf *position);
void sim_state_write(struct checkpoint *c, struct buf *out);
void sim_state_written(struct checkpoint *c, struct bytes position);
struct machine *sim_state_machine(const struct checkpoint *c);
/* The staged snapshot holds these rows: loads them. */
void sim_state_install(struct checkpoint *c, struct bytes rows);

/* ---- sim_node.c */
void sim_node_start(struct sim_node *n);
void sim_node_crash(struct sim_node *n, bool silent);
void sim_node_checkpoint(struct sim_node *n);
void sim_node_wipe(struct sim_node *n, bool joins);
void sim_node_close(struct sim_node *n);
/* The caller frees the array; the payloads are the disk's. */
struct core_record *sim_disk_records(const struct sim_disk *d);
void sim_disk_close(struct sim_disk *d);
void sim_disk_done(struct sim_node *n);
void sim_log_read_done(struct sim_node *n, const struct sim_event *e);
void sim_checkpoint_done(struct sim_node *n);
void sim_node_install(struct sim_node *n);
extern const struct cluster_events sim_events;

/* ---- sim_fault.c */
void sim_fault(struct sim *s);
void sim_disk_fault(struct sim *s);
void sim_heal(struct sim *s);

/* ---- sim_flaps.c: advances to `until_us` while links flap. */
void sim_flap_links(struct sim *s, uint64_t until_us);

/* ---- sim_damage.c */
/* Damages a copy of the node's log, which has entries. The run fails unless the
 * product refuses to start with it. */
void sim_damage(struct sim_node *n);
/* Starts `other` with a copy of the owner's log. The run fails unless the
 * product refuses that, and the owner can still use the log. */
void sim_swap(const struct sim_node *owner, const struct sim_node *other);

/* ---- sim_check.c */
void sim_check_role(struct sim_node *n, enum cluster_role role, uint64_t term);
void sim_check_applied(struct sim_node *n, const struct cluster_entry *e);
void sim_check_state(struct sim_node *n, uint64_t index);
void sim_check_closed(struct sim *s, uint64_t node, uint64_t incarnation);
void sim_check_origin(struct sim_node *n);
void sim_check_greeting(const struct sim_node *n, struct bytes frame);
void sim_check_lease(struct sim_node *n);
void sim_check_barrier_wait(struct sim_node *n, uint64_t index, uint64_t cookie,
                            uint64_t *id);
/* Returns the machine's cookie. */
uint64_t sim_check_barrier_done(struct sim_node *n, uint64_t id, bool ok);
void sim_check_close(struct sim *s);
/* Every member is up to date, serves, and all states are equal. */
bool sim_check_converged(struct sim *s);

#endif
