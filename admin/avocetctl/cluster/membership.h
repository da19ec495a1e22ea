/* The avocetctl commands that change the membership or the leader. Each starts
 * the change, waits until it is committed, and returns the outcome as an exit
 * code. With --once it returns as soon as the change has started. */
#ifndef ADMIN_AVOCETCTL_CLUSTER_MEMBERSHIP_H
#define ADMIN_AVOCETCTL_CLUSTER_MEMBERSHIP_H

#include "admin/avocetctl/call.h"

int membership_join(const struct control *c);
int membership_move(const struct control *c);
int membership_leave(const struct control *c);
int membership_promote(const struct control *c);
int membership_demote(const struct control *c);
int membership_transfer(const struct control *c);

/* Warns on standard error about an even or a large number of voters. `cluster`
 * is the body of GET /cluster. */
void membership_warn(const json_t *cluster);

#endif
