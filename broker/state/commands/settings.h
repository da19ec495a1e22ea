/* Changes of settings that other commands make. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_SETTINGS_H
#define BROKER_STATE_COMMANDS_SETTINGS_H

#include "base/bytes.h"

struct machine;

/* Edits the own policy of a declared group with share_edit_undeclare(), and
 * then serves the group, which may free it. */
void machine_undeclare_group(struct machine *m, struct bytes subscription);

#endif
