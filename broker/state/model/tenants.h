/* Declared tenants, which join several logins. Each is the setting tenant/NAME,
 * and needs feature level 4. Rows store the login and never the tenant, so a
 * change of members rewrites no row.
 *
 * The value is a list of fields, each a type byte and a blob. The codec is
 * pure. Owner of the index: the machine's thread. */
#ifndef BROKER_STATE_MODEL_TENANTS_H
#define BROKER_STATE_MODEL_TENANTS_H

#include "broker/state/ground/delayed_owners.h"

#define TENANT_SETTING     "tenant/"
#define TENANT_LEVEL       4U
#define TENANTS_MAX        1000U
#define TENANT_NAME_MAX    64U  /* bytes */
#define TENANT_LOGIN_MAX   256U /* bytes */
#define TENANT_MEMBERS_MAX 16U

struct machine;

struct tenant {
    struct bytes name; /* not part of the value */
    /* Its members have one set of time-out names and deduplication keys. */
    bool shared_names;
    size_t member_count;
    struct delayed_owner members[TENANT_MEMBERS_MAX];
};

void tenant_encode(struct buf *out, const struct tenant *t);
/* The result points into `value`. False if that is malformed. */
bool tenant_decode(struct bytes value, struct tenant *out);
bool tenant_has_member(const struct tenant *t, struct delayed_owner login);

/* The index from logins to tenants. It follows from the settings. */
struct tenants;
struct tenants *tenants_create(void);
void tenants_destroy(struct tenants *index);
/* Call whenever a setting is stored, loaded or removed. */
void tenants_setting_changed(struct tenants *index, struct bytes setting);

/* NULL if no tenant lists the login; if several do, the first by name. Valid
 * until a tenant changes. */
const struct tenant *tenant_of(const struct machine *m,
                               struct delayed_owner login);
/* Writes the login, and then all that share its names and keys, in the order
 * of their declaration. Returns their number. */
size_t tenant_peers(const struct machine *m, struct delayed_owner login,
                    struct delayed_owner out[TENANT_MEMBERS_MAX]);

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
