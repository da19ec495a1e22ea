/* Checks the pages and the row checksums of a state environment, in slices.
 * Damage and read errors end no process. Any thread. */
#ifndef STORAGE_VERIFY_H
#define STORAGE_VERIFY_H

#include "storage/table.h"

/* Where a pass goes on. Zero at its start. */
struct verify_cursor {
    uint8_t table;
    uint64_t key;
};

/* Checks rows until *bytes have been read, and sets *bytes to the real amount.
 * Returns 1 if rows are left, 0 at the end of the pass, ERR_CORRUPT, or an
 * error of tables_view_open(). */
int tables_verify(struct tables *t, struct verify_cursor *at, uint64_t *bytes);
/* Checks all tables outside [first, end) at once, and reads ahead for a start
 * with an empty page cache. Nothing may write meanwhile. 0, or an error as
 * above. */
int tables_verify_except(struct tables *t, uint8_t first, uint8_t end);

#endif
