/* What the service manager hears (sd_notify(3)): that the node serves, reads
 * its configuration again, stops, and that its workers turn. Nothing happens
 * where there is none. Owner: main. */
#ifndef ADMIN_DAEMON_NOTIFY_H
#define ADMIN_DAEMON_NOTIFY_H

#include <signal.h>

struct broker;
struct watchdog;

/* Sends lines like "READY=1" as they are. */
void daemon_notify(const char *state);
/* Until the next "READY=1". */
void daemon_notify_reloading(void);

/* NULL when the manager asks for no signs of life. */
struct watchdog *watchdog_create(struct broker *b);
/* The next of the signals, or 0 when none came for a while (an hour at most).
 * Meanwhile, whenever every worker has answered a call, the manager is told so.
 * `w` may be NULL. */
int watchdog_sigwait(struct watchdog *w, const sigset_t *signals);
/* After broker_close(): workers answer until then. Accepts NULL. */
void watchdog_destroy(struct watchdog *w);

#endif
