/* avocetctl delayed: messages that wait for their time. */
#ifndef ADMIN_AVOCETCTL_DELAYED_H
#define ADMIN_AVOCETCTL_DELAYED_H

#include "admin/avocetctl/call.h"
#include "base/bytes.h"

int delayed_list_messages(const struct control *c);
int delayed_show(const struct control *c);
int delayed_cancel(const struct control *c);
int delayed_move(const struct control *c);

/* Appends a time as the API takes it: seconds become milliseconds, +15m becomes
 * +900. False when it is none; what begins like a date is the API's to judge.
 */
bool delayed_when(struct buf *out, const char *when);

#endif
