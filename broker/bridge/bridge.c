/* The plugin "bridge": connections to other brokers, from Mosquitto's options
 * about bridges. It decides for a listener of its own, a unix socket, where
 * only its own clients come in. */
#include "base/mem.h"
#include "broker/bridge/pair.h"
#include "broker/mqtt/bridge_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SECRET_SIZE 32u

struct bridge {
    const struct avocet_host *host;
    char secret[2 * SECRET_SIZE + 1];
    struct pair_local local;
    struct pair **pairs;
    struct settings **settings; /* each belongs to its pair */
    size_t count;
};

static void bridge_stop(void *state)
{
    struct bridge *b = state;
    for (size_t i = 0; i < b->count; i++) {
        pair_stop(b->pairs[i]); /* all at once, then they are waited for */
    }
    while (b->count > 0) {
        pair_destroy(b->pairs[--b->count]);
    }
}

static void bridge_close(void *state)
{
    struct bridge *b = state;
    mem_free(b->pairs);
    mem_free(b->settings);
    explicit_bzero(b, sizeof *b);
    mem_free(b);
}

static void make_secret(struct bridge *b)
{
    uint8_t random[SECRET_SIZE];
    b->host->random(random, sizeof random);
    for (size_t i = 0; i < sizeof random; i++) {
        (void)snprintf(b->secret + 2 * i, 3, "%02x", random[i]);
    }
}

static bool same(const char *a, const char *b)
{
    return a != NULL && b != NULL && strcmp(a, b) == 0;
}

/* Two bridges with one local client ID would take over each other's session. */
static int check_distinct(struct settings *a, struct settings *b, char *error,
                          size_t error_size)
{
    bool shared = same(a->client_id, b->client_id) ||
                  (a->client_id == NULL && b->client_id == NULL &&
                   same(a->name, b->name));
    a->shares_client_id = a->shares_client_id || shared;
    b->shares_client_id = b->shares_client_id || shared;
    if (same(a->local_client_id, b->local_client_id) ||
        (shared && a->local_client_id == NULL && b->local_client_id == NULL)) {
        (void)snprintf(
            error, error_size,
            "bridges %.32s and %.32s have the same local client ID; use "
            "different "
            "names and remote_clientid values, or set local_clientid",
            a->name, b->name);
        return -1;
    }
    return 0;
}

/* Every "connection" begins a bridge. `all` has room for `count` entries, and
 * *n of them are filled, also on failure. */
static int read_settings(const struct avocet_host *host,
                         const struct avocet_option *options, size_t count,
                         struct settings **all, size_t *n, char *error,
                         size_t error_size)
{
    for (size_t i = 0; i < count;) {
        size_t end = i + 1;
        while (end < count && strcmp(options[end].name, "connection") != 0) {
            end++;
        }
        struct settings *s =
            settings_create(host, options + i, end - i, error, error_size);
        if (s == NULL) {
            return -1;
        }
        all[(*n)++] = s;
        for (size_t k = 0; all[k] != s; k++) {
            if (check_distinct(all[k], s, error, error_size) != 0) {
                return -1;
            }
        }
        i = end;
    }
    return 0;
}

static int open_pairs(struct bridge *b, const struct avocet_option *options,
                      size_t count, char *error, size_t error_size)
{
    struct settings **all = mem_zalloc(count, sizeof(struct settings *));
    size_t n = 0;
    unsigned inflight_max = 0;
    if (strcmp(options[count - 1].name, "max_inflight_messages") == 0) {
        inflight_max = (unsigned)strtoul(options[--count].value, NULL, 10);
    }
    int rc = read_settings(b->host, options, count, all, &n, error, error_size);
    b->pairs = mem_zalloc(n, sizeof(struct pair *));
    for (size_t i = 0; i < n; i++) {
        if (rc != 0) {
            settings_destroy(all[i]);
            continue;
        }
        all[i]->inflight_max = inflight_max;
        all[i]->siblings = all;
        all[i]->sibling_count = n;
        b->pairs[i] =
            pair_create(b->host, &b->local, all[i], error, error_size);
        rc = b->pairs[i] != NULL ? 0 : -1;
        b->count += rc == 0 ? 1 : 0;
    }
    b->settings = all;
    return rc;
}

static int bridge_open(const struct avocet_host *host,
                       const struct avocet_option *options, size_t option_count,
                       void **state, char *error, size_t error_size)
{
    if (option_count < 2 || strcmp(options[0].name, "socket") != 0) {
        (void)snprintf(
            error, error_size,
            "bridge: use a connection line instead of 'plugin bridge'");
        return -1;
    }
    struct bridge *b = mem_zalloc(1, sizeof *b);
    b->host = host;
    make_secret(b);
    b->local = (struct pair_local){.path = options[0].value,
                                   .username = BRIDGE_USERNAME,
                                   .password = b->secret};
    if (open_pairs(b, options + 1, option_count - 1, error, error_size) != 0) {
        bridge_stop(b);
        bridge_close(b);
        return -1;
    }
    *state = b;
    return 0;
}

static int bridge_authenticate(void *state, const struct avocet_client *client,
                               const struct avocet_credentials *credentials,
                               uint64_t request)
{
    const struct bridge *b = state;
    size_t size = sizeof b->secret - 1;
    return credentials->password.size == size &&
                   b->host->equal(credentials->password.data, b->secret,
                                  size) != 0
               ? AVOCET_ALLOW
               : AVOCET_DENY;
}

static const struct avocet_plugin bridge = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "bridge",
    .version = "1",
    .open = bridge_open,
    .stop = bridge_stop,
    .close = bridge_close,
    .authenticate = bridge_authenticate,
};

bool avocet_bridge_poll(void *state, const struct bridge_node *node)
{
    const struct bridge *b = state;
    bool ready = true;
    for (size_t i = 0; i < b->count; i++) {
        ready = pair_poll(b->pairs[i], node) && ready;
    }
    return ready;
}

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &bridge : NULL;
}
