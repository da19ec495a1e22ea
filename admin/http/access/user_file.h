/* Reads a list of MQTT users as EMQX 5 imports it: CSV with a header row, or a
 * JSON array of objects.
 *
 * The text may have a byte order mark, be UTF-16, and use any line ends. CSV
 * cells are separated by commas, semicolons or tabs and may be quoted (RFC
 * 4180); blank rows are skipped, and so is a title above the header row. Pure.
 */
#ifndef ADMIN_HTTP_ACCESS_USER_FILE_H
#define ADMIN_HTTP_ACCESS_USER_FILE_H

#include "admin/http/validate/validate.h"

#define USER_FILE_VALUES_MAX 2000000u /* JSON values */
/* The header row is looked for within both of these. */
#define USER_FILE_TITLE_LINES_MAX 100u
#define USER_FILE_TITLE_MAX       65536u /* bytes */

/* Exactly one of password, password_hash and password_record is not empty. The
 * strings are valid during the callback only. */
struct user_row {
    struct bytes user_id;
    struct bytes password;            /* plain text */
    struct bytes password_hash, salt; /* as EMQX stores them */
    struct bytes password_record;     /* see plugins/passwd/record.h */
    bool superuser;
};

/* Returns NULL to continue, or why the row is refused. */
typedef const char *user_row_fn(void *ctx, const struct user_row *row);

/* Calls `fn` for each user. On failure returns false with out->error naming the
 * line or entry; the message contains no password. Unknown columns are listed
 * in out->ignored, and a title sets out->skipped_lines. */
bool user_file_read(struct bytes content, user_row_fn *fn, void *ctx,
                    struct validation *out);

#endif
