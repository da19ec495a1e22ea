#include "admin/avocetctl/delayed.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/due_change.h"
#include "admin/avocetctl/owners.h"
#include "admin/avocetctl/publish.h"
#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "admin/json/text.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mqtt/schedule.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define MESSAGES "/mqtt/delayed/messages"

/* ---- which ones: words FILTER=VALUE of the options that were given */
struct filters {
    char *words[7];
    int count;
};

static void filters_close(struct filters *f)
{
    while (f->count > 0) {
        mem_free(f->words[--f->count]);
    }
}

static void add_text(struct filters *f, const char *name, const char *value)
{
    if (value != NULL) {
        f->words[f->count++] = mem_printf("%s=%s", name, value);
    }
}

static bool add_time(struct filters *f, const char *name, const char *option,
                     const char *when)
{
    struct due_time due;
    if (when == NULL) {
        return true;
    }
    if (!values_due_time(&due, option, when, clock_wall_ms())) {
        return false;
    }
    add_text(f, name, due.text);
    return true;
}

/* Prints a usage error and returns false if an option is invalid. */
static bool filters_init(struct filters *f, const struct control *c)
{
    *f = (struct filters){0};
    if (c->name_count > 1) {
        (void)control_usage("--name can be given only once");
        return false;
    }
    add_text(f, "topic", c->topic);
    add_text(f, "clientid", c->client);
    add_text(f, "username", c->username);
    add_text(f, "delayed_id", c->names[0]);
    return add_time(f, "due_from", "--from", c->from) &&
           add_time(f, "due_to", "--to", c->to);
}

/* ---- commands */

/* The API lists the name of an API caller's message as OWNER/NAME, but the
 * commands for time-outs take the two separately. */
static void strip_owner(json_t *row)
{
    const char *id = json_string_value(json_object_get(row, "delayed_id"));
    const char *slash = id != NULL ? strrchr(id, '/') : NULL;
    if (slash != NULL) {
        json_object_set_new(row, "delayed_id", json_string(slash + 1));
    }
}

static void add_progress(json_t *row)
{
    const json_t *set = json_object_get(row, "job_set");
    json_int_t size = json_integer_value(json_object_get(set, "size"));
    json_int_t left = json_integer_value(json_object_get(set, "unfinished"));
    const char *state = json_string_value(json_object_get(set, "state"));
    if (state != NULL) {
        json_object_set_new(row, "jobs",
                            json_sprintf("%lld of %lld, %s",
                                         (long long)(size - left),
                                         (long long)size, state));
    }
}

static void edit_timeout(json_t *row)
{
    strip_owner(row);
    add_progress(row);
}

static int list_messages(const struct control *c, control_edit_fn *edit)
{
    static const struct column columns[] = {{"MSGID", "msgid"},
                                            {"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"DUE", "expected_at"},
                                            {"IN", "delayed_remaining"},
                                            {"NAME", "delayed_id"},
                                            {"EVERY", "delayed_every"},
                                            {"TIMES", "delayed_times"},
                                            {"PUBLISHER", "from_clientid"},
                                            {"OWNER", "owner"},
                                            {"JOBS", "jobs"},
                                            {"PAYLOAD", "payload"}};
    struct filters f;
    int rc = USAGE;
    if (filters_init(&f, c)) {
        struct control all = *c;
        add_text(&f, "sort", "due");
        all.words = f.words;
        all.count = f.count;
        rc = control_list_edited(&all, MESSAGES, columns, COUNT(columns), edit);
    }
    filters_close(&f);
    return rc;
}

int delayed_list_messages(const struct control *c)
{
    return list_messages(c, c->json ? NULL : add_progress);
}

int timeouts_list(const struct control *c)
{
    return list_messages(c, c->json ? NULL : edit_timeout);
}

/* The path of the message that the first word names; it wants a node: the one
 * that we speak to. The caller frees it; NULL when a call failed (*rc). */
static char *message_path(const struct control *c, int *rc)
{
    struct api_reply r;
    char *path = NULL;
    *rc = control_call(c, "GET", "/cluster", NULL, &r);
    if (*rc == DONE) {
        const char *node = json_string_value(json_object_get(r.body, "self"));
        char *before =
            control_path(MESSAGES "/", node != NULL ? node : "-", "/");
        path = control_path(before, c->words[0], "");
        mem_free(before);
    }
    api_reply_close(&r);
    return path;
}

int delayed_show(const struct control *c)
{
    int rc;
    char *path = message_path(c, &rc);
    if (path != NULL) {
        rc = control_get_object(c, path);
    }
    mem_free(path);
    return rc;
}

/* As many calls as it takes: each answers in time, and says where it was. */
static int cancel_all(const struct control *c, const char *path)
{
    struct api_reply r;
    json_int_t cancelled = 0;
    char *next = mem_strdup(path);
    int rc = DONE;
    while (rc == DONE && next != NULL) {
        rc = control_call(c, "DELETE", next, NULL, &r);
        cancelled += json_integer_value(json_object_get(r.body, "cancelled"));
        const char *cursor =
            json_string_value(json_object_get(r.body, "cursor"));
        mem_free(next);
        next = cursor == NULL ? NULL : mem_printf("%s&cursor=%s", path, cursor);
        api_reply_close(&r);
    }
    mem_free(next);
    if (rc == DONE) {
        printf(c->json ? "{\"cancelled\": %lld}\n" : "cancelled: %lld\n",
               (long long)cancelled);
    }
    return rc;
}

/* For these two, the first word is the path with the filters. */
static int count_selected(const struct control *c, json_int_t *count)
{
    return deletion_count_rows(c, c->words[0], count);
}

static int cancel_selected(const struct control *c)
{
    return cancel_all(c, c->words[0]);
}

static int cancel_filtered(const struct control *c, const struct filters *f)
{
    struct buf path = {0};
    buf_add_str(&path, MESSAGES);
    for (int i = 0; i < f->count; i++) {
        const char *value = strchr(f->words[i], '=') + 1;
        buf_add_str(&path, i == 0 ? "?" : "&");
        buf_add(&path, f->words[i], (size_t)(value - f->words[i]));
        text_encode(&path, bytes_str(value));
    }
    buf_add_u8(&path, 0);
    struct control selected = *c;
    selected.words = (char *[]){(char *)path.data};
    int rc = deletion_run(&selected, count_selected, cancel_selected);
    buf_close(&path);
    return rc;
}

int delayed_cancel(const struct control *c)
{
    struct filters f;
    int rc;
    if (!filters_init(&f, c)) {
        rc = USAGE;
    } else if ((c->count > 0) == (f.count > 0)) {
        rc = control_usage("specify either a MSGID or filters such as --topic");
    } else if (f.count > 0) {
        rc = cancel_filtered(c, &f);
    } else if (c->dry_run) {
        rc = control_usage("--dry-run requires filters such as --topic");
    } else {
        char *path = message_path(c, &rc);
        if (path != NULL) {
            rc = control_change(c, "DELETE", path, NULL);
        }
        mem_free(path);
    }
    filters_close(&f);
    return rc;
}

/* Prints a usage error and returns false if the time is invalid. */
static bool parse_new_time(struct due_time *out, const char *text, bool repeats)
{
    if (!values_fire_time(out, text, clock_wall_ms())) {
        return false;
    }
    if (schedule_is_too_old(out->unix_ms, repeats, clock_wall_ms())) {
        (void)control_usage("'%s' is in %.4s, more than a year ago; use 'now' "
                            "to publish the message immediately, or a delay "
                            "such as +90s",
                            text, out->text);
        return false;
    }
    return true;
}

int delayed_reschedule(const struct control *c)
{
    struct due_time due;
    int rc;
    if (!parse_new_time(&due, c->words[1], false)) {
        return USAGE;
    }
    char *path = message_path(c, &rc);
    if (path != NULL) {
        rc = due_change_confirm(c, path, c->words[1], false);
    }
    if (rc == DONE) {
        struct api_reply r;
        rc = control_call(c, "PUT", path,
                          json_pack("{s:s}", "expected_at", due.text), &r);
        if (rc == DONE) {
            due_change_print(c, &r);
        }
        api_reply_close(&r);
    }
    mem_free(path);
    return rc;
}

/* ---- named time-outs */

/* The caller frees the result. */
static char *timeout_path(const struct control *c, const char *action)
{
    struct buf rest = {0};
    buf_add_str(&rest, action);
    if (c->username != NULL) {
        buf_add_str(&rest, "?username=");
        text_encode(&rest, bytes_str(c->username));
    }
    if (c->owner != NULL) {
        buf_add_str(&rest, c->username != NULL ? "&owner=" : "?owner=");
        text_encode(&rest, bytes_str(c->owner));
    }
    buf_add_u8(&rest, 0);
    char *path = control_path("/mqtt/delayed/names/", c->words[0],
                              (const char *)rest.data);
    buf_close(&rest);
    return path;
}

/* A user chooses its name, and the operator may paste it into a shell. */
static const char *shell_word(const char *word, const char *placeholder)
{
    for (const char *p = word; *p != '\0'; p++) {
        if (!isalnum((unsigned char)*p) && strchr(":._@-", *p) == NULL) {
            return placeholder;
        }
    }
    return word;
}

static void print_owner(const struct control *c, const json_t *row)
{
    struct bytes owner = json_get_bytes(row, "owner");
    struct bytes topic = json_get_bytes(row, "topic");
    (void)control_error("the time-out '%s' on topic '%s' belongs to %s; select "
                        "it with --owner %s",
                        c->words[0], LOG_TEXT(topic.p, topic.len),
                        LOG_TEXT(owner.p, owner.len),
                        shell_word((const char *)owner.p, "OWNER"));
}

/* Prints an error, and sets *found, if any owner has the name. `topic` may be
 * NULL. A caller that cannot list messages shows none. */
static int report_owner(const struct control *c, const char *topic, bool *found)
{
    char *rest = topic != NULL ? control_path("&topic=", topic, "") : NULL;
    char *first = control_path(MESSAGES "?limit=1&delayed_id=", c->words[0],
                               rest != NULL ? rest : "");
    char *path = mem_strdup(first);
    int rc = DONE;
    while (path != NULL) {
        struct api_reply r;
        rc = control_look_despite(c, path, 403, &r);
        const json_t *row = json_array_get(json_object_get(r.body, "data"), 0);
        const char *cursor = json_string_value(
            json_object_get(json_object_get(r.body, "meta"), "cursor"));
        *found = json_get_bytes(row, "owner").len > 0;
        if (*found) {
            print_owner(c, row);
        }
        mem_free(path);
        path = row == NULL && cursor != NULL
                   ? mem_printf("%s&cursor=%s", first, cursor)
                   : NULL;
        api_reply_close(&r);
    }
    mem_free(first);
    mem_free(rest);
    return rc;
}

static bool has_text(const json_t *object, const char *name, const char *text)
{
    return bytes_equal_str(json_get_bytes(object, name), text);
}

/* Finds the latest change of a time-out with this name. *last stays NULL if
 * there is none, or if the caller or the node cannot read the history. The
 * caller releases it. */
static int find_last_record(const struct control *c, json_t **last)
{
    char *first =
        control_path("/history?limit=1000&delayed_id=", c->words[0], "");
    char *path = mem_strdup(first);
    int rc = DONE;
    while (path != NULL) {
        struct api_reply r;
        if (control_send(c, "GET", path, NULL, &r) != DONE) {
            rc = UNREACHABLE;
        } else if (r.status >= 500) {
            rc = control_check(c, &r);
        }
        const json_t *rows = json_object_get(r.body, "data");
        for (size_t i = 0; i < json_array_size(rows); i++) {
            json_t *row = json_array_get(rows, i);
            if (has_text(row, "kind", "timer") &&
                !has_text(row, "outcome", "refused")) {
                json_decref(*last);
                *last = json_incref(row);
            }
        }
        const char *cursor = json_string_value(
            json_object_get(json_object_get(r.body, "meta"), "cursor"));
        mem_free(path);
        path =
            cursor != NULL ? mem_printf("%s&cursor=%s", first, cursor) : NULL;
        api_reply_close(&r);
    }
    mem_free(first);
    return rc;
}

#define SETTLED_TEXT "been settled, for example by a payment"
#define NOT_SET_FOR_OWNER                                                      \
    "nothing was set; to add a second time-out of your own, use --force"

static const char *end_of(const json_t *record)
{
    return has_text(record, "outcome", "fired")     ? "fired"
           : has_text(record, "outcome", "dropped") ? "been dropped"
           : has_text(record, "reason", "step")     ? SETTLED_TEXT
                                                    : "been cancelled";
}

/* After a 404 for a name that no owner has pending. The node names only a
 * recent owner of a settled name, and the history can be off. */
static void report_story(const struct control *c, const json_t *answer)
{
    const char *settler =
        json_string_value(json_object_get(answer, "settled_for"));
    json_t *last = NULL;
    if (settler == NULL && has_text(answer, "timeout_state", "unknown")) {
        (void)find_last_record(c, &last);
    }
    bool has_ended = last != NULL && !has_text(last, "outcome", "scheduled") &&
                     !has_text(last, "outcome", "replaced");
    if (settler != NULL || has_ended) {
        char *owner = has_ended ? owner_of_record(last) : mem_strdup(settler);
        (void)control_error("the time-out '%s' belonged to %s, and has already "
                            "%s; see what happened with: avocetctl timeouts "
                            "history %s --owner %s",
                            c->words[0], LOG_TEXT(owner, strlen(owner)),
                            has_ended ? end_of(last) : SETTLED_TEXT,
                            shell_word(c->words[0], "NAME"),
                            shell_word(owner, "OWNER"));
        mem_free(owner);
    }
    json_decref(last);
}

static int confirm_time(const struct control *c, const char *time, bool creates)
{
    char *path = timeout_path(c, "");
    int rc = due_change_confirm(c, path, time, creates);
    mem_free(path);
    return rc;
}

/* After the node has refused to set a time-out. */
static void report_conflict(const struct control *c, const json_t *answer)
{
    bool found = false;
    if (has_text(answer, "conflict", "settled")) {
        (void)control_error("nothing was set; to set a second time-out with "
                            "this name, use --force");
    } else if (has_text(answer, "conflict", "owner")) {
        if (report_owner(c, c->words[1], &found) == DONE && !found) {
            struct api_reply own;
            char *path = timeout_path(c, "");
            if (control_look(c, path, &own) == DONE) {
                report_story(c, own.body);
            }
            api_reply_close(&own);
            mem_free(path);
        }
        (void)control_error(NOT_SET_FOR_OWNER);
    }
}

/* The cluster refuses another owner's name only from TIMEOUT_GUARDS_LEVEL on,
 * and only if it was settled at that level. This covers the upgrade to it. */
static int check_other_owners(const struct control *c)
{
    if (c->force || c->owner != NULL || c->username != NULL) {
        return DONE;
    }
    struct api_reply own;
    bool found = false;
    char *path = timeout_path(c, "");
    int rc = control_look(c, path, &own);
    if (rc == DONE && !has_text(own.body, "topic", c->words[1])) {
        rc = report_owner(c, c->words[1], &found);
    }
    if (rc == DONE && !found &&
        json_get_bytes(own.body, "settled_for").len > 0) {
        json_t *last = NULL;
        rc = find_last_record(c, &last);
        found = last == NULL || has_text(last, "topic", c->words[1]);
        json_decref(last);
        if (found) {
            report_story(c, own.body);
        }
    }
    api_reply_close(&own);
    mem_free(path);
    return found ? control_error(NOT_SET_FOR_OWNER) : rc;
}

/* As control_call(). With --force, it insists if another owner has the name. A
 * node of version 0.9.0 would reject owner=self in the first request. */
static int call_by_name(const struct control *c, const char *method,
                        const char *path, json_t *body, struct api_reply *r)
{
    if (!c->force) {
        return control_call(c, method, path, body, r);
    }
    int rc = control_send(c, method, path, json_incref(body), r);
    if (rc != DONE || !has_text(r->body, "conflict", "owner")) {
        json_decref(body);
        return rc != DONE ? rc : control_check(c, r);
    }
    api_reply_close(r);
    char *own_path = mem_printf("%s?owner=self", path);
    rc = control_call(c, method, own_path, body, r);
    mem_free(own_path);
    return rc;
}

/* Takes ownership of `body`, which may be NULL. */
static int call_timeout(const struct control *c, const char *method,
                        const char *action, json_t *body)
{
    struct api_reply r;
    bool found = false;
    char *path = timeout_path(c, action);
    int rc = call_by_name(c, method, path, body, &r);
    if (rc == DONE && strcmp(action, "/move") == 0) {
        due_change_print(c, &r);
    } else if (rc == DONE && r.body != NULL && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE && r.body != NULL) {
        add_progress(r.body);
        table_print_object(stdout, r.body);
    } else if (rc == DONE && !c->json) {
        puts("done");
    } else if (rc == FAILED && r.status == 404) {
        if (report_owner(c, NULL, &found) == DONE && !found) {
            report_story(c, r.body);
        }
    } else if (rc == FAILED && r.status == 409) {
        report_conflict(c, r.body);
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

/* The API's fields for TIME and the settings after it. NULL after an error. */
static json_t *timeout_schedule(const struct control *c)
{
    struct due_time due;
    json_t *body =
        values_object(c->words + 4, c->count - 4, "every times until");
    bool repeats = json_object_get(body, "every") != NULL;
    if (body == NULL || !parse_new_time(&due, c->words[3], repeats) ||
        !values_number(body, "times", "times") ||
        !values_deadline(body, "until", clock_wall_ms())) {
        json_decref(body);
        return NULL;
    }
    if (json_is_string(json_object_get(body, "until"))) { /* infinity */
        (void)json_object_del(body, "until");
    }
    if (json_object_get(body, "every") != NULL) { /* the node parses it */
        values_warn_of_months(
            json_string_value(json_object_get(body, "every")));
        json_object_set(body, "every_s", json_object_get(body, "every"));
        (void)json_object_del(body, "every");
    }
    json_object_set_new(body, due.text[0] == '+' ? "delay_s" : "due_at",
                        json_string(due.text));
    return body;
}

int timeouts_set(const struct control *c)
{
    if (!utf8_valid(bytes_str(c->dedup_id))) {
        return control_usage("--dedup-id must be UTF-8");
    }
    json_t *message = NULL;
    json_t *body = timeout_schedule(c);
    int rc = body == NULL ? USAGE
                          : ctl_message(c, c->words[1], c->words[2], &message);
    if (rc == DONE) {
        rc = check_other_owners(c);
    }
    if (rc == DONE && json_object_get(body, "every_s") == NULL) {
        rc = confirm_time(c, c->words[3], true);
    }
    if (rc != DONE) {
        json_decref(message);
        json_decref(body);
        return rc;
    }
    if (c->once || c->force) {
        json_object_set_new(body, "once", json_boolean(c->once));
    }
    if (c->dedup_id != NULL) {
        json_object_set_new(body, "dedup_id",
                            json_bytes(bytes_str(c->dedup_id)));
    }
    (void)json_object_update_new(body, message);
    return call_timeout(c, "PUT", "", body);
}

int timeouts_show(const struct control *c)
{
    return call_timeout(c, "GET", "", NULL);
}

int timeouts_move(const struct control *c)
{
    struct due_time due;
    if (!parse_new_time(&due, c->words[1], false)) {
        return USAGE;
    }
    int rc = confirm_time(c, c->words[1], false);
    return rc != DONE
               ? rc
               : call_timeout(c, "POST", "/move",
                              json_pack("{s:s}", "expected_at", due.text));
}

int timeouts_fire(const struct control *c)
{
    return call_timeout(c, "POST", "/move",
                        json_pack("{s:i}", "delayed_remaining", 0));
}

/* It looks first, because an attempt to cancel another owner's name raises an
 * alarm that is meant for applications. */
int timeouts_cancel(const struct control *c)
{
    struct api_reply own;
    bool found = false;
    char *path = timeout_path(c, "");
    int rc = control_look(c, path, &own);
    if (rc == DONE && own.status == 404) {
        rc = report_owner(c, NULL, &found);
    }
    if (rc == DONE) {
        rc = found ? control_check(c, &own)
                   : call_timeout(c, "DELETE", "", NULL);
    }
    api_reply_close(&own);
    mem_free(path);
    return rc;
}
