#include "admin/http/access/rule_set.h"

#include "admin/http/access/database.h"
#include "admin/json/reply.h"
#include "base/log.h"
#include "broker/mqtt/topic.h"
#include "plugins/kit/rights_json.h"

#include <stdio.h>

static bool check_owner(enum database_kind kind, struct bytes name,
                        const json_t *object, char *error)
{
    static const struct {
        const char *field;
        enum database_kind kind;
    } owners[] = {{"username", DATABASE_RULES_OF_USERS},
                  {"clientid", DATABASE_RULES_OF_CLIENTS}};
    for (size_t i = 0; i < sizeof owners / sizeof *owners; i++) {
        const char *field = owners[i].field;
        struct bytes given = json_get_bytes(object, field);
        const char *invalid = database_name_wrong(name);
        if (owners[i].kind == kind && invalid != NULL) {
            (void)snprintf(error, RULE_SET_ERROR_SIZE, "invalid %s \"%s\": %s",
                           field, LOG_TEXT(name.p, name.len), invalid);
            return false;
        }
        if (given.len > 0 &&
            (owners[i].kind != kind || !bytes_equal(given, name))) {
            (void)snprintf(error, RULE_SET_ERROR_SIZE,
                           "%s \"%s\" does not match the clients that this "
                           "list of rules is for; put it inside a rule to use "
                           "it as a condition",
                           field, LOG_TEXT(given.p, given.len));
            return false;
        }
    }
    return true;
}

static bool check_packed(struct bytes packed, char *error)
{
    struct reader in;
    struct right rule;
    size_t count = rights_count(packed);
    if (count > DATABASE_RULES_MAX) {
        (void)snprintf(error, RULE_SET_ERROR_SIZE,
                       "the list has %zu rules; the limit is %u", count,
                       DATABASE_RULES_MAX);
        return false;
    }
    (void)rights_open(&in, packed);
    while (rights_next(&in, &rule)) {
        if (!topic_filter_valid(rule.filter)) {
            (void)snprintf(error, RULE_SET_ERROR_SIZE,
                           "invalid topic filter \"%s\" in a rule: + and # "
                           "must be whole levels, and # must come last",
                           LOG_TEXT(rule.filter.p, rule.filter.len));
            return false;
        }
    }
    return true;
}

bool rule_set_parse(struct buf *out, enum database_kind kind, struct bytes name,
                    const json_t *object, char error[RULE_SET_ERROR_SIZE])
{
    _Static_assert(RULE_SET_ERROR_SIZE >= RIGHTS_ERROR_SIZE, "shared buffer");
    const json_t *rules = json_object_get(object, "rules");
    size_t start = out->len;
    if (!json_is_array(rules)) {
        (void)snprintf(error, RULE_SET_ERROR_SIZE,
                       "rules is required: an array of objects with "
                       "permission, action and topic");
        return false;
    }
    return check_owner(kind, name, object, error) &&
           rights_parse(out, rules, NULL, error) &&
           check_packed(bytes_of(out->data + start, out->len - start), error);
}
