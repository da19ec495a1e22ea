/* bcrypt records ("$2b$10$" and 53 characters), verified by libcrypt. The
 * record's salt holds the text up to the end of the salt, and its hash the
 * remaining 31 characters. Owner: any thread. */
#ifndef PLUGINS_PASSWD_BCRYPT_H
#define PLUGINS_PASSWD_BCRYPT_H

#include "plugins/passwd/record.h"

#define BCRYPT_COST_MIN 4u
#define BCRYPT_COST_MAX 16u /* several seconds per login */

/* Does the text start with $2a$, $2b$ or $2y$? */
bool bcrypt_has_prefix(struct bytes text);
/* Returns NULL, or an error as record_parse() does. */
const char *bcrypt_parse(struct record *out, struct bytes text);
/* Writes r->hash_size bytes to compare with r->hash. As in every bcrypt, only
 * the first 72 bytes of the password count. A password with a zero byte matches
 * no record. Returns 0 or ERR_INVALID. */
int bcrypt_hash(const struct record *r, struct bytes password, uint8_t *out);

#endif
