#include "admin/avocetctl/tenants/lost_access.h"

#include "admin/avocetctl/format.h"
#include "admin/json/reply.h"
#include "plugins/kit/filter.h"

#include <string.h>

static const struct login_list {
    const char *field; /* of a tenant */
    const char *noun;
    const char *route, *name_field; /* NULL: topics do not limit these logins */
    const char *exempt;             /* nor this one */
} login_lists[] = {
    {"keys", "API key", "/api_key", "name", ""},
    {"api_users", "API user", "/users", "username", "admin"},
    {"users", "MQTT user", NULL, NULL, ""},
};

struct membership {
    const char *tenant;   /* empty: none */
    const json_t *topics; /* NULL: the login is not limited */
    bool shares_names;
};

static const char *text_at(const json_t *list, size_t i)
{
    const char *text = json_string_value(json_array_get(list, i));
    return text != NULL ? text : "";
}

static bool is_prefix(const char *member)
{
    return member[0] != '\0' && member[strlen(member) - 1] == '*';
}

/* As in tenant_of(): an exact name wins, then the longest prefix. 0: no match.
 */
static size_t rank_in(const json_t *members, const char *login)
{
    size_t best = 0;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const char *member = text_at(members, i);
        size_t len = strlen(member);
        if (strcmp(member, login) == 0) {
            return SIZE_MAX;
        }
        if (len > best && is_prefix(member) &&
            strncmp(member, login, len - 1) == 0) {
            best = len;
        }
    }
    return best;
}

static struct membership find_membership(json_t *tenants,
                                         const struct login_list *list,
                                         const char *login)
{
    struct membership found = {.tenant = ""};
    bool is_limitable = list->route != NULL && strcmp(login, list->exempt) != 0;
    size_t best = 0;
    const char *name = NULL;
    json_t *tenant = NULL;
    json_object_foreach(tenants, name, tenant)
    {
        size_t rank = rank_in(json_object_get(tenant, list->field), login);
        if (rank > best) {
            const json_t *topics = json_object_get(tenant, "topics");
            best = rank;
            found = (struct membership){
                name,
                is_limitable && json_array_size(topics) > 0 ? topics : NULL,
                json_is_true(json_object_get(tenant, "shared_names"))};
        }
    }
    return found;
}

static void describe_lost_topics(struct buf *out, const json_t *before,
                                 const json_t *after)
{
    for (size_t i = 0; i < json_array_size(before); i++) {
        const char *topic = text_at(before, i);
        bool stays = false;
        for (size_t k = 0; k < json_array_size(after); k++) {
            stays |=
                filter_covers(bytes_str(text_at(after, k)), bytes_str(topic));
        }
        if (!stays) {
            buf_printf(out, "%s %s", out->len > 0 ? "," : "to topics in",
                       topic);
        }
    }
}

/* Completes "loses its access". Writes nothing if nothing is lost. */
static void describe_loss(struct buf *out, const struct membership *before,
                          const struct membership *after)
{
    bool moves = strcmp(before->tenant, after->tenant) != 0;
    if (before->topics != NULL && after->topics == NULL) {
        buf_printf(out, "to the API, because %s tenant \"%s\"",
                   moves ? "it leaves" : "no topics remain in", before->tenant);
    } else if (before->topics != NULL && moves) {
        buf_printf(out, "to tenant \"%s\", because it moves to \"%s\"",
                   before->tenant, after->tenant);
    } else if (before->topics == NULL && after->topics != NULL) {
        buf_printf(out, "outside the topics of tenant \"%s\"", after->tenant);
    } else {
        describe_lost_topics(out, before->topics, after->topics);
    }
    if (out->len == 0 && before->shares_names &&
        (moves || !after->shares_names)) {
        buf_printf(out, "to the shared time-out names of tenant \"%s\"",
                   before->tenant);
    }
}

/* Adds the logins to the keys of `out`. False if they cannot be listed. */
static bool add_existing(json_t *out, const struct control *c,
                         const struct login_list *list)
{
    if (list->route == NULL) {
        return false;
    }
    char error[API_ERROR_SIZE] = "";
    struct api_reply r;
    bool listed = api_call(&c->api, "GET", list->route, NULL, &r, error) == 0 &&
                  r.status == 200;
    for (size_t i = 0; listed && i < json_array_size(r.body); i++) {
        const json_t *name =
            json_object_get(json_array_get(r.body, i), list->name_field);
        (void)json_object_set_new(out, json_string_value(name), json_null());
    }
    api_reply_close(&r);
    return listed;
}

/* Adds the members of the tenants that differ in `others`. */
static void add_members(json_t *out, json_t *tenants, const json_t *others,
                        const char *field)
{
    const char *name = NULL;
    json_t *tenant = NULL;
    json_object_foreach(tenants, name, tenant)
    {
        const json_t *members = json_object_get(tenant, field);
        bool differs = !json_equal(tenant, json_object_get(others, name));
        for (size_t i = 0; differs && i < json_array_size(members); i++) {
            (void)json_object_set_new(out, text_at(members, i), json_null());
        }
    }
}

struct comparison {
    json_t *before, *after;
    json_t *losses;
};

static void compare_login(const struct comparison *all,
                          const struct login_list *list, const char *login)
{
    const struct membership before = find_membership(all->before, list, login);
    const struct membership after = find_membership(all->after, list, login);
    struct buf loss = {0};
    describe_loss(&loss, &before, &after);
    if (loss.len == 0) {
        return;
    }
    const json_t *old = json_object_get(all->before, before.tenant);
    bool old_changes =
        old != NULL &&
        !json_equal(old, json_object_get(all->after, before.tenant));
    const char *cause = old_changes ? before.tenant : after.tenant;
    if (json_object_get(all->losses, cause) == NULL) {
        (void)json_object_set_new(all->losses, cause, json_array());
    }
    struct buf text = {0};
    buf_printf(&text, "%s%s \"", is_prefix(login) ? "each " : "", list->noun);
    format_escaped(&text, bytes_str(login));
    buf_add_str(&text, "\" loses its access ");
    format_escaped(&text, buf_bytes(&loss));
    (void)json_array_append_new(json_object_get(all->losses, cause),
                                json_bytes(buf_bytes(&text)));
    buf_close(&text);
    buf_close(&loss);
}

json_t *lost_access_find(const struct control *c, json_t *before, json_t *after)
{
    const struct comparison all = {before, after, json_object()};
    if (json_equal(before, after)) {
        return all.losses;
    }
    for (size_t i = 0; i < COUNT(login_lists); i++) {
        const struct login_list *list = &login_lists[i];
        json_t *logins = json_object();
        if (!add_existing(logins, c, list)) {
            add_members(logins, before, after, list->field);
            add_members(logins, after, before, list->field);
        }
        for (void *it = json_object_iter(logins); it != NULL;
             it = json_object_iter_next(logins, it)) {
            compare_login(&all, list, json_object_iter_key(it));
        }
        json_decref(logins);
    }
    return all.losses;
}
