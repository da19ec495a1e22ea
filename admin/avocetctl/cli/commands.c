#include "admin/avocetctl/cli/commands.h"

#include "admin/avocetctl/cli/help.h"
#include "broker/mqtt/topic.h"

const struct ctl_section ctl_sections[] = {
    {"Monitoring", commands_monitoring},
    {"Cluster and configuration", commands_cluster},
    {"Clients", commands_clients},
    {"Messages", commands_messages},
    {"Sinks and bridges", commands_sinks},
    {"Streams", commands_streams},
    {"Authentication and authorization", commands_access},
    {"Data and migration", commands_data},
    {NULL, NULL},
};

/* "groups" and "groups queue" are aliases of "queues" and "queues jobs". */
static const char *current_noun(const char *noun)
{
    return strcmp(noun, "groups") == 0 ? "queues" : noun;
}

static const char *current_verb(const char *noun, const char *verb)
{
    bool lists_jobs =
        strcmp(current_noun(noun), "queues") == 0 && strcmp(verb, "queue") == 0;
    return lists_jobs ? "jobs" : verb;
}

bool commands_has_noun(const struct ctl_command *command, const char *noun)
{
    size_t len = strcspn(command->name, " ");
    return command->name[len] == ' ' &&
           bytes_equal_str(bytes_of(command->name, len), current_noun(noun));
}

/* The number of words that name the command, or 0. */
static int match(const struct ctl_command *command, char *const *words,
                 int count)
{
    const char *space = strchr(command->name, ' ');
    if (space == NULL) {
        return strcmp(command->name, words[0]) == 0;
    }
    bool matches = count > 1 && commands_has_noun(command, words[0]) &&
                   strcmp(space + 1, current_verb(words[0], words[1])) == 0;
    return matches ? 2 : 0;
}

const struct ctl_command *commands_find(char *const *words, int count,
                                        int *used)
{
    for (const struct ctl_section *s = ctl_sections; s->title != NULL; s++) {
        for (const struct ctl_command *c = s->commands; c->name != NULL; c++) {
            *used = count > 0 ? match(c, words, count) : 0;
            if (*used > 0) {
                return c;
            }
        }
    }
    return NULL;
}

static int check_options(const struct ctl_command *command, uint64_t given)
{
    uint64_t foreign = given & ~(command->options | OPTIONS_GLOBAL);
    for (int id = 0; id < OPTION_COUNT; id++) {
        if ((foreign & OPTION_BIT(id)) != 0) {
            return control_usage("'%s' does not accept --%s", command->name,
                                 option_specs[id].name);
        }
    }
    return DONE;
}

static int check_count(const struct ctl_command *command,
                       const struct control *c)
{
    const char *p = command->arguments != NULL ? command->arguments : "";
    bool repeats = strstr(p, "...") != NULL;
    int min = 0;
    int max = 0;
    for (; *p != '\0'; p += strspn(p, " ")) {
        size_t len = strcspn(p, " ");
        if (*p != '[' && min++ == c->count) {
            return control_usage("missing %.*s; usage: avocetctl %s %s",
                                 (int)len, p, command->name,
                                 command->arguments);
        }
        max++;
        p += len;
    }
    if (!repeats && c->count > max) {
        return control_usage("unexpected argument '%s'", c->words[max]);
    }
    return DONE;
}

/* An empty name would turn the path of one item into that of its collection. */
static int check_text(const struct control *c)
{
    for (int i = 0; i < c->count; i++) {
        if (c->words[i][0] == '\0') {
            return control_usage("argument %d is empty", i + 1);
        }
        if (!utf8_valid(bytes_str(c->words[i]))) {
            return control_usage("'%s' is not valid UTF-8", c->words[i]);
        }
    }
    return DONE;
}

int commands_run(struct control *c, uint64_t given)
{
    int used = 0;
    const struct ctl_command *command =
        commands_find(c->words, c->count, &used);
    if (command == NULL) {
        return help_unknown(c->words, c->count);
    }
    control_set_command(command->name);
    c->words += used;
    c->count -= used;
    if (check_options(command, given) != DONE ||
        check_count(command, c) != DONE ||
        (!command->raw && check_text(c) != DONE)) {
        return USAGE;
    }
    return command->run(c);
}
