/* MQTT users and their rights that all nodes agree on: settings of the cluster,
 * and this process's copy, which the plugin "user-database" asks.
 *
 *   mqtt_user/<user name>            a user: see database_user_add()
 *   mqtt_rules/users/<user name>     rules for one, as plugins/kit/rights.h
 *   mqtt_rules/clients/<client id>   packs them; looked at in this order:
 *   mqtt_rules/all                   client's, user's, everybody's
 *
 * The copy is the process's, as the node is: instances of the plugin come and
 * go with reloads. Owner: the cluster thread changes it, any thread reads. */
#ifndef PLUGINS_DATABASE_DATABASE_H
#define PLUGINS_DATABASE_DATABASE_H

#include "base/bytes.h"

#define DATABASE_SETTING "mqtt_" /* what all their names begin with */

enum database_kind {
    DATABASE_USERS,
    DATABASE_RULES_OF_USERS,
    DATABASE_RULES_OF_CLIENTS,
    DATABASE_RULES_OF_ALL, /* one, without name */
    DATABASE_KINDS,
};

#define DATABASE_MAX       100000u /* of each kind */
#define DATABASE_RULES_MAX 100u    /* of one name */
#define DATABASE_NAME_MAX  1024u   /* bytes */

/* Appends the setting's name. */
void database_setting(struct buf *out, enum database_kind kind,
                      struct bytes name);
/* DATABASE_KINDS when it is another setting; `name` points into it. */
enum database_kind database_kind_of(struct bytes setting, struct bytes *name);

struct database_user {
    bool superuser;    /* may do everything */
    struct bytes hash; /* as plugins/passwd/record.h has it */
};
void database_user_add(struct buf *out, const struct database_user *u);
struct database_user database_user_read(struct bytes value);

/* ---- the copy */
/* Value empty: it is gone. True when somebody's rights may have changed. */
bool database_note(enum database_kind kind, struct bytes name,
                   struct bytes value);
bool database_has(enum database_kind kind, struct bytes name);
bool database_is_superuser(struct bytes username);
size_t database_count(enum database_kind kind);
size_t database_count_rules(void); /* the lists of all three kinds */
/* The number of lists for which rights_has_inactive_deny() holds. Appends the
 * setting's name of one of them. */
size_t database_inactive_denies(struct buf *setting);
/* Is there an instance of the plugin? */
bool database_is_used(void);
/* NULL if an instance enforces the users and, with `rules`, the rules too.
 * Otherwise a static message with the cause and the remedy. */
const char *database_why_unenforced(bool rules);

#endif
