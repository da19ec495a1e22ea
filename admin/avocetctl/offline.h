/* avocetctl cluster recover, restore, compact and salvage: the process becomes
 * the avocetd that was built or installed with it, which works on the files of
 * a stopped node. They return only when it does not get that far. */
#ifndef ADMIN_AVOCETCTL_OFFLINE_H
#define ADMIN_AVOCETCTL_OFFLINE_H

#define OFFLINE_CONFIG_DEFAULT "/etc/avocet/avocet.conf"

struct control;

/* The path of avocetd: beside this program, or where it is installed. PATH may
 * lack sbin or lead to another version. The caller frees it. NULL after an
 * error message. */
char *offline_find_daemon(void);

int offline_exec_recover(const struct control *c);
int offline_exec_restore(const struct control *c);
int offline_exec_compact(const struct control *c);
int offline_exec_salvage(const struct control *c);

#endif
