#include "plugins/passwd/digest.h"

#include <assert.h>
#include <openssl/evp.h>
#include <strings.h>

static const struct {
    const char *name;
    const EVP_MD *(*method)(void);
} digests[] = {
    {"md5", EVP_md5},       {"ripemd160", EVP_ripemd160},
    {"sha", EVP_sha1},      {"sha1", EVP_sha1},
    {"sha224", EVP_sha224}, {"sha256", EVP_sha256},
    {"sha384", EVP_sha384}, {"sha512", EVP_sha512},
};

#define DIGEST_COUNT (sizeof digests / sizeof digests[0])

bool digest_find(struct bytes name, uint8_t *digest)
{
    for (size_t i = 0; i < DIGEST_COUNT; i++) {
        if (name.len == strlen(digests[i].name) &&
            strncasecmp((const char *)name.p, digests[i].name, name.len) == 0) {
            *digest = (uint8_t)i;
            return true;
        }
    }
    return false;
}

const char *digest_name(uint8_t digest)
{
    assert(digest < DIGEST_COUNT);
    return digests[digest].name;
}

const EVP_MD *digest_method(uint8_t digest)
{
    assert(digest < DIGEST_COUNT);
    return digests[digest].method();
}

size_t digest_size(uint8_t digest)
{
    return (size_t)EVP_MD_get_size(digest_method(digest));
}
