/* avocetctl publish and retained.
 * Each returns an exit code. */
#ifndef ADMIN_AVOCETCTL_PUBLISH_H
#define ADMIN_AVOCETCTL_PUBLISH_H

#include "admin/avocetctl/call.h"

int ctl_publish(const struct control *c);
int ctl_retained_list(const struct control *c);
int ctl_retained_show(const struct control *c);
int ctl_retained_delete(const struct control *c);

#endif
