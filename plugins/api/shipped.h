/* The plugins that are part of the program. */
#ifndef PLUGINS_SHIPPED_H
#define PLUGINS_SHIPPED_H

#include "plugins/api/avocet_plugin.h"

extern const struct avocet_plugin passwd_plugin;    /* "password-file" */
extern const struct avocet_plugin acl_plugin;       /* "acl-file" */
extern const struct avocet_plugin database_plugin;  /* "user-database" */
extern const struct avocet_plugin psk_plugin;       /* "psk-file" */
extern const struct avocet_plugin subscribe_plugin; /* "auto-subscribe" */

#endif
