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

/* Did "password-file" give this grant, which is in the same form? */
bool passwd_gave_grant(struct bytes grant);
/* At a reload, before the instance `state` of "password-file" is in use: it
 * replaces the instance `previous`. */
void passwd_succeed(void *state, const void *previous);
/* Has the file had no user since the node started? Any thread. */
bool passwd_is_unused(const void *state);
/* For a client with that plugin's grant: has its user been removed, or got
 * another password? Any thread. */
bool passwd_revokes(const void *state, const struct avocet_client *client);

/* For an instance of "psk-file", on any thread. The stamp is a hash of the
 * identity's key, valid in this process. False if there is no such identity. */
bool psk_stamp(const void *state, const char *identity, uint64_t *stamp);
/* Is the file empty, or has it an invalid line? It then revokes no key. */
bool psk_is_in_doubt(const void *state);
/* At a reload: logs and counts that, if so. */
void psk_report_doubt(const void *state);

#endif
