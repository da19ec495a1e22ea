/* A host with plugins for a test, and what it answers later. */
#ifndef TESTS_PLUGINS_HOST_FIXTURE_H
#define TESTS_PLUGINS_HOST_FIXTURE_H

#include "base/mem.h"
#include "plugins/host/host.h"
#include "tests/plugins/scripted.h"
#include "tests/plugins/text_file.h"

#include <dlfcn.h>
#include <sched.h>

#define LATE_MAX 16384u

static char error[256];
static struct host *host;
static struct scripted *scripted; /* NULL until scripted_load() */

static struct {
    atomic_uint begun, count; /* count: written down */
    struct late {
        enum host_ask what;
        int answer;
        uint64_t conn;
        char data[128], username[64];
    } v[LATE_MAX];
} late;

static inline void on_answered(void *ctx, const struct host_question *question,
                               const struct host_answer *answer)
{
    unsigned n = atomic_fetch_add(&late.begun, 1);
    cr_assert_lt(n, LATE_MAX);
    struct late *l = &late.v[n];
    l->what = answer->what;
    l->answer = answer->answer;
    l->conn = question->conn;
    (void)snprintf(l->data, sizeof l->data, "%.*s", (int)answer->data.len,
                   (const char *)answer->data.p);
    (void)snprintf(l->username, sizeof l->username, "%.*s",
                   (int)answer->username.len, (const char *)answer->username.p);
    atomic_fetch_add(&late.count, 1);
}

static inline void await_late(unsigned n)
{
    while (atomic_load(&late.count) < n) {
        (void)sched_yield();
    }
}

/* Hooks may be set from then on. */
static inline void scripted_load(void)
{
    void *library = dlopen(SCRIPTED_PLUGIN, RTLD_NOW | RTLD_LOCAL);
    cr_assert_not_null(library, "%s", dlerror());
    scripted = dlsym(library, "scripted");
    cr_assert_not_null(scripted);
}

/* Opens realm 0 with these plugins, each with one option (NULL: none). */
struct plugin_line {
    const char *plugin, *option, *value;
};

static inline int host_with(const struct plugin_line *lines, size_t count)
{
    static struct plugin_spec specs[8];
    static struct plugin_option options[8];
    static struct plugin_realm realm;
    for (size_t i = 0; i < count; i++) {
        options[i] =
            (struct plugin_option){.name = (char *)(uintptr_t)lines[i].option,
                                   .value = (char *)(uintptr_t)lines[i].value};
        specs[i] = (struct plugin_spec){
            .plugin = (char *)(uintptr_t)lines[i].plugin,
            .options = &options[i],
            .option_count = lines[i].option != NULL ? 1 : 0};
    }
    realm = (struct plugin_realm){.plugins = specs, .plugin_count = count};
    return host_open(&host, &realm, 1, on_answered, NULL, error);
}

static inline void host_end(void)
{
    host_close(host);
    host = NULL;
    text_files_remove();
}

static inline struct avocet_text text_of(const char *s)
{
    return (struct avocet_text){.data = s, .size = strlen(s)};
}

static inline struct avocet_client client_named(const char *username)
{
    return (struct avocet_client){.struct_size = sizeof(struct avocet_client),
                                  .listener_name = text_of("tcp:1883"),
                                  .client_id = text_of("client"),
                                  .username = text_of(username),
                                  .address = text_of("127.0.0.1")};
}

/* NULL: is not given. `conn` 0: cannot wait. */
static inline int login(const char *username, const char *password,
                        uint64_t conn)
{
    struct avocet_client c = client_named(username != NULL ? username : "");
    struct avocet_credentials credentials = {
        .struct_size = sizeof credentials,
        .flags = (username != NULL ? AVOCET_HAS_USERNAME : 0) |
                 (password != NULL ? AVOCET_HAS_PASSWORD : 0),
        .password = text_of(password != NULL ? password : "")};
    struct host_question q = {.conn = conn};
    return host_authenticate(host, 0, &c, &credentials, conn != 0 ? &q : NULL,
                             NULL);
}

static inline int right(const char *username, uint32_t action,
                        const char *topic, uint64_t conn)
{
    struct avocet_client c = client_named(username);
    struct avocet_act act = {
        .struct_size = sizeof act, .action = action, .topic = text_of(topic)};
    struct host_question q = {.conn = conn};
    return host_authorise(host, 0, &c, &act, conn != 0 ? &q : NULL);
}

static struct buf said, proved;

static inline int step(const char *method, struct bytes data,
                       uint64_t *exchange, uint64_t conn)
{
    struct avocet_client c = client_named("");
    struct avocet_step s = {
        .struct_size = sizeof s,
        .method = text_of(method),
        .data = {.data = data.len == 0 ? "" : (const char *)data.p,
                 .size = data.len}};
    struct host_question q = {.conn = conn};
    buf_clear(&said);
    buf_clear(&proved);
    struct host_step one = {.from_client = &s,
                            .exchange = *exchange,
                            .data = &said,
                            .username = &proved};
    int answer = host_exchange(host, 0, &c, &one, conn != 0 ? &q : NULL);
    *exchange = one.exchange;
    return answer;
}

static inline size_t key_of(unsigned realm, const char *hint,
                            const char *identity, uint8_t *key, size_t size)
{
    struct host_identity id = {.hint = hint, .identity = identity};
    return host_psk_key(host, realm, &id, key, size);
}

static inline void bufs_close(void)
{
    buf_close(&said);
    buf_close(&proved);
}

#endif
