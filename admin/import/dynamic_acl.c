#include "admin/import/dynamic_acl.h"

#include "plugins/kit/filter.h"

static bool covers(const char *filter, const char *other)
{
    return filter_covers(bytes_str(filter), bytes_str(other));
}

static bool matches(const struct acl *acl, const char *filter)
{
    return acl->literal ? strcmp(acl->filter, filter) == 0
                        : covers(acl->filter, filter);
}

void acl_list_add(struct acl_list *list, struct acl acl)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct acl *earlier = &list->items[i];
        if ((!earlier->literal || acl.literal) &&
            matches(earlier, acl.filter)) {
            return;
        }
    }
    if (list->count == DATABASE_RULES_MAX) {
        list->overflow = true;
    } else {
        list->items[list->count++] = acl;
    }
}

static bool allows(const struct acl_list *list, const char *filter)
{
    for (size_t i = 0; i < list->count; i++) {
        if (matches(&list->items[i], filter)) {
            return list->items[i].allow;
        }
    }
    return false;
}

/* ---- intersection */

/* Removes the first level from *filter, which becomes NULL after the last. */
static struct bytes next_level(const char **filter)
{
    struct bytes level = bytes_of(*filter, strcspn(*filter, "/"));
    *filter = (*filter)[level.len] == '/' ? *filter + level.len + 1 : NULL;
    return level;
}

static bool is_placeholder(struct bytes level)
{
    return bytes_equal_str(level, "%c") || bytes_equal_str(level, "%u");
}

static bool is_rest(const char *filter)
{
    return filter != NULL && filter[0] == '#';
}

/* Appends the filter that matches what both match; false if nothing does. A
 * placeholder may equal any level, so with `widen` it counts as a match. */
static bool intersect(struct buf *out, const char *a, const char *b, bool widen)
{
    if ((a[0] == '$' && strchr("+#", b[0]) != NULL) ||
        (b[0] == '$' && strchr("+#", a[0]) != NULL)) {
        return false; /* [MQTT-4.7.2-1] */
    }
    const char *separator = "";
    while (a != NULL && b != NULL && !is_rest(a) && !is_rest(b)) {
        struct bytes x = next_level(&a);
        struct bytes y = next_level(&b);
        if (bytes_equal_str(x, "+")) {
            x = y;
        } else if (!bytes_equal_str(y, "+") && !bytes_equal(x, y) &&
                   !(widen && (is_placeholder(x) || is_placeholder(y)))) {
            return false;
        }
        buf_add_str(out, separator);
        buf_add(out, x.p, x.len);
        separator = "/";
    }
    if (!is_rest(a) && !is_rest(b)) {
        return a == NULL && b == NULL;
    }
    const char *rest = is_rest(a) ? b : a;
    if (rest != NULL) {
        buf_printf(out, "%s%s", separator, rest);
    }
    return out->len > 0;
}

/* Adds the subscribe ACLs, restricted to `receivable`. The filters that this
 * creates are owned by `strings`. */
static void add_restricted(struct acl_list *out,
                           const struct acl_list *subscribe,
                           const char *receivable, json_t *strings)
{
    for (size_t i = 0; i < subscribe->count; i++) {
        struct acl acl = subscribe->items[i];
        struct buf common = {0};
        if (covers(receivable, acl.filter)) {
            acl_list_add(out, acl);
        } else if (!acl.literal &&
                   intersect(&common, acl.filter, receivable, !acl.allow)) {
            json_t *filter =
                json_stringn_nocheck((const char *)common.data, common.len);
            json_array_append_new(strings, filter);
            acl.filter = json_string_value(filter);
            acl_list_add(out, acl);
        }
        buf_close(&common);
    }
}

/* ---- rules */

static void append_rules(json_t *rules, const char *action,
                         const struct acl_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct acl *acl = &list->items[i];
        json_array_append_new(
            rules, json_pack("{s:s,s:s,s:s+}", "permission",
                             acl->allow ? "allow" : "deny", "action", action,
                             "topic", acl->literal ? "eq " : "", acl->filter));
    }
}

static bool is_unrestricted(const struct acl_list *receive, size_t from)
{
    bool everything = false;
    for (size_t i = from; i < receive->count; i++) {
        if (!receive->items[i].allow) {
            return false;
        }
        everything = everything || strcmp(receive->items[i].filter, "#") == 0;
    }
    return everything;
}

json_t *acl_lists_to_rules(const struct acl_list lists[ACL_KINDS],
                           bool *narrowed)
{
    const struct acl_list *receive = &lists[ACL_RECEIVE];
    const struct acl_list *subscribe = &lists[ACL_SUBSCRIBE];
    struct acl_list merged = {0};
    json_t *strings = json_array();
    json_t *rules = NULL;
    for (size_t i = 0; i < receive->count; i++) {
        const struct acl *acl = &receive->items[i];
        bool redundant = acl->filter[0] != '$' &&
                         strcmp(acl->filter, "#") != 0 &&
                         is_unrestricted(receive, i);
        if (!acl->allow) {
            acl_list_add(&merged, *acl);
        } else if (!redundant) {
            add_restricted(&merged, subscribe, acl->filter, strings);
        }
    }
    for (size_t i = 0; i < subscribe->count; i++) {
        const struct acl *acl = &subscribe->items[i];
        *narrowed = *narrowed || (acl->allow && !allows(&merged, acl->filter));
    }
    if (!merged.overflow && !receive->overflow && !subscribe->overflow &&
        !lists[ACL_PUBLISH].overflow &&
        merged.count + lists[ACL_PUBLISH].count <= DATABASE_RULES_MAX) {
        rules = json_array();
        append_rules(rules, "publish", &lists[ACL_PUBLISH]);
        append_rules(rules, "subscribe", &merged);
    }
    json_decref(strings);
    return rules;
}
