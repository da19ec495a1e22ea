/* A directory of backups, named avocet-YYYYMMDDThhmmss.mmmZ.backup by their
 * time in UTC. Other files are never touched. */
#ifndef ADMIN_AVOCETCTL_BACKUP_DIRECTORY_H
#define ADMIN_AVOCETCTL_BACKUP_DIRECTORY_H

#include "admin/avocetctl/call.h"

/* Calls `write_file` for a new name in the directory c->words[0]. If that
 * succeeds, deletes all but the newest c->keep backups. Returns an exit code.
 */
int backup_directory_add(const struct control *c,
                         int (*write_file)(const struct control *c,
                                           const char *file));

#endif
