#include "admin/avocetctl/cli/options.h"

#include "admin/avocetctl/offline.h"
#include "admin/json/text.h"

#include <getopt.h>
#include <stddef.h>
#include <stdlib.h>

#define AT(member) offsetof(struct control, member)
#define LONG_ONLY  256 /* getopt_long() returns this plus the option's ID */
/* Arguments are returned in order, as code 1. The digits are listed so that a
 * negative number, such as -2h, is an argument too. */
#define LETTERS "-:u:hcD0::1::2::3::4::5::6::7::8::9::"

const struct option_spec option_specs[OPTION_COUNT] = {
    [OPTION_URL] =
        {"url", 'u', "URL", AT(api.url),
         "HTTP API of any node. Default: AVOCET_URL, or " OPTIONS_URL_DEFAULT
         ". After 'cluster install', the default uses HTTPS with this host's "
         "CA and, for root, its password."},
    [OPTION_CAFILE] = {"cafile", 0, "FILE", AT(api.cafile),
                       "CA certificates (PEM) that verify the node. Default: "
                       "AVOCET_CAFILE, or the system trust store."},
    [OPTION_PROXY] = {"proxy", 0, "URL", AT(api.proxy),
                      "Proxy for the HTTP API. Default: AVOCET_PROXY, or none. "
                      "The variables http_proxy and https_proxy are ignored."},
    [OPTION_USER] = {"user", 0, "NAME", AT(api.user),
                     "API user, or the name of an API key. Default: "
                     "AVOCET_USER, or admin."},
    [OPTION_PASSWORD_FILE] =
        {"password-file", 0, "FILE", AT(password_file),
         "Read the password or API secret from the first line of FILE. "
         "Default: the value of AVOCET_ADMIN_PASSWORD."},
    [OPTION_JSON] = {"json", 0, NULL, AT(json),
                     "Print JSON instead of tables. Use this in scripts: "
                     "values are exact and never truncated."},
    [OPTION_HELP] = {"help", 'h', NULL, AT(help), "Show help and exit."},
    [OPTION_VERSION] = {"version", 0, NULL, AT(version),
                        "Show the version and exit."},
    [OPTION_PAGE] = {"page", 0, "N", AT(page), "Page to show. Default: 1."},
    [OPTION_LIMIT] = {"limit", 0, "N", AT(limit),
                      "Rows per page. Default: 100."},
    [OPTION_TOPIC] = {"topic", 0, "FILTER", AT(topic),
                      "Only messages whose topic matches FILTER."},
    [OPTION_CLIENT] = {"client", 0, "CLIENTID", AT(client),
                       "Only messages from this client."},
    [OPTION_USERNAME] = {"username", 0, "NAME", AT(username),
                         "Select the messages of this MQTT user."},
    [OPTION_OWNER] = {"owner", 0, "OWNER", AT(owner),
                      "Select the time-out of key:API_KEY, user:API_USER "
                      "or mqtt:MQTT_USER."},
    [OPTION_NAME] = {"name", 0, "NAME", AT(names),
                     "Only messages of the time-out with this name."},
    [OPTION_REASON] = {"reason", 0, "REASON", AT(reason),
                       "Only dead letters with this reason, such as rejected "
                       "or max_deliveries."},
    [OPTION_ERROR] = {"error", 0, "TEXT", AT(error),
                      "Only dead letters whose error contains this text."},
    [OPTION_FROM] = {"from", 0, "TIME", AT(from),
                     "Only messages that are due at or after TIME."},
    [OPTION_TO] = {"to", 0, "TIME", AT(to),
                   "Only messages that are due at or before TIME."},
    [OPTION_QOS] = {"qos", 0, "N", AT(qos),
                    "QoS: 0, 1 or 2. Default: 1 for a named delayed message "
                    "and with --dedup-id. Otherwise queues, sinks and streams "
                    "get the message at 1, and other subscribers at 0."},
    [OPTION_RETAIN] = {"retain", 0, NULL, AT(retain),
                       "Publish a retained message."},
    [OPTION_BASE64] = {"base64", 0, NULL, AT(base64),
                       "Decode the payload from Base64 before publishing it."},
    [OPTION_DEDUP_ID] = {"dedup-id", 0, "KEY", AT(dedup_id),
                         "Publish nothing if this deduplication key was used "
                         "on the topic within duplicate_window."},
    [OPTION_DELAYED_CANCEL] =
        {"delayed-cancel", 0, "NAME", AT(delayed_cancel),
         "Cancel this time-out and publish, or exit with status 4 if it is no "
         "longer pending. Requires --dedup-id."},
    [OPTION_ONCE] =
        {"once", 0, NULL, AT(once),
         "Return at once, and do not wait for the end of the change."},
    [OPTION_TIMEOUT] = {"timeout", 0, "DURATION", AT(timeout),
                        "Stop waiting and fail after this time, such as 30s or "
                        "2h. The change itself is not cancelled."},
    [OPTION_CREATE] = {"create", 'c', NULL, AT(create),
                       "Create the file. An existing file is replaced."},
    [OPTION_DELETE] = {"delete", 'D', NULL, AT(remove),
                       "Remove the user from the file."},
    [OPTION_SCRAM] = {"scram", 0, NULL, AT(scram),
                      "Store SCRAM-SHA-256 keys instead of an Argon2id hash."},
    [OPTION_NODES] =
        {"nodes", 0, "N", AT(nodes),
         "Create one certificate for each of N cluster nodes (1 to 63)."},
    [OPTION_CONFIG] = {"config", 0, "FILE", AT(config),
                       "Configuration file of the stopped node. "
                       "Default: " OFFLINE_CONFIG_DEFAULT "."},
    [OPTION_YES] = {"yes", 0, NULL, AT(yes), "Do not ask for confirmation."},
    [OPTION_INSPECT] = {"inspect", 0, NULL, AT(inspect),
                        "Only show the last log term and index."},
    [OPTION_PAUSED] = {"paused", 0, NULL, AT(paused),
                       "Pause the sinks of the backup and all bridges, "
                       "instead of freezing the cluster."},
    [OPTION_FROZEN] = {"frozen", 0, NULL, AT(frozen),
                       "Hold time-outs, expiry, retention and deliveries, and "
                       "refuse messages that must be stored, until "
                       "'cluster unfreeze'. This is the default without "
                       "--paused."},
    [OPTION_ALL] = {"all", 0, NULL, AT(all),
                    "Select every dead letter of the queue."},
    [OPTION_WITH_PAYMENTS] = {"with-payments", 0, NULL, AT(with_payments),
                              "With --name, also select the payment that has "
                              "settled that time-out."},
    [OPTION_FORCE] = {"force", 0, NULL, AT(force),
                      "Replace the file if it already exists."},
    [OPTION_DRY_RUN] =
        {"dry-run", 0, NULL, AT(dry_run),
         "Report what the command would do, and change nothing."},
    [OPTION_DISCARD] = {"discard", 0, NULL, AT(discard),
                        "Discard the messages that would otherwise be kept."},
    [OPTION_DISCONNECT] = {"disconnect", 0, NULL, AT(disconnect),
                           "Disconnect the user's clients. Persistent sessions "
                           "are kept."},
    [OPTION_UNDECLARE] =
        {"undeclare", 0, NULL, AT(undeclare),
         "Also remove the declaration of the queue that ends."},
    [OPTION_ALGORITHM] =
        {"algorithm", 0, "NAME", AT(algorithm),
         "Password hash algorithm: plain, md5, sha, sha256, sha512, pbkdf2 or "
         "bcrypt. Default: sha256; bcrypt hashes are detected."},
    [OPTION_SALT_POSITION] = {"salt-position", 0, "WHERE", AT(salt_position),
                              "Where the salt joins the password: prefix, "
                              "suffix or disable. Default: prefix."},
    [OPTION_MAC] =
        {"mac", 0, "NAME", AT(mac),
         "Hash function of PBKDF2 (EMQX's mac_fun), such as sha256."},
    [OPTION_ITERATIONS] = {"iterations", 0, "N", AT(iterations),
                           "Iteration count of PBKDF2."},
    [OPTION_URL_PATHS] = {"url-paths", 0, NULL, AT(url_paths),
                          "Show the path of a sink's URL, which can hold a "
                          "secret."},
    [OPTION_PRUNE] =
        {"prune", 0, NULL, AT(prune),
         "Also remove the definitions that the file's sections do not list."},
    [OPTION_KEEP] =
        {"keep", 0, "N", AT(keep),
         "FILE is a directory: add a backup, and keep the newest N."},
};

static const char *from_environment(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : otherwise;
}

static int check_value(enum option_id id, const char *value)
{
    const char *name = option_specs[id].name;
    uint64_t n = 0;
    bool number = text_number(bytes_str(value), &n);
    if (value[0] == '\0') { /* usually an unset shell variable */
        return control_usage("--%s must not be empty", name);
    }
    if (id == OPTION_QOS && (!number || n > 2 || value[1] != '\0')) {
        return control_usage("--qos must be 0, 1 or 2, not '%s'", value);
    }
    if (strcmp(option_specs[id].value, "N") == 0 && !number) {
        return control_usage("--%s must be a whole number, not '%s'", name,
                             value);
    }
    return DONE;
}

static int store(struct control *c, enum option_id id, const char *value,
                 bool repeated)
{
    const struct option_spec *spec = &option_specs[id];
    void *member = (char *)c + spec->offset;
    if (spec->value == NULL) {
        *(bool *)member = true;
        return DONE;
    }
    if (id == OPTION_NAME) {
        if (c->name_count == CERTS_NAMES_MAX) {
            return control_usage("--name can be given at most %u times",
                                 CERTS_NAMES_MAX);
        }
        member = &c->names[c->name_count++];
    } else if (repeated && (OPTION_BIT(id) & OPTIONS_GLOBAL) == 0) {
        /* A global option may override the one in a shell alias. */
        return control_usage("--%s can be given only once", spec->name);
    }
    *(const char **)member = value;
    return check_value(id, value);
}

/* OPTION_COUNT if getopt_long()'s `code` is not an option. */
static enum option_id id_of(int code)
{
    enum option_id id = 0;
    while (id < OPTION_COUNT && code != LONG_ONLY + (int)id &&
           (code == 0 || code != option_specs[id].letter)) {
        id++;
    }
    return id;
}

static int reject(int code, const char *argument)
{
    enum option_id id = id_of(optopt);
    if (id != OPTION_COUNT) {
        return control_usage("--%s %s", option_specs[id].name,
                             code == ':' ? "requires a value"
                                         : "does not take a value");
    }
    if (optopt != 0) {
        return control_usage("unknown option '-%c'; put '--' before an "
                             "argument that starts with '-'",
                             optopt);
    }
    return control_usage("unknown option '%.*s'", (int)strcspn(argument, "="),
                         argument);
}

int options_parse(struct control *c, int argc, char **argv, uint64_t *given)
{
    struct option options[OPTION_COUNT + 1] = {0};
    for (int i = 0; i < OPTION_COUNT; i++) {
        options[i] = (struct option){.name = option_specs[i].name,
                                     .has_arg = option_specs[i].value != NULL
                                                    ? required_argument
                                                    : no_argument,
                                     .val = LONG_ONLY + i};
    }
    *c = (struct control){
        .api = {.url = from_environment("AVOCET_URL", OPTIONS_URL_DEFAULT),
                .cafile = from_environment("AVOCET_CAFILE", NULL),
                .proxy = from_environment("AVOCET_PROXY", NULL),
                .user = from_environment("AVOCET_USER", "admin"),
                .password = from_environment("AVOCET_ADMIN_PASSWORD", NULL)}};
    *given = 0;
    c->words = argv + 1;
    int code;
    while ((code = getopt_long(argc, argv, LETTERS, options, NULL)) != -1) {
        if (code == 1 || (code >= '0' && code <= '9')) {
            if (code != 1 && argv[optind - 1][1] != code) {
                return control_usage("unknown option '-%c'", code);
            }
            c->words[c->count++] = argv[optind - 1];
            continue;
        }
        enum option_id id = id_of(code);
        if (id == OPTION_COUNT) {
            return reject(code, argv[optind - 1]);
        }
        if (store(c, id, optarg, (*given & OPTION_BIT(id)) != 0) != DONE) {
            return USAGE;
        }
        *given |= OPTION_BIT(id);
    }
    c->url_given = (*given & OPTION(URL)) != 0;
    while (optind < argc) {
        c->words[c->count++] = argv[optind++];
    }
    c->words[c->count] = NULL;
    return DONE;
}
