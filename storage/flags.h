/* What a node has learnt about an environment, as an empty file in its
 * directory. So a flag needs no working store and hardly any space, and goes
 * away when a snapshot replaces the directory. Any thread. */
#ifndef STORAGE_FLAGS_H
#define STORAGE_FLAGS_H

#include <stdbool.h>

#define FLAG_DAMAGED "damaged"
#define FLAG_STALE   "stale"

/* Sets or clears a flag durably. Returns 0 or an error of dir_error(). */
int flag_store(const char *directory, const char *flag, bool set);
bool flag_is_set(const char *directory, const char *flag);

#endif
