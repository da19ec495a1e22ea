/* The command `alarms`. */
#ifndef ADMIN_AVOCETCTL_ALARMS_H
#define ADMIN_AVOCETCTL_ALARMS_H

#include "admin/avocetctl/call.h"

/* Returns an exit code. */
int alarms_list(const struct control *c);
/* Prints rows of GET /alarms as a table, and changes them for that purpose. */
void alarms_print(json_t *rows, bool with_remedies);

#endif
