/* What MQTT users and clients may do: EMQX's built-in database. {kind} is
 * users, clients, or all, which has one list without a name. */
#include "admin/http/access/database.h"
#include "admin/http/access/group_rules.h"
#include "admin/http/access/handlers.h"
#include "admin/http/access/rule_set.h"
#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/core/routes_barrier.h"
#include "admin/http/dispatch/dispatch.h"
#include "base/log.h"
#include "plugins/kit/rights_json.h"

#define CREATE_MAX 100u

static const struct kind {
    const char *name, *member, *like;
    enum database_kind kind;
} kinds[] = {
    {"users", "username", "like_username", DATABASE_RULES_OF_USERS},
    {"clients", "clientid", "like_clientid", DATABASE_RULES_OF_CLIENTS},
    {"all", NULL, NULL, DATABASE_RULES_OF_ALL},
};

/* Of the path; NULL, and answered, when there is none that has, or has not, a
 * name. */
static const struct kind *kind_of(struct request *q, bool named)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (bytes_equal_str(request_parameter(q, 0), kinds[i].name) &&
            (!named || kinds[i].member != NULL)) {
            return &kinds[i];
        }
    }
    request_error(
        q, 404, "NOT_FOUND",
        "no rules at \"%s\"; use rules/users, rules/clients or rules/all",
        PARAMETER_TEXT(q, 0));
    return NULL;
}

static void not_found(struct request *q)
{
    request_error(q, 404, "NOT_FOUND", "no rules found for \"%s\"",
                  PARAMETER_TEXT(q, 1));
}

/* ---- showing */
static json_t *rules_json(const struct kind *k, struct bytes name,
                          struct bytes value)
{
    json_t *o = json_object();
    if (k->member != NULL) {
        json_object_set_new(o, k->member, json_bytes(name));
    }
    json_object_set_new(o, "rules", rights_unpack(value));
    return o;
}

static json_t *listed(struct request *q, struct bytes name, struct bytes value)
{
    return rules_json(kind_of(q, false), name, value);
}

static void got(struct request *q, struct job *j)
{
    const struct kind *k = kind_of(q, false);
    struct bytes value = setting_only((struct setting_rows *)j);
    if (value.len == 0 && k->member != NULL) {
        not_found(q);
    } else {
        request_reply(q, 200, rules_json(k, request_parameter(q, 1), value));
    }
}

/* The route declares the filters of both kinds; only one applies. */
static bool has_foreign_filter(struct request *q, const struct kind *k)
{
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const char *like = kinds[i].like;
        if (&kinds[i] != k && like != NULL &&
            query_get(&q->query, like).len > 0) {
            request_error(q, 400, "BAD_REQUEST",
                          "query parameter %s applies only to rules/%s", like,
                          kinds[i].name);
            return true;
        }
    }
    return false;
}

void api_rules_list(struct request *q)
{
    const struct kind *k = kind_of(q, false);
    if (k == NULL || has_foreign_filter(q, k)) {
        return;
    }
    if (k->member == NULL) {
        database_read(q, k->kind, (struct bytes){0}, got);
    } else {
        database_list(q, k->kind, k->like, listed);
    }
}

void api_rules_get(struct request *q)
{
    const struct kind *k = kind_of(q, true);
    if (k != NULL) {
        database_read(q, k->kind, request_parameter(q, 1), got);
    }
}

/* ---- changing */
static void changed(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, request_no_content);
    }
}

/* What is in the body was understood before. */
static void store(struct request *q, const struct kind *k, struct bytes name,
                  const json_t *body, struct group_rule_warnings *warned)
{
    struct buf value = {0};
    char error[RULE_SET_ERROR_SIZE];
    (void)rule_set_parse(&value, k->kind, name, body, error);
    group_rules_prepare(q, &value, warned);
    database_set(q, k->kind, name, buf_bytes(&value), changed);
    buf_close(&value);
}

/* Returns false after answering. It runs before the request is forwarded,
 * because an older leader would drop the conditions that it does not know. */
static bool check(struct request *q, const struct kind *k, struct bytes name,
                  const json_t *body)
{
    char error[RULE_SET_ERROR_SIZE];
    struct buf value = {0};
    bool valid = rule_set_parse(&value, k->kind, name, body, error);
    if (!valid && json_is_array(q->body)) {
        request_error(q, 400, "BAD_REQUEST", "rules for \"%s\": %s",
                      LOG_TEXT(name.p, name.len), error);
    } else if (!valid) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
    }
    buf_close(&value);
    return valid;
}

static struct bytes name_in(const struct kind *k, const json_t *row)
{
    return json_get_bytes(row, k->member);
}

/* Answers when there is none for `more`. */
static bool has_room(struct request *q, const struct kind *k, size_t more)
{
    bool has = database_count(k->kind) + more <= DATABASE_MAX;
    if (!has) {
        request_error(q, 400, "EXCEED_LIMIT",
                      "limit reached: at most %u %s can have rules",
                      DATABASE_MAX, k->name);
    }
    return has;
}

/* POST …/users and …/clients: a list, of which all are taken or none. */
static void create_turn(struct request *q)
{
    const struct kind *k = kind_of(q, false);
    size_t count = json_array_size(q->body);
    for (size_t i = 0; i < count; i++) {
        struct bytes name = name_in(k, json_array_get(q->body, i));
        if (database_has(k->kind, name)) {
            request_error(
                q, 409, "ALREADY_EXISTS",
                "rules for \"%s\" already exist; use PUT to replace them",
                LOG_TEXT(name.p, name.len));
            return;
        }
    }
    if (!has_room(q, k, count)) {
        return;
    }
    struct group_rule_warnings warned = {0};
    for (size_t i = 0; i < count; i++) {
        const json_t *row = json_array_get(q->body, i);
        store(q, k, name_in(k, row), row, &warned);
    }
}

static bool is_repeated(struct request *q, const struct kind *k, size_t index)
{
    struct bytes name = name_in(k, json_array_get(q->body, index));
    for (size_t i = 0; i < index; i++) {
        if (bytes_equal(name, name_in(k, json_array_get(q->body, i)))) {
            request_error(q, 400, "BAD_REQUEST",
                          "%s \"%s\" appears twice; merge its rules", k->member,
                          LOG_TEXT(name.p, name.len));
            return true;
        }
    }
    return false;
}

static void create_named(struct request *q, const struct kind *k)
{
    size_t count = json_array_size(q->body);
    if (count == 0 || count > CREATE_MAX) {
        request_error(q, 400, "BAD_REQUEST",
                      "request body has %zu entries; send 1 to %u, or use "
                      "import_rules for more",
                      count, CREATE_MAX);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        const json_t *row = json_array_get(q->body, i);
        if (!check(q, k, name_in(k, row), row) || is_repeated(q, k, i)) {
            return;
        }
    }
    if (request_is_on_leader(q)) {
        turn_take(q, create_turn);
    }
}

static void set_all(struct request *q, const struct kind *k)
{
    const struct bytes none = {0};
    if (request_wants_object(q) && check(q, k, none, q->body) &&
        request_is_on_leader(q)) {
        store(q, k, none, q->body, &(struct group_rule_warnings){0});
    }
}

void api_rules_create(struct request *q)
{
    const struct kind *k = kind_of(q, false);
    if (k == NULL) {
        return;
    }
    if (k->member == NULL) {
        set_all(q, k);
    } else if (request_wants_array(q)) {
        create_named(q, k);
    }
}

void api_rules_clear(struct request *q)
{
    const struct kind *k = kind_of(q, false);
    if (k != NULL && k->member != NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "add the user name or client id to the path");
    } else if (k != NULL) {
        database_set(q, k->kind, (struct bytes){0}, (struct bytes){0}, changed);
    }
}

/* PUT and DELETE of one */
static void change_turn(struct request *q)
{
    const struct kind *k = kind_of(q, true);
    struct bytes name = request_parameter(q, 1);
    bool exists = database_has(k->kind, name);
    if (q->method == HTTP_PUT) {
        if (exists || has_room(q, k, 1)) {
            store(q, k, name, q->body, &(struct group_rule_warnings){0});
        }
    } else if (!exists) {
        not_found(q);
    } else {
        database_set(q, k->kind, name, (struct bytes){0}, changed);
    }
}

void api_rules_update(struct request *q)
{
    const struct kind *k = kind_of(q, true);
    if (k != NULL && request_wants_object(q) &&
        check(q, k, request_parameter(q, 1), q->body) &&
        request_is_on_leader(q)) {
        turn_take(q, change_turn);
    }
}

void api_rules_delete(struct request *q)
{
    if (kind_of(q, true) != NULL) {
        turn_take(q, change_turn);
    }
}
