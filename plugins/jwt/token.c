#include "plugins/jwt/token.h"

#include "plugins/jwt/claims.h"

#include <ctype.h>
#include <jose/b64.h>
#include <jose/jws.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <strings.h>

/* ---- parsing */
bool token_is_one(struct bytes text)
{
    unsigned dots = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.p[i];
        dots += c == '.' ? 1 : 0;
        if (c >= 0x80 || (!isalnum(c) && c != '-' && c != '_' && c != '.')) {
            return false;
        }
    }
    return dots == 2 && text.p[0] == 'e'; /* "{" of the header */
}

/* Other types, such as logout+jwt, are signed with the same keys but are not
 * meant to grant access (RFC 8725 §3.11). at+jwt is from RFC 9068. */
static bool is_access_token(const json_t *header)
{
    static const char prefix[] = "application/";
    const char *type = json_string_value(json_object_get(header, "typ"));
    if (type == NULL) {
        return true;
    }
    if (strncasecmp(type, prefix, sizeof prefix - 1) == 0) {
        type += sizeof prefix - 1;
    }
    return strcasecmp(type, "JWT") == 0 || strcasecmp(type, "at+jwt") == 0 ||
           strcasecmp(type, "JOSE") == 0;
}

static json_t *decode_part(const json_t *jws, const char *name)
{
    char decoded[TOKEN_SIZE_MAX];
    size_t size =
        jose_b64_dec(json_object_get(jws, name), decoded, sizeof decoded);
    return size <= sizeof decoded ? claims_parse(bytes_of(decoded, size))
                                  : NULL;
}

const char *token_parse(struct token *out, struct bytes text)
{
    *out = (struct token){0};
    if (text.len > TOKEN_SIZE_MAX || !token_is_one(text)) {
        return "it is not a JSON Web Token of at most 16384 bytes";
    }
    const char *header = (const char *)text.p;
    const char *end = header + text.len;
    const char *payload = (const char *)memchr(header, '.', text.len) + 1;
    const char *signature = (const char *)memrchr(header, '.', text.len) + 1;
    out->jws = json_pack("{s:s%,s:s%,s:s%}", "protected", header,
                         (size_t)(payload - 1 - header), "payload", payload,
                         (size_t)(signature - 1 - payload), "signature",
                         signature, (size_t)(end - signature));
    out->header = decode_part(out->jws, "protected");
    out->claims = decode_part(out->jws, "payload");
    if (!json_is_object(out->header) || !json_is_object(out->claims)) {
        return "its header or payload is not a JSON object";
    }
    out->key_id = json_string_value(json_object_get(out->header, "kid"));
    out->algorithm = keys_algorithm(
        bytes_str(json_string_value(json_object_get(out->header, "alg"))));
    if (out->algorithm == 0) {
        return "alg is not supported";
    }
    if (json_object_get(out->header, "crit") != NULL) { /* RFC 7515 §4.1.11 */
        return "critical header parameters (crit) are not supported";
    }
    return is_access_token(out->header) ? NULL : "typ is not JWT or at+jwt";
}

void token_close(struct token *t)
{
    const json_t *signature = json_object_get(t->jws, "signature");
    if (signature != NULL) {
        explicit_bzero((char *)json_string_value(signature),
                       json_string_length(signature));
    }
    json_decref(t->jws);
    json_decref(t->header);
    json_decref(t->claims);
    *t = (struct token){0};
}

/* ---- signatures */
static void ignore_error(void *misc, const char *file, int line, uint64_t code,
                         const char *format, va_list args)
{
}

/* RSASSA-PKCS1-v1_5 (RFC 7518 §3.3) with a key that libjose refuses. */
static bool is_signed_by_short_rsa(const struct token *t, EVP_PKEY *pkey)
{
    const json_t *header = json_object_get(t->jws, "protected");
    const json_t *payload = json_object_get(t->jws, "payload");
    const EVP_MD *digest = keys_algorithm_digest(t->algorithm);
    uint8_t signature[KEYS_RSA_BITS_MIN / 8];
    size_t size = jose_b64_dec(json_object_get(t->jws, "signature"), signature,
                               sizeof signature);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool valid = ctx != NULL && size <= sizeof signature &&
                 EVP_DigestVerifyInit(ctx, NULL, digest, NULL, pkey) == 1 &&
                 EVP_DigestVerifyUpdate(ctx, json_string_value(header),
                                        json_string_length(header)) == 1 &&
                 EVP_DigestVerifyUpdate(ctx, ".", 1) == 1 &&
                 EVP_DigestVerifyUpdate(ctx, json_string_value(payload),
                                        json_string_length(payload)) == 1 &&
                 EVP_DigestVerifyFinal(ctx, signature, size) == 1;
    EVP_MD_CTX_free(ctx);
    ERR_clear_error();
    return valid;
}

static bool is_signed_by(const struct token *t, const struct key *key)
{
    const json_t *signature = json_object_get(t->jws, "signature");
    if ((key->algorithms & t->algorithm) == 0 ||
        jose_b64_dec(signature, NULL, 0) != key->signature_size) {
        return false;
    }
    if (key->short_rsa != NULL) {
        return is_signed_by_short_rsa(t, key->short_rsa);
    }
    jose_cfg_t *cfg = jose_cfg();
    if (cfg == NULL) {
        return false;
    }
    jose_cfg_set_err_func(cfg, ignore_error, NULL); /* default: stderr */
    bool valid = jose_jws_ver(cfg, t->jws, NULL, key->jwk, true);
    jose_cfg_decref(cfg);
    ERR_clear_error();
    return valid;
}

enum token_result token_verify(const struct token *t, const struct keys *keys)
{
    enum token_result result = TOKEN_UNKNOWN_KEY;
    for (size_t i = 0; i < keys->count; i++) {
        const struct key *key = &keys->v[i];
        bool both_named = key->id != NULL && t->key_id != NULL;
        if (both_named && strcmp(key->id, t->key_id) != 0) {
            continue;
        }
        if (is_signed_by(t, key)) {
            return TOKEN_VALID;
        }
        result = both_named ? TOKEN_BAD_SIGNATURE : result;
    }
    return result;
}

/* ---- claims */
bool token_in_time(const json_t *claims, uint64_t now_s, unsigned leeway_s,
                   uint32_t *left_s)
{
    double end = 0;
    double begin = 0;
    double now = (double)now_s;
    *left_s = 0;
    const json_t *exp = json_object_get(claims, "exp");
    const json_t *nbf = json_object_get(claims, "nbf");
    if ((exp != NULL && !claims_read_time(exp, &end)) ||
        (nbf != NULL && !claims_read_time(nbf, &begin)) ||
        begin > now + leeway_s) {
        return false;
    }
    if (exp == NULL) {
        return true;
    }
    double left = end + leeway_s - now;
    *left_s = left >= UINT32_MAX ? UINT32_MAX : left > 0 ? (uint32_t)left : 0;
    return *left_s > 0;
}

bool token_claims(const json_t *claims, const char *line,
                  const struct template_value *values, size_t count)
{
    size_t word = strcspn(line, " ");
    const json_t *value = claims_find(claims, bytes_of(line, word));
    struct buf text = {0};
    bool good = template_fill(&text, line + word + strspn(line + word, " "),
                              TEMPLATE_PLAIN, values, count) &&
                text.len > 0;
    bool found = claims_equal(value, buf_bytes(&text));
    for (size_t i = 0; i < json_array_size(value); i++) {
        found =
            found || claims_equal(json_array_get(value, i), buf_bytes(&text));
    }
    buf_close(&text);
    return good && found;
}
