#include "admin/avocetctl/values.h"

#include "admin/avocetctl/call.h"
#include "admin/avocetctl/passwd.h"
#include "admin/json/reply.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/units.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

static bool is_listed(struct bytes name, const char *names)
{
    while (*names != '\0') {
        size_t len = strcspn(names, " ");
        if (bytes_equal(name, bytes_of(names, len))) {
            return true;
        }
        names += len + (names[len] == ' ');
    }
    return false;
}

static int add_value(json_t *object, const char *text, const char *names)
{
    struct word w;
    if (!word_split(text, &w)) {
        return control_usage("expected NAME=VALUE instead of '%s'", text);
    }
    if (names != NULL && !is_listed(w.name, names)) {
        return control_usage("unknown setting '%.*s'; valid settings: %s",
                             (int)w.name.len, text, names);
    }
    if (json_object_getn(object, text, w.name.len) != NULL) {
        return control_usage("'%.*s' is given more than once", (int)w.name.len,
                             text);
    }
    json_object_setn_new(object, text, w.name.len, json_string(w.value));
    return DONE;
}

json_t *values_object(char *const *words, int count, const char *names)
{
    json_t *object = json_object();
    for (int i = 0; i < count; i++) {
        if (add_value(object, words[i], names) != DONE) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

bool values_number(json_t *object, const char *from, const char *to)
{
    const char *text = json_string_value(json_object_get(object, from));
    uint64_t n = 0;
    if (text == NULL) {
        return true;
    }
    if (!text_number(bytes_str(text), &n)) {
        (void)control_usage("%s=%s: expected a whole number", from, text);
        return false;
    }
    (void)json_object_del(object, from);
    json_object_set_new(object, to, json_uint(n));
    return true;
}

bool values_boolean(json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    if (text == NULL) {
        return true;
    }
    if (strcmp(text, "true") != 0 && strcmp(text, "false") != 0) {
        (void)control_usage("%s=%s: expected true or false", name, text);
        return false;
    }
    json_object_set_new(object, name, json_boolean(text[0] == 't'));
    return true;
}

void values_warn_of_months(const char *duration)
{
    for (const char *m = strchr(duration, 'M'); m != NULL;
         m = strchr(m + 1, 'M')) {
        if (m > duration && !isalpha((uint8_t)m[-1]) &&
            !isalpha((uint8_t)m[1])) {
            (void)control_error("warning: M in '%s' means minutes; for months, "
                                "give days, such as 30d",
                                duration);
            return;
        }
    }
}

/* Like units_parse_time(), but "+90" means 90 seconds from now. */
static bool parse_time(const char *label, const char *text, uint64_t now_ms,
                       uint64_t *out_ms)
{
    char error[UNITS_ERROR_SIZE];
    char seconds[32];
    uint64_t n = 0;
    if (text[0] == '+' && text_number(bytes_str(text + 1), &n)) {
        (void)snprintf(seconds, sizeof seconds, "+%" PRIu64 "s", n);
        text = seconds;
    }
    if (units_parse_time(bytes_str(text), now_ms, out_ms, error) != 0) {
        (void)control_usage("%s: %s", label, error);
        return false;
    }
    values_warn_of_months(text);
    return true;
}

/* Adds the '+' to a duration that has a unit. The caller frees the result. */
static char *as_future_time(const char *text)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t n = 0;
    bool is_delay = text[0] != '+' && !text_number(bytes_str(text), &n) &&
                    units_parse_duration(bytes_str(text), 0, &n, error) == 0;
    return mem_printf("%s%s", is_delay ? "+" : "", text);
}

bool values_deadline(json_t *object, const char *name, uint64_t now_ms)
{
    const char *text = json_string_value(json_object_get(object, name));
    uint64_t ms = 0;
    if (text == NULL) {
        return true;
    }
    if (units_is_infinite(bytes_str(text))) {
        return json_object_set_new(object, name, json_string("infinity")) == 0;
    }
    char *time = as_future_time(text);
    bool valid = parse_time(name, time, now_ms, &ms);
    mem_free(time);
    return valid &&
           json_object_set_new(object, name, json_uint((ms + 999) / 1000)) == 0;
}

int values_password(json_t *object, const char *name)
{
    char password[PASSWD_SIZE] = {0};
    int rc = passwd_read(password);
    if (rc == DONE &&
        json_object_set_new(object, name, json_string(password)) != 0) {
        rc = control_error("the password is not valid UTF-8");
    }
    explicit_bzero(password, sizeof password);
    return rc;
}

bool values_due_time(struct due_time *out, const char *label, const char *text,
                     uint64_t now_ms)
{
    if (!parse_time(label, text, now_ms, &out->unix_ms)) {
        return false;
    }
    uint64_t ahead_ms = out->unix_ms - now_ms;
    bool relative = text[0] == '+' || strcasecmp(text, "now") == 0;
    if (relative && ahead_ms % 1000 == 0) {
        (void)snprintf(out->text, sizeof out->text, "+%" PRIu64,
                       ahead_ms / 1000);
    } else {
        (void)clock_rfc3339(out->unix_ms, out->text);
    }
    return true;
}

bool values_fire_time(struct due_time *out, const char *text, uint64_t now_ms)
{
    char *time = as_future_time(text);
    bool valid = values_due_time(out, "TIME", time, now_ms);
    mem_free(time);
    return valid;
}
