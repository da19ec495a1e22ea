#include "admin/import/access.h"

#include "broker/mqtt/topic.h"
#include "plugins/kit/rights_json.h"

#include <stdio.h>

json_t *access_create(void)
{
    return json_pack("{s:[],s:[],s:[],s:[]}", "logins", "users", "clients",
                     "all");
}

json_t *access_parse_json(struct bytes text, size_t flags,
                          struct report *report)
{
    json_error_t error;
    json_t *root = json_loadb(text.len > 0 ? (const char *)text.p : "",
                              text.len, flags | JSON_REJECT_DUPLICATES, &error);
    if (root == NULL) {
        /* Jansson quotes the input after " near", and that may be a hash. */
        const char *near = strstr(error.text, " near ");
        (void)report_fail(report, "line %d, column %d: invalid JSON: %.*s",
                          error.line, error.column,
                          near != NULL ? (int)(near - error.text) : 100,
                          error.text);
    }
    return root;
}

bool access_check_rule(json_t *rule, char *error)
{
    char detail[RIGHTS_ERROR_SIZE];
    struct buf packed = {0};
    struct reader in;
    struct right right;
    json_t *list = json_pack("[O]", rule);
    bool valid = rights_parse(&packed, list, NULL, detail);
    if (!valid) { /* without the position in this list of one */
        const char *colon = strstr(detail, ": ");
        (void)snprintf(error, REPORT_MESSAGE_SIZE, "%s",
                       colon != NULL ? colon + 2 : detail);
    } else if (!rights_open(&in, buf_bytes(&packed)) ||
               !rights_next(&in, &right) || !topic_filter_valid(right.filter)) {
        (void)snprintf(error, REPORT_MESSAGE_SIZE,
                       "invalid topic filter '%.200s'",
                       json_string_value(json_object_get(rule, "topic")));
        valid = false;
    }
    json_decref(list);
    buf_close(&packed);
    return valid;
}
