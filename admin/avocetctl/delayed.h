/* avocetctl delayed: messages that wait for their time. */
#ifndef ADMIN_AVOCETCTL_DELAYED_H
#define ADMIN_AVOCETCTL_DELAYED_H

#include "admin/avocetctl/call.h"

int delayed_list_messages(const struct control *c);
int delayed_show(const struct control *c);
int delayed_cancel(const struct control *c);
int delayed_reschedule(const struct control *c);

/* Named time-outs: delayed messages that are addressed by name. */
int timeouts_list(const struct control *c);
int timeouts_set(const struct control *c);
int timeouts_show(const struct control *c);
int timeouts_move(const struct control *c);
int timeouts_fire(const struct control *c);
int timeouts_cancel(const struct control *c);

#endif
