/* A subscriber's PUBACK, PUBREC and PUBCOMP, and the ranges in which they are
 * proposed to the state machine.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_RETURNS_H
#define BROKER_SESSION_FLOW_RETURNS_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

/* Batches of acknowledgements that a worker has in flight. With only one, an
 * acknowledgement would wait for up to two commits. */
#define RETURNS_BATCHES_MAX 4U
/* Acknowledgement ranges after which a batch is proposed beyond that limit. */
#define RETURNS_RANGES_MAX 1000u

int returns_take_puback(struct session *s, const struct packet_header *h,
                        struct bytes body);
/* Consumes the PUBACKs at the front of `in` that have the short form and
 * complete a delivery. Returns their size in bytes. Any other packet is left
 * for its handler. */
#define RETURNS_PUBACK_SIZE 4U
size_t returns_take_pubacks(struct session *s, struct bytes in);
/* PUBREC, PUBCOMP. */
int returns_take_qos2(struct session *s, const struct packet_header *h,
                      struct bytes body);
void returns_pubrel(struct session *s, uint64_t seq);
/* One sequence number of a durable session. */
void returns_add(struct session *s, uint64_t seq, enum command_ack_kind kind);
/* Reports what became of a delivery of a durable group to `session`. */
void returns_group(struct session_host *h, uint64_t group, uint64_t entry,
                   uint64_t session, enum command_ack_kind kind);
void returns_add_group(struct session_host *h, uint64_t group, uint64_t entry);
/* As above, by a member, who shows that it is there. */
void returns_add_member(struct session *s, uint64_t group, uint64_t entry);
/* By one that has no right to it. */
void returns_refuse_member(struct session *s, uint64_t group, uint64_t entry);
/* Appends a report behind the session's acknowledgements, and fills in its
 * session and connection. One that is not urgent waits like them. */
void returns_report(struct session *s, const struct command_report *report,
                    bool urgent);
/* Moves the session's open range into the command being built. */
void returns_close(struct session *s);
/* Proposes what gathered, if it is urgent or was deferred for long enough. */
void returns_post(struct session_host *h);
/* Proposes the session's acknowledgements, ahead of its next command. */
void returns_post_now(struct session *s);
/* Proposes the session's reports since returns_post_now() as one command. Its
 * result answers this slot of acks.h. If it is lost, the connection ends. */
void returns_post_awaited(struct session *s, uint32_t slot);
/* What gathered, for the caller to post along with other commands. NULL:
 * nothing, or it waits for an earlier batch to come back. */
struct exchange_batch *returns_take_batch(struct session_host *h);
/* A batch came back: true if it was one of acknowledgements. */
bool returns_batch_back(struct session_host *h, struct exchange_batch *b);

#endif
