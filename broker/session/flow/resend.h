/* The listener option resend_interval: sends an unacknowledged QoS 1 message of
 * an unshared subscription again, with DUP and the same packet id. MQTT 5.0
 * forbids that [MQTT-4.4.0-1], and a group has its own time-out.
 *
 * A message's interval restarts when the client acknowledges an earlier message
 * or a duplicate. Otherwise a client that handles one message at a time would
 * get duplicates faster than it can handle them.
 *
 * The window limits the number of kept messages, and the ledger their memory.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_RESEND_H
#define BROKER_SESSION_FLOW_RESEND_H

#include "broker/session/flow/delivery.h"

static inline bool resend_applies(const struct session *s,
                                  const struct delivery *d)
{
    return s->version != MQTT_5_0 && d->qos == 1 &&
           session_policy(s)->resend_interval_s != 0;
}
/* Keeps a reference to a message that has just entered the window. */
void resend_keep(struct session *s, struct message *m,
                 const struct delivery *d);
/* Sends what is due. Call about once a second. */
void resend_tick(struct session_host *h);
/* The client has acknowledged a packet id that is not in flight. */
void resend_note_duplicate(struct session *s);
/* The message has left the window. It need not have been kept. */
void resend_forget(struct session *s, uint16_t id);
void resend_close(struct session *s);

#endif
