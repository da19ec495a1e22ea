/* Keys that verify JSON Web Tokens, read from files or from a JWK Set
 * (RFC 7517). A key verifies only the algorithms that it is meant for
 * (RFC 8725 §3.1), and "none" is not an algorithm.
 *
 * A zeroed set is empty. Once it is filled, any thread may read it. */
#ifndef PLUGINS_JWT_KEYS_H
#define PLUGINS_JWT_KEYS_H

#include "base/bytes.h"

#include <jansson.h>
#include <openssl/types.h>

#define KEYS_MAX          256u   /* of one set */
#define KEYS_FILE_MAX     16384u /* bytes */
#define KEYS_RSA_BITS_MIN 2048   /* RFC 7518 §3.3 */

struct key {
    json_t *jwk;           /* only the key material, as libjose reads it */
    EVP_PKEY *short_rsa;   /* instead of jwk: too short for libjose */
    char *id;              /* "kid"; NULL: none */
    unsigned algorithms;   /* bits of keys_algorithm() */
    size_t signature_size; /* bytes */
};

struct keys {
    struct key *v;
    size_t count, cap;
};

/* Returns the bit of a supported "alg" value, or 0. */
unsigned keys_algorithm(struct bytes name);
/* Does the algorithm use a public key rather than a shared secret? */
bool keys_algorithm_is_public(unsigned algorithm);
/* The hash function of a supported algorithm. */
const EVP_MD *keys_algorithm_digest(unsigned algorithm);

/* Adds the key of a line "ALGORITHM FILE". The file holds a shared secret, or a
 * public key or certificate in PEM. An RSA key below KEYS_RSA_BITS_MIN is
 * accepted for RS algorithms. Returns 0, or -1 with a message. */
int keys_add_file(struct keys *keys, const char *line, char *error,
                  size_t error_size);

enum keys_result {
    KEYS_OK,       /* at least one key is usable; others are skipped */
    KEYS_INVALID,  /* not a JWK Set, or an empty one */
    KEYS_UNUSABLE, /* it has keys, but none that can verify a token */
};
/* Fills the empty set `keys` with the RSA and EC signature keys of a JWK Set.
 * `error` is set unless the result is KEYS_OK. */
enum keys_result keys_parse_set(struct keys *keys, struct bytes json,
                                char *error, size_t error_size);

void keys_close(struct keys *keys); /* leaves an empty set */

#endif
