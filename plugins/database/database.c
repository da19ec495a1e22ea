#include "plugins/database/database_private.h"

#include "plugins/kit/rights.h"

#include <stdatomic.h>

static const char *const prefixes[DATABASE_KINDS] = {
    [DATABASE_USERS] = "mqtt_user/",
    [DATABASE_RULES_OF_USERS] = "mqtt_rules/users/",
    [DATABASE_RULES_OF_CLIENTS] = "mqtt_rules/clients/",
    [DATABASE_RULES_OF_ALL] = "mqtt_rules/all",
};

struct dictionary database_copy[DATABASE_KINDS] = {
    DICTIONARY_EMPTY, DICTIONARY_EMPTY, DICTIONARY_EMPTY, DICTIONARY_EMPTY};
/* Lists with an inactive deny rule. Name and value are the setting's name. */
static struct dictionary inactive = DICTIONARY_EMPTY;
static atomic_int instances, instances_with_rules;

/* ---- settings */
void database_setting(struct buf *out, enum database_kind kind,
                      struct bytes name)
{
    buf_add_str(out, prefixes[kind]);
    buf_add(out, name.p, name.len);
}

enum database_kind database_kind_of(struct bytes setting, struct bytes *name)
{
    enum database_kind kind = 0;
    for (; kind < DATABASE_KINDS; kind++) {
        size_t size = strlen(prefixes[kind]);
        if (setting.len >= size &&
            memcmp(setting.p, prefixes[kind], size) == 0) {
            *name = bytes_of(setting.p + size, setting.len - size);
            break;
        }
    }
    return kind;
}

void database_user_add(struct buf *out, const struct database_user *u)
{
    buf_add_u8(out, u->superuser ? 1 : 0);
    buf_add(out, u->hash.p, u->hash.len);
}

struct database_user database_user_read(struct bytes value)
{
    struct reader in = reader_of(value);
    struct database_user u = {.superuser = reader_u8(&in) == 1};
    u.hash = reader_bytes(&in, reader_left(&in));
    return u;
}

/* ---- the copy */
static void note_inactive(enum database_kind kind, struct bytes name,
                          struct bytes rules)
{
    struct buf setting = {0};
    database_setting(&setting, kind, name);
    dictionary_set(&inactive, buf_bytes(&setting),
                   rights_has_inactive_deny(rules) ? buf_bytes(&setting)
                                                   : (struct bytes){0});
    buf_close(&setting);
}

static void copy_value(void *out, struct bytes value)
{
    buf_add(out, value.p, value.len);
}

size_t database_inactive_denies(struct buf *setting)
{
    size_t count = dictionary_count(&inactive);
    return dictionary_get_any(&inactive, copy_value, setting) ? count : 0;
}

bool database_note(enum database_kind kind, struct bytes name,
                   struct bytes value)
{
    bool before = kind == DATABASE_USERS && database_is_superuser(name);
    dictionary_set(&database_copy[kind], name, value);
    if (kind != DATABASE_USERS) {
        note_inactive(kind, name, value);
    }
    return kind != DATABASE_USERS || database_is_superuser(name) != before;
}

bool database_has(enum database_kind kind, struct bytes name)
{
    return dictionary_has(&database_copy[kind], name);
}

static void take_superuser(void *ctx, struct bytes value)
{
    *(bool *)ctx = database_user_read(value).superuser;
}

bool database_is_superuser(struct bytes username)
{
    bool is = false;
    (void)dictionary_get(&database_copy[DATABASE_USERS], username,
                         take_superuser, &is);
    return is;
}

size_t database_count(enum database_kind kind)
{
    return dictionary_count(&database_copy[kind]);
}

bool database_is_used(void)
{
    return atomic_load(&instances) > 0;
}

size_t database_count_rules(void)
{
    return database_count(DATABASE_RULES_OF_USERS) +
           database_count(DATABASE_RULES_OF_CLIENTS) +
           database_count(DATABASE_RULES_OF_ALL);
}

const char *database_why_unenforced(bool rules)
{
    if (!database_is_used()) {
        return "MQTT users and ACL rules are stored but not enforced: no "
               "listener of this node uses the built-in database; set "
               "user_database true and reload";
    }
    if (rules && atomic_load(&instances_with_rules) == 0) {
        return "ACL rules are stored but not enforced: this node uses the "
               "built-in database only for passwords; remove plugin_opt_rules "
               "false and reload";
    }
    return NULL;
}

void database_use(int by, bool rules)
{
    atomic_fetch_add(&instances_with_rules, rules ? by : 0);
    atomic_fetch_add(&instances, by);
}
