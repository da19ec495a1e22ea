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

/* Without SA_RESTART, a signal also ends the wait for a confirmation. */
static void handle_interruptions(void (*handler)(int))
{
    static const int signals[] = {SIGHUP, SIGINT, SIGPIPE};
    const struct sigaction action = {.sa_handler = handler};
    for (size_t i = 0; i < COUNT(signals); i++) {
        struct sigaction old;
        if (sigaction(signals[i], NULL, &old) == 0 &&
            old.sa_handler != SIG_IGN) { /* as under nohup */
            (void)sigaction(signals[i], &action, NULL);
        }
    }
}

static volatile sig_atomic_t interrupted;

static void on_interruption(int number)
{
    interrupted = 1;
}

/* `order` makes avocetd write the new data. finish_replacing() must follow, and
 * does so even after Ctrl-C or a lost ssh connection. */
static int begin_replacing(const char *const *order)
{
    handle_interruptions(on_interruption);
    struct buf report = {0};
    bool prepared =
        node_run_daemon((const char *[]){"--test-config", NULL}, NULL) &&
        !interrupted && node_run_daemon(order, &report);
    if (report.len > 0) {
        (void)fwrite(report.data, 1, report.len, stdout);
    }
    buf_close(&report);
    return prepared ? DONE : control_error(UNCHANGED);
}

static int confirm(const struct control *c, const struct local_node *node,
                   const char *source)
{
    if (interrupted) {
        return control_error("interrupted; " UNCHANGED);
    }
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
    return rc;
}

/* Restarts the node with the new data if `rc` is DONE and the operator agrees.
 * Otherwise deletes the new data, which can fill most of the disk. */
static int finish_replacing(const struct control *c,
                            const struct local_node *node, const char *source,
                            int rc)
{
    rc = rc != DONE ? rc : confirm(c, node, source);
    /* A signal must not leave the node stopped. Children inherit this. */
    void (*on_hangup)(int) = signal(SIGHUP, SIG_IGN);
    void (*on_interrupt)(int) = signal(SIGINT, SIG_IGN);
    rc = rc != DONE ? rc : exchange(node);
    if (rc != DONE) {
        (void)node_run_daemon((const char *[]){"--prepare=cancel", NULL}, NULL);
    }
    (void)signal(SIGHUP, on_hangup);
    (void)signal(SIGINT, on_interrupt);
    handle_interruptions(SIG_DFL);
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

/* The cluster port needs no credentials, and is open without a quorum too. */
static int check_peers_stopped(const struct local_node *node)
{
    struct buf running = {0};
    for (size_t i = 0; i < json_array_size(node->peers); i++) {
        const json_t *peer = json_array_get(node->peers, i);
        const char *host = json_string_value(json_object_get(peer, "host"));
        int fd = survey_connect(
            host, json_string_value(json_object_get(peer, "port")));
        if (fd >= 0) {
            (void)close(fd);
            buf_printf(&running, "%s%s", running.len > 0 ? ", " : "", host);
        }
    }
    int rc = DONE;
    if (running.len > 0) {
        rc = control_error(
            "the old cluster is still running on %.*s; " UNCHANGED ". Run "
            "'sudo systemctl stop avocet' there, and repeat this command. Or "
            "add --force to replace this node's data anyway: until they reach "
            "it, those nodes can still fire time-outs, and acknowledge "
            "messages that are then LOST",
            (int)running.len, (const char *)running.data);
    }
    buf_close(&running);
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
    if (complete && json_is_true(json_object_get(cluster, "frozen"))) {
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
    if (rc == DONE) {
        /* The backup is checked before the operator has to stop any node. */
        rc = begin_replacing(prepare);
        rc = rc != DONE || c->force ? rc : check_peers_stopped(node);
        rc = finish_replacing(c, node, "the backup", rc);
    }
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

/* The source's cluster waits for this node's restore to be undone. */
static bool is_halted_by(const struct local_node *node, const json_t *source)
{
    return json_integer_value(json_object_get(source, "successor")) == node->id;
}

static int check_source(const struct local_node *node, const char *host,
                        const json_t *source)
{
    if (json_integer_value(json_object_get(source, "self_id")) == node->id) {
        return control_error("%s is node %u, like this host; run this command "
                             "on the other hosts",
                             host, node->id);
    }
    if (json_integer_value(json_object_get(source, "successor")) != 0 &&
        !is_halted_by(node, source)) {
        return control_error("%s has the data from before a restore; name the "
                             "host that was restored",
                             host);
    }
    if (!has_quorum(source) && !is_halted_by(node, source)) {
        return control_error("%s has no quorum, so it cannot send its data; "
                             "name the host that was restored or recovered, "
                             "and start the nodes that have joined it",
                             host);
    }
    int level = (int)json_integer_value(json_object_get(source, "level"));
    if (level > node->level) {
        return control_error("%s has feature level %d, but this node offers "
                             "only %d; remove cluster_feature_level here, or "
                             "upgrade this node. Nothing was changed",
                             host, level, node->level);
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

/* A voter that loses its data cannot vote until it has a copy again. */
static int check_quorum_remains(const struct local_node *node, const char *host,
                                const json_t *source)
{
    unsigned voters = 0;
    unsigned remaining = 0;
    const char *usable = is_halted_by(node, source) ? "linked" : "live";
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        const json_t *member = survey_member(source, id);
        if (json_is_true(json_object_get(member, "voter"))) {
            voters++;
            remaining +=
                id != node->id && json_is_true(json_object_get(member, usable));
        }
    }
    const json_t *self = survey_member(source, node->id);
    if (json_is_true(json_object_get(self, "voter")) &&
        remaining <= voters / 2) {
        return control_error(
            "this node is already a voter in the cluster of "
            "%s, which has no quorum without its data; " UNCHANGED ". Start %s",
            host,
            is_halted_by(node, source) ? "its other nodes"
                                       : "this node if it is stopped");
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
    int rc = check_quorum_remains(node, host, source);
    rc = rc != DONE ? rc : check_space(node, source);
    if (rc == DONE) {
        rc = begin_replacing((const char *[]){order, NULL});
        rc = finish_replacing(c, node, host, rc);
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
