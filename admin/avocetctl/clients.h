/* avocetctl clients and subscriptions.
 * Each returns an exit code. */
#ifndef ADMIN_AVOCETCTL_CLIENTS_H
#define ADMIN_AVOCETCTL_CLIENTS_H

#include "admin/avocetctl/call.h"

int ctl_clients_list(const struct control *c);
int ctl_clients_show(const struct control *c);
int ctl_clients_kick(const struct control *c);
int ctl_clients_end(const struct control *c);
int ctl_clients_queue(const struct control *c);
int ctl_clients_subscribe(const struct control *c);
int ctl_clients_unsubscribe(const struct control *c);
int ctl_subscriptions_list(const struct control *c);

#endif
