/* What MQTT users and clients may do: EMQX's built-in database. {kind} is
 * users, clients, or all, which has one list without a name. */
#include "admin/http/access/database.h"
#include "admin/http/access/handlers.h"
#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "base/log.h"
#include "broker/mqtt/topic.h"
#include "plugins/kit/rights_json.h"

#define CREATE_MAX 100u
#define WRONG                                                                  \
    "rules is a list of at most 100 objects with permission (allow, deny), "   \
    "action (publish, subscribe, all) and topic, a filter; they may have qos " \
    "and retain"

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
    request_error(q, 404, "NOT_FOUND", "rules are of users, clients, or all");
    return NULL;
}

static void not_found(struct request *q)
{
    request_error(q, 404, "NOT_FOUND", "there are no rules for this name");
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

static void listed(struct request *q, struct job *j)
{
    const struct setting_rows *r = (struct setting_rows *)j;
    const struct kind *k = kind_of(q, false);
    struct reader in = reader_of(buf_bytes(&r->rows));
    struct bytes name;
    struct bytes value;
    json_t *rows = json_array();
    while (setting_next(&in, &name, &value)) {
        json_array_append_new(rows, rules_json(k, name, value));
    }
    database_reply(q, r, rows);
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

void api_rules_list(struct request *q)
{
    const struct kind *k = kind_of(q, false);
    if (k != NULL && k->member == NULL) {
        database_read(q, k->kind, (struct bytes){0}, got);
    } else if (k != NULL) {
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
static bool filters_valid(struct bytes packed)
{
    struct reader in;
    struct right r;
    bool valid = rights_open(&in, packed);
    while (valid && rights_next(&in, &r)) {
        valid = topic_filter_valid(r.filter);
    }
    return valid;
}

static bool take_rules(struct buf *out, const json_t *body)
{
    const json_t *rules = json_object_get(body, "rules");
    return json_is_array(rules) &&
           json_array_size(rules) <= DATABASE_RULES_MAX &&
           rights_pack(out, rules, NULL) && filters_valid(buf_bytes(out));
}

static void changed(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        request_no_content(q);
    }
}

/* What is in the body was understood before. */
static void store(struct request *q, const struct kind *k, struct bytes name,
                  const json_t *body)
{
    struct buf value = {0};
    (void)take_rules(&value, body);
    database_set(q, k->kind, name, buf_bytes(&value), changed);
    buf_close(&value);
}

/* NULL, or what is wrong. */
static const char *body_wrong(struct bytes name, const json_t *body)
{
    struct buf value = {0};
    bool understood = take_rules(&value, body);
    buf_close(&value);
    return understood ? database_name_wrong(name) : WRONG;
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
        request_error(q, 400, "EXCEED_LIMIT", "rules for at most %u %s",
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
            request_error(q, 409, "ALREADY_EXISTS",
                          "there are rules for \"%.64s\"",
                          LOG_TEXT(name.p, name.len));
            return;
        }
    }
    if (!has_room(q, k, count)) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        const json_t *row = json_array_get(q->body, i);
        store(q, k, name_in(k, row), row);
    }
}

static void create_named(struct request *q, const struct kind *k)
{
    size_t count = json_array_size(q->body);
    const char *wrong =
        count == 0 || count > CREATE_MAX ? "1 to 100 at a time" : NULL;
    for (size_t i = 0; i < count && wrong == NULL; i++) {
        const json_t *row = json_array_get(q->body, i);
        wrong = body_wrong(name_in(k, row), row);
    }
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else {
        turn_take(q, create_turn);
    }
}

static void set_all(struct request *q, const struct kind *k)
{
    struct buf value = {0};
    if (!take_rules(&value, q->body)) {
        request_error(q, 400, "BAD_REQUEST", WRONG);
    } else {
        database_set(q, k->kind, (struct bytes){0}, buf_bytes(&value), changed);
    }
    buf_close(&value);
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
        request_error(q, 400, "BAD_REQUEST", "say whose rules");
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
            store(q, k, name, q->body);
        }
    } else if (!exists) {
        not_found(q);
    } else {
        database_set(q, k->kind, name, (struct bytes){0}, changed);
    }
}

void api_rules_update(struct request *q)
{
    if (kind_of(q, true) == NULL || !request_wants_object(q)) {
        return;
    }
    const char *wrong = body_wrong(request_parameter(q, 1), q->body);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else {
        turn_take(q, change_turn);
    }
}

void api_rules_delete(struct request *q)
{
    if (kind_of(q, true) != NULL) {
        turn_take(q, change_turn);
    }
}
