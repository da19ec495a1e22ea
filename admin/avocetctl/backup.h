/* avocetctl backup: the state of the cluster, downloaded into a file. */
#ifndef ADMIN_AVOCETCTL_BACKUP_H
#define ADMIN_AVOCETCTL_BACKUP_H

struct control;

int backup_make(const struct control *c);

#endif
