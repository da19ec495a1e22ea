#include "plugins/jwt/keys.h"

#include "base/io/file.h"
#include "base/log.h"
#include "base/mem.h"

#include <errno.h>
#include <jose/b64.h>
#include <jose/openssl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>

#define HMAC_BLOCK_MAX 128u /* bytes */

enum family { HMAC_SECRET, RSA_KEY, EC_KEY_PAIR };

static const struct algorithm {
    const char *name;
    enum family family;
    int curve_bits;
    const EVP_MD *(*digest)(void);
} algorithms[] = {
    {"HS256", HMAC_SECRET, 0, EVP_sha256},
    {"HS384", HMAC_SECRET, 0, EVP_sha384},
    {"HS512", HMAC_SECRET, 0, EVP_sha512},
    {"RS256", RSA_KEY, 0, EVP_sha256},
    {"RS384", RSA_KEY, 0, EVP_sha384},
    {"RS512", RSA_KEY, 0, EVP_sha512},
    {"PS256", RSA_KEY, 0, EVP_sha256},
    {"PS384", RSA_KEY, 0, EVP_sha384},
    {"PS512", RSA_KEY, 0, EVP_sha512},
    {"ES256", EC_KEY_PAIR, 256, EVP_sha256},
    {"ES384", EC_KEY_PAIR, 384, EVP_sha384},
    {"ES512", EC_KEY_PAIR, 521, EVP_sha512},
};

#define ALGORITHM_COUNT (sizeof algorithms / sizeof algorithms[0])

unsigned keys_algorithm(struct bytes name)
{
    for (size_t i = 0; i < ALGORITHM_COUNT; i++) {
        if (bytes_equal_str(name, algorithms[i].name)) {
            return 1U << i;
        }
    }
    return 0;
}

static const struct algorithm *algorithm_of(unsigned bit)
{
    return &algorithms[__builtin_ctz(bit)];
}

bool keys_algorithm_is_public(unsigned algorithm)
{
    return algorithm != 0 && algorithm_of(algorithm)->family != HMAC_SECRET;
}

const EVP_MD *keys_algorithm_digest(unsigned algorithm)
{
    return algorithm_of(algorithm)->digest();
}

static void append(struct keys *keys, struct key key)
{
    keys->v = mem_grow(keys->v, &keys->cap, keys->count + 1, sizeof *keys->v);
    keys->v[keys->count++] = key;
}

void keys_close(struct keys *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        const json_t *secret = json_object_get(keys->v[i].jwk, "k");
        if (json_is_string(secret)) {
            explicit_bzero((char *)json_string_value(secret),
                           json_string_length(secret));
        }
        json_decref(keys->v[i].jwk);
        EVP_PKEY_free(keys->v[i].short_rsa);
        mem_free(keys->v[i].id);
    }
    mem_free(keys->v);
    *keys = (struct keys){0};
}

/* ---- adding one key: these return NULL, or why the key is unusable */
static unsigned algorithms_for(const EVP_PKEY *pkey)
{
    unsigned bits = 0;
    for (size_t i = 0; i < ALGORITHM_COUNT; i++) {
        const struct algorithm *a = &algorithms[i];
        if ((a->family == RSA_KEY && EVP_PKEY_is_a(pkey, "RSA")) ||
            (a->family == EC_KEY_PAIR && EVP_PKEY_is_a(pkey, "EC") &&
             EVP_PKEY_get_bits(pkey) == a->curve_bits)) {
            bits |= 1U << i;
        }
    }
    return bits;
}

static const char *add_public(struct keys *keys, EVP_PKEY *pkey,
                              unsigned allowed, const char *id)
{
    struct key key = {.algorithms = algorithms_for(pkey) & allowed};
    bool rsa = EVP_PKEY_is_a(pkey, "RSA");
    size_t size = ((size_t)EVP_PKEY_get_bits(pkey) + 7) / 8;
    if (key.algorithms == 0) {
        return "the key type does not match the algorithm (RS and PS need an "
               "RSA key, ES256 P-256, ES384 P-384, ES512 P-521)";
    }
    if (rsa && EVP_PKEY_get_bits(pkey) < KEYS_RSA_BITS_MIN) {
        return "an RSA key must have at least 2048 bits";
    }
    key.jwk = jose_openssl_jwk_from_EVP_PKEY(NULL, pkey);
    if (key.jwk == NULL) {
        return "the key's curve is not supported";
    }
    key.signature_size = rsa ? size : 2 * size;
    key.id = id != NULL ? mem_strdup(id) : NULL;
    append(keys, key);
    return NULL;
}

static bool contains(struct bytes text, const char *part)
{
    return text.len > 0 && memmem(text.p, text.len, part, strlen(part)) != NULL;
}

static EVP_PKEY *decode_pem(struct bytes pem)
{
    EVP_PKEY *pkey = NULL;
    BIO *bio = BIO_new_mem_buf(pem.p, (int)pem.len);
    if (bio != NULL && contains(pem, "PUBLIC KEY-----")) {
        pkey = PEM_read_bio_PUBKEY(bio, NULL, NULL, NULL);
    } else if (bio != NULL) {
        X509 *certificate = PEM_read_bio_X509(bio, NULL, NULL, NULL);
        pkey = certificate != NULL ? X509_get_pubkey(certificate) : NULL;
        X509_free(certificate);
    }
    BIO_free(bio);
    return pkey;
}

/* Configurations of release 0.1.0 may name such a key, and must still work. */
static bool add_short_rsa(struct keys *keys, unsigned algorithm, EVP_PKEY *pkey)
{
    const char *name = algorithm_of(algorithm)->name;
    int bits = EVP_PKEY_get_bits(pkey);
    if (name[0] != 'R' || !EVP_PKEY_is_a(pkey, "RSA") ||
        bits >= KEYS_RSA_BITS_MIN) {
        return false;
    }
    append(keys, (struct key){.short_rsa = pkey,
                              .algorithms = algorithm,
                              .signature_size = ((size_t)bits + 7) / 8});
    return true;
}

static const char *add_pem(struct keys *keys, unsigned algorithm,
                           struct bytes pem)
{
    EVP_PKEY *pkey = decode_pem(pem);
    if (pkey != NULL && add_short_rsa(keys, algorithm, pkey)) {
        return NULL; /* the set owns pkey */
    }
    const char *problem =
        pkey != NULL ? add_public(keys, pkey, algorithm, NULL)
        : contains(pem, "PRIVATE KEY-----")
            ? "the file holds a private key; extract the public key with "
              "\"openssl pkey -pubout\""
            : "the file holds no valid public key or certificate in PEM";
    EVP_PKEY_free(pkey);
    ERR_clear_error();
    return problem;
}

static const char *add_secret(struct keys *keys, unsigned algorithm,
                              struct bytes secret)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    const EVP_MD *method = keys_algorithm_digest(algorithm);
    size_t size = (size_t)EVP_MD_get_size(method);
    if (contains(secret, "-----BEGIN ")) {
        return "the file is in PEM, but this algorithm needs a shared secret";
    }
    if (secret.len < size) { /* RFC 7518 §3.2 */
        return "the secret is too short (HS256 needs 32 bytes, HS384 48, HS512 "
               "64)";
    }
    /* HMAC hashes a long secret first (RFC 2104 §2); libjose limits its size.
     */
    if (secret.len > HMAC_BLOCK_MAX) {
        if (EVP_Digest(secret.p, secret.len, digest, NULL, method, NULL) != 1) {
            return "cannot hash the secret";
        }
        secret = bytes_of(digest, size);
    }
    json_t *jwk = json_pack("{s:s,s:o}", "kty", "oct", "k",
                            jose_b64_enc(secret.p, secret.len));
    explicit_bzero(digest, sizeof digest);
    if (jwk == NULL) {
        return "out of memory";
    }
    append(keys, (struct key){.jwk = jwk,
                              .algorithms = algorithm,
                              .signature_size = size});
    return NULL;
}

/* ---- files */
/* Removes the line end that editors add. Returns 0 or an errno value. */
static int read_file(const char *path, uint8_t *out, size_t *size)
{
    struct buf content = {.data = out, .cap = KEYS_FILE_MAX + 1};
    int rc = file_read(&content, path, KEYS_FILE_MAX);
    *size = content.len;
    while (*size > 0 && (out[*size - 1] == '\n' || out[*size - 1] == '\r')) {
        --*size;
    }
    return rc;
}

int keys_add_file(struct keys *keys, const char *line, char *error,
                  size_t error_size)
{
    size_t word = strcspn(line, " \t");
    const char *path = line + word + strspn(line + word, " \t");
    unsigned algorithm = keys_algorithm(bytes_of(line, word));
    if (algorithm == 0 || path[0] == '\0') {
        (void)snprintf(error, error_size,
                       "jwt: key must be ALGORITHM FILE, where ALGORITHM is "
                       "HS, RS, PS or ES followed by 256, 384 or 512");
        return -1;
    }
    uint8_t content[KEYS_FILE_MAX + 1];
    size_t size = 0;
    int rc = read_file(path, content, &size);
    const char *problem =
        rc != 0 ? strerror(rc)
        : keys_algorithm_is_public(algorithm)
            ? add_pem(keys, algorithm, bytes_of(content, size))
            : add_secret(keys, algorithm, bytes_of(content, size));
    explicit_bzero(content, sizeof content);
    if (problem != NULL) {
        (void)snprintf(error, error_size, "jwt: cannot use %s key %.100s: %s",
                       algorithm_of(algorithm)->name, path, problem);
        return -1;
    }
    return 0;
}

/* ---- JWK Sets */
static const char *member(const json_t *jwk, const char *name)
{
    return json_string_value(json_object_get(jwk, name));
}

static bool is_for_signatures(const json_t *jwk)
{
    const char *use = member(jwk, "use");
    const json_t *operations = json_object_get(jwk, "key_ops");
    bool verifies = json_array_size(operations) == 0;
    for (size_t i = 0; i < json_array_size(operations); i++) {
        const char *name = json_string_value(json_array_get(operations, i));
        verifies = verifies || bytes_equal_str(bytes_str(name), "verify");
    }
    return verifies && (use == NULL || strcmp(use, "sig") == 0);
}

/* Copies the public parameters. Some providers pad their Base64. */
static json_t *public_part(const json_t *jwk)
{
    static const char *const names[] = {"kty", "n", "e", "crv", "x", "y"};
    json_t *copy = json_object();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *value = member(jwk, names[i]);
        if (value != NULL) {
            json_object_set_new(copy, names[i],
                                json_stringn(value, strcspn(value, "=")));
        }
    }
    return copy;
}

static const char *add_jwk(struct keys *keys, const json_t *jwk)
{
    struct bytes type = bytes_str(member(jwk, "kty"));
    const char *name = member(jwk, "alg");
    unsigned allowed = name != NULL ? keys_algorithm(bytes_str(name)) : ~0U;
    if (!bytes_equal_str(type, "RSA") && !bytes_equal_str(type, "EC")) {
        return "kty is not RSA or EC";
    }
    if (!is_for_signatures(jwk)) {
        return "it is not a signature key";
    }
    if (allowed == 0) {
        return "alg is not supported";
    }
    json_t *material = public_part(jwk);
    EVP_PKEY *pkey = jose_openssl_jwk_to_EVP_PKEY(NULL, material);
    const char *problem =
        pkey != NULL ? add_public(keys, pkey, allowed, member(jwk, "kid"))
                     : "its parameters are invalid";
    EVP_PKEY_free(pkey);
    ERR_clear_error();
    json_decref(material);
    return problem;
}

enum keys_result keys_parse_set(struct keys *keys, struct bytes json,
                                char *error, size_t error_size)
{
    json_t *set = json_loadb((const char *)json.p, json.len, 0, NULL);
    const json_t *list = json_object_get(set, "keys");
    size_t count = json_array_size(list);
    if (count == 0 || count > KEYS_MAX) {
        (void)snprintf(error, error_size,
                       "the response is not a JWK Set with 1 to %u keys%s",
                       KEYS_MAX,
                       json_object_get(set, "jwks_uri") != NULL
                           ? "; use the jwks_uri of this discovery document"
                           : "");
        json_decref(set);
        return KEYS_INVALID;
    }
    for (size_t i = 0; i < count; i++) {
        const json_t *jwk = json_array_get(list, i);
        const char *problem = add_jwk(keys, jwk);
        if (problem != NULL) {
            struct bytes id = bytes_str(member(jwk, "kid"));
            (void)snprintf(error, error_size,
                           "the JWK Set has no usable key; key %zu (kid "
                           "'%.40s'): %s",
                           i + 1, LOG_TEXT(id.p, id.len), problem);
        }
    }
    json_decref(set);
    return keys->count > 0 ? KEYS_OK : KEYS_UNUSABLE;
}
