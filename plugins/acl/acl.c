/* The plugin "acl-file": rights from a file, see rules.h. Immutable. */
#include "base/mem.h"
#include "plugins/acl/rules.h"
#include "plugins/api/group_rules.h"
#include "plugins/api/shipped.h"

#include <string.h>

#define STREAM_PREFIX "$stream/"

static int acl_open(const struct avocet_host *host,
                    const struct avocet_option *options, size_t option_count,
                    void **state, char *error, size_t error_size)
{
    struct lines lines;
    const char *file =
        lines_option(options, option_count, "acl-file", error, error_size);
    if (file == NULL || lines_open(&lines, file, error, error_size) != 0) {
        return -1;
    }
    struct rules *rules = NULL;
    int rc = rules_create(&rules, &lines, error, error_size);
    lines_close(&lines);
    *state = rules;
    return rc;
}

static void acl_close(void *state)
{
    rules_destroy(state);
}

static struct bytes text(struct avocet_text t)
{
    return bytes_of(t.data, t.size);
}

static int judge_group(const struct rules *rules,
                       const struct avocet_client *client,
                       const struct avocet_act *act)
{
    const struct bytes id = text(client->client_id);
    const struct bytes user = text(client->username);
    if ((act->flags & GROUP_RULES_ACT_NAMED) != 0) {
        return rules_name_group(rules, id, user, text(act->topic))
                   ? AVOCET_ALLOW
                   : AVOCET_IGNORE;
    }
    return rules_deny(rules, id, user, text(act->topic)) ? AVOCET_DENY
                                                         : AVOCET_IGNORE;
}

static bool names_stream(struct bytes filter)
{
    return filter.len >= strlen(STREAM_PREFIX) &&
           memcmp(filter.p, STREAM_PREFIX, strlen(STREAM_PREFIX)) == 0;
}

/* The file has no right to subscribe: what goes out to the client is judged
 * message by message. But a group's member that may read nothing would only
 * turn the group's jobs into dead letters. And a stream's messages keep their
 * topics, so no delivery would check the permission for the stream itself. */
static int acl_authorise(void *state, const struct avocet_client *client,
                         const struct avocet_act *act, uint64_t request)
{
    if (act->action == GROUP_RULES_ACTION) {
        return judge_group(state, client, act);
    }
    if (act->action == AVOCET_SUBSCRIBE) {
        bool refused =
            ((act->flags & GROUP_RULES_ACT_SHARED) != 0 ||
             names_stream(text(act->topic))) &&
            !rules_allow_some(state, text(client->client_id),
                              text(client->username), text(act->topic));
        return refused ? AVOCET_DENY : AVOCET_ALLOW;
    }
    enum rules_access access =
        act->action == AVOCET_DELIVER ? RULES_READ : RULES_WRITE;
    return rules_allow(state, text(client->client_id), text(client->username),
                       access, text(act->topic))
               ? AVOCET_ALLOW
               : AVOCET_DENY;
}

const struct avocet_plugin acl_plugin = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "acl-file",
    .version = "1",
    .flags = GROUP_RULES_PLUGIN_FLAG,
    .open = acl_open,
    .close = acl_close,
    .authorise = acl_authorise,
};
