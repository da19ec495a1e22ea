/* SHA256_Init() is deprecated, but the EVP interface allocates a context for
 * each digest and takes several times as long for such short input. */
#define OPENSSL_API_COMPAT 10101

#include "broker/state/ground/digest.h"

#include <openssl/sha.h>

struct pair digest_of(struct delayed_owner owner, struct bytes scope,
                      struct bytes text)
{
    /* The lengths keep the three parts apart. */
    uint8_t header[9] = {owner.api};
    bytes_put_u32(header + 1, (uint32_t)owner.name.len);
    bytes_put_u32(header + 5, (uint32_t)scope.len);
    uint8_t hash[SHA256_DIGEST_LENGTH];
    SHA256_CTX sha;
    SHA256_Init(&sha);
    SHA256_Update(&sha, header, sizeof header);
    SHA256_Update(&sha, owner.name.p, owner.name.len);
    SHA256_Update(&sha, scope.p, scope.len);
    SHA256_Update(&sha, text.p, text.len);
    SHA256_Final(hash, &sha);
    struct reader r = reader_of(bytes_of(hash, sizeof hash));
    struct pair digest;
    digest.high = reader_u64(&r);
    digest.low = reader_u64(&r);
    digest.high += digest.high == 0;
    return digest;
}
