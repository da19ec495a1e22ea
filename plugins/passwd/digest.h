/* The message digests of imported password hashes, under EMQX's names. Pure. */
#ifndef PLUGINS_PASSWD_DIGEST_H
#define PLUGINS_PASSWD_DIGEST_H

#include "base/bytes.h"

#include <openssl/types.h>

#define DIGEST_NAMES "md5, ripemd160, sha, sha224, sha256, sha384 or sha512"

/* Looks a digest up by name, in any letter case; "sha1" means "sha". */
bool digest_find(struct bytes name, uint8_t *digest);
const char *digest_name(uint8_t digest);
const EVP_MD *digest_method(uint8_t digest);
size_t digest_size(uint8_t digest); /* bytes */

#endif
