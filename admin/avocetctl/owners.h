/* The two spellings of a time-out's owner. --owner takes key:NAME, user:NAME or
 * mqtt:NAME. The history omits the last of these prefixes. */
#ifndef ADMIN_AVOCETCTL_OWNERS_H
#define ADMIN_AVOCETCTL_OWNERS_H

#include <jansson.h>

/* The owner of a history record, as --owner takes it. The caller frees it. */
char *owner_of_record(const json_t *record);
/* The reverse, as a view of `option`. NULL if that has no valid prefix. */
const char *owner_in_history(const char *option);

#endif
