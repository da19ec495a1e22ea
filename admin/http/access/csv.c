#include "admin/http/access/csv.h"

#include "admin/http/core/wipe.h"

#include <assert.h>

static bool is_separator(uint8_t c)
{
    return c == ',' || c == ';' || c == '\t';
}

static void detect_separator(struct csv *csv)
{
    for (size_t i = 0; i < reader_left(&csv->in); i++) {
        if (is_separator(csv->in.p[i])) {
            csv->separator = csv->in.p[i];
            return;
        }
    }
}

void csv_init(struct csv *csv, struct bytes text)
{
    static const size_t hint = sizeof "sep=;\n" - 1;
    *csv =
        (struct csv){.in = reader_of(text), .separator = ',', .next_line = 1};
    detect_separator(csv);
    if (text.len >= hint && memcmp(text.p, "sep=", 4) == 0 &&
        is_separator(text.p[4]) && text.p[5] == '\n') {
        (void)reader_bytes(&csv->in, hint);
        csv->next_line++;
        csv->separator_is_named = true;
    }
}

void csv_skip_lines(struct csv *csv, size_t count)
{
    size_t line = csv->next_line + count;
    while (csv->next_line < line && reader_left(&csv->in) > 0) {
        csv->next_line += reader_u8(&csv->in) == '\n';
    }
    if (!csv->separator_is_named) {
        detect_separator(csv);
    }
}

void csv_close(struct csv *csv)
{
    buf_wipe(&csv->storage);
}

static bool skip(struct csv *csv, uint8_t c)
{
    if (reader_left(&csv->in) == 0 || *csv->in.p != c) {
        return false;
    }
    (void)reader_u8(&csv->in);
    return true;
}

static bool is_padding(const struct csv *csv, uint8_t c)
{
    return c == ' ' || (c == '\t' && csv->separator != '\t');
}

static void skip_padding(struct csv *csv)
{
    while (reader_left(&csv->in) > 0 && is_padding(csv, *csv->in.p)) {
        (void)reader_u8(&csv->in);
    }
}

static bool at_cell_end(const struct csv *csv)
{
    return reader_left(&csv->in) == 0 || *csv->in.p == '\n' ||
           *csv->in.p == csv->separator;
}

static void read_quoted(struct csv *csv)
{
    while (reader_left(&csv->in) > 0) {
        uint8_t c = reader_u8(&csv->in);
        if (c == '"' && !skip(csv, '"')) {
            skip_padding(csv);
            if (!at_cell_end(csv)) {
                csv->error = "text follows a closing quote; write a quote "
                             "inside a quoted cell as \"\"";
            }
            return;
        }
        csv->next_line += c == '\n';
        buf_add_u8(&csv->storage, c);
    }
    csv->error = "a quoted cell is not closed";
}

static void read_cell(struct csv *csv)
{
    struct buf *text = &csv->storage;
    size_t start = text->len;
    skip_padding(csv);
    if (skip(csv, '"')) {
        read_quoted(csv);
        return;
    }
    while (!at_cell_end(csv)) {
        buf_add_u8(text, reader_u8(&csv->in));
    }
    while (text->len > start && is_padding(csv, text->data[text->len - 1])) {
        text->len--;
    }
}

static void read_row(struct csv *csv)
{
    size_t ends[CSV_CELLS_MAX] = {0};
    buf_clear(&csv->storage);
    (void)buf_reserve(&csv->storage, 1);
    csv->line = csv->next_line++;
    csv->count = 0;
    do {
        size_t start = csv->storage.len;
        read_cell(csv);
        if (csv->count < CSV_CELLS_MAX) {
            ends[csv->count++] = csv->storage.len;
        } else if (csv->storage.len > start) {
            csv->error = "the row has more than 64 cells";
        }
    } while (csv->error == NULL && skip(csv, csv->separator));
    assert(csv->error != NULL || at_cell_end(csv));
    (void)skip(csv, '\n');
    for (size_t i = 0, start = 0; i < csv->count; start = ends[i++]) {
        csv->cells[i] = bytes_of(csv->storage.data + start, ends[i] - start);
    }
}

bool csv_next(struct csv *csv)
{
    while (csv->error == NULL && reader_left(&csv->in) > 0) {
        read_row(csv);
        if (csv->error == NULL && csv->storage.len > 0) {
            return true;
        }
    }
    return false;
}
