/* avocetctl cluster install. It never deletes data, and a refusal leaves the
 * host as it was. */
#include "admin/avocetctl/deploy/deploy.h"

#include "admin/avocetctl/deploy/archive.h"
#include "admin/avocetctl/deploy/await.h"
#include "admin/avocetctl/deploy/layout.h"
#include "admin/avocetctl/deploy/node.h"
#include "admin/avocetctl/deploy/survey.h"
#include "admin/avocetctl/deploy/system.h"
#include "admin/avocetctl/deploy/trust.h"
#include "admin/json/reply.h"
#include "base/mem.h"
#include "storage/dir.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

/* Verifies the other nodes before the bundle's files are installed. */
#define PENDING_CA LAYOUT_DIR "/tls/pending-ca.crt"

#define FORCE_EFFECT                                                           \
    "To give up this host's data instead, add --force. It replaces the "       \
    "certificates, passwords and cluster.conf, moves all messages, sessions, " \
    "users and settings of another cluster or node aside, and restarts the "   \
    "node EMPTY"

struct install {
    struct bundle bundle;
    struct layout layout;
    bool force;
    bool cluster_exists; /* another host is already a member */
};

static struct api api_of(const struct install *in, const char *cafile)
{
    return (struct api){.url = LAYOUT_URL,
                        .cafile = cafile,
                        .user = "admin",
                        .password = in->bundle.admin_password};
}

/* ---- checks before a host becomes a node */

/* Behind NAT, none of the addresses is local. */
static int check_host(const struct bundle *bundle)
{
    const char *own = bundle->hosts.by_id[bundle->id];
    if (survey_is_local(own)) {
        return DONE;
    }
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        const char *host = bundle->hosts.by_id[id];
        if (host != NULL && survey_is_local(host)) {
            return control_error("this bundle is for %s, but this host is %s; "
                                 "install %s.bundle here",
                                 own, host, host);
        }
    }
    (void)control_error("warning: %s is not an address of this host; the other "
                        "nodes must be able to reach it there",
                        own);
    return DONE;
}

/* Two nodes with one id would disturb each other. */
static int check_id_is_free(struct install *in)
{
    const struct bundle *bundle = &in->bundle;
    const struct api api = api_of(in, PENDING_CA);
    if (system_write(PENDING_CA, bundle->ca, 0644, SYSTEM_OWN_GROUP) != DONE) {
        return FAILED;
    }
    json_t *cluster = survey_cluster(bundle, &api);
    (void)unlink(PENDING_CA);
    in->cluster_exists = cluster != NULL;
    const json_t *member = survey_member(cluster, bundle->id);
    int rc = DONE;
    if (json_is_true(json_object_get(member, "live")) &&
        json_is_true(json_object_get(member, "linked"))) {
        struct bytes address = json_get_bytes(member, "address");
        rc = control_error("node %u is still running at %.*s; stop it there "
                           "with 'systemctl disable --now avocet' first",
                           bundle->id, (int)address.len, address.p);
    }
    json_decref(cluster);
    return rc;
}

static int check_new_node(struct install *in)
{
    if (check_host(&in->bundle) != DONE) {
        return FAILED;
    }
    if (in->layout.conflict != NULL && !in->force) {
        (void)control_error("%s belongs to another cluster or node; check that "
                            "this is the right bundle. Nothing was changed",
                            in->layout.conflict);
        if (!in->layout.trusts_ca) {
            (void)control_error(DEPLOY_ROTATION_ADVICE);
        }
        return control_error(FORCE_EFFECT);
    }
    return check_id_is_free(in);
}

/* ---- the data that the host already has */

/* The log leaves last and returns first: a repeat after an interruption looks
 * for it. */
static bool move_stores(const char *source, const char *target, bool back)
{
    static const char *const stores[] = {"staging", "state", "log"};
    bool moved = true;
    for (size_t i = 0; moved && i < COUNT(stores); i++) {
        const char *store = stores[back ? COUNT(stores) - 1 - i : i];
        char *from = mem_printf("%s/%s", source, store);
        char *to = mem_printf("%s/%s", target, store);
        moved = !dir_exists(from) || dir_rename(from, to) == 0;
        mem_free(from);
        mem_free(to);
    }
    if (moved && dir_sync(target) == 0 && dir_sync(source) == 0) {
        printf("moved the previous data %sto %s\n", back ? "back " : "",
               target);
        return true;
    }
    (void)control_error("cannot move the previous data from %s to %s: %s",
                        source, target, strerror(errno));
    return false;
}

/* Sets *obsolete to the data directory if the node must start empty. */
static int decide_on_data(const struct install *in, json_t *data,
                          char **obsolete)
{
    const char *directory = NULL;
    json_int_t id = 0;
    int clustered = 0;
    int used = 0;
    if (json_unpack(data, "{s:s,s:I,s:b,s:b}", "directory", &directory,
                    "node_id", &id, "clustered", &clustered, "used",
                    &used) != 0) {
        return control_error("cannot examine the data of this host");
    }
    if (id == 0) {
        return DONE;
    }
    /* A member keeps its votes. A single node becomes the new cluster. */
    bool continues =
        clustered ? in->layout.trusts_ca : used && !in->cluster_exists;
    if (continues && id == in->bundle.id) {
        printf("keeping the data in %s\n", directory);
        return DONE;
    }
    if ((used || clustered) && !in->force) {
        return control_error(
            "%s holds messages, sessions or settings of %s%s. " FORCE_EFFECT,
            directory, clustered ? "another cluster or node" : "a single node",
            clustered ? ""
                      : ". To keep them, list this host first in 'avocetctl "
                        "cluster init' for a new cluster");
    }
    *obsolete = mem_strdup(directory);
    return DONE;
}

static int examine_data(const struct install *in, char **obsolete)
{
    struct buf output = {0};
    json_t *data = NULL;
    if (node_run_daemon((const char *[]){"--identify", NULL}, &output)) {
        data = json_loadb((const char *)output.data, output.len, 0, NULL);
    }
    int rc = decide_on_data(in, data, obsolete);
    json_decref(data);
    buf_close(&output);
    return rc;
}

/* ---- files and the service */

/* The data moves first, so that a crash cannot leave it with the new files.
 * After a failure, *intact says whether the data is back in its place. */
static int configure_empty(const struct layout *layout, const char *directory,
                           bool *intact)
{
    char *aside = mem_printf("%s/before-install-XXXXXX", directory);
    int rc = DONE;
    if (mkdtemp(aside) == NULL) {
        rc = control_error("cannot create %s: %s", aside, strerror(errno));
    } else if (!move_stores(directory, aside, false) ||
               layout_apply(layout) != DONE) {
        rc = FAILED;
        *intact = move_stores(aside, directory, true);
        (void)rmdir(aside); /* fails unless it is empty */
    }
    mem_free(aside);
    return rc;
}

static int become_node(struct install *in)
{
    if (check_new_node(in) != DONE) {
        return FAILED;
    }
    bool was_running = node_has_systemd() && node_systemctl("is-active");
    if (node_has_systemd() && !node_systemctl("stop")) {
        return control_error("cannot stop the service avocet");
    }
    char *obsolete = NULL;
    bool intact = true;
    int rc = examine_data(in, &obsolete);
    rc = rc != DONE ? rc : layout_check_ports(&in->layout);
    if (rc == DONE) {
        rc = obsolete != NULL ? configure_empty(&in->layout, obsolete, &intact)
                              : layout_apply(&in->layout);
    }
    mem_free(obsolete);
    if (rc != DONE && was_running && intact) {
        (void)node_systemctl("start");
    }
    return rc;
}

/* A node reads the list of nodes only at its start, and needs it only until it
 * is a member. */
static bool waits_for_a_cluster(const struct install *in)
{
    const struct api api = api_of(in, LAYOUT_PUBLIC_CA);
    char error[API_ERROR_SIZE];
    struct api_reply reply = {0};
    bool waits = api_call(&api, "GET", "/cluster", NULL, &reply, error) == 0 &&
                 reply.status == 200 &&
                 survey_member(reply.body, in->bundle.id) == NULL;
    api_reply_close(&reply);
    return waits;
}

/* A certificate of a new CA must not cut this node off. */
static int check_rotation(const struct install *in)
{
    struct local_node node;
    int rc = node_open(&node);
    if (rc == DONE &&
        trust_check_peers(&in->bundle, &node.hosts,
                          in->layout.after[LAYOUT_FILE_CA], true) != DONE) {
        rc = control_error("nothing was changed");
    }
    node_close(&node);
    return rc;
}

static int update_node(struct install *in)
{
    struct layout *layout = &in->layout;
    bool rotates = layout_changes(layout, LAYOUT_FILE_CERTIFICATE) &&
                   strcmp(layout->after[LAYOUT_FILE_CA], in->bundle.ca) != 0;
    if ((rotates && check_rotation(in) != DONE) ||
        layout_apply(layout) != DONE) {
        return FAILED;
    }
    if (rotates) {
        puts("When all hosts have their new certificate, run 'sudo avocetctl "
             "cluster trust --prune HOST.bundle' on each. It removes every CA "
             "but the bundle's.");
    }
    in->cluster_exists = true;
    if (waits_for_a_cluster(in)) {
        const struct api api = api_of(in, LAYOUT_PUBLIC_CA);
        json_t *cluster = survey_cluster(&in->bundle, &api);
        in->cluster_exists = cluster != NULL;
        json_decref(cluster);
        layout->needs_restart |= layout_changes(layout, LAYOUT_FILE_CLUSTER);
    }
    return DONE;
}

static int start(const struct install *in)
{
    if (!in->cluster_exists && await_note_founding(&in->bundle) != DONE) {
        return FAILED;
    }
    return node_start(in->layout.needs_restart ? "restart"
                                               : "reload-or-restart");
}

static int install(const struct control *c, struct install *in,
                   uint64_t timeout_ms)
{
    if (archive_stage() != DONE) {
        return FAILED;
    }
    int rc = layout_init(&in->layout, &in->bundle);
    if (rc == DONE && in->layout.installed) {
        rc = archive_check_quorum(c);
    }
    if (rc == DONE) {
        rc = in->layout.installed ? update_node(in) : become_node(in);
    }
    rc = rc != DONE ? rc : archive_activate(c);
    rc = rc != DONE ? rc : start(in);
    layout_close(&in->layout);
    return rc != DONE ? rc : await_node(&in->bundle, timeout_ms);
}

int deploy_install(const struct control *c)
{
    struct install in = {.force = c->force};
    json_t *owner = NULL;
    uint64_t timeout_ms = 0;
    int rc = node_parse_timeout(c, &timeout_ms);
    if (rc == DONE && c->count == 0) {
        return archive_install(c, timeout_ms);
    }
    rc = rc != DONE ? rc : node_read_bundle(c->words[0], &in.bundle, &owner);
    rc = rc != DONE ? rc : node_begin_command(c);
    rc = rc != DONE ? rc : install(c, &in, timeout_ms);
    json_decref(owner);
    return rc;
}

void deploy_use_local_node(struct control *c)
{
    const char *url = getenv("AVOCET_URL");
    if (c->url_given || (url != NULL && url[0] != '\0') ||
        access(LAYOUT_PUBLIC_CA, R_OK) != 0) {
        return;
    }
    c->api.url = LAYOUT_URL;
    if (c->api.cafile == NULL) {
        c->api.cafile = LAYOUT_PUBLIC_CA;
    }
    if (c->api.password == NULL && c->password_file == NULL &&
        strcmp(c->api.user, "admin") == 0 &&
        access(LAYOUT_ADMIN_PASSWORD, R_OK) == 0) {
        c->password_file = LAYOUT_ADMIN_PASSWORD;
    }
}
