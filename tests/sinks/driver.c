/* Calls a destination without a broker, so that tests see exact outcomes.
 *
 *   sink_driver SHARED_OBJECT
 *
 * Each line of standard input is a JSON request, and gets one line of response:
 *
 *   {"open": SETTINGS}                  {"error": TEXT}
 *   {"test": true}                      {"error": TEXT}
 *   {"deliver": [MESSAGE], "ordered"}   {"outcomes": "DRXF", ...}
 *
 * The outcomes are delivered, retry, rejected and failed. SIGUSR1 interrupts
 * the sink. */
#include "base/mem.h"
#include "base/thread.h"
#include "plugins/sinks/sink.h"

#include <assert.h>
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static const struct sink_destination *destination;
static void *_Atomic instance;

static void wait_for_signal(void *signals)
{
    int number;
    if (sigwait(signals, &number) == 0 && instance != NULL) {
        destination->interrupt(instance);
    }
}

static struct bytes text_of(const json_t *value)
{
    return bytes_of(json_string_value(value), json_string_length(value));
}

static struct bytes decode_hex(struct bytes hex)
{
    uint8_t *data = mem_alloc(hex.len / 2);
    for (size_t i = 0; i < hex.len / 2; i++) {
        const char digits[] = {(char)hex.p[2 * i], (char)hex.p[2 * i + 1], 0};
        data[i] = (uint8_t)strtoul(digits, NULL, 16);
    }
    return bytes_of(data, hex.len / 2);
}

/* The caller frees the payload and the properties. */
static struct sink_message read_message(const json_t *json)
{
    const json_t *pairs = json_object_get(json, "properties");
    size_t count = json_array_size(pairs);
    struct sink_property *properties = mem_zalloc(count, sizeof *properties);
    for (size_t i = 0; i < count; i++) {
        const json_t *pair = json_array_get(pairs, i);
        properties[i].name = text_of(json_array_get(pair, 0));
        properties[i].value = text_of(json_array_get(pair, 1));
    }
    return (struct sink_message){
        .id = json_string_value(json_object_get(json, "id")),
        .topic = text_of(json_object_get(json, "topic")),
        .payload = decode_hex(text_of(json_object_get(json, "payload"))),
        .qos = 1,
        .published_ms = 1700000000123,
        .content_type = text_of(json_object_get(json, "content_type")),
        .user_properties = properties,
        .user_property_count = count};
}

static json_t *deliver(const json_t *list, bool ordered)
{
    static struct sink_message messages[SINK_BATCH_MAX];
    static struct sink_publisher publishers[SINK_BATCH_MAX];
    enum sink_outcome outcomes[SINK_BATCH_MAX];
    char letters[SINK_BATCH_MAX + 1] = "";
    const struct sink_batch batch = {
        messages, json_array_size(list), ordered, publishers, NULL, 0};
    struct sink_result result = {.outcomes = outcomes};
    assert(batch.count <= SINK_BATCH_MAX);
    for (size_t i = 0; i < batch.count; i++) {
        const json_t *json = json_array_get(list, i);
        messages[i] = read_message(json);
        publishers[i].client_id = text_of(json_object_get(json, "clientid"));
        publishers[i].username = text_of(json_object_get(json, "username"));
    }
    destination->deliver(instance, &batch, &result);
    for (size_t i = 0; i < batch.count; i++) {
        letters[i] = "RDXF"[outcomes[i]];
        mem_free((void *)messages[i].payload.p);
        mem_free((void *)messages[i].user_properties);
    }
    return json_pack("{ss ss ss si}", "outcomes", letters, "retry_error",
                     result.retry_error, "reject_error", result.reject_error,
                     "retry_after_ms", (int)result.retry_after_ms);
}

static json_t *handle(const json_t *request)
{
    char error[SINK_ERROR_SIZE] = "";
    const json_t *settings = json_object_get(request, "open");
    const json_t *list = json_object_get(request, "deliver");
    if (list != NULL) {
        return deliver(list, json_is_true(json_object_get(request, "ordered")));
    }
    if (settings != NULL) {
        assert(instance == NULL);
        instance = destination->open("test", settings, error);
    } else if (destination->test(instance, error) == 0) {
        error[0] = '\0';
    }
    return json_pack("{ss}", "error", error);
}

int main(int argc, char **argv)
{
    assert(argc == 2);
    void *library = dlopen(argv[1], RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) {
        (void)fprintf(stderr, "%s\n", dlerror());
        return 1;
    }
    destination = dlsym(library, SINK_DESTINATION_SYMBOL);
    assert(destination != NULL);
    assert(destination->version == SINK_INTERFACE_VERSION);

    sigset_t signals;
    (void)signal(SIGPIPE, SIG_IGN);
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGUSR1);
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
    struct thread *waiter = thread_start("signals", wait_for_signal, &signals);

    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        json_t *request = json_loads(line, 0, NULL);
        json_t *response = handle(request);
        assert(response != NULL);
        (void)json_dumpf(response, stdout, JSON_COMPACT);
        (void)puts("");
        (void)fflush(stdout);
        json_decref(request);
        json_decref(response);
    }
    free(line);
    void *last = atomic_exchange(&instance, NULL);
    (void)kill(getpid(), SIGUSR1);
    thread_join(waiter);
    if (last != NULL) {
        destination->close(last);
    }
    return 0;
}
