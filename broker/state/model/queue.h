/* The queue of one durable session, in flight included: entries with rising
 * sequence numbers (from 1) in a ring indexed by number.
 *
 *   first ........ handed | handed+1 ........ next-1 | next
 *   handed to the owner   | waiting                  | of the next entry
 *
 * Nothing is handed over whose number is 65,535 or more beyond `first`, since
 * the packet id is the number modulo 65,535 (but see queue_ring.h). Gaps are
 * what was finished, dropped or taken back; what is taken back from a client
 * that is connected keeps its place until the client has acknowledged it or is
 * gone. Private to broker/state/. */
#ifndef BROKER_STATE_MODEL_QUEUE_H
#define BROKER_STATE_MODEL_QUEUE_H

#include "broker/state/ground/command.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/bodies.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/ground/store/rows.h"

struct machine;
struct session;

#define QUEUE_SPAN       COMMAND_DELIVERY_IDS
#define QUEUE_WINDOW_MIN 256u /* handed over even to small windows */
/* From level 2 on, nothing is handed over once this many bytes are in flight.
 */
#define QUEUE_WINDOW_BYTES (16u << 20)

enum {
    ENTRY_RETAIN = 1u << 0,
    ENTRY_RECEIVED = 1u << 1,
    ENTRY_GROUP = 1u << 2,
    ENTRY_AGAIN = 1u << 3, /* the client may have had it under another number */
    ENTRY_TAKEN = 1u << 4, /* its group took it back, but the connection may
                              have sent it: holds the number, and what the
                              client says of it counts */
    ENTRY_JOB = 1u << 5,   /* a numbered assignment. Its member's allowance
                              limits it, and the session's window does not */
    ENTRY_STRAGGLER = 1u << 6, /* see queue_ring.h */
};

struct entry {
    struct row row; /* key: id */
    struct session *session;
    struct body *body;
    uint64_t seq;
    uint8_t qos;   /* effective, 1 or 2 */
    uint8_t flags; /* ENTRY_* */
    uint16_t id_count;
    /* Subscription ids; with ENTRY_GROUP then the id of the group's entry in
     * two words; with ENTRY_JOB then its member and its number likewise. */
    uint32_t tail[];
};

struct queue {
    struct entry **ring; /* cap: power of two */
    size_t cap;
    struct stragglers *stragglers; /* NULL: none */
    uint64_t first; /* oldest unfinished, or next */
    uint64_t next;
    uint64_t handed;   /* the last number handed over */
    uint64_t sent;     /* the last one that an earlier owner may have sent */
    uint64_t inflight; /* handed over and unfinished */
    uint64_t taken;    /* of those, ENTRY_TAKEN */
    uint64_t outside;  /* of those, ENTRY_TAKEN or ENTRY_JOB */
    uint64_t inflight_bytes; /* message_size(), without `outside` */
    uint64_t pace_serial;    /* of the connection's last PACE; 0: none */
    uint32_t allowance;      /* that it has reported */
    uint64_t waiting, waiting_bytes;
    uint64_t dropped; /* in the session's life */
    struct lane *lane; /* messages after the waiting ones; NULL: none */
    struct held_topics *held; /* NULL: none; not part of queue_waiting() */
    struct list idle;  /* in machine.idle_queues, or in no list */
};

struct queue_new {
    struct body *body; /* a reference is taken */
    uint8_t qos;
    bool retain;
    const uint32_t *subscription_ids;
    size_t subscription_id_count;
    uint64_t group_entry; /* 0: not from a group */
    uint64_t job_member;  /* 0: not ENTRY_JOB */
    uint64_t job_number;
    bool again;           /* ENTRY_AGAIN */
    bool accepted;        /* it cannot be refused any more: no bound applies */
    bool replayed;        /* a retained message for a new subscription */
};

void queue_init(struct queue *q);
/* Frees entries and ring without a trace (destruction of the machine). */
void queue_close(struct machine *m, struct queue *q);

/* Appends and hands over what may be. False when the queue is full: counted.
 * Entries of groups are bounded by the group and always find room. */
bool queue_append(struct machine *m, struct session *s,
                  const struct queue_new *n);
/* Is there room for it within the session's limits? Drops expired messages if
 * that is needed. */
bool queue_make_room(struct machine *m, struct session *s,
                     const struct queue_new *n);
/* Appends to the head, whatever the bounds are, and hands nothing over. */
void queue_add(struct machine *m, struct session *s, const struct queue_new *n);
/* The newest entry of an offline session, if no client can have seen it and
 * its number may be used again. Else NULL. */
struct entry *queue_shelvable(const struct session *s);
void queue_remove_shelvable(struct machine *m, struct session *s);
/* Hands over to the online owner what its window has room for. */
void queue_hand_over(struct machine *m, struct session *s);
/* Call after appending a slice of retained messages that queue_takes_any() has
 * allowed. Hands it over beyond the window, because only the owner can keep a
 * QoS 0 update from overtaking it. The caller reviews the session. */
void queue_hand_over_retained(struct machine *m, struct session *s);
/* The owner is gone: what it was handed and had not sent waits again; see
 * struct command_closed. */
void queue_return(struct machine *m, struct session *s, uint64_t unsent_from);
/* A new owner: what is in flight goes out again, in order. `same_user`: the
 * previous connection had the same user name. */
void queue_resume(struct machine *m, struct session *s, bool same_user);
/* Removes the oldest entries, at most `max`; returns how many. */
size_t queue_drop(struct machine *m, struct session *s, size_t max);
/* Removes an existing entry without telling its group or its client. */
void queue_discard(struct machine *m, struct session *s, uint64_t seq);
/* Finishes one that was handed over; false when there is none. */
bool queue_finish(struct machine *m, struct session *s, uint64_t seq);
/* The same for one that the client has no right to, or has rejected: its group
 * hears `why`. */
void queue_refuse(struct machine *m, struct session *s, uint64_t seq,
                  enum command_ack_kind why);
/* PUBREC is committed; false when it is not an unfinished QoS 2 delivery. */
bool queue_received(struct machine *m, struct session *s, uint64_t seq);
/* May a slice of retained messages be appended, however large its first is? */
bool queue_takes_any(const struct machine *m, const struct session *s);
/* There is room in the window and somebody to serve, but something waits. */
bool queue_stalled(const struct machine *m, const struct session *s);
/* The entry that stands for this group entry is taken out again, unless its
 * QoS 2 delivery has begun. */
enum group_return queue_take_back(struct machine *m, uint64_t group_entry);
/* The same for one that the connection has provably not sent, at any QoS. */
void queue_withdraw(struct machine *m, uint64_t group_entry);
/* The connection has discarded the jobs of this member above `number`. Removes
 * those that the group had already taken back or finished. */
void queue_forget_unsent(struct machine *m, struct session *s, uint64_t member,
                         uint64_t number);
/* Would an entry that is appended now be handed over at once? */
bool queue_is_flowing(const struct machine *m, const struct session *s);
/* The entry that stands for this group entry is the session's own from now on.
 */
void queue_detach(struct machine *m, uint64_t group_entry);
/* Its number, if it was handed over; else 0. */
uint64_t queue_handed_seq(const struct machine *m, uint64_t group_entry);
/* The group's job that the entry stands for, or NULL. */
struct group_entry *queue_job(const struct machine *m, const struct entry *e);
/* In the head and in the lane. */
static inline uint64_t queue_waiting(const struct queue *q)
{
    return q->waiting + (q->lane != NULL ? q->lane->count : 0);
}
/* In the head. */
static inline uint64_t queue_count(const struct queue *q)
{
    return q->inflight + q->waiting;
}

void queue_rows(const struct queue *q, rows_visit_fn *fn, void *ctx);
void entry_row_encode(void *ctx, const struct row *row, struct buf *out);
int entry_load(struct machine *m, uint64_t id, struct bytes value);

#endif
