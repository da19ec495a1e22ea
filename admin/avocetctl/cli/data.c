/* Command table: backup, restore and import. */
#include "admin/avocetctl/cli/commands.h"

#include "admin/avocetctl/backup.h"
#include "admin/avocetctl/offline.h"

const struct ctl_command commands_data[] = {
    {
        .name = "backup",
        .arguments = "FILE",
        .options = OPTION(FORCE),
        .raw = true,
        .run = backup_make,
        .summary = "Write a backup of the cluster to a file",
        .details =
            "The backup holds sessions with their queues, retained and delayed "
            "messages, groups, settings, users and API keys. Any node can "
            "provide it while serving clients. The file is verified during the "
            "download and appears only when it is complete. An existing file "
            "is not overwritten without --force.\n"
            "The file is not encrypted. It contains payloads and password "
            "hashes, so protect it like the data directory.",
        .examples = "avocetctl backup \"avocet-$(date +%F).backup\"",
    },
    {
        .name = "restore",
        .arguments = "FILE",
        .options = OPTION(CONFIG) | OPTION(YES),
        .raw = true,
        .run = offline_exec_restore,
        .summary = "Start a new cluster from a backup",
        .details = "Restores into the stopped node on this host, whose data "
                   "directory must be empty. If FILE is '-', the backup is "
                   "read from standard input.\n"
                   "Runs 'avocetd --restore'. It needs write access to the "
                   "node's files, but no password, and does not accept --url.",
        .examples = "sudo -u avocet avocetctl restore - <avocet.backup",
    },
    {0},
};
