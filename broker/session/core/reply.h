/* Sends control packets to the client.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_REPLY_H
#define BROKER_SESSION_CORE_REPLY_H

#include "broker/limits/connect_rule.h"
#include "broker/limits/redirects.h"
#include "broker/session/core/session_state.h"

/* Valid until the session's identity changes. */
struct redirect_client reply_redirect_client(const struct session *s);
/* What the worker knows of a connecting client without its CONNECT packet. */
struct connect_facts reply_connect_facts(const struct session *s);

/* Copies a packet into the outbox; false, and dropped, if the client cannot
 * take it. */
bool session_send(struct session *s, struct bytes packet);
/* The most frequent case of session_send_ack(): a PUBACK with success. */
void session_send_puback(struct session *s, uint16_t id);
void session_send_ack(struct session *s, uint8_t type, uint16_t id,
                      uint8_t reason);
/* A PUBACK or PUBREC of MQTT 5.0 with encoded user properties, if the client
 * accepts them. */
void session_send_ack_with(struct session *s, uint8_t type, uint16_t id,
                           uint8_t reason, struct bytes properties);
/* SUBACK or UNSUBACK. `retained_sent` is the value of that user property, or
 * NULL. */
void reply_reasons(struct session *s, uint8_t type, uint16_t id,
                   struct bytes reasons, const char *retained_sent);
/* To a 5.0 client; others know no such packet of a server. */
void reply_disconnect(struct session *s, uint8_t reason);
/* CONNACK with a reason >= 0x80, as far as the version has a code. A client
 * that should keep trying through an outage gets none. */
void reply_refusal(struct session *s, uint8_t version, uint8_t reason);
/* The Reason String of the CONNACK or DISCONNECT (`type`) that ends a session,
 * whether or not the client gets it. Valid as long as the session. */
const char *reply_explanation(const struct session *s, uint8_t type,
                              uint8_t reason);

#endif
