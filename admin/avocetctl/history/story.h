/* avocetctl timeouts history: all that happened under one name, including the
 * jobs of the step that settled it. */
#ifndef ADMIN_AVOCETCTL_HISTORY_STORY_H
#define ADMIN_AVOCETCTL_HISTORY_STORY_H

#include "admin/avocetctl/call.h"

int timeouts_history(const struct control *c);

#endif
