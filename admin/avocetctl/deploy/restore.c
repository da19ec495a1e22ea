/* avocetctl cluster restore and cluster rejoin. Both prepare the new data while
 * the node runs, and stop it only for the exchange (cluster/offline/replace.h).
 * Neither deletes data. */
#include "admin/avocetctl/deploy/deploy.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/deploy/await.h"
#include "admin/avocetctl/deploy/node.h"
#include "admin/avocetctl/deploy/survey.h"
#include "admin/json/reply.h"
#include "base/mem.h"
#include "base/units.h"
#include "cluster/offline/replace.h"

#include <signal.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define UNCHANGED "nothing was changed"

static bool has_quorum(const json_t *cluster)
{
    return json_is_true(json_object_get(cluster, "lease"));
}

static bool agree_on(const json_t *a, const json_t *b, const char *field)
{
    return json_equal(json_object_get(a, field), json_object_get(b, field));
}

static int confirm(const struct control *c, const struct local_node *node,
                   const char *source)
{
    printf("This restarts node %u with the data of %s. Its present messages, "
           "sessions, users and settings are moved aside within %s, and are no "
           "longer served.\n",
           node->id, source, node->directory);
    if (c->yes) {
        return DONE;
    }
    if (isatty(STDIN_FILENO) != 1) {
        return control_error(UNCHANGED "; add --yes to do all this");
    }
    return deletion_ask();
}

static int exchange(const struct local_node *node)
{
    /* A lost ssh connection must not leave the node stopped. */
    (void)signal(SIGHUP, SIG_IGN);
    bool was_running = node_has_systemd() && node_systemctl("is-active");
    if (node_has_systemd() && !node_systemctl("stop")) {
        return control_error("cannot stop the service avocet");
    }
    char error[256] = "";
    char *kept = NULL;
    int rc = DONE;
    if (replace_commit(node->directory, &kept, error) == 0) {
        rc = node_start("start");
        printf("the previous data is kept in %s; delete it when you no longer "
               "need it\n",
               kept);
    } else {
        if (was_running) {
            (void)node_systemctl("start");
        }
        rc = control_error("%s", error);
    }
    mem_free(kept);
    (void)signal(SIGHUP, SIG_DFL);
    return rc;
}

/* `prepare` makes avocetd write the new data. */
static int replace_data(const struct control *c, const struct local_node *node,
                        const char *const *prepare, const char *source)
{
    struct buf report = {0};
    bool prepared =
        node_run_daemon((const char *[]){"--test-config", NULL}, NULL) &&
        node_run_daemon(prepare, &report);
    if (report.len > 0) {
        (void)fwrite(report.data, 1, report.len, stdout);
    }
    buf_close(&report);
    int rc = prepared ? confirm(c, node, source) : control_error(UNCHANGED);
    rc = rc != DONE ? rc : exchange(node);
    if (rc != DONE) {
        (void)node_run_daemon((const char *[]){"--prepare=cancel", NULL}, NULL);
    }
    return rc;
}

/* ---- the first host */

/* A restore on each host would give as many clusters. */
static int check_only_restore(const struct control *c,
                              const struct local_node *node)
{
    int rc = DONE;
    for (unsigned id = 1; rc == DONE && id <= CERTS_NODES_MAX; id++) {
        const char *host = node->hosts.by_id[id];
        json_t *cluster = host != NULL && id != node->id
                              ? survey_host(host, &c->api, NULL)
                              : NULL;
        if (has_quorum(cluster) && survey_member(cluster, node->id) == NULL) {
            rc = control_error(
                "%s already serves a cluster without this node, as after a "
                "restore. To copy its data, run 'sudo avocetctl cluster rejoin "
                "%s' here. To use another backup, restore it on %s",
                host, host, host);
        }
        json_decref(cluster);
    }
    return rc;
}

/* Names the hosts that are not members of the local node's cluster. */
static void print_next_steps(const struct local_node *node,
                             const json_t *cluster, const char *source)
{
    bool complete = true;
    for (unsigned id = 1; source != NULL && id <= CERTS_NODES_MAX; id++) {
        if (node->hosts.by_id[id] != NULL && id != node->id &&
            survey_member(cluster, id) == NULL) {
            printf("On %s, run: sudo avocetctl cluster rejoin %s\n",
                   node->hosts.by_id[id], source);
            complete = false;
        }
    }
    if (!complete) {
        puts("Until then, those hosts can still serve the old data. Messages "
             "that they accept do not reach this cluster.");
    } else if (json_is_true(json_object_get(cluster, "frozen"))) {
        puts("The cluster is frozen. Reconcile it (operations/backup.md), and "
             "then run: sudo avocetctl cluster unfreeze");
    }
}

static int restore(const struct control *c, const struct local_node *node,
                   uint64_t timeout_ms)
{
    char *order = mem_printf("--restore=%s", c->words[0]);
    const char *prepare[NODE_WORDS_MAX + 1] = {"--prepare", order};
    size_t count = 2;
    if (c->frozen) {
        prepare[count++] = "--frozen";
    }
    if (c->paused) {
        prepare[count] = "--paused";
    }
    int rc = check_only_restore(c, node);
    rc = rc != DONE ? rc : replace_data(c, node, prepare, "the backup");
    mem_free(order);
    if (rc == DONE && node->has_api) {
        rc = await_serving(&c->api, node->id, NULL, timeout_ms);
    }
    /* Another host may have restored at the same time. */
    rc = rc != DONE ? rc : check_only_restore(c, node);
    if (rc == DONE) {
        json_t *own = node->has_api ? survey_host(NULL, &c->api, NULL) : NULL;
        printf("\nNode %u runs with the data of the backup.\n", node->id);
        print_next_steps(node, own, node->hosts.by_id[node->id]);
        json_decref(own);
    }
    return rc;
}

/* ---- the other hosts */

static int check_source(const struct local_node *node, const char *host,
                        const json_t *source)
{
    if (json_integer_value(json_object_get(source, "self_id")) == node->id) {
        return control_error("%s is node %u, like this host; run this command "
                             "on the other hosts",
                             host, node->id);
    }
    if (!has_quorum(source)) {
        return control_error("%s has no quorum, so it cannot send its data; "
                             "name the host that was restored or recovered, "
                             "and start the nodes that have joined it",
                             host);
    }
    if (json_integer_value(json_object_get(source, "origin")) == 0) {
        return control_error("%s runs an older version; upgrade it first",
                             host);
    }
    return DONE;
}

static int check_space(const struct local_node *node, const json_t *source)
{
    uint64_t needed =
        (uint64_t)json_integer_value(json_object_get(source, "state_bytes"));
    char size[UNITS_TEXT_SIZE];
    struct statvfs fs;
    if (statvfs(node->directory, &fs) == 0 &&
        (uint64_t)fs.f_bavail * fs.f_frsize < needed) {
        return control_error("%s needs %s of free space for the copy, beside "
                             "its present data; " UNCHANGED,
                             node->directory, units_format_size(needed, size));
    }
    return DONE;
}

/* A node that is still copying has the origin, but no identity yet. */
static bool belongs_to(const json_t *own, const json_t *source)
{
    return agree_on(own, source, "origin") &&
           (agree_on(own, source, "identity") ||
            json_is_null(json_object_get(own, "identity")));
}

static int start_copy(const struct control *c, const struct local_node *node,
                      const json_t *source)
{
    const char *host = c->words[0];
    json_t *own = survey_host(NULL, &c->api, NULL);
    bool joined = belongs_to(own, source) &&
                  !json_is_true(json_object_get(own, "removed"));
    json_decref(own);
    if (joined) {
        printf("this node already belongs to the cluster of %s; " UNCHANGED
               "\n",
               host);
        return DONE;
    }
    char *order =
        mem_printf("--prepare=%" JSON_INTEGER_FORMAT,
                   json_integer_value(json_object_get(source, "origin")));
    int rc = check_space(node, source);
    if (rc == DONE) {
        rc = replace_data(c, node, (const char *[]){order, NULL}, host);
    }
    mem_free(order);
    return rc;
}

static int rejoin(const struct control *c, const struct local_node *node,
                  uint64_t timeout_ms)
{
    const char *host = c->words[0];
    if (!host_is_valid(host) || hosts_find(&node->hosts, host) == 0) {
        return control_usage("'%s' is not a host in this node's cluster_node "
                             "lines; give its name as it is there, without "
                             "the port",
                             host);
    }
    char error[API_ERROR_SIZE] = "";
    json_t *source = survey_host(host, &c->api, error);
    int rc = source != NULL
                 ? check_source(node, host, source)
                 : control_error("cannot ask %s: %s; " UNCHANGED, host, error);
    rc = rc != DONE ? rc : start_copy(c, node, source);
    rc = rc != DONE ? rc : await_serving(&c->api, node->id, host, timeout_ms);
    json_t *own = rc == DONE ? survey_host(NULL, &c->api, NULL) : NULL;
    if (rc == DONE && !belongs_to(own, source)) {
        rc = control_error("this node serves another cluster than %s; stop "
                           "that cluster's nodes, and repeat this command",
                           host);
    } else if (rc == DONE) {
        printf("\nNode %u serves in the cluster of %s.\n", node->id, host);
        print_next_steps(node, own, host);
    }
    json_decref(own);
    json_decref(source);
    return rc;
}

static int run(const struct control *c,
               int (*command)(const struct control *, const struct local_node *,
                              uint64_t))
{
    struct local_node node = {0};
    uint64_t timeout_ms = 0;
    int rc = node_parse_timeout(c, &timeout_ms);
    rc = rc != DONE ? rc : node_begin_command(c);
    rc = rc != DONE ? rc : node_open(&node);
    if (rc == DONE) {
        struct control local = *c;
        char *password = NULL;
        rc = node_use_own_api(&local.api, &password);
        rc = rc != DONE ? rc : command(&local, &node, timeout_ms);
        mem_free(password);
    }
    node_close(&node);
    return rc;
}

int deploy_restore(const struct control *c)
{
    return run(c, restore);
}

int deploy_rejoin(const struct control *c)
{
    return run(c, rejoin);
}
