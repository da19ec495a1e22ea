/* The plugin "jwt": authenticates clients by a JSON Web Token and authorizes
 * them by its acl claim, until the token expires. Signatures are verified off
 * the event loop. */
#include "base/clock.h"
#include "base/mem.h"
#include "plugins/api/group_rules.h"
#include "plugins/jwt/claims.h"
#include "plugins/jwt/jwks.h"
#include "plugins/kit/options.h"
#include "plugins/kit/rights_json.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <stdatomic.h>
#include <stdio.h>

#define LOG_INTERVAL_MS 1000u
/* Precedes the client id in the user name of a token without a subject. */
#define NO_SUBJECT_PREFIX "jwt:"

/* A grant is one byte of these flags, followed by the packed rules, if any. */
enum grant_flags {
    GRANT_SUPERUSER = 0x01,
    GRANT_DENIES_UNLISTED = 0x02, /* the object form of the acl claim */
};

struct jwt {
    const struct avocet_host *host;
    struct keys keys;          /* from files */
    struct jwks *jwks;         /* NULL: no jwks_url */
    struct option_list claims; /* that a token must have */
    struct option_list scopes; /* likewise */
    const char *acl_claim;     /* NULL: tokens carry no rules */
    const char *superuser_claim; /* NULL: no token makes a superuser */
    bool in_username;
    bool names_clients; /* that send no user name; the option check_subject */
    /* The options, but false if a `claim` line does the check instead. */
    bool check_subject, check_audience;
    unsigned leeway_s;
    _Atomic uint64_t log_at_ms;
};

/* A login in progress. The strings follow the struct. */
struct check {
    struct jwt *jwt;
    uint64_t request;
    struct bytes encoded;
    struct rights_names names;
    struct buf username; /* that replaces a token or no name in CONNECT */
    struct token token;
    struct jwks_request jwks;
    size_t size;
    char text[];
};

/* ---- on the host's threads, or the thread of the JWKS client */
/* Frees `c`. */
static void finish(struct check *c, int answer,
                   const struct avocet_result *result)
{
    const struct avocet_host *host = c->jwt->host;
    host->answer(host, c->request, answer, result);
    token_close(&c->token);
    buf_close(&c->username);
    explicit_bzero(c, c->size);
    mem_free(c);
}

/* The client only learns "bad user name or password"; the log has the cause. */
static void reject(struct check *c, const char *reason)
{
    struct jwt *j = c->jwt;
    struct bytes id = bytes_equal(c->names.client_id, c->encoded)
                          ? bytes_str("(token)")
                          : c->names.client_id;
    uint64_t now = clock_mono_ms();
    uint64_t at = atomic_load(&j->log_at_ms);
    if (now >= at && atomic_compare_exchange_strong(&j->log_at_ms, &at,
                                                    now + LOG_INTERVAL_MS)) {
        char line[512];
        (void)snprintf(
            line, sizeof line, "rejected the token of client '%.*s': %s",
            (int)(id.len < 64 ? id.len : 64), (const char *)id.p, reason);
        j->host->log(j->host, AVOCET_LOG_NOTICE, line);
    }
    finish(c, AVOCET_DENY, NULL);
}

/* For a token in the user name. The new name stays the same when the token is
 * renewed, so the client keeps what belongs to its user. */
static void replace_username(struct check *c, const json_t *subject)
{
    /* use_username_as_clientid */
    bool id_is_token = bytes_equal(c->names.client_id, c->encoded);
    claims_add_text(&c->username, subject);
    if (c->username.len == 0 && id_is_token) {
        uint64_t digest[SHA256_DIGEST_LENGTH / sizeof(uint64_t)];
        char name[32];
        (void)SHA256(c->encoded.p, c->encoded.len, (uint8_t *)digest);
        (void)snprintf(name, sizeof name, NO_SUBJECT_PREFIX "%016" PRIx64,
                       digest[0]);
        buf_add_str(&c->username, name);
    } else if (c->username.len == 0) {
        buf_add_str(&c->username, NO_SUBJECT_PREFIX);
        buf_add(&c->username, c->names.client_id.p, c->names.client_id.len);
    }
    c->names.username = buf_bytes(&c->username);
    if (id_is_token) {
        c->names.client_id = c->names.username;
    }
}

/* Returns NULL, or why the token is not for this user or this broker. */
static const char *check_parties(struct check *c)
{
    const struct jwt *j = c->jwt;
    const json_t *subject = json_object_get(c->token.claims, "sub");
    const json_t *audience = json_object_get(c->token.claims, "aud");
    if (j->in_username) {
        replace_username(c, subject);
    } else if (c->names.username.len == 0 && j->names_clients) {
        claims_add_text(&c->username, subject);
        c->names.username = buf_bytes(&c->username);
        if (c->username.len == 0) {
            return "it has no subject (sub), and the client no user name; to "
                   "admit it as anonymous, set plugin_opt_check_subject false";
        }
    }
    if (j->check_subject && c->names.username.len > 0 &&
        !claims_equal(subject, c->names.username)) {
        return subject == NULL
                   ? "it has no subject (sub); tie the user name to another "
                     "claim with plugin_opt_claim NAME %u, or set "
                     "plugin_opt_check_subject false"
                   : "the user name is not its subject (sub); tie the name to "
                     "another claim with plugin_opt_claim NAME %u, or set "
                     "plugin_opt_check_subject false";
    }
    if (j->check_audience && audience != NULL && !json_is_null(audience)) {
        return "it has an audience (aud), but none is configured; add "
               "plugin_opt_claim aud AUDIENCE, or set "
               "plugin_opt_check_audience false";
    }
    return NULL;
}

/* Returns false with a reason of RIGHTS_ERROR_SIZE bytes. */
static bool check_claims(const struct check *c, uint32_t *left_s, char *reason)
{
    const struct jwt *j = c->jwt;
    const struct template_value values[] = {{'u', c->names.username},
                                            {'c', c->names.client_id}};
    if (!token_in_time(c->token.claims, clock_wall_ms() / 1000, j->leeway_s,
                       left_s)) {
        (void)snprintf(reason, RIGHTS_ERROR_SIZE,
                       "it has expired or is not valid yet (exp, nbf)");
        return false;
    }
    for (size_t i = 0; i < j->claims.count; i++) {
        const char *line = j->claims.v[i];
        if (!token_claims(c->token.claims, line, values,
                          sizeof values / sizeof values[0])) {
            (void)snprintf(reason, RIGHTS_ERROR_SIZE,
                           "claim %.*s is missing or has another value",
                           (int)strcspn(line, " "), line);
            return false;
        }
    }
    for (size_t i = 0; i < j->scopes.count; i++) {
        struct bytes scope =
            claims_missing_scope(c->token.claims, j->scopes.v[i]);
        if (scope.len > 0) {
            (void)snprintf(reason, RIGHTS_ERROR_SIZE,
                           "it lacks the scope %.*s (claims scope and scp)",
                           (int)scope.len, (const char *)scope.p);
            return false;
        }
    }
    return true;
}

static bool is_superuser(const struct check *c)
{
    const json_t *value =
        claims_find(c->token.claims, bytes_str(c->jwt->superuser_claim));
    return claims_equal(value, bytes_str("true")) ||
           claims_equal(value, bytes_str("1"));
}

/* Leaves `grant` empty if the token has no permissions. Returns false with a
 * reason of RIGHTS_ERROR_SIZE bytes. */
static bool make_grant(const struct check *c, struct buf *grant, char *reason)
{
    const json_t *acl =
        claims_find(c->token.claims, bytes_str(c->jwt->acl_claim));
    unsigned flags = (is_superuser(c) ? GRANT_SUPERUSER : 0U) |
                     (json_is_object(acl) ? GRANT_DENIES_UNLISTED : 0U);
    if (flags != 0 || acl != NULL) {
        buf_add_u8(grant, (uint8_t)flags);
    }
    return acl == NULL || rights_parse(grant, acl, &c->names, reason);
}

/* The signature is valid. */
static void admit(struct check *c)
{
    char reason[RIGHTS_ERROR_SIZE];
    struct buf grant = {0};
    struct avocet_result result = {.struct_size = sizeof result,
                                   .data.data = "",
                                   .username.data = "",
                                   .grant.data = ""};
    const char *problem = check_parties(c);
    if (problem != NULL) {
        reject(c, problem);
    } else if (!check_claims(c, &result.valid_s, reason) ||
               !make_grant(c, &grant, reason)) {
        reject(c, reason);
    } else {
        if (c->username.len > 0) {
            result.username =
                (struct avocet_text){.data = (const char *)c->username.data,
                                     .size = c->username.len};
        }
        if (grant.len > 0) {
            result.grant = (struct avocet_text){
                .data = (const char *)grant.data, .size = grant.len};
        }
        finish(c, AVOCET_ALLOW, &result);
    }
    buf_close(&grant);
}

static void on_jwks_result(struct jwks_request *r, enum jwks_result result)
{
    struct check *c = container_of(r, struct check, jwks);
    switch (result) {
    case JWKS_VALID:
        admit(c);
        break;
    case JWKS_BAD_SIGNATURE:
        reject(c, "invalid signature");
        break;
    case JWKS_UNKNOWN_KEY:
        reject(c, "it is not signed with a key from jwks_url");
        break;
    case JWKS_UNAVAILABLE:
        finish(c, AVOCET_ERROR, NULL);
        break;
    case JWKS_BUSY:
        finish(c, AVOCET_BUSY, NULL);
        break;
    }
}

static void run_check(void *arg, int cancelled)
{
    struct check *c = arg;
    const struct jwt *j = c->jwt;
    if (cancelled != 0) {
        finish(c, AVOCET_BUSY, NULL);
        return;
    }
    const char *problem = token_parse(&c->token, c->encoded);
    if (problem != NULL) {
        reject(c, problem);
    } else if (token_verify(&c->token, &j->keys) == TOKEN_VALID) {
        admit(c);
    } else if (j->jwks != NULL &&
               keys_algorithm_is_public(c->token.algorithm)) {
        c->jwks =
            (struct jwks_request){.token = &c->token, .done = on_jwks_result};
        jwks_verify(j->jwks, &c->jwks);
    } else {
        reject(c, "it is not signed with a configured key");
    }
}

/* ---- on workers */
static struct bytes keep(char **to, struct avocet_text text)
{
    struct bytes kept = bytes_of(*to, text.size);
    memcpy(*to, text.data, text.size);
    *to += text.size;
    return kept;
}

static int jwt_authenticate(void *state, const struct avocet_client *client,
                            const struct avocet_credentials *credentials,
                            uint64_t request)
{
    struct jwt *j = state;
    struct avocet_text token =
        j->in_username ? client->username : credentials->password;
    if (!token_is_one(bytes_of(token.data, token.size))) {
        return AVOCET_IGNORE;
    }
    if (token.size > TOKEN_SIZE_MAX || request == 0) {
        return AVOCET_DENY;
    }
    size_t size = sizeof(struct check) + token.size + client->client_id.size +
                  client->username.size + client->address.size;
    struct check *c = mem_zalloc(1, size);
    char *to = c->text;
    c->jwt = j;
    c->request = request;
    c->size = size;
    c->encoded = keep(&to, token);
    c->names.client_id = keep(&to, client->client_id);
    c->names.username = keep(&to, client->username);
    c->names.address = keep(&to, client->address);
    if (j->host->work(j->host, run_check, c) == 0) {
        explicit_bzero(c, size);
        mem_free(c);
        return AVOCET_BUSY;
    }
    return AVOCET_LATER;
}

static int jwt_authorise(void *state, const struct avocet_client *client,
                         const struct avocet_act *act, uint64_t request)
{
    if (client->grant.size == 0) {
        return AVOCET_IGNORE;
    }
    uint8_t flags = (uint8_t)client->grant.data[0];
    if ((flags & GRANT_SUPERUSER) != 0) {
        return AVOCET_ALLOW;
    }
    int answer = rights_judge(
        bytes_of(client->grant.data + 1, client->grant.size - 1), act, NULL);
    bool denies_unlisted = (flags & GRANT_DENIES_UNLISTED) != 0 &&
                           act->action != GROUP_RULES_ACTION;
    return answer == AVOCET_IGNORE && denies_unlisted ? AVOCET_DENY : answer;
}

/* ---- life */
static void jwt_tick(void *state)
{
    const struct jwt *j = state;
    if (j->jwks != NULL) {
        jwks_tick(j->jwks);
    }
}

static void jwt_stop(void *state)
{
    const struct jwt *j = state;
    if (j->jwks != NULL) {
        jwks_stop(j->jwks);
    }
}

static void jwt_close(void *state)
{
    struct jwt *j = state;
    jwks_close(j->jwks);
    keys_close(&j->keys);
    mem_free(j);
}

static bool uses_username(const char *text)
{
    for (const char *at = strchr(text, '%'); at != NULL && at[1] != '\0';
         at = strchr(at + 2, '%')) {
        if (at[1] == 'u') {
            return true;
        }
    }
    return false;
}

static int check(struct jwt *j, const struct option_list *keys,
                 const char *from, char *error, size_t error_size)
{
    if (strcmp(from, "password") != 0 && strcmp(from, "username") != 0) {
        (void)snprintf(error, error_size,
                       "jwt: from must be password or username");
        return -1;
    }
    j->in_username = strcmp(from, "username") == 0;
    j->names_clients = j->check_subject;
    for (size_t i = 0; i < j->claims.count; i++) {
        const char *value = strchr(j->claims.v[i], ' ');
        if (value == NULL || value == j->claims.v[i]) {
            (void)snprintf(error, error_size, "jwt: claim must be NAME VALUE");
            return -1;
        }
        if (template_check(value, "uc", "jwt: claim", error, error_size) != 0) {
            return -1;
        }
        if (uses_username(value) && !j->in_username) {
            j->check_subject = false;
        }
        if (strncmp(j->claims.v[i], "aud ", 4) == 0) {
            j->check_audience = false;
        }
    }
    for (size_t i = 0; i < j->scopes.count; i++) {
        const char *list = j->scopes.v[i];
        if (list[strspn(list, " ")] == '\0' ||
            strpbrk(list, "\"\\\t") != NULL) {
            (void)snprintf(error, error_size,
                           "jwt: scope must be one or more names without "
                           "quotes, separated by spaces");
            return -1;
        }
    }
    for (size_t i = 0; i < keys->count; i++) {
        if (keys_add_file(&j->keys, keys->v[i], error, error_size) != 0) {
            return -1;
        }
        if (j->keys.v[j->keys.count - 1].short_rsa != NULL) {
            char line[64];
            (void)snprintf(line, sizeof line,
                           "an RSA key has fewer than %d bits; replace it",
                           KEYS_RSA_BITS_MIN);
            j->host->log(j->host, AVOCET_LOG_WARNING, line);
        }
    }
    return 0;
}

static int open_jwks(struct jwt *j, const struct jwks_options *o, char *error,
                     size_t error_size)
{
    const struct avocet_host *host = j->host;
    if (o->url == NULL) {
        if (o->endpoint.cafile != NULL || o->endpoint.proxy != NULL) {
            host->log(host, AVOCET_LOG_WARNING,
                      "cafile and proxy have no effect without jwks_url");
        }
        if (j->keys.count > 0) {
            return 0;
        }
        (void)snprintf(
            error, error_size,
            "jwt: plugin_opt_key or plugin_opt_jwks_url is required");
        return -1;
    }
    if (template_check_url(o->url, "jwt: jwks_url", error, error_size) != 0 ||
        endpoint_check(&o->endpoint, host, "jwt", error, error_size) != 0) {
        return -1;
    }
    if (strncmp(o->url, "https:", 6) != 0) {
        host->log(host, AVOCET_LOG_WARNING,
                  "jwks_url does not use HTTPS: anyone on the network path can "
                  "replace the keys");
    }
    j->jwks = jwks_open(host, o, error, error_size);
    return j->jwks != NULL ? 0 : -1;
}

static int jwt_open(const struct avocet_host *host,
                    const struct avocet_option *options, size_t option_count,
                    void **state, char *error, size_t error_size)
{
    struct jwt *j = mem_zalloc(1, sizeof *j);
    struct option_list keys = {0};
    struct jwks_options jwks = {.refresh_s = 300, .endpoint.timeout_ms = 5000};
    const char *from = "password";
    j->host = host;
    j->acl_claim = "acl";
    j->superuser_claim = "none";
    j->check_subject = true;
    j->check_audience = true;
    const struct option_row rows[] = {
        {"key", .list = &keys},
        {"jwks_url", .text = &jwks.url},
        {"jwks_refresh", .number = &jwks.refresh_s, .min = 1, .max = 86400,
         .unit = UNIT_SECONDS},
        {"timeout", .number = &jwks.endpoint.timeout_ms, .min = 10,
         .max = 60000, .unit = UNIT_MILLISECONDS},
        {"cafile", .text = &jwks.endpoint.cafile},
        {"proxy", .text = &jwks.endpoint.proxy},
        {"from", .text = &from},
        {"claim", .list = &j->claims},
        {"check_subject", .flag = &j->check_subject},
        {"check_audience", .flag = &j->check_audience},
        {"scope", .list = &j->scopes},
        {"acl_claim", .text = &j->acl_claim},
        {"superuser_claim", .text = &j->superuser_claim},
        {"leeway", .number = &j->leeway_s, .max = 3600, .unit = UNIT_SECONDS}};
    if (options_take(rows, sizeof rows / sizeof rows[0], options, option_count,
                     "jwt", error, error_size) != 0 ||
        check(j, &keys, from, error, error_size) != 0 ||
        open_jwks(j, &jwks, error, error_size) != 0) {
        jwt_close(j);
        return -1;
    }
    if (strcmp(j->acl_claim, "none") == 0) {
        j->acl_claim = NULL;
    }
    if (strcmp(j->superuser_claim, "none") == 0) {
        j->superuser_claim = NULL;
    }
    if (j->acl_claim == NULL && j->superuser_claim == NULL) {
        host->without(host, AVOCET_WITHOUT_AUTHORISE);
    }
    *state = j;
    return 0;
}

static const struct avocet_plugin jwt = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "jwt",
    .version = "1",
    /* NOT_DUE: the token is gone with its client */
    .flags = AVOCET_PLUGIN_NOT_DUE | AVOCET_PLUGIN_GRANT_RESTRICTS |
             GROUP_RULES_PLUGIN_FLAG,
    .open = jwt_open,
    .stop = jwt_stop,
    .close = jwt_close,
    .authenticate = jwt_authenticate,
    .authorise = jwt_authorise,
    .tick = jwt_tick,
};

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &jwt : NULL;
}
