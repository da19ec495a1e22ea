/* Reads the result columns that EMQX defines. Columns are found by name, and
 * others are ignored. Errors have ERROR_LINE_SIZE bytes and quote no hash or
 * salt. Owner: any thread. */
#ifndef PLUGINS_POSTGRESQL_ROWS_H
#define PLUGINS_POSTGRESQL_ROWS_H

#include "plugins/kit/rights.h"
#include "plugins/passwd/import.h"

#include <libpq-fe.h>

struct login_format {
    struct record_emqx emqx;
    /* The salt in a PBKDF2$ hash is used as it is written, not decoded. */
    bool literal_salt;
};

struct login_row {
    struct record record; /* wipe it after use */
    bool superuser;
};

enum login_row_status {
    LOGIN_ROW_OK,
    LOGIN_ROW_UNUSABLE,  /* no password can match this user's hash */
    LOGIN_ROW_NO_COLUMN, /* the query is wrong */
};

/* Reads password_hash (or password), salt and is_superuser from the first row.
 * `format->emqx` has passed record_emqx_validate(). */
enum login_row_status login_row_read(struct login_row *out,
                                     const PGresult *rows,
                                     const struct login_format *format,
                                     char *error);

/* Writes the rules of all rows to the empty buffer `out`, for rule_set_judge().
 * `rows` may be NULL. A malformed row ends the list, and so does the last row
 * if the list is `incomplete`. A rule that is missing may have been a deny
 * rule, so the set then denies everything that the earlier rules do not decide.
 * Returns 0, or -1 with an error that names the malformed row. */
int rule_set_read(struct buf *out, const PGresult *rows, bool incomplete,
                  char *error);

/* Returns an enum avocet_answer. Unless that is a refusal, `bypassed` is filled
 * as by rights_find_bypassed(). For DELIVERY_RULES_ACTION it gets those rules
 * instead. */
int rule_set_judge(struct bytes set, const struct avocet_act *act,
                   const struct rights_names *names, struct buf *bypassed);

#endif
