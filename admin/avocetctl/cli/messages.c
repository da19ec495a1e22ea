/* Command table: publishing, retained and delayed messages, shared groups. */
#include "admin/avocetctl/cli/commands.h"

#include "admin/avocetctl/delayed.h"
#include "admin/avocetctl/group_end.h"
#include "admin/avocetctl/groups.h"
#include "admin/avocetctl/history/history.h"
#include "admin/avocetctl/history/story.h"
#include "admin/avocetctl/publish.h"

#define DELAYED_FILTERS                                                        \
    (OPTION(TOPIC) | OPTION(CLIENT) | OPTION(USERNAME) | OPTION(NAME) |        \
     OPTION(FROM) | OPTION(TO))
#define HELP_JOB_ID "ID is a MSGID or JOB from 'queues jobs'."
#define HELP_PAST                                                              \
    "A message whose new time has passed fires at once. If you type the "      \
    "command into a shell, it asks first; in a script it does not.\n"
#define HELP_DELAY                                                             \
    " An offset with a unit needs no '+': 15m is 15 minutes from now."

#define LETTER_FILTERS                                                         \
    (OPTION(TOPIC) | OPTION(REASON) | OPTION(ERROR) | OPTION(NAME) |           \
     OPTION(FROM) | OPTION(TO))

const struct ctl_command commands_messages[] = {
    {
        .name = "publish",
        .arguments = "TOPIC PAYLOAD",
        .options = OPTION(QOS) | OPTION(RETAIN) | OPTION(BASE64) |
                   OPTION(DEDUP_ID) | OPTION(DELAYED_CANCEL),
        .raw = true,
        .run = ctl_publish,
        .summary = "Publish a message",
        .details = "If PAYLOAD is '-', it is read from standard input. Put "
                   "'--' before a payload that starts with '-'.",
        .examples =
            "avocetctl publish orders/new '{\"id\":17}' --qos 1\n"
            "avocetctl publish '$delayed/900;id=order-17/orders/timeout' 17\n"
            "avocetctl publish orders/paid 17 --dedup-id payment-17 "
            "--delayed-cancel order-17\n"
            "avocetctl publish firmware/latest - --retain <image.bin",
    },
    {
        .name = "request",
        .arguments = "TOPIC PAYLOAD RESPONSE_TOPIC",
        .options = OPTION(QOS) | OPTION(BASE64) | OPTION(TIMEOUT),
        .raw = true,
        .run = ctl_request,
        .summary = "Publish a message, and print its reply",
        .details = "If PAYLOAD is '-', it is read from standard input. A pipe "
                   "gets the reply's exact payload; a terminal gets a binary "
                   "one in Base64. If no reply comes in time, the message may "
                   "still have been delivered.",
        .examples = "avocetctl request doors/7/command open replies/doors/7\n"
                    "avocetctl request cmnd/lamp/POWER ON stat/lamp/RESULT "
                    "--timeout 2s",
    },
    {
        .name = "retained list",
        .arguments = "[FILTER]",
        .options = OPTIONS_PAGING,
        .run = ctl_retained_list,
        .summary = "List retained messages",
        .details = "FILTER is a topic filter. The default is all topics.",
        .examples = "avocetctl retained list 'sensors/#'",
    },
    {
        .name = "retained show",
        .arguments = "TOPIC",
        .run = ctl_retained_show,
        .summary = "Show a retained message and its payload",
        .details = "A binary payload is shown in Base64.",
        .examples = "avocetctl retained show sensors/7/state",
    },
    {
        .name = "retained delete",
        .arguments = "FILTER",
        .options = OPTIONS_DELETION,
        .run = ctl_retained_delete,
        .summary = "Delete all retained messages that match a filter",
        .examples = "avocetctl retained delete 'sensors/7/#'",
    },
    {
        .name = "delayed list",
        .options = OPTIONS_PAGING | DELAYED_FILTERS,
        .run = delayed_list_messages,
        .summary = "List delayed messages, the next one due first",
        .details = HELP_TIME,
        .examples = "avocetctl delayed list --topic 'orders/#' --to +1h\n"
                    "avocetctl delayed list --name order-17",
    },
    {
        .name = "delayed show",
        .arguments = "MSGID",
        .run = delayed_show,
        .summary = "Show a delayed message and its payload",
        .details = "A binary payload is shown in Base64.",
        .examples = "avocetctl delayed show 00000000002a0000",
    },
    {
        .name = "delayed cancel",
        .arguments = "[MSGID]",
        .options = DELAYED_FILTERS | OPTIONS_DELETION,
        .run = delayed_cancel,
        .summary = "Cancel delayed messages",
        .details =
            "Cancels one message by its MSGID, or every message that matches "
            "all of the given filters. Run 'delayed list' with the same "
            "filters to see what would be cancelled.\n" HELP_TIME,
        .examples =
            "avocetctl delayed cancel 00000000002a0000\n"
            "avocetctl delayed cancel --topic 'orders/#' --name order-17",
    },
    {
        .name = "delayed move",
        .arguments = "MSGID TIME",
        .options = OPTION(YES),
        .run = delayed_reschedule,
        .summary = "Reschedule a delayed message",
        .details = HELP_PAST HELP_TIME HELP_DELAY,
        .examples =
            "avocetctl delayed move 00000000002a0000 +1h30m\n"
            "avocetctl delayed move 00000000002a0000 '2030-01-02 08:00+01:00'",
    },
    {
        .name = "timeouts list",
        .options = OPTIONS_PAGING | DELAYED_FILTERS,
        .run = timeouts_list,
        .summary = "List pending time-outs, the next one due first",
        .details =
            "Delayed messages without a name are listed too. For a job set, "
            "JOBS says how many of its jobs have ended.\n" HELP_TIME,
        .examples = "avocetctl timeouts list --topic 'orders/#' --to +1h",
    },
    {
        .name = "timeouts set",
        .arguments =
            "NAME TOPIC PAYLOAD TIME [every=DURATION] [times=N] [until=TIME]",
        .options = OPTION(QOS) | OPTION(RETAIN) | OPTION(BASE64) |
                   OPTION(USERNAME) | OPTION(DEDUP_ID) | OPTION(ONCE) |
                   OPTION(OWNER) | OPTION(FORCE) | OPTION(YES),
        .run = timeouts_set,
        .summary = "Schedule or replace a time-out (a named delayed message)",
        .details =
            "Setting the same NAME again replaces the message, which restarts "
            "the time-out. With every=DURATION, it repeats. If PAYLOAD is '-', "
            "it is read from standard input.\n"
            "Each API user and API key has its own names, and 'timeouts list' "
            "shows the owner of each. With --username, an administrator works "
            "on the names of an MQTT user.\n"
            "In the output, due_at is when it fires, and publish_at when it "
            "was set.\n"
            "The broker refuses a NAME that is already settled, and one that "
            "another owner has pending or settled for this TOPIC. Select a "
            "pending time-out with --owner, or set a new one with "
            "--force.\n" HELP_PAST HELP_TIME HELP_DELAY,
        .examples =
            "avocetctl timeouts set order-17 orders/timeout 17 15m\n"
            "avocetctl timeouts set report reports/run daily 2030-01-02 "
            "every=1d",
    },
    {
        .name = "timeouts show",
        .arguments = "NAME",
        .options = OPTION(OWNER) | OPTION(USERNAME),
        .run = timeouts_show,
        .summary = "Show a time-out",
        .examples = "avocetctl timeouts show order-17\n"
                    "avocetctl timeouts show order-17 --owner key:shop",
    },
    {
        .name = "timeouts history",
        .arguments = "NAME",
        .options = OPTION(OWNER) | OPTION(USERNAME) | OPTION(LIMIT),
        .run = timeouts_history,
        .summary = "Show what happened to a time-out, and to its payment",
        .details =
            "The event 'settled' means that a payment or another step has "
            "ended the time-out. Each attempt at that payment's job follows, "
            "as the attempts at the time-out's own job follow 'fired'.\n"
            "Without --owner, it shows the time-outs of all owners that have "
            "this NAME. Here --limit is the number of records, and its default "
            "is 1,000.",
        .examples = "avocetctl timeouts history order-17",
    },
    {
        .name = "timeouts move",
        .arguments = "NAME TIME",
        .options = OPTION(OWNER) | OPTION(USERNAME) | OPTION(YES),
        .run = timeouts_move,
        .summary = "Change the due time of a time-out",
        .details = HELP_PAST HELP_TIME HELP_DELAY,
        .examples = "avocetctl timeouts move order-17 +1h --owner key:shop",
    },
    {
        .name = "timeouts fire",
        .arguments = "NAME",
        .options = OPTION(OWNER) | OPTION(USERNAME),
        .run = timeouts_fire,
        .summary = "Fire a time-out now",
        .examples = "avocetctl timeouts fire order-17 --owner mqtt:shop",
    },
    {
        .name = "timeouts cancel",
        .arguments = "NAME",
        .options = OPTION(OWNER) | OPTION(USERNAME),
        .run = timeouts_cancel,
        .summary = "Cancel a time-out",
        .details = "Exits with 1 if there is none, for example because it was "
                   "already published.",
        .examples = "avocetctl timeouts cancel order-17",
    },
    {
        .name = "history",
        .arguments = "[MSGID] [group=SUBSCRIPTION] [outcome=OUTCOME]",
        .options = OPTION(LIMIT) | OPTION(TOPIC) | OPTION(NAME) | OPTION(FROM) |
                   OPTION(TO) | OPTION(DEDUP_ID),
        .run = ctl_history,
        .summary = "Show what happened to time-outs and jobs, oldest first",
        .details =
            "Named delayed messages and their jobs are recorded by default, "
            "and other jobs with the queue's policy history=true. The MSGID of "
            "a delayed message also selects the jobs that it became. A search "
            "for a failure, such as outcome=dead_letter, also finds "
            "payments.\n" HELP_TIME " Here it may also lie in the past (-15m).",
        .examples = "avocetctl history --name order-17\n"
                    "avocetctl history 00000000002a0000\n"
                    "avocetctl history outcome=dead_letter --from -1h",
    },
    {
        .name = "queues list",
        .arguments = "[FILTER=VALUE]...",
        .options = OPTIONS_PAGING,
        .run = groups_list,
        .summary = "List queues, and $share groups in memory",
        .details = "In every command, 'groups' is another name for 'queues'. "
                   "'groups queue' is 'queues jobs'.",
        .examples = "avocetctl queues list",
    },
    {
        .name = "queues show",
        .arguments = "SUBSCRIPTION",
        .run = groups_show,
        .summary = "Show a queue's counters, policy and consumers",
        .details =
            "The line 'durable' says whether the jobs are stored, as in a "
            "queue, or only in memory. The column DURABLE says whether a "
            "consumer has a persistent session, which a queue does not need.",
        .examples = "avocetctl queues show '$share/workers/jobs'",
    },
    {
        .name = "queues jobs",
        .arguments = "SUBSCRIPTION",
        .options = OPTIONS_PAGING,
        .run = groups_queue,
        .summary = "List a queue's waiting jobs without consuming them",
        .details = "JOB is the id that consumers see, as job-id or job.id. A "
                   "job deep in a long backlog has none yet.",
        .examples = "avocetctl queues jobs '$share/workers/jobs' --limit 10",
    },
    {
        .name = "queues inflight",
        .arguments = "SUBSCRIPTION",
        .options = OPTIONS_PAGING,
        .run = groups_inflight,
        .summary = "List the jobs that a queue's consumers hold",
        .examples = "avocetctl queues inflight '$share/workers/jobs'",
    },
    {
        .name = "queues keys",
        .arguments = "SUBSCRIPTION",
        .options = OPTION(LIMIT),
        .run = groups_keys,
        .summary = "List a queue's blocked job keys and its largest ones",
        .examples = "avocetctl queues keys '$share/workers/jobs'",
    },
    {
        .name = "queues set",
        .arguments = "SUBSCRIPTION NAME=VALUE...",
        .run = groups_set,
        .summary = "Declare a queue, or change a group's policy",
        .details =
            "SUBSCRIPTION is $share/GROUP/FILTER or $queue/FILTER for one "
            "queue or group, $share/GROUP for all of that name, or $share for "
            "all. Settings that you do not name keep their values.\n"
            "A policy for one group declares it, unless you add "
            "declared=false: the group then never ends, and stores messages "
            "without consumers. durable=false keeps a $share group of clean "
            "sessions in memory, and does not declare it.\n"
            "A job is delivered again if it is not acknowledged within "
            "ack_timeout_s. It becomes a dead letter after max_deliveries "
            "attempts, or if its consumer rejects it, unless on_reject=retry.\n"
            "The settings are those of shared_group in avocet.conf(5), such as "
            "strategy, ordered, max_messages, max_bytes, overflow, max_age_s, "
            "on_max_age, max_deliveries, dead_letter, ack_timeout_s, grace_s, "
            "prefetch, priority, rate_messages, rate_period_s, max_inflight, "
            "max_inflight_per_key, fair, tenant, job_properties, history and "
            "durable. With durable=true, a $share group waits for its "
            "consumers as long as a $queue does.",
        .examples = "avocetctl queues set '$share/workers/jobs' "
                    "strategy=random declared=false\n"
                    "avocetctl queues set '$queue/jobs' max_deliveries=5 "
                    "dead_letter=failed/jobs\n"
                    "avocetctl queues set '$queue/mail' rate_messages=600 "
                    "rate_period_s=1m",
    },
    {
        .name = "queues pause",
        .arguments = "SUBSCRIPTION",
        .run = groups_pause,
        .summary = "Stop a queue's deliveries and keep its jobs",
        .details = "Consumers stay connected, and can acknowledge what they "
                   "were sent. Waiting jobs still expire. $share/GROUP and "
                   "$share pause all their queues.",
        .examples = "avocetctl queues pause '$share/workers/jobs'",
    },
    {
        .name = "queues resume",
        .arguments = "SUBSCRIPTION",
        .run = groups_resume,
        .summary = "Resume a paused queue",
        .examples = "avocetctl queues resume '$share/workers/jobs'",
    },
    {
        .name = "queues unset",
        .arguments = "SUBSCRIPTION",
        .run = groups_unset,
        .summary = "Remove the policy that 'queues set' stored",
        .details = "A declared $queue without consumers is deleted if it is "
                   "empty. With jobs, it stays as an undeclared one.",
        .examples = "avocetctl queues unset '$share/workers/jobs'",
    },
    {
        .name = "queues job",
        .arguments = "SUBSCRIPTION ID",
        .run = groups_show_job,
        .summary = "Show whether a job waits, runs, is done or is dead",
        .details = "ID is the job's deduplication key, or the job id that its "
                   "consumer gets. A job that has ended is found only if the "
                   "queue has history=true.",
        .examples = "avocetctl queues job '$queue/labels/#' label-4711",
    },
    {
        .name = "queues retry",
        .arguments = "SUBSCRIPTION [ID]",
        .options = OPTION(ALL),
        .run = ctl_groups_retry,
        .summary = "Retry jobs now that wait in a back-off",
        .details = HELP_JOB_ID " The number of attempts is not reset.",
        .examples = "avocetctl queues retry '$share/workers/jobs' --all\n"
                    "avocetctl queues retry '$share/workers/jobs' "
                    "00000000002A0000",
    },
    {
        .name = "queues delete-message",
        .arguments = "SUBSCRIPTION ID",
        .run = groups_delete_job,
        .summary = "Delete one waiting job",
        .details =
            HELP_JOB_ID " A job that a consumer holds cannot be deleted.",
        .examples = "avocetctl queues delete-message '$share/workers/jobs' "
                    "00000000002A0000",
    },
    {
        .name = "queues delete",
        .arguments = "SUBSCRIPTION",
        .options = OPTIONS_DELETION | OPTION(DISCARD) | OPTION(UNDECLARE),
        .run = group_end_run,
        .summary = "Delete a queue that has no consumers",
        .details = "Its backlog becomes dead letters. Its policy stays, and a "
                   "declared queue needs --undeclare.",
        .examples = "avocetctl queues delete '$queue/jobs' --dry-run\n"
                    "avocetctl queues delete '$queue/#' --discard",
    },
    {
        .name = "queues move",
        .arguments = "OLD NEW",
        .options = OPTIONS_DELETION | OPTION(DISCARD) | OPTION(UNDECLARE),
        .run = group_end_run,
        .summary = "Give a queue's jobs to its successor, and delete it",
        .details =
            "OLD must have no consumers, and NEW must belong to the same user "
            "or tenant. NEW gets the jobs that match its filter and were "
            "accepted before it began, as fast as it has room. Jobs that both "
            "queues received are dropped from OLD, unless both had consumers "
            "for over an hour. Any others become dead letters.",
        .examples = "avocetctl queues move '$queue/jobs/+' '$queue/jobs/#'",
    },
    {
        .name = "queues purge",
        .arguments = "SUBSCRIPTION",
        .options = OPTIONS_DELETION,
        .run = groups_purge,
        .summary = "Delete the waiting jobs of a queue",
        .details = "Shows their number and asks for confirmation. Without a "
                   "terminal, --yes is required. The jobs are not delivered "
                   "and do not become dead letters.",
        .examples = "avocetctl queues purge '$share/workers/jobs'",
    },
    {
        .name = "dead-letters list",
        .arguments = "[SUBSCRIPTION]",
        .options = OPTIONS_PAGING | LETTER_FILTERS,
        .run = dead_letters_list,
        .summary = "List messages that no consumer acknowledged",
        .details =
            "Without SUBSCRIPTION, lists the queues that have dead letters. "
            "The name $delayed stands for messages that reached no subscriber "
            "and were delayed, cancelled a time-out or completed a job, and "
            "$misaddressed for messages that were refused or had an invalid "
            "topic, and whose publisher could not be told. With --json, "
            "payloads up to 16 KiB are shown whole.",
        .examples = "avocetctl dead-letters list\n"
                    "avocetctl dead-letters list '$share/workers/jobs'\n"
                    "avocetctl dead-letters list '$delayed' --topic 'orders/#'",
    },
    {
        .name = "dead-letters replay",
        .arguments = "SUBSCRIPTION [ID]...",
        .options = OPTION(ALL) | LETTER_FILTERS,
        .run = dead_letters_replay,
        .summary = "Return dead letters to their queue",
        .details =
            "Select them by ID, with filters, or with --all. A replayed job "
            "gets a new id.\n"
            "The queue must have a consumer, or be declared with 'queues set'. "
            "Messages that do not fit into the queue stay dead letters. "
            "Messages under $delayed and $misaddressed are published again. A "
            "message stays if its publisher lacks the permission, or if the "
            "list shows that it is not replayable, as with $delayed or $dedup "
            "in its topic. Publish such a message again if it is still needed, "
            "and delete it.",
        .examples =
            "avocetctl dead-letters replay '$share/workers/jobs' --all\n"
            "avocetctl dead-letters replay '$queue/mail' --reason rejected\n"
            "avocetctl dead-letters replay '$share/workers/jobs' "
            "0000000300000001",
    },
    {
        .name = "dead-letters delete",
        .arguments = "SUBSCRIPTION [ID]...",
        .options = OPTION(ALL) | LETTER_FILTERS | OPTION(WITH_PAYMENTS) |
                   OPTIONS_DELETION,
        .run = dead_letters_delete,
        .summary = "Delete dead letters",
        .details =
            "Select them by ID, with filters, or with --all. --name selects "
            "the message of a time-out that has fired. It selects the payment "
            "that has settled one only with --with-payments.",
        .examples = "avocetctl dead-letters delete '$share/workers/jobs' "
                    "0000000300000001\n"
                    "avocetctl dead-letters delete '$delayed' --all",
    },
    {0},
};
