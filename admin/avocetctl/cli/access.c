/* Command table: MQTT users, ACL rules, API users and keys, certificates. */
#include "admin/avocetctl/cli/commands.h"

#include "admin/avocetctl/logins.h"
#include "admin/avocetctl/passwd.h"
#include "admin/avocetctl/people.h"
#include "admin/avocetctl/simple.h"
#include "admin/avocetctl/tenants/tenants.h"

#include <stdlib.h>

static int run_passwd(const struct control *c)
{
    if (c->remove && (c->create || c->scram)) {
        return control_usage(
            "--delete cannot be combined with --create or --scram");
    }
    const struct passwd_edit edit = {.create = c->create,
                                     .remove = c->remove,
                                     .scram = c->scram,
                                     .file = c->words[0],
                                     .user = c->words[1]};
    return passwd_edit(&edit);
}

static int run_certs(const struct control *c)
{
    unsigned long long nodes =
        c->nodes != NULL ? strtoull(c->nodes, NULL, 10) : 0;
    if (c->nodes != NULL && (nodes == 0 || nodes > CERTS_NODES_MAX)) {
        return control_usage("--nodes must be between 1 and %u",
                             CERTS_NODES_MAX);
    }
    const struct certs certs = {.dir = c->words[0],
                                .names = c->names,
                                .count = c->name_count,
                                .nodes = (unsigned)nodes};
    return certs_make(&certs);
}

const struct ctl_command commands_access[] = {
    {
        .name = "logins list",
        .arguments = "[FILTER=VALUE]...",
        .options = OPTIONS_PAGING,
        .run = logins_list,
        .summary = "List the MQTT users in the built-in database",
        .examples = "avocetctl logins list\n"
                    "avocetctl logins list like_user_id=meter",
    },
    {
        .name = "logins add",
        .arguments = "NAME [superuser=true]",
        .run = logins_add,
        .summary = "Add an MQTT user",
        .details =
            "Only listeners with 'user_database true' use these users. A "
            "superuser may publish and subscribe to any topic. " HELP_PASSWORD,
        .examples = "avocetctl logins add alice\n"
                    "avocetctl logins add backend superuser=true <password.txt",
    },
    {
        .name = "logins passwd",
        .arguments = "NAME",
        .options = OPTION(DISCONNECT),
        .run = logins_passwd,
        .summary = "Change an MQTT user's password",
        .details = "Its clients stay connected, so that a rotation loses no "
                   "message. After a leak, add --disconnect. " HELP_PASSWORD,
        .examples = "avocetctl logins passwd alice",
    },
    {
        .name = "logins remove",
        .arguments = "NAME",
        .options = OPTION(DISCARD) | OPTION(FORCE),
        .run = logins_remove,
        .summary = "Remove an MQTT user with its rules and sessions",
        .details =
            "Its clients are disconnected. If messages wait in its sessions, "
            "the command needs --discard, and they are lost. Time-outs that "
            "fire once still do. If another source of logins is configured, "
            "the rules and sessions are kept and listed, unless you add "
            "--force.",
        .examples = "avocetctl logins remove alice",
    },
    {
        .name = "rules list",
        .arguments = "SCOPE",
        .options = OPTIONS_PAGING,
        .run = rules_list,
        .summary = "List the ACL rules in the built-in database",
        .details = "SCOPE is all (the rules for every client), username=NAME, "
                   "clientid=ID, users (the rules of each user) or clients "
                   "(the rules of each client ID).",
        .examples = "avocetctl rules list all\n"
                    "avocetctl rules list username=alice",
    },
    {
        .name = "rules set",
        .arguments = "SCOPE RULE...",
        .run = rules_set,
        .summary = "Replace the ACL rules of a user, a client ID or all",
        .details =
            "SCOPE is all, username=NAME or clientid=ID. Each RULE is one "
            "quoted argument: allow or deny; then publish, subscribe or all; "
            "then a topic filter, which may contain ${username} and "
            "${clientid}. Conditions may follow: qos=0,1, retain=true, "
            "ipaddr=NETWORK, username=NAME (empty for anonymous clients), "
            "clientid=ID, username_re=REGEX and clientid_re=REGEX.\n"
            "The first matching rule decides. The rules of the client ID are "
            "checked first, then those of the user, then those for all. "
            "Anything that no rule allows is denied. Only listeners with "
            "'user_database true' enforce these rules.\n"
            "A filter that begins with $share/ or $queue/ can deny a shared "
            "subscription. Allowing one needs a rule for the filter without "
            "the prefix.",
        .examples =
            "avocetctl rules set all 'allow all devices/${username}/#'\n"
            "avocetctl rules set username=alice 'deny all home/safe' 'allow "
            "all home/#'\n"
            "avocetctl rules set all 'allow subscribe $SYS/# "
            "ipaddr=10.0.0.0/8'",
    },
    {
        .name = "rules remove",
        .arguments = "SCOPE",
        .run = rules_remove,
        .summary = "Remove the ACL rules of a user, a client ID or all",
        .details = "SCOPE is all, username=NAME or clientid=ID.",
        .examples = "avocetctl rules remove username=alice",
    },
    {
        .name = "users list",
        .run = users_list,
        .summary = "List the users of the HTTP API and the dashboard",
        .examples = "avocetctl users list",
    },
    {
        .name = "users add",
        .arguments = "NAME [role=ROLE] [tenant=NAME]",
        .run = users_add,
        .summary = "Add an API user",
        .details = "ROLE is administrator, viewer (read-only, the default), "
                   "monitor or publisher. " HELP_PASSWORD,
        .examples = "avocetctl users add ann role=viewer",
    },
    {
        .name = "users set",
        .arguments = "NAME KEYWORD=VALUE...",
        .run = users_set,
        .summary = "Change an API user's role, tenant or description",
        .details = "The keywords are role, tenant and description. "
                   "'tenant= scoped=false' gives the user its role in the "
                   "whole cluster.",
        .examples = "avocetctl users set ann tenant=shop",
    },
    {
        .name = "users passwd",
        .arguments = "NAME",
        .run = users_passwd,
        .summary = "Change or reset an API user's password",
        .details = HELP_PASSWORD,
        .examples = "avocetctl users passwd admin",
    },
    {
        .name = "users remove",
        .arguments = "NAME",
        .run = users_remove,
        .summary = "Remove an API user",
        .examples = "avocetctl users remove ann",
    },
    {
        .name = "keys list",
        .run = keys_list,
        .summary = "List API keys",
        .examples = "avocetctl keys list",
    },
    {
        .name = "keys add",
        .arguments =
            "NAME role=ROLE [expired_at=TIME] [desc=TEXT] [tenant=NAME] "
            "[scoped=false]",
        .run = keys_add,
        .summary = "Create an API key",
        .details =
            "The secret is shown only once. ROLE is administrator, viewer, "
            "monitor, publisher or backup. With tenant, the API key joins that "
            "tenant, and is limited to its topics. A tenant without topics "
            "limits nothing, which scoped=false must confirm.\n" HELP_TIME
            " The default is 'never'.",
        .examples = "avocetctl keys add grafana role=monitor expired_at=+30d",
    },
    {
        .name = "keys rotate",
        .arguments = "NAME [expired_at=TIME]",
        .options = OPTION(FORCE),
        .run = keys_rotate,
        .summary = "Issue a second secret for an API key",
        .details = "The first secret works until 'keys retire'. The API key "
                   "keeps its time-outs and schedules. If it already has two "
                   "secrets, --force replaces the newer one.\n" HELP_TIME,
        .examples = "avocetctl keys rotate grafana expired_at=+30d",
    },
    {
        .name = "keys retire",
        .arguments = "NAME",
        .run = keys_retire,
        .summary = "Revoke the older secret of a rotated API key",
        .examples = "avocetctl keys retire grafana",
    },
    {
        .name = "keys remove",
        .arguments = "NAME",
        .run = keys_remove,
        .summary = "Revoke an API key",
        .examples = "avocetctl keys remove grafana",
    },
    {
        .name = "tenants list",
        .options = OPTION(LIMIT),
        .run = ctl_tenants_list,
        .summary = "List what each tenant uses, the fullest first",
        .examples = "avocetctl tenants list",
    },
    {
        .name = "tenants set",
        .arguments = "NAME KEYWORD=VALUE...",
        .run = ctl_tenants_set,
        .summary = "Declare or change a tenant, which joins several logins",
        .details =
            "users (MQTT), keys and api_users each take a list of names, "
            "separated by commas; NAME* is a prefix. anonymous=true adds all "
            "MQTT clients without a user name. topics takes a list of topic "
            "filters. max_sessions, max_memory and max_disk lower the tenant's "
            "bounds; 0 removes a limit. With shared_names=true, up to 16 "
            "logins have one set of time-out names and deduplication keys. "
            "Keywords that you leave out keep their value.",
        .examples = "avocetctl tenants set shop users=orders,payments "
                    "shared_names=true",
    },
    {
        .name = "tenants show",
        .arguments = "NAME",
        .run = ctl_tenants_show,
        .summary = "Show a tenant",
        .examples = "avocetctl tenants show shop",
    },
    {
        .name = "tenants purge",
        .arguments = "NAME RESOURCE",
        .options = OPTIONS_DELETION,
        .run = ctl_tenants_purge,
        .summary = "Delete a tenant's sessions, queues or stored messages",
        .details =
            "RESOURCE is sessions (also connected ones, with their backlogs), "
            "groups (undeclared queues without consumers, with their "
            "backlogs), dead-letters, retained or delayed. A backlog includes "
            "what other tenants published to it. NAME is a declared tenant, an "
            "MQTT user, key:NAME, user:NAME or '(anonymous)'.",
        .examples = "avocetctl tenants purge fleet sessions --dry-run",
    },
    {
        .name = "tenants delete",
        .arguments = "NAME",
        .run = ctl_tenants_delete,
        .summary = "Delete a tenant; its logins keep their own time-outs",
        .examples = "avocetctl tenants delete shop",
    },
    {
        .name = "passwd",
        .arguments = "FILE USER",
        .options = OPTION(CREATE) | OPTION(DELETE) | OPTION(SCRAM),
        .raw = true,
        .run = run_passwd,
        .summary = "Set a user's password in a password_file",
        .details = "No running node is needed. Send SIGHUP to a node to reload "
                   "the file. " HELP_PASSWORD,
        .examples = "avocetctl passwd --create /etc/avocet/passwd alice\n"
                    "avocetctl passwd --delete /etc/avocet/passwd bob",
    },
    {
        .name = "certs",
        .arguments = "DIRECTORY",
        .options = OPTION(NAME) | OPTION(NODES),
        .raw = true,
        .run = run_certs,
        .summary = "Create a CA and certificates for nodes and a client",
        .details = "Writes ca, node and client, each as .crt and .key. Only "
                   "the owner can read the private keys. With --nodes, it "
                   "writes node1, node2 and so on instead of node; these also "
                   "authenticate the nodes to each other. The certificates are "
                   "valid for localhost and each --name, or for this host's "
                   "name if there is no --name. No running node is needed.\n"
                   "Existing files are kept. To renew a certificate, move its "
                   "two files away and run the command again. Store ca.key "
                   "safely; the nodes do not need it.",
        .examples = "avocetctl certs /etc/avocet/tls --name mqtt.example.org\n"
                    "avocetctl certs tls --nodes 3",
    },
    {0},
};
