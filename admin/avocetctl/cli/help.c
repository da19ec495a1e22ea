#include "admin/avocetctl/cli/help.h"

#include "admin/avocetctl/cli/commands.h"
#include "admin/avocetctl/cli/option_help.h"
#include "base/mem.h"

#include <stdio.h>

#define WIDTH          80
#define COMMAND_COLUMN 27
#define OPTION_COLUMN  29
#define SUBJECT_COLUMN 36

#define SYNOPSIS                                                               \
    "Usage: avocetctl [OPTION]... COMMAND [ARGUMENT]...\n\n"                   \
    "Inspect and manage an Avocet node or cluster."

/* Prints `text` wrapped at WIDTH, starting with the cursor at `column`. Further
 * lines are indented by `indent`. A newline separates paragraphs. */
static void print_wrapped(const char *text, int column, int indent)
{
    if (column >= indent && column > 0) {
        putchar('\n');
        column = 0;
    }
    printf("%*s", indent - column, "");
    column = indent;
    while (*text != '\0') {
        int len = (int)strcspn(text, " \n");
        if (column > indent && column + 1 + len >= WIDTH) {
            column = printf("\n%*s", indent, "") - 1;
        }
        column += printf("%s%.*s", column > indent ? " " : "", len, text);
        text += len;
        if (*text == '\n') {
            column = printf("\n\n%*s", indent, "") - 2;
        }
        text += *text != '\0';
    }
    putchar('\n');
}

/* `command` may be NULL; see option_help(). */
static void print_options(const char *title, uint64_t options,
                          const struct ctl_command *command)
{
    printf("\n%s:\n", title);
    for (enum option_id id = 0; id < OPTION_COUNT; id++) {
        const struct option_spec *o = &option_specs[id];
        if ((options & OPTION_BIT(id)) == 0) {
            continue;
        }
        int column =
            o->letter != 0 ? printf("  -%c, ", o->letter) : printf("      ");
        column += printf("--%s %s", o->name, o->value != NULL ? o->value : "");
        char *help = option_help(id, command);
        print_wrapped(help, column, OPTION_COLUMN);
        mem_free(help);
    }
}

static void print_summary(const struct ctl_command *c)
{
    print_wrapped(c->summary, printf("  %s", c->name), COMMAND_COLUMN);
}

static struct bytes subject_of(const struct ctl_command *c)
{
    return bytes_of(c->name, strcspn(c->name, " "));
}

static void print_subjects(const struct ctl_section *s)
{
    struct buf subjects = {0};
    for (const struct ctl_command *c = s->commands; c->name != NULL; c++) {
        struct bytes subject = subject_of(c);
        if (c == s->commands || !bytes_equal(subject, subject_of(c - 1))) {
            buf_add_str(&subjects, subjects.len > 0 ? ", " : "");
            buf_add(&subjects, subject.p, subject.len);
        }
    }
    buf_add_u8(&subjects, 0);
    print_wrapped((const char *)subjects.data, printf("  %s", s->title),
                  SUBJECT_COLUMN);
    buf_close(&subjects);
}

static void print_overview(void)
{
    puts(SYNOPSIS "\n\nSubjects:");
    for (const struct ctl_section *s = ctl_sections; s->title != NULL; s++) {
        print_subjects(s);
    }
    puts("\nCheck the nodes ('help cluster init' shows how to deploy them):\n"
         "  avocetctl nodes\n"
         "Declare a queue, see its consumers, and replay its dead letters:\n"
         "  avocetctl queues set '$queue/orders/close' declared=true\n"
         "  avocetctl queues show '$queue/orders/close'\n"
         "  avocetctl dead-letters replay '$queue/orders/close' --all\n"
         "Schedule a time-out, and postpone it to one hour from now:\n"
         "  avocetctl timeouts set order-17 orders/close '{\"id\":17}' 15m\n"
         "  avocetctl timeouts move order-17 1h\n"
         "Call any route of the HTTP API:\n"
         "  avocetctl call GET /stats\n\n"
         "Select a node with --url (default: " OPTIONS_URL_DEFAULT
         "). Give the\n"
         "password with --password-file or AVOCET_ADMIN_PASSWORD. In scripts, "
         "use --json.\n\n"
         "Run 'avocetctl help SUBJECT' for its commands, and 'avocetctl help "
         "all' for\n"
         "every command, option and exit status.");
}

static void print_all(void)
{
    puts(SYNOPSIS);
    for (const struct ctl_section *s = ctl_sections; s->title != NULL; s++) {
        printf("\n%s:\n", s->title);
        for (const struct ctl_command *c = s->commands; c->name != NULL; c++) {
            print_summary(c);
        }
    }
    print_options("Options for every command", OPTIONS_GLOBAL, NULL);
    print_options("Options for some commands", ~OPTIONS_GLOBAL, NULL);
    puts(
        "\nExit status: 0 success, 1 rejected or failed, 2 usage error, 3 node "
        "unreachable\n(for commands with --config: invalid "
        "configuration), 4 the time-out of\n--delayed-cancel is not "
        "pending, 5 the definitions differ.\n\n"
        "Run 'avocetctl help COMMAND' for its arguments, options and "
        "examples.");
}

static void print_command(const struct ctl_command *c)
{
    printf("Usage: avocetctl %s%s%s%s\n\n%s.\n", c->name,
           c->options != 0 ? " [OPTION]..." : "",
           c->arguments != NULL ? " " : "",
           c->arguments != NULL ? c->arguments : "", c->summary);
    if (c->details != NULL) {
        putchar('\n');
        print_wrapped(c->details, 0, 0);
    }
    if (c->arguments != NULL && strstr(c->arguments, "NODE") != NULL) {
        puts(
            "\nNODE is a node's ID or its name; 'avocetctl nodes' shows both.");
    }
    if (c->options != 0) {
        print_options("Options", c->options, c);
    }
    puts("\nExamples:");
    for (const char *line = c->examples; *line != '\0';) {
        int len = (int)strcspn(line, "\n");
        printf("  %.*s\n", len, line);
        line += len + (line[len] != '\0');
    }
    puts("\nRun 'avocetctl help all' for the options that every command "
         "accepts.");
}

/* Calls `visit` for each command of the noun and returns their number. */
static size_t each_verb(const char *noun,
                        void (*visit)(const struct ctl_command *c, void *ctx),
                        void *ctx)
{
    size_t count = 0;
    for (const struct ctl_section *s = ctl_sections; s->title != NULL; s++) {
        for (const struct ctl_command *c = s->commands; c->name != NULL; c++) {
            if (commands_has_noun(c, noun)) {
                count++;
                visit(c, ctx);
            }
        }
    }
    return count;
}

static void list_verb(const struct ctl_command *c, void *ctx)
{
    struct buf *verbs = ctx;
    buf_printf(verbs, "%s%s", verbs->len > 0 ? ", " : "",
               strchr(c->name, ' ') + 1);
}

static void print_verb(const struct ctl_command *c, void *ctx)
{
    printf("avocetctl %s%s%s\n    %s.\n", c->name,
           c->arguments != NULL ? " " : "",
           c->arguments != NULL ? c->arguments : "", c->summary);
}

int help_unknown(char *const *words, int count)
{
    struct buf verbs = {0};
    if (count == 0) {
        return control_usage("missing command");
    }
    if (each_verb(words[0], list_verb, &verbs) == 0) {
        return control_usage("unknown command '%s'", words[0]);
    }
    control_set_command(words[0]);
    if (count == 1) {
        (void)control_usage("'%s' needs a subcommand: %.*s", words[0],
                            (int)verbs.len, verbs.data);
    } else {
        (void)control_usage("unknown command '%s %s'; the subcommands are %.*s",
                            words[0], words[1], (int)verbs.len, verbs.data);
    }
    buf_close(&verbs);
    return USAGE;
}

/* ---- the tables as JSON, for the manual page and the completions */

static json_t *command_json(const struct ctl_section *s,
                            const struct ctl_command *c)
{
    json_t *options = json_array();
    for (enum option_id id = 0; id < OPTION_COUNT; id++) {
        if ((c->options & OPTION_BIT(id)) != 0) {
            json_array_append_new(options, json_string(option_specs[id].name));
        }
    }
    return json_pack("{s:s,s:s,s:s?,s:o,s:s,s:s?,s:s}", "section", s->title,
                     "name", c->name, "arguments", c->arguments, "options",
                     options, "summary", c->summary, "details", c->details,
                     "examples", c->examples);
}

static void print_tables(void)
{
    json_t *commands = json_array();
    json_t *options = json_array();
    for (const struct ctl_section *s = ctl_sections; s->title != NULL; s++) {
        for (const struct ctl_command *c = s->commands; c->name != NULL; c++) {
            json_array_append_new(commands, command_json(s, c));
        }
    }
    for (enum option_id id = 0; id < OPTION_COUNT; id++) {
        const struct option_spec *o = &option_specs[id];
        char *help = option_help(id, NULL);
        json_array_append_new(
            options,
            json_pack("{s:s,s:s#,s:s?,s:b,s:s}", "name", o->name, "letter",
                      &o->letter, o->letter != 0, "value", o->value, "global",
                      (OPTION_BIT(id) & OPTIONS_GLOBAL) != 0, "help", help));
        mem_free(help);
    }
    json_t *tables =
        json_pack("{s:o,s:o}", "commands", commands, "options", options);
    control_print_json(tables);
    json_decref(tables);
}

int help_show(char *const *words, int count, bool json)
{
    int used = 0;
    const struct ctl_command *command = commands_find(words, count, &used);
    if (count == 0 && json) {
        print_tables();
    } else if (count == 0 || strcmp(words[0], "help") == 0) {
        print_overview();
    } else if (count == 1 && strcmp(words[0], "all") == 0) {
        print_all();
    } else if (command != NULL) {
        print_command(command);
    } else if (count == 1 && each_verb(words[0], print_verb, NULL) > 0) {
        printf("\nRun 'avocetctl help %s SUBCOMMAND' for options and "
               "examples.\n",
               words[0]);
    } else {
        return help_unknown(words, count);
    }
    return DONE;
}
