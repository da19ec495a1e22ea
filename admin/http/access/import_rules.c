/* POST …/built_in_database/import_rules: many lists of ACL rules at once. */
#include "admin/http/access/db_batch.h"
#include "admin/http/access/group_rules.h"
#include "admin/http/access/handlers.h"
#include "admin/http/access/rule_set.h"
#include "plugins/kit/rights.h"

struct import {
    struct db_batch batch; /* first */
    struct group_rule_warnings warned;
};

static void close_state(void *state)
{
    db_batch_close(state);
}

/* Returns false after answering 400. */
static bool add_rules(struct request *q, enum database_kind kind,
                      struct bytes name, const json_t *object)
{
    static const char *const owners[DATABASE_KINDS] = {
        [DATABASE_RULES_OF_USERS] = "user",
        [DATABASE_RULES_OF_CLIENTS] = "client"};
    char error[RULE_SET_ERROR_SIZE];
    struct buf packed = {0};
    const char *why = rule_set_parse(&packed, kind, name, object, error)
                          ? db_batch_claim(q->state, kind, name)
                          : error;
    if (why == NULL) {
        group_rules_prepare(q, &packed, &((struct import *)q->state)->warned);
        db_batch_add(q->state, kind, name, buf_bytes(&packed));
    } else if (owners[kind] == NULL) {
        request_error(q, 400, "BAD_REQUEST", "rules for all clients: %s", why);
    } else {
        request_error(q, 400, "BAD_REQUEST", "rules for %s \"%s\": %s",
                      owners[kind], BYTES_TEXT(name), why);
    }
    buf_close(&packed);
    return why == NULL;
}

static bool add_named(struct request *q, enum database_kind kind,
                      const char *list, const char *field)
{
    const json_t *rows = json_object_get(q->body, list);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        if (!add_rules(q, kind, json_get_bytes(row, field), row)) {
            return false;
        }
    }
    return true;
}

static bool add_global(struct request *q)
{
    json_t *rules = json_object_get(q->body, "all");
    if (rules == NULL) {
        return true;
    }
    json_t *object = json_pack("{s:O}", "rules", rules);
    bool valid = add_rules(q, DATABASE_RULES_OF_ALL, (struct bytes){0}, object);
    json_decref(object);
    return valid;
}

void api_rules_import(struct request *q)
{
    if (!request_wants_object(q)) {
        return;
    }
    (void)request_state(q, sizeof(struct import), close_state);
    if (add_named(q, DATABASE_RULES_OF_USERS, "users", "username") &&
        add_named(q, DATABASE_RULES_OF_CLIENTS, "clients", "clientid") &&
        add_global(q)) {
        db_batch_commit(q);
    }
}
