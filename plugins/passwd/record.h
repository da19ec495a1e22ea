/* What a password file holds of a user's password:
 *
 *     $6$salt$hash                      SHA-512 of password and salt
 *     $7$iterations$salt$hash           PBKDF2 with HMAC-SHA-512
 *     $argon2id$v=19$m=M,t=T,p=P$salt$hash
 *     $scram-sha-256$iterations$salt$StoredKey$ServerKey   RFC 5803's values
 *     $salted$DIGEST$prefix|suffix$salt$hash   one round; the salt may be empty
 *     $pbkdf2$DIGEST$iterations$salt$hash
 *     $2a$, $2b$, $2y$                  bcrypt, in its standard form
 *     PBKDF2$DIGEST$iterations$salt$hash       mosquitto-go-auth's
 *
 * Base64 all; without padding in $argon2id$. The first three are Mosquitto's.
 * The last four hold hashes imported from other brokers (import.h); DIGEST is
 * md5, ripemd160, sha (SHA-1), sha224, sha256, sha384 or sha512.
 * Pure. Limits: RECORD_…_MAX, so that a file can make nobody wait for minutes
 * or take all memory. */
#ifndef PLUGINS_PASSWD_RECORD_H
#define PLUGINS_PASSWD_RECORD_H

#include "base/bytes.h"

#define RECORD_SALT_MAX       64u
#define RECORD_HASH_MIN       16u
#define RECORD_HASH_MAX       64u
#define RECORD_ITERATIONS_MAX 10000000u
#define RECORD_MEMORY_MAX     (256u << 10) /* KiB */
#define RECORD_PASSES_MAX     16u
#define RECORD_LANES_MAX      16u

#define RECORD_GO_AUTH_PREFIX "PBKDF2$"

#define SCRAM_KEY_SIZE       32u
#define SCRAM_ITERATIONS_MIN 4096u

enum record_kind {
    RECORD_SHA512,
    RECORD_PBKDF2,
    RECORD_ARGON2ID,
    RECORD_SCRAM,
    RECORD_SALTED,
    RECORD_PBKDF2_DIGEST,
    RECORD_BCRYPT,
    RECORD_PBKDF2_GO_AUTH,
};

struct record {
    uint8_t kind; /* enum record_kind */
    uint8_t salt_size, hash_size;
    uint8_t digest;      /* digest.h; of $salted$ and $pbkdf2$ */
    bool salt_first;     /* of $salted$ */
    uint32_t iterations; /* passes of Argon2, cost of bcrypt */
    uint32_t memory_kib, lanes;
    uint8_t salt[RECORD_SALT_MAX];
    uint8_t hash[RECORD_HASH_MAX]; /* StoredKey */
    uint8_t server_key[SCRAM_KEY_SIZE];
};

/* NULL, or what is wrong: a sentence's end that begins with a verb. */
const char *record_parse(struct record *out, struct bytes text);

/* Is it the password? Takes the same time for any. 0, or an ERR_* when it
 * cannot be told (no memory). */
int record_verify(const struct record *r, struct bytes password, bool *same);
/* Does that take longer than a packet (milliseconds)? */
bool record_is_slow(const struct record *r);

/* Appends a new record's text, with fresh salt. 0 or an ERR_*. */
int record_add_argon2id(struct buf *out, struct bytes password);
int record_add_scram(struct buf *out, struct bytes password);

/* RFC 5802's SaltedPassword, and HMAC-SHA-256; 0 or an ERR_*. */
int scram_salt_password(uint8_t *out, struct bytes password, struct bytes salt,
                        uint32_t iterations);
int scram_hmac(uint8_t *out, struct bytes key, struct bytes text);

#endif
