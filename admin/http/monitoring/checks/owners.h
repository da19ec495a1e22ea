/* Finds the declared tenant that a finding concerns. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_OWNERS_H
#define ADMIN_HTTP_MONITORING_CHECKS_OWNERS_H

#include "admin/http/monitoring/findings/finding.h"

struct group;
struct machine;

/* The declared tenant that owns a group or a list of dead letters, or else
 * consumes it: a view, which is empty if there is none. On the cluster thread.
 */
struct bytes owners_of_group(const struct group *g);
struct bytes owners_of_letters(struct machine *m, struct bytes list);

/* Sets the tenant and the viewers of each finding. On the cluster thread. */
void owners_resolve(struct findings *all, struct machine *m);
/* Takes the tenants from earlier findings about the same objects. Pure. */
void owners_copy(struct findings *to, const struct findings *resolved);

#endif
