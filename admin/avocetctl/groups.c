#include "admin/avocetctl/groups.h"

#include "base/mem.h"
#include "base/units.h"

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
        {"WINDOW", "window"},
        {"LEAVING", "leaving"},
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

/* The API takes plain seconds and bytes. NULL after a usage error. */
static json_t *setting_value(struct bytes name, const char *text)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t n = 0;
    bool seconds = name.len > 2 && memcmp(name.p + name.len - 2, "_s", 2) == 0;
    bool bytes =
        name.len > 6 && memcmp(name.p + name.len - 6, "_bytes", 6) == 0;
    if (!seconds && !bytes) {
        return json_string(text);
    }
    if ((seconds
             ? units_parse_duration(bytes_str(text), UNITS_SECOND_MS, &n, error)
             : units_parse_size(bytes_str(text), &n, error)) != 0) {
        (void)control_usage("%.*s: %s", (int)name.len, name.p, error);
        return NULL;
    }
    if (seconds && n % UNITS_SECOND_MS != 0) {
        (void)control_usage("%.*s must be a whole number of seconds",
                            (int)name.len, name.p);
        return NULL;
    }
    return json_sprintf(
        "%llu", (unsigned long long)(seconds ? n / UNITS_SECOND_MS : n));
}

bool groups_set_words(json_t *policy, char *const *words, int count)
{
    for (int i = 0; i < count; i++) {
        const char *equals = strchr(words[i], '=');
        if (equals == NULL || equals == words[i]) {
            (void)control_usage("expected NAME=VALUE instead of '%s'",
                                words[i]);
            return false;
        }
        struct bytes name = bytes_of(words[i], (size_t)(equals - words[i]));
        if (json_object_setn_new_nocheck(policy, words[i], name.len,
                                         setting_value(name, equals + 1)) !=
            0) {
            return false;
        }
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
                                            {"DEAD LETTERS", "dead_letters"},
                                            {"PAUSED", "paused"}};
    return control_list(c, GROUPS, columns, COUNT(columns));
}

int groups_unset(const struct control *c)
{
    return control_call_named(c, "DELETE", GROUPS "/", "");
}

int groups_pause(const struct control *c)
{
    return control_call_named(c, "POST", GROUPS "/", "/pause");
}

int groups_resume(const struct control *c)
{
    return control_call_named(c, "POST", GROUPS "/", "/resume");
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
        return USAGE;
    }
    struct api_reply r;
    char *path = control_path(GROUPS "/", c->words[0], "");
    int rc = control_look(c, path, &r);
    if (rc == DONE) {
        json_t *stored = json_object_get(r.body, "setting");
        /* The node keeps this one, and it may have changed since. */
        (void)json_object_del(stored, "paused");
        (void)json_object_update_missing(policy, stored);
        rc = control_change(c, "PUT", path, json_incref(policy));
    }
    json_decref(policy);
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

/* Prints one page of the list at `path`, which it frees. */
static int list_at(const struct control *c, char *path,
                   const struct column *columns, size_t count)
{
    struct control unfiltered = *c;
    unfiltered.count = 0;
    int rc = control_list(&unfiltered, path, columns, count);
    mem_free(path);
    return rc;
}

int groups_queue(const struct control *c)
{
    static const struct column columns[] = {
        {"MSGID", "msgid"},    {"TOPIC", "topic"},
        {"QOS", "qos"},        {"PUBLISHED", "publish_at"},
        {"RETRY", "retry_at"}, {"SIZE", "payload_size"},
        {"PAYLOAD", "payload"}};
    return list_at(c, control_path(GROUPS "/", c->words[0], "/messages"),
                   columns, COUNT(columns));
}

/* Sends the request and prints the response's field `outcome`, which is a
 * number of messages. Frees `path`. */
static int change_messages(const struct control *c, const char *method,
                           char *path, json_t *body, const char *outcome)
{
    struct api_reply r;
    int rc = control_call(c, method, path, body, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        printf("%s: %" JSON_INTEGER_FORMAT "%s\n", outcome,
               json_integer_value(json_object_get(r.body, outcome)),
               json_is_true(json_object_get(r.body, "pending"))
                   ? " (continuing in the background)"
                   : "");
    }
    if (rc == DONE && !c->json &&
        json_is_true(json_object_get(r.body, "group_full"))) {
        printf("remaining: %" JSON_INTEGER_FORMAT " (the group is full; replay "
               "again when it has room)\n",
               json_integer_value(json_object_get(r.body, "remaining")));
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

/* The path of the message in the second word. The caller frees it. */
static char *job_path(const struct control *c, const char *suffix)
{
    char *after = control_path("/messages/", c->words[1], suffix);
    char *path = control_path(GROUPS "/", c->words[0], after);
    mem_free(after);
    return path;
}

int groups_retry(const struct control *c)
{
    if (c->all == (c->count > 1)) {
        return control_usage("specify either a message ID or --all");
    }
    char *path = c->all ? control_path(GROUPS "/", c->words[0], "/retry")
                        : job_path(c, "/retry");
    return change_messages(c, "POST", path, NULL, "retried");
}

int groups_delete_job(const struct control *c)
{
    return change_messages(c, "DELETE", job_path(c, ""), NULL, "deleted");
}

/* ---- dead letters */

/* The caller frees the result. */
static char *letters_path(const char *subscription, const char *suffix)
{
    if (strcmp(subscription, "$delayed") == 0) {
        return mem_printf("/mqtt/delayed/unmatched%s", suffix);
    }
    char *after = mem_printf("/dead_letters%s", suffix);
    char *path = control_path(GROUPS "/", subscription, after);
    mem_free(after);
    return path;
}

int dead_letters_list(const struct control *c)
{
    static const struct column queues[] = {{"SUBSCRIPTION", "subscription"},
                                           {"MESSAGES", "count"},
                                           {"SIZE", "bytes"}};
    static const struct column letters[] = {{"ID", "id"},
                                            {"TOPIC", "topic"},
                                            {"REASON", "reason"},
                                            {"DELIVERIES", "deliveries"},
                                            {"LAST CONSUMER", "last_consumer"},
                                            {"DEAD SINCE", "dead_at"},
                                            {"NAME", "delayed_id"},
                                            {"ERROR", "error"},
                                            {"PAYLOAD", "payload"}};
    if (c->count == 0) {
        return control_list(c, "/dead_letters", queues, COUNT(queues));
    }
    return list_at(c, letters_path(c->words[0], ""), letters, COUNT(letters));
}

/* `outcome` is the response's field with the number of messages. */
static int change_letters(const struct control *c, const char *method,
                          const char *suffix, const char *outcome)
{
    if (c->all == (c->count > 1)) {
        return control_usage("specify either message IDs or --all");
    }
    json_t *body = c->all ? json_object() : json_pack("{s:[]}", "ids");
    for (int i = 1; i < c->count; i++) {
        json_array_append_new(json_object_get(body, "ids"),
                              json_string(c->words[i]));
    }
    return change_messages(c, method, letters_path(c->words[0], suffix), body,
                           outcome);
}

int dead_letters_replay(const struct control *c)
{
    return change_letters(c, "POST", "/replay", "replayed");
}

int dead_letters_delete(const struct control *c)
{
    return change_letters(c, "DELETE", "", "deleted");
}
