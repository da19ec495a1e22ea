/* Who asks: Bearer tokens, Basic with the name and password of a user or of an
 * API key; POST /login and /logout. A token is kept by the node that made it;
 * the others ask that one. */
#include "admin/http/auth/login.h"

#include "admin/http/auth/accounts.h"
#include "admin/http/auth/auth.h"
#include "admin/http/auth/handlers.h"
#include "admin/http/core/connections.h"
#include "admin/http/dispatch/dispatch.h"
#include "base/clock.h"
#include "base/mem.h"

#include <event2/http.h>

struct bytes request_address(const struct request *q)
{
    char *address = NULL;
    ev_uint16_t port = 0;
    struct evhttp_connection *c =
        q->client == NULL ? NULL : evhttp_request_get_connection(q->client);
    if (c != NULL) {
        evhttp_connection_get_peer(c, &address, &port);
    }
    return bytes_str(address == NULL ? "" : address);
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
static void refuse_token(struct request *q)
{
    refuse(q, "BAD_TOKEN", "invalid or expired token; log in again");
}

/* Its user has the password still that it logged in with. */
static void token_user_found(struct request *q, const struct account *a)
{
    if (a->role == ROLE_NONE || a->changed_ms != q->token_ms) {
        refuse_token(q);
    } else {
        enter(q, a);
    }
}

static void take_login(struct request *q, struct bytes user, uint64_t changed)
{
    q->token_ms = changed;
    account_find(q, user, token_user_found);
}

static void token_told(struct request *q, struct job *j)
{
    struct ask *a = (struct ask *)j;
    struct bytes user = json_get_bytes(a->body, "user");
    if (!a->ok || a->status != 200 || user.len == 0) {
        refuse_token(q);
        return;
    }
    take_login(
        q, user,
        (uint64_t)json_integer_value(json_object_get(a->body, "changed_ms")));
}

static void ask_for_token(struct request *q, struct bytes token,
                          enum http_method method, job_done_fn *done)
{
    char id[AUTH_ID_SIZE];
    auth_token_id(token, id);
    char *path = mem_printf("/internal/tokens/%s", id);
    struct ask_what what = {.node = auth_token_node(token),
                            .method = method,
                            .path = bytes_str(path)};
    job_ask(q->http, q, &what, done);
    mem_free(path);
}

static void check_bearer(struct request *q, struct bytes token)
{
    uint64_t node = auth_token_node(token);
    if (node == 0 || node > CLUSTER_NODES_MAX) {
        refuse_token(q);
        return;
    }
    if (node != http_self(q->http)) {
        ask_for_token(q, token, HTTP_GET, token_told);
        return;
    }
    char id[AUTH_ID_SIZE];
    auth_token_id(token, id);
    const struct auth_login *login =
        auth_token_use(q->http->auth, bytes_str(id), clock_boot_ms());
    if (login == NULL) {
        refuse_token(q);
    } else {
        take_login(q, bytes_str(login->user), login->changed_ms);
    }
}

/* Another node was given a token of ours. */
void api_tokens_use(struct request *q)
{
    const struct auth_login *login =
        auth_token_use(q->http->auth, request_parameter(q, 0), clock_boot_ms());
    if (login == NULL) {
        request_error(q, 404, "NOT_FOUND", "token not found");
        return;
    }
    request_reply(q, 200,
                  json_pack("{s:s,s:I}", "user", login->user, "changed_ms",
                            (json_int_t)login->changed_ms));
}

void api_tokens_end(struct request *q)
{
    auth_token_end(q->http->auth, request_parameter(q, 0));
    request_no_content(q);
}

/* ---- which of both */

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

void login_check(struct request *q)
{
    const char *header = authorization(q);
    struct bytes basic = credentials(header, "Basic");
    struct bytes bearer = credentials(header, "Bearer");
    if (basic.p != NULL) {
        check_basic(q, basic);
    } else if (bearer.p != NULL) {
        check_bearer(q, bearer);
    } else {
        refuse(q, "AUTHORIZATION_HEADER_ERROR",
               "authentication required: send an Authorization header with "
               "Basic or Bearer");
    }
}

/* ---- POST /login, /logout */
static void logged_in(struct request *q, const struct account *a)
{
    char token[AUTH_TOKEN_SIZE];
    struct auth_login login = {.changed_ms = a->changed_ms};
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
    request_reply(q, 200, answer);
    explicit_bzero(token, sizeof token);
}

void api_login_post(struct request *q)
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
                                    .again = api_login_post,
                                    .then = logged_in};
    if (what.name.p == NULL || what.secret.p == NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "username and password are required");
        return;
    }
    account_check(q, &what);
}

static void logged_out(struct request *q, struct job *j)
{
    request_no_content(q);
}

void api_logout_post(struct request *q)
{
    struct bytes bearer = {0};
    char id[AUTH_ID_SIZE];
    if (q->client != NULL) {
        bearer = credentials(authorization(q), "Bearer");
    }
    if (bearer.p != NULL && auth_token_node(bearer) != http_self(q->http)) {
        ask_for_token(q, bearer, HTTP_DELETE, logged_out);
        return;
    }
    if (bearer.p != NULL) {
        auth_token_id(bearer, id);
        auth_token_end(q->http->auth, bytes_str(id));
    }
    request_no_content(q);
}
