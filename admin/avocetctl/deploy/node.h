/* The node on this host: its service, its daemon and its configuration.
 * Functions that return an exit code have printed their error. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_NODE_H
#define ADMIN_AVOCETCTL_DEPLOY_NODE_H

#include "admin/avocetctl/call.h"
#include "admin/avocetctl/deploy/bundle.h"

#define NODE_WORDS_MAX 4U

struct local_node {
    json_t *description; /* owns the strings */
    const char *directory;
    unsigned id;
    bool has_api;
    struct hosts hosts; /* of its cluster_node lines; may be empty */
    json_t *peers;      /* the "host" and "port" of each other node in them */
    int level;          /* the highest feature level that it offers */
};

/* Checks that root runs the command, without --url, and that no other such
 * command runs. Holds that lock until the process and its children end. */
int node_begin_command(const struct control *c);
/* The value of --timeout, or 0. */
int node_parse_timeout(const struct control *c, uint64_t *timeout_ms);
/* "-" is standard input. Release *owner, which has the strings, in any case. */
int node_read_bundle(const char *path, struct bundle *bundle, json_t **owner);

/* Reads the configuration. Close the node in any case. */
int node_open(struct local_node *node);
void node_close(struct local_node *node);

/* On a host with a bundle, makes `api` that of the local node, whatever the
 * environment says. The caller frees *password afterwards. */
int node_use_own_api(struct api *api, char **password);

/* Runs avocetd with the node's configuration, and up to NODE_WORDS_MAX `words`
 * that end with NULL. See system_run(). */
bool node_run_daemon(const char *const *words, struct buf *output);
bool node_has_systemd(void);
bool node_systemctl(const char *verb);
/* Enables the service and applies `verb`, such as "restart". Shows the log if
 * that fails. Without systemd, prints what the operator has to do instead. */
int node_start(const char *verb);

#endif
