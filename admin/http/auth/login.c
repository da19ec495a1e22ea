/* Who asks: Bearer tokens, Basic with the name and password of a user or of an
 * API key; POST /login and /logout. A node checks a token against its own copy
 * of the state. It asks the other nodes only if that copy does not confirm the
 * token, or may be outdated. */
#include "admin/http/auth/login.h"

#include "admin/http/auth/accounts.h"
#include "admin/http/auth/auth.h"
#include "admin/http/auth/handlers.h"
#include "admin/http/auth/token_store.h"
#include "admin/http/core/connections.h"
#include "admin/http/core/forwarded.h"
#include "admin/http/core/fresh.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/refusal.h"
#include "admin/http/dispatch/dispatch.h"
#include "base/base64.h"
#include "base/clock.h"
#include "base/mem.h"

#include <event2/http.h>

#define PEER_TIMEOUT_MS 500u

/* Behind the scheme's name, which is not case-sensitive; empty with p NULL
 * when it is another scheme. */
static struct bytes credentials(const char *header, const char *scheme)
{
    size_t len = strlen(scheme);
    if (header == NULL || strncasecmp(header, scheme, len) != 0 ||
        header[len] != ' ') {
        return (struct bytes){0};
    }
    return bytes_str(header + len + 1);
}

static const char *authorization(const struct request *q)
{
    return evhttp_find_header(evhttp_request_get_input_headers(q->client),
                              "Authorization");
}

static void refuse(struct request *q, const char *code, const char *message)
{
    request_error(q, 401, code, "%s", message);
}

/* It is known who asks. */
static void enter(struct request *q, const struct account *a)
{
    connections_authenticate(q->http->connections, q->client);
    buf_clear(&q->who);
    buf_add(&q->who, a->name.p, a->name.len);
    q->role = a->role;
    q->by_key = a->by_key;
    q->scoped = a->scoped;
    q->must_change = a->must_change;
    request_route(q);
}

/* ---- Basic */
static void check_basic(struct request *q, struct bytes encoded)
{
    struct buf text = {0};
    const uint8_t *colon = NULL;
    if (base64_decode(&text, encoded) && text.len > 0) {
        colon = memchr(text.data, ':', text.len);
    }
    if (colon == NULL) {
        refuse(q, "BAD_API_KEY_OR_SECRET",
               "malformed Basic credentials; expected NAME:SECRET in Base64");
        buf_close(&text);
        return;
    }
    size_t len = (size_t)(colon - text.data);
    struct account_question what = {.name = bytes_of(text.data, len),
                                    .secret =
                                        bytes_of(colon + 1, text.len - len - 1),
                                    .keys = true,
                                    .again = login_check,
                                    .then = enter};
    account_check(q, &what);
    explicit_bzero(text.data, text.len);
    buf_close(&text);
}

/* ---- Bearer */
static struct bytes bearer_of(const struct request *q)
{
    return credentials(authorization(q), "Bearer");
}

/* `scratch` has AUTH_ID_SIZE bytes. */
static struct bytes token_id(const struct request *q, char *scratch)
{
    auth_token_id(bearer_of(q), scratch);
    return bytes_str(scratch);
}

static void refuse_token(struct request *q)
{
    if (q->token == NULL || q->token->revoked || node_is_current(q->http)) {
        refuse(q, "BAD_TOKEN", "invalid or expired token; log in again");
        return;
    }
    bool starting = node_is_starting(q->http);
    json_t *error =
        starting
            ? refusal_json(REASON_SERVER_UNAVAILABLE,
                           NODE_STARTING_TEXT)
            : json_error("BAD_TOKEN",
                         "this node has no quorum and does not know the token; "
                         "log in again, or use another node");
    json_object_set_new(error, "token_unverified", json_true());
    request_reply(q, starting ? 503 : 401, error);
}

static bool password_is_unchanged(const struct token_state *token,
                                  const struct account *a)
{
    if (a->configured != 0 &&
        (token->vouched || token->login.configured != 0)) {
        return token->vouched || token->login.configured == a->configured;
    }
    return token->login.changed_ms == a->changed_ms;
}

static void token_user_found(struct request *q, const struct account *a)
{
    char id[AUTH_ID_SIZE];
    if (a->role != ROLE_NONE && password_is_unchanged(q->token, a)) {
        token_store_note_use(q->http, token_id(q, id), q->now_ms);
        enter(q, a);
    } else if (q->again == NULL) {
        /* The password may have been set on another node a moment ago. */
        q->again = login_check;
        fresh_wait(q, q->again);
    } else {
        refuse_token(q);
    }
}

static void decide_token(struct request *q)
{
    const struct token_state *token = q->token;
    /* A logout may have happened while this node was down. */
    bool outdated = !token->pending && node_is_starting(q->http);
    if (outdated || !token_is_valid(token, q->now_ms)) {
        refuse_token(q);
    } else {
        account_find(q, bytes_str(token->login.user), token_user_found);
    }
}

static void peer_answered(struct request *q, struct job *j)
{
    const struct ask *a = (struct ask *)j;
    token_state_merge(q->token, a->status, a->body);
    if (q->jobs == 0) {
        q->next(q);
    }
}

/* Sends the token's id to the other nodes, and merges their answers. */
static void ask_peers(struct request *q, enum http_method method,
                      token_fn *then)
{
    struct http *h = q->http;
    char id[AUTH_ID_SIZE];
    (void)token_id(q, id);
    char *path = mem_printf("/internal/tokens/%s", id);
    uint64_t issuer = auth_token_node(bearer_of(q));
    for (size_t i = 0; i < h->status.member_count; i++) {
        const struct cluster_member *m = &h->status.members[i];
        bool holder = m->id == issuer && !q->token->stored;
        struct ask_what what = {.node = m->id,
                                .method = method,
                                .path = bytes_str(path),
                                .timeout_ms = holder ? 0 : PEER_TIMEOUT_MS};
        /* Without a quorum, this node does not know which nodes are live. */
        if (m->id != http_self(h) &&
            (m->live || holder || !node_is_current(h))) {
            job_ask(h, q, &what, peer_answered);
        }
    }
    mem_free(path);
    q->next = then;
    if (q->jobs == 0) {
        then(q);
    }
}

static void token_read(struct request *q)
{
    const struct token_state *token = q->token;
    bool confirmed = node_is_current(q->http) && token_is_valid(token, q->now_ms) &&
                     (token->login.configured == 0 || token->vouched);
    if (confirmed || token->pending || token->revoked) {
        decide_token(q);
    } else {
        ask_peers(q, HTTP_GET, decide_token);
    }
}

static void check_bearer(struct request *q)
{
    char id[AUTH_ID_SIZE];
    uint64_t node = auth_token_node(bearer_of(q));
    if (node == 0 || node > CLUSTER_NODES_MAX) {
        refuse_token(q);
    } else {
        token_store_read(q, token_id(q, id), token_read);
    }
}

static void report_token(struct request *q)
{
    request_reply(q, q->token->pending ? 200 : 404, token_state_json(q->token));
}

void api_tokens_use(struct request *q)
{
    token_store_read(q, request_parameter(q, 0), report_token);
}

void api_tokens_end(struct request *q)
{
    token_store_revoke(q->http, request_parameter(q, 0));
    request_no_content(q);
}

/* ---- which of both */

void login_check(struct request *q)
{
    const char *header = authorization(q);
    struct bytes basic = credentials(header, "Basic");
    struct bytes bearer = credentials(header, "Bearer");
    if (basic.p != NULL) {
        check_basic(q, basic);
    } else if (bearer.p != NULL) {
        check_bearer(q);
    } else {
        refuse(q, "AUTHORIZATION_HEADER_ERROR",
               "authentication required: send an Authorization header with "
               "Basic or Bearer");
    }
}

/* ---- POST /login, /logout */
static void answer_close(void *state)
{
    json_decref(*(json_t **)state);
}

static void answer_login(struct request *q)
{
    forwarded_warn(q);
    request_reply(q, 200, json_incref(*(json_t **)q->state));
}

static void logged_in(struct request *q, const struct account *a)
{
    char token[AUTH_TOKEN_SIZE];
    char id[AUTH_ID_SIZE];
    struct auth_login login = {.changed_ms = a->changed_ms,
                               .configured = a->configured};
    memcpy(login.user, a->name.p, a->name.len);
    auth_token_create(q->http->auth, http_self(q->http), &login,
                      clock_boot_ms(), token);
    buf_add(&q->who, a->name.p, a->name.len);
    json_t *answer = json_pack("{s:s,s:s,s:{s:s},s:s}", "token", token,
                               "version", AVOCET_VERSION, "license", "edition",
                               "opensource", "role", role_name(a->role));
    if (a->must_change) {
        json_object_set_new(answer, "must_change_password", json_true());
    }
    *(json_t **)request_state(q, sizeof(json_t *), answer_close) = answer;
    auth_token_id(bytes_str(token), id);
    explicit_bzero(token, sizeof token);
    token_store_add(q, bytes_str(id), answer_login);
}

static void log_in(struct request *q)
{
    if (q->client == NULL) {
        refuse(q, "BAD_USERNAME_OR_PWD", "nodes cannot log in");
        return;
    }
    if (!request_wants_object(q)) {
        return;
    }
    struct account_question what = {.name = json_get_bytes(q->body, "username"),
                                    .secret =
                                        json_get_bytes(q->body, "password"),
                                    .again = log_in,
                                    .then = logged_in};
    if (what.name.p == NULL || what.secret.p == NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "username and password are required");
        return;
    }
    account_check(q, &what);
}

void api_login_post(struct request *q)
{
    fresh_await_start(q, log_in);
}

static void answer_logout(struct request *q)
{
    if (q->token->stored) {
        request_warn(q, "no quorum has confirmed the logout yet; until then, "
                        "unreachable nodes may accept the token");
    }
    request_no_content(q);
}

static void remove_token(struct request *q)
{
    char id[AUTH_ID_SIZE];
    token_store_remove(q, token_id(q, id), answer_logout);
}

void api_logout_post(struct request *q)
{
    char id[AUTH_ID_SIZE];
    if (q->token == NULL) { /* Basic authentication */
        request_no_content(q);
        return;
    }
    token_store_revoke(q->http, token_id(q, id));
    ask_peers(q, HTTP_DELETE, remove_token);
}
