/* Converts password hashes of other brokers to record text (record.h), so that
 * imported users keep their passwords.
 *
 * The functions return NULL, or a static message that contains no secret. They
 * append nothing on failure. Owner: any thread. */
#ifndef PLUGINS_PASSWD_IMPORT_H
#define PLUGINS_PASSWD_IMPORT_H

#include "plugins/passwd/record.h"

/* EMQX's password_hash_algorithm, which a file of users does not include. A
 * NULL or 0 field has the default of EMQX 5's built-in database. */
struct record_emqx {
    /* plain, md5, sha, sha256 (default), sha512, pbkdf2 or bcrypt */
    const char *algorithm;
    const char *salt_position; /* prefix (default), suffix or disable */
    const char *mac_fun;       /* pbkdf2 only, required: a name in digest.h */
    uint32_t iterations;       /* pbkdf2 only, required */
};

const char *record_emqx_validate(const struct record_emqx *how);

/* `hash` and `salt` are the file's password_hash and salt fields. The hash is
 * hexadecimal, in either case, except for plain and bcrypt. A bcrypt hash is
 * recognized whatever the algorithm, unless that is plain. A plain password is
 * hashed with Argon2id, which takes tens of milliseconds. */
const char *record_add_emqx(struct buf *out, const struct record_emqx *how,
                            struct bytes hash, struct bytes salt);

/* A "password" in the data export of EMQX 4: an optional salt of 4 bytes, then
 * the hexadecimal digest of salt and password, usually all in Base64. The
 * length selects MD5, SHA-1, SHA-256 or SHA-512. */
const char *record_add_emqx4(struct buf *out, struct bytes password);

/* A client of Mosquitto's dynamic-security.json: its Base64 "password" and
 * "salt", and its "iterations". (The "encoded_password" of newer versions is
 * record text already.) */
const char *record_add_dynsec(struct buf *out, struct bytes hash,
                              struct bytes salt, uint32_t iterations);

#endif
