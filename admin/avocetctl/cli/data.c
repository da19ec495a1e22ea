/* Command table: definitions, backup, restore, salvage, compaction and import.
 */
#include "admin/avocetctl/cli/commands.h"

#include "admin/avocetctl/backup.h"
#include "admin/avocetctl/definitions/definitions.h"
#include "admin/avocetctl/import/import.h"
#include "admin/avocetctl/offline.h"

const struct ctl_command commands_data[] = {
    {
        .name = "definitions export",
        .options = OPTION(URL_PATHS),
        .run = definitions_export,
        .summary = "Print the cluster's definitions as JSON",
        .details = "The sections are options, tenants, rules, streams, sinks "
                   "and policies. A secret appears as ******, which keeps the "
                   "stored secret when the file is applied.",
        .examples = "avocetctl definitions export",
    },
    {
        .name = "definitions diff",
        .arguments = "FILE",
        .options = OPTION(PRUNE),
        .raw = true,
        .run = definitions_diff,
        .summary = "Check a definitions file and show what it changes",
        .details = "The exit status is 5 if there are changes. If FILE is '-', "
                   "it is read from standard input. Limit: 64 MiB.",
        .examples = "avocetctl definitions diff --prune definitions.json",
    },
    {
        .name = "definitions apply",
        .arguments = "FILE",
        .options = OPTION(PRUNE),
        .raw = true,
        .run = definitions_apply,
        .summary = "Create and update the definitions in a file",
        .details =
            "If one entry is invalid, nothing is changed. An interrupted run "
            "can be repeated. Nothing is removed without --prune, which "
            "deletes a stream with its messages and does not ask.",
        .examples = "avocetctl definitions apply definitions.json",
    },
    {
        .name = "backup",
        .arguments = "FILE",
        .options = OPTION(FORCE) | OPTION(KEEP),
        .raw = true,
        .run = backup_make,
        .summary = "Write a backup of the cluster to a file",
        .details =
            "The backup holds sessions with their backlogs, retained and "
            "delayed messages, queues, settings, users and API keys. Any node "
            "that has a quorum can provide it while serving clients. The file "
            "is verified during the download and appears only when it is "
            "complete. An existing file is not overwritten without --force, "
            "and stays as it is after any failure.\n"
            "If FILE is '-', the backup goes to standard output, and is "
            "complete only if the exit status is 0.\n"
            "The file is not encrypted. It contains payloads and password "
            "hashes, so protect it like the data directory.",
        .examples = "avocetctl backup \"avocet-$(date +%F).backup\"\n"
                    "avocetctl backup --keep 7 /srv/backups\n"
                    "avocetctl backup - | gzip >avocet.backup.gz",
    },
    {
        .name = "restore",
        .arguments = "FILE",
        .options =
            OPTION(CONFIG) | OPTION(YES) | OPTION(PAUSED) | OPTION(FROZEN),
        .raw = true,
        .run = offline_exec_restore,
        .summary = "Start a new cluster from a backup",
        .details = "Restores into the stopped node on this host, whose data "
                   "directory must be empty. If FILE is '-', the backup is "
                   "read from standard input. To replace the data of an "
                   "installed node, use 'cluster restore'.\n"
                   "Reports the backup's age, and what would fire or expire. "
                   "The cluster is frozen until 'cluster unfreeze', so that "
                   "you can cancel outdated time-outs first.\n"
                   "After that, its sinks and bridges call the same "
                   "destinations as the original's. Use --paused for a copy, "
                   "and 'sinks resume' and 'bridges resume' to end the pause.\n"
                   "Runs 'avocetd --restore'. It needs write access to the "
                   "node's files, but no password, and does not accept --url.",
        .examples = "sudo -u avocet avocetctl restore - <avocet.backup\n"
                    "avocetctl restore --paused --config copy.conf "
                    "avocet.backup",
    },
    {
        .name = "salvage",
        .arguments = "DIRECTORY",
        .options = OPTION(CONFIG),
        .raw = true,
        .run = offline_exec_salvage,
        .summary = "Save what is intact in a node's damaged data",
        .details =
            "For a single node that stops because its data is damaged. Writes "
            "a new data directory without the damaged messages, and lists "
            "what each queue has lost. The original is not changed. DIRECTORY "
            "must be new or empty, and needs up to twice the size of the data. "
            "A member of a cluster should use 'avocetd --rejoin' instead.\n"
            "Runs 'avocetd --salvage'. It needs write access to the node's "
            "files, but no password, and does not accept --url.",
        .examples = "sudo -u avocet avocetctl salvage /var/lib/avocet/salvaged",
    },
    {
        .name = "compact",
        .options = OPTION(CONFIG),
        .run = offline_exec_compact,
        .summary = "Shrink the data files of a stopped node",
        .details = "Returns unused space to the file system. Compact one node "
                   "at a time: stop it, run this command, start it, and wait "
                   "until it serves clients. It needs as much free disk space "
                   "as the live data takes. Interrupting it is harmless.\n"
                   "Runs 'avocetd --compact'. It needs write access to the "
                   "node's files, but no password, and does not accept --url.",
        .examples = "sudo -u avocet avocetctl compact",
    },
    {
        .name = "import emqx-users",
        .arguments = "FILE",
        .options = OPTION(DRY_RUN) | OPTION(FORCE) | OPTION(ALGORITHM) |
                   OPTION(SALT_POSITION) | OPTION(MAC) | OPTION(ITERATIONS),
        .raw = true,
        .run = import_emqx_users,
        .summary = "Import users in EMQX 5's import format (CSV or JSON)",
        .details = "Each user has user_id, is_superuser, and either "
                   "password_hash and salt or a plain password. The hashes are "
                   "kept, so no device needs a new password. The file does "
                   "not say how they were made: give the options that match "
                   "password_hash_algorithm in EMQX, then test one login.\n"
                   "If a row is invalid, or a user exists with other data and "
                   "--force is not given, nothing is imported. Limits: 24 MiB, "
                   "100,000 users and 10,000 plain passwords.",
        .examples =
            "avocetctl import emqx-users users.csv --dry-run\n"
            "avocetctl import emqx-users users.csv --salt-position suffix\n"
            "avocetctl import emqx-users users.json --algorithm pbkdf2 --mac "
            "sha256 --iterations 4096",
    },
    {
        .name = "import emqx-acl",
        .arguments = "FILE",
        .options = OPTION(DRY_RUN) | OPTION(FORCE),
        .raw = true,
        .run = import_emqx_acl,
        .summary = "Import the rules of an EMQX acl.conf",
        .details =
            "The rules become the rules for 'all' in the built-in database, in "
            "the same order. If there are more than 100 (one per topic), those "
            "for a single user name or client ID move to its own list. "
            "Different existing rules are replaced only with --force.\n"
            "Conditions on zones, listeners or client attributes, and "
            "placeholders other than ${username} and ${clientid}, cannot be "
            "converted. Such an allow rule is skipped and listed. With such a "
            "deny rule, nothing is imported. Limit: 16 MiB.",
        .examples = "avocetctl import emqx-acl acl.conf --dry-run\n"
                    "avocetctl import emqx-acl acl.conf",
    },
    {
        .name = "import emqx4-data",
        .arguments = "FILE",
        .options = OPTION(DRY_RUN) | OPTION(FORCE),
        .raw = true,
        .run = import_emqx4_data,
        .summary = "Import users and rules from a data export of EMQX 4",
        .details =
            "Reads auth_mnesia and acl_mnesia from the file that 'emqx_ctl "
            "data "
            "export' writes. Users keep their passwords, and rules keep their "
            "order. Existing users and rules that differ are replaced only "
            "with "
            "--force.\n"
            "Logins by client ID, passwords that are not hashed, and the other "
            "parts of the export are skipped and listed. Limits: 64 MiB, and "
            "100 rules for each user, each client ID and 'all'.",
        .examples = "avocetctl import emqx4-data emqx-export.json --dry-run\n"
                    "avocetctl import emqx4-data emqx-export.json",
    },
    {
        .name = "import dynamic-security",
        .arguments = "FILE",
        .options = OPTION(DRY_RUN) | OPTION(FORCE),
        .raw = true,
        .run = import_dynamic_security,
        .summary = "Import Mosquitto's dynamic-security.json",
        .details =
            "Each client becomes a user with the same password. Its roles, its "
            "groups and the default access become one list of at most 100 "
            "rules. The anonymous group becomes the rules for 'all', limited "
            "to clients without a user name. Existing users and rules that "
            "differ are replaced only with --force.\n"
            "Disabled clients, and ACLs for unsubscribing or for $CONTROL, are "
            "skipped and listed. Limit: 64 MiB.",
        .examples = "avocetctl import dynamic-security "
                    "/var/lib/mosquitto/dynamic-security.json",
    },
    {
        .name = "import mosquitto-db",
        .arguments = "FILE",
        .options = OPTION(DRY_RUN),
        .raw = true,
        .run = import_mosquitto_db,
        .summary = "Import Mosquitto's retained messages, sessions and queues",
        .details = "Set up users and ACL rules first: a queued message that "
                   "its client may not read is dropped on delivery.\n"
                   "Stop Mosquitto, and import before its clients "
                   "connect to Avocet. They then resume their sessions, with "
                   "their subscriptions and queued QoS 1 and 2 messages. "
                   "Nothing is published to current subscribers.\n"
                   "Retained topics and sessions that exist in the cluster are "
                   "kept and listed. An interrupted import can be run again "
                   "without duplicating messages. Reads the files of Mosquitto "
                   "1.6 and 2.0. Limits: 2 GiB, and 15 MiB per message.",
        .examples =
            "avocetctl import mosquitto-db /var/lib/mosquitto/mosquitto.db "
            "--dry-run\n"
            "avocetctl import mosquitto-db /var/lib/mosquitto/mosquitto.db",
    },
    {0},
};
