#include "admin/avocetctl/delayed.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/publish.h"
#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "admin/json/text.h"
#include "base/clock.h"
#include "base/mem.h"
#include "broker/mqtt/schedule.h"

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

/* The first release ignores unknown filters, so it would list or cancel every
 * message whatever its name. Later releases reject them. */
static int check_name_filter(const struct control *c)
{
    char error[API_ERROR_SIZE];
    struct api_reply r;
    if (api_call(&c->api, "GET", MESSAGES "?limit=1&unknown_filter=1", NULL, &r,
                 error) != 0) {
        (void)control_error("%s", error);
        return UNREACHABLE;
    }
    int rc = r.status == 400 ? DONE : control_check(c, &r);
    if (r.status < 300) {
        rc = control_error("this node does not support --name; upgrade it, or "
                           "select the message by its MSGID");
    }
    api_reply_close(&r);
    return rc;
}

/* ---- commands */

int delayed_list_messages(const struct control *c)
{
    static const struct column columns[] = {{"MSGID", "msgid"},
                                            {"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"DUE", "expected_at"},
                                            {"IN", "delayed_remaining"},
                                            {"NAME", "delayed_id"},
                                            {"EVERY", "delayed_every"},
                                            {"TIMES", "delayed_times"},
                                            {"PUBLISHER", "from_clientid"}};
    struct filters f;
    int rc = USAGE;
    if (filters_init(&f, c)) {
        struct control all = *c;
        add_text(&f, "sort", "due");
        all.words = f.words;
        all.count = f.count;
        rc = c->name_count > 0 ? check_name_filter(c) : DONE;
        if (rc == DONE) {
            rc = control_list(&all, MESSAGES, columns, COUNT(columns));
        }
    }
    filters_close(&f);
    return rc;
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
    int rc = c->name_count > 0 ? check_name_filter(c) : DONE;
    if (rc == DONE) {
        struct control selected = *c;
        selected.words = (char *[]){(char *)path.data};
        rc = deletion_run(&selected, count_selected, cancel_selected);
    }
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
    if (!values_due_time(out, "TIME", text, clock_wall_ms())) {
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
        rc = control_change(c, "PUT", path,
                            json_pack("{s:s}", "expected_at", due.text));
    }
    mem_free(path);
    return rc;
}

/* ---- named time-outs */

/* The caller frees the result. */
static char *timeout_path(const struct control *c)
{
    char *query = c->username != NULL
                      ? control_path("?username=", c->username, "")
                      : NULL;
    char *path = control_path("/mqtt/delayed/names/", c->words[0],
                              query != NULL ? query : "");
    mem_free(query);
    return path;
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
    if (rc != DONE) {
        json_decref(body);
        return rc;
    }
    /* Version 0.2.0 of the node defaults to QoS 0. */
    json_object_set_new(body, "qos", json_integer(1));
    if (c->once) {
        json_object_set_new(body, "once", json_true());
    }
    if (c->dedup_id != NULL) {
        json_object_set_new(body, "dedup_id",
                            json_bytes(bytes_str(c->dedup_id)));
    }
    (void)json_object_update_new(body, message);
    struct api_reply r;
    char *path = timeout_path(c);
    rc = control_call(c, "PUT", path, body, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        table_print_object(stdout, r.body);
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

int timeouts_show(const struct control *c)
{
    char *path = timeout_path(c);
    int rc = control_get_object(c, path);
    mem_free(path);
    return rc;
}

int timeouts_cancel(const struct control *c)
{
    char *path = timeout_path(c);
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(path);
    return rc;
}
