/* The commands `avocetctl streams ...`. Each returns an exit code. */
#ifndef ADMIN_AVOCETCTL_STREAMS_STREAMS_H
#define ADMIN_AVOCETCTL_STREAMS_STREAMS_H

#include "admin/avocetctl/call.h"

int streams_list(const struct control *c);
int streams_show(const struct control *c);
int streams_create(const struct control *c);
int streams_set(const struct control *c);
int streams_messages(const struct control *c);
int streams_seek(const struct control *c);
int streams_delete(const struct control *c);

#endif
