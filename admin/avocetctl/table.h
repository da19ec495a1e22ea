/* Prints JSON as aligned tables and name/value lists. Values are rendered and
 * escaped by format.h. */
#ifndef ADMIN_AVOCETCTL_TABLE_H
#define ADMIN_AVOCETCTL_TABLE_H

#include <jansson.h>
#include <stdio.h>

#define TABLE_COLUMNS_MAX 12u
#define TABLE_CELL_MAX    60u /* terminal columns */

struct column {
    const char *title;
    const char *name; /* of the member, or "outer.inner" */
};

/* Prints a header and one line per row. A value wider than TABLE_CELL_MAX is
 * truncated and ends with an ellipsis. The last column is only truncated if it
 * holds a payload. */
void table_print(FILE *out, const json_t *rows, const struct column *columns,
                 size_t count);
/* The same, and calls `print_note`, unless it is NULL, after each row. */
void table_print_with_notes(FILE *out, const json_t *rows,
                            const struct column *columns, size_t count,
                            void (*print_note)(const json_t *row));
/* Prints one line per member, never truncated. Members of nested objects get
 * their own lines, named "outer.inner". */
void table_print_object(FILE *out, const json_t *object);

#endif
