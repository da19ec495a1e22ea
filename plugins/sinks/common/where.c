#include "plugins/sinks/common/where.h"

#include "base/mem.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/number.h"
#include "plugins/sinks/common/result.h"

#include <stdio.h>

/* How a value relates to a constant. An operator accepts a set of these. */
enum { LESS = 1, EQUAL = 2, GREATER = 4, UNRELATED = 8 };

static const struct {
    const char *text;
    unsigned accepts;
} operators[] = {
    {"==", EQUAL},        {"!=", LESS | GREATER | UNRELATED},
    {"<=", LESS | EQUAL}, {">=", GREATER | EQUAL},
    {"=", EQUAL},         {"<", LESS},
    {">", GREATER},
};

struct condition {
    char *source; /* the views point into it, or into `string` */
    json_t *string;
    struct sink_placeholder subject;
    unsigned accepts;
    struct sink_value constant;
};

struct sink_where {
    size_t count;
    struct condition conditions[];
};

/* ---- parsing: each step advances `*at`, or leaves it at the fault and returns
 * what was expected there */

static const char *parse_subject(struct condition *c, const char **at)
{
    const char *start = *at;
    bool braced = strncmp(start, "${", 2) == 0;
    const char *name = braced ? start + 2 : start;
    const char *end = name;
    for (bool quoted = false;
         *end != '\0' &&
         (braced ? *end != '}' : quoted || strchr(" =!<>}", *end) == NULL);
         end++) {
        quoted ^= *end == '"';
    }
    if ((braced && *end != '}') ||
        !sink_placeholder_parse(&c->subject,
                                bytes_of(name, (size_t)(end - name)))) {
        return "the name of a placeholder, such as payload.FIELD, topic.2 or "
               "clientid";
    }
    *at = braced ? end + 1 : end;
    return NULL;
}

static const char *parse_operator(struct condition *c, const char **at)
{
    size_t size = strspn(*at, "=!<>");
    for (size_t i = 0; i < sizeof operators / sizeof operators[0]; i++) {
        if (bytes_equal_str(bytes_of(*at, size), operators[i].text)) {
            c->accepts = operators[i].accepts;
            *at += size;
            return NULL;
        }
    }
    return "one of ==, !=, <, <=, > and >=";
}

static const char *parse_string(struct condition *c, const char **at)
{
    json_error_t end;
    c->string = json_loads(*at, JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &end);
    if (c->string == NULL) {
        return "a JSON string with its closing quote";
    }
    c->constant = (struct sink_value){SINK_VALUE_TEXT,
                                      bytes_str(json_string_value(c->string))};
    *at += end.position;
    return NULL;
}

static enum sink_value_type type_of_word(struct bytes word)
{
    if (bytes_equal_str(word, "null")) {
        return SINK_VALUE_MISSING;
    }
    if (bytes_equal_str(word, "true") || bytes_equal_str(word, "false")) {
        return SINK_VALUE_BOOLEAN;
    }
    return sink_number_length(word) == word.len ? SINK_VALUE_NUMBER
                                                : SINK_VALUE_TEXT;
}

static const char *parse_constant(struct condition *c, const char **at)
{
    if (**at == '"') {
        return parse_string(c, at);
    }
    struct bytes word = bytes_of(*at, strcspn(*at, " \t\r\n\"'=!<>&|,{}"));
    if (word.len == 0 || word.p[word.len] == '{') {
        return "a number, a word, a string in double quotes, true, false or "
               "null";
    }
    c->constant = (struct sink_value){type_of_word(word), word};
    /* Otherwise a mistyped number would silently be compared as text. */
    bool orders = c->accepts != EQUAL && (c->accepts & UNRELATED) == 0;
    if (orders && c->constant.type != SINK_VALUE_NUMBER) {
        return "a number, or a string in double quotes";
    }
    *at += word.len;
    return NULL;
}

static const char *parse_end(struct condition *c, const char **at)
{
    return **at == '\0' ? NULL
                        : "the end; give each comparison as an item of its "
                          "own, and put text in double quotes";
}

static int parse_condition(struct condition *c, const json_t *item,
                           size_t index, char *error)
{
    static const char *(*const steps[])(struct condition *, const char **) = {
        parse_subject, parse_operator, parse_constant, parse_end};
    char field[32];
    (void)snprintf(field, sizeof field, "where[%zu]", index);
    if (sink_field_check_text(field, item, false, error) != 0) {
        return -1;
    }
    c->source = mem_strdup(json_string_value(item));
    const char *at = c->source;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        at += strspn(at, " ");
        const char *expected = steps[i](c, &at);
        if (expected != NULL) {
            return sink_error(error, "%s is invalid at byte %zu: expected %s",
                              field, (size_t)(at - c->source) + 1, expected);
        }
    }
    return 0;
}

struct sink_where *sink_where_create(const json_t *list, char *error)
{
    size_t count = json_array_size(list);
    if (!json_is_array(list) || count > SINK_ITEMS_MAX) {
        (void)sink_error(error,
                         "where must be an array of at most %u comparisons, "
                         "such as [\"payload.c > 30\"]",
                         SINK_ITEMS_MAX);
        return NULL;
    }
    struct sink_where *where =
        mem_zalloc(1, sizeof *where + count * sizeof(struct condition));
    where->count = count;
    for (size_t i = 0; i < count; i++) {
        if (parse_condition(&where->conditions[i], json_array_get(list, i), i,
                            error) != 0) {
            sink_where_destroy(where);
            return NULL;
        }
    }
    return where;
}

void sink_where_destroy(struct sink_where *where)
{
    for (size_t i = 0; where != NULL && i < where->count; i++) {
        mem_free(where->conditions[i].source);
        json_decref(where->conditions[i].string);
    }
    mem_free(where);
}

/* ---- matching */

static unsigned relation_of(int order)
{
    return order < 0 ? LESS : order > 0 ? GREATER : EQUAL;
}

static int compare_text(struct bytes a, struct bytes b)
{
    size_t common = a.len < b.len ? a.len : b.len;
    int order = common > 0 ? memcmp(a.p, b.p, common) : 0;
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

/* The constant's type decides. Text can spell a number or a boolean, because
 * topic levels, properties and plain payloads have no other way. */
static unsigned relate(struct sink_value value, struct sink_value constant)
{
    struct bytes number;
    if (value.type == SINK_VALUE_MISSING ||
        constant.type == SINK_VALUE_MISSING) {
        return value.type == constant.type ? EQUAL : UNRELATED;
    }
    if (value.type != SINK_VALUE_TEXT && value.type != constant.type) {
        return UNRELATED;
    }
    if (constant.type != SINK_VALUE_NUMBER) {
        return relation_of(compare_text(value.text, constant.text));
    }
    return sink_number_read(value.text, &number)
               ? relation_of(sink_number_compare(number, constant.text))
               : UNRELATED;
}

/* Checks the conditions on payload fields, or the others. The others come
 * first, so a message that they exclude need not be JSON. */
static bool all_hold(const struct sink_where *where, struct sink_values *values,
                     bool on_fields)
{
    for (size_t i = 0; i < where->count; i++) {
        const struct condition *c = &where->conditions[i];
        if ((c->subject.part == SINK_PART_FIELD) == on_fields &&
            (relate(sink_values_get(values, &c->subject), c->constant) &
             c->accepts) == 0) {
            return false;
        }
    }
    return true;
}

enum sink_match sink_where_match(const struct sink_where *where,
                                 struct sink_values *values)
{
    if (!all_hold(where, values, false)) {
        return SINK_MISMATCH;
    }
    bool holds = all_hold(where, values, true);
    return values->failed ? SINK_MATCH_UNKNOWN
           : holds        ? SINK_MATCH
                          : SINK_MISMATCH;
}
