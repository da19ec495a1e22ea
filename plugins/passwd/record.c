#include "plugins/passwd/record.h"

#include "base/base64.h"
#include "base/error.h"
#include "base/rand.h"
#include "plugins/passwd/bcrypt.h"
#include "plugins/passwd/digest.h"

#include <argon2.h>
#include <assert.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#define SHA512_SIZE     64u
#define ARGON2_HASH_MIN 16u
#define ARGON2_SALT_MIN 8u
#define NEW_SALT_SIZE   16u
#define NEW_HASH_SIZE   32u
#define NEW_MEMORY_KIB  (19u << 10)
#define NEW_PASSES      2u
#define NEW_LANES       1u
#define NEW_ITERATIONS  10000u /* of SCRAM: the client pays for them */
#define UNKNOWN_KIND                                                           \
    "has an unsupported hash type; use $argon2id$, $6$, $7$, "                 \
    "$scram-sha-256$, $salted$, $pbkdf2$ or bcrypt"

/* ---- reading */
/* Cuts the text before the next '$' off. False when there is none. */
static bool cut_field(struct bytes *rest, struct bytes *field)
{
    const uint8_t *dollar =
        rest->len == 0 ? NULL : memchr(rest->p, '$', rest->len);
    if (dollar == NULL) {
        return false;
    }
    field->p = rest->p;
    field->len = (size_t)(dollar - rest->p);
    *rest = bytes_of(dollar + 1, rest->len - field->len - 1);
    return true;
}

static bool cut_prefix(struct bytes *text, const char *prefix)
{
    size_t n = strlen(prefix);
    if (text->len < n || memcmp(text->p, prefix, n) != 0) {
        return false;
    }
    *text = bytes_of(text->p + n, text->len - n);
    return true;
}

/* Decimal without leading zeros, 1 to max. */
static bool read_number(struct bytes text, uint32_t max, uint32_t *out)
{
    uint64_t n = 0;
    if (text.len == 0 || text.len > 10 || text.p[0] == '0') {
        return false;
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.p[i] < '0' || text.p[i] > '9') {
            return false;
        }
        n = n * 10 + (text.p[i] - '0');
    }
    *out = (uint32_t)n;
    return n <= max;
}

static bool read_salt(struct record *r, struct bytes text, bool padded)
{
    ssize_t n = base64_decode_exact(r->salt, sizeof r->salt, text, padded);
    r->salt_size = n > 0 ? (uint8_t)n : 0;
    return n > 0;
}

static bool read_hash(struct record *r, struct bytes text, bool padded)
{
    ssize_t n = base64_decode_exact(r->hash, sizeof r->hash, text, padded);
    r->hash_size = n > 0 ? (uint8_t)n : 0;
    return n > 0;
}

static const char *parse_sha512(struct record *r, struct bytes rest)
{
    struct bytes salt;
    r->kind = RECORD_SHA512;
    if (!cut_field(&rest, &salt) || !read_salt(r, salt, true)) {
        return "has a $6$ hash without a Base64 salt of 1 to 64 bytes";
    }
    if (!read_hash(r, rest, true) || r->hash_size != SHA512_SIZE) {
        return "has a $6$ hash that is not 64 bytes in Base64";
    }
    return NULL;
}

static const char *parse_pbkdf2(struct record *r, struct bytes rest)
{
    struct bytes number;
    struct bytes salt;
    r->kind = RECORD_PBKDF2;
    if (!cut_field(&rest, &number) ||
        !read_number(number, RECORD_ITERATIONS_MAX, &r->iterations)) {
        return "has a $7$ hash whose iterations are not 1 to 10000000";
    }
    if (!cut_field(&rest, &salt) || !read_salt(r, salt, true)) {
        return "has a $7$ hash without a Base64 salt of 1 to 64 bytes";
    }
    if (!read_hash(r, rest, true) || r->hash_size != SHA512_SIZE) {
        return "has a $7$ hash that is not 64 bytes in Base64";
    }
    return NULL;
}

/* "m=…,t=…,p=…" */
static const char *parse_argon2_costs(struct record *r, struct bytes text)
{
    struct bytes part[3];
    static const char *const names[] = {"m=", "t=", "p="};
    for (size_t i = 0; i < 3; i++) {
        const uint8_t *comma =
            i == 2 || text.len == 0 ? NULL : memchr(text.p, ',', text.len);
        part[i] = text;
        if (i < 2) {
            if (comma == NULL) {
                return "has an $argon2id$ hash without m=, t= and p=";
            }
            part[i].len = (size_t)(comma - text.p);
            text = bytes_of(comma + 1, text.len - part[i].len - 1);
        }
        if (!cut_prefix(&part[i], names[i])) {
            return "has an $argon2id$ hash without m=, t= and p=";
        }
    }
    if (!read_number(part[1], RECORD_PASSES_MAX, &r->iterations)) {
        return "has an $argon2id$ hash whose t is not 1 to 16";
    }
    if (!read_number(part[2], RECORD_LANES_MAX, &r->lanes)) {
        return "has an $argon2id$ hash whose p is not 1 to 16";
    }
    if (!read_number(part[0], RECORD_MEMORY_MAX, &r->memory_kib) ||
        r->memory_kib < 8 * r->lanes) {
        return "has an $argon2id$ hash whose m is not 8 times p to 262144 "
               "(256 MiB)";
    }
    return NULL;
}

static const char *parse_argon2id(struct record *r, struct bytes rest)
{
    struct bytes field;
    r->kind = RECORD_ARGON2ID;
    if (!cut_field(&rest, &field) || !bytes_equal_str(field, "v=19")) {
        return "has an $argon2id$ hash of another version than v=19";
    }
    if (!cut_field(&rest, &field)) {
        return "has an $argon2id$ hash without m=, t= and p=";
    }
    const char *wrong = parse_argon2_costs(r, field);
    if (wrong != NULL) {
        return wrong;
    }
    if (!cut_field(&rest, &field) || !read_salt(r, field, false) ||
        r->salt_size < ARGON2_SALT_MIN) {
        return "has an $argon2id$ hash without a Base64 salt (unpadded) of 8 "
               "to 64 bytes";
    }
    if (!read_hash(r, rest, false) || r->hash_size < ARGON2_HASH_MIN) {
        return "has an $argon2id$ hash that is not 16 to 64 bytes in Base64 "
               "(unpadded)";
    }
    return NULL;
}

static const char *parse_scram(struct record *r, struct bytes rest)
{
    struct bytes field;
    r->kind = RECORD_SCRAM;
    if (!cut_field(&rest, &field) ||
        !read_number(field, RECORD_ITERATIONS_MAX, &r->iterations) ||
        r->iterations < SCRAM_ITERATIONS_MIN) {
        return "has a $scram-sha-256$ record whose iterations are not 4096 to "
               "10000000";
    }
    if (!cut_field(&rest, &field) || !read_salt(r, field, true)) {
        return "has a $scram-sha-256$ record without a Base64 salt of 1 to 64 "
               "bytes";
    }
    if (!cut_field(&rest, &field) || !read_hash(r, field, true) ||
        r->hash_size != SCRAM_KEY_SIZE) {
        return "has a $scram-sha-256$ record whose StoredKey is not 32 bytes "
               "in Base64";
    }
    if (base64_decode_exact(r->server_key, SCRAM_KEY_SIZE, rest, true) !=
        (ssize_t)SCRAM_KEY_SIZE) {
        return "has a $scram-sha-256$ record whose ServerKey is not 32 bytes "
               "in Base64";
    }
    return NULL;
}

/* Reads "DIGEST$". */
static bool read_digest(struct record *r, struct bytes *rest)
{
    struct bytes name;
    return cut_field(rest, &name) && digest_find(name, &r->digest);
}

/* Reads "salt$", where the salt may be empty. */
static bool read_optional_salt(struct record *r, struct bytes *rest)
{
    struct bytes salt;
    return cut_field(rest, &salt) &&
           (salt.len == 0 || read_salt(r, salt, true));
}

static const char *parse_salted(struct record *r, struct bytes rest)
{
    r->kind = RECORD_SALTED;
    if (!read_digest(r, &rest)) {
        return "has a $salted$ hash with an unknown digest; use " DIGEST_NAMES;
    }
    r->salt_first = cut_prefix(&rest, "prefix$");
    if (!r->salt_first && !cut_prefix(&rest, "suffix$")) {
        return "has a $salted$ hash whose salt position is not prefix or "
               "suffix";
    }
    if (!read_optional_salt(r, &rest)) {
        return "has a $salted$ hash without a Base64 salt of at most 64 bytes";
    }
    if (!read_hash(r, rest, true) || r->hash_size != digest_size(r->digest)) {
        return "has a $salted$ hash that is not a Base64 value of its digest's "
               "size";
    }
    return NULL;
}

static const char *parse_pbkdf2_digest(struct record *r, struct bytes rest)
{
    struct bytes number;
    r->kind = RECORD_PBKDF2_DIGEST;
    if (!read_digest(r, &rest)) {
        return "has a $pbkdf2$ hash with an unknown digest; use " DIGEST_NAMES;
    }
    if (!cut_field(&rest, &number) ||
        !read_number(number, RECORD_ITERATIONS_MAX, &r->iterations)) {
        return "has a $pbkdf2$ hash whose iterations are not 1 to 10000000";
    }
    if (!read_optional_salt(r, &rest)) {
        return "has a $pbkdf2$ hash without a Base64 salt of at most 64 bytes";
    }
    if (!read_hash(r, rest, true) || r->hash_size < RECORD_HASH_MIN) {
        return "has a $pbkdf2$ hash that is not 16 to 64 bytes in Base64";
    }
    return NULL;
}

static const char *parse_go_auth(struct record *r, struct bytes rest)
{
    if (parse_pbkdf2_digest(r, rest) != NULL) {
        return "has a malformed PBKDF2$ hash; expected PBKDF2$DIGEST$"
               "ITERATIONS$SALT$HASH, with a Base64 salt of at most 64 bytes "
               "and a Base64 hash of 16 to 64 bytes";
    }
    r->kind = RECORD_PBKDF2_GO_AUTH;
    return NULL;
}

const char *record_parse(struct record *out, struct bytes text)
{
    *out = (struct record){0};
    if (text.len == 0) {
        return "has no password hash";
    }
    if (cut_prefix(&text, RECORD_GO_AUTH_PREFIX)) {
        return parse_go_auth(out, text);
    }
    if (text.p[0] != '$') {
        return "has a plain-text password: hash it with \"avocetctl passwd "
               "FILE USER\"";
    }
    if (cut_prefix(&text, "$6$")) {
        return parse_sha512(out, text);
    }
    if (cut_prefix(&text, "$7$")) {
        return parse_pbkdf2(out, text);
    }
    if (cut_prefix(&text, "$argon2id$")) {
        return parse_argon2id(out, text);
    }
    if (cut_prefix(&text, "$scram-sha-256$")) {
        return parse_scram(out, text);
    }
    if (cut_prefix(&text, "$salted$")) {
        return parse_salted(out, text);
    }
    if (cut_prefix(&text, "$pbkdf2$")) {
        return parse_pbkdf2_digest(out, text);
    }
    return bcrypt_has_prefix(text) ? bcrypt_parse(out, text) : UNKNOWN_KIND;
}

/* ---- checking */
/* OpenSSL wants a pointer, also to nothing. */
static const char *characters(struct bytes b)
{
    return b.len == 0 ? "" : (const char *)b.p;
}

static int hash_once(const EVP_MD *method, struct bytes first,
                     struct bytes second, uint8_t *out)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool done = ctx != NULL && EVP_DigestInit_ex(ctx, method, NULL) == 1 &&
                EVP_DigestUpdate(ctx, characters(first), first.len) == 1 &&
                EVP_DigestUpdate(ctx, characters(second), second.len) == 1 &&
                EVP_DigestFinal_ex(ctx, out, NULL) == 1;
    EVP_MD_CTX_free(ctx);
    return done ? 0 : ERR_INVALID;
}

static int hash_pbkdf2(const struct record *r, const EVP_MD *method,
                       struct bytes password, uint8_t *out)
{
    return PKCS5_PBKDF2_HMAC(characters(password), (int)password.len, r->salt,
                             r->salt_size, (int)r->iterations, method,
                             r->hash_size, out) == 1
               ? 0
               : ERR_INVALID;
}

/* On this thread alone: as many lanes as the hash has, one after the other. */
static int hash_argon2id(const struct record *r, struct bytes password,
                         uint8_t *out)
{
    argon2_context ctx = {
        .out = out,
        .outlen = r->hash_size,
        .pwd = (uint8_t *)(uintptr_t)password.p,
        .pwdlen = (uint32_t)password.len,
        .salt = (uint8_t *)(uintptr_t)r->salt,
        .saltlen = r->salt_size,
        .t_cost = r->iterations,
        .m_cost = r->memory_kib,
        .lanes = r->lanes,
        .threads = 1,
        .version = ARGON2_VERSION_13,
    };
    return argon2_ctx(&ctx, Argon2_id) == ARGON2_OK ? 0 : ERR_NOSPACE;
}

int scram_salt_password(uint8_t *out, struct bytes password, struct bytes salt,
                        uint32_t iterations)
{
    return PKCS5_PBKDF2_HMAC(characters(password), (int)password.len, salt.p,
                             (int)salt.len, (int)iterations, EVP_sha256(),
                             SCRAM_KEY_SIZE, out) == 1
               ? 0
               : ERR_INVALID;
}

int scram_hmac(uint8_t *out, struct bytes key, struct bytes text)
{
    unsigned size = SCRAM_KEY_SIZE;
    return HMAC(EVP_sha256(), key.p, (int)key.len,
                (const uint8_t *)characters(text), text.len, out, &size) != NULL
               ? 0
               : ERR_INVALID;
}

/* StoredKey and, if wanted, ServerKey (RFC 5802 §3). */
static int scram_keys(struct bytes password, struct bytes salt,
                      uint32_t iterations, uint8_t *stored, uint8_t *server)
{
    uint8_t salted[SCRAM_KEY_SIZE] = {0};
    uint8_t client[SCRAM_KEY_SIZE];
    struct bytes key = bytes_of(salted, sizeof salted);
    int rc = scram_salt_password(salted, password, salt, iterations);
    if (rc == 0) {
        rc = scram_hmac(client, key, bytes_str("Client Key"));
    }
    if (rc == 0 && EVP_Digest(client, sizeof client, stored, NULL, EVP_sha256(),
                              NULL) != 1) {
        rc = ERR_INVALID;
    }
    if (rc == 0 && server != NULL) {
        rc = scram_hmac(server, key, bytes_str("Server Key"));
    }
    explicit_bzero(salted, sizeof salted);
    explicit_bzero(client, sizeof client);
    return rc;
}

int record_verify(const struct record *r, struct bytes password, bool *same)
{
    uint8_t hash[RECORD_HASH_MAX] = {0};
    const struct bytes salt = bytes_of(r->salt, r->salt_size);
    int rc = ERR_INVALID;
    *same = false;
    switch ((enum record_kind)r->kind) {
    case RECORD_SHA512:
        rc = hash_once(EVP_sha512(), password, salt, hash);
        break;
    case RECORD_SALTED:
        rc = r->salt_first
                 ? hash_once(digest_method(r->digest), salt, password, hash)
                 : hash_once(digest_method(r->digest), password, salt, hash);
        break;
    case RECORD_PBKDF2:
        rc = hash_pbkdf2(r, EVP_sha512(), password, hash);
        break;
    case RECORD_PBKDF2_DIGEST:
    case RECORD_PBKDF2_GO_AUTH:
        rc = hash_pbkdf2(r, digest_method(r->digest), password, hash);
        break;
    case RECORD_BCRYPT:
        rc = bcrypt_hash(r, password, hash);
        break;
    case RECORD_ARGON2ID:
        rc = hash_argon2id(r, password, hash);
        break;
    case RECORD_SCRAM:
        rc = scram_keys(password, salt, r->iterations, hash, NULL);
        break;
    }
    if (rc == 0) {
        *same = r->hash_size > 0 &&
                bytes_equal_secret(bytes_of(hash, r->hash_size),
                                   bytes_of(r->hash, r->hash_size));
    }
    explicit_bzero(hash, sizeof hash);
    return rc;
}

bool record_is_slow(const struct record *r)
{
    return r->kind != RECORD_SHA512 && r->kind != RECORD_SALTED;
}

/* ---- making */
int record_add_argon2id(struct buf *out, struct bytes password)
{
    struct record r = {.kind = RECORD_ARGON2ID,
                       .salt_size = NEW_SALT_SIZE,
                       .hash_size = NEW_HASH_SIZE,
                       .iterations = NEW_PASSES,
                       .memory_kib = NEW_MEMORY_KIB,
                       .lanes = NEW_LANES};
    rand_secret(r.salt, r.salt_size);
    int rc = hash_argon2id(&r, password, r.hash);
    if (rc == 0) {
        buf_printf(out, "$argon2id$v=19$m=%u,t=%u,p=%u$", r.memory_kib,
                   r.iterations, r.lanes);
        base64_encode(out, bytes_of(r.salt, r.salt_size), false);
        buf_add_u8(out, '$');
        base64_encode(out, bytes_of(r.hash, r.hash_size), false);
    }
    return rc;
}

int record_add_scram(struct buf *out, struct bytes password)
{
    uint8_t salt[NEW_SALT_SIZE];
    uint8_t stored[SCRAM_KEY_SIZE];
    uint8_t server[SCRAM_KEY_SIZE];
    rand_secret(salt, sizeof salt);
    int rc = scram_keys(password, bytes_of(salt, sizeof salt), NEW_ITERATIONS,
                        stored, server);
    if (rc == 0) {
        buf_printf(out, "$scram-sha-256$%u$", NEW_ITERATIONS);
        base64_encode(out, bytes_of(salt, sizeof salt), true);
        buf_add_u8(out, '$');
        base64_encode(out, bytes_of(stored, sizeof stored), true);
        buf_add_u8(out, '$');
        base64_encode(out, bytes_of(server, sizeof server), true);
    }
    return rc;
}
