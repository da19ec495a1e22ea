/* What one node remembers of those who ask: who gave wrong passwords and has to
 * wait, who is logged in, which passwords were right a moment ago. Secrets are
 * kept as hashes only. Time is an argument (boot ms).
 *
 * Owner: the admin thread. Limits: AUTH_TOKENS_MAX tokens, AUTH_TOKENS_OF_USER
 * of one user (the one that was used least recently goes), AUTH_GUESSERS_MAX
 * guessers. */
#ifndef ADMIN_HTTP_AUTH_H
#define ADMIN_HTTP_AUTH_H

#include "base/bytes.h"

#define AUTH_TOKENS_MAX     256u
#define AUTH_TOKENS_OF_USER 32u
#define AUTH_FRIENDS_MAX    256u
#define AUTH_GUESSERS_MAX   1024u
#define AUTH_NAME_MAX       64u
#define AUTH_TOKEN_SIZE     67u /* the node in 2 digits, 256 random bits, a NUL */
#define AUTH_TOKEN_MS       (60u * 60 * 1000) /* from its last use */
#define AUTH_HASH_SIZE      32u
#define AUTH_ID_SIZE        (2 * AUTH_HASH_SIZE + 1)

struct auth;

struct auth *auth_create(void);
void auth_destroy(struct auth *a); /* accepts NULL */

/* ---- wrong passwords. From the 5th for a user from one address on each costs
 * a wait, 15 s first, doubled every time, at most 10 minutes; likewise from the
 * 20th for a user from anywhere and from the 50th of an address, at most a
 * minute. What others guess does not count for a user who comes from an address
 * that his password came from before, so that strangers cannot keep him out.
 * Of IPv6 addresses the first 64 bits count. Forgotten 10 minutes after the
 * last. */
#define AUTH_GUESSES     5u
#define AUTH_WAIT_MS     (15u * 1000)
#define AUTH_WAIT_MAX_MS (10u * 60 * 1000)

/* How long this address must wait before it tries this user with this secret;
 * 0: not at all. */
uint64_t auth_wait_ms(struct auth *a, struct bytes address, struct bytes user,
                      struct bytes secret, uint64_t now_ms);
/* A program that repeats an outdated secret is not guessing. Its repeats delay
 * only that secret, for this user from this address, because callers behind
 * NAT or a container's published port share an address. */
void auth_note_wrong(struct auth *a, struct bytes address, struct bytes user,
                     struct bytes secret, uint64_t now_ms);
/* Forgives what was wrong before, from this address. */
void auth_note_right(struct auth *a, struct bytes address, struct bytes user);
/* Only exempts this address from the limit on the user's failed logins. For a
 * cached password: a polling script must not reset its neighbours' failures. */
void auth_note_address(struct auth *a, struct bytes address, struct bytes user);

/* ---- passwords that were right: a keyed hash recognises them, so that scripts
 * do not pay for argon2id with every request. `record` is the stored hash. */
bool auth_is_known(const struct auth *a, struct bytes record,
                   struct bytes password);
void auth_know(struct auth *a, struct bytes record, struct bytes password);

/* Identifies a configured password: nodes of one cluster get the same value for
 * the same password. Never 0. It is as slow to compute as a password hash. */
uint64_t auth_fingerprint(const char *cluster_name, struct bytes password);

/* ---- tokens that the cluster does not store yet; see token_store.h */
struct auth_login {
    char user[AUTH_NAME_MAX + 1];
    uint64_t changed_ms; /* when the user's password was set last, at login */
    uint64_t configured; /* auth_fingerprint(); 0 for a stored password */
    uint64_t issuer;     /* a node id; set by auth_token_create() */
};
/* A new token into out[AUTH_TOKEN_SIZE]. */
void auth_token_create(struct auth *a, uint64_t node,
                       const struct auth_login *login, uint64_t now_ms,
                       char *out);
/* The node that made it; 0 when it cannot be a token. */
uint64_t auth_token_node(struct bytes token);
/* What may be told to other nodes of it: its hash, in hexadecimal, into
 * out[AUTH_ID_SIZE]. */
void auth_token_id(struct bytes token, char *out);
/* Its life begins anew; NULL: unknown or too old. Until the next call. */
const struct auth_login *auth_token_use(struct auth *a, struct bytes id,
                                        uint64_t now_ms);
/* Visits the tokens that have not expired. */
void auth_tokens_each(const struct auth *a, uint64_t now_ms,
                      void (*fn)(void *ctx, struct bytes id,
                                 const struct auth_login *login,
                                 uint64_t idle_ms),
                      void *ctx);
void auth_token_end(struct auth *a, struct bytes id);
void auth_tokens_end_of_user(struct auth *a, const char *user);

/* SHA-256 into out[AUTH_HASH_SIZE]: for secrets of 256 random bits, which need
 * no slow hash. */
void auth_hash(struct bytes secret, uint8_t *out);

#endif
