#include "broker/state/model/session_users.h"

#include "base/hash.h"
#include "broker/mqtt/bridge_names.h"

#include <assert.h>

static bool is_indexed(const struct session *s)
{
    return !s->ended &&
           !bridge_is_incoming_id(session_text(s, SESSION_CLIENT_ID));
}

static void remove_key(struct sessions *ss, struct pair key)
{
    bool found = pairs_remove(&ss->by_user, key);
    assert(found);
}

static void move(struct sessions *ss, uint64_t id, struct bytes from,
                 struct bytes to)
{
    if (from.len > 0) {
        remove_key(ss, session_users_key(from, id));
    }
    if (to.len > 0) {
        pairs_add(&ss->by_user, session_users_key(to, id));
    }
}

void session_users_add(struct sessions *ss, const struct session *s)
{
    const struct bytes all = {0};
    if (is_indexed(s)) {
        pairs_add(&ss->by_user, session_users_key(all, s->row.key));
        move(ss, s->row.key, all, session_text(s, SESSION_USERNAME));
    }
}

void session_users_remove(struct sessions *ss, const struct session *s)
{
    const struct bytes all = {0};
    if (is_indexed(s)) {
        remove_key(ss, session_users_key(all, s->row.key));
        move(ss, s->row.key, session_text(s, SESSION_USERNAME), all);
    }
}

void session_users_rename(struct sessions *ss, const struct session *s,
                          struct bytes username)
{
    const struct bytes old = session_text(s, SESSION_USERNAME);
    if (is_indexed(s) && !bytes_equal(old, username)) {
        move(ss, s->row.key, old, username);
    }
}

struct pair session_users_key(struct bytes username, uint64_t id)
{
    /* New sessions then go to the end of the index, where blocks stay full. */
    uint64_t high = username.len == 0
                        ? UINT64_MAX
                        : hash_bytes(username.p, username.len) >> 1;
    return (struct pair){high, id};
}
