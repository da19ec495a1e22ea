/* Fan-outs: accepted messages whose durable receivers are still to be served.
 * A message for many receivers is stored once, and FANOUT commands copy it in
 * slices. The fan-outs of one publisher are served in order, and so are those
 * of one topic. The sources take turns at beginning a slice. Within a source,
 * publishers take turns, and the one that has waited longest is next. A turn
 * goes on with the fan-outs that it unblocks, until it has used an equal part
 * of the slice. Otherwise a run of small messages would advance by one message
 * for each slice of a broadcast.
 *
 * A credit, which grows with cluster time, lets some messages be served at
 * once instead. ROW_FANOUT holds the credit and the turns under key 0, and each
 * fan-out under its message's id. All of this needs feature level 3.
 *
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_FANOUTS_H
#define BROKER_STATE_GROUND_FANOUTS_H

#include "broker/state/ground/groups/origin.h"
#include "broker/state/ground/store/bodies.h"

/* The credit covers this many receivers at most. */
#define FANOUT_CREDIT_MAX 8192u
/* Copies on disk that each millisecond adds to the credit. */
#define FANOUT_CREDIT_PER_MS 100u
/* So many copies in memory cost as much as one on disk. */
#define FANOUT_MEMORY_COPIES 16u
/* See fanouts_full_sessions(). */
#define FANOUT_FULL_SESSIONS 64U

/* fanout.session_next of a message that only its groups get. */
#define FANOUT_NO_SESSIONS UINT64_MAX

enum fanout_flag {
    FANOUT_ACCEPTED = 1u << 0, /* no publisher waits for the result */
    FANOUT_LETTER = 1u << 1,   /* unless it is matched, it is a dead letter */
    FANOUT_MATCHED = 1u << 2,  /* a receiver has it */
    FANOUT_MISSED = 1u << 3,   /* a queue was at its bound */
    FANOUT_DELAYED = 1u << 4,  /* a delayed message; it is accepted too */
    FANOUT_RESULT = 1u << 5,   /* its step has completed a job */
    FANOUT_AWAITED = 1u << 6,  /* see struct routing; from level 4 on */
    FANOUT_STREAMED = 1u << 7, /* a stream has it; needs machine level 4 */
    FANOUT_FLAGS = (1u << 8) - 1
};

/* Each source has its own share of memory, and waits only for its own fan-outs.
 * So none can starve another. */
enum fanout_source {
    FANOUT_OF_PUBLISHER,
    FANOUT_OF_DELAYED,
    FANOUT_OF_WILL_OR_LETTER,
    FANOUT_SOURCES
};

struct fanout {
    struct row row; /* key: the message's id */
    struct body *body;
    uint64_t publisher; /* any number that identifies it */
    uint64_t ticket;    /* its place in line, once it has no blocker */
    uint64_t promised;  /* see struct routing */
    struct group_origin origin;
    unsigned flags;
    /* The cursor: the groups that are left, and then the sessions by id. */
    uint64_t *groups;
    uint32_t group_count, group_next;
    uint64_t session_next;

    /* Derived from the rows. */
    struct fanout *next_of_publisher, *next_of_topic;
    uint8_t blockers; /* how many of those two links point to this one */
    /* In the last of a publisher or topic: fanout_bytes() of all of these. */
    uint64_t publisher_bytes, topic_bytes;
};

/* The progress of one FANOUT command. It is not stored. Sizes are in copies. */
struct fanout_slice {
    size_t size;
    size_t budget; /* what is left; the caller lowers it */
    /* The current turn. */
    enum fanout_source source;
    uint64_t ticket; /* fan-outs with higher tickets continue it */
    size_t end;      /* the budget at which it is over */
};

struct fanouts;

struct fanouts *fanouts_create(struct rows *rs, struct bodies *bodies);
void fanouts_destroy(struct fanouts *fs);

/* Would a new message have to wait for an earlier one? Publisher 0: none. */
bool fanouts_precede(const struct fanouts *fs, uint64_t publisher,
                     struct bytes topic);
/* The bytes of this publisher's fan-outs, or of this topic's if that is more.
 */
uint64_t fanouts_bytes_ahead(const struct fanouts *fs, uint64_t publisher,
                             struct bytes topic);
/* The last FANOUT_FULL_SESSIONS sessions that a fan-out found at their share of
 * the disk, the latest first; unused places are 0. Noting needs level 4. */
const uint64_t *fanouts_full_sessions(const struct fanouts *fs);
void fanouts_note_full_session(struct fanouts *fs, uint64_t session);
/* Does the credit cover copies on disk for so many receivers? */
bool fanouts_credit_covers(const struct fanouts *fs, uint64_t now_ms,
                           uint64_t receivers);
/* Pays for copies that were made at once. The credit does not fall below 0. */
void fanouts_credit_charge(struct fanouts *fs, uint64_t now_ms,
                           uint64_t in_memory, uint64_t on_disk);

/* Appends a copy of `model`, whose body is newer than those of all others.
 * Takes a reference to the body, and copies the groups. */
const struct fanout *fanouts_add(struct fanouts *fs,
                                 const struct fanout *model);
/* NULL if this message has no fan-out. */
const struct fanout *fanouts_get(const struct fanouts *fs, uint64_t id);
/* Makes the next source the first to be served. */
struct fanout_slice fanouts_begin_slice(struct fanouts *fs, size_t size);
/* The next fan-out to be served; NULL if there is none, or no budget. The
 * caller may change its flags and its cursor. */
struct fanout *fanouts_next(struct fanouts *fs, struct fanout_slice *slice);
/* Makes it end at its next turn, without serving another receiver. False if it
 * was cancelled before. */
bool fanouts_cancel(struct fanouts *fs, uint64_t id);
/* Removes one that fanouts_next() has returned. */
void fanouts_remove(struct fanouts *fs, struct fanout *f);

uint64_t fanouts_count(const struct fanouts *fs);
/* Does a fan-out have FANOUT_RESULT? */
bool fanouts_have_result(const struct fanouts *fs);
/* Memory that a fan-out holds, in bytes; it is equal on all replicas. */
uint64_t fanout_bytes(const struct fanout *f);
/* The sum for one source. */
uint64_t fanouts_bytes(const struct fanouts *fs, enum fanout_source source);

/* Loads rows in order of key, after the bodies. Returns 0 or ERR_CORRUPT. */
int fanouts_load(struct fanouts *fs, uint64_t key, struct bytes value);
/* Visits every row, in no order. */
void fanouts_rows(const struct fanouts *fs, rows_visit_fn *fn, void *ctx);

#endif
