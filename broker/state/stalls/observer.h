/* Lets a caller follow the commands of a log entry as they are applied, and the
 * stored messages that each one handles. Owner: the machine's thread. */
#ifndef BROKER_STATE_STALLS_OBSERVER_H
#define BROKER_STATE_STALLS_OBSERVER_H

#include "broker/state/ground/command.h"

struct delayed_view;
struct group;
struct lane;
struct machine;

struct command_place {
    uint64_t index;   /* of the log entry */
    uint32_t number;  /* within that entry, from 1 */
    uint32_t message; /* within that command, from 1; 0: the whole command */
};

/* A stored message. All but `parts` is NULL or empty where it does not apply.
 */
struct observed_message {
    const struct message_parts *parts;
    const struct lane *lane;    /* its backlog, or list of dead letters */
    const struct group *reader; /* that copies it from a stream */
    const struct delayed_view *timer;
    struct bytes client_id, username; /* of its publisher */
};

struct machine_observer {
    /* `message` is NULL for the command itself. Returns false to skip the
     * command, or to discard the message. Only a salvage may do that, because
     * the replicas would differ. */
    bool (*begin)(void *ctx, struct command_place place,
                  const struct command *c,
                  const struct observed_message *message);
    /* Follows each `begin` that has returned true, the inner one first. */
    void (*end)(void *ctx);
    void *ctx;
};

/* The command that is being applied, and its latest message. */
struct observation {
    const struct command *command;
    struct command_place place;
};

/* The observer must outlive the machine; NULL removes it. It does not see the
 * commands of machine_apply_volatile(). */
void machine_observe(struct machine *m,
                     const struct machine_observer *observer);

/* Apply calls these around its work on a stored message, without nesting. After
 * false, it discards the message instead, and does not call the second. */
bool observer_begin_message(struct machine *m,
                            const struct observed_message *message);
void observer_end_message(struct machine *m);

#endif
