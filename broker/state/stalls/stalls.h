/* Finds the leader's work that makes no progress, which only a bug can cause.
 *
 * Apply reports the outcome of each attempt. After STALL_ATTEMPTS fruitless
 * ones in a row, the leader waits before each further attempt, twice as long
 * each time. Progress ends the waiting at once. The stall itself lasts until it
 * has not recurred for STALL_QUIET_MS, so that other items of the same command
 * cannot hide it.
 *
 * Nothing here is replicated, and no result of apply depends on it. Times are
 * cluster time. Owner: the machine's thread. */
#ifndef BROKER_STATE_STALLS_STALLS_H
#define BROKER_STATE_STALLS_STALLS_H

#include "base/bytes.h"

/* A few fruitless attempts are normal: 16 FIRE commands may be in flight when
 * their messages are cancelled. */
#define STALL_ATTEMPTS 32U
#define STALL_QUIET_MS 5000U
/* The longest waits. Other items may depend on the same command. */
#define STALL_COMMAND_WAIT_MS 500U
#define STALL_ITEM_WAIT_MS    8000U
/* Further work is not tracked until some of it has gone quiet. */
#define STALLS_MAX 16384U

struct lane;
struct machine;

enum stall_scope {
    STALL_COMMAND, /* id: enum command_type */
    STALL_LANE,    /* id: the lane's number */
    STALL_READER,  /* id: the group that reads a stream */
    STALL_SINK,    /* id: the sink's group */
    STALL_SCOPES
};

struct stall_key {
    enum stall_scope scope;
    uint64_t id;
};

struct stall {
    struct stall_key key;
    uint32_t attempts;  /* fruitless, in a row */
    uint64_t since_ms;  /* of the first wait; 0: there was none */
    uint64_t resume_ms; /* no attempt should begin before this time */
    uint64_t quiet_ms;  /* it is forgotten at this time */
};

/* Stored records that apply could not use, since this node loaded its state. */
struct unusable_records {
    uint64_t count;
    uint64_t last_ms;
    struct buf owner; /* of the last one: see stall_name_lane() */
};

struct stalls *stalls_create(void);
void stalls_destroy(struct stalls *stalls);

/* These report an attempt: from apply, and from outside it. */
void stall_note(struct machine *m, struct stall_key key, bool progressed);
void stall_note_at(struct machine *m, struct stall_key key, bool progressed,
                   uint64_t now_ms);
/* The time before which the leader leaves this work alone; usually 0. */
uint64_t stall_resume_ms(const struct machine *m, struct stall_key key);
/* Visits the work that is backing off, in no order. */
void stalls_each(const struct machine *m, uint64_t now_ms,
                 void (*visit)(void *ctx, const struct stall *stall),
                 void *ctx);
/* Append a command's name, a subscription or a client id. They append nothing
 * if that owner has ended. */
void stall_name(const struct machine *m, struct stall_key key, struct buf *out);
void stall_name_lane(const struct machine *m, const struct lane *lane,
                     struct buf *out);

void stalls_note_unusable(struct machine *m, const struct lane *lane);
const struct unusable_records *stalls_unusable(const struct machine *m);

#endif
