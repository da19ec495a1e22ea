#include "plugins/passwd/users.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#define NAME_MAX_BYTES 65535u
/* A single new hash is a new password, however small the file is. */
#define REHASHED_MIN 2u

struct user {
    struct hashmap_node by_name;
    struct record record;
    struct bytes name; /* behind the struct */
    uint64_t digest;   /* of the hash's text */
    char stamp[17];    /* the digest in hexadecimal, from before any rehash */
    /* It is missing from a doubtful file. It cannot log in, but keeps its stamp
     * for the next reload. */
    bool absent;
};

struct users {
    struct hashmap by_name;
    struct user **v;     /* all, in the order of the file */
    struct user **scram; /* those with SCRAM */
    size_t count, cap, scram_count, scram_cap;
    size_t absent_count; /* they follow the others in `v` */
    enum users_doubt doubt; /* of the file by itself, so not USERS_REHASHED */
    /* Stable while the file's first entry is: made-up salts must not change
     * with a restart, nor from node to node, when real ones do not. */
    uint8_t key[SCRAM_KEY_SIZE];
};

static bool is_user(const struct hashmap_node *node, const void *key)
{
    const struct user *u = container_of((struct hashmap_node *)(uintptr_t)node,
                                        struct user, by_name);
    return bytes_equal(u->name, *(const struct bytes *)key);
}

static struct user *find(const struct users *u, struct bytes name)
{
    struct hashmap_node *n =
        hashmap_get(&u->by_name, hash_bytes(name.p, name.len), is_user, &name);
    return n == NULL ? NULL : container_of(n, struct user, by_name);
}

static struct user *add(struct users *u, struct bytes name, bool absent)
{
    struct user *user = mem_zalloc(1, sizeof *user + name.len);
    memcpy(user + 1, name.p, name.len);
    user->name = bytes_of(user + 1, name.len);
    user->absent = absent;
    hashmap_add(&u->by_name, &user->by_name, hash_bytes(name.p, name.len));
    assert(absent || u->absent_count == 0);
    size_t at = u->count + u->absent_count;
    u->v = mem_grow(u->v, &u->cap, at + 1, sizeof(struct user *));
    u->v[at] = user;
    *(absent ? &u->absent_count : &u->count) += 1;
    return user;
}

static const char *name_error(struct bytes name)
{
    if (name.len > NAME_MAX_BYTES) {
        return "the user name is longer than 65535 bytes";
    }
    for (size_t i = 0; i < name.len; i++) {
        if (name.p[i] < 0x20 || name.p[i] == 0x7F) {
            return "the user name has a control character";
        }
    }
    return NULL;
}

/* Messages never show the hash: it may be a password. */
static int add_entry(void *ctx, struct lines *lines, struct bytes name,
                     struct bytes hash, char *error, size_t error_size)
{
    struct users *u = ctx;
    const char *wrong = name_error(name);
    if (wrong != NULL) {
        return lines_error(lines, error, error_size, "%s", wrong);
    }
    struct record r;
    wrong = record_parse(&r, hash);
    if (wrong != NULL) {
        return lines_error(lines, error, error_size, "user \"%.64s\" %s",
                           LOG_TEXT(name.p, name.len), wrong);
    }
    struct user *user = find(u, name);
    if (user != NULL) {
        lines_warn(lines,
                   "duplicate user '%.64s'; this line replaces the earlier one",
                   LOG_TEXT(name.p, name.len));
    } else {
        user = add(u, name, false);
    }
    user->record = r;
    user->digest = hash_bytes(hash.p, hash.len);
    (void)snprintf(user->stamp, sizeof user->stamp, "%016" PRIx64,
                   user->digest);
    explicit_bzero(&r, sizeof r);
    return 0;
}

static void list_scram_users(struct users *u)
{
    for (size_t i = 0; i < u->count; i++) {
        if (u->v[i]->record.kind == RECORD_SCRAM) {
            u->scram = mem_grow(u->scram, &u->scram_cap, u->scram_count + 1,
                                sizeof(struct user *));
            u->scram[u->scram_count++] = u->v[i];
        }
    }
}

int users_create(struct users **out, struct lines *lines, char *error,
                 size_t error_size)
{
    struct users *u = mem_zalloc(1, sizeof *u);
    int rc =
        lines_read_entries(lines, "USER:HASH", add_entry, u, error, error_size);
    if (rc != 0) {
        users_destroy(u);
        return rc;
    }
    list_scram_users(u);
    if (u->count == 0 || lines->skipped > 0) {
        u->doubt = u->count == 0 ? USERS_EMPTY : USERS_INVALID;
    }
    if (u->count > 0) {
        const struct user *first = u->scram_count > 0 ? u->scram[0] : u->v[0];
        rc = scram_hmac(u->key,
                        bytes_of(first->record.hash, first->record.hash_size),
                        bytes_str("avocet: users who do not exist"));
        assert(rc == 0);
    }
    *out = u;
    return 0;
}

void users_destroy(struct users *u)
{
    if (u == NULL) {
        return;
    }
    for (size_t i = 0; i < u->count + u->absent_count; i++) {
        explicit_bzero(&u->v[i]->record, sizeof u->v[i]->record);
        mem_free(u->v[i]);
    }
    hashmap_close(&u->by_name);
    mem_free(u->v);
    mem_free(u->scram);
    explicit_bzero(u->key, sizeof u->key);
    mem_free(u);
}

bool users_are_none(const struct users *u)
{
    return u->count + u->absent_count == 0;
}

bool users_have_scram(const struct users *u)
{
    return u->scram_count > 0;
}

const struct record *users_find(const struct users *u, struct bytes name)
{
    const struct user *user = find(u, name);
    return user == NULL || user->absent ? NULL : &user->record;
}

const char *users_stamp(const struct users *u, struct bytes name)
{
    const struct user *user = find(u, name);
    return user == NULL || user->absent ? NULL : user->stamp;
}

/* Each hash has a random salt, so a tool that writes the whole file changes all
 * hashes, even if no password has changed. */
static bool is_rehashed(const struct users *u, const struct users *previous)
{
    size_t kept = 0;
    size_t changed = 0;
    for (size_t i = 0; i < u->count; i++) {
        const struct user *old = find(previous, u->v[i]->name);
        kept += old != NULL ? 1 : 0;
        changed += old != NULL && old->digest != u->v[i]->digest ? 1 : 0;
    }
    return changed >= REHASHED_MIN && changed > kept / 2;
}

enum users_doubt users_succeed(struct users *u, const struct users *previous)
{
    bool rehashed = is_rehashed(u, previous);
    for (size_t i = 0; i < previous->count + previous->absent_count; i++) {
        const struct user *old = previous->v[i];
        struct user *user = find(u, old->name);
        if (user == NULL && u->doubt != USERS_TRUSTED) {
            user = add(u, old->name, true);
            user->digest = old->digest;
        }
        if (user != NULL && (rehashed || user->digest == old->digest)) {
            memcpy(user->stamp, old->stamp, sizeof user->stamp);
        }
    }
    if (users_are_none(u)) {
        return USERS_TRUSTED; /* it has never had a user */
    }
    return u->doubt == USERS_TRUSTED && rehashed ? USERS_REHASHED : u->doubt;
}

bool users_revoke(const struct users *u, struct bytes name, struct bytes stamp)
{
    const char *current = users_stamp(u, name);
    return u->doubt == USERS_TRUSTED &&
           (current == NULL || !bytes_equal_str(stamp, current));
}

bool users_stand_in(const struct users *u, struct bytes name, bool scram,
                    struct record *out)
{
    uint8_t mac[SCRAM_KEY_SIZE];
    uint64_t which = 0;
    size_t count = scram ? u->scram_count : u->count;
    if (count == 0 ||
        scram_hmac(mac, bytes_of(u->key, sizeof u->key), name) != 0) {
        return false;
    }
    memcpy(&which, mac, sizeof which);
    *out = (scram ? u->scram : u->v)[which % count]->record;
    /* From the other bytes, again as many as it has. */
    if (scram) {
        uint8_t salt[RECORD_SALT_MAX];
        int rc = scram_hmac(salt, bytes_of(mac, sizeof mac), name);
        rc |= scram_hmac(salt + SCRAM_KEY_SIZE, bytes_of(mac, sizeof mac),
                         bytes_of(salt, SCRAM_KEY_SIZE));
        memcpy(out->salt, salt, out->salt_size);
        return rc == 0;
    }
    return true;
}
