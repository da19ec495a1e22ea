/* The commands of avocetctl. These tables drive dispatch, argument checks and
 * help. After changing them, run deploy/man/generate_avocetctl.py to update the
 * manual page and the shell completions. */
#ifndef ADMIN_AVOCETCTL_CLI_COMMANDS_H
#define ADMIN_AVOCETCTL_CLI_COMMANDS_H

#include "admin/avocetctl/cli/options.h"

struct ctl_command {
    const char *name; /* one word, or a noun and a verb */
    /* Placeholders separated by spaces, or NULL. They also set the number of
     * arguments: "[X]" is optional, and "..." allows any number more. */
    const char *arguments;
    uint64_t options; /* beyond OPTIONS_GLOBAL */
    /* Arguments may be empty or invalid UTF-8, as file names and payloads may.
     */
    bool raw;
    int (*run)(const struct control *c); /* returns an exit code */
    const char *summary;
    const char *details;  /* a paragraph per line; may be NULL */
    const char *examples; /* a shell command per line */
};

struct ctl_section {
    const char *title;
    const struct ctl_command *commands; /* ends with a NULL name */
};

extern const struct ctl_command commands_monitoring[];
extern const struct ctl_command commands_cluster[];
extern const struct ctl_command commands_clients[];
extern const struct ctl_command commands_messages[];
extern const struct ctl_command commands_sinks[];
extern const struct ctl_command commands_streams[];
extern const struct ctl_command commands_access[];
extern const struct ctl_command commands_data[];

/* Ends with a NULL title. */
extern const struct ctl_section ctl_sections[];

/* Finds the command that `words` begin with and sets *used to the number of
 * words in its name. NULL if there is none. */
const struct ctl_command *commands_find(char *const *words, int count,
                                        int *used);
/* True if the command's name is `noun` followed by a verb. */
bool commands_has_noun(const struct ctl_command *command, const char *noun);

/* Checks the command in c->words, its options and its arguments, then runs it.
 * Returns an exit code. */
int commands_run(struct control *c, uint64_t given);

/* Shared by the help of several commands. */
#define HELP_TIME                                                              \
    "TIME is a date (2030-01-02), a date and time (2030-01-02T03:04:05Z or "   \
    "'2030-01-02 03:04+08:00'; the default zone is UTC), an offset from now "  \
    "(+90s, +1h30m, +3d), 'now', or a UNIX time in seconds or milliseconds."
#define HELP_PASSWORD                                                          \
    "The password is prompted for, or read from standard input."

#endif
