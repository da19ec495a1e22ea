/* The plugin "http": asks a server who may come in and what clients may do.
 *
 * Workers compose requests; the web's thread asks, remembers and answers. */
#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/rand.h"
#include "plugins/http/cache.h"
#include "plugins/kit/options.h"
#include "plugins/kit/template.h"

#include <openssl/evp.h>
#include <stdio.h>

#define COMPLAIN_MS    1000u
#define REVOKED_LOG_MS 30000u
#define BODY_MAX       1024u

enum metric { REQUESTS, CACHED, ERRORS, BUSY, REVOKED, METRIC_COUNT };
static const char *const metric_names[] = {"requests", "cached", "errors",
                                           "refused_busy", "revoked"};

/* How one kind of question is asked. */
struct ask {
    const char *what; /* "auth", "acl": what its options begin with */
    const char *url, *method, *body;
    unsigned cache_s;
};

struct http {
    const struct avocet_host *host;
    struct ask login, right;
    struct option_list headers;
    enum template_form form; /* of bodies */
    bool status_only;        /* response_mode status */
    int metrics[METRIC_COUNT];
    uint8_t salt[CACHE_KEY_SIZE];
    struct web *web;
    /* the web's thread */
    struct cache cache;
    unsigned refreshes, refreshes_max; /* pending; further ones are skipped */
    uint64_t complained_ms, revoked_logged_ms;
    bool warned_of_superuser, warned_of_body;
};

struct question {
    struct web_request web;
    struct http *http;
    const struct ask *ask;
    uint64_t request;
    bool is_publish, is_background;
    bool is_refresh; /* the broker has its answer from the cache */
    uint8_t key[CACHE_KEY_SIZE];
};

static void count(const struct http *h, enum metric m)
{
    h->host->count(h->host, h->metrics[m], 1);
}

/* ---- answering, on the web's thread */
static void complain(struct http *h, const struct ask *ask, const char *why,
                     unsigned status)
{
    char line[256];
    uint64_t now = clock_mono_ms();
    count(h, ERRORS);
    if (h->complained_ms == 0 || now - h->complained_ms >= COMPLAIN_MS) {
        h->complained_ms = now;
        int n = snprintf(line, sizeof line, "request to %s_url failed: %.160s",
                         ask->what, why);
        if (status != 0) {
            (void)snprintf(line + n, sizeof line - (size_t)n,
                           " (HTTP status %u)", status);
        }
        h->host->log(h->host, AVOCET_LOG_WARNING, line);
    }
}

/* A client's message is dropped. The metric raises messages_dropped/http. */
static void report_revoked(struct http *h, unsigned status)
{
    char line[128];
    uint64_t now = clock_mono_ms();
    count(h, REVOKED);
    if (h->revoked_logged_ms == 0 ||
        now - h->revoked_logged_ms >= REVOKED_LOG_MS) {
        h->revoked_logged_ms = now;
        (void)snprintf(line, sizeof line,
                       "dropping messages, because acl_url revoked a "
                       "permission to publish with HTTP status %u",
                       status);
        h->host->log(h->host, AVOCET_LOG_WARNING, line);
    }
}

/* How long the login is good for; false when that is over. */
static bool valid_for(const struct verdict *v, uint32_t *seconds)
{
    uint64_t now = clock_wall_ms() / 1000;
    if (v->expire_at == 0) {
        return true;
    }
    if (v->expire_at <= now) {
        return false;
    }
    uint64_t left = v->expire_at - now;
    *seconds = left < UINT32_MAX ? (uint32_t)left : UINT32_MAX;
    return true;
}

static void question_destroy(struct question *q)
{
    web_request_close(&q->web);
    mem_free(q);
}

static void answer(const struct question *q, const struct verdict *v)
{
    const struct avocet_host *host = q->http->host;
    struct avocet_result result = {.struct_size = sizeof result,
                                   .data.data = "",
                                   .username.data = "",
                                   .grant.data = ""};
    int said = v->answer;
    if (v->superuser) {
        /* A superuser's grant is the URL of the service that checked it. */
        result.grant = (struct avocet_text){.data = q->ask->url,
                                            .size = strlen(q->ask->url)};
    }
    if (said == AVOCET_ALLOW && !valid_for(v, &result.valid_s)) {
        said = AVOCET_DENY;
    }
    if (v->revoked && q->is_publish && !q->is_background) {
        report_revoked(q->http, v->status);
    }
    if (q->is_background && !q->is_publish && v->provisional &&
        !v->ends_subscription) {
        said = AVOCET_BUSY; /* the broker asks again soon */
    }
    host->answer(host, q->request, said, &result);
}

static bool on_begin(struct web_request *r)
{
    struct question *q = (struct question *)(void *)r;
    struct http *h = q->http;
    /* A PUBLISH that waits delays all later ones of its connection. */
    bool may_refresh = q->is_publish && h->refreshes_max > 0;
    bool refresh = false;
    const struct verdict *known = cache_get(&h->cache, q->key, clock_mono_ms(),
                                            may_refresh ? &refresh : NULL);
    if (known == NULL) {
        count(h, REQUESTS);
        return true;
    }
    struct verdict v = *known; /* what answers may ask again */
    count(h, CACHED);
    answer(q, &v);
    if (refresh && h->refreshes < h->refreshes_max) {
        q->is_refresh = true;
        h->refreshes++;
        count(h, REQUESTS);
        return true;
    }
    question_destroy(q);
    return false;
}

static void warn_of_superuser(struct http *h)
{
    if (h->right.url == NULL && !h->warned_of_superuser) {
        h->warned_of_superuser = true;
        h->host->log(h->host, AVOCET_LOG_WARNING,
                     "is_superuser counts only in an http plugin with acl_url; "
                     "give the user rules in the other sources");
    }
}

static void warn_of_body(struct http *h)
{
    if (!h->warned_of_body) {
        h->warned_of_body = true;
        h->host->log(h->host, AVOCET_LOG_WARNING,
                     "response_mode status allowed a request whose 2xx "
                     "response has an unknown body; check that the service "
                     "refuses with status 401 or 403");
    }
}

static void on_done(struct web_request *r, const struct web_reply *reply)
{
    struct question *q = (struct question *)(void *)r;
    struct http *h = q->http;
    struct verdict v =
        h->status_only ? verdict_of_status(reply) : verdict_of(reply);
    if (v.superuser) {
        warn_of_superuser(h);
    }
    if (v.unknown_body) {
        warn_of_body(h);
    }
    uint64_t now_ms = clock_mono_ms();
    uint64_t until_ms = now_ms + q->ask->cache_s * UINT64_C(1000);
    if (v.answer == AVOCET_ERROR) {
        complain(h, q->ask, v.why, reply->status);
    } else if (q->ask == &h->right) {
        cache_put_permission(&h->cache, q->key, &v, q->is_background,
                             (struct cache_time){now_ms, until_ms});
    } else if (q->ask->cache_s > 0) {
        cache_put(&h->cache, q->key, &v, until_ms);
    }
    if (q->is_refresh) {
        h->refreshes--;
    } else {
        answer(q, &v);
    }
    question_destroy(q);
}

/* ---- asking */
/* The same question has the same key; nobody can compute it. */
static bool make_key(const struct http *h, struct question *q,
                     const struct buf *headers)
{
    const struct bytes parts[] = {
        bytes_of(h->salt, sizeof h->salt), bytes_str(q->ask->what),
        buf_bytes(&q->web.url), buf_bytes(&q->web.body), buf_bytes(headers)};
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    bool good = md != NULL && EVP_DigestInit_ex(md, EVP_sha256(), NULL) == 1;
    for (size_t i = 0; good && i < sizeof parts / sizeof parts[0]; i++) {
        uint64_t size = parts[i].len;
        good = EVP_DigestUpdate(md, &size, sizeof size) == 1 &&
               EVP_DigestUpdate(md, parts[i].p, parts[i].len) == 1;
    }
    good = good && EVP_DigestFinal_ex(md, q->key, NULL) == 1;
    EVP_MD_CTX_free(md);
    return good;
}

static bool fill(const struct http *h, struct question *q, struct buf *headers,
                 const struct template_value *values, size_t count)
{
    const struct ask *ask = q->ask;
    (void)buf_reserve(&q->web.body, BODY_MAX); /* a secret is not moved about */
    if (!template_fill(&q->web.url, ask->url, TEMPLATE_URL, values, count) ||
        (ask->body != NULL &&
         !template_fill(&q->web.body, ask->body, h->form, values, count))) {
        return false;
    }
    for (size_t i = 0; i < h->headers.count; i++) {
        size_t at = headers->len;
        if (!template_fill(headers, h->headers.v[i], TEMPLATE_HEADER, values,
                           count)) {
            return false;
        }
        buf_add_u8(headers, 0);
        web_header(&q->web, (const char *)headers->data + at);
    }
    if (ask->body != NULL) {
        web_header(&q->web, h->form == TEMPLATE_JSON
                                ? "Content-Type: application/json"
                                : "Content-Type: "
                                  "application/x-www-form-urlencoded");
    }
    web_header(&q->web, "Accept: application/json");
    web_header(&q->web, "Expect:"); /* no waiting before the body */
    return make_key(h, q, headers);
}

/* `act` is NULL for a login. */
static int ask(struct http *h, const struct avocet_act *act, uint64_t request,
               const struct template_value *values, size_t value_count)
{
    const struct ask *ask = act != NULL ? &h->right : &h->login;
    struct question *q = mem_zalloc(1, sizeof *q);
    struct buf headers = {0};
    *q = (struct question){
        .web = {.method = ask->method, .begin = on_begin, .done = on_done},
        .http = h,
        .ask = ask,
        .request = request,
        .is_publish = act != NULL && act->action == AVOCET_PUBLISH,
        .is_background =
            act != NULL && (act->flags & AVOCET_ACT_BACKGROUND) != 0};
    bool filled = fill(h, q, &headers, values, value_count);
    buf_close(&headers);
    if (filled && web_send(h->web, &q->web)) {
        return AVOCET_LATER;
    }
    question_destroy(q);
    if (filled) {
        count(h, BUSY);
        return AVOCET_BUSY;
    }
    return AVOCET_DENY; /* a name that cannot stand in the request */
}

static struct bytes text(struct avocet_text t)
{
    return bytes_of(t.data, t.size);
}

#define LOGIN_LETTERS "ucalCP"
#define RIGHT_LETTERS "ucalCtAMqr"
#define CLIENT_VALUES(c)                                                       \
    {'u', text((c)->username)}, {'c', text((c)->client_id)},                   \
        {'a', text((c)->address)}, {'C', text(c->certificate_name)},           \
    {                                                                          \
        'l', text((c)->listener_name)                                          \
    }

static int http_authenticate(void *state, const struct avocet_client *client,
                             const struct avocet_credentials *credentials,
                             uint64_t request)
{
    struct http *h = state;
    const struct template_value values[] = {CLIENT_VALUES(client),
                                            {'P', text(credentials->password)}};
    return request == 0 ? AVOCET_DENY
                        : ask(h, NULL, request, values,
                              sizeof values / sizeof values[0]);
}

/* All instances of this plugin receive the grant. One without an auth_url
 * relies on the others for logins. */
static bool is_superuser(const struct http *h, const struct avocet_client *c)
{
    return c->grant.size > 0 && (h->login.url == NULL ||
                                 bytes_equal_str(text(c->grant), h->login.url));
}

static int http_authorise(void *state, const struct avocet_client *client,
                          const struct avocet_act *act, uint64_t request)
{
    struct http *h = state;
    char qos[2] = {(char)('0' + act->qos % 10), '\0'};
    if (is_superuser(h, client)) {
        return AVOCET_ALLOW;
    }
    const struct template_value values[] = {
        CLIENT_VALUES(client),
        {'t', text(act->topic)},
        {'A',
         bytes_str(act->action == AVOCET_PUBLISH ? "publish" : "subscribe")},
        /* Mosquitto's MOSQ_ACL_WRITE and MOSQ_ACL_SUBSCRIBE */
        {'M', bytes_str(act->action == AVOCET_PUBLISH ? "2" : "4")},
        {'q', bytes_str(qos)},
        {'r', bytes_str(act->retain != 0 ? "true" : "false")}};
    return request == 0 ? AVOCET_DENY
                        : ask(h, act, request, values,
                              sizeof values / sizeof values[0]);
}

/* ---- life */
/* What is asked when the configuration does not say it. */
static const char *body_of(const struct http *h, const struct ask *ask)
{
    bool json = h->form == TEMPLATE_JSON;
    if (ask->body != NULL || strcmp(ask->method, "GET") == 0) {
        return ask->body;
    }
    if (ask == &h->login) {
        return json ? "{\"username\":\"%u\",\"password\":\"%P\","
                      "\"clientid\":\"%c\"}"
                    : "username=%u&password=%P&clientid=%c";
    }
    return json ? "{\"username\":\"%u\",\"clientid\":\"%c\","
                  "\"action\":\"%A\",\"topic\":\"%t\"}"
                : "username=%u&clientid=%c&action=%A&topic=%t";
}

static int check_ask(struct http *h, struct ask *ask, const char *letters,
                     char *error, size_t error_size)
{
    char what[32];
    if (ask->url == NULL) {
        return 0;
    }
    if (strcmp(ask->method, "GET") != 0 && strcmp(ask->method, "POST") != 0) {
        (void)snprintf(error, error_size, "http: %s_method must be GET or POST",
                       ask->what);
        return -1;
    }
    ask->body = body_of(h, ask);
    (void)snprintf(what, sizeof what, "http: %s_url", ask->what);
    /* Passwords are in no URL: those are logged everywhere. */
    char in_url[sizeof RIGHT_LETTERS];
    (void)snprintf(in_url, sizeof in_url, "%.*s", (int)strcspn(letters, "P"),
                   letters);
    if (template_check_url(ask->url, what, error, error_size) != 0 ||
        template_check(ask->url, in_url, what, error, error_size) != 0) {
        return -1;
    }
    (void)snprintf(what, sizeof what, "http: %s_body", ask->what);
    return ask->body == NULL
               ? 0
               : template_check(ask->body, letters, what, error, error_size);
}

static int check(struct http *h, const char *type, char *error,
                 size_t error_size)
{
    if (strcmp(type, "json") != 0 && strcmp(type, "form") != 0) {
        (void)snprintf(error, error_size,
                       "http: body_type must be json or form");
        return -1;
    }
    h->form = strcmp(type, "json") == 0 ? TEMPLATE_JSON : TEMPLATE_FORM;
    if (h->login.url == NULL && h->right.url == NULL) {
        (void)snprintf(error, error_size,
                       "http: plugin_opt_auth_url or plugin_opt_acl_url is "
                       "required");
        return -1;
    }
    for (size_t i = 0; i < h->headers.count; i++) {
        /* Both kinds of questions have them. */
        if (strchr(h->headers.v[i], ':') == NULL ||
            template_check(h->headers.v[i], "ucalC", "http: header", error,
                           error_size) != 0) {
            (void)snprintf(error, error_size,
                           "http: header must be NAME: VALUE, and may only use "
                           "the placeholders %%u, %%c, %%a, %%l and %%C");
            return -1;
        }
    }
    int rc = check_ask(h, &h->login, LOGIN_LETTERS, error, error_size);
    return rc != 0 ? rc
                   : check_ask(h, &h->right, RIGHT_LETTERS, error, error_size);
}

static int read_response_mode(struct http *h, const char *mode, char *error,
                              size_t error_size)
{
    h->status_only = strcmp(mode, "status") == 0;
    if (!h->status_only && strcmp(mode, "json") != 0) {
        (void)snprintf(error, error_size,
                       "http: response_mode must be json or status");
        return -1;
    }
    return 0;
}

static int start(struct http *h, struct web_options *web, unsigned cache_max,
                 char *error, size_t error_size)
{
    hash_init();
    rand_secret(h->salt, sizeof h->salt);
    for (unsigned i = 0; i < METRIC_COUNT; i++) {
        h->metrics[i] = h->host->metric(h->host, metric_names[i]);
    }
    h->host->without(h->host,
                     (h->login.url == NULL ? AVOCET_WITHOUT_AUTHENTICATE : 0) |
                         (h->right.url == NULL ? AVOCET_WITHOUT_AUTHORISE : 0));
    if (h->right.url != NULL) {
        h->host->recheck_after(h->host, h->right.cache_s);
    }
    cache_init(&h->cache, cache_max);
    /* Refreshes leave half of the capacity to requests that clients wait for. */
    unsigned capacity = web->connecting_max < web->waiting_max
                            ? web->connecting_max
                            : web->waiting_max;
    h->refreshes_max = capacity / 2;
    web->truncates_bodies = h->status_only;
    h->web = web_create(web);
    if (h->web == NULL) {
        (void)snprintf(error, error_size, "http: cannot initialize libcurl");
        return -1;
    }
    return 0;
}

static int http_open(const struct avocet_host *host,
                     const struct avocet_option *options, size_t option_count,
                     void **state, char *error, size_t error_size)
{
    struct http *h = mem_zalloc(1, sizeof *h);
    struct web_options web = {.name = "http",
                              .waiting_max = 1024,
                              .connecting_max = 32,
                              .endpoint.timeout_ms = 5000};
    unsigned cache_max = 10000;
    const char *type = "json";
    const char *response_mode = "json";
    h->host = host;
    h->login = (struct ask){.what = "auth", .method = "POST"};
    h->right = (struct ask){.what = "acl", .method = "POST", .cache_s = 60};
    const struct option_row rows[] = {
        {"auth_url", .text = &h->login.url},
        {"auth_method", .text = &h->login.method},
        {"auth_body", .text = &h->login.body},
        {"auth_cache", .number = &h->login.cache_s, .max = 86400,
         .unit = UNIT_SECONDS},
        {"acl_url", .text = &h->right.url},
        {"acl_method", .text = &h->right.method},
        {"acl_body", .text = &h->right.body},
        {"acl_cache", .number = &h->right.cache_s, .max = 86400,
         .unit = UNIT_SECONDS},
        {"cache_size", .number = &cache_max, .max = 10000000},
        {"body_type", .text = &type},
        {"response_mode", .text = &response_mode},
        {"header", .list = &h->headers},
        {"timeout", .number = &web.endpoint.timeout_ms, .min = 10, .max = 60000,
         .unit = UNIT_MILLISECONDS},
        {"max_waiting", .number = &web.waiting_max, .min = 1, .max = 8192},
        {"max_connections", .number = &web.connecting_max, .min = 1,
         .max = 1024},
        {"cafile", .text = &web.endpoint.cafile},
        {"certfile", .text = &web.endpoint.certfile},
        {"keyfile", .text = &web.endpoint.keyfile},
        {"proxy", .text = &web.endpoint.proxy}};
    if (options_take(rows, sizeof rows / sizeof rows[0], options, option_count,
                     "http", error, error_size) != 0 ||
        check(h, type, error, error_size) != 0 ||
        read_response_mode(h, response_mode, error, error_size) != 0 ||
        endpoint_check(&web.endpoint, host, "http", error, error_size) != 0 ||
        start(h, &web, cache_max, error, error_size) != 0) {
        mem_free(h);
        return -1;
    }
    *state = h;
    return 0;
}

static void http_stop(void *state)
{
    struct http *h = state;
    web_stop(h->web);
}

static void http_close(void *state)
{
    struct http *h = state;
    web_destroy(h->web);
    cache_close(&h->cache);
    mem_free(h);
}

static const struct avocet_plugin http = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "http",
    .version = "1",
    .flags = AVOCET_PLUGIN_AUTHORISES_LATER | AVOCET_PLUGIN_NOT_DELIVERIES |
             AVOCET_PLUGIN_NOT_DUE | AVOCET_PLUGIN_GRANT_DELIVERS,
    .open = http_open,
    .stop = http_stop,
    .close = http_close,
    .authenticate = http_authenticate,
    .authorise = http_authorise,
};

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &http : NULL;
}
