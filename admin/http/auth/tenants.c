#include "admin/http/auth/tenants.h"

#include "admin/http/auth/handlers.h"
#include "admin/http/auth/scope_marks.h"
#include "admin/http/core/definition.h"
#include "admin/http/core/records.h"
#include "admin/http/core/tenant_json.h"
#include "base/mem.h"
#include "base/units.h"
#include "broker/mqtt/topic.h"

#include <assert.h>

/* ---- reading */

void tenants_read(struct request *q, job_done_fn *done)
{
    settings_list(q->http, q, bytes_str(TENANT_SETTING), done);
}

static bool next_tenant(struct reader *r, struct tenant *out)
{
    struct bytes name;
    struct bytes value;
    while (setting_next(r, &name, &value)) {
        if (tenant_decode(value, out)) {
            out->name = name;
            return true;
        }
    }
    return false;
}

/* Without such a tenant, `out` is an empty one of that name. */
static bool find(const struct setting_rows *all, struct bytes name,
                 struct tenant *out)
{
    struct reader r = reader_of(buf_bytes(&all->rows));
    while (next_tenant(&r, out)) {
        if (bytes_equal(out->name, name)) {
            return true;
        }
    }
    *out = (struct tenant){.name = name};
    return false;
}

/* The tenant in the request's path. Returns false after answering. */
static bool find_addressed(struct request *q, struct job *j, struct tenant *out)
{
    if (find((struct setting_rows *)j, request_parameter(q, 0), out)) {
        return true;
    }
    request_error(q, 404, "NOT_FOUND", "tenant \"%s\" not found",
                  PARAMETER_TEXT(q, 0));
    return false;
}

static void listed(struct request *q, struct job *j)
{
    struct reader r = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    json_t *rows = json_array();
    struct tenant t;
    while (next_tenant(&r, &t)) {
        json_array_append_new(rows, tenant_json(&t));
    }
    request_reply(q, 200, rows);
}

void api_tenants_list(struct request *q)
{
    tenants_read(q, listed);
}

static void got(struct request *q, struct job *j)
{
    struct tenant t;
    if (find_addressed(q, j, &t)) {
        request_reply(q, 200, tenant_json(&t));
    }
}

void api_tenants_get(struct request *q)
{
    tenants_read(q, got);
}

/* ---- changing; each check returns false after answering */

/* A tenant that owns the names of its new members. */
struct draft {
    struct tenant tenant;
    uint8_t names[TENANT_LOGINS_MAX + 1][TENANT_LOGIN_MAX + sizeof "user:"];
};

static bool add_member(struct request *q, struct draft *d, const char *prefix,
                       struct bytes name)
{
    struct tenant *t = &d->tenant;
    uint8_t *text = d->names[t->member_count];
    size_t len = strlen(prefix);
    (void)bytes_put(text, bytes_str(prefix));
    (void)bytes_put(text + len, name);
    const struct delayed_owner login = {len > 0,
                                        bytes_of(text, len + name.len)};
    if (tenant_has_member(t, login)) {
        return true;
    }
    if (t->member_count ==
        (t->shared_names ? TENANT_MEMBERS_MAX : TENANT_LOGINS_MAX)) {
        request_error(q, 400, "EXCEED_LIMIT",
                      "a tenant has at most %u members, and at most %u with "
                      "shared_names; remove those that are no longer in use, "
                      "such as deleted keys",
                      TENANT_LOGINS_MAX, TENANT_MEMBERS_MAX);
        return false;
    }
    t->members[t->member_count++] = login;
    return true;
}

static bool add_list(struct request *q, struct draft *d,
                     const struct login_kind *kind, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        struct bytes name =
            bytes_of(json_string_value(item), json_string_length(item));
        if (name.len == 0 || name.len > TENANT_LOGIN_MAX || !utf8_valid(name)) {
            request_error(q, 400, "BAD_REQUEST",
                          "each of %s must be a name of 1 to %u bytes",
                          kind->field, TENANT_LOGIN_MAX);
            return false;
        }
        if (d->tenant.shared_names && name.p[name.len - 1] == '*') {
            request_error(q, 400, "BAD_REQUEST",
                          "%s: the prefix \"%s\" cannot be combined with "
                          "shared_names; list each member by name",
                          kind->field, BYTES_TEXT(name));
            return false;
        }
        if (!add_member(q, d, kind->prefix, name)) {
            return false;
        }
    }
    return true;
}

/* The filters point into `list`. */
static bool parse_topics(struct request *q, struct tenant *t,
                         const json_t *list)
{
    if (json_array_size(list) > TENANT_TOPICS_MAX) {
        request_error(q, 400, "EXCEED_LIMIT", "a tenant has at most %u topics",
                      TENANT_TOPICS_MAX);
        return false;
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        struct bytes filter =
            bytes_of(json_string_value(item), json_string_length(item));
        if (filter.len > TENANT_TOPIC_MAX || !utf8_valid(filter) ||
            !topic_filter_valid(filter)) {
            request_error(q, 400, "BAD_REQUEST",
                          "topics: \"%s\" is not a valid topic filter of at "
                          "most %u bytes",
                          BYTES_TEXT(filter), TENANT_TOPIC_MAX);
            return false;
        }
        t->topics[t->topic_count++] = filter;
    }
    return true;
}

static bool parse_limits(struct request *q, struct tenant *t,
                         const json_t *fields)
{
    for (size_t i = 0; i < TENANT_LIMITS; i++) {
        char error[UNITS_ERROR_SIZE] = "the value is out of range";
        const char *field = tenant_limit_fields[i];
        struct bytes text = json_get_bytes(fields, field);
        t->limits[i] =
            (uint64_t)json_integer_value(json_object_get(fields, field));
        if ((text.p != NULL &&
             units_parse_size(text, &t->limits[i], error) != 0) ||
            t->limits[i] > INT64_MAX) {
            request_error(q, 400, "BAD_REQUEST", "invalid %s: %s", field,
                          error);
            return false;
        }
    }
    return true;
}

static bool parse(struct request *q, struct draft *d, const json_t *fields)
{
    if (!parse_topics(q, &d->tenant, json_object_get(fields, "topics")) ||
        !parse_limits(q, &d->tenant, fields)) {
        return false;
    }
    d->tenant.shared_names =
        json_is_true(json_object_get(fields, "shared_names"));
    for (size_t i = 0; i < LOGIN_KINDS; i++) {
        const struct login_kind *kind = &login_kinds[i];
        if (!add_list(q, d, kind, json_object_get(fields, kind->field))) {
            return false;
        }
    }
    return !json_is_true(json_object_get(fields, "anonymous")) ||
           add_member(q, d, "", (struct bytes){0});
}

static bool is_disjoint(struct request *q, const struct tenant *t,
                        const struct tenant *other)
{
    for (size_t i = 0; i < t->member_count; i++) {
        if (tenant_has_member(other, t->members[i])) {
            char *login = login_describe(t->members[i]);
            request_error(q, 409, "CONFLICT",
                          "%s belongs to tenant \"%s\"; remove it there first",
                          login, BYTES_TEXT(other->name));
            mem_free(login);
            return false;
        }
    }
    return true;
}

static bool fits_beside_others(struct request *q,
                               const struct setting_rows *all,
                               const struct tenant *t)
{
    struct reader r = reader_of(buf_bytes(&all->rows));
    struct tenant other;
    size_t others = 0;
    while (next_tenant(&r, &other)) {
        if (bytes_equal(other.name, t->name)) {
            continue;
        }
        if (!is_disjoint(q, t, &other)) {
            return false;
        }
        others++;
    }
    if (others >= TENANTS_MAX) {
        request_error(q, 400, "EXCEED_LIMIT", "limit of %u tenants reached",
                      TENANTS_MAX);
    }
    return others < TENANTS_MAX;
}

/* NULL removes it. */
static void store(struct request *q, struct bytes name, const struct tenant *t,
                  job_done_fn *done)
{
    struct buf setting = {0};
    struct buf value = {0};
    buf_add_str(&setting, TENANT_SETTING);
    buf_add(&setting, name.p, name.len);
    if (t != NULL) {
        tenant_encode(&value, t);
    }
    setting_set(q, buf_bytes(&setting), buf_bytes(&value), done);
    buf_close(&setting);
    buf_close(&value);
}

bool tenants_has_topics(const struct setting_rows *all, struct bytes tenant)
{
    struct tenant t;
    return find(all, tenant, &t) && t.topic_count > 0;
}

/* ---- single logins */

static const char *prefix_of(struct tenant_login login)
{
    if (login.is_mqtt_user) {
        return "";
    }
    return login.is_key ? "key:" : "user:";
}

/* Returns the index of the member, or member_count. */
static size_t find_member(const struct tenant *t, struct tenant_login login,
                          bool by_prefix)
{
    struct buf name = {0};
    buf_add_str(&name, prefix_of(login));
    buf_add(&name, login.name.p, login.name.len);
    size_t i = 0;
    for (; i < t->member_count; i++) {
        struct delayed_owner member = t->members[i];
        struct delayed_owner wanted = {!login.is_mqtt_user, buf_bytes(&name)};
        if (by_prefix && tenant_is_prefix(member) &&
            member.name.len <= name.len + 1) {
            wanted.name.len = --member.name.len;
        } else if (by_prefix) {
            continue;
        }
        if (delayed_owner_equal(member, wanted)) {
            break;
        }
    }
    buf_close(&name);
    return i;
}

static bool find_by_member(const struct setting_rows *all,
                           struct tenant_login login, bool by_prefix,
                           struct tenant *out)
{
    struct reader r = reader_of(buf_bytes(&all->rows));
    while (next_tenant(&r, out)) {
        if (find_member(out, login, by_prefix) < out->member_count) {
            return true;
        }
    }
    return false;
}

bool tenants_find_listing(const struct setting_rows *all,
                          struct tenant_login login, struct tenant *out)
{
    return find_by_member(all, login, false, out);
}

/* Drafts the tenant with the login. Returns false after answering. */
static bool draft_with(struct request *q, const struct setting_rows *all,
                       struct bytes tenant, struct tenant_login login,
                       struct draft *out)
{
    if (!find(all, tenant, &out->tenant)) {
        request_error(q, 400, "BAD_REQUEST",
                      "\"%s\" is not a declared tenant; create it with "
                      "`avocetctl tenants set`",
                      BYTES_TEXT(tenant));
        return false;
    }
    return add_member(q, out, prefix_of(login), login.name);
}

bool tenants_add_login(struct request *q, const struct setting_rows *all,
                       struct bytes tenant, struct tenant_login login,
                       job_done_fn *done)
{
    struct draft d;
    if (!draft_with(q, all, tenant, login, &d) ||
        !fits_beside_others(q, all, &d.tenant)) {
        return false;
    }
    store(q, tenant, &d.tenant, done);
    return true;
}

void tenants_remove_login(struct request *q, const struct setting_rows *all,
                          struct tenant_login login, job_done_fn *done)
{
    struct tenant t;
    if (tenants_find_listing(all, login, &t)) {
        const size_t at = find_member(&t, login, false);
        t.member_count--;
        memmove(t.members + at, t.members + at + 1,
                (t.member_count - at) * sizeof *t.members);
        store(q, t.name, &t, done);
    }
}

bool tenants_check_move(struct request *q, const struct setting_rows *all,
                        struct bytes target, struct tenant_login login)
{
    struct draft d;
    if (target.len > 0) {
        return draft_with(q, all, target, login, &d);
    }
    if (find_by_member(all, login, true, &d.tenant)) {
        request_error(q, 409, "CONFLICT",
                      "\"%s\" matches a prefix of tenant \"%s\"; edit that "
                      "tenant first",
                      BYTES_TEXT(login.name), BYTES_TEXT(d.tenant.name));
        return false;
    }
    return true;
}

void tenants_move_login(struct request *q, const struct setting_rows *all,
                        struct bytes target, struct tenant_login login,
                        job_done_fn *done)
{
    struct draft d;
    if (tenants_find_listing(all, login, &d.tenant) &&
        bytes_equal(d.tenant.name, target)) {
        return;
    }
    tenants_remove_login(q, all, login, done);
    if (target.len > 0) {
        const bool fits = draft_with(q, all, target, login, &d);
        assert(fits);
        store(q, target, &d.tenant, done);
    }
}

/* ---- the routes that change a tenant */

static void put_read(struct request *q, struct job *j)
{
    const struct setting_rows *all = (struct setting_rows *)j;
    struct tenant old;
    (void)find(all, request_parameter(q, 0), &old);
    json_t *fields = tenant_json(&old);
    (void)json_object_update(fields, q->body);
    struct draft d = {.tenant.name = old.name};
    bool valid = parse(q, &d, fields);
    if (valid && definition_is_dry_run(q)) {
        definition_preview(q, tenant_json(&d.tenant), NULL);
    } else if (valid && fits_beside_others(q, all, &d.tenant)) {
        record_answer(q, tenant_json(&d.tenant));
        store(q, old.name, &d.tenant, record_changed);
    }
    json_decref(fields);
}

static void put_marked(struct request *q, struct job *j)
{
    if (j == NULL || record_is_set(q, j)) {
        tenants_read(q, put_read);
    }
}

static void put_turn(struct request *q)
{
    if (definition_is_dry_run(q)) {
        tenants_read(q, put_read);
    } else {
        scope_marks_store(q, put_marked);
    }
}

void api_tenants_put(struct request *q)
{
    if (!record_name_valid(request_parameter(q, 0), TENANT_NAME_MAX)) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid tenant name \"%s\": use 1 to %u letters, "
                      "digits, '-', '_', '.' or '@'",
                      PARAMETER_TEXT(q, 0), TENANT_NAME_MAX);
    } else if (request_wants_object(q)) {
        turn_take(q, put_turn);
    }
}

static void delete_read(struct request *q, struct job *j)
{
    struct tenant t;
    if (find_addressed(q, j, &t)) {
        store(q, t.name, NULL, record_changed);
    }
}

static void delete_marked(struct request *q, struct job *j)
{
    if (j == NULL || record_is_set(q, j)) {
        tenants_read(q, delete_read);
    }
}

static void delete_turn(struct request *q)
{
    scope_marks_store(q, delete_marked);
}

void api_tenants_delete(struct request *q)
{
    turn_take(q, delete_turn);
}
