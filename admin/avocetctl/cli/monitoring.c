/* Command table: health, metrics, alarms and traces. */
#include "admin/avocetctl/cli/commands.h"

#include "admin/avocetctl/alarms.h"
#include "admin/avocetctl/bench.h"
#include "admin/avocetctl/cluster/cluster.h"
#include "admin/avocetctl/simple.h"
#include "admin/avocetctl/top.h"
#include "admin/avocetctl/traces/traces.h"

const struct ctl_command commands_monitoring[] = {
    {
        .name = "status",
        .run = ctl_status,
        .summary = "Check whether the node is serving clients",
        .details = "Exits with 0 if it is, 1 if it is not, and 3 if it is "
                   "unreachable. An evacuated node that is otherwise healthy "
                   "gives 0. No password is needed.",
        .examples = "avocetctl status\n"
                    "until avocetctl status; do sleep 1; done",
    },
    {
        .name = "nodes",
        .run = ctl_nodes,
        .summary = "List the nodes with their uptime, load and memory",
        .examples = "avocetctl nodes",
    },
    {
        .name = "top",
        .options = OPTION(ONCE),
        .run = top_show,
        .summary = "Show message rates, nodes, alarms and slow clients",
        .details = "Refreshes every two seconds until interrupted.",
        .examples = "avocetctl top\n"
                    "avocetctl top --once",
    },
    {
        .name = "alarms",
        .arguments = "[FILTER=VALUE]...",
        .options = OPTIONS_PAGING,
        .run = alarms_list,
        .summary = "List active or past alarms",
        .details =
            "Lists each cause once, with its severity and its remedy. --json "
            "has a row for each node, unless you add merged=true. With "
            "activated=false, alarms that have ended are listed.",
        .examples = "avocetctl alarms\n"
                    "avocetctl alarms activated=false",
    },
    {
        .name = "metrics",
        .arguments = "[NODE]",
        .run = metrics_show,
        .summary = "Show counters since the nodes started",
        .details = "Without NODE, the counters are summed over all nodes.",
        .examples = "avocetctl metrics\n"
                    "avocetctl metrics avocet1@10.0.0.1 --json",
    },
    {
        .name = "audit",
        .arguments = "[FILTER=VALUE]...",
        .options = OPTIONS_PAGING,
        .run = audit_list,
        .summary = "List changes made through the HTTP API, newest first",
        .examples = "avocetctl audit --limit 20",
    },
    {
        .name = "traces list",
        .run = traces_list,
        .summary = "List packet traces",
        .examples = "avocetctl traces list",
    },
    {
        .name = "traces start",
        .arguments = "NAME KIND=VALUE",
        .run = traces_start,
        .summary = "Record the packets of matching clients",
        .details = "KIND is clientid, topic (a topic filter) or ip_address. "
                   "The trace runs on every node for ten minutes. The command "
                   "returns when the nodes are recording.",
        .examples = "avocetctl traces start sensor clientid=sensor-7\n"
                    "avocetctl traces start orders 'topic=orders/#'",
    },
    {
        .name = "traces show",
        .arguments = "NAME [NODE]",
        .run = traces_show,
        .summary = "Print the packets that a trace has recorded",
        .details =
            "Without NODE, the logs of all nodes are merged by time. "
            "Each line has the time, the node, the client, the direction "
            "(client->broker or broker->client) and the packet.",
        .examples = "avocetctl traces show sensor",
    },
    {
        .name = "traces stop",
        .arguments = "NAME",
        .run = traces_stop,
        .summary = "Stop a trace and keep its log",
        .examples = "avocetctl traces stop sensor",
    },
    {
        .name = "traces remove",
        .arguments = "NAME",
        .run = traces_remove,
        .summary = "Delete a trace and its log",
        .examples = "avocetctl traces remove sensor",
    },
    {
        .name = "bench",
        .arguments = "[HOST:PORT] [HOST:PORT] [username=NAME]",
        .run = bench_run,
        .summary = "Measure throughput and latency with one client pair",
        .details =
            "One client publishes to the first address for a few seconds at "
            "each QoS. Another subscribes at the second address. The first "
            "defaults to the node's first listener, and the second to the "
            "first. Prefix an address with mqtts:// for TLS. The MQTT password "
            "is read from AVOCET_MQTT_PASSWORD.\n"
            "Throughput is measured with 100 messages in flight, and latency "
            "with one. In the 'stored' test, a quorum writes each message to "
            "disk first. Exits with 1 if a message does not arrive.",
        .examples =
            "avocetctl bench\n"
            "avocetctl bench 10.0.0.1:1883 10.0.0.2:1883 username=alice",
    },
    {
        .name = "call",
        .arguments = "METHOD PATH [JSON]",
        .run = call_any,
        .summary = "Send any request to the HTTP API",
        .details = "PATH is relative to /api/v5. The response body is printed.",
        .examples = "avocetctl call GET /topics\n"
                    "avocetctl call POST /publish "
                    "'{\"topic\":\"a/b\",\"payload\":\"hello\"}'",
    },
    {0},
};
