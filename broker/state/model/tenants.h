/* Declared tenants, which join several logins. Each is the setting tenant/NAME,
 * and needs feature level 4. Rows store the login and never the tenant, so a
 * change of members rewrites no row.
 *
 * The value is a list of fields, each a type byte and a blob. The codec is
 * pure. Owner of the index: the machine's thread. */
#ifndef BROKER_STATE_MODEL_TENANTS_H
#define BROKER_STATE_MODEL_TENANTS_H

#include "broker/mqtt/tenant_name.h"
#include "broker/state/ground/delayed_owners.h"

#define TENANT_SETTING     "tenant/"
#define TENANTS_MAX        1000U
#define TENANT_LOGIN_MAX   256U /* bytes */
#define TENANT_LOGINS_MAX  64U  /* names and prefixes */
#define TENANT_MEMBERS_MAX 16U  /* with shared_names */
#define TENANT_TOPICS_MAX  32U
#define TENANT_TOPIC_MAX   1024U /* bytes */

/* Stored by number. The last two count bytes. */
enum tenant_limit {
    TENANT_MAX_SESSIONS,
    TENANT_MAX_MEMORY,
    TENANT_MAX_DISK,
    TENANT_LIMITS
};

struct holder;
struct machine;

struct tenant {
    struct bytes name; /* not part of the value */
    /* Its members have one set of time-out names and deduplication keys. */
    bool shared_names;
    size_t member_count;
    struct delayed_owner members[TENANT_LOGINS_MAX];
    size_t topic_count;
    struct bytes topics[TENANT_TOPICS_MAX]; /* filters */
    uint64_t limits[TENANT_LIMITS];         /* 0: none */
};

/* A member whose name ends in '*' stands for all logins with that prefix. */
static inline bool tenant_is_prefix(struct delayed_owner member)
{
    return member.name.len > 0 && member.name.p[member.name.len - 1] == '*';
}
/* Has it at most TENANT_MEMBERS_MAX members, and no prefix? */
bool tenant_can_share_names(const struct tenant *t);

void tenant_encode(struct buf *out, const struct tenant *t);
/* The result points into `value`. False if that is malformed. */
bool tenant_decode(struct bytes value, struct tenant *out);
/* Compares literally: a prefix matches only itself. */
bool tenant_has_member(const struct tenant *t, struct delayed_owner login);
/* Is a topic, or all that a filter matches, within one of its topics? */
bool tenant_has_topic(const struct tenant *t, struct bytes filter);

/* The index from logins to tenants. It follows from the settings. */
struct tenants;
struct tenants *tenants_create(void);
void tenants_destroy(struct tenants *index);
/* Call whenever a setting is stored, loaded or removed. True if it is a tenant.
 */
bool tenants_setting_changed(struct tenants *index, struct bytes setting);

/* Sets up and frees the machine's quotas. */
void tenants_open_quotas(struct machine *m);
void tenants_close_quotas(struct machine *m);
/* Call after a load, and when a tenant or the feature level has changed. */
void tenants_review(struct machine *m);

/* These three return NULL if there is none. A result is valid until a tenant
 * changes. */
const struct tenant *tenant_named(const struct machine *m, struct bytes name);
const struct tenant *tenant_of_holder(const struct machine *m,
                                      const struct holder *h /* or NULL */);
/* An exact name wins, then the longest prefix, then the first tenant by name.
 * No prefix matches the anonymous user. */
const struct tenant *tenant_of(const struct machine *m,
                               struct delayed_owner login);
/* Writes the login, and then all that share its names and keys, in the order
 * of their declaration. Returns their number. */
size_t tenant_peers(const struct machine *m, struct delayed_owner login,
                    struct delayed_owner out[TENANT_MEMBERS_MAX]);

/* May two logins mean the same time-out by a name, although each has its own
 * names? Not if they are in different tenants. */
bool tenants_may_collide(const struct machine *m, struct delayed_owner a,
                         struct delayed_owner b);

/* A login that tried to cancel a time-out, and the one that owns it. Only the
 * latest pair is kept, and it is not replicated. */
#define TENANT_MISMATCH_KEEP_MS 3600000U
struct tenant_mismatch {
    struct delayed_owner caller, owner;
};
void tenants_note_mismatch(struct machine *m, struct tenant_mismatch pair);
/* False if there is none, or if the two now share their names or are in
 * different tenants. The result is valid until the next command. */
bool tenants_mismatch(const struct machine *m, uint64_t now_ms,
                      struct tenant_mismatch *out);

#endif
