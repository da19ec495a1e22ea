/* Replicates Bearer tokens as settings:
 *
 *   api_token/ID       written once by the issuer, and deleted by a logout
 *   api_token/ID/used  the last use, written about once a minute
 *
 * A use has its own setting, so that it cannot undo a concurrent logout. Until
 * a token is stored, it is pending in its issuer's memory (auth.h), so a login
 * needs no quorum. Each node also remembers the latest logouts, and deletes
 * their settings whenever it finds them. The leader deletes expired tokens, and
 * the least recently used ones beyond the limits.
 *
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_TOKEN_STORE_H
#define ADMIN_HTTP_AUTH_TOKEN_STORE_H

#include "admin/http/auth/token_state.h"
#include "admin/http/core/context.h"

#define STORED_TOKENS_MAX     8192U
#define STORED_TOKENS_OF_USER 1024U

struct token_store *token_store_create(void);
/* Once a second. */
void token_store_tick(struct http *h);

/* Each of these three sets q->token to what this node knows, and calls `then`.
 * The last two propose their change if there is a quorum, and wait briefly for
 * it. Otherwise it follows when the quorum returns. */
typedef void token_fn(struct request *q);
void token_store_read(struct request *q, struct bytes id, token_fn *then);
void token_store_add(struct request *q, struct bytes id, token_fn *then);
void token_store_remove(struct request *q, struct bytes id, token_fn *then);

void token_store_note_use(struct http *h, struct bytes id, uint64_t now_ms);
/* This node refuses the token from now on. */
void token_store_revoke(struct http *h, struct bytes id);
/* A reload has changed this node's configured password: revokes the tokens that
 * any node has issued to the user admin for another password. */
void token_store_reset_admin(struct http *h);

/* The archive keeps the revoked ids, so that a logout without a quorum survives
 * a restart. Decoding returns false if the data is malformed. */
uint64_t token_store_revision(const struct http *h);
void token_store_encode(struct http *h, struct buf *out);
bool token_store_decode(struct http *h, struct bytes data);

void token_store_destroy(struct token_store *t);

#endif
