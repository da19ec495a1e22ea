/* The cluster thread: an event loop that owns the core (core.h), the control
 * links, the log thread and the snapshot streams. Replicates opaque commands
 * and carries frames between nodes; knows no MQTT.
 *
 * A node without `listen` is a cluster of one: the same code with a live set of
 * {self}, no links, a lease that never ends. */
#ifndef CLUSTER_CLUSTER_H
#define CLUSTER_CLUSTER_H

#include "cluster/common/types.h"
#include "cluster/core/resources.h"
#include "cluster/disk_budget.h"
#include "cluster/net/hello_dialer.h"
#include "storage/table.h"

#include <stdatomic.h>

struct cluster;
struct cluster_read;
struct event_base;

/* Default of entry_bytes_max, and its upper limit: a frame on a link holds at
 * least one whole entry. */
#define CLUSTER_ENTRY_BYTES_MAX (16u << 20)

struct cluster_options {
    uint64_t id;        /* 1 for a cluster of one */
    const char *name;   /* cluster name: hello of other clusters is
                           refused */
    /* For the hello. None are allowed on loopback and with tls. */
    struct hello_secrets secrets;
    struct channel_context *tls; /* certificates for all connections between
                                    nodes; NULL: none */
    const char *data_dir;        /* holds log/ and state/ */
    const char *listen;          /* host:port, NULL: cluster of one */
    const char *advertise;       /* host:port told to others; NULL: listen */
    const struct cluster_member *bootstrap; /* member list, self included */
    size_t bootstrap_n; /* 0 with listen set: wait until an operator adds it */
    bool replica;       /* an empty node joins without a vote */
    unsigned election_ms, heartbeat_ms, lease_ms; /* 0: defaults */
    bool paced; /* entries may wait to share a round; see log/round_pacer.h */
    size_t map_bytes;                             /* per LMDB environment */
    size_t entry_bytes_max; /* largest command; 0: CLUSTER_ENTRY_BYTES_MAX */
    size_t cache_bytes_max; /* see core_options; 0: a sixteenth of the memory
                               budget, at most 64 MiB */
    uint32_t level;
    uint32_t serving_level; /* see cluster/core/serving.h */
    struct tables *state;  /* the state environment: read for snapshots */
    struct bytes position; /* core_position of its last checkpoint, or empty */
    /* Why that checkpoint could not be loaded, or NULL. Nothing is applied then
     * until a snapshot replaces it. The only voter fails with this message. */
    const char *unreadable;
    const struct cluster_events *events;
    void *events_ctx;
};

/* Opens the log, starts the log thread; does not run the loop. Returns 0 or an
 * error with a sentence in error (256 bytes). */
int cluster_open(struct cluster **out, const struct cluster_options *opt,
                 char *error);
/* The loop of the cluster thread; the user adds its own events (inbox,
 * timers) before cluster_run(). */
struct event_base *cluster_base(struct cluster *c);
/* Runs until cluster_stop(); call on the cluster thread. `before_sleep` is
 * called at the end of each turn before the loop may block, and returns true
 * if the loop must not block (more work waits); `after_sleep` right after. */
void cluster_run(struct cluster *c, bool (*before_sleep)(void *ctx),
                 void (*after_sleep)(void *ctx), void *ctx);
/* From the cluster thread: leave the loop after this turn. With `graceful` a
 * leader first hands leadership over (bounded by two election timeouts). */
void cluster_stop(struct cluster *c, bool graceful);
/* After cluster_run() returned (any thread) or instead of it. Makes the log
 * durable, ends streams and links, frees the base: the user's own events are
 * freed before. Calls no events. The state environment is closed after. */
void cluster_close(struct cluster *c);

/* Other certificates, for connections made from now on. Cluster thread. */
void cluster_set_tls(struct cluster *c, struct channel_context *tls);
/* Likewise for the shared secrets. */
void cluster_set_secrets(struct cluster *c,
                         const struct hello_secrets *secrets);

/* ---- everything below: cluster thread only, same meaning as in core.h */
int cluster_propose(struct cluster *c, struct bytes payload, uint64_t cookie);
void cluster_barrier(struct cluster *c, uint64_t index, uint64_t cookie);
void cluster_published(struct cluster *c, uint64_t index);
void cluster_concerns(struct cluster *c, uint64_t nodes);
void cluster_want_prompt(struct cluster *c);
void cluster_read(struct cluster *c, struct cluster_read *r);
void cluster_unreachable(struct cluster *c, uint64_t node);
void cluster_position(struct cluster *c, struct buf *out);
void cluster_checkpointed(struct cluster *c, struct bytes position);
/* After events.install: the new state environment (reopened by the user). */
void cluster_installed(struct cluster *c, struct tables *state);
int cluster_member_add(struct cluster *c, uint64_t id, const char *address);
int cluster_member_move(struct cluster *c, uint64_t id, const char *address);
int cluster_member_remove(struct cluster *c, uint64_t id);
int cluster_member_set_voter(struct cluster *c, uint64_t id, bool voter);
int cluster_transfer(struct cluster *c, uint64_t id);
/* Streams the state as it is now to a socket (non-blocking), which it takes and
 * closes at the end; a stream without its end record was broken off. ERR_BUSY
 * while another one runs. ERR_CLOSED without a lease and an open incarnation:
 * the state may be far behind then. ERR_NOSPACE while a checkpoint waits for
 * disk space. */
int cluster_export(struct cluster *c, int fd);
/* The stored state is damaged. Returns whether another voter can take over and
 * repair it. */
bool cluster_report_damage(struct cluster *c);
void cluster_status(const struct cluster *c, struct cluster_status *out);
/* No proposal can commit: this node cannot write its log for lack of space, and
 * the other nodes do not commit without it. */
bool cluster_full(const struct cluster *c);
/* This node's checkpoints lag. While a live node is behind, cluster_paused()
 * is true on every node. Cheap: call it in every turn. */
void cluster_set_behind(struct cluster *c, bool behind);
/* This node is halfway to being behind. Cheap: call it in every turn. */
void cluster_set_busy(struct cluster *c, bool busy);
/* True on the leader while a live node that the cluster waits for is busy or
 * behind. Work that can be postponed then waits, before publishers have to. */
bool cluster_any_busy(const struct cluster *c);
/* The budget of the whole cluster, as far as this node knows it. Cheap. */
struct disk_budget cluster_disk_budget(const struct cluster *c);
/* The worst-case growth in bytes of the rows that no checkpoint has written,
 * the bytes that accepted work may still add, and whether a checkpoint waits
 * for disk space. Cheap: call it in every turn. */
void cluster_set_unwritten(struct cluster *c, uint64_t growth,
                           uint64_t promised, bool full);
/* The pages that backlogs occupy on this node, in percent of their estimate; 0:
 * too few to tell. The leader learns the highest from cluster_stores(). */
void cluster_set_page_percent(struct cluster *c, uint16_t percent);
const struct cluster_stores *cluster_stores(const struct cluster *c);
/* For the leader: what this node has last reported; all zero if nothing. */
const struct resource_report *cluster_report_of(const struct cluster *c,
                                                uint64_t node);
uint64_t cluster_applied(const struct cluster *c);
/* The payload of a log entry that is not applied yet, and may never be; empty
 * if it is not a command. Valid until the next call into the cluster. False if
 * the entry is not in memory. `proposer` may be NULL. */
bool cluster_peek(const struct cluster *c, uint64_t index, struct bytes *out,
                  uint64_t *proposer);
uint64_t cluster_live(const struct cluster *c);
bool cluster_is_leader(const struct cluster *c);
/* See core_successor(). Such a node does not count as the leader. */
bool cluster_has_successor(const struct cluster *c);
/* True for a cluster of one (no listener). */
bool cluster_alone(const struct cluster *c);
/* While true no checkpoint should be cut: a snapshot streams, and the state
 * cannot reuse the pages that it reads. Not for ever: the log grows meanwhile,
 * and other streams may wait for a checkpoint. */
bool cluster_streaming(const struct cluster *c);
/* Asks a node (events.request there; also this node itself); exactly one
 * events.answer comes with this cookie, never from within this call. At most
 * REQUESTS_MAX wait, bodies have at most CLUSTER_ENTRY_BYTES_MAX; what is
 * beyond fails. */
void cluster_request(struct cluster *c, uint64_t node, struct bytes body,
                     uint64_t cookie, unsigned timeout_ms);
void cluster_answer(struct cluster *c, uint64_t node, uint64_t request_id,
                    struct bytes body);
/* False unless this node leads and has read a majority's clocks. */
bool cluster_clocks(const struct cluster *c, struct cluster_clocks *out);

/* ---- any thread */
/* boot_ms until which this node may acknowledge; 0: not. UINT64_MAX on the only
 * member of a cluster while its incarnation is open. */
const _Atomic uint64_t *cluster_lease(const struct cluster *c);
/* Whether to refuse new work that must be stored. */
enum cluster_refusal cluster_refusal(const struct cluster *c);
/* Backpressure: publishers of messages that must be stored are to wait, because
 * a node is behind. False while work is refused. */
const _Atomic bool *cluster_paused(const struct cluster *c);
/* Cluster time = clock_boot_ms() + this. */
const _Atomic int64_t *cluster_time_offset(const struct cluster *c);

/* ---- peer connections of the mesh (used by broker/mesh/mesh.c) */
/* The hello with which a worker dials a peer. Valid while `c` is. */
struct dialer_hello cluster_mesh_hello(struct cluster *c);

#endif
