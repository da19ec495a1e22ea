/* Wills. Private to broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_WILL_H
#define BROKER_STATE_ROUTING_WILL_H

#include "broker/state/model/sessions.h"

void will_set(struct machine *m, struct session *s,
              const struct command_will *w, uint64_t id);
void will_drop(struct machine *m, struct session *s);
void will_fire(struct machine *m, struct session *s);
/* Ends a session that is not attached, and publishes its will. */
void session_unregister(struct machine *m, struct session *s);

#endif
