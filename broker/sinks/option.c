#include "broker/sinks/option.h"

#include "base/mem.h"
#include "base/units.h"
#include "plugins/sinks/common/decimals.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define DIGITS_MAX 15u
#define SPACE      " \t\r\n"

static const char *const quantities[] = {
    [UNIT_BYTES] = "must be a size, such as 65536 or 1MB",
    [UNIT_MILLISECONDS] = "must be a duration, such as 500ms or 30s",
    [UNIT_SECONDS] = "must be a duration in whole seconds, such as 30s or 1m",
};

static bool is_boolean(const char *key)
{
    return strcmp(key, "paused") == 0 || strcmp(key, "ordered") == 0 ||
           strcmp(key, "tls") == 0;
}

static bool is_integer(const char *key)
{
    const char *unit = strrchr(key, '_');
    if (unit == NULL) {
        return strcmp(key, "concurrency") == 0;
    }
    return strcmp(unit, "_size") == 0 || strcmp(unit, "_messages") == 0 ||
           strcmp(unit, "_attempts") == 0;
}

static json_t *parse_boolean(const char *text)
{
    bool on = false;
    return units_parse_switch(bytes_str(text), &on) ? json_boolean(on) : NULL;
}

static json_t *parse_quantity(struct bytes text, enum value_unit unit)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t n = 0;
    bool valid =
        units_parse_quantity(text, unit, &n, error) == 0 && n <= INT64_MAX;
    return valid ? json_integer((json_int_t)n) : NULL;
}

static json_t *parse_integer(const char *text)
{
    size_t digits = strspn(text, "0123456789");
    bool valid = digits > 0 && digits <= DIGITS_MAX && text[digits] == '\0';
    return valid ? json_integer(strtoll(text, NULL, 10)) : NULL;
}

/* The length of a condition: up to a comma outside quotes and placeholders. */
static size_t condition_length(const char *text)
{
    bool quoted = false;
    const char *p = text;
    for (; *p != '\0' && (quoted || *p != ','); p++) {
        if (!quoted && strncmp(p, "${", 2) == 0 && strchr(p, '}') != NULL) {
            p = strchr(p, '}');
        } else if (quoted && p[0] == '\\' && p[1] != '\0') {
            p++;
        } else {
            quoted ^= *p == '"';
        }
    }
    return (size_t)(p - text);
}

static json_t *parse_conditions(const char *text)
{
    if (text[strspn(text, SPACE)] == '[') {
        return json_loads(text, 0, NULL);
    }
    json_t *list = json_array();
    for (;;) {
        text += strspn(text, " ");
        size_t len = condition_length(text);
        if (json_array_append_new(list, json_stringn(text, len)) != 0) {
            json_decref(list);
            return NULL;
        }
        if (text[len] == '\0') {
            return list;
        }
        text += len + 1;
    }
}

static json_t *parse_body(const json_t *options, const char *text)
{
    bool is_text = text[strspn(text, SPACE)] != '{' ||
                   json_object_get(options, "escaping") != NULL;
    json_t *object =
        is_text ? NULL : json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    return object != NULL ? object : json_string(text);
}

/* `escaping` declares the body as text, even if it is set after the body. */
static void make_body_text(json_t *options)
{
    const json_t *body = json_object_get(options, "body");
    if (json_is_object(body)) {
        char *text = decimals_dump(body, JSON_COMPACT);
        (void)json_object_set_new(options, "body", json_string(text));
        mem_free(text);
    }
}

/* The length of an item: up to a comma outside placeholders. */
static size_t item_length(const char *text)
{
    const char *p = text;
    for (; *p != '\0' && *p != ','; p++) {
        if (strncmp(p, "${", 2) == 0 && strchr(p, '}') != NULL) {
            p = strchr(p, '}');
        }
    }
    return (size_t)(p - text);
}

/* Is the text meant as a JSON array? An item can start with a bracket too, as
 * the template [${payload}] and the address [::1]:9092 do. */
static bool is_array(const char *text)
{
    text += strspn(text, SPACE);
    if (text[0] != '[') {
        return false;
    }
    int depth = 0;
    for (size_t i = item_length(text); i-- > 0;) {
        depth += (text[i] == '[') - (text[i] == ']');
    }
    if (depth == 0 && text[item_length(text)] == ',') {
        json_t *whole = json_loads(text, 0, NULL);
        bool is_json = whole != NULL;
        json_decref(whole);
        return is_json;
    }
    return depth > 0 ||
           strchr("\"']", text[1 + strspn(text + 1, SPACE "0123456789")]) !=
               NULL;
}

static json_t *parse_list(const char *text, json_t *(*parse)(const char *text))
{
    if (is_array(text)) {
        return json_loads(text, 0, NULL);
    }
    json_t *list = json_array();
    for (;;) {
        text += strspn(text, " ");
        size_t len = item_length(text);
        char *item = mem_strndup(text, len);
        int rc = json_array_append_new(list, parse(item));
        mem_free(item);
        if (rc != 0) {
            json_decref(list);
            return NULL;
        }
        if (text[len] == '\0') {
            return list;
        }
        text += len + 1;
    }
}

static const char *set_member(json_t *object, const char *key, size_t len,
                              const char *value)
{
    if (json_object_getn(object, key, len) == NULL) {
        (void)json_object_setn_new(object, key, len, json_object());
    }
    json_t *inner = json_object_getn(object, key, len);
    if (!json_is_object(inner)) {
        return "names a member of an option that is not an object";
    }
    return json_object_set_new(inner, key + len + 1, json_string(value)) == 0
               ? NULL
               : "must be valid UTF-8";
}

const char *sink_option_set(json_t *object, const char *key, const char *value)
{
    const char *dot = strchr(key, '.');
    const char *expected = "must be valid UTF-8";
    json_t *parsed = NULL;
    if (strcmp(key, "bootstrap_servers") == 0 && is_array(value)) {
        return "must be HOST:PORT separated by commas, not a JSON array";
    }
    if (strcmp(key, "oauth2.scope") == 0 && is_array(value)) {
        return "must be scopes separated by spaces, not a JSON array";
    }
    if (dot != NULL) {
        return set_member(object, key, (size_t)(dot - key), value);
    }
    enum value_unit unit = units_of_name(bytes_str(key));
    if (unit != UNIT_NONE) {
        expected = quantities[unit];
        parsed = parse_quantity(bytes_str(value), unit);
    } else if (is_boolean(key)) {
        expected = "must be true or false";
        parsed = parse_boolean(value);
    } else if (is_integer(key)) {
        expected = "must be a whole number without a unit";
        parsed = parse_integer(value);
    } else if (strcmp(key, "parameters") == 0) {
        expected = "must be templates separated by commas, or a JSON array";
        parsed = parse_list(value, json_string);
    } else if (strcmp(key, "reject_statuses") == 0) {
        expected =
            "must be whole numbers, separated by commas or in a JSON array";
        parsed = parse_list(value, parse_integer);
    } else if (strcmp(key, "where") == 0) {
        expected = "must be comparisons separated by commas, or a JSON array";
        parsed = parse_conditions(value);
    } else if (strcmp(key, "body") == 0) {
        parsed = parse_body(object, value);
    } else {
        if (strcmp(key, "escaping") == 0) {
            make_body_text(object);
        }
        parsed = json_string(value);
    }
    return json_object_set_new(object, key, parsed) == 0 ? NULL : expected;
}

void sink_options_convert_units(json_t *object)
{
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach(object, key, value)
    {
        enum value_unit unit = units_of_name(bytes_str(key));
        if (unit != UNIT_NONE && json_is_string(value)) {
            struct bytes text =
                bytes_of(json_string_value(value), json_string_length(value));
            (void)json_object_set_new(object, key, parse_quantity(text, unit));
        }
    }
}

void sink_option_remove(json_t *object, const char *key)
{
    const char *dot = strchr(key, '.');
    if (dot == NULL) {
        (void)json_object_del(object, key);
    } else {
        (void)json_object_del(
            json_object_getn(object, key, (size_t)(dot - key)), dot + 1);
    }
}
