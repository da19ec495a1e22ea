/* Keys from files. The tokens are signed by libjwt, an independent library. */
#include "plugins/jwt/token.h"

#include "base/mem.h"
#include "tests/plugins/text_file.h"

#include <jwt.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

#define SECRET "0123456789abcdef0123456789abcdef"

static struct keys keys;
static char error[256];
static char public_key[2][4096], private_key[2][4096]; /* RSA, EC */

static void pem_of(BIO *bio, char *out)
{
    int size = BIO_read(bio, out, 4095);
    cr_assert_gt(size, 0);
    out[size] = '\0';
    BIO_free(bio);
}

static void make_keys(unsigned i, EVP_PKEY *key)
{
    BIO *public = BIO_new(BIO_s_mem());
    BIO *private = BIO_new(BIO_s_mem());
    cr_assert_not_null(key);
    cr_assert_eq(PEM_write_bio_PUBKEY(public, key), 1);
    cr_assert_eq(
        PEM_write_bio_PrivateKey(private, key, NULL, NULL, 0, NULL, NULL), 1);
    pem_of(public, public_key[i]);
    pem_of(private, private_key[i]);
    EVP_PKEY_free(key);
}

static int add(const char *algorithm, const char *key)
{
    char line[256];
    (void)snprintf(line, sizeof line, "%s %s", algorithm, text_file(key));
    return keys_add_file(&keys, line, error, sizeof error);
}

static void teardown(void)
{
    keys_close(&keys);
    text_files_remove();
}

TestSuite(token, .fini = teardown, .timeout = 60);

/* Of {"sub": "u"}; static. */
static const char *made(jwt_alg_t algorithm, const char *key)
{
    static char text[4096];
    jwt_t *t = NULL;
    cr_assert_eq(jwt_new(&t), 0);
    cr_assert_eq(jwt_add_grant(t, "sub", "u"), 0);
    cr_assert_eq(jwt_set_alg(t, algorithm, (const unsigned char *)key,
                             key != NULL ? (int)strlen(key) : 0),
                 0);
    char *out = jwt_encode_str(t);
    cr_assert_not_null(out);
    (void)snprintf(text, sizeof text, "%s", out);
    free(out);
    jwt_free(t);
    return text;
}

static bool is_good(const char *text)
{
    struct token token;
    bool good = token_parse(&token, bytes_str(text)) == NULL &&
                token_verify(&token, &keys) == TOKEN_VALID;
    const char *sub = json_string_value(json_object_get(token.claims, "sub"));
    cr_assert(!good || strcmp(sub, "u") == 0);
    token_close(&token);
    return good;
}

Test(token, one_signed_by_a_key_is_good)
{
    make_keys(0, EVP_RSA_gen(2048));
    make_keys(1, EVP_EC_gen("P-256"));
    cr_assert_eq(add("HS256", SECRET "\n"), 0, "%s", error);
    cr_assert_eq(add("RS256", public_key[0]), 0, "%s", error);
    cr_assert_eq(add("ES256", public_key[1]), 0, "%s", error);
    cr_assert(is_good(made(JWT_ALG_HS256, SECRET)));
    cr_assert(is_good(made(JWT_ALG_RS256, private_key[0])));
    cr_assert(is_good(made(JWT_ALG_ES256, private_key[1])));
    cr_assert_not(is_good(made(JWT_ALG_HS256, SECRET "x")));
    cr_assert_not(is_good(made(JWT_ALG_HS512, SECRET)));
    cr_assert_not(is_good(made(JWT_ALG_RS512, private_key[0])));
}

/* What is public about a key is no secret to sign with. */
Test(token, a_public_key_is_no_secret)
{
    make_keys(0, EVP_RSA_gen(2048));
    cr_assert_eq(add("RS256", public_key[0]), 0, "%s", error);
    cr_assert(is_good(made(JWT_ALG_RS256, private_key[0])));
    cr_assert_not(is_good(made(JWT_ALG_HS256, public_key[0])));
    public_key[0][strlen(public_key[0]) - 1] = '\0'; /* as it is kept */
    cr_assert_not(is_good(made(JWT_ALG_HS256, public_key[0])));
    cr_assert_not(is_good(made(JWT_ALG_HS512, public_key[0])));
}

Test(token, one_without_a_signature_is_none)
{
    cr_assert_eq(add("HS256", SECRET), 0, "%s", error);
    cr_assert_not(is_good(made(JWT_ALG_NONE, NULL)));
    char cut[4096];
    (void)snprintf(cut, sizeof cut, "%s", made(JWT_ALG_HS256, SECRET));
    strrchr(cut, '.')[1] = '\0';
    cr_assert_not(is_good(cut));
    cr_assert_not(is_good(""));
    cr_assert_not(is_good("e.."));
    cr_assert_not(is_good("eyJhbGciOiJIUzI1NiJ9"));
}

Test(token, a_huge_one_is_not_looked_at)
{
    cr_assert_eq(add("HS256", SECRET), 0, "%s", error);
    const char *good = made(JWT_ALG_HS256, SECRET);
    char *huge = mem_zalloc(1, TOKEN_SIZE_MAX + 8192);
    (void)snprintf(huge, 8192, "%s", good);
    memset(huge + strlen(huge), 'A', TOKEN_SIZE_MAX);
    cr_assert_not(is_good(huge));
    mem_free(huge);
}

Test(token, keys_that_are_weak_or_of_the_wrong_kind_are_refused)
{
    make_keys(0, EVP_RSA_gen(2048));
    cr_assert_eq(add("HS256", "short"), -1);
    cr_assert_eq(add("HS256", public_key[0]), -1);
    cr_assert_eq(add("RS256", SECRET), -1);
    cr_assert_eq(add("none", SECRET), -1);
    cr_assert_eq(keys_add_file(&keys, "HS256 /nowhere", error, 256), -1);
    cr_assert_str_eq(
        error, "jwt: cannot use HS256 key /nowhere: No such file or directory");
}

static void expect_unusable(const char *algorithm, const char *key,
                            const char *reason)
{
    cr_assert_eq(add(algorithm, key), -1, "%s", reason);
    cr_assert_not_null(strstr(error, reason), "%s", error);
}

Test(token, a_key_that_could_never_verify_is_rejected_when_loaded)
{
    make_keys(0, EVP_RSA_gen(1024));
    make_keys(1, EVP_EC_gen("P-256"));
    expect_unusable("PS256", public_key[0], "at least 2048 bits");
    expect_unusable("ES256", public_key[0], "does not match the algorithm");
    expect_unusable("RS256", public_key[1], "does not match the algorithm");
    expect_unusable("ES384", public_key[1], "does not match the algorithm");
    expect_unusable("ES256", private_key[1], "holds a private key");
    expect_unusable("ES256", "", "no valid public key");
    expect_unusable(
        "ES256", "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n",
        "no valid public key");
    cr_assert_eq(keys.count, 0);
}

Test(token, a_short_rsa_key_from_a_file_still_verifies)
{
    make_keys(0, EVP_RSA_gen(1024));
    make_keys(1, EVP_RSA_gen(1024));
    cr_assert_eq(add("RS256", public_key[0]), 0, "%s", error);
    cr_assert_eq(add("RS512", public_key[0]), 0, "%s", error);
    cr_assert(is_good(made(JWT_ALG_RS256, private_key[0])));
    cr_assert(is_good(made(JWT_ALG_RS512, private_key[0])));
    cr_assert_not(is_good(made(JWT_ALG_RS384, private_key[0])));
    cr_assert_not(is_good(made(JWT_ALG_RS256, private_key[1])));
}

Test(token, a_long_secret_works)
{
    char secret[2001] = "";
    memset(secret, 's', sizeof secret - 1);
    cr_assert_eq(add("HS256", secret), 0, "%s", error);
    cr_assert_eq(add("HS384", secret), 0, "%s", error);
    cr_assert(is_good(made(JWT_ALG_HS256, secret)));
    cr_assert(is_good(made(JWT_ALG_HS384, secret)));
}

Test(token, every_part_is_covered_by_the_signature)
{
    make_keys(0, EVP_RSA_gen(2048));
    make_keys(1, EVP_EC_gen("P-521"));
    const struct {
        const char *name, *public, *private;
        jwt_alg_t algorithm;
    } cases[] = {{"HS256", SECRET, SECRET, JWT_ALG_HS256},
                 {"RS384", public_key[0], private_key[0], JWT_ALG_RS384},
                 {"ES512", public_key[1], private_key[1], JWT_ALG_ES512}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[4096];
        cr_assert_eq(add(cases[i].name, cases[i].public), 0, "%s", error);
        (void)snprintf(text, sizeof text, "%s",
                       made(cases[i].algorithm, cases[i].private));
        cr_assert(is_good(text));
        for (size_t at = 0; at + 1 < strlen(text); at += 3) {
            char before = text[at];
            text[at] = before == 'A' ? 'g' : 'A';
            cr_assert_not(is_good(text), "%s at %zu", cases[i].name, at);
            text[at] = before;
        }
    }
}

/* ---- claims */
static bool in_time(const char *json, uint64_t now, unsigned leeway,
                    uint32_t *left)
{
    json_t *claims = json_loads(json, 0, NULL);
    bool good = token_in_time(claims, now, leeway, left);
    json_decref(claims);
    return good;
}

Test(token, is_good_from_nbf_to_exp)
{
    uint32_t left = 0;
    const char *both = "{\"nbf\": 100, \"exp\": 200.5}";
    cr_assert(in_time(both, 100, 0, &left));
    cr_assert_eq(left, 100);
    cr_assert_not(in_time(both, 99, 0, &left));
    cr_assert(in_time(both, 99, 1, &left));
    cr_assert_not(in_time(both, 200, 0, &left));
    cr_assert(in_time(both, 200, 5, &left));
    cr_assert_eq(left, 5);
    cr_assert(in_time("{}", 1000, 0, &left));
    cr_assert_eq(left, 0);
    cr_assert(in_time("{\"nbf\": 0, \"exp\": \"300\"}", 100, 0, &left));
    cr_assert_eq(left, 200);
    cr_assert_not(in_time("{\"exp\": \"99\"}", 100, 0, &left));
    cr_assert_not(in_time("{\"exp\": \"300 s\"}", 100, 0, &left));
    cr_assert_not(in_time("{\"exp\": \"\"}", 100, 0, &left));
    cr_assert_not(in_time("{\"nbf\": \"101\"}", 100, 0, &left));
    cr_assert_not(in_time("{\"exp\": 0}", 100, 0, &left));
    cr_assert_not(in_time("{\"exp\": -1}", 100, 0, &left));
    cr_assert_not(in_time("{\"nbf\": null}", 100, 0, &left));
}

static bool claim(const char *json, const char *line, const char *username)
{
    const struct template_value v = {'u', bytes_str(username)};
    json_t *claims = json_loads(json, 0, NULL);
    bool good = token_claims(claims, line, &v, 1);
    json_decref(claims);
    return good;
}

Test(token, a_claim_has_to_be_the_clients)
{
    cr_assert(claim("{\"sub\": \"alice\"}", "sub %u", "alice"));
    cr_assert_not(claim("{\"sub\": \"alice\"}", "sub %u", "bob"));
    cr_assert_not(claim("{\"sub\": \"\"}", "sub %u", ""));
    cr_assert_not(claim("{}", "sub %u", "alice"));
    cr_assert(claim("{\"sub\": 1}", "sub %u", "1"));
    cr_assert_not(claim("{\"sub\": 1}", "sub %u", "01"));
    cr_assert(claim("{\"a\": {\"roles\": [\"x\", 5]}}", "a.roles 5", ""));
    cr_assert(claim("{\"aud\": [\"a\", \"mqtt\"]}", "aud mqtt", ""));
    cr_assert_not(claim("{\"aud\": [\"a\", 5]}", "aud mqtt", ""));
}
