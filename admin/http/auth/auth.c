#include "admin/http/auth/auth.h"

#include "admin/json/reply.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"

#include <argon2.h>
#include <arpa/inet.h>
#include <assert.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <pthread.h>
#include <stdio.h>

#define KNOWN_MAX 64u
/* Fingerprints are stored, so other values would end logins. */
#define FINGERPRINT_PASSES     2u
#define FINGERPRINT_MEMORY_KIB (19u << 10)

struct token {
    char id[AUTH_ID_SIZE]; /* empty: free */
    struct auth_login login;
    uint64_t used_ms;
};

/* Somebody who gave wrong passwords: a user from an address, a user, or an
 * address. */
struct guesser {
    uint64_t who; /* hash; 0: free */
    uint64_t last_ms;
    unsigned count;
};

struct auth {
    uint8_t key[32];
    uint8_t known[KNOWN_MAX][AUTH_HASH_SIZE]; /* a ring */
    size_t known_next;
    struct token tokens[AUTH_TOKENS_MAX];
    struct guesser guessers[AUTH_GUESSERS_MAX];
    uint64_t friends[AUTH_FRIENDS_MAX]; /* a ring: users from addresses */
    size_t friend_next;
    /* A ring: each wrong secret of a user from an address, by keyed hash. */
    struct guesser failures[AUTH_GUESSERS_MAX];
    size_t failure_next;
};

struct auth *auth_create(void)
{
    struct auth *a = mem_zalloc(1, sizeof *a);
    rand_secret(a->key, sizeof a->key);
    return a;
}

void auth_destroy(struct auth *a)
{
    if (a != NULL) {
        explicit_bzero(a, sizeof *a);
        mem_free(a);
    }
}

static EVP_MD *sha256;

/* With EVP_sha256(), each call would search for the implementation. */
static void fetch_sha256(void)
{
    sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
}

void auth_hash(struct bytes secret, uint8_t *out)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, fetch_sha256);
    if (EVP_Digest(secret.p, secret.len, out, NULL, sha256, NULL) != 1) {
        fatal("admin", "SHA-256 is not available");
    }
}

static void hash_keyed(const struct auth *a, struct bytes record,
                       struct bytes password, uint8_t *out)
{
    unsigned len = AUTH_HASH_SIZE;
    struct buf text = {0};
    buf_add_blob(&text, record);
    buf_add_blob(&text, password);
    if (HMAC(EVP_sha256(), a->key, sizeof a->key, text.data, text.len, out,
             &len) == NULL) {
        fatal("admin", "HMAC-SHA-256 is not available");
    }
    explicit_bzero(text.data, text.len);
    buf_close(&text);
}

/* ---- wrong passwords */
enum scope { USER_FROM_ADDRESS, USER, ADDRESS, SCOPES };
static const struct {
    unsigned free; /* wrong ones that cost nothing */
    uint64_t max_ms;
} scopes[SCOPES] = {
    [USER_FROM_ADDRESS] = {AUTH_GUESSES, AUTH_WAIT_MAX_MS},
    [USER] = {20, 60 * 1000},
    [ADDRESS] = {50, 60 * 1000},
};

/* Of IPv6 the first 64 bits count: what lies behind them is the guesser's
 * choice. */
static struct bytes network_of(struct bytes address, struct in6_addr *v6)
{
    char text[INET6_ADDRSTRLEN];
    (void)snprintf(text, sizeof text, "%.*s", (int)address.len,
                   (const char *)address.p);
    bool whole = inet_pton(AF_INET6, text, v6) != 1 || IN6_IS_ADDR_V4MAPPED(v6);
    return whole ? address : bytes_of(v6->s6_addr, 8);
}

static uint64_t who_of(enum scope scope, struct bytes address,
                       struct bytes user)
{
    uint64_t hash = (uint64_t)scope + 1;
    if (scope != ADDRESS) {
        hash = hash_u64(hash ^ hash_bytes(user.p, user.len));
    }
    if (scope != USER) {
        struct in6_addr v6;
        struct bytes network = network_of(address, &v6);
        hash = hash_u64(hash ^ hash_bytes(network.p, network.len));
    }
    return hash == 0 ? 1 : hash;
}

/* `table` has AUTH_GUESSERS_MAX entries. */
static struct guesser *guesser_find(struct guesser *table, uint64_t who)
{
    for (size_t i = 0; i < AUTH_GUESSERS_MAX; i++) {
        if (table[i].who == who) {
            return &table[i];
        }
    }
    return NULL;
}

/* A free place, or that of the one who guessed least and longest ago: one who
 * waits is given up last. */
static struct guesser *guesser_place(struct auth *a)
{
    struct guesser *best = &a->guessers[0];
    for (size_t i = 0; i < AUTH_GUESSERS_MAX; i++) {
        struct guesser *g = &a->guessers[i];
        if (g->who == 0) {
            return g;
        }
        if (g->count < best->count ||
            (g->count == best->count && g->last_ms < best->last_ms)) {
            best = g;
        }
    }
    return best;
}

/* `g` may be NULL. */
static uint64_t scope_wait(struct guesser *g, enum scope scope, uint64_t now_ms)
{
    if (g != NULL && now_ms - g->last_ms >= AUTH_WAIT_MAX_MS) {
        g->count = 0;
    }
    if (g == NULL || g->count < scopes[scope].free) {
        return 0;
    }
    unsigned doubled = g->count - scopes[scope].free;
    uint64_t wait =
        doubled < 8 ? (uint64_t)AUTH_WAIT_MS << doubled : scopes[scope].max_ms;
    if (wait > scopes[scope].max_ms) {
        wait = scopes[scope].max_ms;
    }
    return g->last_ms + wait > now_ms ? g->last_ms + wait - now_ms : 0;
}

static bool is_friend(const struct auth *a, uint64_t who)
{
    for (size_t i = 0; i < AUTH_FRIENDS_MAX; i++) {
        if (a->friends[i] == who) {
            return true;
        }
    }
    return false;
}

static uint64_t failure_of(const struct auth *a, struct bytes address,
                           struct bytes user, struct bytes secret)
{
    uint64_t who = who_of(USER_FROM_ADDRESS, address, user);
    uint8_t hash[AUTH_HASH_SIZE];
    uint64_t failure;
    hash_keyed(a, bytes_of(&who, sizeof who), secret, hash);
    memcpy(&failure, hash, sizeof failure);
    return failure | 1;
}

uint64_t auth_wait_ms(struct auth *a, struct bytes address, struct bytes user,
                      struct bytes secret, uint64_t now_ms)
{
    uint64_t longest = 0;
    bool known = is_friend(a, who_of(USER_FROM_ADDRESS, address, user));
    for (unsigned scope = 0; scope < SCOPES; scope++) {
        if (scope == USER && known) {
            continue; /* others guessed, from elsewhere */
        }
        uint64_t who = who_of(scope, address, user);
        uint64_t wait =
            scope_wait(guesser_find(a->guessers, who), scope, now_ms);
        longest = wait > longest ? wait : longest;
    }
    /* A blocked caller must not learn which secrets others have sent. */
    if (longest > 0) {
        return longest;
    }
    uint64_t failure = failure_of(a, address, user, secret);
    return scope_wait(guesser_find(a->failures, failure), USER_FROM_ADDRESS,
                      now_ms);
}

/* Returns false if this failure is a repeat. */
static bool count_failure(struct auth *a, uint64_t failure, uint64_t now_ms)
{
    struct guesser *g = guesser_find(a->failures, failure);
    bool is_new = g == NULL;
    if (is_new) {
        g = &a->failures[a->failure_next++ % AUTH_GUESSERS_MAX];
        *g = (struct guesser){.who = failure};
    }
    g->count++;
    g->last_ms = now_ms;
    return is_new;
}

void auth_note_wrong(struct auth *a, struct bytes address, struct bytes user,
                     struct bytes secret, uint64_t now_ms)
{
    if (!count_failure(a, failure_of(a, address, user, secret), now_ms)) {
        return;
    }
    for (unsigned scope = 0; scope < SCOPES; scope++) {
        uint64_t who = who_of(scope, address, user);
        struct guesser *g = guesser_find(a->guessers, who);
        if (g == NULL) {
            g = guesser_place(a);
            *g = (struct guesser){.who = who};
        }
        g->count++;
        g->last_ms = now_ms;
    }
}

void auth_note_right(struct auth *a, struct bytes address, struct bytes user)
{
    uint64_t who = who_of(USER_FROM_ADDRESS, address, user);
    struct guesser *g = guesser_find(a->guessers, who);
    if (g != NULL) {
        *g = (struct guesser){0};
    }
    auth_note_address(a, address, user);
}

void auth_note_address(struct auth *a, struct bytes address, struct bytes user)
{
    uint64_t who = who_of(USER_FROM_ADDRESS, address, user);
    if (!is_friend(a, who)) {
        a->friends[a->friend_next++ % AUTH_FRIENDS_MAX] = who;
    }
}

/* ---- right passwords */
bool auth_is_known(const struct auth *a, struct bytes record,
                   struct bytes password)
{
    uint8_t hash[AUTH_HASH_SIZE];
    bool known = false;
    hash_keyed(a, record, password, hash);
    for (size_t i = 0; i < KNOWN_MAX; i++) {
        known |= bytes_equal_secret(bytes_of(hash, sizeof hash),
                                    bytes_of(a->known[i], AUTH_HASH_SIZE));
    }
    return known;
}

void auth_know(struct auth *a, struct bytes record, struct bytes password)
{
    hash_keyed(a, record, password, a->known[a->known_next++ % KNOWN_MAX]);
}

uint64_t auth_fingerprint(const char *cluster_name, struct bytes password)
{
    uint8_t salt[AUTH_HASH_SIZE];
    uint8_t hash[sizeof(uint64_t)];
    auth_hash(bytes_str(cluster_name), salt);
    if (argon2id_hash_raw(FINGERPRINT_PASSES, FINGERPRINT_MEMORY_KIB, 1,
                          password.p, password.len, salt, sizeof salt, hash,
                          sizeof hash) != ARGON2_OK) {
        fatal("admin", "argon2id is not available");
    }
    struct reader in = reader_of(bytes_of(hash, sizeof hash));
    return reader_u64(&in) | 1;
}

/* ---- tokens */
void auth_token_id(struct bytes token, char *out)
{
    uint8_t hash[AUTH_HASH_SIZE];
    struct buf text = {0};
    auth_hash(token, hash);
    hex_encode(&text, bytes_of(hash, sizeof hash));
    memcpy(out, text.data, text.len);
    out[text.len] = '\0';
    buf_close(&text);
}

uint64_t auth_token_node(struct bytes token)
{
    uint64_t node;
    bool valid = token.len == AUTH_TOKEN_SIZE - 1 &&
                 text_hex(bytes_of(token.p, 2), &node);
    return valid ? node : 0;
}

static bool is_fresh(const struct token *t, uint64_t now_ms)
{
    return t->id[0] != '\0' && now_ms - t->used_ms < AUTH_TOKEN_MS;
}

/* The one that was used least recently, of all or, if he has his share, of the
 * user himself: nobody can log the others out. */
static struct token *token_place(struct auth *a, const char *user,
                                 uint64_t now_ms)
{
    struct token *free = NULL;
    struct token *oldest = &a->tokens[0];
    struct token *own = NULL;
    size_t own_count = 0;
    for (size_t i = 0; i < AUTH_TOKENS_MAX; i++) {
        struct token *t = &a->tokens[i];
        if (!is_fresh(t, now_ms)) {
            free = t;
            continue;
        }
        oldest = t->used_ms < oldest->used_ms ? t : oldest;
        if (strcmp(t->login.user, user) == 0) {
            own = own == NULL || t->used_ms < own->used_ms ? t : own;
            own_count++;
        }
    }
    return own_count >= AUTH_TOKENS_OF_USER ? own
           : free != NULL                   ? free
                                            : oldest;
}

void auth_token_create(struct auth *a, uint64_t node,
                       const struct auth_login *login, uint64_t now_ms,
                       char *out)
{
    uint8_t random[AUTH_TOKEN_SIZE / 2];
    struct buf text = {0};
    struct token *t = token_place(a, login->user, now_ms);
    rand_secret(random, sizeof random);
    random[0] = (uint8_t)node;
    hex_encode(&text, bytes_of(random, sizeof random));
    assert(text.len == AUTH_TOKEN_SIZE - 1);
    memcpy(out, text.data, text.len);
    out[text.len] = '\0';
    *t = (struct token){.login = *login, .used_ms = now_ms};
    t->login.issuer = node;
    auth_token_id(buf_bytes(&text), t->id);
    explicit_bzero(text.data, text.len);
    buf_close(&text);
}

/* By hash: how long the search takes tells nothing of a token. */
static struct token *token_find(struct auth *a, struct bytes id)
{
    for (size_t i = 0; i < AUTH_TOKENS_MAX; i++) {
        struct token *t = &a->tokens[i];
        if (t->id[0] != '\0' && bytes_equal_str(id, t->id)) {
            return t;
        }
    }
    return NULL;
}

const struct auth_login *auth_token_use(struct auth *a, struct bytes id,
                                        uint64_t now_ms)
{
    struct token *t = token_find(a, id);
    if (t == NULL || !is_fresh(t, now_ms)) {
        return NULL;
    }
    t->used_ms = now_ms;
    return &t->login;
}

void auth_tokens_each(const struct auth *a, uint64_t now_ms,
                      void (*fn)(void *ctx, struct bytes id,
                                 const struct auth_login *login,
                                 uint64_t idle_ms),
                      void *ctx)
{
    for (size_t i = 0; i < AUTH_TOKENS_MAX; i++) {
        const struct token *t = &a->tokens[i];
        if (is_fresh(t, now_ms)) {
            fn(ctx, bytes_str(t->id), &t->login, now_ms - t->used_ms);
        }
    }
}

void auth_token_end(struct auth *a, struct bytes id)
{
    struct token *t = token_find(a, id);
    if (t != NULL) {
        *t = (struct token){0};
    }
}

void auth_tokens_end_of_user(struct auth *a, const char *user)
{
    for (size_t i = 0; i < AUTH_TOKENS_MAX; i++) {
        if (strcmp(a->tokens[i].login.user, user) == 0) {
            a->tokens[i] = (struct token){0};
        }
    }
}
