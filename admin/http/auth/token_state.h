/* What nodes know about one Bearer token, and how their knowledge combines.
 * Only the token's SHA-256 hash, its id, is stored or sent. Times are the
 * cluster's date in UNIX ms. Pure. */
#ifndef ADMIN_HTTP_AUTH_TOKEN_STATE_H
#define ADMIN_HTTP_AUTH_TOKEN_STATE_H

#include "admin/http/auth/auth.h"

#include <jansson.h>

struct token_state {
    uint64_t cluster; /* the identity, which a restore changes */
    uint64_t applied; /* the log index at which `stored` was read */
    bool stored;      /* the replicated state has the token */
    bool pending;     /* its issuer holds it, and has not stored it yet */
    bool revoked;
    bool vouched; /* a node still has the configured password of the login */
    uint64_t used_ms;
    struct auth_login login; /* if stored or pending */
};

/* The stored form holds `cluster`, `login` and `used_ms`. */
void token_row_encode(struct buf *out, const struct token_state *s);
/* False if the row is malformed. */
bool token_row_decode(struct token_state *out, struct bytes row);

/* The body of a node's answer to GET /internal/tokens/ID. Its status is 200
 * for a pending token and 404 otherwise, which versions up to 0.4.0 expect. */
json_t *token_state_json(const struct token_state *s);
/* Adds such an answer, of any version. `body` may be NULL. */
void token_state_merge(struct token_state *s, int status, const json_t *body);

/* A use in the future counts as idle time too: the date was set back. */
uint64_t token_idle_ms(const struct token_state *s, uint64_t now_ms);
/* The caller must also check that the user's password is unchanged. */
bool token_is_valid(const struct token_state *s, uint64_t now_ms);

#endif
