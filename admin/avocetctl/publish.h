/* avocetctl publish, request and retained.
 * Each returns an exit code. */
#ifndef ADMIN_AVOCETCTL_PUBLISH_H
#define ADMIN_AVOCETCTL_PUBLISH_H

#include "admin/avocetctl/call.h"

/* Builds a message for the API from the arguments, --qos, --retain and
 * --base64. `text` "-" reads the payload from standard input. */
int ctl_message(const struct control *c, const char *topic, const char *text,
                json_t **out);
int ctl_publish(const struct control *c);
int ctl_request(const struct control *c);
int ctl_retained_list(const struct control *c);
int ctl_retained_show(const struct control *c);
int ctl_retained_delete(const struct control *c);

#endif
