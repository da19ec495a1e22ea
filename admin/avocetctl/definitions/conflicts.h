/* What the definitions of a file compete for: their number, the disk space of
 * streams, and the members of tenants. A dry run sees only one definition.
 * Pure, except that errors are printed. */
#ifndef ADMIN_AVOCETCTL_DEFINITIONS_CONFLICTS_H
#define ADMIN_AVOCETCTL_DEFINITIONS_CONFLICTS_H

#include "admin/avocetctl/definitions/section.h"

/* After section_check() of all sections. Returns DONE or FAILED. Removals come
 * last, so they make no room. */
int conflicts_check(const struct section all[SECTIONS], bool prune);

/* How many bytes the limit of a stream grows; 0 for other definitions. */
json_int_t conflicts_growth(const struct section *s, const char *name);
/* Returns the change that takes from a stored tenant the members that move to
 * other tenants, as a new object; NULL if none moves. */
json_t *conflicts_release(const struct section *tenants, const char *name);

#endif
