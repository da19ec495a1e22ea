/* Command table: membership, evacuation, configuration and listeners. */
#include "admin/avocetctl/cli/commands.h"

#include "admin/avocetctl/cluster/cluster.h"
#include "admin/avocetctl/cluster/membership.h"
#include "admin/avocetctl/deploy/deploy.h"
#include "admin/avocetctl/offline.h"
#include "admin/avocetctl/operate.h"

const struct ctl_command commands_cluster[] = {
    {
        .name = "cluster status",
        .run = ctl_cluster_status,
        .summary = "Show the leader, the term and the members",
        .examples = "avocetctl cluster status",
    },
    {
        .name = "cluster init",
        .arguments = "HOST...",
        .options = OPTION(NAME),
        .run = deploy_init,
        .summary = "Write a bundle for each host of a cluster",
        .details = "HOST is the name or IP address at which the other nodes "
                   "reach a node. Writes HOST.bundle for 'cluster install' "
                   "into the current directory, with a CA, certificates and "
                   "passwords. Each certificate is valid for all hosts and "
                   "each --name. No running node is needed.\n"
                   "Repeat it in the same directory with the new list of all "
                   "hosts to add or replace a node. A new host takes the place "
                   "of one that is no longer listed. Certificates that lack a "
                   "name or expire within 90 days are renewed.",
        .examples = "avocetctl cluster init 10.0.0.1 10.0.0.2 10.0.0.3",
    },
    {
        .name = "cluster install",
        .arguments = "[BUNDLE]",
        .options = OPTION(FORCE) | OPTION(TIMEOUT) | OPTION(YES),
        .raw = true,
        .run = deploy_install,
        .summary = "Make this host a node, from its bundle",
        .details =
            "Needs root. Writes the files in /etc/avocet, starts the service "
            "and creates the first MQTT user of a new cluster. BUNDLE may be - "
            "for standard input. A repeat updates the certificate and the list "
            "of nodes without a restart.\n"
            "Waits until the node serves clients: by default up to 1 "
            "minute, or 1 hour while it copies data. Without --timeout, "
            "it also succeeds if a new cluster only waits for hosts "
            "that are not installed yet.\n"
            "It refuses a host with files or data of another cluster or "
            "node. --force replaces its certificates, passwords and "
            "cluster.conf, moves that data aside, and restarts the node empty. "
            "To keep the data with a new CA, see 'cluster export'.\n"
            "From the portable archive, it also installs the programs in "
            "/opt/avocet, the user and the units, and restarts a node that "
            "runs another version. Without BUNDLE it does only that, and waits "
            "up to 10 minutes; --force then only allows an older version. "
            "It refuses a restart that would end the quorum of three or more "
            "voters, unless you add --yes.",
        .examples = "sudo avocetctl cluster install 10.0.0.1.bundle",
    },
    {
        .name = "cluster export",
        .run = deploy_export,
        .summary = "Print what 'cluster init' needs to make a new CA",
        .details =
            "Use it if the directory of 'cluster init' is lost, or a private "
            "key was stolen. Needs root on any node. Prints the node ids, the "
            "certificate's names and the two passwords. The steps keep all "
            "data and need no restart:\n"
            "1. Save the output as cluster.json in an empty directory on your "
            "own machine, and run 'cluster init' there with all hosts.\n"
            "2. Run 'cluster trust HOST.bundle' on each host, and give the "
            "clients both CAs.\n"
            "3. Run 'cluster install HOST.bundle' on each host.\n"
            "4. Run 'cluster trust --prune HOST.bundle' on each host, which "
            "removes every other CA.",
        .examples = "sudo avocetctl cluster export >cluster.json",
    },
    {
        .name = "cluster trust",
        .arguments = "BUNDLE",
        .options = OPTION(PRUNE),
        .raw = true,
        .run = deploy_trust,
        .summary = "Let this node trust the new CA of its bundle",
        .details =
            "Needs root. Adds the CA to tls/ca.crt and api-ca.crt in "
            "/etc/avocet, and reloads the node. BUNDLE may be - for standard "
            "input. 'cluster export' has all steps of a rotation.\n"
            "--prune removes every other CA from both files. It is refused "
            "while this node or another running one has a certificate of such "
            "a CA.",
        .examples = "sudo avocetctl cluster trust 10.0.0.1.bundle",
    },
    {
        .name = "cluster restore",
        .arguments = "FILE",
        .options = OPTION(YES) | OPTION(FROZEN) | OPTION(PAUSED) |
                   OPTION(FORCE) | OPTION(TIMEOUT),
        .raw = true,
        .run = deploy_restore,
        .summary = "Replace the cluster's data with a backup",
        .details =
            "Run it as root on one host, and then 'cluster rejoin' on each of "
            "the others. FILE may be - for standard input.\n"
            "Checks the configuration and unpacks the backup while the node "
            "still runs, and reports what would fire or expire. After a "
            "confirmation, it restarts the node as a new cluster with that "
            "data. The previous data moves to replaced-N in the data "
            "directory. A repeat returns to the backup again.\n"
            "The cluster is frozen until 'cluster unfreeze', unless you add "
            "--paused.\n"
            "It is refused while another node runs. With --force, the other "
            "nodes may keep running; the messages that they acknowledge until "
            "they reach this node are lost.",
        .examples = "sudo avocetctl cluster restore avocet.backup",
    },
    {
        .name = "cluster rejoin",
        .arguments = "HOST",
        .options = OPTION(YES) | OPTION(TIMEOUT),
        .run = deploy_rejoin,
        .summary = "Join the cluster that was restored on another host",
        .details =
            "Needs root. Checks that HOST has a quorum, that this node offers "
            "its feature level, and that its data fits on this disk. "
            "After a confirmation, it moves this node's data to "
            "replaced-N in the data directory, restarts the node, and waits "
            "until it has copied the data of HOST.\n"
            "Changes nothing if the node already runs in that cluster.",
        .examples = "sudo avocetctl cluster rejoin 10.0.0.1",
    },
    {
        .name = "cluster join",
        .arguments = "ID HOST:PORT",
        .options = OPTION(ONCE) | OPTION(TIMEOUT),
        .run = membership_join,
        .summary = "Add a node to the cluster",
        .details =
            "For a node that was started with 'cluster_join true', or that has "
            "left and still has its data. An empty node with cluster_node "
            "lines joins by itself. ID is its node_id (1 to 63), and HOST:PORT "
            "is its cluster listener.\n"
            "Waits until the node serves clients: by default up to 1 hour, or "
            "30 seconds while it is unreachable. 'cluster leave ID' cancels a "
            "join.",
        .examples = "avocetctl cluster join 4 10.0.0.4:7880",
    },
    {
        .name = "cluster move",
        .arguments = "NODE HOST:PORT",
        .options = OPTION(ONCE) | OPTION(TIMEOUT),
        .run = membership_move,
        .summary = "Change the address of a member that is down",
        .details = "HOST:PORT is the node's new cluster listener. The member "
                   "keeps its role. Waits up to 15 seconds until the cluster "
                   "has stored the address.",
        .examples = "avocetctl cluster move 3 10.0.0.9:7880",
    },
    {
        .name = "cluster leave",
        .arguments = "NODE",
        .options = OPTION(ONCE) | OPTION(TIMEOUT),
        .run = membership_leave,
        .summary = "Remove a node from the cluster",
        .details =
            "Waits up to 15 seconds until the node is no longer a member; stop "
            "it afterwards. The leader transfers leadership first. Fails if "
            "the remaining nodes cannot form a quorum.",
        .examples = "avocetctl cluster leave 4",
    },
    {
        .name = "cluster promote",
        .arguments = "NODE",
        .options = OPTION(ONCE) | OPTION(TIMEOUT),
        .run = membership_promote,
        .summary = "Make a replica a voter",
        .details = "The node keeps its clients. Use 3 or 5 voters.",
        .examples = "avocetctl cluster promote 4",
    },
    {
        .name = "cluster demote",
        .arguments = "NODE",
        .options = OPTION(ONCE) | OPTION(TIMEOUT),
        .run = membership_demote,
        .summary = "Make a voter a replica",
        .details = "A replica holds all data and serves clients, but does not "
                   "count for the quorum. The node keeps its clients.",
        .examples = "avocetctl cluster demote 4",
    },
    {
        .name = "cluster transfer",
        .arguments = "[NODE]",
        .options = OPTION(ONCE) | OPTION(TIMEOUT),
        .run = membership_transfer,
        .summary = "Transfer leadership to another node",
        .details = "Without NODE, the leader chooses its successor. Waits up "
                   "to 15 seconds for the new leader.",
        .examples = "avocetctl cluster transfer\n"
                    "avocetctl cluster transfer 2",
    },
    {
        .name = "cluster confirm-time",
        .run = ctl_cluster_confirm_time,
        .summary = "Accept an outage or clock jump of over 30 days",
        .details =
            "Ends the alarm clock_jump. Check the date on the nodes first: "
            "everything that is overdue by their clocks then fires or expires. "
            "If the clocks are wrong, correct them instead.",
        .examples = "avocetctl cluster confirm-time",
    },
    {
        .name = "cluster unfreeze",
        .run = ctl_cluster_unfreeze,
        .summary = "Resume the cluster after a restore",
        .details = "Deliveries resume, and everything that is overdue fires or "
                   "expires. Paused queues, sinks and bridges stay paused.",
        .examples = "avocetctl cluster unfreeze",
    },
    {
        .name = "cluster recover",
        .options = OPTION(CONFIG) | OPTION(YES) | OPTION(INSPECT),
        .run = offline_exec_recover,
        .summary = "Continue with one node after losing the quorum",
        .details =
            "Turns the stopped node on this host into a single-node cluster. "
            "Use it only if the majority of the nodes is permanently lost: "
            "data that only the other nodes had stored is lost too.\n"
            "First run it with --inspect on every survivor. Choose the one "
            "with the highest last log term, and among those, the one with "
            "the highest last log index.\n"
            "Runs 'avocetd --recover'. It needs write access to the node's "
            "files, but no password, and does not accept --url.",
        .examples = "sudo -u avocet avocetctl cluster recover --inspect\n"
                    "sudo -u avocet avocetctl cluster recover",
    },
    {
        .name = "evacuation start",
        .arguments = "NODE [rate=N] [redirect_to=HOST:PORT]",
        .options = OPTION(ONCE),
        .run = evacuation_start,
        .summary = "Move all clients off a node before stopping it",
        .details = "The node rejects new connections and disconnects N clients "
                   "per second (default: 500). MQTT 5.0 clients receive the "
                   "reason 'Use another server' and the redirect_to address. "
                   "Persistent sessions are already on the other nodes. "
                   "Clients on UNIX sockets stay connected.\n"
                   "Waits until no clients remain. The node answers /status "
                   "with 503 until the evacuation is stopped.",
        .examples = "avocetctl evacuation start avocet1@10.0.0.1 rate=200",
    },
    {
        .name = "evacuation status",
        .run = evacuation_status,
        .summary = "List the nodes that are being evacuated",
        .examples = "avocetctl evacuation status",
    },
    {
        .name = "evacuation stop",
        .arguments = "NODE",
        .run = evacuation_stop,
        .summary = "Let an evacuated node accept clients again",
        .details = "Restarting the node also ends its evacuation.",
        .examples = "avocetctl evacuation stop 1",
    },
    {
        .name = "config get",
        .arguments = "[NAME]",
        .run = config_get,
        .summary = "Show the effective configuration of this node",
        .details =
            "Lists the single-valued options. SOURCE is cluster, file or "
            "default. CHANGED BY is cluster (use 'config set'), reload (edit "
            "the file and send SIGHUP) or start (edit the file and restart). "
            "An automatic limit is shown as 0; 'avocetctl --json nodes' has "
            "the disk limit that is in effect.",
        .examples = "avocetctl config get\n"
                    "avocetctl config get max_packet_size",
    },
    {
        .name = "config set",
        .arguments = "NAME=VALUE...",
        .run = config_set,
        .summary = "Set options on all nodes",
        .details = "The values take effect immediately, are stored by the "
                   "cluster, and override the nodes' configuration files. "
                   "Limits, rates and log_type can be set this way.",
        .examples =
            "avocetctl config set max_packet_size=1MB\n"
            "avocetctl config set max_keepalive=120 max_inflight_messages=64",
    },
    {
        .name = "config reset",
        .arguments = "NAME",
        .run = config_reset,
        .summary = "Return an option to the value in each node's file",
        .examples = "avocetctl config reset max_packet_size",
    },
    {
        .name = "listeners list",
        .arguments = "[node=NODE]",
        .run = listeners_list,
        .summary = "List the listeners of a node",
        .details = "NODE is a name or an ID. Without it, each 'listeners' "
                   "command applies to the node that receives the request.",
        .examples = "avocetctl listeners list",
    },
    {
        .name = "listeners add",
        .arguments = "TYPE:NAME ADDRESS:PORT [max_connections=N] [node=NODE]",
        .run = listeners_add,
        .summary = "Open another listener on a node",
        .details = "TYPE is tcp, ssl, ws or wss. The listener survives "
                   "restarts. Its other settings are copied from the first "
                   "network listener in the configuration file, or for ssl and "
                   "wss from the first TLS listener.",
        .examples =
            "avocetctl listeners add ws:web 0.0.0.0:8083 max_connections=1000",
    },
    {
        .name = "listeners remove",
        .arguments = "TYPE:NAME [node=NODE]",
        .run = listeners_remove,
        .summary = "Remove a listener that 'listeners add' opened",
        .details = "Existing connections stay open.",
        .examples = "avocetctl listeners remove ws:web",
    },
    {
        .name = "listeners stop",
        .arguments = "TYPE:NAME [node=NODE]",
        .run = listeners_stop,
        .summary = "Reject new connections on a listener",
        .details = "Lasts until 'listeners start' or a restart of the node.",
        .examples = "avocetctl listeners stop tcp:default node=2",
    },
    {
        .name = "listeners start",
        .arguments = "TYPE:NAME [node=NODE]",
        .run = listeners_start,
        .summary = "Accept connections on a stopped listener again",
        .examples = "avocetctl listeners start tcp:default node=2",
    },
    {0},
};
