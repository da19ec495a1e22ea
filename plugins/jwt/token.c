#include "plugins/jwt/token.h"

#include "base/mem.h"

#include <ctype.h>
#include <errno.h>
#include <jwt.h>
#include <stdio.h>
#include <stdlib.h>

#define KEY_SIZE_MAX 16384u

/* ---- keys */
static const struct {
    const char *name;
    jwt_alg_t algorithm;
    size_t secret_min; /* bytes of a shared secret (RFC 7518 §3.2); 0: PEM */
} algorithms[] = {{"HS256", JWT_ALG_HS256, 32}, {"HS384", JWT_ALG_HS384, 48},
                  {"HS512", JWT_ALG_HS512, 64}, {"RS256", JWT_ALG_RS256, 0},
                  {"RS384", JWT_ALG_RS384, 0},  {"RS512", JWT_ALG_RS512, 0},
                  {"ES256", JWT_ALG_ES256, 0},  {"ES384", JWT_ALG_ES384, 0},
                  {"ES512", JWT_ALG_ES512, 0}};

/* Without the newline that editors put behind the last line. */
static int read_key(struct buf *out, const char *path)
{
    FILE *f = fopen(path, "re");
    if (f == NULL) {
        return errno;
    }
    uint8_t *to = buf_reserve(out, KEY_SIZE_MAX + 1);
    out->len = fread(to, 1, KEY_SIZE_MAX + 1, f);
    int rc = ferror(f) != 0 ? EIO : out->len > KEY_SIZE_MAX ? EFBIG : 0;
    (void)fclose(f);
    while (out->len > 0 &&
           (to[out->len - 1] == '\n' || to[out->len - 1] == '\r')) {
        out->len--;
    }
    return rc;
}

/* Of the right kind, and no weaker than its algorithm? */
static bool check_key(const struct token_key *k, size_t secret_min,
                      const char *path, char *error, size_t error_size)
{
    static const char pem[] = "-----BEGIN PUBLIC KEY-----";
    bool is_pem = k->key.len > 0 &&
                  memmem(k->key.data, k->key.len, pem, sizeof pem - 1) != NULL;
    if (secret_min == 0 && !is_pem) {
        (void)snprintf(error, error_size,
                       "jwt: %s holds no public key in PEM (%s)", path, pem);
        return false;
    }
    if (secret_min > 0 && (is_pem || k->key.len < secret_min)) {
        (void)snprintf(error, error_size,
                       "jwt: a secret of %zu bytes at least is wanted in %s",
                       secret_min, path);
        return false;
    }
    return true;
}

int token_keys_add(struct token_keys *keys, const char *line, char *error,
                   size_t error_size)
{
    size_t word = strcspn(line, " ");
    const char *path = line + word + strspn(line + word, " ");
    size_t count = sizeof algorithms / sizeof algorithms[0];
    size_t i = 0;
    while (i < count && (strlen(algorithms[i].name) != word ||
                         strncmp(algorithms[i].name, line, word) != 0)) {
        i++;
    }
    if (i == count || path[0] == '\0' || keys->count == TOKEN_KEYS_MAX) {
        (void)snprintf(error, error_size,
                       "jwt: key wants ALGORITHM FILE, with HS256, RS256, "
                       "ES256, or these with 384 or 512, at most %u times",
                       TOKEN_KEYS_MAX);
        return -1;
    }
    struct token_key *k = &keys->v[keys->count++];
    k->algorithm = (int)algorithms[i].algorithm;
    int rc = read_key(&k->key, path);
    if (rc != 0) {
        (void)snprintf(error, error_size, "jwt: key %s cannot be read: %s",
                       path, strerror(rc));
        return -1;
    }
    return check_key(k, algorithms[i].secret_min, path, error, error_size) ? 0
                                                                           : -1;
}

void token_keys_close(struct token_keys *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        struct buf *key = &keys->v[i].key;
        if (key->data != NULL) {
            explicit_bzero(key->data, key->cap);
        }
        buf_close(key);
    }
    keys->count = 0;
}

/* ---- signatures */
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

/* A key of RSA is also bytes that an attacker could use as a secret: what
 * counts is that the token was made by the key's own algorithm. */
static json_t *verify_with(const struct token_key *k, const char *text)
{
    jwt_t *token = NULL;
    json_t *claims = NULL;
    if (jwt_decode(&token, text, k->key.data, (int)k->key.len) != 0) {
        return NULL;
    }
    if (jwt_get_alg(token) == (jwt_alg_t)k->algorithm) {
        char *json = jwt_get_grants_json(token, NULL);
        claims = json != NULL ? json_loads(json, 0, NULL) : NULL;
        free(json);
    }
    jwt_free(token);
    return claims;
}

json_t *token_verify(const struct token_keys *keys, struct bytes text)
{
    json_t *claims = NULL;
    if (text.len > TOKEN_SIZE_MAX || !token_is_one(text)) {
        return NULL;
    }
    char *copy = mem_strndup((const char *)text.p, text.len);
    for (size_t i = 0; claims == NULL && i < keys->count; i++) {
        claims = verify_with(&keys->v[i], copy);
    }
    explicit_bzero(copy, text.len);
    mem_free(copy);
    return claims;
}

/* ---- claims */
/* Seconds since 1970, perhaps with a fraction (RFC 7519 §2). False when it is
 * something else. */
static bool take_time(const json_t *claims, const char *name, double *out)
{
    const json_t *value = json_object_get(claims, name);
    *out = json_number_value(value);
    return value == NULL || (json_is_number(value) && *out > 0);
}

bool token_in_time(const json_t *claims, uint64_t now_s, unsigned leeway_s,
                   uint32_t *left_s)
{
    double end = 0;
    double begin = 0;
    double now = (double)now_s;
    *left_s = 0;
    if (!take_time(claims, "exp", &end) || !take_time(claims, "nbf", &begin) ||
        begin > now + leeway_s) {
        return false;
    }
    if (end == 0) {
        return true;
    }
    double left = end + leeway_s - now;
    *left_s = left >= UINT32_MAX ? UINT32_MAX : left > 0 ? (uint32_t)left : 0;
    return *left_s > 0;
}

static bool is_text(const json_t *value, struct bytes text)
{
    return json_is_string(value) &&
           bytes_equal(text, bytes_of(json_string_value(value),
                                      json_string_length(value)));
}

bool token_claims(const json_t *claims, const char *line,
                  const struct template_value *values, size_t count)
{
    size_t word = strcspn(line, " ");
    char *name = mem_strndup(line, word);
    const json_t *value = json_object_get(claims, name);
    struct buf text = {0};
    bool good = template_fill(&text, line + word + strspn(line + word, " "),
                              TEMPLATE_PLAIN, values, count) &&
                text.len > 0;
    bool found = is_text(value, buf_bytes(&text));
    for (size_t i = 0; i < json_array_size(value); i++) {
        found = found || is_text(json_array_get(value, i), buf_bytes(&text));
    }
    buf_close(&text);
    mem_free(name);
    return good && found;
}
