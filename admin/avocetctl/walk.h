/* Reads all pages of a list that has no cursor. A deletion between two pages
 * would move a row into the page that was already read. So each page begins
 * with a known row, or the walk steps back. Owner: the calling thread. */
#ifndef ADMIN_AVOCETCTL_WALK_H
#define ADMIN_AVOCETCTL_WALK_H

#include "admin/avocetctl/call.h"

/* Adds the rows to the object `rows`, each under the text of its field `key`.
 * It misses no row that exists throughout. `query` is empty, or parameters that
 * each begin with `&`. Returns an exit code, and has then printed the error. */
int walk_list(const struct control *c, const char *list, const char *query,
              const char *key, json_t *rows);

#endif
