#include "admin/json/reply.h"

#include "base/base64.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/utf8.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

json_t *json_bytes(struct bytes b)
{
    json_t *s = json_stringn(b.p == NULL ? "" : (const char *)b.p, b.len);
    if (s != NULL) {
        return s;
    }
    uint8_t *copy = mem_dup(b.p, b.len);
    for (size_t i = 0, n = 0; i < b.len; i += n) {
        n = utf8_character(copy + i, b.len - i);
        if (n == 0) {
            copy[i] = '?';
            n = 1;
        }
    }
    s = json_stringn((const char *)copy, b.len);
    mem_free(copy);
    return s;
}

json_t *json_uint(uint64_t n)
{
    return json_integer(n > INT64_MAX ? INT64_MAX : (json_int_t)n);
}

json_t *json_time(uint64_t unix_ms)
{
    char text[32];
    return unix_ms == 0 ? json_null()
                        : json_string(clock_rfc3339(unix_ms, text));
}

json_t *json_id(uint64_t id)
{
    char text[17];
    (void)snprintf(text, sizeof text, "%016llX", (unsigned long long)id);
    return json_string(text);
}

json_t *json_base64(struct bytes b)
{
    struct buf text = {0};
    base64_encode(&text, b, true);
    json_t *s = json_stringn_nocheck((const char *)text.data, text.len);
    buf_close(&text);
    return s;
}

void hex_encode(struct buf *out, struct bytes b)
{
    static const uint8_t digits[] = "0123456789abcdef";
    for (size_t i = 0; i < b.len; i++) {
        buf_add_u8(out, digits[b.p[i] >> 4]);
        buf_add_u8(out, digits[b.p[i] & 15]);
    }
}

struct bytes json_get_bytes(const json_t *object, const char *name)
{
    const json_t *s = json_object_get(object, name);
    if (!json_is_string(s)) {
        return (struct bytes){0};
    }
    return bytes_of(json_string_value(s), json_string_length(s));
}

bool json_are_texts(const json_t *object, const char *const *names,
                    size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const json_t *value = json_object_get(object, names[i]);
        if (value != NULL && !json_is_string(value)) {
            return false;
        }
    }
    return true;
}

int json_parse_time(const json_t *value, uint64_t now_ms, uint64_t *unix_ms,
                    char error[UNITS_ERROR_SIZE])
{
    if (json_is_integer(value)) {
        return units_time_from_number(json_integer_value(value), unix_ms,
                                      error);
    }
    return text_parse_time(
        bytes_of(json_string_value(value), json_string_length(value)), now_ms,
        unix_ms, error);
}

bool json_get_time(const json_t *body, const char *name, uint64_t *out)
{
    char error[UNITS_ERROR_SIZE];
    const json_t *value = json_object_get(body, name);
    if (value == NULL || units_is_infinite(json_get_bytes(body, name))) {
        return true;
    }
    return json_parse_time(value, clock_wall_ms(), out, error) == 0 && *out > 0;
}

size_t json_count(struct bytes text)
{
    size_t count = 1;
    bool in_string = false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.p[i];
        if (c == '"') {
            in_string = !in_string;
        } else if (in_string) {
            i += c == '\\' ? 1 : 0;
        } else {
            count += c == ',' || c == '[' || c == '{' ? 1 : 0;
        }
    }
    return count;
}

const char *json_error_cause(json_error_t *error)
{
    char *input = strstr(error->text, " near '");
    if (input != NULL) {
        *input = '\0';
    }
    return error->text;
}

json_t *json_error(const char *code, const char *message)
{
    json_t *o = json_object();
    json_object_set_new(o, "code", json_string(code));
    json_object_set_new(o, "message", json_bytes(bytes_str(message)));
    return o;
}

static bool page_number(const struct query *q, const char *name,
                        uint64_t *value)
{
    return !query_has(q, name) || text_number(query_get(q, name), value);
}

const char *page_parse(struct page *out, const struct query *q)
{
    out->page = 1;
    out->limit = PAGE_LIMIT_DEFAULT;
    if (!page_number(q, "page", &out->page) || out->page == 0 ||
        out->page > UINT32_MAX) {
        return "page must be an integer from 1 to 4294967295";
    }
    if (!page_number(q, "limit", &out->limit) || out->limit == 0 ||
        out->limit > PAGE_LIMIT_MAX) {
        return "limit must be an integer from 1 to 10000";
    }
    out->skip = (out->page - 1) * out->limit;
    return NULL;
}

json_t *page_meta(const struct page *p, uint64_t count, bool hasnext)
{
    json_t *meta = json_object();
    json_object_set_new(meta, "page", json_uint(p->page));
    json_object_set_new(meta, "limit", json_uint(p->limit));
    if (count != PAGE_COUNT_UNKNOWN) {
        json_object_set_new(meta, "count", json_uint(count));
    }
    json_object_set_new(meta, "hasnext", json_boolean(hasnext));
    return meta;
}

json_t *page_render(const struct page *p, json_t *rows, uint64_t count,
                    bool hasnext)
{
    json_t *o = json_object();
    json_object_set_new(o, "data", rows);
    json_object_set_new(o, "meta", page_meta(p, count, hasnext));
    return o;
}

int json_compare_field(const json_t *a, const json_t *b, const char *name)
{
    const char *left = json_string_value(json_object_get(a, name));
    const char *right = json_string_value(json_object_get(b, name));
    return strcmp(left != NULL ? left : "", right != NULL ? right : "");
}

struct stamped {
    const char *time;
    json_t *row;
    size_t position;
};

/* Times are written so that they sort as texts. Rows of the same time must have
 * the same order on every node, whichever it has asked first. */
static int later_first(const void *a, const void *b)
{
    const struct stamped *left = a;
    const struct stamped *right = b;
    int order = strcmp(right->time, left->time);
    if (order == 0) {
        order = json_compare_field(left->row, right->row, "node");
    }
    return order != 0 ? order
                      : (left->position > right->position) -
                            (left->position < right->position);
}

json_t *page_cut(const struct page *p, json_t *rows)
{
    size_t n = json_array_size(rows);
    json_t *shown = json_array();
    for (uint64_t i = p->skip; i < n && i < p->skip + p->limit; i++) {
        json_array_append(shown, json_array_get(rows, i));
    }
    json_decref(rows);
    return page_render(p, shown, n, n > p->skip + p->limit);
}

json_t *page_latest_first(const struct page *p, json_t *rows, const char *time)
{
    size_t n = json_array_size(rows);
    struct stamped *v = mem_alloc((n + 1) * sizeof *v);
    json_t *sorted = json_array();
    for (size_t i = 0; i < n; i++) {
        json_t *row = json_array_get(rows, i);
        const char *text = json_string_value(json_object_get(row, time));
        v[i] = (struct stamped){text == NULL ? "" : text, row, i};
    }
    qsort(v, n, sizeof *v, later_first);
    for (size_t i = 0; i < n; i++) {
        json_array_append(sorted, v[i].row);
    }
    mem_free(v);
    json_decref(rows);
    return page_cut(p, sorted);
}
