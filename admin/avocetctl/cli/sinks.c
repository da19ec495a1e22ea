#include "admin/avocetctl/sinks/sinks.h"
#include "admin/avocetctl/cli/commands.h"
#include "admin/avocetctl/sinks/bridges.h"

const struct ctl_command commands_sinks[] = {
    {
        .name = "sinks list",
        .options = OPTIONS_PAGING,
        .run = sinks_list,
        .summary = "List sinks with their state, backlog and last error",
        .examples = "avocetctl sinks list",
    },
    {
        .name = "sinks show",
        .arguments = "NAME",
        .options = OPTION(URL_PATHS),
        .run = sinks_show,
        .summary = "Show a sink's options and status, without secrets",
        .examples = "avocetctl sinks show orders",
    },
    {
        .name = "sinks set",
        .arguments = "NAME KEY=VALUE...",
        .run = sinks_set,
        .summary = "Create or change a sink",
        .details =
            "A new sink needs type (http, postgresql, kafka or otlp), filter, "
            "and the options of its destination; see sinks.md. Options that "
            "you "
            "do not name keep their values, and KEY= removes one. The filter "
            "cannot change.\n"
            "KEY=@FILE reads the value from a file, and KEY=@- from standard "
            "input. Passwords must be given this way. headers.NAME=VALUE sets "
            "one HTTP header. The items of a list are separated by commas. "
            "where, body and batch_format select, shape and batch the "
            "messages; see sink-templates.md.\n"
            "secret_files.KEY=NAME stores no secret: each node reads the value "
            "of KEY from the file NAME in its sink_secrets_dir.",
        .examples = "avocetctl sinks set orders type=http "
                    "'filter=orders/+/close' url=https://shop.example/orders\n"
                    "avocetctl sinks set orders hmac_secret=@secret.txt "
                    "ordered=true\n"
                    "avocetctl sinks set orders 'where=payload.total > 100' "
                    "'body={\"order\": \"${topic.2}\"}'",
    },
    {
        .name = "sinks test",
        .arguments = "NAME",
        .run = sinks_test,
        .summary = "Check that a node can reach a sink's destination",
        .details = "The node that avocetctl connects to makes the test.",
        .examples = "avocetctl sinks test orders",
    },
    {
        .name = "sinks pause",
        .arguments = "NAME",
        .run = sinks_pause,
        .summary = "Stop a sink's deliveries; its backlog keeps growing",
        .examples = "avocetctl sinks pause orders",
    },
    {
        .name = "sinks resume",
        .arguments = "NAME",
        .run = sinks_resume,
        .summary = "Resume a paused sink",
        .examples = "avocetctl sinks resume orders",
    },
    {
        .name = "sinks delete",
        .arguments = "NAME",
        .run = sinks_delete,
        .summary = "Delete a sink; its backlog becomes dead letters",
        .examples = "avocetctl sinks delete orders",
    },
    {
        .name = "bridges list",
        .options = OPTIONS_PAGING,
        .run = bridges_list,
        .summary = "List bridges with their state, backlog and last error",
        .examples = "avocetctl bridges list",
    },
    {
        .name = "bridges delete",
        .arguments = "NAME [FILTER]",
        .options = OPTION(DISCARD),
        .run = bridges_delete,
        .summary = "Delete what is left of a removed bridge or topic line",
        .details =
            "Remove it from the leader's configuration first. With "
            "FILTER, only that local subscription ends. A bridge that "
            "has a backlog needs --discard, and those messages are lost.",
        .examples = "avocetctl bridges delete old\n"
                    "avocetctl bridges delete north 'sensors/#'",
    },
    {
        .name = "bridges resume",
        .run = bridges_resume,
        .summary = "Connect the bridges after 'restore --paused'",
        .examples = "avocetctl bridges resume",
    },
    {0},
};
