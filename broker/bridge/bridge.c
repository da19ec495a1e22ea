/* The plugin "bridge": connections to other brokers, from Mosquitto's options
 * about bridges. It decides for a listener of its own, a unix socket, where
 * only its own clients come in. */
#include "base/mem.h"
#include "broker/bridge/pair.h"

#include <stdio.h>
#include <string.h>

#define USERNAME    "bridge"
#define SECRET_SIZE 32u
#define PAIRS_MAX   32u

struct bridge {
    const struct avocet_host *host;
    char secret[2 * SECRET_SIZE + 1];
    struct pair_local local;
    struct pair *pairs[PAIRS_MAX];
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

/* Every "connection" begins a bridge. */
static int open_pairs(struct bridge *b, const struct avocet_option *options,
                      size_t count, char *error, size_t error_size)
{
    for (size_t i = 0; i < count;) {
        size_t end = i + 1;
        while (end < count && strcmp(options[end].name, "connection") != 0) {
            end++;
        }
        if (b->count == PAIRS_MAX) {
            (void)snprintf(error, error_size,
                           "bridge: more than %u connections", PAIRS_MAX);
            return -1;
        }
        struct settings *s =
            settings_create(options + i, end - i, error, error_size);
        struct pair *pair =
            s == NULL ? NULL
                      : pair_create(b->host, &b->local, s, error, error_size);
        if (pair == NULL) {
            return -1;
        }
        b->pairs[b->count++] = pair;
        i = end;
    }
    return 0;
}

static int bridge_open(const struct avocet_host *host,
                       const struct avocet_option *options, size_t option_count,
                       void **state, char *error, size_t error_size)
{
    if (option_count < 2 || strcmp(options[0].name, "socket") != 0) {
        (void)snprintf(error, error_size,
                       "bridge: is not loaded by a plugin line, but by "
                       "connection");
        return -1;
    }
    struct bridge *b = mem_zalloc(1, sizeof *b);
    b->host = host;
    make_secret(b);
    b->local = (struct pair_local){
        .path = options[0].value, .username = USERNAME, .password = b->secret};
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

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &bridge : NULL;
}
