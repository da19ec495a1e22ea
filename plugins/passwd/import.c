#include "plugins/passwd/import.h"

#include "base/base64.h"
#include "plugins/passwd/bcrypt.h"
#include "plugins/passwd/digest.h"

#include <openssl/crypto.h>
#include <strings.h>

#define DYNSEC_HASH_SIZE 64
#define EMQX4_SALT_SIZE  4u
#define EMQX4_DIGITS_MAX 128u

static const char *algorithm_of(const struct record_emqx *how)
{
    return how->algorithm != NULL ? how->algorithm : "sha256";
}

static bool uses(const struct record_emqx *how, const char *algorithm)
{
    return strcasecmp(algorithm_of(how), algorithm) == 0;
}

static bool salt_is(const struct record_emqx *how, const char *position)
{
    return strcasecmp(how->salt_position != NULL ? how->salt_position
                                                 : "prefix",
                      position) == 0;
}

static bool find_digest(const struct record_emqx *how, uint8_t *digest)
{
    const char *name = uses(how, "pbkdf2") ? how->mac_fun : algorithm_of(how);
    return digest_find(bytes_str(name), digest);
}

const char *record_emqx_validate(const struct record_emqx *how)
{
    uint8_t digest = 0;
    if (!salt_is(how, "prefix") && !salt_is(how, "suffix") &&
        !salt_is(how, "disable")) {
        return "salt position must be prefix, suffix or disable";
    }
    if (!uses(how, "pbkdf2")) {
        return uses(how, "plain") || uses(how, "bcrypt") ||
                       find_digest(how, &digest)
                   ? NULL
                   : "hash algorithm must be plain, md5, sha, sha256, sha512, "
                     "pbkdf2 or bcrypt";
    }
    if (!find_digest(how, &digest)) {
        return "pbkdf2 requires mac_fun: " DIGEST_NAMES;
    }
    if (how->iterations == 0 || how->iterations > RECORD_ITERATIONS_MAX) {
        return "pbkdf2 requires iterations from 1 to 10000000";
    }
    return NULL;
}

/* Returns the size, or 0 if the text is not hexadecimal or too long. */
static size_t decode_hex(uint8_t *out, struct bytes text)
{
    if (text.len % 2 != 0 || text.len / 2 > RECORD_HASH_MAX) {
        return 0;
    }
    for (size_t i = 0; i < text.len / 2; i++) {
        int high = OPENSSL_hexchar2int(text.p[2 * i]);
        int low = OPENSSL_hexchar2int(text.p[2 * i + 1]);
        if (high < 0 || low < 0) {
            return 0;
        }
        out[i] = (uint8_t)(high << 4 | low);
    }
    return text.len / 2;
}

static const char *add_digest(struct buf *out, const struct record_emqx *how,
                              struct bytes hex, struct bytes salt)
{
    uint8_t hash[RECORD_HASH_MAX];
    uint8_t digest = 0;
    size_t size = decode_hex(hash, hex);
    (void)find_digest(how, &digest);
    if (salt.len > RECORD_SALT_MAX) {
        return "salt is longer than 64 bytes";
    }
    if (size < RECORD_HASH_MIN) {
        return "password hash is not 32 to 128 hexadecimal digits";
    }
    if (uses(how, "pbkdf2")) {
        buf_printf(out, "$pbkdf2$%s$%u$", digest_name(digest), how->iterations);
    } else if (size == digest_size(digest)) {
        buf_printf(out, "$salted$%s$%s$", digest_name(digest),
                   salt_is(how, "prefix") ? "prefix" : "suffix");
    } else {
        return "password hash has the wrong length for the hash algorithm (md5 "
               "has 32 digits, sha 40, sha256 64, sha512 128)";
    }
    base64_encode(out, salt, true);
    buf_add_u8(out, '$');
    base64_encode(out, bytes_of(hash, size), true);
    return NULL;
}

static const char *add_bcrypt(struct buf *out, struct bytes hash)
{
    struct record parsed;
    if (bcrypt_parse(&parsed, hash) != NULL) {
        return "password hash is not a bcrypt hash with a cost of 4 to 16";
    }
    buf_add(out, hash.p, hash.len);
    return NULL;
}

/* EMQX stores a plain password together with its salt. */
static const char *add_plain(struct buf *out, const struct record_emqx *how,
                             struct bytes stored, struct bytes salt)
{
    if (stored.len <= salt.len) {
        return "password is empty";
    }
    size_t size = stored.len - salt.len;
    bool prefix = salt_is(how, "prefix");
    if (!bytes_equal(salt,
                     bytes_of(stored.p + (prefix ? 0 : size), salt.len))) {
        return "plain password does not contain its salt; check the salt "
               "position";
    }
    struct bytes password = bytes_of(stored.p + (prefix ? salt.len : 0), size);
    return record_add_argon2id(out, password) == 0
               ? NULL
               : "not enough memory to hash the password";
}

const char *record_add_emqx(struct buf *out, const struct record_emqx *how,
                            struct bytes hash, struct bytes salt)
{
    const char *error = record_emqx_validate(how);
    if (error != NULL) {
        return error;
    }
    if (salt_is(how, "disable") && !uses(how, "pbkdf2")) {
        salt = (struct bytes){0};
    }
    if (uses(how, "plain")) {
        return add_plain(out, how, hash, salt);
    }
    if (uses(how, "bcrypt") || bcrypt_has_prefix(hash)) {
        return add_bcrypt(out, hash);
    }
    return add_digest(out, how, hash, salt);
}

static bool add_emqx4_secret(struct buf *out, struct bytes secret)
{
    static const struct {
        const char *algorithm;
        size_t digits;
    } hashes[] = {{"md5", 32}, {"sha", 40}, {"sha256", 64}, {"sha512", 128}};
    for (size_t i = 0; i < sizeof hashes / sizeof hashes[0]; i++) {
        size_t digits = hashes[i].digits;
        if (secret.len == digits || secret.len == digits + EMQX4_SALT_SIZE) {
            const struct record_emqx how = {.algorithm = hashes[i].algorithm};
            struct bytes salt = bytes_of(secret.p, secret.len - digits);
            return add_digest(out, &how, bytes_of(secret.p + salt.len, digits),
                              salt) == NULL;
        }
    }
    return false;
}

const char *record_add_emqx4(struct buf *out, struct bytes password)
{
    uint8_t secret[EMQX4_SALT_SIZE + EMQX4_DIGITS_MAX];
    ssize_t size = base64_decode_exact(secret, sizeof secret, password, true);
    /* Early versions export the secret without Base64. */
    bool added =
        (size > 0 && add_emqx4_secret(out, bytes_of(secret, (size_t)size))) ||
        add_emqx4_secret(out, password);
    explicit_bzero(secret, sizeof secret);
    return added ? NULL
                 : "the password is not an md5, sha, sha256 or sha512 hash";
}

const char *record_add_dynsec(struct buf *out, struct bytes hash,
                              struct bytes salt, uint32_t iterations)
{
    uint8_t decoded[RECORD_HASH_MAX];
    if (iterations == 0 || iterations > RECORD_ITERATIONS_MAX) {
        return "iterations must be 1 to 10000000";
    }
    if (base64_decode_exact(decoded, RECORD_SALT_MAX, salt, true) <= 0) {
        return "salt is not 1 to 64 bytes in Base64";
    }
    if (base64_decode_exact(decoded, sizeof decoded, hash, true) !=
        DYNSEC_HASH_SIZE) {
        return "password hash is not 64 bytes in Base64";
    }
    buf_printf(out, "$7$%u$%.*s$%.*s", iterations, (int)salt.len,
               (const char *)salt.p, (int)hash.len, (const char *)hash.p);
    return NULL;
}
