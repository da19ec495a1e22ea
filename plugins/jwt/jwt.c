/* The plugin "jwt": who has a token that one of the keys signed comes in, and
 * may do what the token says, until it is over. Signatures are verified by the
 * host's threads. */
#include "base/clock.h"
#include "base/mem.h"
#include "plugins/jwt/token.h"
#include "plugins/kit/options.h"
#include "plugins/kit/rights_json.h"

#include <stdio.h>

struct jwt {
    const struct avocet_host *host;
    struct token_keys keys;
    struct option_list claims; /* that are wanted */
    const char *acl_claim;     /* NULL: tokens hold no rights */
    bool in_username;
    unsigned leeway_s;
};

/* A token that waits to be verified, with its client's names behind it. */
struct check {
    const struct jwt *jwt;
    uint64_t request;
    struct bytes token, client_id, username, address;
    size_t size;
    char text[];
};

/* ---- on the host's threads */
static int judge(const struct check *c, struct buf *grant, uint32_t *left_s)
{
    const struct jwt *j = c->jwt;
    const struct template_value values[] = {{'u', c->username},
                                            {'c', c->client_id}};
    const struct rights_names names = {.client_id = c->client_id,
                                       .username = c->username,
                                       .address = c->address};
    json_t *claims = token_verify(&j->keys, c->token);
    bool good = claims != NULL && token_in_time(claims, clock_wall_ms() / 1000,
                                                j->leeway_s, left_s);
    for (size_t i = 0; good && i < j->claims.count; i++) {
        good = token_claims(claims, j->claims.v[i], values,
                            sizeof values / sizeof values[0]);
    }
    const json_t *acl =
        j->acl_claim != NULL ? json_object_get(claims, j->acl_claim) : NULL;
    good = good && (acl == NULL || rights_pack(grant, acl, &names));
    json_decref(claims);
    return good ? AVOCET_ALLOW : AVOCET_DENY;
}

static void run_check(void *arg, int cancelled)
{
    struct check *c = arg;
    const struct avocet_host *host = c->jwt->host;
    struct buf grant = {0};
    struct avocet_result result = {.struct_size = sizeof result,
                                   .data.data = "",
                                   .username.data = "",
                                   .grant.data = ""};
    int answer =
        cancelled != 0 ? AVOCET_BUSY : judge(c, &grant, &result.valid_s);
    if (grant.len > 0) {
        result.grant = (struct avocet_text){.data = (const char *)grant.data,
                                            .size = grant.len};
    }
    host->answer(host, c->request, answer, &result);
    buf_close(&grant);
    explicit_bzero(c, c->size);
    mem_free(c);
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
    const struct jwt *j = state;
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
    c->token = keep(&to, token);
    c->client_id = keep(&to, client->client_id);
    c->username = keep(&to, client->username);
    c->address = keep(&to, client->address);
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
    return rights_judge(bytes_of(client->grant.data, client->grant.size), act,
                        NULL);
}

/* ---- life */
static void jwt_close(void *state)
{
    struct jwt *j = state;
    token_keys_close(&j->keys);
    mem_free(j);
}

static int check(struct jwt *j, const struct option_list *keys,
                 const char *from, char *error, size_t error_size)
{
    if (strcmp(from, "password") != 0 && strcmp(from, "username") != 0) {
        (void)snprintf(error, error_size,
                       "jwt: from wants password or username");
        return -1;
    }
    j->in_username = strcmp(from, "username") == 0;
    for (size_t i = 0; i < j->claims.count; i++) {
        const char *value = strchr(j->claims.v[i], ' ');
        if (value == NULL || value == j->claims.v[i]) {
            (void)snprintf(error, error_size, "jwt: claim wants NAME VALUE");
            return -1;
        }
        if (template_check(value, "uc", "jwt: claim", error, error_size) != 0) {
            return -1;
        }
    }
    if (keys->count == 0) {
        (void)snprintf(error, error_size, "jwt: plugin_opt_key is needed");
        return -1;
    }
    for (size_t i = 0; i < keys->count; i++) {
        if (token_keys_add(&j->keys, keys->v[i], error, error_size) != 0) {
            return -1;
        }
    }
    return 0;
}

static int jwt_open(const struct avocet_host *host,
                    const struct avocet_option *options, size_t option_count,
                    void **state, char *error, size_t error_size)
{
    struct jwt *j = mem_zalloc(1, sizeof *j);
    struct option_list keys = {0};
    const char *from = "password";
    j->host = host;
    j->acl_claim = "acl";
    const struct option_row rows[] = {
        {"key", .list = &keys},
        {"from", .text = &from},
        {"claim", .list = &j->claims},
        {"acl_claim", .text = &j->acl_claim},
        {"leeway", .number = &j->leeway_s, .max = 3600}};
    if (options_take(rows, sizeof rows / sizeof rows[0], options, option_count,
                     "jwt", error, error_size) != 0 ||
        check(j, &keys, from, error, error_size) != 0) {
        jwt_close(j);
        return -1;
    }
    if (strcmp(j->acl_claim, "none") == 0) {
        j->acl_claim = NULL;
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
    .flags = AVOCET_PLUGIN_NOT_DUE, /* the token is gone with its client */
    .open = jwt_open,
    .close = jwt_close,
    .authenticate = jwt_authenticate,
    .authorise = jwt_authorise,
};

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &jwt : NULL;
}
