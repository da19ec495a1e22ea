/* SHA256_Init() is deprecated, but the EVP interface allocates a context for
 * each digest and takes several times as long for such short input. */
#define OPENSSL_API_COMPAT 10101

#include "broker/session/step.h"

#include <assert.h>
#include <openssl/sha.h>

/* The digest is stored and compared across nodes and versions, so its input
 * must never change. The lengths keep the three parts apart. */
static struct pair digest_of(struct delayed_owner user, struct bytes topic,
                             struct bytes key)
{
    uint8_t header[9] = {user.api};
    bytes_put_u32(header + 1, (uint32_t)user.name.len);
    bytes_put_u32(header + 5, (uint32_t)topic.len);
    uint8_t hash[SHA256_DIGEST_LENGTH];
    SHA256_CTX sha;
    SHA256_Init(&sha);
    SHA256_Update(&sha, header, sizeof header);
    SHA256_Update(&sha, user.name.p, user.name.len);
    SHA256_Update(&sha, topic.p, topic.len);
    SHA256_Update(&sha, key.p, key.len);
    SHA256_Final(hash, &sha);
    struct reader r = reader_of(bytes_of(hash, sizeof hash));
    struct pair digest;
    digest.high = reader_u64(&r);
    digest.low = reader_u64(&r);
    digest.high += digest.high == 0;
    return digest;
}

void step_describe(struct command *c, const struct step *step,
                   struct delayed_owner user)
{
    assert(c->type == COMMAND_PUBLISH && !step_is_empty(step));
    c->type = COMMAND_STEP;
    c->publish.step = (struct command_step){.job = step->job,
                                            .cancel = step->cancel,
                                            .owner = user.name,
                                            .api = user.api};
    if (step->key.len > 0) {
        c->publish.step.digest =
            digest_of(user, c->publish.message.topic, step->key);
    }
}
