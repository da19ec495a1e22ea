/* Mosquitto's dynamic-security.json has clients, groups and roles. A client is
 * checked against its own roles, then those of its groups, then the defaults.
 * Avocet has no roles, so each user gets the resulting list. */
#include "admin/import/access.h"
#include "admin/import/dynamic_acl.h"
#include "admin/json/reply.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "plugins/passwd/import.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define WHERE_SIZE 256u

struct converter {
    struct report *report;
    char where[WHERE_SIZE]; /* the object being read, for messages */
    /* By name. The values are arrays of entries, see entry_add(). */
    json_t *roles;       /* its ACLs */
    json_t *groups;      /* its roles */
    json_t *memberships; /* a user's groups */
    json_t *seen;        /* user names */
    bool defaults[ACL_KINDS];
    bool denies_pattern;
    size_t rule_count;
    json_t *out;
};

/* ---- typed access. Mosquitto ignores the case of member names. */

static json_t *member(const json_t *object, const char *name)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)object, key, value)
    {
        if (strcasecmp(key, name) == 0) {
            return json_is_null(value) ? NULL : value;
        }
    }
    return NULL;
}

/* NULL if the member is absent, or (an error) of another type. */
static json_t *typed(struct converter *c, const json_t *object,
                     const char *name, json_type type)
{
    static const char *const names[] = {[JSON_OBJECT] = "an object",
                                        [JSON_ARRAY] = "an array",
                                        [JSON_STRING] = "a string",
                                        [JSON_INTEGER] = "a whole number",
                                        [JSON_TRUE] = "true or false"};
    json_t *value = member(object, name);
    if (value == NULL || json_typeof(value) == type ||
        (type == JSON_TRUE && json_is_false(value))) {
        return value;
    }
    (void)report_fail(c->report, "%s: \"%s\" must be %s", c->where, name,
                      names[type]);
    return NULL;
}

static const char *optional(struct converter *c, const json_t *object,
                            const char *name)
{
    return json_string_value(typed(c, object, name, JSON_STRING));
}

/* Returns "" after an error. */
static const char *required(struct converter *c, const json_t *object,
                            const char *name)
{
    const char *text = optional(c, object, name);
    if (text == NULL || text[0] == '\0') {
        (void)report_fail(c->report, "%s: \"%s\" is missing or empty", c->where,
                          name);
    }
    return text != NULL ? text : "";
}

static json_int_t priority_of(struct converter *c, const json_t *object,
                              json_int_t otherwise)
{
    const json_t *value = typed(c, object, "priority", JSON_INTEGER);
    return value != NULL ? json_integer_value(value) : otherwise;
}

/* Starts on element `index` of a top-level array and returns its name. */
static const char *enter(struct converter *c, const char *kind, size_t index,
                         const json_t *object, const char *key)
{
    (void)snprintf(c->where, sizeof c->where, "%s number %zu", kind, index + 1);
    const char *name = required(c, object, key);
    (void)snprintf(c->where, sizeof c->where, "%s '%.200s'", kind, name);
    return name;
}

/* ---- lists in order of priority */

/* An entry is [priority, name, position, value]. Takes ownership of `value`. */
static void entry_add(json_t *list, json_int_t priority, const char *name,
                      json_t *value)
{
    json_array_append_new(list,
                          json_pack("[I,s,I,o?]", priority, name,
                                    (json_int_t)json_array_size(list), value));
}

static const char *entry_name(const json_t *entry)
{
    return json_string_value(json_array_get(entry, 1));
}

static int compare_at(const json_t *a, const json_t *b, size_t index)
{
    json_int_t x = json_integer_value(json_array_get(a, index));
    json_int_t y = json_integer_value(json_array_get(b, index));
    return (x > y) - (x < y);
}

static int entry_compare(const void *left, const void *right)
{
    const json_t *a = *(json_t *const *)left;
    const json_t *b = *(json_t *const *)right;
    int order = compare_at(b, a, 0);
    order = order != 0 ? order : strcmp(entry_name(a), entry_name(b));
    return order != 0 ? order : compare_at(a, b, 2);
}

/* Highest priority first, then by name, then in the order of the file. */
static void entries_sort(json_t *list)
{
    size_t count = json_array_size(list);
    json_t **entries = mem_zalloc(count, sizeof(json_t *));
    for (size_t i = 0; i < count; i++) {
        entries[i] = json_incref(json_array_get(list, i));
    }
    qsort(entries, count, sizeof(json_t *), entry_compare);
    for (size_t i = 0; i < count; i++) {
        json_array_set_new(list, i, entries[i]);
    }
    mem_free(entries);
}

/* Reads `object.field`, an array of {key, priority} that refer to `known`. */
static void read_references(struct converter *c, json_t *list,
                            const json_t *object, const char *field,
                            const char *key, const json_t *known)
{
    const json_t *references = typed(c, object, field, JSON_ARRAY);
    for (size_t i = 0; i < json_array_size(references); i++) {
        const json_t *reference = json_array_get(references, i);
        const char *name = required(c, reference, key);
        if (json_object_get(known, name) == NULL) {
            report_skip(c->report, "%s: %s '%.200s' is not defined", c->where,
                        key, name);
        } else {
            entry_add(list, priority_of(c, reference, -1), name, NULL);
        }
    }
    entries_sort(list);
}

/* Adds an empty list to the map and returns it. */
static json_t *define(struct converter *c, json_t *map, const char *name)
{
    json_t *list = json_array();
    if (json_object_get(map, name) != NULL) {
        (void)report_fail(c->report, "%s is defined twice", c->where);
    }
    json_object_set_new(map, name, list);
    return list;
}

/* ---- roles and groups */

/* Within a role, literal subscriptions are checked before patterns. */
static const struct {
    const char *name;
    enum acl_kind kind;
    bool literal;
} acl_types[] = {
    {"publishClientSend", ACL_PUBLISH, false},
    {"publishClientReceive", ACL_RECEIVE, false},
    {"subscribeLiteral", ACL_SUBSCRIBE, true},
    {"subscribePattern", ACL_SUBSCRIBE, false},
};
#define ACL_TYPES ((int)(sizeof acl_types / sizeof *acl_types))

static void read_acl(struct converter *c, json_t *list, const json_t *acl)
{
    const char *type = required(c, acl, "acltype");
    const char *topic = required(c, acl, "topic");
    bool allows = json_is_true(typed(c, acl, "allow", JSON_TRUE));
    int t = 0;
    while (t < ACL_TYPES && strcasecmp(type, acl_types[t].name) != 0) {
        t++;
    }
    const char *why = NULL;
    if (strncasecmp(type, "unsubscribe", strlen("unsubscribe")) == 0) {
        why = allows ? NULL : "Avocet always allows unsubscribing";
    } else if (t == ACL_TYPES) {
        (void)report_fail(c->report, "%s: unknown acltype '%.100s'", c->where,
                          type);
    } else if (strncmp(topic, "$CONTROL/", strlen("$CONTROL/")) == 0) {
        why = "Avocet is managed through its HTTP API";
    } else if (allows && strncmp(topic, "$share/", strlen("$share/")) == 0) {
        why = "Avocet authorizes a shared subscription by the filter after the "
              "group name; add a rule for that";
    } else if (!topic_filter_valid(bytes_str(topic)) ||
               strstr(topic, "${") != NULL || strncmp(topic, "eq ", 3) == 0 ||
               strncmp(topic, "$share/", strlen("$share/")) == 0) {
        why = "this topic filter is invalid or has another meaning in Avocet";
        if (!allows) {
            (void)report_fail(
                c->report,
                "%s: cannot convert the ACL that denies '%.200s': %s", c->where,
                topic, why);
        }
    } else {
        entry_add(list, priority_of(c, acl, 0), "",
                  json_pack("[i,s,b]", t, topic, allows));
        c->denies_pattern |= !allows && acl_types[t].kind == ACL_SUBSCRIBE &&
                             !acl_types[t].literal;
    }
    if (why != NULL) {
        report_skip(c->report, "%s: %.30s ACL for '%.200s': %s", c->where, type,
                    topic, why);
    }
}

static void read_role(struct converter *c, size_t index, const json_t *role)
{
    json_t *list =
        define(c, c->roles, enter(c, "role", index, role, "rolename"));
    const json_t *acls = typed(c, role, "acls", JSON_ARRAY);
    for (size_t i = 0; i < json_array_size(acls); i++) {
        read_acl(c, list, json_array_get(acls, i));
    }
    entries_sort(list);
    if (json_is_false(member(role, "allowwildcardsubs"))) {
        report_skip(c->report,
                    "%s: allowwildcardsubs=false; its users can use "
                    "wildcards within the topics that they may read",
                    c->where);
    }
}

static json_t *groups_of(struct converter *c, const char *username)
{
    json_t *list = json_object_get(c->memberships, username);
    return list != NULL ? list : define(c, c->memberships, username);
}

static void read_group(struct converter *c, size_t index, const json_t *group)
{
    const char *name = enter(c, "group", index, group, "groupname");
    read_references(c, define(c, c->groups, name), group, "roles", "rolename",
                    c->roles);
    const json_t *clients = typed(c, group, "clients", JSON_ARRAY);
    for (size_t i = 0; i < json_array_size(clients); i++) {
        const json_t *client = json_array_get(clients, i);
        entry_add(groups_of(c, required(c, client, "username")),
                  priority_of(c, client, -1), name, NULL);
    }
}

/* ---- the rules of one client */

static void add_role(struct acl_list *lists, const json_t *acls)
{
    for (int t = 0; t < ACL_TYPES; t++) {
        for (size_t i = 0; i < json_array_size(acls); i++) {
            const json_t *acl = json_array_get(json_array_get(acls, i), 3);
            if (json_integer_value(json_array_get(acl, 0)) == t) {
                acl_list_add(
                    &lists[acl_types[t].kind],
                    (struct acl){.filter =
                                     json_string_value(json_array_get(acl, 1)),
                                 .allow = json_is_true(json_array_get(acl, 2)),
                                 .literal = acl_types[t].literal});
            }
        }
    }
}

static void add_roles(const struct converter *c, struct acl_list *lists,
                      const json_t *roles)
{
    for (size_t i = 0; i < json_array_size(roles); i++) {
        add_role(lists, json_object_get(c->roles,
                                        entry_name(json_array_get(roles, i))));
    }
}

static void allow(struct acl_list *list, const char *filter)
{
    acl_list_add(list, (struct acl){.filter = filter, .allow = true});
}

/* No filter matches every topic: "#" omits those that start with '$'. */
static void add_defaults(const struct converter *c, struct acl_list *lists)
{
    struct acl_list *subscribe = &lists[ACL_SUBSCRIBE];
    if (c->defaults[ACL_PUBLISH]) {
        allow(&lists[ACL_PUBLISH], "#");
    }
    if (c->defaults[ACL_SUBSCRIBE]) {
        allow(subscribe, "#");
        allow(subscribe, "$SYS/#");
    }
    if (c->defaults[ACL_RECEIVE]) {
        allow(&lists[ACL_RECEIVE], "#");
        for (size_t i = 0; i < subscribe->count; i++) {
            allow(&lists[ACL_RECEIVE], subscribe->items[i].filter);
        }
    }
}

/* Returns NULL, and reports it, if the client has too many rules. */
static json_t *rules_of(struct converter *c, const json_t *roles,
                        const json_t *groups)
{
    struct acl_list lists[ACL_KINDS] = {0};
    bool narrowed = false;
    add_roles(c, lists, roles);
    for (size_t i = 0; i < json_array_size(groups); i++) {
        add_roles(
            c, lists,
            json_object_get(c->groups, entry_name(json_array_get(groups, i))));
    }
    add_defaults(c, lists);
    json_t *rules = acl_lists_to_rules(lists, &narrowed);
    if (rules == NULL) {
        report_skip(c->report, "%s: needs more than %u rules", c->where,
                    DATABASE_RULES_MAX);
    } else if (narrowed) {
        report_note(c->report,
                    "%s: a subscription must now stay within the topics that "
                    "publishClientReceive allows",
                    c->where);
    }
    c->rule_count += json_array_size(rules);
    if (c->rule_count > ACCESS_RULES_MAX) {
        (void)report_fail(c->report, "more than %u rules in total",
                          ACCESS_RULES_MAX);
    }
    return rules;
}

/* ---- clients */

/* Appends nothing if the client has no password. Returns NULL or a message. */
static const char *read_password(struct converter *c, const json_t *client,
                                 struct buf *out)
{
    const char *encoded = optional(c, client, "encoded_password");
    const char *hash = optional(c, client, "password");
    struct record record;
    if (encoded != NULL) {
        buf_add_str(out, encoded);
        return record_parse(&record, buf_bytes(out)) == NULL
                   ? NULL
                   : "unsupported encoded_password";
    }
    if (hash == NULL) {
        return NULL;
    }
    json_int_t iterations =
        json_integer_value(typed(c, client, "iterations", JSON_INTEGER));
    return record_add_dynsec(
        out, bytes_str(hash), bytes_str(optional(c, client, "salt")),
        iterations > 0 && iterations <= UINT32_MAX ? (uint32_t)iterations : 0);
}

static void add_client(struct converter *c, const char *name,
                       const char *client_id, struct bytes password,
                       json_t *rules)
{
    if (password.len > 0) {
        json_array_append_new(json_object_get(c->out, "logins"),
                              json_pack("{s:s,s:o}", "user_id", name,
                                        "password_record",
                                        json_bytes(password)));
    } else {
        report_note(c->report,
                    "%s has no password; only its rules are imported",
                    c->where);
    }
    if (client_id != NULL && client_id[0] != '\0') {
        for (size_t i = 0; i < json_array_size(rules); i++) {
            json_object_set_new(json_array_get(rules, i), "clientid",
                                json_string(client_id));
        }
        report_note(c->report,
                    "%s can connect with any client ID, but its rules apply "
                    "only to '%.200s'",
                    c->where, client_id);
    }
    if (json_array_size(rules) > 0) {
        json_array_append_new(
            json_object_get(c->out, "users"),
            json_pack("{s:s,s:O}", "username", name, "rules", rules));
    }
}

static void read_client(struct converter *c, size_t index, const json_t *client)
{
    struct buf password = {0};
    const char *name = enter(c, "client", index, client, "username");
    const char *client_id = optional(c, client, "clientid");
    json_t *roles = define(c, c->seen, name);
    json_t *groups = groups_of(c, name);
    read_references(c, roles, client, "roles", "rolename", c->roles);
    entries_sort(groups); /* Mosquitto reads membership from the groups only */
    const char *why = read_password(c, client, &password);
    if (json_is_true(typed(c, client, "disabled", JSON_TRUE))) {
        why = "it is disabled";
    } else if (strlen(name) > DATABASE_NAME_MAX ||
               bytes_str(client_id).len > DATABASE_NAME_MAX) {
        why = "its user name or client ID is too long";
    }
    if (why != NULL) {
        report_skip(c->report, "%s: %s", c->where, why);
    } else {
        json_t *rules = rules_of(c, roles, groups);
        if (rules != NULL) {
            add_client(c, name, client_id, buf_bytes(&password), rules);
        }
        json_decref(rules);
    }
    buf_close(&password);
}

/* Clients without a user name get the anonymous group and the defaults. */
static void read_anonymous(struct converter *c, const json_t *root)
{
    (void)snprintf(c->where, sizeof c->where, "anonymous clients");
    const char *group = optional(c, root, "anonymousGroup");
    if (group != NULL && json_object_get(c->groups, group) == NULL) {
        report_skip(c->report, "anonymousGroup '%.200s' is not defined", group);
    }
    json_t *rules = rules_of(
        c, group != NULL ? json_object_get(c->groups, group) : NULL, NULL);
    for (size_t i = 0; i < json_array_size(rules); i++) {
        json_object_set_new(json_array_get(rules, i), "username",
                            json_string(""));
    }
    (void)json_array_extend(json_object_get(c->out, "all"), rules);
    json_decref(rules);
}

/* ---- the file */

static void read_each(struct converter *c, const json_t *root, const char *name,
                      void (*read)(struct converter *c, size_t index,
                                   const json_t *item))
{
    (void)snprintf(c->where, sizeof c->where, "top level");
    const json_t *items = typed(c, root, name, JSON_ARRAY);
    for (size_t i = 0; i < json_array_size(items) && report_ok(c->report);
         i++) {
        read(c, i, json_array_get(items, i));
    }
}

static void read_root(struct converter *c, const json_t *root)
{
    static const char *const names[] = {[ACL_PUBLISH] = "publishClientSend",
                                        [ACL_RECEIVE] = "publishClientReceive",
                                        [ACL_SUBSCRIBE] = "subscribe"};
    const json_t *defaults = typed(c, root, "defaultACLAccess", JSON_OBJECT);
    if (defaults == NULL && member(root, "clients") == NULL) {
        (void)report_fail(c->report,
                          "this is not a dynamic security file: it has "
                          "neither \"clients\" nor \"defaultACLAccess\"");
    }
    for (int kind = 0; kind < ACL_KINDS; kind++) {
        c->defaults[kind] =
            json_is_true(typed(c, defaults, names[kind], JSON_TRUE));
    }
    read_each(c, root, "roles", read_role);
    read_each(c, root, "groups", read_group);
    read_each(c, root, "clients", read_client);
    read_anonymous(c, root);
    if (c->denies_pattern) {
        report_note(
            c->report,
            "a subscribePattern ACL that denies a topic now also blocks "
            "its delivery through a wider subscription");
    }
}

json_t *access_from_dynamic_security(struct bytes text, struct report *report)
{
    json_t *root = access_parse_json(text, 0, report);
    if (root == NULL) {
        return NULL;
    }
    struct converter c = {.report = report,
                          .where = "top level",
                          .roles = json_object(),
                          .groups = json_object(),
                          .memberships = json_object(),
                          .seen = json_object(),
                          .out = access_create()};
    read_root(&c, root);
    json_decref(c.roles);
    json_decref(c.groups);
    json_decref(c.memberships);
    json_decref(c.seen);
    json_decref(root);
    if (!report_ok(report)) {
        json_decref(c.out);
        return NULL;
    }
    return c.out;
}
