#include "admin/http/auth/token_state.h"

#include "admin/json/reply.h"

static bool set_user(struct auth_login *login, struct bytes user)
{
    if (user.len == 0 || user.len > AUTH_NAME_MAX) {
        return false;
    }
    memcpy(login->user, user.p, user.len);
    login->user[user.len] = '\0';
    return true;
}

void token_row_encode(struct buf *out, const struct token_state *s)
{
    buf_add_u64(out, s->cluster);
    buf_add_u64(out, s->used_ms);
    buf_add_u64(out, s->login.changed_ms);
    buf_add_u64(out, s->login.configured);
    buf_add_uvarint(out, s->login.issuer);
    buf_add_blob(out, bytes_str(s->login.user));
}

bool token_row_decode(struct token_state *out, struct bytes row)
{
    struct reader in = reader_of(row);
    out->cluster = reader_u64(&in);
    out->used_ms = reader_u64(&in);
    out->login.changed_ms = reader_u64(&in);
    out->login.configured = reader_u64(&in);
    out->login.issuer = reader_uvarint(&in);
    return set_user(&out->login, reader_blob(&in)) && reader_done(&in);
}

json_t *token_state_json(const struct token_state *s)
{
    const struct auth_login *login = &s->login;
    return json_pack("{s:o,s:I,s:I,s:I,s:I,s:I,s:b,s:b,s:b}", "user",
                     json_bytes(bytes_str(login->user)), "password_ms",
                     (json_int_t)login->changed_ms, "configured",
                     (json_int_t)login->configured, "cluster",
                     (json_int_t)s->cluster, "applied", (json_int_t)s->applied,
                     "used_ms", (json_int_t)s->used_ms, "stored", s->stored,
                     "revoked", s->revoked, "vouched", s->vouched);
}

static uint64_t number(const json_t *body, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(body, name));
}

static bool flag(const json_t *body, const char *name)
{
    return json_is_true(json_object_get(body, name));
}

void token_state_merge(struct token_state *s, int status, const json_t *body)
{
    bool has_login = set_user(&s->login, json_get_bytes(body, "user"));
    if (has_login) {
        s->login.changed_ms = number(body, "password_ms");
        s->login.configured = number(body, "configured");
        s->pending |= status == 200;
        s->vouched |= flag(body, "vouched");
    }
    if (number(body, "cluster") != s->cluster) {
        return;
    }
    s->revoked |= flag(body, "revoked");
    if (number(body, "used_ms") > s->used_ms) {
        s->used_ms = number(body, "used_ms");
    }
    if (number(body, "applied") > s->applied) {
        s->applied = number(body, "applied");
        s->stored = has_login && flag(body, "stored");
    }
}

uint64_t token_idle_ms(const struct token_state *s, uint64_t now_ms)
{
    return now_ms >= s->used_ms ? now_ms - s->used_ms : s->used_ms - now_ms;
}

bool token_is_valid(const struct token_state *s, uint64_t now_ms)
{
    return !s->revoked &&
           (s->pending ||
            (s->stored && token_idle_ms(s, now_ms) < (uint64_t)AUTH_TOKEN_MS));
}
