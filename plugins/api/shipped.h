/* The plugins that are part of the program. */
#ifndef PLUGINS_SHIPPED_H
#define PLUGINS_SHIPPED_H

#include "base/bytes.h"
#include "plugins/api/avocet_plugin.h"

extern const struct avocet_plugin passwd_plugin;    /* "password-file" */
extern const struct avocet_plugin acl_plugin;       /* "acl-file" */
extern const struct avocet_plugin database_plugin;  /* "user-database" */
extern const struct avocet_plugin psk_plugin;       /* "psk-file" */
extern const struct avocet_plugin subscribe_plugin; /* "auto-subscribe" */

/* The grant of every login that "user-database" has checked, in the plugin
 * host's form. Only a client with it can be a superuser there. Any thread. */
struct bytes database_login_grant(void);

#endif
