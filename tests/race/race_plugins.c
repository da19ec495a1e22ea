/* Many threads ask plugins that answer at once, late, early, from their own
 * thread or the host's, while exchanges are ended under their steps; then the
 * host is closed with questions in flight. Every question is answered once. */
#include "base/mem.h"
#include "base/thread.h"
#include "plugins/host/host.h"
#include "tests/plugins/scripted.h"

#include <dlfcn.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ASKERS 4u
#define ROUNDS 20u
#define ASKED  400u

static void check(int ok, const char *what)
{
    if (!ok) {
        (void)fprintf(stderr, "race_plugins: %s\n", what);
        abort();
    }
}

static struct scripted *scripted;
static struct host *host;
static _Atomic uint64_t waiting, answered;

static void on_answered(void *ctx, const struct host_question *question,
                        const struct host_answer *answer)
{
    check(question->conn < ASKED * ASKERS, "an answer for nobody");
    check(answer->answer != AVOCET_LATER, "a late answer is LATER");
    atomic_fetch_add(&answered, 1);
}

/* ---- the plugins: the first passes on what it answers late */
struct job {
    const struct avocet_host *host;
    uint64_t request;
    int answer;
};

static void run(void *arg, int cancelled)
{
    struct job *j = arg;
    struct avocet_result r = {.struct_size = sizeof r,
                              .data = {.data = "x", .size = 1},
                              .username = {.data = ""}};
    j->host->answer(j->host, j->request,
                    cancelled != 0 ? AVOCET_BUSY : j->answer, &r);
    mem_free(j);
}

static int later(const struct scripted_state *s, uint64_t request, int answer)
{
    struct job *j = mem_alloc(sizeof *j);
    *j = (struct job){.host = s->host, .request = request, .answer = answer};
    if (request % 3 == 0) {
        run(j, 0); /* before the callback returns */
        return AVOCET_LATER;
    }
    if (s->host->work(s->host, run, j) == 0) {
        mem_free(j);
        return AVOCET_BUSY;
    }
    return AVOCET_LATER;
}

static int login(struct scripted_state *s, const struct avocet_client *client,
                 const struct avocet_credentials *credentials, uint64_t request)
{
    return later(s, request, s->number % 2 == 0 ? AVOCET_IGNORE : AVOCET_ALLOW);
}

static int authorise(struct scripted_state *s,
                     const struct avocet_client *client,
                     const struct avocet_act *act, uint64_t request)
{
    return request == 0 ? AVOCET_DENY : later(s, request, AVOCET_ALLOW);
}

static int start(struct scripted_state *s, const struct avocet_client *client,
                 const struct avocet_step *step, void **exchange,
                 struct avocet_result *result, uint64_t request)
{
    *exchange = s;
    return later(s, request,
                 s->number % 2 == 0 ? AVOCET_IGNORE : AVOCET_CONTINUE);
}

static void tick(void *state)
{
    static volatile unsigned ticks; /* never two at a time */
    ticks = ticks + 1;
}

static int http(void *state, const struct avocet_http_request *request,
                const struct avocet_http_answer *answer)
{
    answer->write(answer, "{}", 2);
    return 200;
}

static void on_http(void *ctx, int status, struct bytes json)
{
    check(status == 200 || status == 503, "an HTTP status of nobody's");
    atomic_fetch_add(&answered, 1);
}

/* ---- askers */
static void ask_http(void)
{
    static const struct avocet_http_request request = {.struct_size =
                                                           sizeof request};
    if (host_http(host, bytes_str("scripted"), &request, on_http, NULL) == 0) {
        atomic_fetch_add(&waiting, 1);
    }
}

static void ask_all(void *arg)
{
    const unsigned *number = arg;
    struct avocet_text text = {.data = "text", .size = 4};
    struct avocet_client client = {.struct_size = sizeof client,
                                   .listener_name = text,
                                   .client_id = text,
                                   .username = text,
                                   .address = text};
    struct avocet_credentials credentials = {.struct_size = sizeof credentials,
                                             .flags = AVOCET_HAS_USERNAME,
                                             .password = text};
    struct avocet_act act = {
        .struct_size = sizeof act, .action = AVOCET_PUBLISH, .topic = text};
    struct avocet_step step = {
        .struct_size = sizeof step, .method = text, .data = text};
    struct buf data = {0};
    struct buf username = {0};
    struct host_step one = {
        .from_client = &step, .data = &data, .username = &username};
    for (unsigned i = 0; i < ASKED; i++) {
        struct host_question q = {.conn = *number * ASKED + i};
        int got = AVOCET_DENY;
        if (i % 3 == 0) {
            got = host_authenticate(host, 0, &client, &credentials, &q, NULL);
        } else if (i % 3 == 1) {
            got = host_authorise(host, 0, &client, &act, &q);
        } else {
            one.exchange = 0;
            got = host_exchange(host, 0, &client, &one, &q);
        }
        atomic_fetch_add(&waiting, got == AVOCET_LATER ? 1 : 0);
        if (i % 16 == 0) {
            ask_http();
        }
        if (i % 2 == 0) {
            (void)sched_yield();
            host_exchange_end(host, one.exchange); /* may be over */
        }
    }
    buf_close(&data);
    buf_close(&username);
}

static void round_of(const struct plugin_realm *realm)
{
    char error[256] = "";
    struct thread *threads[ASKERS];
    unsigned numbers[ASKERS];
    atomic_store(&waiting, 0);
    atomic_store(&answered, 0);
    check(host_open(&host, realm, 1, on_answered, NULL, error) == 0, error);
    for (unsigned i = 0; i < ASKERS; i++) {
        numbers[i] = i;
        threads[i] = thread_start("asker", ask_all, &numbers[i]);
    }
    for (unsigned i = 0; i < ASKERS; i++) {
        thread_join(threads[i]);
    }
    host_close(host);
    check(atomic_load(&waiting) == atomic_load(&answered),
          "a question was answered twice or not at all");
}

int main(void)
{
    void *library = dlopen(SCRIPTED_PLUGIN, RTLD_NOW | RTLD_LOCAL);
    check(library != NULL, "the plugin cannot be loaded");
    scripted = dlsym(library, "scripted");
    check(scripted != NULL, "the plugin has no script");
    scripted->authenticate = login;
    scripted->authorise = authorise;
    scripted->start = start;
    scripted->plugin.tick = tick;
    scripted->plugin.http = http;
    char path[] = SCRIPTED_PLUGIN;
    struct plugin_spec specs[2] = {{.plugin = path}, {.plugin = path}};
    struct plugin_realm realm = {.plugins = specs, .plugin_count = 2};
    for (unsigned i = 0; i < ROUNDS; i++) {
        round_of(&realm);
    }
    check(scripted->opened == 2 * ROUNDS && scripted->closed == 2 * ROUNDS,
          "a plugin was not closed");
    puts("race_plugins: ok");
    return 0;
}
