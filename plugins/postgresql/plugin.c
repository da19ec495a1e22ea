/* The plugin "postgresql": logins and authorization rules from SQL queries.
 * Its options and life cycle; see operations/auth-postgresql.md. */
#include "base/base64.h"
#include "base/mem.h"
#include "plugins/api/delivery_rules.h"
#include "plugins/kit/options.h"
#include "plugins/libpq/conninfo.h"
#include "plugins/postgresql/instance.h"

#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdio.h>

#define NAME "postgresql"

static const char *const metric_names[SQL_METRIC_COUNT] = {
    [SQL_METRIC_QUERIES] = "queries",
    [SQL_METRIC_CACHED] = "cached",
    [SQL_METRIC_ERRORS] = "errors",
    [SQL_METRIC_BUSY] = "refused_busy",
    [SQL_METRIC_INVALID] = "invalid_data",
    [SQL_METRIC_UNENFORCED] = "unenforced",
};

/* The strings belong to the host. */
struct settings {
    struct query_pool_options pool;
    const char *auth_query, *acl_query;
    struct record_emqx hash;
    const char *salt_encoding;
    unsigned cache_s, cache_size;
    bool superusers;
    bool superusers_given;
    bool strict_deny;
};

static bool has_option(const struct avocet_option *options, size_t count,
                       const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(options[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

static int read_settings(struct settings *out,
                         const struct avocet_option *options, size_t count,
                         char *error, size_t error_size)
{
    *out = (struct settings){
        .pool = {.connection = {.interrupted = "the plugin is stopping",
                                .timeout_ms = 5000},
                 .size = 8,
                 .waiting_max = 1024},
        .hash = {.algorithm = "sha256", .salt_position = "prefix"},
        .salt_encoding = "base64",
        .cache_s = 60,
        .cache_size = 100000,
        /* Otherwise the plugin would authorize, and deny all other users. */
        .superusers = has_option(options, count, "acl_query"),
        .superusers_given = has_option(options, count, "superusers")};
    struct query_pool_options *pool = &out->pool;
    const struct option_row rows[] = {
        {"connection", .text = &pool->connection.conninfo},
        {"password", .text = &pool->connection.password},
        {"auth_query", .text = &out->auth_query},
        {"acl_query", .text = &out->acl_query},
        {"superusers", .flag = &out->superusers},
        {"strict_deny", .flag = &out->strict_deny},
        {"password_hash_algorithm", .text = &out->hash.algorithm},
        {"salt_position", .text = &out->hash.salt_position},
        {"mac_fun", .text = &out->hash.mac_fun},
        {"iterations", .number = &out->hash.iterations, .min = 1,
         .max = RECORD_ITERATIONS_MAX},
        {"salt_encoding", .text = &out->salt_encoding},
        {"acl_cache", .number = &out->cache_s, .max = 86400,
         .unit = UNIT_SECONDS},
        {"cache_size", .number = &out->cache_size, .max = 10000000},
        {"timeout", .number = &pool->connection.timeout_ms, .min = 10,
         .max = 60000, .unit = UNIT_MILLISECONDS},
        {"max_waiting", .number = &pool->waiting_max, .min = 1, .max = 8192},
        {"max_connections", .number = &pool->size, .min = 1, .max = 64},
    };
    return options_take(rows, sizeof rows / sizeof rows[0], options, count,
                        NAME, error, error_size);
}

static int check_settings(const struct settings *settings, char *error)
{
    const char *conninfo = settings->pool.connection.conninfo;
    const char *problem = record_emqx_validate(&settings->hash);
    if (conninfo == NULL) {
        return error_line(error, "plugin_opt_connection is required");
    }
    if (settings->auth_query == NULL && settings->acl_query == NULL) {
        return error_line(
            error, "plugin_opt_auth_query or plugin_opt_acl_query is required");
    }
    if (problem != NULL) {
        return error_line(error, "%s", problem);
    }
    if (strcmp(settings->salt_encoding, "base64") != 0 &&
        strcmp(settings->salt_encoding, "utf-8") != 0) {
        return error_line(error, "salt_encoding must be base64 or utf-8");
    }
    return postgresql_check_conninfo(conninfo, error);
}

static int parse_query(struct query *out, const char *option, const char *text,
                       char *error)
{
    char problem[ERROR_LINE_SIZE];
    return text == NULL || query_parse(out, text, problem) == 0
               ? 0
               : error_line(error, "%s: %s", option, problem);
}

/* It is the same after a reload, unless the source of logins has changed. */
static int make_grant(struct sql_instance *instance,
                      const struct settings *settings, char *error)
{
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
    struct buf source = {0};
    buf_add_blob(&source, bytes_str(settings->auth_query));
    buf_add_blob(&source, bytes_str(settings->pool.connection.conninfo));
    int done =
        EVP_Digest(source.data, source.len, digest, NULL, EVP_sha256(), NULL);
    explicit_bzero(source.data, source.len);
    buf_clear(&source);
    base64_encode(&source, bytes_of(digest, sizeof digest), false);
    instance->superuser_grant =
        mem_strndup((const char *)source.data, source.len);
    buf_close(&source);
    return done == 1 ? 0 : error_line(error, "SHA-256 is not available");
}

static int start(struct sql_instance *instance, const struct settings *settings,
                 char *error)
{
    const struct avocet_host *host = instance->host;
    if (check_settings(settings, error) != 0 ||
        parse_query(&instance->auth_query, "auth_query", settings->auth_query,
                    error) != 0 ||
        parse_query(&instance->acl_query, "acl_query", settings->acl_query,
                    error) != 0 ||
        make_grant(instance, settings, error) != 0) {
        return -1;
    }
    instance->format = (struct login_format){
        .emqx = settings->hash,
        .literal_salt = strcmp(settings->salt_encoding, "utf-8") == 0};
    instance->superusers = settings->superusers && settings->auth_query != NULL;
    instance->strict_deny = settings->strict_deny;
    instance->warns_of_superuser =
        !settings->superusers && !settings->superusers_given;
    for (unsigned i = 0; i < SQL_METRIC_COUNT; i++) {
        instance->metrics[i] = host->metric(host, metric_names[i]);
    }
    if (settings->auth_query == NULL) {
        host->without(host, AVOCET_WITHOUT_AUTHENTICATE);
    }
    if (settings->acl_query != NULL) {
        host->recheck_after(host, settings->cache_s);
    }
    if (settings->acl_query == NULL && !instance->superusers) {
        host->without(host, AVOCET_WITHOUT_AUTHORISE);
    }
    instance->pool = query_pool_start(&settings->pool, error);
    return instance->pool != NULL ? 0 : -1;
}

static void close_plugin(void *state)
{
    struct sql_instance *instance = state;
    if (instance->pool != NULL) {
        query_pool_destroy(instance->pool);
    }
    rule_cache_close(&instance->cache);
    query_close(&instance->auth_query);
    query_close(&instance->acl_query);
    mem_free(instance->superuser_grant);
    explicit_bzero(instance, sizeof *instance);
    mem_free(instance);
}

static int open_plugin(const struct avocet_host *host,
                       const struct avocet_option *options, size_t count,
                       void **state, char *error, size_t error_size)
{
    struct settings settings;
    if (read_settings(&settings, options, count, error, error_size) != 0) {
        return -1;
    }
    char problem[ERROR_LINE_SIZE];
    struct sql_instance *instance = mem_zalloc(1, sizeof *instance);
    instance->host = host;
    rule_cache_init(&instance->cache, settings.cache_size,
                    settings.cache_s * UINT64_C(1000));
    if (start(instance, &settings, problem) != 0) {
        (void)snprintf(error, error_size, NAME ": %s", problem);
        close_plugin(instance);
        return -1;
    }
    *state = instance;
    return 0;
}

static void stop_plugin(void *state)
{
    struct sql_instance *instance = state;
    query_pool_stop(instance->pool);
}

static int handle_http(void *state, const struct avocet_http_request *request,
                       const struct avocet_http_answer *answer)
{
    if (!bytes_equal_str(sql_bytes(request->route), "cache") ||
        !bytes_equal_str(sql_bytes(request->method), "DELETE")) {
        return 404;
    }
    sql_invalidate_rules();
    return 204;
}

static const struct avocet_plugin plugin = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = NAME,
    .version = "1",
    .flags = AVOCET_PLUGIN_AUTHORISES_LATER | AVOCET_PLUGIN_NOT_DELIVERIES |
             AVOCET_PLUGIN_NOT_DUE | AVOCET_PLUGIN_GRANT_DELIVERS |
             DELIVERY_RULES_PLUGIN_FLAG,
    .open = open_plugin,
    .stop = stop_plugin,
    .close = close_plugin,
    .authenticate = sql_authenticate,
    .authorise = sql_authorize,
    .http = handle_http,
};

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &plugin : NULL;
}
