/* The users of a password file. Immutable once in use. Owner: any thread. */
#ifndef PLUGINS_PASSWD_USERS_H
#define PLUGINS_PASSWD_USERS_H

#include "plugins/kit/lines.h"
#include "plugins/passwd/record.h"

struct users;

/* Skips invalid lines: see lines_read_entries(). The last line of a user wins.
 */
int users_create(struct users **out, struct lines *lines, char *error,
                 size_t error_size);
void users_destroy(struct users *u); /* accepts NULL */
/* Has it no user, and has no reload left the clients of earlier ones? */
bool users_are_none(const struct users *u);
bool users_have_scram(const struct users *u);

/* NULL: no such user. */
const struct record *users_find(const struct users *u, struct bytes name);

/* A text that changes when the user's connections must end, and is valid until
 * users_destroy(). NULL: no such user. */
const char *users_stamp(const struct users *u, struct bytes name);

/* Why a reloaded file ends fewer connections than its contents suggest. */
enum users_doubt {
    USERS_TRUSTED,
    USERS_EMPTY,    /* it ends none */
    USERS_INVALID,  /* it has an invalid line, and ends none */
    USERS_REHASHED, /* most hashes differ; it ends those of removed users */
};
/* Call it before `u` is in use, with the users that it replaces. */
enum users_doubt users_succeed(struct users *u, const struct users *previous);
/* Must a connection end that was admitted with this stamp? */
bool users_revoke(const struct users *u, struct bytes name, struct bytes stamp);

/* What to check a user's password against who does not exist, so that the
 * answer takes as long as another's: some user's record, always the same one
 * for a name. With `scram` one of a SCRAM user, with another salt. False when
 * there is no user at all, or none with SCRAM. */
bool users_stand_in(const struct users *u, struct bytes name, bool scram,
                    struct record *out);

#endif
