#include "admin/avocetctl/groups.h"

#include "base/mem.h"

#include <stdint.h>
#include <string.h>

#define GROUPS "/shared_groups"

void groups_print(FILE *out, const json_t *group)
{
    static const struct column columns[] = {
        {"CLIENTID", "clientid"},
        {"NODE", "node"},
        {"QOS", "qos"},
        {"DURABLE", "durable"},
        {"IN FLIGHT", "inflight"},
        {"DELIVERED", "delivered"},
        {"REDELIVERED", "redelivered"},
    };
    const json_t *policy = json_object_get(group, "policy");
    const json_t *members = json_object_get(group, "members");
    json_t *numbers = json_copy((json_t *)(uintptr_t)group);
    (void)json_object_del(numbers, "policy");
    (void)json_object_del(numbers, "members");
    table_print_object(out, numbers);
    json_decref(numbers);
    if (policy != NULL) {
        (void)fputs("\nEffective policy (0: no limit)\n", out);
        table_print_object(out, policy);
    }
    if (members != NULL) {
        (void)fputc('\n', out);
        table_print(out, members, columns, COUNT(columns));
    }
}

bool groups_set_words(json_t *policy, char *const *words, int count)
{
    for (int i = 0; i < count; i++) {
        const char *equals = strchr(words[i], '=');
        if (equals == NULL || equals == words[i]) {
            return false;
        }
        (void)json_object_setn_new_nocheck(policy, words[i],
                                           (size_t)(equals - words[i]),
                                           json_string(equals + 1));
    }
    return true;
}

int groups_list(const struct control *c)
{
    static const struct column columns[] = {{"SUBSCRIPTION", "subscription"},
                                            {"STRATEGY", "strategy"},
                                            {"DURABLE", "durable"},
                                            {"MEMBERS", "member_count"},
                                            {"ONLINE", "online"},
                                            {"QUEUED", "depth"},
                                            {"OLDEST", "oldest_age"},
                                            {"IN FLIGHT", "inflight"},
                                            {"DEAD LETTERS", "dead_letters"}};
    return control_list(c, GROUPS, columns, COUNT(columns));
}

int groups_unset(const struct control *c)
{
    return control_call_named(c, "DELETE", GROUPS "/", "");
}

int groups_drain(const struct control *c)
{
    return control_call_named(c, "POST", GROUPS "/", "/drain");
}

int groups_show(const struct control *c)
{
    struct api_reply r;
    char *path = control_path(GROUPS "/", c->words[0], "");
    int rc = control_call(c, "GET", path, NULL, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        groups_print(stdout, r.body);
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

/* The words that are not named stay as they are. */
int groups_set(const struct control *c)
{
    json_t *policy = json_object();
    if (!groups_set_words(policy, c->words + 1, c->count - 1)) {
        json_decref(policy);
        return control_usage("a setting must have the form NAME=VALUE");
    }
    struct api_reply r;
    char *path = control_path(GROUPS "/", c->words[0], "");
    int rc = control_look(c, path, &r);
    if (rc == DONE) {
        (void)json_object_update_missing(policy,
                                         json_object_get(r.body, "setting"));
        rc = control_change(c, "PUT", path, json_incref(policy));
    }
    json_decref(policy);
    api_reply_close(&r);
    mem_free(path);
    return rc;
}
