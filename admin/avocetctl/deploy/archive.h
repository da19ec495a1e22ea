/* The part of `avocetctl cluster install` that replaces the Debian package when
 * the program runs from the portable archive. The archive's own script,
 * deploy/archive/install.sh, changes the host. Each step returns an exit
 * code, and has printed its error. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_ARCHIVE_H
#define ADMIN_AVOCETCTL_DEPLOY_ARCHIVE_H

#include "admin/avocetctl/call.h"

#include <stdint.h>

/* The MQTT client within an archive, and on a host that has installed one. It
 * is not on the PATH, where the host may have its own. */
#define ARCHIVE_CLIENT           "bin/mosquitto_pub"
#define ARCHIVE_INSTALLED_CLIENT "/opt/avocet/current/" ARCHIVE_CLIENT

/* The absolute path of `name` in the archive from which this program runs, or
 * NULL outside an archive. The caller frees it. */
char *archive_path(const char *name);

/* The command without a bundle: installs or upgrades the programs, and waits
 * until the node serves. A `timeout_ms` of 0 selects the default. */
int archive_install(const struct control *c, uint64_t timeout_ms);

/* The two steps around the installation of a bundle. Outside an archive, they
 * do nothing. The first gives a new host the user, the units and the first
 * configuration, and leaves an existing node alone. The second switches to
 * this version, and restarts a node that runs another one. Without --yes, it
 * refuses a restart that would end the quorum, as archive_install() does. */
int archive_stage(void);
int archive_activate(const struct control *c);
/* Gives the refusal of archive_activate() before any file is changed. */
int archive_check_quorum(const struct control *c);

/* The copy of avocetd that archive_stage() has made, or NULL. The service's
 * user can read its plugins, unlike those in a home directory. The caller frees
 * the path. */
char *archive_staged_daemon(void);

#endif
