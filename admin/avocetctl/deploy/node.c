#include "admin/avocetctl/deploy/node.h"

#include "admin/avocetctl/deploy/archive.h"
#include "admin/avocetctl/deploy/layout.h"
#include "admin/avocetctl/deploy/system.h"
#include "admin/avocetctl/offline.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/units.h"
#include "storage/dir.h"

#include <assert.h>
#include <fcntl.h>
#include <unistd.h>

int node_begin_command(const struct control *c)
{
    static int lock = -1;
    if (c->url_given) {
        return control_usage("this command acts on this host, and does not "
                             "accept --url");
    }
    if (geteuid() != 0) {
        return control_error("this command needs root for %s and the service; "
                             "run it with sudo",
                             LAYOUT_DIR);
    }
    if (dir_lock(LAYOUT_DIR "/tls", &lock) == ERR_BUSY) {
        return control_error("another 'avocetctl cluster' command is changing "
                             "this host; wait until it has ended");
    }
    if (lock >= 0) {
        /* A child that outlives this process still changes the host. */
        (void)fcntl(lock, F_SETFD, 0);
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0); /* for progress through ssh */
    return DONE;
}

int node_parse_timeout(const struct control *c, uint64_t *timeout_ms)
{
    char error[UNITS_ERROR_SIZE] = "it must be above 0";
    *timeout_ms = 0;
    if (c->timeout != NULL && (units_parse_duration(bytes_str(c->timeout), 1000,
                                                    timeout_ms, error) != 0 ||
                               *timeout_ms == 0)) {
        return control_usage("invalid --timeout: %s", error);
    }
    return DONE;
}

int node_read_bundle(const char *path, struct bundle *bundle, json_t **owner)
{
    char *text = NULL;
    *owner = NULL;
    if (system_read(path, &text) != DONE) {
        return FAILED;
    }
    if (text == NULL) {
        return control_error("%s does not exist", path);
    }
    *owner = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    mem_free(text);
    return bundle_decode(bundle, *owner)
               ? DONE
               : control_error("%s is not a complete bundle of this version "
                               "of 'avocetctl cluster init'",
                               path);
}

int node_open(struct local_node *node)
{
    struct buf output = {0};
    *node = (struct local_node){0};
    if (node_run_daemon((const char *[]){"--describe", NULL}, &output)) {
        node->description =
            json_loadb((const char *)output.data, output.len, 0, NULL);
    }
    buf_close(&output);
    int id = 0;
    int has_api = 0;
    json_t *hosts = NULL;
    if (json_unpack(node->description, "{s:s,s:i,s:b,s:o,s:o,s:i}", "directory",
                    &node->directory, "node_id", &id, "api", &has_api, "hosts",
                    &hosts, "peers", &node->peers, "level",
                    &node->level) != 0) {
        return control_error("cannot read " OFFLINE_CONFIG_DEFAULT
                             "; correct the error above, or on a new host run "
                             "'avocetctl cluster install' first");
    }
    node->id = (unsigned)id;
    node->has_api = has_api != 0;
    if (!hosts_decode(&node->hosts, hosts)) {
        node->hosts = (struct hosts){0}; /* none, or several on one host */
    }
    return DONE;
}

void node_close(struct local_node *node)
{
    json_decref(node->description);
}

int node_use_own_api(struct api *api, char **password)
{
    *password = NULL;
    if (access(LAYOUT_PUBLIC_CA, F_OK) != 0) {
        return DONE;
    }
    int rc = system_read_password(LAYOUT_ADMIN_PASSWORD, password);
    *api = (struct api){.url = LAYOUT_URL,
                        .cafile = LAYOUT_PUBLIC_CA,
                        .user = "admin",
                        .password = *password};
    return rc;
}

bool node_run_daemon(const char *const *words, struct buf *output)
{
    char *path = archive_staged_daemon();
    path = path != NULL ? path : offline_find_daemon();
    const char *argv[3 + NODE_WORDS_MAX + 1] = {path, "--config",
                                                OFFLINE_CONFIG_DEFAULT};
    for (size_t i = 0; words[i] != NULL; i++) {
        assert(i < NODE_WORDS_MAX);
        argv[3 + i] = words[i];
    }
    bool succeeded = path != NULL && system_run(argv, output);
    mem_free(path);
    return succeeded;
}

bool node_has_systemd(void)
{
    return dir_exists("/run/systemd/system");
}

bool node_systemctl(const char *verb)
{
    const char *argv[] = {"systemctl", "--quiet", verb, "avocet", NULL};
    return system_run(argv, NULL);
}

int node_start(const char *verb)
{
    if (!node_has_systemd()) {
        puts("systemd is not running; reload the node with SIGHUP, or start it "
             "with: runuser -u avocet -- avocetd "
             "--config " OFFLINE_CONFIG_DEFAULT);
        return DONE;
    }
    if (node_systemctl("enable") && node_systemctl(verb)) {
        return DONE;
    }
    const char *argv[] = {"journalctl", "--identifier=avocetd", "--lines=3",
                          "--quiet", NULL};
    struct buf log = {0};
    if (system_run(argv, &log) && log.len > 0) {
        (void)fwrite(log.data, 1, log.len, stderr);
    }
    buf_close(&log);
    return control_error("the node does not start; 'journalctl -u avocet' "
                         "shows why");
}
