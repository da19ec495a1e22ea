/* SCRAM's messages: nobody comes in by chance, and who knows the keys does,
 * whatever form of first message was taken. The input is the client's first
 * message, and behind a line feed its final one. */
#include "base/base64.h"
#include "plugins/passwd/scram.h"

#include <assert.h>
#include <openssl/evp.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t client_key[SCRAM_KEY_SIZE];

/* Keys without a password: a client that knows ClientKey. */
static struct record make_record(void)
{
    struct record r = {.kind = RECORD_SCRAM,
                       .iterations = SCRAM_ITERATIONS_MIN,
                       .salt_size = 16,
                       .hash_size = SCRAM_KEY_SIZE};
    memset(client_key, 0x5A, sizeof client_key);
    memset(r.server_key, 0xA5, sizeof r.server_key);
    int done = EVP_Digest(client_key, sizeof client_key, r.hash, NULL,
                          EVP_sha256(), NULL);
    assert(done == 1);
    return r;
}

/* The final message of a client that knows. */
static void prove(const struct scram *s, const struct record *r,
                  struct buf *out)
{
    uint8_t proof[SCRAM_KEY_SIZE];
    struct buf auth = {0};
    buf_clear(out);
    buf_add_str(out, "c=");
    base64_encode(out, buf_bytes(&s->header), true);
    buf_add_str(out, ",r=");
    buf_add(out, s->nonce.data, s->nonce.len);
    buf_add(&auth, s->first_bare.data, s->first_bare.len);
    buf_add_u8(&auth, ',');
    buf_add(&auth, s->challenge.data, s->challenge.len);
    buf_add_u8(&auth, ',');
    buf_add(&auth, out->data, out->len);
    int rc =
        scram_hmac(proof, bytes_of(r->hash, SCRAM_KEY_SIZE), buf_bytes(&auth));
    assert(rc == 0);
    for (size_t i = 0; i < sizeof proof; i++) {
        proof[i] ^= client_key[i];
    }
    buf_add_str(out, ",p=");
    base64_encode(out, bytes_of(proof, sizeof proof), true);
    buf_close(&auth);
}

static void check_challenge(const struct scram *s, size_t client_nonce)
{
    assert(s->name.len > 0);
    assert(client_nonce > 0 && s->nonce.len > client_nonce);
    assert(s->challenge.len > 2 + s->nonce.len);
    assert(memcmp(s->challenge.data, "r=", 2) == 0);
    assert(memcmp(s->challenge.data + 2, s->nonce.data, s->nonce.len) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *feed = size == 0 ? NULL : memchr(data, '\n', size);
    size_t first = feed == NULL ? size : (size_t)(feed - data);
    struct bytes final =
        feed == NULL ? bytes_of(NULL, 0) : bytes_of(feed + 1, size - first - 1);
    uint8_t random[SCRAM_NONCE_SIZE] = {0};
    struct record r = make_record();
    struct scram s = {0};
    struct buf right = {0};
    if (scram_begin(&s, bytes_of(data, first)) == 0) {
        size_t client_nonce = s.nonce.len;
        scram_challenge(&s, &r, random);
        check_challenge(&s, client_nonce);
        prove(&s, &r, &right);
        if (!bytes_equal(final, buf_bytes(&right))) {
            /* Extensions may stand in it; but not without another proof. */
            assert(scram_finish(&s, &r, final) != 0);
        }
        assert(right.len > SCRAM_MESSAGE_MAX ||
               scram_finish(&s, &r, buf_bytes(&right)) == 0);
    }
    scram_close(&s);
    buf_close(&right);
    return 0;
}
