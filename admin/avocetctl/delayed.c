#include "admin/avocetctl/delayed.h"

#include "admin/json/text.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>

#define MESSAGES "/mqtt/delayed/messages"

/* Seconds in a unit; 0: it is none. */
static uint64_t unit_of(const char *unit)
{
    static const struct {
        const char *name;
        uint64_t seconds;
    } units[] = {{"", 1}, {"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86400}};
    for (size_t i = 0; i < COUNT(units); i++) {
        if (strcmp(unit, units[i].name) == 0) {
            return units[i].seconds;
        }
    }
    return 0;
}

bool delayed_when(struct buf *out, const char *when)
{
    bool relative = when[0] == '+';
    const char *digits = when + relative;
    size_t len = strspn(digits, "0123456789");
    uint64_t unit = unit_of(digits + len);
    uint64_t n = 0;
    if (!relative && digits[len] != '\0') {
        buf_add_str(out, when);
        return len == 4 && digits[len] == '-';
    }
    if (len > 10 || unit == 0 || !text_number(bytes_of(digits, len), &n)) {
        return false;
    }
    buf_printf(out, relative ? "+%llu" : "%llu000",
               (unsigned long long)(n * unit));
    return true;
}

/* ---- which ones: words FILTER=VALUE of the options that were given */
struct filters {
    char *words[5];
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

static bool add_time(struct filters *f, const char *name, const char *when)
{
    struct buf time = {0};
    bool valid = when == NULL || delayed_when(&time, when);
    buf_add_u8(&time, 0);
    if (when != NULL && valid) {
        add_text(f, name, (const char *)time.data);
    }
    buf_close(&time);
    return valid;
}

static bool filters_init(struct filters *f, const struct control *c)
{
    *f = (struct filters){0};
    add_text(f, "topic", c->topic);
    add_text(f, "clientid", c->client);
    return add_time(f, "due_from", c->from) && add_time(f, "due_to", c->to);
}

#define WRONG_TIME                                                             \
    "a time is 2026-12-24T18:00:00Z, UNIX seconds, or +90s, +15m, +2h, +3d"

/* ---- commands */

int delayed_list_messages(const struct control *c)
{
    static const struct column columns[] = {{"MSGID", "msgid"},
                                            {"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"EXPECTED", "expected_at"},
                                            {"IN(s)", "delayed_remaining"},
                                            {"NAME", "delayed_id"},
                                            {"EVERY(s)", "delayed_every"},
                                            {"TIMES", "delayed_times"},
                                            {"FROM", "from_clientid"}};
    struct filters f;
    int rc = USAGE;
    if (c->count > 0) {
        return control_usage("delayed list takes options only");
    }
    if (filters_init(&f, c)) {
        struct control all = *c;
        add_text(&f, "sort", "due");
        all.words = f.words;
        all.count = f.count;
        rc = control_list(&all, MESSAGES, columns, COUNT(columns));
    } else {
        (void)control_usage(WRONG_TIME);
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
    *rc = control_call(c, "GET", "/status?format=json", NULL, &r);
    if (*rc == DONE) {
        const char *node =
            json_string_value(json_object_get(r.body, "node_name"));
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
    if (c->count != 1) {
        return control_usage("one MSGID is needed");
    }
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

static int cancel_filtered(const struct control *c)
{
    struct filters f;
    struct buf path = {0};
    int rc = USAGE;
    if (!filters_init(&f, c)) {
        (void)control_usage(WRONG_TIME);
    } else if (f.count == 0) {
        (void)control_usage("one MSGID is needed, or --topic FILTER");
    } else {
        buf_add_str(&path, MESSAGES);
        for (int i = 0; i < f.count; i++) {
            const char *value = strchr(f.words[i], '=') + 1;
            buf_add_str(&path, i == 0 ? "?" : "&");
            buf_add(&path, f.words[i], (size_t)(value - f.words[i]));
            text_encode(&path, bytes_str(value));
        }
        buf_add_u8(&path, 0);
        rc = cancel_all(c, (const char *)path.data);
    }
    buf_close(&path);
    filters_close(&f);
    return rc;
}

int delayed_cancel(const struct control *c)
{
    int rc;
    if (c->count == 0) {
        return cancel_filtered(c);
    }
    if (c->count != 1 || c->topic != NULL || c->client != NULL) {
        return control_usage("one MSGID is needed, or --topic FILTER");
    }
    char *path = message_path(c, &rc);
    if (path != NULL) {
        rc = control_change(c, "DELETE", path, NULL);
    }
    mem_free(path);
    return rc;
}

int delayed_move(const struct control *c)
{
    struct buf when = {0};
    int rc = USAGE;
    if (c->count != 2 || !delayed_when(&when, c->words[1])) {
        buf_close(&when);
        return control_usage(
            "delayed move needs MSGID and a time; " WRONG_TIME);
    }
    char *path = message_path(c, &rc);
    if (path != NULL) {
        rc = control_change(
            c, "PUT", path,
            json_pack("{s:s%}", "expected_at", when.data, when.len));
    }
    mem_free(path);
    buf_close(&when);
    return rc;
}
