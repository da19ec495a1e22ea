#include "admin/avocetctl/streams/streams.h"
#include "admin/avocetctl/cli/commands.h"

#define HELP_SETTINGS                                                          \
    "retention=DURATION is the age at which messages are deleted (default "    \
    "7d). max_bytes=SIZE is the size at which the oldest are deleted "         \
    "(default 1GiB). tenant=NAME assigns the stream to a tenant."
#define HELP_OFFSET                                                            \
    "OFFSET is 'earliest', 'latest', the ts of a message, a date and time "    \
    "(2030-01-02T03:04:05Z), or a time before now (-2h)."

const struct ctl_command commands_streams[] = {
    {
        .name = "streams list",
        .run = streams_list,
        .summary = "List streams with their size and their readers' lag",
        .examples = "avocetctl streams list",
    },
    {
        .name = "streams show",
        .arguments = "NAME",
        .run = streams_show,
        .summary = "Show a stream and each of its readers",
        .examples = "avocetctl streams show orders",
    },
    {
        .name = "streams create",
        .arguments = "NAME FILTER [KEY=VALUE...]",
        .run = streams_create,
        .summary = "Create a stream, which stores the messages of a filter",
        .details = HELP_SETTINGS,
        .examples = "avocetctl streams create orders 'orders/#' retention=30d",
    },
    {
        .name = "streams set",
        .arguments = "NAME KEY=VALUE...",
        .run = streams_set,
        .summary = "Change a stream's retention",
        .details = HELP_SETTINGS "\nA setting that you do not name keeps its "
                                 "value. A lower value deletes messages.",
        .examples = "avocetctl streams set orders max_bytes=4GiB",
    },
    {
        .name = "streams messages",
        .arguments = "NAME [KEY=VALUE...]",
        .options = OPTION(LIMIT),
        .run = streams_messages,
        .summary = "List a stream's messages, oldest first",
        .details = "offset=OFFSET selects the first message, and cursor=CURSOR "
                   "continues a listing. " HELP_OFFSET,
        .examples = "avocetctl streams messages orders offset=-10m",
    },
    {
        .name = "streams seek",
        .arguments = "READER OFFSET",
        .run = streams_seek,
        .summary = "Move the position of a stream's reader",
        .details = "READER is a name that 'streams show' lists. " HELP_OFFSET,
        .examples =
            "avocetctl streams seek '$share/billing/$stream/orders' earliest\n"
            "avocetctl streams seek '$share/billing/$stream/orders' -2h",
    },
    {
        .name = "streams delete",
        .arguments = "NAME",
        .options = OPTIONS_DELETION,
        .run = streams_delete,
        .summary = "Delete a stream with its messages and its subscriptions",
        .examples = "avocetctl streams delete orders",
    },
    {0},
};
