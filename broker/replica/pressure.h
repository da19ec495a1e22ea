/* Admission while disk or memory is short (enum cluster_refusal). Only work
 * that adds to the stored state is refused. Whatever shrinks it goes on:
 * consumers connect and acknowledge, operators delete, and time-outs are
 * cancelled. shortage.h has the rules. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_PRESSURE_H
#define BROKER_REPLICA_PRESSURE_H

#include "broker/state/ground/command.h"

struct exchange_unread;
struct replica;

/* Call in each iteration of the event loop. */
void replica_shortage_step(struct replica *r);
/* Call with the commands of each entry that has been applied. */
void replica_shortage_applied(struct replica *r, struct bytes batch);

/* Is the disk budget too low for any delayed message to fire? */
bool replica_holds_timeouts(const struct replica *r);
/* Have full disks refused payments within the last minute? A time-out that
 * fired now could close an order whose payment is about to be repeated. */
bool replica_holds_named_timeouts(const struct replica *r);

/* Ask this first. True if the message is a duplicate that is to be acknowledged
 * without the log, and counts it. At QoS 2 its packet id is not stored, because
 * the key catches a repeat. */
bool replica_answers_duplicate(const struct replica *r,
                               const struct command_publish *publish,
                               uint8_t *timeout_state);
/* Both return true if the command is to be refused with 0x97, and count it. */
bool replica_refuses_publish(struct replica *r,
                             const struct command_publish *publish);
/* Call for each message that this node refuses without proposing it. If it is
 * a payment, its time-out waits; see state/commands/payment_grace.h. */
void replica_postpone_timeout(struct replica *r,
                              const struct command_publish *refused);
/* The same for a payment that a worker cannot read. Takes `x`. */
void replica_take_unread(struct replica *r, struct exchange_unread *x);
bool replica_refuses_open(const struct replica *r,
                          const struct command_open *open);
/* Describes the shortage for a refused client. NULL if no node is short. */
const char *replica_shortage_text(const struct replica *r);

#endif
