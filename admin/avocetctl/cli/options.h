/* The command-line options of avocetctl: one table for parsing, validation and
 * help. */
#ifndef ADMIN_AVOCETCTL_CLI_OPTIONS_H
#define ADMIN_AVOCETCTL_CLI_OPTIONS_H

#include "admin/avocetctl/call.h"

#define OPTIONS_URL_DEFAULT "http://127.0.0.1:18083"

enum option_id {
    /* Accepted by every command. */
    OPTION_URL,
    OPTION_CAFILE,
    OPTION_PROXY,
    OPTION_USER,
    OPTION_PASSWORD_FILE,
    OPTION_JSON,
    OPTION_HELP,
    OPTION_VERSION,
    /* Accepted by the commands that list them. */
    OPTION_PAGE,
    OPTION_LIMIT,
    OPTION_TOPIC,
    OPTION_CLIENT,
    OPTION_USERNAME,
    OPTION_OWNER,
    OPTION_NAME,
    OPTION_REASON,
    OPTION_ERROR,
    OPTION_FROM,
    OPTION_TO,
    OPTION_QOS,
    OPTION_RETAIN,
    OPTION_BASE64,
    OPTION_DEDUP_ID,
    OPTION_DELAYED_CANCEL,
    OPTION_ONCE,
    OPTION_TIMEOUT,
    OPTION_CREATE,
    OPTION_DELETE,
    OPTION_SCRAM,
    OPTION_NODES,
    OPTION_CONFIG,
    OPTION_YES,
    OPTION_INSPECT,
    OPTION_PAUSED,
    OPTION_FROZEN,
    OPTION_ALL,
    OPTION_WITH_PAYMENTS,
    OPTION_FORCE,
    OPTION_DRY_RUN,
    OPTION_DISCARD,
    OPTION_DISCONNECT,
    OPTION_UNDECLARE,
    OPTION_ALGORITHM,
    OPTION_SALT_POSITION,
    OPTION_MAC,
    OPTION_ITERATIONS,
    OPTION_PRUNE,
    OPTION_URL_PATHS,
    OPTION_KEEP,
    OPTION_COUNT
};

/* A set of options is a uint64_t with one bit for each. */
#define OPTION_BIT(id)   (UINT64_C(1) << (id))
#define OPTION(name)     OPTION_BIT(OPTION_##name)
#define OPTIONS_GLOBAL   (OPTION(PAGE) - 1)
#define OPTIONS_DELETION (OPTION(DRY_RUN) | OPTION(YES))
#define OPTIONS_PAGING   (OPTION(PAGE) | OPTION(LIMIT))

struct option_spec {
    const char *name;
    char letter;       /* 0: no short form */
    const char *value; /* placeholder in the help; NULL: a flag */
    size_t offset;     /* of its string or bool in struct control */
    const char *help;
};

extern const struct option_spec option_specs[OPTION_COUNT];

/* Fills `c` from the environment and the arguments, which may be reordered.
 * c->words receives everything that is not an option, and *given the options
 * that were used. Returns DONE, or USAGE after printing an error. */
int options_parse(struct control *c, int argc, char **argv, uint64_t *given);

#endif
