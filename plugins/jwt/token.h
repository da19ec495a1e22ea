/* JSON Web Tokens (RFC 7519) in the compact form of RFC 7515: parsing,
 * signature verification by libjose, and claims. Owner: any thread. */
#ifndef PLUGINS_JWT_TOKEN_H
#define PLUGINS_JWT_TOKEN_H

#include "plugins/jwt/keys.h"
#include "plugins/kit/template.h"

#define TOKEN_SIZE_MAX 16384u /* bytes */

struct token {
    json_t *jws; /* the three parts, as libjose reads them */
    json_t *header;
    json_t *claims;     /* not to be trusted before token_verify() */
    const char *key_id; /* "kid"; NULL: none */
    unsigned algorithm; /* a bit of keys_algorithm() */
};

/* Does it look like a token at all? If not, another plugin may know it. */
bool token_is_one(struct bytes text);
/* Returns NULL, or why the token is invalid. Call token_close() either way. */
const char *token_parse(struct token *out, struct bytes text);
void token_close(struct token *t); /* accepts a zeroed token */

enum token_result {
    TOKEN_VALID,
    TOKEN_BAD_SIGNATURE, /* its kid names a key, which did not sign it */
    TOKEN_UNKNOWN_KEY,
};
/* Tries every key of the token's algorithm, except those with another ID. */
enum token_result token_verify(const struct token *t, const struct keys *keys);

/* Is it good now (UNIX time in s), but for `leeway_s`? *left_s: for how long
 * yet, 0 when it says no end. */
bool token_in_time(const json_t *claims, uint64_t now_s, unsigned leeway_s,
                   uint32_t *left_s);
/* "NAME TEXT": the claim has to be this text, with placeholders, or, when it is
 * a list (as "aud" may be), to hold it. See claims_find() and claims_equal().
 */
bool token_claims(const json_t *claims, const char *line,
                  const struct template_value *values, size_t count);

#endif
