#include "admin/avocetctl/cli/option_help.h"

#include "base/mem.h"

#include <ctype.h>

#define HOST_NAME "A host name or IP address of the nodes; may be repeated."

/* All other commands use the text in option_specs. */
static const struct meaning {
    enum option_id id;
    const char *command; /* its name, or the noun of several commands */
    const char *help;
} meanings[] = {
    {OPTION_NAME, "certs", HOST_NAME},
    {OPTION_NAME, "cluster init", HOST_NAME},
    {OPTION_FROM, "dead-letters", "Only letters stored at or after TIME."},
    {OPTION_FROM, "history", "Only records made at or after TIME."},
    {OPTION_TO, "dead-letters", "Only letters stored at or before TIME."},
    {OPTION_TO, "history", "Only records made at or before TIME."},
    {OPTION_QOS, "clients subscribe",
     "The subscription's QoS, which is 0 by default."},
    {OPTION_QOS, "timeouts set", "The message's QoS, which is 1 by default."},
    {OPTION_QOS, "request",
     "The message's QoS. The default is 0, or 1 if a queue matches."},
    {OPTION_TIMEOUT, "request",
     "How long to wait for the reply: 10s by default, and at most 60s."},
    {OPTION_DEDUP_ID, "history", "Only messages with this deduplication key."},
    {OPTION_DEDUP_ID, "timeouts set",
     "Change nothing if this deduplication key was already used, so that a "
     "repeated command does not restart the time-out."},
    {OPTION_ONCE, "top", "Print the figures once, and exit."},
    {OPTION_ONCE, "timeouts set",
     "Do nothing if a time-out of this name has already fired, or was settled "
     "or cancelled."},
    {OPTION_ALL, "queues retry", "Retry every job that waits in a back-off."},
    {OPTION_FORCE, "import", "Replace the users and rules that already exist."},
    {OPTION_FORCE, "logins remove",
     "Delete the rules and sessions of this name, although another source of "
     "logins may have it too."},
    {OPTION_FORCE, "keys rotate",
     "Replace the key's newer secret, if it already has two."},
    {OPTION_FORCE, "timeouts set",
     "Schedule it even if another owner has a time-out of this name, or if it "
     "was already settled."},
    {OPTION_FORCE, "cluster install",
     "Move the host's data aside, and restart the node empty."},
    {OPTION_FORCE, "cluster restore",
     "Continue while other nodes run, and lose what they acknowledge."},
    {OPTION_PRUNE, "cluster trust", "Remove every CA but the bundle's."},
};

static char *all_meanings(enum option_id id)
{
    struct buf text = {0};
    buf_add_str(&text, option_specs[id].help);
    for (size_t i = 0; i < COUNT(meanings); i++) {
        const struct meaning *m = &meanings[i];
        if (m->id == id) {
            buf_printf(&text, " For %s: %c%s", m->command,
                       tolower((unsigned char)m->help[0]), m->help + 1);
        }
    }
    buf_add_u8(&text, 0);
    return (char *)text.data;
}

char *option_help(enum option_id id, const struct ctl_command *command)
{
    if (command == NULL) {
        return all_meanings(id);
    }
    for (size_t i = 0; i < COUNT(meanings); i++) {
        const struct meaning *m = &meanings[i];
        if (m->id == id && (strcmp(command->name, m->command) == 0 ||
                            commands_has_noun(command, m->command))) {
            return mem_strdup(m->help);
        }
    }
    return mem_strdup(option_specs[id].help);
}
