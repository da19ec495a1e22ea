/* An example plugin to copy and adapt. It shows how to:
 *
 * - deny access to a topic and everything below it;
 * - answer asynchronously, for users whose name starts with "slow" (it accepts
 *   them with any password, so do not use it unchanged in production);
 * - add a user property to messages, and count them;
 * - publish client events and the message rate;
 * - serve the HTTP route /api/v5/plugins/example/messages.
 *
 * Build and configure it like this:
 *
 *     gcc -shared -fPIC -O2 -Wall -Wextra -I../api -o example.so example.c
 *
 *     plugin /usr/lib/avocet/example.so
 *     plugin_opt_topic forbidden
 */
#include "avocet_plugin.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Written by open() and read-only afterwards, except for the atomic members and
 * `last`, so it needs no lock. */
struct example {
    const struct avocet_host *host;
    const char *topic; /* owned by the broker; valid until close() */
    size_t topic_size;
    int messages;       /* metric handle: avocet_plugin_example_messages */
    atomic_ulong seen;  /* the same count, readable by the plugin */
    unsigned long last; /* `seen` at the previous tick() */
    atomic_ulong rate;
};

/* An asynchronous request and its result. A real plugin would copy the data
 * here that it needs to compute the result. */
struct slow {
    const struct avocet_host *host;
    uint64_t request;
    int answer;
};

static int example_open(const struct avocet_host *host,
                        const struct avocet_option *options,
                        size_t option_count, void **state, char *error,
                        size_t error_size)
{
    const char *topic = "forbidden";
    for (size_t i = 0; i < option_count; i++) {
        if (strcmp(options[i].name, "topic") != 0) {
            snprintf(error, error_size, "example: unknown option \"%s\"",
                     options[i].name);
            return -1;
        }
        topic = options[i].value;
    }
    struct example *e = calloc(1, sizeof *e);
    if (e == NULL) {
        snprintf(error, error_size, "example: out of memory");
        return -1;
    }
    e->host = host;
    e->topic = topic;
    e->topic_size = strlen(topic);
    e->messages = host->metric(host, "messages");
    *state = e;
    host->log(host, AVOCET_LOG_NOTICE, "the example plugin has started");
    return 0;
}

static void example_close(void *state)
{
    free(state);
}

/* Runs on a broker thread that may block. */
static void run_slow(void *arg, int cancelled)
{
    struct slow *s = arg;
    s->host->answer(s->host, s->request,
                    cancelled != 0 ? AVOCET_BUSY : s->answer, NULL);
    free(s);
}

static int answer_slowly(const struct example *e, uint64_t request, int answer)
{
    struct slow *s = malloc(sizeof *s);
    if (s == NULL) {
        return AVOCET_ERROR;
    }
    *s = (struct slow){.host = e->host, .request = request, .answer = answer};
    if (e->host->work(e->host, run_slow, s) == 0) {
        free(s);
        return AVOCET_BUSY;
    }
    return AVOCET_LATER;
}

/* An avocet_text has no terminator. */
static int is_slow(const struct avocet_client *client)
{
    return client->username.size >= 4 &&
           memcmp(client->username.data, "slow", 4) == 0;
}

static int example_authenticate(void *state, const struct avocet_client *client,
                                const struct avocet_credentials *credentials,
                                uint64_t request)
{
    (void)credentials;
    if (is_slow(client)) {
        return answer_slowly(state, request, AVOCET_ALLOW);
    }
    return AVOCET_IGNORE; /* the next plugin decides */
}

/* Matches the configured topic and all topics below it. */
static int is_forbidden(const struct example *e, struct avocet_text topic)
{
    return topic.size >= e->topic_size &&
           memcmp(topic.data, e->topic, e->topic_size) == 0 &&
           (topic.size == e->topic_size || topic.data[e->topic_size] == '/');
}

static int example_authorise(void *state, const struct avocet_client *client,
                             const struct avocet_act *act, uint64_t request)
{
    const struct example *e = state;
    int answer = is_forbidden(e, act->topic) ? AVOCET_DENY : AVOCET_ALLOW;
    /* If `request` is 0, the result is needed immediately. */
    if (request != 0 && is_slow(client)) {
        return answer_slowly(e, request, answer);
    }
    return answer;
}

/* Appends a user property in MQTT 5.0 encoding: the byte 0x26, then a name and
 * a value, each preceded by its two-byte length. */
static int example_publish(void *state, const struct avocet_client *client,
                           const struct avocet_message *message,
                           const struct avocet_change *change)
{
    static const char mark[] = "\x26\0\7seen-by\0\7example";
    size_t size = message->properties.size;
    char *list = malloc(size + sizeof mark - 1);
    (void)state;
    (void)client;
    if (list != NULL) {
        memcpy(list, message->properties.data, size);
        memcpy(list + size, mark, sizeof mark - 1);
        change->set(change, AVOCET_PROPERTIES, list, size + sizeof mark - 1);
        free(list); /* set() has copied it */
    }
    return AVOCET_IGNORE; /* AVOCET_DENY would reject the message */
}

static void example_published(void *state, const struct avocet_client *client,
                              const struct avocet_message *message)
{
    struct example *e = state;
    (void)client;
    (void)message;
    e->host->count(e->host, e->messages, 1);
    atomic_fetch_add(&e->seen, 1);
}

static void publish_text(const struct example *e, const char *topic,
                         const char *text)
{
    const struct avocet_message message = {
        .struct_size = sizeof message,
        .topic = {.data = topic, .size = strlen(topic)},
        .payload = {.data = text, .size = strlen(text)},
        .properties = {.data = "", .size = 0}};
    (void)e->host->publish(e->host, &message);
}

static void example_event(void *state, const struct avocet_client *client,
                          int client_event, uint8_t reason)
{
    const struct example *e = state;
    char line[128];
    snprintf(line, sizeof line, "client \"%.*s\" %s, reason 0x%02x",
             (int)(client->client_id.size < 64 ? client->client_id.size : 64),
             client->client_id.data,
             client_event == AVOCET_CONNECTED ? "connected" : "disconnected",
             (unsigned)reason);
    e->host->log(e->host, AVOCET_LOG_DEBUG, line);
    publish_text(e, "example/clients", line);
}

static void example_session_ended(void *state,
                                  const struct avocet_client *client)
{
    char id[64]; /* longer IDs are truncated */
    snprintf(id, sizeof id, "%.*s", (int)client->client_id.size,
             client->client_id.data);
    publish_text(state, "example/forgotten", id);
}

static void example_tick(void *state)
{
    struct example *e = state;
    unsigned long seen = atomic_load(&e->seen);
    unsigned long rate = seen - e->last;
    char text[32];
    e->last = seen;
    if (atomic_exchange(&e->rate, rate) != rate) {
        snprintf(text, sizeof text, "%lu", rate);
        publish_text(e, "example/rate", text);
    }
}

static int example_http(void *state, const struct avocet_http_request *request,
                        const struct avocet_http_answer *answer)
{
    struct example *e = state;
    char json[96];
    if (request->route.size != 8 ||
        memcmp(request->route.data, "messages", 8) != 0) {
        return 404;
    }
    if (request->method.data[0] != 'G') {
        return 405; /* only GET is allowed */
    }
    int size = snprintf(json, sizeof json, "{\"seen\":%lu,\"rate\":%lu}",
                        atomic_load(&e->seen), atomic_load(&e->rate));
    answer->write(answer, json, (size_t)size);
    return 200;
}

static const struct avocet_plugin example = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "example",
    .version = "1.0",
    .flags = AVOCET_PLUGIN_AUTHORISES_LATER,
    .open = example_open,
    .close = example_close,
    .authenticate = example_authenticate,
    .authorise = example_authorise,
    .event = example_event,
    .publish = example_publish,
    .published = example_published,
    .session_ended = example_session_ended,
    .tick = example_tick,
    .http = example_http,
};

/* The entry point that the broker calls after loading the plugin. */
const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &example : NULL;
}
