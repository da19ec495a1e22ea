/* A node's hardware: work takes time, and memory and disks are finite. Only
 * progress runs (tests/sim/progress) have it. In other runs sim_node.hardware
 * is NULL, work is instant and delays are random.
 *
 *   cpu.c       the cluster thread: its event loop, and the time that it takes
 *   disk.c      log writes, checkpoints and disk space
 *   link.c      latency and bandwidth of the control links
 *   memory.c    the heap memory of each node
 *   pressure.c  passes the measurements to the product's decisions
 *
 * Times are in simulated microseconds, sizes in bytes, and rates in bytes per
 * second. One thread. */
#ifndef TESTS_SIM_HARDWARE_HARDWARE_H
#define TESTS_SIM_HARDWARE_HARDWARE_H

#include "cluster/net/link_queue.h"
#include "cluster/pressure_policy.h"
#include "tests/sim/sim_world.h"

#define SIM_MILLISECOND UINT64_C(1000)
#define SIM_SECOND      UINT64_C(1000000)
#define SIM_MIB         (UINT64_C(1) << 20)

/* A fault changes these values while the node runs. */
struct hardware_spec {
    uint64_t cpu_slowdown; /* 1: a healthy node */
    uint64_t sync_us;
    uint64_t disk_rate; /* 0: the disk hangs */
    uint64_t disk_size;
    uint64_t disk_foreign; /* used by other programs */
    bool has_ballast;      /* and headroom; see storage/ballast.h */
    uint64_t memory_limit;
    uint64_t memory_fixed; /* in use, but not simulated: code, idle clients */
    uint64_t log_cache;    /* core_options.cache_bytes_max; 0: the default */
    /* A link has the higher latency and the lower rate of its two ends. */
    uint64_t latency_us; /* one way */
    uint64_t link_rate;
};

/* Time to append or remove one record, the same for an entry of a queue in
 * memory, and to handle one byte of a log entry. */
#define HARDWARE_RECORD_NS 1200u
#define HARDWARE_QUEUED_NS 100u
#define HARDWARE_BYTE_NS   1u

/* sim_event.a of a SIM_HARDWARE event. */
enum hardware_event {
    HARDWARE_APPLIED,  /* the time for the applied entries has passed */
    HARDWARE_DISK,     /* the disk has worked for a while */
    HARDWARE_WRITABLE, /* the socket to `peer` has room */
};

struct hardware_write {
    bool active;
    bool no_space; /* it waits for free space */
    uint64_t bytes, bytes_left, sync_left_us;
};

/* One direction of a connection, and what has arrived from the other one. */
struct hardware_link {
    uint64_t now_ms; /* the latest time that the queue has seen */
    uint64_t life;   /* sim_link.life that the queue belongs to */
    bool open, overflowed;
    struct link_queue queue;
    struct buf input; /* the start of an incomplete frame */
    uint64_t idle_at; /* the socket has sent all that it has */
    uint64_t writable_at;
};

/* The part of the hardware's state that ends with the process. */
struct hardware_process {
    /* cpu.c */
    bool busy;
    bool more_to_apply;
    uint64_t work_ns; /* of this turn */
    uint64_t timeout_ms;
    struct sim_event *waiting; /* events that arrived while it was busy */
    size_t waiting_count, waiting_cap;
    /* disk.c */
    struct hardware_write log_write, checkpoint_write;
    uint64_t disk_at, disk_due; /* when it was last advanced, and is next */
    bool checkpoint_asked;
    uint64_t dirty_since_ms; /* 0: no row has changed */
    struct buf checkpoint_position;
    /* link.c */
    struct hardware_link links[SIM_NODES_MAX + 1];
    /* memory.c */
    int64_t heap_bytes;
    bool memory_tight;
    /* pressure.c */
    struct space_usage usage;
    struct space_verdict verdict;
    struct space_gauge usable;
    uint64_t measure_ms, reclaim_ms;
    struct pressure_decision decision;
};

struct hardware {
    struct hardware_spec spec;
    uint64_t fault_until;          /* `spec` is degraded until then */
    uint64_t state_file, log_file; /* files never shrink */
    uint64_t state_blocks, log_blocks, ballast; /* in bytes */
    struct hardware_process process;
};

/* ---- cpu.c */
/* Sets the product's default timers and limits, and connects the links. */
void hardware_core_options(struct sim_node *n, struct core_options *opt);
/* An event for the cluster thread. Takes its buffers if it has to wait. */
void hardware_handle(struct sim_node *n, struct sim_event *e);
/* As end_turn() in cluster/cluster.c. */
void hardware_turn_end(struct sim_node *n);
/* Adds to the current turn the time that a healthy node would need. */
void hardware_charge(struct sim_node *n, uint64_t ns);
void hardware_process_end(struct sim_node *n);

/* ---- disk.c */
/* Starts the writes in flight; SIM_DISK follows when they are durable. */
void hardware_log_write(struct sim_node *n);
/* As checkpoint_step(). */
void hardware_checkpoint_step(struct sim_node *n, uint64_t log_bytes,
                              bool hold);
void hardware_checkpoint_done(struct sim_node *n);
void hardware_disk_advance(struct sim_node *n);
void hardware_disk_measure(struct sim_node *n, struct space_usage *out);
/* As ballast_resize(), with the last verdict. */
void hardware_disk_set_aside(struct sim_node *n);

/* ---- link.c */
void hardware_link_connect(struct core_world *world);
void hardware_links_flush(struct sim_node *n);
void hardware_link_receive(struct sim_node *n, const struct sim_event *e);
/* The time to send the node's checkpoint to a peer. */
uint64_t hardware_stream_snapshot(struct sim_node *n, uint64_t peer);
void hardware_links_close(struct sim_node *n);

/* ---- memory.c */
/* Charges later allocations and frees to `n`, or to no node if it is NULL.
 * Returns the previous account. Memory must be freed under the account under
 * which it was allocated. */
struct sim_node *hardware_memory_account(struct sim_node *n);
uint64_t hardware_memory_used(struct sim_node *n);

/* ---- pressure.c */
void hardware_pressure_step(struct sim_node *n, bool busy, bool behind);
void hardware_pressure_status(const struct sim_node *n,
                              struct cluster_status *out);

#endif
