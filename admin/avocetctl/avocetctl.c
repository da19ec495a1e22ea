/* avocetctl: looks at a running node or cluster and changes it, through the
 * administration API. */
#include "admin/avocetctl/backup.h"
#include "admin/avocetctl/bench.h"
#include "admin/avocetctl/call.h"
#include "admin/avocetctl/certs.h"
#include "admin/avocetctl/delayed.h"
#include "admin/avocetctl/groups.h"
#include "admin/avocetctl/logins.h"
#include "admin/avocetctl/offline.h"
#include "admin/avocetctl/operate.h"
#include "admin/avocetctl/passwd.h"
#include "admin/avocetctl/people.h"
#include "admin/avocetctl/simple.h"
#include "admin/avocetctl/top.h"
#include "admin/json/reply.h"
#include "admin/json/text.h"
#include "base/mem.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define URL_DEFAULT  "http://127.0.0.1:18083"
#define PASSWORD_MAX 256

static void usage(FILE *out)
{
    fputs(
        "usage: avocetctl [options] command\n"
        "\n"
        "  status                         does this node serve clients\n"
        "  nodes                          all nodes\n"
        "  top                            rates, nodes, alarms, clients that "
        "are behind\n"
        "  alarms [activated=false]       what is wrong, or was\n"
        "  metrics [NODE]                 counters since the start\n"
        "  audit                          who changed what\n"
        "  cluster status                 leader, term, members\n"
        "  cluster join ID HOST:PORT      add a node that runs and waits\n"
        "  cluster leave ID               remove a node\n"
        "  cluster transfer [ID]          hand leadership over\n"
        "  cluster recover                the majority is lost for good: the\n"
        "                                 stopped node here goes on alone\n"
        "  evacuation start NODE [rate=N] [redirect_to=HOST:PORT]\n"
        "                                 empty a node, N clients a second, "
        "and\n"
        "                                 wait until nobody is left\n"
        "  evacuation status\n"
        "  evacuation stop NODE           it takes clients again\n"
        "  config get [NAME]              options in force, and who says so\n"
        "  config set NAME=VALUE…         for all nodes, at once\n"
        "  config reset NAME              the nodes' files count again\n"
        "  listeners list                 where this node listens\n"
        "  listeners add TYPE:NAME ADDRESS:PORT\n"
        "                                 TYPE is tcp, ssl, ws or wss\n"
        "  listeners remove|start|stop TYPE:NAME\n"
        "  clients list [FILTER=VALUE…]   e.g. conn_state=connected\n"
        "  clients show|kick|queue CLIENTID\n"
        "  clients end CLIENTID           its session, with what waits there\n"
        "  clients subscribe|unsubscribe CLIENTID FILTER\n"
        "  slow                           clients that are behind\n"
        "  ban list [FILTER=VALUE…]       who may not connect\n"
        "  ban add KIND=WHO [until=WHEN] [reason=TEXT]\n"
        "                                 e.g. clientid=x until=+1h; KIND is\n"
        "                                 clientid, username, peerhost,\n"
        "                                 clientid_re, username_re, "
        "peerhost_net\n"
        "  ban remove KIND=WHO\n"
        "  subscriptions list [FILTER=VALUE…]\n"
        "  topics list                    what is subscribed to, and where\n"
        "  groups list                    shared groups\n"
        "  groups show|drain|unset SUBSCRIPTION\n"
        "  groups set SUBSCRIPTION WORD=VALUE…   e.g. strategy=sticky\n"
        "  delayed list                   messages that wait, the next first\n"
        "  delayed show|cancel MSGID\n"
        "  delayed cancel --topic FILTER  all that fit\n"
        "  delayed move MSGID WHEN        2026-12-24T18:00:00Z, UNIX seconds,\n"
        "                                 or from now: +90s, +15m, +2h, +3d\n"
        "  retained list [FILTER]         topic filter, default all\n"
        "  retained show TOPIC\n"
        "  retained delete FILTER         all that fit\n"
        "  backup FILE                    what the cluster keeps, secrets "
        "too\n"
        "  restore FILE                   the stopped node here begins a new\n"
        "                                 cluster with it; -: standard input\n"
        "  publish TOPIC PAYLOAD          PAYLOAD -: standard input\n"
        "  bench [HOST:PORT [HOST:PORT]] [username=NAME]\n"
        "                                 does it carry messages, and how "
        "quickly;\n"
        "                                 the password is "
        "AVOCET_MQTT_PASSWORD\n"
        "  traces list\n"
        "  traces start NAME clientid=ID  or topic=FILTER, "
        "ip_address=ADDRESS:\n"
        "                                 what such clients send and are sent\n"
        "  traces show|stop|remove NAME\n"
        "  call METHOD PATH [JSON]        any other call of the API, e.g.\n"
        "                                 call GET /topics\n"
        "  users list                     who may use this program's calls\n"
        "  users add NAME [role=ROLE]     administrator, viewer or publisher\n"
        "  users passwd|remove NAME       passwords are asked for, or read "
        "from\n"
        "                                 standard input\n"
        "  keys list                      of programs that use the API\n"
        "  keys add NAME [role=ROLE] [expired_at=TIME]\n"
        "  keys remove NAME\n"
        "  logins list                    MQTT users that the cluster keeps, "
        "for\n"
        "                                 user_database\n"
        "  logins add NAME [superuser=true]\n"
        "  logins passwd|remove NAME\n"
        "  rules list users|clients|all|WHO    WHO: username=X, clientid=X\n"
        "  rules set all|WHO RULE…        what MQTT clients may do, e.g.\n"
        "                                 'allow publish home/${username}/#'\n"
        "  rules remove all|WHO\n"
        "  passwd FILE USER               set a user's password in a file; "
        "the\n"
        "                                 password is asked for, or read from\n"
        "                                 standard input\n"
        "  certs DIRECTORY                an authority, and certificates of a\n"
        "                                 client and a node, or with --nodes "
        "of\n"
        "                                 each node; what is there stays\n"
        "\n"
        "  -u, --url URL          default " URL_DEFAULT " (or AVOCET_URL)\n"
        "      --cafile FILE      who signs the node's certificate, for https\n"
        "                         (or AVOCET_CAFILE); default: the system's\n"
        "      --user NAME        default admin (or AVOCET_USER); or the\n"
        "                         name of an API key\n"
        "      --password-file F  else AVOCET_ADMIN_PASSWORD\n"
        "      --json             the answer as it is\n"
        "      --page N, --limit N, for lists; default 1 and 100\n"
        "      --topic FILTER, --client CLIENTID, --from WHEN, --to WHEN,\n"
        "                         for delayed list and cancel\n"
        "      --qos N, --retain, --base64, for publish; --qos for subscribe\n"
        "      --once             for top: not again and again; for "
        "evacuation\n"
        "                         start and cluster leave: do not wait\n"
        "  -c, --create           for passwd: a new file\n"
        "  -D, --delete           for passwd: take the user out\n"
        "      --scram            for passwd: keys for SCRAM-SHA-256\n"
        "      --name HOST        for certs: a name or address of the nodes;\n"
        "                         may be repeated\n"
        "      --nodes N          for certs: how many nodes the cluster has\n"
        "      --config FILE      for cluster recover and restore: the "
        "node's;\n"
        "                         default " OFFLINE_CONFIG_DEFAULT "\n"
        "      --yes              for cluster recover: do not ask before\n"
        "  -h, --help\n"
        "      --version\n"
        "\n"
        "Exit status: 0 done, 1 refused or failed, 2 wrong usage, 3 the node\n"
        "cannot be reached (cluster recover, restore: its configuration has\n"
        "errors).\n",
        out);
}

/* ---- commands */

static int do_status(const struct control *c)
{
    struct api_reply r;
    char error[API_ERROR_SIZE] = {0};
    if (api_call(&c->api, "GET", "/status?format=json", NULL, &r, error) != 0) {
        fprintf(stderr, "avocetctl: %s\n", error);
        return UNREACHABLE;
    }
    if (c->json) {
        control_print_json(r.body);
    } else {
        table_print_object(stdout, r.body);
    }
    int rc = r.status == 200 ? DONE : FAILED;
    api_reply_close(&r);
    return rc;
}

static int do_nodes(const struct control *c)
{
    static const struct column columns[] = {
        {"NODE", "node"},          {"ID", "node_id"},
        {"STATUS", "node_status"}, {"VERSION", "version"},
        {"UPTIME(ms)", "uptime"},  {"CONNECTIONS", "connections"},
        {"MEMORY", "memory_used"}, {"LOAD1", "load1"}};
    return control_get_rows(c, "/nodes", columns, COUNT(columns));
}

static int do_cluster_status(const struct control *c)
{
    static const struct column columns[] = {
        {"ID", "id"},       {"NODE", "node"}, {"ADDRESS", "address"},
        {"VOTER", "voter"}, {"LIVE", "live"}, {"LINKED", "linked"}};
    struct api_reply r;
    int rc = control_call(c, "GET", "/cluster", NULL, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        const json_t *o = r.body;
        const char *leader =
            json_string_value(json_object_get(o, "leader_node"));
        printf(
            "cluster %s, leader %s, term %lld, applied %lld\n",
            json_string_value(json_object_get(o, "name")),
            leader != NULL ? leader : "none",
            (long long)json_integer_value(json_object_get(o, "term")),
            (long long)json_integer_value(json_object_get(o, "applied_index")));
        table_print(stdout, json_object_get(o, "members"), columns,
                    COUNT(columns));
    }
    api_reply_close(&r);
    return rc;
}

/* False when the word is no node's id. */
static bool parse_id(const char *word, json_int_t *out)
{
    uint64_t id;
    if (!text_number(bytes_str(word), &id) || id == 0 || id > 63) {
        return false;
    }
    *out = (json_int_t)id;
    return true;
}

static int do_cluster_join(const struct control *c)
{
    json_int_t id;
    if (c->count != 2 || !parse_id(c->words[0], &id)) {
        return control_usage("cluster join needs ID (1 to 63) and HOST:PORT");
    }
    int rc = control_change(
        c, "POST", "/cluster/members",
        json_pack("{s:I,s:s}", "id", id, "address", c->words[1]));
    return rc == DONE ? join_follow(c, id) : rc;
}

static int do_cluster_leave(const struct control *c)
{
    json_int_t id;
    if (c->count != 1 || !parse_id(c->words[0], &id)) {
        return control_usage("cluster leave needs ID (1 to 63)");
    }
    char *path = control_path("/cluster/members/", c->words[0], "");
    int rc = control_change(c, "DELETE", path, NULL);
    mem_free(path);
    return rc == DONE ? leave_follow(c, id) : rc;
}

static int do_cluster_transfer(const struct control *c)
{
    json_int_t id = 0;
    if (c->count > 1 || (c->count == 1 && !parse_id(c->words[0], &id))) {
        return control_usage("cluster transfer takes one ID (1 to 63) or none");
    }
    json_t *body = json_object();
    if (id != 0) {
        json_object_set_new(body, "id", json_integer(id));
    }
    return control_change(c, "POST", "/cluster/transfer", body);
}

static int do_clients_list(const struct control *c)
{
    static const struct column columns[] = {{"CLIENTID", "clientid"},
                                            {"USERNAME", "username"},
                                            {"NODE", "node"},
                                            {"CONNECTED", "connected"},
                                            {"ADDRESS", "ip_address"},
                                            {"VER", "proto_ver"},
                                            {"SUBS", "subscriptions_cnt"},
                                            {"QUEUED", "mqueue_len"},
                                            {"SINCE", "connected_at"}};
    return control_list(c, "/clients", columns, COUNT(columns));
}

static int with_client(const struct control *c, const char *method,
                       const char *part)
{
    if (c->count != 1) {
        return control_usage("one CLIENTID is needed");
    }
    char *path = control_path("/clients/", c->words[0], part);
    int rc = strcmp(method, "GET") == 0 ? control_get_object(c, path)
                                        : control_change(c, method, path, NULL);
    mem_free(path);
    return rc;
}

static int do_clients_show(const struct control *c)
{
    return with_client(c, "GET", "");
}

static int do_clients_kick(const struct control *c)
{
    return with_client(c, "DELETE", "");
}

static int do_clients_end(const struct control *c)
{
    return with_client(c, "DELETE", "/session");
}

static int do_subscriptions_list(const struct control *c)
{
    static const struct column columns[] = {
        {"TOPIC", "topic"}, {"CLIENTID", "clientid"},
        {"NODE", "node"},   {"QOS", "qos"},
        {"NL", "nl"},       {"RAP", "rap"},
        {"RH", "rh"},       {"DURABLE", "durable"}};
    return control_list(c, "/subscriptions", columns, COUNT(columns));
}

static int do_retained_list(const struct control *c)
{
    static const struct column columns[] = {{"TOPIC", "topic"},
                                            {"QOS", "qos"},
                                            {"SET", "publish_at"},
                                            {"FROM", "from_clientid"}};
    struct control all = *c;
    char *filter = NULL;
    if (c->count > 1) {
        return control_usage("retained list takes one topic filter or none");
    }
    if (c->count == 1) {
        filter = mem_printf("topic=%s", c->words[0]);
        all.words = &filter;
    }
    int rc =
        control_list(&all, "/mqtt/retainer/messages", columns, COUNT(columns));
    mem_free(filter);
    return rc;
}

static void read_input(struct buf *out)
{
    size_t n;
    do {
        n = fread(buf_reserve(out, 65536), 1, 65536, stdin);
        out->len += n;
    } while (n > 0);
}

static int publish(const struct control *c, json_t *message)
{
    struct api_reply r;
    int rc = control_call(c, "POST", "/publish", message, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE && r.status == 202) {
        puts("published: nobody subscribes to it");
    } else if (rc == DONE) {
        printf("published: %s\n",
               json_string_value(json_object_get(r.body, "id")));
    }
    api_reply_close(&r);
    return rc;
}

static int do_publish(const struct control *c)
{
    struct buf payload = {0};
    uint64_t qos = 0;
    if (c->count != 2) {
        return control_usage("publish needs TOPIC and PAYLOAD");
    }
    if (c->qos != NULL && (!text_number(bytes_str(c->qos), &qos) || qos > 2)) {
        return control_usage("--qos is 0, 1 or 2");
    }
    if (strcmp(c->words[1], "-") == 0) {
        read_input(&payload);
    } else {
        buf_add_str(&payload, c->words[1]);
    }
    /* It may hold any bytes: they travel as Base64. */
    json_t *message = json_object();
    json_object_set_new(message, "topic", json_bytes(bytes_str(c->words[0])));
    json_object_set_new(message, "payload",
                        c->base64 ? json_bytes(buf_bytes(&payload))
                                  : json_base64(buf_bytes(&payload)));
    json_object_set_new(message, "payload_encoding", json_string("base64"));
    json_object_set_new(message, "qos", json_uint(qos));
    json_object_set_new(message, "retain", json_boolean(c->retain));
    buf_close(&payload);
    return publish(c, message);
}

/* The answer as it is. */
static int do_call(const struct control *c)
{
    json_t *body = NULL;
    if (c->count == 3) {
        body = json_loads(c->words[2], JSON_DECODE_ANY, NULL);
    }
    if (c->count < 2 || c->count > 3 || c->words[1][0] != '/' ||
        (c->count == 3 && body == NULL)) {
        return control_usage("call needs METHOD, PATH (below /api/v5) and may "
                             "have a body in JSON");
    }
    struct api_reply r;
    int rc = control_call(c, c->words[0], c->words[1], body, &r);
    if (rc == DONE && r.body != NULL) {
        control_print_json(r.body);
    }
    api_reply_close(&r);
    return rc;
}

static int do_passwd(const struct control *c)
{
    if (c->count != 2 || (c->create && c->remove)) {
        return control_usage("passwd needs FILE and USER, and one of --create "
                             "and --delete at most");
    }
    struct passwd_edit edit = {.create = c->create,
                               .remove = c->remove,
                               .scram = c->scram,
                               .file = c->words[0],
                               .user = c->words[1]};
    return passwd_edit(&edit);
}

static int do_certs(const struct control *c)
{
    if (c->count != 1) {
        return control_usage("certs needs one DIRECTORY");
    }
    uint64_t nodes = 0;
    if (c->nodes != NULL && (!text_number(bytes_str(c->nodes), &nodes) ||
                             nodes == 0 || nodes > CERTS_NODES_MAX)) {
        return control_usage("--nodes is a number from 1 to 63");
    }
    struct certs certs = {.dir = c->words[0],
                          .names = c->names,
                          .count = c->name_count,
                          .nodes = (unsigned)nodes};
    return certs_make(&certs);
}

static const struct {
    const char *noun, *verb; /* verb NULL: none */
    int (*run)(const struct control *c);
} commands[] = {
    {"status", NULL, do_status},
    {"nodes", NULL, do_nodes},
    {"top", NULL, top_show},
    {"alarms", NULL, alarms_list},
    {"metrics", NULL, metrics_show},
    {"audit", NULL, audit_list},
    {"cluster", "status", do_cluster_status},
    {"cluster", "join", do_cluster_join},
    {"cluster", "leave", do_cluster_leave},
    {"cluster", "transfer", do_cluster_transfer},
    {"cluster", "recover", offline_exec_recover},
    {"evacuation", "start", evacuation_start},
    {"evacuation", "status", evacuation_status},
    {"evacuation", "stop", evacuation_stop},
    {"config", "get", config_get},
    {"config", "set", config_set},
    {"config", "reset", config_reset},
    {"listeners", "list", listeners_list},
    {"listeners", "add", listeners_add},
    {"listeners", "remove", listeners_remove},
    {"listeners", "start", listeners_start},
    {"listeners", "stop", listeners_stop},
    {"clients", "list", do_clients_list},
    {"clients", "show", do_clients_show},
    {"clients", "kick", do_clients_kick},
    {"clients", "end", do_clients_end},
    {"clients", "queue", clients_queue},
    {"clients", "subscribe", clients_subscribe},
    {"clients", "unsubscribe", clients_unsubscribe},
    {"slow", NULL, slow_list},
    {"ban", "list", ban_list},
    {"ban", "add", ban_add},
    {"ban", "remove", ban_remove},
    {"subscriptions", "list", do_subscriptions_list},
    {"topics", "list", topics_list},
    {"groups", "list", groups_list},
    {"groups", "show", groups_show},
    {"groups", "set", groups_set},
    {"groups", "unset", groups_unset},
    {"groups", "drain", groups_drain},
    {"delayed", "list", delayed_list_messages},
    {"delayed", "show", delayed_show},
    {"delayed", "cancel", delayed_cancel},
    {"delayed", "move", delayed_move},
    {"retained", "list", do_retained_list},
    {"retained", "show", retained_show},
    {"retained", "delete", retained_delete},
    {"publish", NULL, do_publish},
    {"users", "list", users_list},
    {"users", "add", users_add},
    {"users", "passwd", users_passwd},
    {"users", "remove", users_remove},
    {"keys", "list", keys_list},
    {"keys", "add", keys_add},
    {"keys", "remove", keys_remove},
    {"traces", "list", traces_list},
    {"traces", "start", traces_start},
    {"traces", "show", traces_show},
    {"traces", "stop", traces_stop},
    {"traces", "remove", traces_remove},
    {"logins", "list", logins_list},
    {"logins", "add", logins_add},
    {"logins", "passwd", logins_passwd},
    {"logins", "remove", logins_remove},
    {"rules", "list", rules_list},
    {"rules", "set", rules_set},
    {"rules", "remove", rules_remove},
    {"passwd", NULL, do_passwd},
    {"certs", NULL, do_certs},
    {"backup", NULL, backup_make},
    {"restore", NULL, offline_exec_restore},
    {"bench", NULL, bench_run},
    {"call", NULL, do_call},
};

static int run(struct control *c, char **words, int count)
{
    for (size_t i = 0; i < COUNT(commands); i++) {
        bool noun = count > 0 && strcmp(words[0], commands[i].noun) == 0;
        bool verb = commands[i].verb == NULL ||
                    (count > 1 && strcmp(words[1], commands[i].verb) == 0);
        if (noun && verb) {
            int used = commands[i].verb == NULL ? 1 : 2;
            c->words = words + used;
            c->count = count - used;
            return commands[i].run(c);
        }
    }
    return control_usage(count == 0 ? "a command is needed"
                                    : "unknown command");
}

/* ---- options */

static bool read_password(const char *path, char *out)
{
    FILE *f = fopen(path, "re");
    bool read = f != NULL && fgets(out, PASSWORD_MAX, f) != NULL;
    if (f != NULL) {
        (void)fclose(f);
    }
    if (!read) {
        fprintf(stderr, "avocetctl: %s cannot be read\n", path);
        return false;
    }
    out[strcspn(out, "\r\n")] = '\0';
    return true;
}

static const char *from_environment(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : otherwise;
}

enum {
    OPT_USER = 256,
    OPT_FILE,
    OPT_JSON,
    OPT_PAGE,
    OPT_LIMIT,
    OPT_TOPIC,
    OPT_CLIENT,
    OPT_FROM,
    OPT_TO,
    OPT_QOS,
    OPT_RETAIN,
    OPT_BASE64,
    OPT_SCRAM,
    OPT_ONCE,
    OPT_NAME,
    OPT_NODES,
    OPT_CAFILE,
    OPT_CONFIG,
    OPT_YES,
    OPT_VERSION
};

/* Returns -1 to go on, else the exit status. */
static int take_option(struct control *c, int option, char *password)
{
    switch (option) {
    case 'u':
        c->api.url = optarg;
        c->url_given = true;
        return -1;
    case OPT_USER:
        c->api.user = optarg;
        return -1;
    case OPT_FILE:
        c->api.password = password;
        return read_password(optarg, password) ? -1 : USAGE;
    case OPT_JSON:
        c->json = true;
        return -1;
    case OPT_PAGE:
        c->page = optarg;
        return -1;
    case OPT_LIMIT:
        c->limit = optarg;
        return -1;
    case OPT_TOPIC:
        c->topic = optarg;
        return -1;
    case OPT_CLIENT:
        c->client = optarg;
        return -1;
    case OPT_FROM:
        c->from = optarg;
        return -1;
    case OPT_TO:
        c->to = optarg;
        return -1;
    case OPT_QOS:
        c->qos = optarg;
        return -1;
    case OPT_RETAIN:
        c->retain = true;
        return -1;
    case OPT_BASE64:
        c->base64 = true;
        return -1;
    case 'c':
        c->create = true;
        return -1;
    case 'D':
        c->remove = true;
        return -1;
    case OPT_SCRAM:
        c->scram = true;
        return -1;
    case OPT_ONCE:
        c->once = true;
        return -1;
    case OPT_NAME:
        if (c->name_count == CERTS_NAMES_MAX) {
            return control_usage("too many names");
        }
        c->names[c->name_count++] = optarg;
        return -1;
    case OPT_NODES:
        c->nodes = optarg;
        return -1;
    case OPT_CAFILE:
        c->api.cafile = optarg;
        return -1;
    case OPT_CONFIG:
        c->config = optarg;
        return -1;
    case OPT_YES:
        c->yes = true;
        return -1;
    case OPT_VERSION:
        puts("avocetctl " AVOCET_VERSION);
        return DONE;
    case 'h':
        usage(stdout);
        return DONE;
    default:
        return USAGE;
    }
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"url", required_argument, NULL, 'u'},
        {"user", required_argument, NULL, OPT_USER},
        {"password-file", required_argument, NULL, OPT_FILE},
        {"json", no_argument, NULL, OPT_JSON},
        {"page", required_argument, NULL, OPT_PAGE},
        {"limit", required_argument, NULL, OPT_LIMIT},
        {"topic", required_argument, NULL, OPT_TOPIC},
        {"client", required_argument, NULL, OPT_CLIENT},
        {"from", required_argument, NULL, OPT_FROM},
        {"to", required_argument, NULL, OPT_TO},
        {"qos", required_argument, NULL, OPT_QOS},
        {"retain", no_argument, NULL, OPT_RETAIN},
        {"base64", no_argument, NULL, OPT_BASE64},
        {"create", no_argument, NULL, 'c'},
        {"delete", no_argument, NULL, 'D'},
        {"scram", no_argument, NULL, OPT_SCRAM},
        {"once", no_argument, NULL, OPT_ONCE},
        {"name", required_argument, NULL, OPT_NAME},
        {"nodes", required_argument, NULL, OPT_NODES},
        {"cafile", required_argument, NULL, OPT_CAFILE},
        {"config", required_argument, NULL, OPT_CONFIG},
        {"yes", no_argument, NULL, OPT_YES},
        {"version", no_argument, NULL, OPT_VERSION},
        {"help", no_argument, NULL, 'h'},
        {NULL, 0, NULL, 0}};
    char password[PASSWORD_MAX] = {0};
    struct control c = {
        .api = {.url = from_environment("AVOCET_URL", URL_DEFAULT),
                .cafile = from_environment("AVOCET_CAFILE", NULL),
                .user = from_environment("AVOCET_USER", "admin"),
                .password = from_environment("AVOCET_ADMIN_PASSWORD", NULL)}};
    int option;
    while ((option = getopt_long(argc, argv, "u:hcD", options, NULL)) != -1) {
        int status = take_option(&c, option, password);
        if (status >= 0) {
            return status;
        }
    }
    int status = run(&c, argv + optind, argc - optind);
    explicit_bzero(password, sizeof password);
    return status;
}
