#include "broker/state/model/session_users.h"

#include "base/hash.h"
#include "broker/mqtt/bridge_names.h"

#include <assert.h>

static bool is_indexed(const struct session *s)
{
    return !s->ended && s->text_len[SESSION_USERNAME] > 0 &&
           !bridge_is_incoming_id(session_text(s, SESSION_CLIENT_ID));
}

static struct pair key_of(const struct session *s)
{
    return session_users_key(session_text(s, SESSION_USERNAME), s->row.key);
}

void session_users_add(struct sessions *ss, const struct session *s)
{
    if (is_indexed(s)) {
        pairs_add(&ss->by_user, key_of(s));
    }
}

void session_users_remove(struct sessions *ss, const struct session *s)
{
    if (is_indexed(s)) {
        bool found = pairs_remove(&ss->by_user, key_of(s));
        assert(found);
    }
}

struct pair session_users_key(struct bytes username, uint64_t id)
{
    return (struct pair){hash_bytes(username.p, username.len), id};
}
