/* The authorization results that a command carries for wills and delayed
 * messages. Private to broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_RIGHTS_H
#define BROKER_STATE_ROUTING_RIGHTS_H

#include "broker/state/model/machine_internal.h"

/* Between these two a command is applied; without, all is allowed. */
void machine_rights_begin(struct machine *m, const struct command_rights *r);
void machine_rights_end(struct machine *m);
/* Of what comes up with this id. Asked in the order of the list: what is
 * behind the last one that was found is searched. */
enum machine_right machine_right_of(struct machine *m, uint64_t id);
/* Has the session a will that the command says nothing of? */
bool machine_will_unknown(struct machine *m, const struct session *s);

#endif
