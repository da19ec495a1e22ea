/* The commands that keep a refused message in $misaddressed. MQTT 3 has no
 * reason codes, and a client that is disconnected instead would send the same
 * message for ever. publish/refused.h handles the session's own refusals.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_REFUSALS_H
#define BROKER_SESSION_FLOW_REFUSALS_H

#include "broker/session/core/session_state.h"
#include "broker/state/ground/command.h"

/* Addresses a command to the list. It must be `delayed`, and name its
 * publisher. `reason` is as in struct command_refusal, and `error` is a static
 * text. */
void refusal_describe(const struct session *s, struct command_publish *p,
                      uint8_t reason, struct bytes address, const char *error);

/* Is this result of a QoS 1 or 2 message a refusal of which its client would
 * not learn? That covers every new refusal of apply, except a lack of room
 * (0x97): a repeat may succeed, so the connection ends without an
 * acknowledgement. */
bool refusal_is_unreported(const struct session *s,
                           const struct exchange_result *r);
/* The command that keeps the message of `refused`, for such a result. It has
 * views of `refused`, and of `address`, which must be empty. */
struct command refusal_command(const struct session *s,
                               const struct command_publish *refused,
                               const struct exchange_result *r,
                               struct buf *address);

#endif
