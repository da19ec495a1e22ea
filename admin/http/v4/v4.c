#include "admin/http/v4/v4.h"

#include "admin/http/access/authenticator.h"
#include "admin/http/core/context.h"
#include "admin/http/core/router.h"
#include "admin/http/v4/shapes.h"
#include "broker/mqtt/reason.h"

#include <assert.h>

#define PREFIX "/api/v4"
#define USERS  "/authentication/" AUTHENTICATOR_ID "/users"
#define IMPORT "/authentication/" AUTHENTICATOR_ID "/import_users"
#define ALL    "limit=10000" /* version 4's default page size */

/* EMQX 4's result codes. */
enum code {
    CODE_OK = 0,
    CODE_UNKNOWN_ERROR = 102,
    CODE_BAD_CREDENTIALS = 103,
    CODE_NO_SUCH_USER = 105,
    CODE_BAD_PARAMETER = 108,
    CODE_CLIENT_OFFLINE = 112,
    CODE_ALREADY_EXISTS = 113,
};

enum result {
    RESULT_NONE,    /* only the code */
    RESULT_DATA,    /* a row, or rows without paging */
    RESULT_PAGE,    /* rows and "meta" */
    RESULT_PUBLISH, /* only the code, if every message was accepted */
    RESULT_BATCH,   /* a code for each message */
    RESULT_USERS,   /* "ok" for each user of an array */
};

struct endpoint {
    struct request_dialect dialect; /* first */
    enum http_method method;
    enum result result;
    const char *pattern;
    const char *target; /* under /api/v5; each * is the next path parameter */
    json_t *(*row)(json_t *row); /* NULL: rows stay as they are */
};

static json_t *translate_response(struct request *q, int *status, json_t *body);
static json_t *translate_row(struct request *q, json_t *row);

/* ---- request bodies */

static bool refuse_body(struct request *q, const char *error)
{
    request_error(q, 400, "BAD_REQUEST", "%s", error);
    return false;
}

/* Validates each message once, and only then copies it for its topics. */
static bool publish_body(struct request *q, request_check_fn *validate)
{
    if (((const struct endpoint *)q->dialect)->result != RESULT_BATCH) {
        q->body = json_pack("[o?]", q->body);
    } else if (!json_is_array(q->body)) {
        return refuse_body(q, "request body must be a JSON array");
    }
    json_t *topics = v4_take_topics(q->body);
    if (topics == NULL) {
        return refuse_body(q, "a message must be a JSON object");
    }
    if (!validate(q)) {
        json_decref(topics);
        return false;
    }
    json_t *messages = v4_expand_topics(q->http->spec, q->body, topics);
    json_decref(topics);
    json_decref(q->body);
    q->body = messages;
    return messages != NULL ||
           refuse_body(q, "topics expands to more than 1000 messages; split "
                          "the request");
}

static bool ban_body(struct request *q, request_check_fn *validate)
{
    const json_t *until = json_object_get(q->body, "until");
    if (json_is_object(q->body) && (until == NULL || json_is_null(until))) {
        json_object_set_new(q->body, "until", json_string("+5m"));
    }
    return validate(q);
}

/* An array of users goes to import_users, which needs the same role. */
static bool user_body(struct request *q, request_check_fn *validate)
{
    unsigned allowed;
    json_t *name = json_object_get(q->body, "username");
    if (name != NULL) {
        json_object_set(q->body, "user_id", name);
        json_object_del(q->body, "username");
    }
    if (json_is_array(q->body)) {
        enum role role = q->route->role;
        q->route = route_find(q->http->routes, q->http->route_count, HTTP_POST,
                              bytes_str(IMPORT), &q->parameters, &allowed);
        assert(q->route != NULL && q->route->role == role);
        query_add(&q->query, bytes_str("existing"), bytes_str("refuse"));
    }
    return validate(q);
}

/* ---- endpoints */

/* Versions of clang-format disagree on these macros. */
/* clang-format off */
#define GET(pattern, target, result, row)                                      \
    {                                                                          \
        {NULL, translate_response, translate_row},                             \
        HTTP_GET, result, pattern, target, row                                 \
    }
#define CHANGE(method, pattern, target, body, result, row)                     \
    {                                                                          \
        {body, translate_response, translate_row},                             \
        method, result, pattern, target, row                                   \
    }
/* clang-format on */

static const struct endpoint endpoints[] = {
    CHANGE(HTTP_POST, "/mqtt/publish", "/publish/bulk", publish_body,
           RESULT_PUBLISH, NULL),
    CHANGE(HTTP_POST, "/mqtt/publish_batch", "/publish/bulk", publish_body,
           RESULT_BATCH, NULL),
    GET("/clients", "/clients", RESULT_PAGE, v4_client),
    GET("/clients/{clientid}", "/clients?clientid=*", RESULT_DATA, v4_client),
    GET("/clients/username/{username}", "/clients?" ALL "&username=*",
        RESULT_DATA, v4_client),
    CHANGE(HTTP_DELETE, "/clients/{clientid}", "/clients/*", NULL, RESULT_NONE,
           NULL),
    GET("/subscriptions", "/subscriptions", RESULT_PAGE, NULL),
    GET("/subscriptions/{clientid}", "/subscriptions?" ALL "&clientid=*",
        RESULT_DATA, NULL),
    GET("/nodes", "/nodes", RESULT_DATA, v4_node),
    GET("/nodes/{node}", "/nodes/*", RESULT_DATA, v4_node),
    GET("/nodes/{node}/clients", "/clients?node=*", RESULT_PAGE, v4_client),
    GET("/nodes/{node}/clients/{clientid}", "/clients?node=*&clientid=*",
        RESULT_DATA, v4_client),
    GET("/nodes/{node}/subscriptions", "/subscriptions?node=*", RESULT_PAGE,
        NULL),
    GET("/nodes/{node}/stats", "/nodes/*/stats", RESULT_DATA, NULL),
    GET("/nodes/{node}/metrics", "/nodes/*/metrics", RESULT_DATA, NULL),
    GET("/brokers", "/nodes", RESULT_DATA, v4_broker),
    GET("/brokers/{node}", "/nodes/*", RESULT_DATA, v4_broker),
    GET("/stats", "/stats?aggregate=false", RESULT_DATA, v4_stats),
    GET("/metrics", "/metrics?aggregate=false", RESULT_DATA, v4_metrics),
    GET("/banned", "/banned", RESULT_PAGE, v4_ban),
    CHANGE(HTTP_POST, "/banned", "/banned", ban_body, RESULT_DATA, v4_ban),
    CHANGE(HTTP_DELETE, "/banned/{as}/{who}", "/banned/*/*", NULL, RESULT_NONE,
           NULL),
    GET("/auth_username", USERS, RESULT_PAGE, v4_user),
    GET("/auth_username/{username}", USERS "/*", RESULT_DATA, v4_user),
    CHANGE(HTTP_POST, "/auth_username", USERS, user_body, RESULT_USERS, NULL),
    CHANGE(HTTP_PUT, "/auth_username/{username}", USERS "/*", NULL, RESULT_NONE,
           NULL),
    CHANGE(HTTP_DELETE, "/auth_username/{username}", USERS "/*", NULL,
           RESULT_NONE, NULL),
};

static const struct endpoint unknown = {
    .dialect = {.response = translate_response}};

/* ---- responses */

static json_t *error_json(int status, const json_t *body)
{
    static const struct {
        const char *name;
        enum code code;
    } codes[] = {{"CLIENTID_NOT_FOUND", CODE_CLIENT_OFFLINE},
                 {"ALREADY_EXISTS", CODE_ALREADY_EXISTS},
                 {"BAD_REQUEST", CODE_BAD_PARAMETER}};
    enum code code = status == 401 ? CODE_BAD_CREDENTIALS : CODE_UNKNOWN_ERROR;
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        if (bytes_equal_str(json_get_bytes(body, "code"), codes[i].name)) {
            code = codes[i].code;
        }
    }
    return json_pack("{s:i,s:o,s:O*,s:O*,s:O*}", "code", code, "message",
                     json_bytes(json_get_bytes(body, "message")), "refused",
                     json_object_get(body, "refused"), "routed",
                     json_object_get(body, "routed"), "timeout_state",
                     json_object_get(body, "timeout_state"));
}

static bool was_accepted(const json_t *result)
{
    return json_integer_value(json_object_get(result, "reason_code")) <
           REASON_UNSPECIFIED;
}

static json_t *accepted_json(const json_t *result)
{
    return json_pack("{s:i,s:O*,s:O*,s:O*}", "code", CODE_OK, "duplicate",
                     json_object_get(result, "duplicate"), "timeout_pending",
                     json_object_get(result, "timeout_pending"),
                     "schedule_state",
                     json_object_get(result, "schedule_state"));
}

static json_t *publish_json(const struct request *q, int status,
                            const json_t *results, bool is_batch)
{
    json_t *response = json_pack("{s:i}", "code", CODE_OK);
    json_t *data = json_array();
    for (size_t i = 0; i < json_array_size(results); i++) {
        const json_t *result = json_array_get(results, i);
        json_t *row = was_accepted(result) ? accepted_json(result)
                                           : error_json(status, result);
        if (!was_accepted(result) || json_array_size(results) == 1) {
            (void)json_object_update(response, row);
        }
        json_object_set(row, "topic",
                        json_object_get(json_array_get(q->body, i), "topic"));
        json_array_append_new(data, row);
    }
    if (json_array_size(results) > 1) { /* others may have been accepted */
        (void)json_object_del(response, "refused");
        (void)json_object_del(response, "routed");
        (void)json_object_del(response, "timeout_state");
    }
    if (is_batch) {
        json_object_set(response, "data", data);
    }
    json_decref(data);
    return response;
}

static json_t *data_json(const struct endpoint *e, json_t *body)
{
    json_t *(*convert)(json_t *) = e->row != NULL ? e->row : json_incref;
    json_t *rows = json_is_array(body) ? body : json_object_get(body, "data");
    if (rows == NULL) {
        return convert(body);
    }
    json_t *data = json_array();
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_array_append_new(data, convert(json_array_get(rows, i)));
    }
    return data;
}

static json_t *translate_row(struct request *q, json_t *row)
{
    const struct endpoint *e = (const struct endpoint *)q->dialect;
    json_t *translated = e->row != NULL ? e->row(row) : json_incref(row);
    json_decref(row);
    return translated;
}

static json_t *created_users(const json_t *users)
{
    json_t *data = json_object();
    for (size_t i = 0; i < json_array_size(users); i++) {
        struct bytes name =
            json_get_bytes(json_array_get(users, i), "username");
        if (name.len > 0) {
            json_object_setn_new(data, (const char *)name.p, name.len,
                                 json_string("ok"));
        }
    }
    return data;
}

static json_t *success_json(const struct request *q, const struct endpoint *e,
                            json_t *body)
{
    json_t *response = json_pack("{s:i}", "code", CODE_OK);
    if (e->result == RESULT_DATA || e->result == RESULT_PAGE) {
        json_object_set_new(response, "data", data_json(e, body));
    }
    if (e->result == RESULT_PAGE) {
        json_object_set(response, "meta", json_object_get(body, "meta"));
    }
    if (e->result == RESULT_USERS && json_is_array(q->body)) {
        json_object_set_new(response, "data", created_users(q->body));
    }
    return response;
}

static json_t *translate_response(struct request *q, int *status, json_t *body)
{
    const struct endpoint *e = (const struct endpoint *)q->dialect;
    bool publishes = e->result == RESULT_PUBLISH || e->result == RESULT_BATCH;
    json_t *response;
    if (publishes && json_is_array(body)) {
        response = publish_json(q, *status, body, e->result == RESULT_BATCH);
    } else if (*status < 300) {
        response = success_json(q, e, body);
    } else {
        response = error_json(*status, body);
        if (*status == 404 && e->target != NULL &&
            strncmp(e->target, USERS, strlen(USERS)) == 0) {
            json_object_set_new(response, "code",
                                json_integer(CODE_NO_SUCH_USER));
        }
    }
    *status = *status < 300 ? 200 : *status;
    json_decref(body);
    return response;
}

/* ---- paths and queries */

static struct bytes v5_name(const struct endpoint *e, struct bytes name)
{
    if (name.len > 1 && name.p[0] == '_') {
        name = bytes_of(name.p + 1, name.len - 1);
    }
    if (bytes_equal_str(name, "share")) {
        return bytes_str("share_group");
    }
    return e->row == v4_user && bytes_equal_str(name, "like_username")
               ? bytes_str("like_user_id")
               : name;
}

static void rewrite(struct request *q, const struct endpoint *e,
                    const struct route_parameters *parameters)
{
    struct buf query = {0};
    struct buf *out = &q->api_path;
    size_t next = 0;
    bool has_limit = false;
    for (const char *c = e->target; *c != '\0'; c++) {
        if (*c == '?') {
            out = &query;
        } else if (*c == '*') {
            assert(next < parameters->count);
            text_encode(out, parameters->v[next++]);
        } else {
            buf_add_u8(out, (uint8_t)*c);
        }
    }
    for (size_t i = 0; i < q->query.count; i++) {
        struct bytes name = v5_name(e, q->query.v[i].name);
        has_limit |= bytes_equal_str(name, "limit");
        buf_add_u8(&query, '&');
        text_encode(&query, name);
        buf_add_u8(&query, '=');
        text_encode(&query, q->query.v[i].value);
    }
    if (e->result == RESULT_PAGE && !has_limit) {
        buf_add_str(&query, "&" ALL);
    }
    buf_close(&q->query_text);
    q->query_text = query;
}

static const struct endpoint *find(const struct request *q, struct bytes path,
                                   struct route_parameters *parameters)
{
    for (size_t i = 0; i < sizeof endpoints / sizeof *endpoints; i++) {
        const struct route route = {.method = endpoints[i].method,
                                    .pattern = endpoints[i].pattern};
        unsigned allowed;
        if (route_find(&route, 1, q->method, path, parameters, &allowed) !=
            NULL) {
            return &endpoints[i];
        }
    }
    return &unknown;
}

bool v4_translate(struct request *q)
{
    const size_t skip = sizeof PREFIX - 1;
    struct bytes path = buf_bytes(&q->path);
    if (q->client == NULL || path.len <= skip ||
        memcmp(path.p, PREFIX "/", skip + 1) != 0) {
        return true;
    }
    struct route_parameters parameters = {0};
    const struct endpoint *e =
        find(q, bytes_of(path.p + skip, path.len - skip), &parameters);
    q->dialect = &e->dialect;
    if (e == &unknown) {
        request_error(q, 404, "NOT_FOUND",
                      "%s \"%s\" is not one of the supported EMQX 4 endpoints; "
                      "use /api/v5, which /api-docs describes",
                      q->method != 0 ? http_method_name(q->method)
                                     : "this method of",
                      BYTES_TEXT(path));
    } else if (query_parse(&q->query, buf_bytes(&q->query_text))) {
        rewrite(q, e, &parameters);
    }
    query_close(&q->query); /* the caller parses it again, and reports errors */
    buf_close(&parameters.text);
    return e != &unknown;
}
