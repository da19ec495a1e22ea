#include "admin/avocetctl/table.h"

#include "base/bytes.h"

#include <assert.h>

#define CELL_MAX 60u /* characters, but in the last column */

/* Appends the value as text. */
static void add_cell(struct buf *out, const json_t *value)
{
    switch (value == NULL ? JSON_NULL : json_typeof(value)) {
    case JSON_STRING:
        buf_add(out, json_string_value(value), json_string_length(value));
        return;
    case JSON_INTEGER:
        buf_printf(out, "%lld", (long long)json_integer_value(value));
        return;
    case JSON_REAL:
        buf_printf(out, "%.2f", json_real_value(value));
        return;
    case JSON_TRUE:
        buf_add_str(out, "yes");
        return;
    case JSON_FALSE:
        buf_add_str(out, "no");
        return;
    case JSON_NULL:
        buf_add_str(out, "-");
        return;
    case JSON_OBJECT:
    case JSON_ARRAY: {
        char *text = json_dumps(value, JSON_COMPACT);
        buf_add_str(out, text);
        free(text);
        return;
    }
    }
}

static bool is_continuation(uint8_t c)
{
    return (c & 0xC0) == 0x80;
}

/* A client chooses its names, and the terminal would do what U+009B begins. */
static bool is_control(const struct buf *cell, size_t at)
{
    uint8_t c = cell->data[at];
    return c < 0x20 || c == 0x7F ||
           (c == 0xC2 && at + 1 < cell->len && cell->data[at + 1] < 0xA0);
}

/* Prints at most `width` characters, filled up with spaces unless `last`. */
static void print_cell(FILE *out, const struct buf *cell, size_t width,
                       bool last)
{
    size_t shown = 0;
    for (size_t i = 0; i < cell->len; i++) {
        uint8_t c = cell->data[i];
        if (!is_continuation(c) && shown++ == width) {
            break;
        }
        bool control = is_control(cell, i);
        (void)fputc(control ? '?' : c, out);
        i += control && c == 0xC2; /* and its second byte */
    }
    for (; shown < width && !last; shown++) {
        (void)fputc(' ', out);
    }
    (void)fputs(last ? "\n" : "  ", out);
}

static size_t characters(const struct buf *cell)
{
    size_t n = 0;
    for (size_t i = 0; i < cell->len; i++) {
        n += !is_continuation(cell->data[i]);
    }
    return n < CELL_MAX ? n : CELL_MAX;
}

static void widen(size_t *width, const struct buf *cell)
{
    size_t n = characters(cell);
    *width = n > *width ? n : *width;
}

void table_print(FILE *out, const json_t *rows, const struct column *columns,
                 size_t count)
{
    size_t widths[TABLE_COLUMNS_MAX] = {0};
    struct buf cell = {0};
    assert(count <= TABLE_COLUMNS_MAX);
    /* Line 0 is the head. */
    size_t lines = json_array_size(rows) + 1;
    for (int pass = 0; pass < 2; pass++) {
        for (size_t line = 0; line < lines; line++) {
            for (size_t c = 0; c < count; c++) {
                buf_clear(&cell);
                if (line == 0) {
                    buf_add_str(&cell, columns[c].title);
                } else {
                    add_cell(&cell,
                             json_object_get(json_array_get(rows, line - 1),
                                             columns[c].name));
                }
                if (pass == 0) {
                    widen(&widths[c], &cell);
                } else {
                    bool last = c + 1 == count;
                    print_cell(out, &cell, last ? SIZE_MAX : widths[c], last);
                }
            }
        }
    }
    buf_close(&cell);
}

void table_print_object(FILE *out, const json_t *object)
{
    size_t width = 0;
    const char *name;
    json_t *value;
    struct buf cell = {0};
    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        width = strlen(name) > width ? strlen(name) : width;
    }
    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        buf_clear(&cell);
        add_cell(&cell, value);
        (void)fprintf(out, "%-*s  ", (int)width, name);
        print_cell(out, &cell, SIZE_MAX, true);
    }
    buf_close(&cell);
}
