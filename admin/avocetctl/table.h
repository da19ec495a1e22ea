/* JSON as people read it: tables and lists of names and values. Control
 * characters, which clients may put into ids and topics, are shown as '?'. */
#ifndef ADMIN_AVOCETCTL_TABLE_H
#define ADMIN_AVOCETCTL_TABLE_H

#include <jansson.h>
#include <stdio.h>

#define TABLE_COLUMNS_MAX 12u

struct column {
    const char *title;
    const char *name; /* of the member */
};

/* One line per row of the array, with a head line. */
void table_print(FILE *out, const json_t *rows, const struct column *columns,
                 size_t count);
/* One line per member. */
void table_print_object(FILE *out, const json_t *object);

#endif
