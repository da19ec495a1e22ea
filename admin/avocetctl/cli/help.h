/* Prints the help of avocetctl from the tables of commands and options. */
#ifndef ADMIN_AVOCETCTL_CLI_HELP_H
#define ADMIN_AVOCETCTL_CLI_HELP_H

#include <stdbool.h>

/* Prints help on the command or noun in `words`, or the overview if there are
 * no words. "all" lists every command and option. With `json`, prints the
 * tables themselves. Returns an exit code. */
int help_show(char *const *words, int count, bool json);

/* Reports that `words` are not a command. Returns USAGE. */
int help_unknown(char *const *words, int count);

#endif
