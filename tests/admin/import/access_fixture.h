/* Evaluates a conversion as the user database would. */
#ifndef TESTS_ADMIN_IMPORT_ACCESS_FIXTURE_H
#define TESTS_ADMIN_IMPORT_ACCESS_FIXTURE_H

#include "admin/import/access.h"
#include "plugins/kit/rights_json.h"

#include <criterion/criterion.h>

struct request {
    const char *username, *client_id, *address, *topic;
    enum avocet_action action;
    uint8_t qos;
    bool retain;
};

static inline int evaluate(const json_t *rules, const struct request *r)
{
    char error[RIGHTS_ERROR_SIZE];
    struct buf packed = {0};
    const struct rights_names names = {.client_id = bytes_str(r->client_id),
                                       .username = bytes_str(r->username),
                                       .address = bytes_str(r->address)};
    const struct avocet_act act = {.action = r->action,
                                   .topic = {r->topic, strlen(r->topic)},
                                   .qos = r->qos,
                                   .retain = r->retain};
    if (rules == NULL) {
        return AVOCET_IGNORE;
    }
    cr_assert(rights_parse(&packed, rules, NULL, error), "%s", error);
    int answer = rights_judge(buf_bytes(&packed), &act, &names);
    buf_close(&packed);
    return answer;
}

static inline const json_t *rules_of(const json_t *out, const char *kind,
                                     const char *key, const char *name)
{
    const json_t *rows = json_object_get(out, kind);
    for (size_t i = 0; name != NULL && i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        if (strcmp(json_string_value(json_object_get(row, key)), name) == 0) {
            return json_object_get(row, "rules");
        }
    }
    return NULL;
}

static inline bool is_allowed(const json_t *out, const struct request *r)
{
    int answer =
        evaluate(rules_of(out, "clients", "clientid", r->client_id), r);
    if (answer == AVOCET_IGNORE) {
        answer = evaluate(rules_of(out, "users", "username", r->username), r);
    }
    if (answer == AVOCET_IGNORE) {
        answer = evaluate(json_object_get(out, "all"), r);
    }
    return answer == AVOCET_ALLOW;
}

#define MAY(out, verb, ...)                                                    \
    is_allowed(                                                                \
        out, &(struct request){.action = AVOCET_##verb, .topic = __VA_ARGS__})

static inline bool mentions(const json_t *messages, const char *text)
{
    for (size_t i = 0; i < json_array_size(messages); i++) {
        if (strstr(json_string_value(json_array_get(messages, i)), text) !=
            NULL) {
            return true;
        }
    }
    return false;
}

#endif
