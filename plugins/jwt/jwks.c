#include "plugins/jwt/jwks.h"

#include "base/clock.h"
#include "base/dictionary.h"
#include "base/hash.h"
#include "base/mem.h"

#include <assert.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>

#define OPEN_WAIT_MS    2000u
#define OPEN_POLL_MS    10
#define RETRY_MS        10000u /* after a failure, if no token waits */
#define LOG_INTERVAL_MS 60000u

struct jwks {
    const struct avocet_host *host;
    struct jwks_options options;
    struct web *web;
    char *cache_key;
    int fetches_metric, errors_metric;
    /* The outcome of the first fetch, for jwks_open(). */
    atomic_bool first_done;
    bool first_unusable;
    char first_problem[224];

    /* Owned by the HTTP client's thread. */
    struct keys keys;
    struct list waiting; /* jwks_request.link */
    size_t waiting_count;
    bool fetching, failing;
    uint64_t refresh_at_ms; /* the next periodic fetch */
    uint64_t demand_at_ms;  /* the earliest fetch for an unknown key */
    uint64_t log_at_ms;
};

/* A request to the HTTP client's thread that belongs to no token. */
struct task {
    struct web_request web;
    struct jwks *jwks;
};

/* The last good document of each URL. The shared object is never unloaded, so
 * the instance that a reload opens finds it. */
static struct dictionary last_good = DICTIONARY_EMPTY;

static enum jwks_result result_of(const struct jwks *j, const struct token *t)
{
    switch (token_verify(t, &j->keys)) {
    case TOKEN_VALID:
        return JWKS_VALID;
    case TOKEN_BAD_SIGNATURE:
        return JWKS_BAD_SIGNATURE;
    case TOKEN_UNKNOWN_KEY:
        break;
    }
    return j->failing ? JWKS_UNAVAILABLE : JWKS_UNKNOWN_KEY;
}

static void complete_waiting(struct jwks *j)
{
    while (!list_empty(&j->waiting)) {
        struct jwks_request *r =
            container_of(j->waiting.next, struct jwks_request, link);
        list_remove(&r->link);
        j->waiting_count--;
        r->done(r, result_of(j, r->token));
    }
    assert(j->waiting_count == 0);
}

/* ---- fetching */
static enum keys_result install(struct jwks *j, const struct web_reply *reply,
                                char *problem, size_t size)
{
    if (reply->status == 0) {
        (void)snprintf(problem, size, "%s", reply->error);
        return KEYS_INVALID;
    }
    if (reply->status != 200) {
        (void)snprintf(problem, size, "HTTP status %u", reply->status);
        return KEYS_INVALID;
    }
    struct keys fresh = {0};
    enum keys_result result =
        keys_parse_set(&fresh, reply->body, problem, size);
    if (result == KEYS_OK) {
        keys_close(&j->keys);
        j->keys = fresh;
        dictionary_set(&last_good, bytes_str(j->cache_key), reply->body);
    }
    return result;
}

static void log_failure(struct jwks *j, const char *problem, uint64_t now)
{
    char line[384];
    j->host->count(j->host, j->errors_metric, 1);
    if (now >= j->log_at_ms) {
        j->log_at_ms = now + LOG_INTERVAL_MS;
        (void)snprintf(line, sizeof line,
                       "cannot load keys from jwks_url: %s; %s", problem,
                       j->keys.count > 0
                           ? "the previous keys remain in use"
                           : "its tokens are rejected until a retry succeeds");
        j->host->log(j->host, AVOCET_LOG_WARNING, line);
    }
}

static void on_fetched(struct web_request *web, const struct web_reply *reply)
{
    struct task *task = container_of(web, struct task, web);
    struct jwks *j = task->jwks;
    char problem[sizeof j->first_problem] = "";
    uint64_t now = clock_mono_ms();
    uint64_t delay = j->options.refresh_s * UINT64_C(1000);
    enum keys_result result = install(j, reply, problem, sizeof problem);
    web_request_close(web);
    mem_free(task);
    if (result != KEYS_OK) {
        log_failure(j, problem, now);
        delay = delay < RETRY_MS ? delay : RETRY_MS;
    } else if (j->failing) {
        j->log_at_ms = 0;
        j->host->log(j->host, AVOCET_LOG_NOTICE, "loaded keys from jwks_url");
    }
    j->fetching = false;
    j->failing = result != KEYS_OK;
    j->refresh_at_ms = now + delay;
    if (!atomic_load(&j->first_done)) {
        j->first_unusable = result == KEYS_UNUSABLE;
        memcpy(j->first_problem, problem, sizeof problem);
        atomic_store(&j->first_done, true);
    }
    complete_waiting(j);
}

static void fetch_if_due(struct jwks *j)
{
    uint64_t now = clock_mono_ms();
    bool demanded = j->waiting_count > 0 && now >= j->demand_at_ms;
    if (j->fetching || (!demanded && now < j->refresh_at_ms)) {
        return;
    }
    struct task *task = mem_zalloc(1, sizeof *task);
    *task =
        (struct task){.web = {.method = "GET", .done = on_fetched}, .jwks = j};
    buf_add_str(&task->web.url, j->options.url);
    web_header(&task->web,
               "Accept: application/jwk-set+json, application/json");
    j->fetching = web_send(j->web, &task->web);
    if (!j->fetching) { /* the next tick tries again */
        web_request_close(&task->web);
        mem_free(task);
        return;
    }
    j->host->count(j->host, j->fetches_metric, 1);
    if (demanded) {
        j->demand_at_ms = now + JWKS_FETCH_INTERVAL_MS;
    }
}

static bool on_tick(struct web_request *web)
{
    struct task *task = container_of(web, struct task, web);
    fetch_if_due(task->jwks);
    mem_free(task);
    return false;
}

static void on_tick_cancelled(struct web_request *web,
                              const struct web_reply *reply)
{
    mem_free(container_of(web, struct task, web));
}

void jwks_tick(struct jwks *j)
{
    struct task *task = mem_zalloc(1, sizeof *task);
    *task = (struct task){
        .web = {.method = "GET", .begin = on_tick, .done = on_tick_cancelled},
        .jwks = j};
    if (!web_send(j->web, &task->web)) {
        mem_free(task);
    }
}

/* ---- tokens */
static bool on_token(struct web_request *web)
{
    struct jwks_request *r = container_of(web, struct jwks_request, web);
    struct jwks *j = r->jwks;
    enum jwks_result result = result_of(j, r->token);
    /* During an outage, clients do not queue up for the next attempt. */
    bool waits = result == JWKS_UNKNOWN_KEY ||
                 (result == JWKS_UNAVAILABLE && !j->fetching &&
                  clock_mono_ms() >= j->demand_at_ms);
    if (!waits || j->waiting_count >= JWKS_WAITING_MAX) {
        r->done(r, waits ? JWKS_BUSY : result);
        return false;
    }
    list_push_back(&j->waiting, &r->link);
    j->waiting_count++;
    fetch_if_due(j);
    return false;
}

static void on_token_cancelled(struct web_request *web,
                               const struct web_reply *reply)
{
    struct jwks_request *r = container_of(web, struct jwks_request, web);
    r->done(r, JWKS_BUSY);
}

void jwks_verify(struct jwks *j, struct jwks_request *r)
{
    r->jwks = j;
    r->web = (struct web_request){
        .method = "GET", .begin = on_token, .done = on_token_cancelled};
    if (!web_send(j->web, &r->web)) {
        r->done(r, JWKS_BUSY);
    }
}

/* ---- life cycle */
static void restore_keys(void *ctx, struct bytes document)
{
    char problem[64];
    (void)keys_parse_set(ctx, document, problem, sizeof problem);
}

/* Returns false if the first fetch found only unusable keys. */
static bool await_first_fetch(const struct jwks *j)
{
    uint64_t deadline = clock_mono_ms() + OPEN_WAIT_MS;
    while (!atomic_load(&j->first_done)) {
        if (clock_mono_ms() >= deadline) {
            return true;
        }
        (void)poll(NULL, 0, OPEN_POLL_MS);
    }
    return !j->first_unusable;
}

struct jwks *jwks_open(const struct avocet_host *host,
                       const struct jwks_options *options, char *error,
                       size_t error_size)
{
    const struct web_options web = {.name = "jwks",
                                    .waiting_max = JWKS_WAITING_MAX,
                                    .connecting_max = 1,
                                    .endpoint = options->endpoint};
    const char *cafile = options->endpoint.cafile;
    struct jwks *j = mem_zalloc(1, sizeof *j);
    j->host = host;
    j->options = *options;
    j->cache_key = mem_printf("%s %s", options->url, cafile ? cafile : "");
    j->fetches_metric = host->metric(host, "jwks_fetches");
    j->errors_metric = host->metric(host, "jwks_errors");
    list_init(&j->waiting);
    hash_init();
    bool restored = dictionary_get(&last_good, bytes_str(j->cache_key),
                                   restore_keys, &j->keys);
    j->web = web_create(&web);
    if (j->web == NULL) {
        (void)snprintf(error, error_size, "jwt: cannot initialize libcurl");
        jwks_close(j);
        return NULL;
    }
    jwks_tick(j);
    if (!restored && !await_first_fetch(j)) {
        (void)snprintf(error, error_size, "jwt: jwks_url: %s",
                       j->first_problem);
        jwks_close(j);
        return NULL;
    }
    return j;
}

void jwks_stop(struct jwks *j)
{
    if (j->web != NULL) {
        web_stop(j->web);
    }
    j->failing = true; /* no fetch will follow */
    complete_waiting(j);
}

void jwks_close(struct jwks *j)
{
    if (j == NULL) {
        return;
    }
    jwks_stop(j);
    web_destroy(j->web);
    keys_close(&j->keys);
    mem_free(j->cache_key);
    mem_free(j);
}
