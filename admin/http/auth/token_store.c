#include "admin/http/auth/token_store.h"

#include "admin/http/auth/accounts.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/settings.h"
#include "base/clock.h"
#include "base/mem.h"

#include <stdlib.h>

#define PREFIX      "api_token/"
#define USED_SUFFIX "/used"
#define ID_LEN      (AUTH_ID_SIZE - 1)

#define TOKEN_REFRESH_MS 60000U
#define SWEEP_MS         10000U
#define COMMIT_WAIT_MS   2000U
#define ANSWER_MARGIN_MS 500U /* before the request's deadline */
#define POLL_MS          3U
#define REVOKED_MAX      1024U
/* Each sweep can delete more tokens than several nodes add until the next. */
#define ADDED_MAX  512U
#define WRITES_MAX 4096U

struct token_store {
    json_t *used, *revoked; /* id: time; the oldest first */
    uint64_t revocations;
    uint64_t sweep_at_ms; /* boot time */
    uint64_t swept_ms;    /* the date of the last sweep */
    size_t added;         /* since the last sweep */
    size_t writes;        /* in flight */
    bool admin_reset;     /* until the next sweep */
};

struct token_store *token_store_create(void)
{
    struct token_store *t = mem_zalloc(1, sizeof *t);
    t->used = json_object();
    t->revoked = json_object();
    return t;
}

void token_store_destroy(struct token_store *t)
{
    json_decref(t->used);
    json_decref(t->revoked);
    mem_free(t);
}

/* ---- this node's memory */

static void remember(json_t *table, size_t max, struct bytes id,
                     uint64_t time_ms)
{
    (void)json_object_setn_new_nocheck(table, (const char *)id.p, id.len,
                                       json_uint(time_ms));
    if (json_object_size(table) > max) {
        void *oldest = json_object_iter(table);
        (void)json_object_deln(table, json_object_iter_key(oldest),
                               json_object_iter_key_len(oldest));
    }
}

static uint64_t local_use_ms(const struct http *h, struct bytes id)
{
    return (uint64_t)json_integer_value(
        json_object_getn(h->tokens->used, (const char *)id.p, id.len));
}

void token_store_note_use(struct http *h, struct bytes id, uint64_t now_ms)
{
    remember(h->tokens->used, STORED_TOKENS_MAX, id, now_ms);
}

void token_store_revoke(struct http *h, struct bytes id)
{
    if (id.len == ID_LEN) {
        auth_token_end(h->auth, id);
        remember(h->tokens->revoked, REVOKED_MAX, id, 0);
        h->tokens->revocations++;
    }
}

void token_store_reset_admin(struct http *h)
{
    auth_tokens_end_of_user(h->auth, ACCOUNT_ADMIN);
    h->tokens->admin_reset = true;
    h->tokens->sweep_at_ms = 0;
}

/* Has this node's configured password changed since the login? */
static bool is_superseded(const struct http *h, const struct auth_login *login)
{
    return strcmp(login->user, ACCOUNT_ADMIN) == 0 &&
           login->configured != h->own.fingerprint &&
           (h->tokens->admin_reset ||
            (login->configured != 0 && login->issuer == http_self(h)));
}

/* Combines a token's two settings, which may be empty, with the revocations. */
static struct token_state stored_state(const struct http *h, struct bytes id,
                                       struct bytes row, struct bytes used)
{
    struct token_state s = {0};
    s.stored = row.len > 0 && token_row_decode(&s, row) &&
               s.cluster == h->status.identity;
    if (!s.stored) {
        s = (struct token_state){.cluster = h->status.identity};
    } else if (used.len > 0) {
        struct reader in = reader_of(used);
        s.used_ms = reader_u64(&in);
    }
    s.revoked = is_superseded(h, &s.login) ||
                json_object_getn(h->tokens->revoked, (const char *)id.p,
                                 id.len) != NULL;
    return s;
}

/* ---- writing */

static bool may_write(const struct http *h)
{
    return node_is_current(h) && !h->stopping &&
           h->tokens->writes < WRITES_MAX && job_may_submit(h, 1, 0);
}

/* The next sweep repeats a write that has failed. */
static void written(struct request *q, struct job *j)
{
    j->http->tokens->writes--;
}

static void setting_name(struct buf *out, struct bytes id, const char *suffix)
{
    buf_add_str(out, PREFIX);
    buf_add(out, id.p, id.len);
    buf_add_str(out, suffix);
}

/* These return false if nothing was proposed. */
static bool write_setting(struct http *h, struct bytes id, const char *suffix,
                          struct bytes value)
{
    if (!may_write(h)) {
        return false;
    }
    struct buf name = {0};
    setting_name(&name, id, suffix);
    struct command c = {.type = COMMAND_SETTING,
                        .setting = {.name = buf_bytes(&name), .value = value}};
    h->tokens->writes++;
    job_submit_unattached(h, &c, written);
    buf_close(&name);
    return true;
}

/* The next sweep deletes the record of the token's use. */
static bool delete_token(struct http *h, struct bytes id)
{
    return write_setting(h, id, "", (struct bytes){0});
}

static bool write_token(struct http *h, struct bytes id,
                        const struct auth_login *login, uint64_t idle_ms)
{
    struct buf row = {0};
    struct token_state s = {.cluster = h->status.identity,
                            .used_ms = replica_date_ms(h->replica) - idle_ms,
                            .login = *login};
    token_row_encode(&row, &s);
    bool proposed = h->tokens->added < ADDED_MAX &&
                    write_setting(h, id, "", buf_bytes(&row));
    h->tokens->added += proposed;
    buf_close(&row);
    return proposed;
}

/* ---- one token */

enum goal { GOAL_NONE, GOAL_STORED, GOAL_REMOVED };

struct lookup {
    struct status_job status;
    struct buf id, row, used;
    enum goal goal;
    uint64_t until_ms; /* boot time; 0: the change is not proposed yet */
    token_fn *then;
};

static void lookup_drop(struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    buf_close(&l->id);
    buf_close(&l->row);
    buf_close(&l->used);
}

static void read_setting(struct buf *out, const struct machine *m,
                         struct bytes id, const char *suffix)
{
    buf_clear(out);
    setting_name(out, id, suffix);
    struct bytes value = machine_setting(m, buf_bytes(out));
    buf_clear(out);
    buf_add(out, value.p, value.len);
}

static void lookup_run(void *owner, struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    const struct machine *m = replica_machine(owner);
    status_run(owner, j);
    read_setting(&l->row, m, buf_bytes(&l->id), "");
    read_setting(&l->used, m, buf_bytes(&l->id), USED_SUFFIX);
}

static struct token_state state_of(struct http *h, const struct lookup *l)
{
    struct bytes id = buf_bytes(&l->id);
    struct token_state s =
        stored_state(h, id, buf_bytes(&l->row), buf_bytes(&l->used));
    if (s.stored) {
        auth_token_end(h->auth, id); /* it is no longer pending */
    }
    const struct auth_login *pending =
        auth_token_use(h->auth, id, clock_boot_ms());
    if (pending != NULL) {
        s.pending = true;
        s.login = *pending;
    }
    uint64_t used_ms = local_use_ms(h, id);
    s.used_ms = used_ms > s.used_ms ? used_ms : s.used_ms;
    s.applied = h->status.applied_index;
    s.vouched = s.login.configured == h->own.fingerprint;
    return s;
}

/* Proposes the change once. Returns true while the request waits for it. */
static bool awaits_commit(struct request *q, struct lookup *l)
{
    uint64_t now_ms = clock_boot_ms();
    struct bytes id = buf_bytes(&l->id);
    bool adds = l->goal == GOAL_STORED;
    if (l->goal == GOAL_NONE || (adds && !q->token->pending)) {
        return false;
    }
    if (l->until_ms == 0) {
        bool proposed = adds ? write_token(q->http, id, &q->token->login, 0)
                             : delete_token(q->http, id);
        l->until_ms = now_ms + (proposed ? COMMIT_WAIT_MS : 0);
    }
    return q->token->stored != adds && now_ms < l->until_ms &&
           now_ms + ANSWER_MARGIN_MS < q->deadline_ms;
}

static void looked_up(struct request *q, struct job *j)
{
    struct lookup *l = (struct lookup *)j;
    q->http->status = l->status.status;
    if (q->token == NULL) {
        q->token = mem_alloc(sizeof *q->token);
    }
    *q->token = state_of(q->http, l);
    if (awaits_commit(q, l)) {
        job_cluster_poll(j, POLL_MS);
    } else {
        l->then(q);
    }
}

static void look_up(struct request *q, struct bytes id, enum goal goal,
                    token_fn *then)
{
    struct lookup *l = mem_zalloc(1, sizeof *l);
    l->status.job.drop = lookup_drop;
    l->goal = goal;
    l->then = then;
    buf_add(&l->id, id.p, id.len);
    job_cluster(q->http, q, &l->status.job, lookup_run, looked_up);
}

void token_store_read(struct request *q, struct bytes id, token_fn *then)
{
    look_up(q, id, GOAL_NONE, then);
}

void token_store_add(struct request *q, struct bytes id, token_fn *then)
{
    look_up(q, id, GOAL_STORED, then);
}

void token_store_remove(struct request *q, struct bytes id, token_fn *then)
{
    look_up(q, id, GOAL_REMOVED, then);
}

/* ---- the sweep */

struct listed {
    struct bytes id;
    struct token_state state;
};

/* Reads a token's settings, which are adjacent. The record of a use that has no
 * token appears as an invalid token, and is deleted as one. */
static bool next_listed(const struct http *h, struct reader *in,
                        struct listed *out)
{
    struct bytes row;
    struct bytes name;
    struct bytes used;
    if (!setting_next(in, &out->id, &row)) {
        return false;
    }
    struct reader ahead = *in;
    if (setting_next(&ahead, &name, &used) && name.len > out->id.len &&
        memcmp(name.p, out->id.p, out->id.len) == 0) {
        *in = ahead;
    } else {
        used = (struct bytes){0};
    }
    out->state = stored_state(h, out->id, row, used);
    return true;
}

static bool may_be_in_use(const struct token_state *s, uint64_t date_ms)
{
    return s->stored &&
           token_idle_ms(s, date_ms) < AUTH_TOKEN_MS + 2 * TOKEN_REFRESH_MS;
}

/* Stores this node's last use, or deletes the token and returns false. */
static bool maintain(struct http *h, struct listed *token, uint64_t now_ms)
{
    struct token_state *s = &token->state;
    uint64_t used_ms = local_use_ms(h, token->id);
    auth_token_end(h->auth, token->id); /* it is no longer pending */
    if (s->revoked) {
        token_store_revoke(h, token->id);
        (void)delete_token(h, token->id);
        return false;
    }
    if (s->stored && used_ms >= s->used_ms + TOKEN_REFRESH_MS) {
        uint8_t value[sizeof used_ms];
        (void)bytes_put_u64(value, used_ms);
        (void)write_setting(h, token->id, USED_SUFFIX,
                            bytes_of(value, sizeof value));
    }
    s->used_ms = used_ms > s->used_ms ? used_ms : s->used_ms;
    /* Another node may know of a later use. After an outage, it needs one sweep
     * to store that. */
    bool alive =
        may_be_in_use(s, now_ms) || may_be_in_use(s, h->tokens->swept_ms);
    if (!alive && h->status.role == CLUSTER_LEADER) {
        (void)delete_token(h, token->id);
    }
    return alive;
}

static int latest_first(const void *a, const void *b)
{
    uint64_t x = ((const struct listed *)a)->state.used_ms;
    uint64_t y = ((const struct listed *)b)->state.used_ms;
    return (x < y) - (x > y);
}

static void enforce_limits(struct http *h, struct listed *tokens, size_t count)
{
    json_t *of_user = json_object();
    size_t kept = 0;
    qsort(tokens, count, sizeof *tokens, latest_first);
    for (size_t i = 0; i < count; i++) {
        const char *user = tokens[i].state.login.user;
        json_int_t own = json_integer_value(json_object_get(of_user, user));
        if (own < STORED_TOKENS_OF_USER && kept < STORED_TOKENS_MAX) {
            (void)json_object_set_new(of_user, user, json_integer(own + 1));
            kept++;
        } else {
            (void)delete_token(h, tokens[i].id);
        }
    }
    json_decref(of_user);
}

static void write_pending(void *ctx, struct bytes id,
                          const struct auth_login *login, uint64_t idle_ms)
{
    (void)write_token(ctx, id, login, idle_ms);
}

static void sweep(struct request *q, struct job *j)
{
    struct http *h = j->http;
    struct reader in = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    uint64_t now_ms = replica_date_ms(h->replica);
    struct buf alive = {0};
    struct listed token;
    while (next_listed(h, &in, &token)) {
        if (maintain(h, &token, now_ms)) {
            buf_add(&alive, &token, sizeof token);
        }
    }
    if (alive.len > 0 && h->status.role == CLUSTER_LEADER) {
        enforce_limits(h, (void *)alive.data, alive.len / sizeof token);
    }
    buf_close(&alive);
    h->tokens->admin_reset = false;
    h->tokens->added = 0;
    h->tokens->swept_ms = now_ms;
    auth_tokens_each(h->auth, clock_boot_ms(), write_pending, h);
}

void token_store_tick(struct http *h)
{
    struct token_store *t = h->tokens;
    if (!may_write(h)) {
        t->sweep_at_ms = 0;
    } else if (clock_boot_ms() >= t->sweep_at_ms) {
        t->sweep_at_ms = clock_boot_ms() + SWEEP_MS;
        settings_list(h, NULL, bytes_str(PREFIX), sweep);
    }
}

/* ---- the archive */

uint64_t token_store_revision(const struct http *h)
{
    return h->tokens->revocations;
}

void token_store_encode(struct http *h, struct buf *out)
{
    json_t *revoked = h->tokens->revoked;
    for (void *it = json_object_iter(revoked); it != NULL;
         it = json_object_iter_next(revoked, it)) {
        buf_add(out, json_object_iter_key(it), ID_LEN);
    }
}

bool token_store_decode(struct http *h, struct bytes data)
{
    struct reader in = reader_of(data);
    while (reader_left(&in) >= ID_LEN) {
        token_store_revoke(h, reader_bytes(&in, ID_LEN));
    }
    return reader_done(&in);
}
