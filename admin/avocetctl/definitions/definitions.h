/* avocetctl definitions export, diff and apply. Each returns an exit code. */
#ifndef ADMIN_AVOCETCTL_DEFINITIONS_DEFINITIONS_H
#define ADMIN_AVOCETCTL_DEFINITIONS_DEFINITIONS_H

struct control;

int definitions_export(const struct control *c);
int definitions_diff(const struct control *c);
int definitions_apply(const struct control *c);

#endif
