#include "admin/http/validate/validate_common.h"

#include "admin/json/reply.h"
#include "base/log.h"

#include <assert.h>
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#define NAME_COMPARED_MAX 48u
#define NAME_SHORT 3u  /* one edit after the first letter; none if shorter */
#define NAME_LONG  10u /* from this length on, two edits are allowed */

bool validate_fail(struct validation *out, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(out->error, sizeof out->error, fmt, args);
    va_end(args);
    return false;
}

void validate_ignore(struct validation *out, struct bytes name)
{
    char quoted[72];
    size_t used = strlen(out->ignored);
    (void)snprintf(quoted, sizeof quoted, "\"%s\"",
                   log_escape((char[64]){0}, 64, name.p, name.len));
    if (strstr(out->ignored, quoted) == NULL &&
        used + strlen(quoted) + sizeof ", " <= sizeof out->ignored) {
        (void)snprintf(out->ignored + used, sizeof out->ignored - used, "%s%s",
                       used > 0 ? ", " : "", quoted);
    }
}

/* ---- misspellings */

struct folded {
    char text[NAME_COMPARED_MAX];
    size_t len;
};

static struct folded fold(struct bytes name)
{
    struct folded f = {0};
    for (size_t i = 0; i < name.len && f.len < NAME_COMPARED_MAX; i++) {
        if (name.p[i] != '_' && name.p[i] != '-' && name.p[i] != ' ') {
            f.text[f.len++] = (char)tolower(name.p[i]);
        }
    }
    return f;
}

static uint8_t smaller(uint8_t a, unsigned b)
{
    return b < a ? (uint8_t)b : a;
}

/* Optimal string alignment distance: swapping two neighbors is one edit. */
static unsigned edit_distance(const struct folded *a, const struct folded *b)
{
    uint8_t d[NAME_COMPARED_MAX + 1][NAME_COMPARED_MAX + 1] = {{0}};
    for (size_t i = 0; i <= a->len; i++) {
        for (size_t k = 0; k <= b->len; k++) {
            if (i == 0 || k == 0) {
                d[i][k] = (uint8_t)(i + k);
                continue;
            }
            bool same = a->text[i - 1] == b->text[k - 1];
            uint8_t best = (uint8_t)(d[i - 1][k - 1] + !same);
            best = smaller(best, d[i - 1][k] + 1u);
            best = smaller(best, d[i][k - 1] + 1u);
            if (i > 1 && k > 1 && a->text[i - 1] == b->text[k - 2] &&
                a->text[i - 2] == b->text[k - 1]) {
                best = smaller(best, d[i - 2][k - 2] + 1u);
            }
            d[i][k] = best;
        }
    }
    return d[a->len][b->len];
}

bool name_is_misspelling(struct bytes name, struct bytes declared)
{
    struct folded a = fold(name);
    struct folded b = fold(declared);
    size_t shorter = a.len < b.len ? a.len : b.len;
    bool exact = shorter < NAME_SHORT ||
                 (shorter == NAME_SHORT &&
                  (b.len != NAME_SHORT || a.text[0] != b.text[0]));
    unsigned allowed = exact ? 0 : shorter < NAME_LONG ? 1 : 2;
    return a.len + b.len - 2 * shorter <= allowed &&
           edit_distance(&a, &b) <= allowed;
}

/* ---- variants */

static bool is_word_start(struct bytes name, size_t at)
{
    return name.p[at] == '_' || name.p[at] == '-' ||
           (isupper(name.p[at]) && islower(name.p[at - 1]));
}

static bool same_folded(struct folded a, struct folded b)
{
    return a.len == b.len && memcmp(a.text, b.text, a.len) == 0;
}

/* `list` has words in lower case, separated by spaces. */
static bool is_listed(struct folded wanted, const char *list)
{
    while (*list != '\0') {
        size_t len = strcspn(list, " ");
        if (*list == wanted.text[0] &&
            same_folded(wanted, fold(bytes_of(list, len)))) {
            return true;
        }
        list += len + (list[len] == ' ');
    }
    return false;
}

static struct folded stem(struct bytes name)
{
    static const char suffixes[] =
        "s ms sec secs second seconds millis milliseconds mins "
        "minutes hours days level flag";
    size_t first = 0;
    size_t last = 0;
    for (size_t at = 1; at < name.len; at++) {
        if (is_word_start(name, at)) {
            first = first == 0 ? at : first;
            last = at;
        }
    }
    if (last > 0 &&
        is_listed(fold(bytes_of(name.p + last, name.len - last)), suffixes)) {
        name.len = last;
    }
    if (first > 0 && first < name.len &&
        is_listed(fold(bytes_of(name.p, first)), "is x mqtt")) {
        name = bytes_of(name.p + first, name.len - first);
    }
    return fold(name);
}

bool name_is_variant(struct bytes name, struct bytes other)
{
    return same_folded(stem(name), stem(other));
}

static const char *find_advice(json_t *table, struct folded wanted)
{
    for (void *it = json_object_iter(table); it != NULL;
         it = json_object_iter_next(table, it)) {
        if (is_listed(wanted, json_object_iter_key(it))) {
            return json_string_value(json_object_iter_value(it));
        }
    }
    return NULL;
}

const char *name_advice(const json_t *spec, const json_t *schema,
                        const struct validation *v, struct bytes name)
{
    if (v->read_only || name.len == 0 || name.p[0] == '_') {
        return NULL;
    }
    struct folded wanted = stem(name);
    bool checks_timing = v->timing != TIMING_TOPIC;
    json_t *const tables[] = {
        json_object_get(schema, "x-unsupported"),
        json_object_get(spec, "unsupported"),
        checks_timing ? json_object_get(schema, "x-unsupported-timing") : NULL,
        checks_timing ? json_object_get(spec, "unsupported_timing") : NULL};
    const char *advice = NULL;
    for (size_t i = 0; advice == NULL && i < sizeof tables / sizeof(json_t *);
         i++) {
        advice = find_advice(tables[i], wanted);
    }
    return advice;
}

/* ---- schemas */

const json_t *schema_resolve(const json_t *spec, const json_t *schema)
{
    const char *ref;
    while ((ref = json_string_value(json_object_get(schema, "$ref"))) != NULL) {
        schema = json_object_get(json_object_get(spec, "schemas"),
                                 strrchr(ref, '/') + 1);
        assert(schema != NULL);
    }
    return schema;
}

const json_t *schema_named(const json_t *spec, struct bytes type)
{
    static const char page[] = "page ";
    const size_t prefix = sizeof page - 1;
    if (type.len == 0) {
        return NULL;
    }
    if (type.p[0] == '[') {
        type = bytes_of(type.p + 1, type.len - 2);
    } else if (type.len > prefix && memcmp(type.p, page, prefix) == 0) {
        type = bytes_of(type.p + prefix, type.len - prefix);
    }
    return schema_resolve(spec,
                          json_object_getn(json_object_get(spec, "schemas"),
                                           (const char *)type.p, type.len));
}

static bool is_word(const json_t *value, const char *word)
{
    return json_is_string(value) && strcmp(json_string_value(value), word) == 0;
}

bool schema_allows(const json_t *schema, const char *type)
{
    const json_t *types = json_object_get(schema, "type");
    for (size_t i = 0; i < json_array_size(types); i++) {
        if (is_word(json_array_get(types, i), type)) {
            return true;
        }
    }
    return is_word(types, type);
}

static bool spells(struct bytes text, const char *word)
{
    return text.len > 0 && text.len == strlen(word) &&
           strncasecmp((const char *)text.p, word, text.len) == 0;
}

bool parse_boolean(struct bytes text, bool *out)
{
    *out = spells(text, "true") || spells(text, "1");
    return *out || spells(text, "false") || spells(text, "0");
}

bool parse_integer(struct bytes text, json_int_t *out)
{
    uint64_t magnitude = 0;
    bool negative = text.len > 0 && text.p[0] == '-';
    if (negative) {
        text = bytes_of(text.p + 1, text.len - 1);
    }
    if (!text_number(text, &magnitude)) {
        return false;
    }
    *out = negative ? -(json_int_t)magnitude : (json_int_t)magnitude;
    return true;
}

static bool spells_value(struct bytes text, const json_t *value)
{
    json_int_t number = 0;
    bool truth = false;
    if (json_is_string(value)) {
        return spells(text, json_string_value(value));
    }
    if (json_is_boolean(value)) {
        return parse_boolean(text, &truth) && truth == json_is_true(value);
    }
    return parse_integer(text, &number) && number == json_integer_value(value);
}

json_t *schema_enum_find(const json_t *schema, struct bytes text)
{
    const json_t *values = json_object_get(schema, "enum");
    for (size_t i = 0; i < json_array_size(values); i++) {
        if (spells_value(text, json_array_get(values, i))) {
            return json_array_get(values, i);
        }
    }
    return NULL;
}

bool schema_in_range(const json_t *schema, json_int_t value)
{
    const json_t *min = json_object_get(schema, "minimum");
    const json_t *max = json_object_get(schema, "maximum");
    return (min == NULL || value >= json_integer_value(min)) &&
           (max == NULL || value <= json_integer_value(max));
}

static const char *separator(size_t index, size_t count)
{
    return index == 0 ? "" : index + 1 == count ? " or " : ", ";
}

static void describe_enum(struct buf *out, const json_t *values)
{
    size_t count = json_array_size(values);
    for (size_t i = 0; i < count; i++) {
        const json_t *value = json_array_get(values, i);
        buf_add_str(out, separator(i, count));
        if (json_is_integer(value)) {
            buf_printf(out, "%lld", (long long)json_integer_value(value));
        } else if (json_is_boolean(value)) {
            buf_add_str(out, json_is_true(value) ? "true" : "false");
        } else {
            buf_add_str(out, json_string_value(value));
        }
    }
}

static void describe_type(struct buf *out, const json_t *schema,
                          const json_t *type)
{
    const json_t *min = json_object_get(schema, "minimum");
    const json_t *max = json_object_get(schema, "maximum");
    if (is_word(type, "boolean")) {
        buf_add_str(out, "true or false");
        return;
    }
    const char *name = json_string_value(type);
    buf_printf(out, "%s %s", strchr("aio", name[0]) != NULL ? "an" : "a", name);
    if (is_word(type, "integer") && min != NULL) {
        buf_printf(out, max != NULL ? " from %lld" : " of at least %lld",
                   (long long)json_integer_value(min));
    }
    if (is_word(type, "integer") && max != NULL) {
        buf_printf(out, min != NULL ? " to %lld" : " of at most %lld",
                   (long long)json_integer_value(max));
    }
}

void schema_describe(struct buf *out, const json_t *schema)
{
    const json_t *values = json_object_get(schema, "enum");
    const json_t *types = json_object_get(schema, "type");
    if (values != NULL) {
        describe_enum(out, values);
    } else if (json_is_string(types)) {
        describe_type(out, schema, types);
    } else {
        for (size_t i = 0; i < json_array_size(types); i++) {
            buf_add_str(out, separator(i, json_array_size(types)));
            describe_type(out, schema, json_array_get(types, i));
        }
    }
}
