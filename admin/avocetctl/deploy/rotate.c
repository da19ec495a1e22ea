/* avocetctl cluster export and cluster trust, which move a running cluster to a
 * new CA. Neither needs the old CA's key, and neither touches the data. */
#include "admin/avocetctl/deploy/deploy.h"

#include "admin/avocetctl/deploy/layout.h"
#include "admin/avocetctl/deploy/node.h"
#include "admin/avocetctl/deploy/system.h"
#include "admin/avocetctl/deploy/trust.h"
#include "base/mem.h"

#include <unistd.h>

static int open_installed(const struct control *c, struct local_node *node)
{
    int rc = node_begin_command(c);
    rc = rc != DONE ? rc : node_open(node);
    if (rc == DONE && (node->hosts.by_id[node->id] == NULL ||
                       access(LAYOUT_PUBLIC_CA, F_OK) != 0)) {
        rc = control_error("this host was not set up with 'avocetctl cluster "
                           "install'; run this command on the cluster's "
                           "present nodes");
    }
    return rc;
}

/* ---- export */

/* The names that were given with --name. */
static json_t *extra_names(const char *certificate, const struct hosts *hosts)
{
    static const struct hosts loopback = {
        {NULL, "localhost", "127.0.0.1", "::1"}};
    json_t *names = trust_certificate_names(certificate);
    for (size_t i = json_array_size(names); i-- > 0;) {
        const char *name = json_string_value(json_array_get(names, i));
        if (hosts_find(hosts, name) != 0 || hosts_find(&loopback, name) != 0) {
            (void)json_array_remove(names, i);
        }
    }
    return names;
}

static int print_plan(const struct local_node *node)
{
    char *admin = NULL;
    char *mqtt = NULL;
    char *certificate = NULL;
    int rc = system_read_password(LAYOUT_ADMIN_PASSWORD, &admin);
    /* The operator may have deleted it together with its user. */
    if (rc == DONE && access(LAYOUT_MQTT_PASSWORD, F_OK) == 0) {
        rc = system_read_password(LAYOUT_MQTT_PASSWORD, &mqtt);
    }
    rc = rc != DONE ? rc : system_read(LAYOUT_CERTIFICATE, &certificate);
    if (rc == DONE && certificate == NULL) {
        rc = control_error(LAYOUT_CERTIFICATE " is missing; use another host");
    }
    if (rc == DONE) {
        json_t *plan = json_pack(
            "{s:o,s:o,s:{s:s,s:s*}}", "nodes", hosts_encode(&node->hosts),
            "names", extra_names(certificate, &node->hosts), "exported",
            "admin-password", admin, "mqtt-password", mqtt);
        rc = plan != NULL ? DONE : control_error("the passwords must be UTF-8");
        control_print_json(plan);
        json_decref(plan);
    }
    mem_free(certificate);
    mem_free(mqtt);
    mem_free(admin);
    return rc;
}

int deploy_export(const struct control *c)
{
    if (isatty(STDOUT_FILENO) == 1) {
        return control_usage("the output contains passwords; redirect it to "
                             "cluster.json");
    }
    struct local_node node = {0};
    int rc = open_installed(c, &node);
    rc = rc != DONE ? rc : print_plan(&node);
    node_close(&node);
    return rc;
}

/* ---- trust */

static bool holds_password(const char *text, const char *password)
{
    return text != NULL &&
           bytes_equal_str(bytes_of(text, strcspn(text, "\r\n")), password);
}

/* Another cluster's CA would let that cluster's nodes in, and a new directory
 * would give later nodes other ids and passwords. */
static int check_bundle(const struct local_node *node,
                        const struct layout *layout,
                        const struct bundle *bundle)
{
    const char *own = node->hosts.by_id[node->id];
    if (!holds_password(layout->before[LAYOUT_FILE_ADMIN_PASSWORD],
                        bundle->admin_password) &&
        !holds_password(layout->before[LAYOUT_FILE_MQTT_PASSWORD],
                        bundle->mqtt_password)) {
        return control_error("this bundle has the passwords of another "
                             "cluster. " DEPLOY_ROTATION_ADVICE);
    }
    if (hosts_find(&bundle->hosts, own) != node->id || bundle->id != node->id) {
        return control_error("this bundle is for node %u at %s, but this host "
                             "is node %u at %s",
                             bundle->id, bundle->hosts.by_id[bundle->id],
                             node->id, own);
    }
    return DONE;
}

static int set_authorities(struct layout *layout, const char *authorities)
{
    layout_change_only_ca(layout, authorities);
    if (layout_apply(layout) != DONE) {
        return FAILED;
    }
    if (!node_has_systemd()) {
        puts("systemd is not running; reload the node with SIGHUP");
    } else if (node_systemctl("is-active") && !node_systemctl("reload")) {
        return control_error("the node does not reload; 'journalctl -u avocet' "
                             "shows why");
    }
    return DONE;
}

static int add_authority(struct layout *layout, const struct bundle *bundle)
{
    const char *present = layout->before[LAYOUT_FILE_CA];
    char *both = layout->trusts_ca || present == NULL
                     ? mem_strdup(layout->after[LAYOUT_FILE_CA])
                     : mem_printf("%s\n%s", present, bundle->ca);
    int rc = set_authorities(layout, both);
    mem_free(both);
    if (rc == DONE) {
        puts("\nThis node trusts the new CA. Repeat this on the other hosts, "
             "and give all clients " LAYOUT_PUBLIC_CA ", which has both CAs.\n"
             "Then run on each host: sudo avocetctl cluster install "
             "HOST.bundle");
    }
    return rc;
}

static int remove_others(const struct local_node *node, struct layout *layout,
                         const struct bundle *bundle)
{
    if (layout_changes(layout, LAYOUT_FILE_CERTIFICATE)) {
        return control_error("this node does not have the bundle's "
                             "certificate yet; run 'sudo avocetctl cluster "
                             "install' with the bundle first");
    }
    if (trust_check_peers(bundle, &node->hosts, bundle->ca, true) != DONE) {
        return control_error("nothing was changed");
    }
    int rc = set_authorities(layout, bundle->ca);
    if (rc == DONE) {
        puts("\nThis node trusts only the new CA.");
    }
    return rc;
}

int deploy_trust(const struct control *c)
{
    struct local_node node = {0};
    struct layout layout = {0};
    struct bundle bundle = {0};
    json_t *owner = NULL;
    int rc = node_read_bundle(c->words[0], &bundle, &owner);
    rc = rc != DONE ? rc : open_installed(c, &node);
    rc = rc != DONE ? rc : layout_init(&layout, &bundle);
    rc = rc != DONE ? rc : check_bundle(&node, &layout, &bundle);
    if (rc == DONE) {
        rc = c->prune ? remove_others(&node, &layout, &bundle)
                      : add_authority(&layout, &bundle);
    }
    layout_close(&layout);
    node_close(&node);
    json_decref(owner);
    return rc;
}
