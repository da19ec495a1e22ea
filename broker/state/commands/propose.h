/* Builds the commands that the leader proposes for due and remaining work.
 * Nothing here changes replicated state. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_PROPOSE_H
#define BROKER_STATE_COMMANDS_PROPOSE_H

#include "broker/state/model/events.h"

/* ---- rights, asked by those who propose, never by apply */
/* A message that is about to go out without its publisher being there. */
struct machine_late {
    uint64_t id; /* of the delayed message, or of the will's message */
    struct bytes client_id, username;
    struct bytes peer;     /* empty: not known any more */
    struct bytes listener; /* its name; empty: not known */
    bool external_login;   /* see struct command_open */
    bool was_denied;       /* on arrival, so no source has allowed it yet */
    struct message_parts message;
};
/* NULL for a `struct machine_judge *`: nobody decides, all may go out. */
struct machine_judge {
    bool (*allow)(void *ctx, const struct machine_late *late);
    void *ctx;
    uint32_t left;    /* questions that may still be asked; counted down */
    bool only_denied; /* all messages without `was_denied` may go out */
};
/* False if no question is left. Messages of the API need none. */
bool machine_judge_ask(struct machine_judge *judge,
                       const struct machine_late *late, bool *allowed);

/* ---- what the leader must propose, and when */
/* Cluster time at which FIRE or EXPIRE is due; UINT64_MAX: nothing. */
uint64_t machine_next_fire(struct machine *m);
uint64_t machine_next_expire(struct machine *m);
/* Append the command for what is due at now_ms, at most `max` of it, with what
 * `judge` says; false when nothing is due, or no question is left for it. No
 * command of the same type may be in flight. While delayed messages are held,
 * call the first at least every MACHINE_HOLD_REVIEW_MS. */
#define MACHINE_HOLD_REVIEW_MS 20u
bool machine_propose_fire(struct machine *m, uint64_t now_ms, uint32_t max,
                          struct machine_judge *judge, struct buf *out);
bool machine_propose_expire(struct machine *m, uint64_t now_ms, uint32_t max,
                            struct machine_judge *judge, struct buf *out);
/* The same while the last `in_flight` FIRE commands are not applied yet: it
 * covers what is due after those. Not for a cluster of one, whose `wanted` list
 * must cover exactly the messages that fire. */
bool machine_propose_next_fire(struct machine *m, uint64_t now_ms,
                               unsigned in_flight, struct machine_judge *judge,
                               struct buf *out);
/* While this is set, no one-shot message with a name is proposed, nor any that
 * is due after it. */
void machine_hold_named_timeouts(struct machine *m, bool holds);
/* Appends SETTLE / REPLAY commands for work that is waiting; false if none. */
bool machine_work(struct machine *m, struct machine_judge *judge,
                  struct buf *out);
/* Asks about the will that the client's present session has, for an OPEN right
 * before it is proposed. `list` holds what the command then points to. */
void machine_judge_open(const struct machine *m, struct machine_judge *judge,
                        struct command_open *open, struct buf *list);

#endif
