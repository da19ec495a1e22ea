#include "plugins/passwd/scram.h"

#include "base/base64.h"
#include "base/error.h"

#include <criterion/criterion.h>
#include <openssl/evp.h>

#define RECORD                                                                 \
    "$scram-sha-256$4096$W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7Bke"    \
    "ZkBFzpcXkuLmtbsT4qY=$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
#define CLIENT_NONCE "rOprNGfwEbeRWgbNEkqO"
#define SERVER_NONCE "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"

static struct scram s;
static struct record record;

static void setup(void)
{
    s = (struct scram){0};
    cr_assert_null(record_parse(&record, bytes_str(RECORD)));
}

static void teardown(void)
{
    scram_close(&s);
}

TestSuite(scram, .init = setup, .fini = teardown, .timeout = 60);

static bool is(const struct buf *b, const char *text)
{
    return bytes_equal_str(buf_bytes(b), text);
}

/* RFC 7677 §3. The server's nonce of the RFC is not Base64 of ours, so the
 * challenge is put down as it is there. */
Test(scram, the_exchange_of_the_rfc)
{
    static const char challenge[] =
        "r=" CLIENT_NONCE SERVER_NONCE ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    cr_assert_eq(scram_begin(&s, bytes_str("n,,n=user,r=" CLIENT_NONCE)), 0);
    cr_assert(is(&s.name, "user"));
    buf_add_str(&s.nonce, SERVER_NONCE);
    buf_add_str(&s.challenge, challenge);
    cr_assert_eq(
        scram_finish(
            &s, &record,
            bytes_str("c=biws,r=" CLIENT_NONCE SERVER_NONCE
                      ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")),
        0);
    cr_assert(is(&s.proof, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
}

Test(scram, a_wrong_proof_is_refused)
{
    cr_assert_eq(scram_begin(&s, bytes_str("n,,n=user,r=" CLIENT_NONCE)), 0);
    buf_add_str(&s.nonce, SERVER_NONCE);
    buf_add_str(&s.challenge, "r=" CLIENT_NONCE SERVER_NONCE
                              ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
    cr_assert_eq(
        scram_finish(
            &s, &record,
            bytes_str("c=biws,r=" CLIENT_NONCE SERVER_NONCE
                      ",p=eHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")),
        ERR_DENIED);
    cr_assert_eq(s.proof.len, 0);
}

Test(scram, the_challenge_has_both_nonces_salt_and_iterations)
{
    uint8_t random[SCRAM_NONCE_SIZE];
    memset(random, 0, sizeof random);
    cr_assert_eq(scram_begin(&s, bytes_str("n,,n=u,r=abc")), 0);
    scram_challenge(&s, &record, random);
    cr_assert(is(&s.challenge, "r=abcAAAAAAAAAAAAAAAAAAAAAAAA,s="
                               "W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"));
    cr_assert(is(&s.nonce, "abcAAAAAAAAAAAAAAAAAAAAAAAA"));
}

/* A client, for the messages that are not the RFC's. */
static void answer(struct buf *out, const char *password, const char *binding,
                   const char *more)
{
    uint8_t salted[SCRAM_KEY_SIZE];
    uint8_t key[SCRAM_KEY_SIZE];
    uint8_t stored[SCRAM_KEY_SIZE];
    uint8_t signature[SCRAM_KEY_SIZE];
    struct buf without = {0};
    struct buf auth = {0};
    buf_printf(&without, "c=%s,r=%.*s%s", binding, (int)s.nonce.len,
               (const char *)s.nonce.data, more);
    buf_printf(&auth, "%.*s,%.*s,%.*s", (int)s.first_bare.len,
               (const char *)s.first_bare.data, (int)s.challenge.len,
               (const char *)s.challenge.data, (int)without.len,
               (const char *)without.data);
    cr_assert_eq(scram_salt_password(salted, bytes_str(password),
                                     bytes_of(record.salt, record.salt_size),
                                     record.iterations),
                 0);
    cr_assert_eq(scram_hmac(key, bytes_of(salted, 32), bytes_str("Client Key")),
                 0);
    cr_assert_eq(EVP_Digest(key, sizeof key, stored, NULL, EVP_sha256(), NULL),
                 1);
    cr_assert_eq(scram_hmac(signature, bytes_of(stored, 32), buf_bytes(&auth)),
                 0);
    for (size_t i = 0; i < sizeof key; i++) {
        key[i] ^= signature[i];
    }
    buf_clear(out);
    buf_add(out, without.data, without.len);
    buf_add_str(out, ",p=");
    base64_encode(out, bytes_of(key, sizeof key), true);
    buf_close(&without);
    buf_close(&auth);
}

static int exchange(const char *first, const char *password,
                    const char *binding, const char *more)
{
    uint8_t random[SCRAM_NONCE_SIZE] = {1, 2, 3};
    struct buf final = {0};
    scram_close(&s);
    s = (struct scram){0};
    int rc = scram_begin(&s, bytes_str(first));
    if (rc == 0) {
        scram_challenge(&s, &record, random);
        answer(&final, password, binding, more);
        rc = scram_finish(&s, &record, buf_bytes(&final));
    }
    buf_close(&final);
    return rc;
}

Test(scram, forms_of_the_first_message)
{
    cr_assert_eq(exchange("n,,n=u,r=x", "pencil", "biws", ""), 0);
    cr_assert_eq(exchange("y,,n=u,r=x", "pencil", "eSws", ""), 0);
    cr_assert_eq(exchange("n,a=u,n=u,r=x", "pencil", "bixhPXUs", ""), 0);
    cr_assert_eq(exchange("n,,n=u,r=x,ext=1", "pencil", "biws", ""), 0);
    cr_assert_eq(exchange("n,,n=u,r=x", "pencil", "biws", ",ext=1,z=2"), 0);
    cr_assert_eq(exchange("n,,n=u,r=x", "pencils", "biws", ""), ERR_DENIED);
    cr_assert_eq(exchange("n,,n=u,r=x", "", "biws", ""), ERR_DENIED);
}

Test(scram, channel_binding_and_acting_for_others_are_refused)
{
    cr_assert_eq(exchange("p=tls-unique,,n=u,r=x", "pencil", "biws", ""),
                 ERR_DENIED);
    cr_assert_eq(exchange("n,a=admin,n=u,r=x", "pencil", "biws", ""),
                 ERR_DENIED);
    cr_assert_eq(exchange("n,a==3,n=u,r=x", "pencil", "biws", ""), ERR_DENIED);
    /* the header was changed on the way */
    cr_assert_eq(exchange("n,,n=u,r=x", "pencil", "eSws", ""), ERR_DENIED);
}

Test(scram, a_name_is_decoded)
{
    cr_assert_eq(scram_begin(&s, bytes_str("n,,n=a=2Cb=3Dc,r=x")), 0);
    cr_assert(is(&s.name, "a,b=c"));
}

Test(scram, what_is_not_a_first_message_is_refused)
{
    static const char *const wrong[] = {
        "",
        "n",
        "n,",
        "n,,",
        ",,n=u,r=x",
        "N,,n=u,r=x",
        "n,,n=u",
        "n,,n=u,",
        "n,,n=,r=x",
        "n,,n=u,r=",
        "n,,r=x,n=u",
        "n,,m=1,n=u,r=x",
        "n,,n=a=2c,r=x",
        "n,,n=a=,r=x",
        "n,,n=a=2,r=x",
        "n,x=1,n=u,r=x",
        "n,,n=u,r=a\x7f",
        "n,,n=u,r=a b",
        "n=u,r=x",
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct scram t = {0};
        cr_expect_eq(scram_begin(&t, bytes_str(wrong[i])), ERR_SYNTAX, "%s",
                     wrong[i]);
        scram_close(&t);
    }
    static char large[SCRAM_MESSAGE_MAX + 2];
    memset(large, 'a', sizeof large - 1);
    memcpy(large, "n,,n=u,r=", 9);
    cr_assert_eq(scram_begin(&s, bytes_str(large)), ERR_SYNTAX);
}

Test(scram, what_is_not_a_final_message_is_refused)
{
    static const struct {
        const char *text;
        int rc;
    } wrong[] = {
        {"", ERR_SYNTAX},
        {"c=biws", ERR_SYNTAX},
        {"c=biws,r=xAQIDAAAAAAAAAAAAAAAAAAAA", ERR_SYNTAX},
        {"c=biws,r=xAQIDAAAAAAAAAAAAAAAAAAAA,", ERR_SYNTAX},
        {"c=biws,r=xAQIDAAAAAAAAAAAAAAAAAAAA,p=", ERR_SYNTAX},
        {"c=biws,r=xAQIDAAAAAAAAAAAAAAAAAAAA,p=AAAA", ERR_SYNTAX},
        {"c=biws,r=xAQIDAAAAAAAAAAAAAAAAAAAA,q=AAAA", ERR_SYNTAX},
        {"r=xAQIDAAAAAAAAAAAAAAAAAAAA,c=biws,p=AAAA", ERR_SYNTAX},
        {"c=biws,r=x,p=AAAA", ERR_DENIED},
        {"c=biws,r=xAQIDAAAAAAAAAAAAAAAAAAAAA,p=AAAA", ERR_DENIED},
        {"c=biws,r=,p=AAAA", ERR_DENIED},
    };
    uint8_t random[SCRAM_NONCE_SIZE] = {1, 2, 3};
    cr_assert_eq(scram_begin(&s, bytes_str("n,,n=u,r=x")), 0);
    scram_challenge(&s, &record, random);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        cr_expect_eq(scram_finish(&s, &record, bytes_str(wrong[i].text)),
                     wrong[i].rc, "%s", wrong[i].text);
        cr_expect_eq(s.proof.len, 0);
    }
}
