/* Describes options, some of which have another meaning in some commands. */
#ifndef ADMIN_AVOCETCTL_CLI_OPTION_HELP_H
#define ADMIN_AVOCETCTL_CLI_OPTION_HELP_H

#include "admin/avocetctl/cli/commands.h"

/* The option's meaning in `command`, or all of its meanings if that is NULL.
 * The caller frees the text with mem_free(). */
char *option_help(enum option_id id, const struct ctl_command *command);

#endif
