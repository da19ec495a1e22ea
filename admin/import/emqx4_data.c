/* The data export of EMQX 4 is one JSON object. Its lists auth_mnesia and
 * acl_mnesia hold the logins and rules of the plugin emqx_auth_mnesia:
 *
 *   4.3, 4.4   {"type", "login", "password"}
 *              {"type", "type_value", "topic", "action", "access",
 * "created_at"} earlier    {"login", "password", "is_superuser"}
 *              {"login", "topic", "action", "allow"}
 *
 * Earlier versions also have the lists auth_username and auth_clientid. */
#include "admin/import/access.h"
#include "base/mem.h"
#include "plugins/database/database.h"
#include "plugins/passwd/import.h"

#include <stdio.h>
#include <stdlib.h>

/* EMQX's own import takes the type of untyped entries from this member. */
#define DEFAULT_TYPE "auth.mnesia.as"

enum owner { OWNER_CLIENT, OWNER_USER, OWNER_ALL, OWNER_INVALID };

struct converter {
    struct report *report;
    const json_t *root;
    char where[64]; /* the entry being read, for messages */
    json_t *seen;   /* user names */
    json_t *out;
};

/* The strings belong to the input. */
struct rule {
    enum owner owner;
    const char *name, *topic, *action, *permission;
    double created_at;
};

/* Returns "" if the member is not a string. */
static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

static const json_t *list_of(struct converter *c, const char *name)
{
    const json_t *list = json_object_get(c->root, name);
    if (list != NULL && !json_is_array(list)) {
        (void)report_fail(c->report, "\"%s\" must be an array", name);
    }
    return list;
}

static const json_t *entry_at(struct converter *c, const char *list,
                              size_t index)
{
    (void)snprintf(c->where, sizeof c->where, "%s, entry %zu", list, index + 1);
    return json_array_get(json_object_get(c->root, list), index);
}

/* Fails the report if the result is OWNER_INVALID. */
static enum owner owner_of(struct converter *c, const json_t *entry)
{
    static const char *const types[] = {[OWNER_CLIENT] = "clientid",
                                        [OWNER_USER] = "username",
                                        [OWNER_ALL] = "all"};
    bool typed = json_object_get(entry, "type") != NULL;
    const char *type =
        typed ? text_of(entry, "type") : text_of(c->root, DEFAULT_TYPE);
    for (int owner = 0; owner < (typed ? OWNER_INVALID : OWNER_ALL); owner++) {
        if (strcmp(type, types[owner]) == 0) {
            return (enum owner)owner;
        }
    }
    (void)report_fail(
        c->report, "%s: %s", c->where,
        typed ? "type must be username, clientid or all"
              : "the entry has no type, as before EMQX 4.3. Add \"" DEFAULT_TYPE
                "\": \"username\" or \"clientid\" to the file's top level, as "
                "it is set in emqx_auth_mnesia.conf");
    return OWNER_INVALID;
}

static bool check_name(struct converter *c, const char *name)
{
    return (name[0] != '\0' && strlen(name) <= DATABASE_NAME_MAX) ||
           report_fail(
               c->report,
               "%s: the user name or client ID must be a string of 1 to "
               "%u bytes",
               c->where, DATABASE_NAME_MAX);
}

/* ---- logins */

static void add_login(struct converter *c, const json_t *entry,
                      enum owner owner, const char *name)
{
    if (owner == OWNER_INVALID || !check_name(c, name)) {
        return;
    }
    if (owner != OWNER_USER) {
        report_skip(c->report,
                    "the login of client ID '%.200s': Avocet checks passwords "
                    "by user name only",
                    name);
        return;
    }
    struct buf record = {0};
    const char *problem =
        json_object_get(c->seen, name) != NULL
            ? "an earlier entry has the same name"
            : record_add_emqx4(&record, bytes_str(text_of(entry, "password")));
    if (problem != NULL) {
        report_skip(c->report, "%s, user '%.200s': %s", c->where, name,
                    problem);
    } else {
        (void)json_object_set_new(c->seen, name, json_true());
        (void)json_array_append_new(
            json_object_get(c->out, "logins"),
            json_pack("{s:s,s:s%,s:b}", "user_id", name, "password_record",
                      (const char *)record.data, record.len, "is_superuser",
                      json_is_true(json_object_get(entry, "is_superuser"))));
    }
    buf_close(&record);
}

static void read_logins(struct converter *c)
{
    static const struct {
        const char *list, *name;
        enum owner owner; /* OWNER_INVALID: each entry has its own */
    } sources[] = {{"auth_mnesia", "login", OWNER_INVALID},
                   {"auth_username", "username", OWNER_USER},
                   {"auth_clientid", "clientid", OWNER_CLIENT}};
    for (size_t k = 0; k < sizeof sources / sizeof sources[0]; k++) {
        size_t count = json_array_size(list_of(c, sources[k].list));
        for (size_t i = 0; i < count && report_ok(c->report); i++) {
            const json_t *entry = entry_at(c, sources[k].list, i);
            enum owner owner = sources[k].owner;
            add_login(c, entry,
                      owner != OWNER_INVALID ? owner : owner_of(c, entry),
                      text_of(entry, sources[k].name));
        }
    }
}

/* ---- rules */

static const char *action_of(const json_t *entry)
{
    const char *action = text_of(entry, "action");
    if (strcmp(action, "pub") == 0) {
        return "publish";
    }
    if (strcmp(action, "sub") == 0) {
        return "subscribe";
    }
    return strcmp(action, "pubsub") == 0 ? "all" : NULL;
}

static const char *permission_of(const json_t *entry)
{
    const json_t *allow = json_object_get(entry, "allow");
    const char *access = text_of(entry, "access");
    if (json_is_boolean(allow)) {
        return json_is_true(allow) ? "allow" : "deny";
    }
    return strcmp(access, "allow") == 0 || strcmp(access, "deny") == 0 ? access
                                                                       : NULL;
}

static json_t *rule_json(const struct rule *r)
{
    return json_pack("{s:s,s:s,s:s}", "permission", r->permission, "action",
                     r->action, "topic", r->topic);
}

/* Returns false after skipping an allow rule, or failing for a deny rule. */
static bool check_topic(struct converter *c, const struct rule *r)
{
    char why[REPORT_MESSAGE_SIZE];
    json_t *rule = rule_json(r);
    bool valid = access_check_rule(rule, why);
    json_decref(rule);
    if (strstr(r->topic, "${") != NULL || strncmp(r->topic, "eq ", 3) == 0) {
        (void)snprintf(
            why, sizeof why,
            "'%.200s' is a literal topic in EMQX 4, but has a special "
            "meaning in Avocet",
            r->topic);
        valid = false;
    }
    if (!valid && strcmp(r->permission, "allow") == 0) {
        report_skip(c->report, "%s, allow rule: %s", c->where, why);
    } else if (!valid) {
        (void)report_fail(c->report,
                          "%s: %s. Without this deny rule, clients would gain "
                          "access; rewrite or remove it",
                          c->where, why);
    }
    return valid;
}

static bool read_rule(struct converter *c, size_t index, struct rule *out)
{
    const json_t *entry = entry_at(c, "acl_mnesia", index);
    bool typed = json_object_get(entry, "type") != NULL;
    /* Untyped rules have no time, and apply in the order of the file. */
    *out = (struct rule){
        .name = text_of(entry, typed ? "type_value" : "login"),
        .topic = text_of(entry, "topic"),
        .action = action_of(entry),
        .permission = permission_of(entry),
        .created_at =
            typed ? json_number_value(json_object_get(entry, "created_at"))
                  : -(double)index};
    if (out->action == NULL || out->permission == NULL) {
        return report_fail(c->report,
                           "%s: action must be pub, sub or pubsub, and access "
                           "must be allow or deny",
                           c->where);
    }
    out->owner = !typed && strcmp(out->name, "$all") == 0 ? OWNER_ALL
                                                          : owner_of(c, entry);
    if (out->owner == OWNER_ALL) {
        out->name = "";
    } else if (out->owner == OWNER_INVALID || !check_name(c, out->name)) {
        return false;
    }
    return check_topic(c, out);
}

static int compare_owners(const struct rule *a, const struct rule *b)
{
    return a->owner != b->owner ? (int)a->owner - (int)b->owner
                                : strcmp(a->name, b->name);
}

/* EMQX tries an owner's newest rule first. Among rules of the same millisecond,
 * the greater topic comes first, and then deny before allow. */
static int compare_rules(const void *left, const void *right)
{
    const struct rule *a = left;
    const struct rule *b = right;
    int order = compare_owners(a, b);
    if (order == 0) {
        order =
            (a->created_at < b->created_at) - (a->created_at > b->created_at);
    }
    order = order != 0 ? order : strcmp(b->topic, a->topic);
    order = order != 0 ? order : strcmp(b->permission, a->permission);
    return order != 0 ? order : strcmp(b->action, a->action);
}

/* EMQX stores a pubsub rule as two. Joining them halves the list. */
static bool is_pair(const struct rule *a, const struct rule *b)
{
    return strcmp(a->topic, b->topic) == 0 &&
           strcmp(a->permission, b->permission) == 0 &&
           strcmp(a->action, b->action) != 0;
}

/* Adds the sorted rules of one owner. */
static void add_list(struct converter *c, const struct rule *rules,
                     size_t count)
{
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        struct rule rule = rules[i];
        if (i + 1 < count && is_pair(&rule, &rules[i + 1])) {
            rule.action = "all";
            i++;
        }
        (void)json_array_append_new(list, rule_json(&rule));
    }
    if (json_array_size(list) > DATABASE_RULES_MAX) {
        (void)report_fail(
            c->report,
            "acl_mnesia has %zu rules for '%.200s', but the limit "
            "is %u; combine them with wildcards",
            json_array_size(list),
            rules->owner == OWNER_ALL ? "$all" : rules->name,
            DATABASE_RULES_MAX);
    }
    if (rules->owner == OWNER_ALL) {
        (void)json_object_set_new(c->out, "all", list);
        return;
    }
    bool user = rules->owner == OWNER_USER;
    (void)json_array_append_new(
        json_object_get(c->out, user ? "users" : "clients"),
        json_pack("{s:s,s:o}", user ? "username" : "clientid", rules->name,
                  "rules", list));
}

static void read_rules(struct converter *c)
{
    size_t total = json_array_size(list_of(c, "acl_mnesia"));
    if (total > ACCESS_RULES_MAX) {
        (void)report_fail(c->report, "acl_mnesia has more than %u entries",
                          ACCESS_RULES_MAX);
        return;
    }
    struct rule *rules = mem_zalloc(total + 1, sizeof *rules);
    size_t count = 0;
    for (size_t i = 0; i < total && report_ok(c->report); i++) {
        count += read_rule(c, i, &rules[count]) ? 1 : 0;
    }
    qsort(rules, count, sizeof *rules, compare_rules);
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && compare_owners(&rules[first], &rules[end]) == 0) {
            end++;
        }
        add_list(c, &rules[first], end - first);
    }
    mem_free(rules);
}

/* ---- the file */

static void report_the_rest(struct converter *c)
{
    static const char *const lists[][2] = {
        {"blacklist", "add them with 'avocetctl ban add'"},
        {"users", "create dashboard users in Avocet"},
        {"apps", "create API keys in Avocet"},
        {"rules", "Avocet has sinks instead of a rule engine"},
        {"resources", "Avocet has sinks instead of a rule engine"},
        {"modules", "configure the corresponding plugins in Avocet"}};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        size_t count = json_array_size(json_object_get(c->root, lists[i][0]));
        if (count > 0) {
            report_skip(c->report, "\"%s\" (%zu): %s", lists[i][0], count,
                        lists[i][1]);
        }
    }
    report_note(
        c->report,
        "Avocet denies a request that no rule matches. EMQX 4 went on to "
        "acl.conf and acl_nomatch, which allow it by default; add rules "
        "for 'all' if your clients depend on that");
}

json_t *access_from_emqx4_data(struct bytes text, struct report *report)
{
    /* Other parts of the export may have integers beyond 64 bits. */
    json_t *root = access_parse_json(text, JSON_DECODE_INT_AS_REAL, report);
    if (root == NULL) {
        return NULL;
    }
    struct converter c = {.report = report,
                          .root = root,
                          .seen = json_object(),
                          .out = access_create()};
    if (json_object_get(root, "auth_mnesia") == NULL &&
        json_object_get(root, "acl_mnesia") == NULL &&
        json_object_get(root, "auth_username") == NULL) {
        (void)report_fail(report, "this is not a data export of EMQX 4: it has "
                                  "neither \"auth_mnesia\" nor \"acl_mnesia\"");
    }
    read_logins(&c);
    read_rules(&c);
    report_the_rest(&c);
    json_decref(c.seen);
    json_decref(root);
    if (!report_ok(report)) {
        json_decref(c.out);
        return NULL;
    }
    return c.out;
}
