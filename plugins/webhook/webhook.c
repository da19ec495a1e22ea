/* The plugin "webhook": tells a server who came, who went, and what was
 * published. */
#include "base/clock.h"
#include "base/mem.h"
#include "plugins/kit/filter.h"
#include "plugins/kit/template.h"
#include "plugins/webhook/sender.h"

#include <stdio.h>

struct webhook {
    struct sender *sender; /* NULL once stopped */
    struct option_list topics;
    bool clients; /* are their coming and going told? */
};

static void webhook_event(void *state, const struct avocet_client *client,
                          int client_event, uint8_t reason)
{
    struct webhook *w = state;
    if (w->clients) {
        enum event_kind kind = client_event == AVOCET_CONNECTED
                                   ? EVENT_CONNECTED
                                   : EVENT_DISCONNECTED;
        struct event *e = event_create(kind, client, NULL, clock_wall_ms());
        e->reason = reason;
        sender_add(w->sender, e);
    }
}

static void webhook_published(void *state, const struct avocet_client *client,
                              const struct avocet_message *message)
{
    struct webhook *w = state;
    struct bytes topic = bytes_of(message->topic.data, message->topic.size);
    for (size_t i = 0; i < w->topics.count; i++) {
        if (filter_covers(bytes_str(w->topics.v[i]), topic)) {
            sender_add(w->sender, event_create(EVENT_PUBLISHED, client, message,
                                               clock_wall_ms()));
            return;
        }
    }
}

/* ---- life */
static int check(const struct webhook *w, const struct sender_options *o,
                 char *error, size_t error_size)
{
    if (o->url == NULL) {
        (void)snprintf(error, error_size,
                       "webhook: plugin_opt_url is required");
        return -1;
    }
    if (!w->clients && w->topics.count == 0) {
        (void)snprintf(error, error_size,
                       "webhook: plugin_opt_topic is required when "
                       "plugin_opt_clients is false");
        return -1;
    }
    return template_check_url(o->url, "webhook: url", error, error_size);
}

static int webhook_open(const struct avocet_host *host,
                        const struct avocet_option *options,
                        size_t option_count, void **state, char *error,
                        size_t error_size)
{
    struct webhook *w = mem_zalloc(1, sizeof *w);
    struct sender_options o = {.endpoint.timeout_ms = 5000,
                               .retry_ms = 30000,
                               .batch_max = 100,
                               .queue_max = 100000,
                               .bytes_max = 64u << 20};
    w->clients = true;
    const struct option_row rows[] = {
        {"url", .text = &o.url},
        {"header", .list = &o.headers},
        {"clients", .flag = &w->clients},
        {"topic", .list = &w->topics},
        {"timeout", .number = &o.endpoint.timeout_ms, .min = 10, .max = 60000,
         .unit = UNIT_MILLISECONDS},
        {"max_retry", .number = &o.retry_ms, .min = 100, .max = 3600000,
         .unit = UNIT_MILLISECONDS},
        {"max_batch", .number = &o.batch_max, .min = 1, .max = 10000},
        {"max_queued", .number = &o.queue_max, .min = 1, .max = 10000000},
        {"max_queued_bytes", .number = &o.bytes_max, .min = 1024,
         .max = 2u << 30, .unit = UNIT_BYTES},
        {"cafile", .text = &o.endpoint.cafile},
        {"proxy", .text = &o.endpoint.proxy}};
    if (options_take(rows, sizeof rows / sizeof rows[0], options, option_count,
                     "webhook", error, error_size) != 0 ||
        check(w, &o, error, error_size) != 0 ||
        endpoint_check(&o.endpoint, host, "webhook", error, error_size) != 0) {
        mem_free(w);
        return -1;
    }
    if (w->topics.count == 0) {
        host->without(host, AVOCET_WITHOUT_PUBLISHED);
    }
    w->sender = sender_create(host, &o);
    if (w->sender == NULL) {
        (void)snprintf(error, error_size, "webhook: cannot initialize libcurl");
        mem_free(w);
        return -1;
    }
    *state = w;
    return 0;
}

static void webhook_stop(void *state)
{
    struct webhook *w = state;
    sender_destroy(w->sender);
}

static void webhook_close(void *state)
{
    mem_free(state);
}

static const struct avocet_plugin webhook = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "webhook",
    .version = "1",
    .open = webhook_open,
    .stop = webhook_stop,
    .close = webhook_close,
    .event = webhook_event,
    .published = webhook_published,
};

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &webhook : NULL;
}
