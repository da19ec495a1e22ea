/* Log lines for refused connections, failed logins and denied operations:
 *
 *   authentication failed address=192.0.2.7:50312 listener=tcp:default
 *       code=0x86 reason="..." client="c1" user="alice" suppressed=0
 *
 * The address directly follows the event, before any text from the client, so
 * that a tool such as fail2ban can match it safely.
 *
 * Each worker writes at most AUDIT_ADDRESS_LINES per event and address, and
 * AUDIT_EVENT_LINES per event, in AUDIT_INTERVAL_MS. `suppressed` counts the
 * lines left out since the previous one of that event.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_AUDIT_H
#define BROKER_SESSION_CORE_AUDIT_H

#include "broker/session/core/session_state.h"

#define AUDIT_INTERVAL_MS   10000u
#define AUDIT_ADDRESS_LINES 10u
#define AUDIT_EVENT_LINES   500u

enum audit_event {
    AUDIT_LOGIN_FAILED,      /* "authentication failed" */
    AUDIT_LOGIN_UNAVAILABLE, /* "authentication unavailable" */
    AUDIT_REFUSED,           /* "connection refused", for any other reason */
    AUDIT_PUBLISH_DENIED,    /* "publish denied" */
    AUDIT_SUBSCRIBE_DENIED,  /* "subscribe denied" */
    AUDIT_SCHEDULE_REFUSED,  /* "delayed message refused" */
    AUDIT_STEP_REFUSED,      /* "step refused" */
    AUDIT_NAME_IGNORED,      /* "user name ignored" */
    AUDIT_EVENTS,
};

/* `code` is the MQTT reason code. */
void audit_connect(const struct session *s, enum audit_event event,
                   uint8_t code);
/* `topic` is a topic name or filter. */
void audit_denied(const struct session *s, enum audit_event event,
                  struct bytes topic);
/* The same with another reason code and cause than "not authorized". */
void audit_refused(const struct session *s, enum audit_event event,
                   struct bytes topic, uint8_t code, const char *cause);

/* Writes HOST:PORT of the client, an IPv6 host in brackets. Returns `out`. */
#define AUDIT_ADDRESS_SIZE 80u
const char *audit_address(const struct session *s,
                          char out[AUDIT_ADDRESS_SIZE]);

#endif
