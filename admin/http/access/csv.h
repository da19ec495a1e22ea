/* A reader for CSV (RFC 4180) as spreadsheets write it.
 *
 * The separator is a comma, a semicolon or a tab: the one that a leading
 * "sep=" line names, or else the first one in the text. Spaces around cells are
 * removed, and rows without content are skipped. Pure. */
#ifndef ADMIN_HTTP_ACCESS_CSV_H
#define ADMIN_HTTP_ACCESS_CSV_H

#include "base/bytes.h"

#define CSV_CELLS_MAX 64u

struct csv {
    /* The current row, valid until the next call. */
    struct bytes cells[CSV_CELLS_MAX];
    size_t count;
    size_t line;       /* on which it starts, counted from 1 */
    const char *error; /* NULL, or why reading stopped */

    struct reader in;
    uint8_t separator;
    bool separator_is_named; /* by a "sep=" line */
    size_t next_line;
    struct buf storage;
};

/* `text` has "\n" line ends and must outlive the reader. */
void csv_init(struct csv *csv, struct bytes text);
void csv_close(struct csv *csv);

/* Skips lines without parsing them. They do not decide the separator. */
void csv_skip_lines(struct csv *csv, size_t count);

/* Reads a row. Returns false at the end of the text and after an error. */
bool csv_next(struct csv *csv);

#endif
