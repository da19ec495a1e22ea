/* The plugin "rewrite": topics and filters get other names by rules. */
#include "base/mem.h"
#include "plugins/kit/options.h"
#include "plugins/rewrite/rules.h"

#include <stdio.h>

static void apply(const struct rules *rules, const struct avocet_client *client,
                  enum rules_action action, struct avocet_text topic,
                  const struct avocet_change *change)
{
    struct buf out = {0};
    const struct rules_names names = {
        .client_id = bytes_of(client->client_id.data, client->client_id.size),
        .username = bytes_of(client->username.data, client->username.size)};
    enum rules_result result = rules_apply(
        rules, action, bytes_of(topic.data, topic.size), &names, &out);
    if (result == RULES_NEW) {
        change->set(change, AVOCET_TOPIC, out.data, out.len);
    } else if (result == RULES_WRONG) {
        change->set(change, AVOCET_TOPIC, "", 0); /* no topic: it is refused */
    }
    buf_close(&out);
}

static int rewrite_publish(void *state, const struct avocet_client *client,
                           const struct avocet_message *message,
                           const struct avocet_change *change)
{
    apply(state, client, RULES_PUBLISH, message->topic, change);
    return AVOCET_IGNORE;
}

static void rewrite_filter(void *state, const struct avocet_client *client,
                           int remove, const struct avocet_text *filter,
                           const struct avocet_change *change)
{
    apply(state, client, RULES_SUBSCRIBE, *filter, change);
}

static int rewrite_open(const struct avocet_host *host,
                        const struct avocet_option *options,
                        size_t option_count, void **state, char *error,
                        size_t error_size)
{
    struct option_list lines = {0};
    const struct option_row rows[] = {{"rule", .list = &lines}};
    struct rules *rules = rules_create();
    if (rules == NULL) {
        (void)snprintf(error, error_size, "rewrite: out of memory");
        return -1;
    }
    int rc = options_take(rows, 1, options, option_count, "rewrite", error,
                          error_size);
    for (size_t i = 0; rc == 0 && i < lines.count; i++) {
        rc = rules_add(rules, lines.v[i], error, error_size);
    }
    if (rc != 0) {
        rules_destroy(rules);
        return -1;
    }
    *state = rules;
    return 0;
}

static void rewrite_close(void *state)
{
    rules_destroy(state);
}

static const struct avocet_plugin rewrite = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "rewrite",
    .version = "1",
    .open = rewrite_open,
    .close = rewrite_close,
    .publish = rewrite_publish,
    .filter = rewrite_filter,
};

const struct avocet_plugin *avocet_plugin(uint32_t abi)
{
    return abi == AVOCET_PLUGIN_ABI ? &rewrite : NULL;
}
