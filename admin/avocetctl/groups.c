#include "admin/avocetctl/groups.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/values.h"
#include "admin/json/text.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/units.h"

#include <stdint.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define GROUPS "/shared_groups"

/* As long as a node holds a PUT during an election. */
#define PATCH_RETRY_MS 5000U
#define PATCH_PAUSE_MS 200U

/* The API counts only stored messages, so 0 says nothing of a group in memory.
 */
static void hide_unknown_counts(json_t *group)
{
    static const char *const names[] = {"depth", "inflight", "unfinished",
                                        "bytes", "oldest_age"};
    if (json_is_false(json_object_get(group, "durable")) &&
        json_integer_value(json_object_get(group, "member_count")) > 0 &&
        json_integer_value(json_object_get(group, "unfinished")) == 0) {
        for (size_t i = 0; i < COUNT(names); i++) {
            (void)json_object_set_new(group, names[i], json_null());
        }
    }
}

static void print_policy(FILE *out, const json_t *policy)
{
    json_t *shown = json_copy((json_t *)(uintptr_t)policy);
    /* A $queue is durable without this keyword, and the summary says so. */
    if (json_is_false(json_object_get(shown, "durable"))) {
        (void)json_object_del(shown, "durable");
    }
    (void)fputs("\nEffective policy (0: no limit)\n", out);
    table_print_object(out, shown);
    json_decref(shown);
}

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
    (void)json_object_del(numbers, "purge_mark");
    hide_unknown_counts(numbers);
    table_print_object(out, numbers);
    json_decref(numbers);
    if (policy != NULL) {
        print_policy(out, policy);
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
    enum value_unit unit = units_of_name(name);
    if (unit == UNIT_NONE) {
        return json_string(text);
    }
    if (units_parse_quantity(bytes_str(text), unit, &n, error) != 0) {
        (void)control_usage("%.*s: %s", (int)name.len, name.p, error);
        return NULL;
    }
    if (unit != UNIT_BYTES) {
        values_warn_of_months(text);
    }
    return json_sprintf("%llu", (unsigned long long)n);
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
                                            {"DEAD LETTERS",
                                             "dead_letters_stored"},
                                            {"PAUSED", "paused"},
                                            {"WAIT REASON", "wait_reason"}};
    return control_list_edited(c, GROUPS, columns, COUNT(columns),
                               c->json ? NULL : hide_unknown_counts);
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

static int drain(const struct control *c)
{
    return control_call_named(c, "POST", GROUPS "/", "/drain");
}

static int confirm_purge(const struct control *c, json_int_t count)
{
    (void)control_error("this deletes %" JSON_INTEGER_FORMAT " waiting "
                        "message%s of %s, and any that arrive until you confirm",
                        count, count == 1 ? "" : "s", c->words[0]);
    if (isatty(STDIN_FILENO) != 1) {
        return control_error("nothing was deleted; add --yes to confirm");
    }
    return deletion_ask();
}

int groups_purge(const struct control *c)
{
    if (c->dry_run) {
        return deletion_run(c, deletion_count_waiting, drain);
    }
    json_int_t count = 0;
    int rc = deletion_count_waiting(c, &count);
    if (rc == DONE && count > 0 && !c->yes) {
        rc = confirm_purge(c, count);
        count = 0;
        rc = rc == DONE ? deletion_count_waiting(c, &count) : rc;
    }
    if (rc == DONE && count > 0) {
        struct api_reply r;
        char *path = control_path(GROUPS "/", c->words[0], "/drain");
        rc = control_call(c, "POST", path, NULL, &r);
        api_reply_close(&r);
        mem_free(path);
    }
    if (rc == DONE && c->json) {
        json_t *result = json_pack("{s:I}", "purged", count);
        control_print_json(result);
        json_decref(result);
    } else if (rc == DONE) {
        printf("purged: %" JSON_INTEGER_FORMAT "\n", count);
    }
    return rc;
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

/* Only the leader handles a PATCH, so it gets status 503 during an election.
 * Repeating it is harmless. */
static int send_patch(const struct control *c, json_t *policy,
                      struct api_reply *r)
{
    char *path = control_path(GROUPS "/", c->words[0], "?upsert=true");
    int rc = control_send(c, "PATCH", path, json_incref(policy), r);
    const uint64_t end_ms = clock_boot_ms() + PATCH_RETRY_MS;
    while (rc == DONE && r->status == 503 && clock_boot_ms() < end_ms) {
        api_reply_close(r);
        (void)usleep(PATCH_PAUSE_MS * 1000);
        rc = control_send(c, "PATCH", path, json_incref(policy), r);
    }
    mem_free(path);
    return rc;
}

static int merge_policy(const struct control *c, json_t *policy)
{
    struct api_reply r;
    int rc = send_patch(c, policy, &r);
    if (rc != DONE) {
        return rc;
    }
    rc = control_check(c, &r);
    if (rc == DONE) {
        control_print_change(c, &r);
    }
    api_reply_close(&r);
    return rc;
}

/* The words that are not named stay as they are. */
int groups_set(const struct control *c)
{
    json_t *policy = json_object();
    int rc = groups_set_words(policy, c->words + 1, c->count - 1)
                 ? merge_policy(c, policy)
                 : USAGE;
    json_decref(policy);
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

static void print_omitted_keys(const json_t *body)
{
    size_t shown = json_array_size(json_object_get(body, "data"));
    long long keys = json_integer_value(json_object_get(body, "keys"));
    long long blocked = json_integer_value(json_object_get(body, "blocked"));
    if ((long long)shown < keys) {
        printf("(%zu of %lld keys shown; %lld are blocked; see --limit)\n",
               shown, keys, blocked);
    }
}

int groups_keys(const struct control *c)
{
    static const struct column columns[] = {
        {"KEY", "key"},         {"DEPTH", "depth"},
        {"BYTES", "bytes"},     {"INFLIGHT", "inflight"},
        {"BLOCKED", "blocked"}, {"MEMBER", "clientid"}};
    char *list = control_path(GROUPS "/", c->words[0], "/keys?limit=");
    char *path = control_path(list, c->limit != NULL ? c->limit : "100", "");
    struct api_reply r;
    int rc = control_call(c, "GET", path, NULL, &r);
    if (rc == DONE) {
        control_print_rows(c, r.body, columns, COUNT(columns));
    }
    if (rc == DONE && !c->json) {
        print_omitted_keys(r.body);
    }
    api_reply_close(&r);
    mem_free(path);
    mem_free(list);
    return rc;
}

int groups_inflight(const struct control *c)
{
    static const struct column columns[] = {
        {"JOB", "job_id"},  {"TOPIC", "topic"},    {"MEMBER", "clientid"},
        {"STATE", "state"}, {"AGE", "age"},        {"ATTEMPT", "attempt"},
        {"ERROR", "error"}, {"PAYLOAD", "payload"}};
    return list_at(c, control_path(GROUPS "/", c->words[0], "/inflight"),
                   columns, COUNT(columns));
}

int groups_queue(const struct control *c)
{
    static const struct column columns[] = {
        {"MSGID", "msgid"},    {"TOPIC", "topic"},
        {"QOS", "qos"},        {"PUBLISHED", "publish_at"},
        {"RETRY", "retry_at"}, {"DELIVERIES", "deliveries"},
        {"JOB", "job_id"},     {"ERROR", "error"},
        {"SIZE", "payload_size"}, {"PAYLOAD", "payload"}};
    return list_at(c, control_path(GROUPS "/", c->words[0], "/messages"),
                   columns, COUNT(columns));
}

/* Why a replay does not queue letters. */
static const struct {
    const char *field, *cause;
} left_letters[] = {
    {"denied", "their publishers may not publish to their topics"},
    {"ambiguous",
     "a replay leaves messages with $delayed or $dedup; publish them again if "
     "they are still needed, and delete them from the list"},
    {"too_large", "they exceed message_size_limit"},
    {"unreplayable",
     "they were already delivered, are refused requests, have no valid topic, "
     "or cannot be authorized again; read their errors, and delete them"},
    {"replaced", "they are deleted, because latest_only has had newer jobs"},
};

/* Prints the response's field `outcome`, which is a number of messages. */
static void print_change(const struct control *c, const json_t *response,
                         const char *outcome)
{
    if (c->json) {
        control_print_json(response);
        return;
    }
    printf("%s: %" JSON_INTEGER_FORMAT "%s\n", outcome,
           json_integer_value(json_object_get(response, outcome)),
           json_is_true(json_object_get(response, "pending"))
               ? " (continuing in the background)"
               : "");
    json_int_t left = 0;
    for (size_t i = 0; i < COUNT(left_letters); i++) {
        json_int_t n = json_integer_value(
            json_object_get(response, left_letters[i].field));
        if (n > 0) {
            printf("%s: %" JSON_INTEGER_FORMAT " (%s)\n", left_letters[i].field,
                   n, left_letters[i].cause);
        }
        left += n;
    }
    json_int_t remaining =
        json_integer_value(json_object_get(response, "remaining"));
    if (json_is_true(json_object_get(response, "group_full"))) {
        printf("remaining: %" JSON_INTEGER_FORMAT " (the group is full; replay "
               "again when it has room)\n",
               remaining);
    } else if (c->all && remaining > left &&
               strchr(c->words[0], '/') == NULL && /* it is no group */
               !json_is_true(json_object_get(response, "pending"))) {
        printf("remaining: %" JSON_INTEGER_FORMAT " (start a subscriber for "
               "their topics, and replay again)\n",
               remaining - left);
    }
}

/* Sends the request and prints its outcome. Frees `path`. */
static int change_messages(const struct control *c, const char *method,
                           char *path, json_t *body, const char *outcome)
{
    struct api_reply r;
    int rc = control_call(c, method, path, body, &r);
    if (rc == DONE) {
        print_change(c, r.body, outcome);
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

int ctl_groups_retry(const struct control *c)
{
    if (c->all == (c->count > 1)) {
        return control_usage("specify either a message ID or --all");
    }
    char *path = c->all ? control_path(GROUPS "/", c->words[0], "/retry")
                        : job_path(c, "/retry");
    return change_messages(c, "POST", path, NULL, "retried");
}

int groups_show_job(const struct control *c)
{
    char *query = control_path("/job?id=", c->words[1], "");
    char *path = control_path(GROUPS "/", c->words[0], query);
    int rc = control_get_object(c, path);
    mem_free(path);
    mem_free(query);
    return rc;
}

int groups_delete_job(const struct control *c)
{
    return change_messages(c, "DELETE", job_path(c, ""), NULL, "deleted");
}

/* ---- dead letters */

/* Ids in one request. The audit log shows no more, and the list keeps room for
 * the requests of other callers. */
#define LETTERS_BATCH 240u

/* The caller frees the result. */
static char *letters_path(const char *subscription, const char *suffix)
{
    if (strcmp(subscription, "$delayed") == 0) {
        return mem_printf("/mqtt/delayed/unmatched%s", suffix);
    }
    if (strcmp(subscription, "$misaddressed") == 0) {
        return mem_printf("/mqtt/misaddressed%s", suffix);
    }
    char *after = mem_printf("/dead_letters%s", suffix);
    char *path = control_path(GROUPS "/", subscription, after);
    mem_free(after);
    return path;
}

static bool has_filter(const struct control *c)
{
    return c->topic != NULL || c->reason != NULL || c->name_count > 0 ||
           c->error != NULL || c->from != NULL || c->to != NULL;
}

static void add_parameter(struct buf *query, const char *name,
                          const char *value)
{
    if (value != NULL) {
        buf_printf(query, "&%s=", name);
        text_encode(query, bytes_str(value));
    }
}

static bool add_time(struct buf *query, const char *name, const char *option,
                     const char *value)
{
    struct due_time time;
    if (value == NULL) {
        return true;
    }
    if (!values_due_time(&time, option, value, clock_wall_ms())) {
        return false;
    }
    add_parameter(query, name, time.text);
    return true;
}

/* The path that lists the letters which the options select, with the parameters
 * in `paging`. The caller frees it. NULL after a usage error. */
static char *search_path(const struct control *c, const char *paging)
{
    struct buf query = {0};
    char *path = NULL;
    buf_printf(&query, "?%s", paging);
    add_parameter(&query, "topic", c->topic);
    add_parameter(&query, "reason", c->reason);
    add_parameter(&query, "like_error", c->error);
    add_parameter(&query, "delayed_id", c->names[0]);
    if (c->name_count > 1) {
        (void)control_usage("--name can be given only once");
    } else if (add_time(&query, "gte_dead_at", "--from", c->from) &&
               add_time(&query, "lte_dead_at", "--to", c->to)) {
        buf_add_u8(&query, 0);
        path = letters_path(c->words[0], (const char *)query.data);
    }
    buf_close(&query);
    return path;
}

static void name_payment(json_t *letter)
{
    const char *name = json_string_value(json_object_get(letter, "settles"));
    if (name != NULL) {
        json_object_set_new(letter, "delayed_id",
                            json_sprintf("%s (payment)", name));
    }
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
    static const struct column misaddressed[] = {
        {"ID", "id"},           {"PUBLISHED TO", "published_to"},
        {"REPLAY TO", "topic"}, {"CLIENT", "clientid"},
        {"USER", "username"},   {"SINCE", "dead_at"},
        {"REASON", "reason"},   {"REPLAYABLE", "replayable"},
        {"ERROR", "error"},     {"PAYLOAD", "payload"}};
    if (c->count == 0) {
        return has_filter(c)
                   ? control_usage("specify the SUBSCRIPTION to search in")
                   : control_list(c, "/dead_letters", queues, COUNT(queues));
    }
    char *paging =
        mem_printf("page=%s&limit=%s", c->page != NULL ? c->page : "1",
                   c->limit != NULL ? c->limit : "100");
    char *path = search_path(c, paging);
    int rc = USAGE;
    if (path != NULL && strcmp(c->words[0], "$misaddressed") == 0) {
        rc = control_get_rows(c, path, misaddressed, COUNT(misaddressed));
    } else if (path != NULL) {
        rc = control_get_rows_edited(c, path, letters, COUNT(letters),
                                     c->json ? NULL : name_payment);
    }
    mem_free(paging);
    mem_free(path);
    return rc;
}

/* With payload=none, a name selects a payment only with with_steps. */
static char *selection_path(const struct control *c)
{
    return search_path(c, c->with_payments && c->name_count > 0
                              ? "payload=none&with_steps=true"
                              : "payload=none");
}

/* Appends the ids of the letters that the options select. All are collected
 * before the first is replayed, because it may fail and match again. */
static int find_letters(const struct control *c, json_t *ids)
{
    char *selection = selection_path(c);
    char *first =
        selection != NULL ? mem_printf("%s&limit=10000", selection) : NULL;
    mem_free(selection);
    char *path = first != NULL ? mem_strdup(first) : NULL;
    int rc = first != NULL ? DONE : USAGE;
    while (path != NULL) {
        struct api_reply r;
        rc = control_call(c, "GET", path, NULL, &r);
        const json_t *rows = json_object_get(r.body, "data");
        const char *cursor = json_string_value(
            json_object_get(json_object_get(r.body, "meta"), "cursor"));
        for (size_t i = 0; i < json_array_size(rows); i++) {
            json_array_append(ids,
                              json_object_get(json_array_get(rows, i), "id"));
        }
        mem_free(path);
        path = rc == DONE && cursor != NULL
                   ? mem_printf("%s&cursor=%s", first, cursor)
                   : NULL;
        api_reply_close(&r);
    }
    mem_free(first);
    return rc;
}

struct letters_change {
    const char *method, *outcome;
    char *path;
    json_t *total; /* a response that sums up the batches */
};

static json_int_t integer_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

/* Adds the count of earlier batches to a response that has this field. */
static void carry_count(json_t *response, const json_t *total, const char *name)
{
    (void)json_integer_set(json_object_get(response, name),
                           integer_of(response, name) +
                               integer_of(total, name));
}

/* Takes the ids, and waits until the leader has dealt with them. A request
 * without ids reports whether it has, and how many letters remain. A letter may
 * have expired since the search. */
static int change_batch(const struct control *c, struct letters_change *change,
                        json_t *ids)
{
    json_t *total = change->total;
    json_int_t done = integer_of(total, change->outcome);
    int rc = DONE;
    for (bool first = true, pending = true; pending; first = false) {
        struct api_reply r;
        rc = control_call(c, change->method, change->path,
                          json_pack("{s:o,s:b}", "ids",
                                    first ? ids : json_array(),
                                    "ignore_missing", true),
                          &r);
        pending = json_is_true(json_object_get(r.body, "pending"));
        if (rc == DONE) {
            json_int_t gone = integer_of(total, "remaining") -
                              integer_of(r.body, "remaining");
            done += first ? integer_of(r.body, change->outcome) : MAX(gone, 0);
            for (size_t k = 0; k < COUNT(left_letters); k++) {
                carry_count(r.body, total, left_letters[k].field);
            }
            (void)json_object_update(total, r.body);
            json_object_set_new(total, change->outcome, json_integer(done));
        }
        api_reply_close(&r);
    }
    return rc;
}

static int change_matching(const struct control *c,
                           struct letters_change *change)
{
    json_t *ids = json_array();
    int rc = find_letters(c, ids);
    size_t next = 0;
    while (rc == DONE && next < json_array_size(ids) &&
           !json_is_true(json_object_get(change->total, "group_full"))) {
        json_t *batch = json_array();
        while (next < json_array_size(ids) &&
               json_array_size(batch) < LETTERS_BATCH) {
            json_array_append(batch, json_array_get(ids, next++));
        }
        rc = change_batch(c, change, batch);
    }
    if (rc == DONE || next > LETTERS_BATCH) {
        print_change(c, change->total, change->outcome);
    }
    json_decref(ids);
    return rc;
}

/* `outcome` is the response's field with the number of messages. */
static int change_letters(const struct control *c, const char *method,
                          const char *suffix, const char *outcome)
{
    if (c->all + (c->count > 1) + has_filter(c) != 1) {
        return control_usage("specify either message IDs, filters or --all");
    }
    if (has_filter(c)) {
        struct letters_change change = {
            .method = method,
            .outcome = outcome,
            .path = letters_path(c->words[0], suffix),
            .total = json_pack("{s:i,s:b}", outcome, 0, "pending", false)};
        int rc = change_matching(c, &change);
        json_decref(change.total);
        mem_free(change.path);
        return rc;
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
    struct control all = *c;
    all.with_payments = true;
    return change_letters(&all, "POST", "/replay", "replayed");
}

static int count_letters(const struct control *c, json_int_t *count)
{
    if (c->count > 1 || c->all == has_filter(c)) {
        return control_usage("specify either filters or --all");
    }
    char *path = selection_path(c);
    int rc = path != NULL ? deletion_count_rows(c, path, count) : USAGE;
    mem_free(path);
    return rc;
}

/* After a deletion by name, the letters that still match are payments. */
static void report_kept_payments(const struct control *c)
{
    struct api_reply r;
    char *path = search_path(c, "payload=none&limit=1&with_steps=true");
    if (control_send(c, "GET", path, NULL, &r) == DONE &&
        json_is_string(json_object_get(
            json_array_get(json_object_get(r.body, "data"), 0), "settles"))) {
        (void)fputs("The payment of this name was kept; to delete it too, add "
                    "--with-payments.\n",
                    stderr);
    }
    api_reply_close(&r);
    mem_free(path);
}

static int delete_letters(const struct control *c)
{
    int rc = change_letters(c, "DELETE", "", "deleted");
    if (rc == DONE && c->name_count > 0 && !c->with_payments && !c->json) {
        report_kept_payments(c);
    }
    return rc;
}

int dead_letters_delete(const struct control *c)
{
    return c->count > 1 && !c->dry_run
               ? delete_letters(c)
               : deletion_run(c, count_letters, delete_letters);
}
