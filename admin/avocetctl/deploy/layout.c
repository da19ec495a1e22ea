#include "admin/avocetctl/deploy/layout.h"

#include "admin/avocetctl/call.h"
#include "admin/avocetctl/deploy/node.h"
#include "admin/avocetctl/deploy/survey.h"
#include "admin/avocetctl/deploy/system.h"
#include "admin/avocetctl/offline.h"
#include "base/mem.h"

#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#define CA          LAYOUT_DIR "/tls/ca.crt"
#define KEY         LAYOUT_DIR "/tls/node.key"
#define CONF_D      LAYOUT_DIR "/conf.d"
#define MEMBER_LINE "cluster_node "
/* As in deploy/first.conf: the empty line shows that it has no options. */
#define LOOPBACK_LISTENER "\nlistener 1883 127.0.0.1\n\n"

static const struct {
    const char *path;
    mode_t mode;
} files[LAYOUT_FILES] = {
    [LAYOUT_FILE_CA] = {CA, 0644},
    [LAYOUT_FILE_PUBLIC_CA] = {LAYOUT_PUBLIC_CA, 0644},
    [LAYOUT_FILE_CERTIFICATE] = {LAYOUT_CERTIFICATE, 0644},
    [LAYOUT_FILE_KEY] = {KEY, 0640},
    [LAYOUT_FILE_ADMIN_PASSWORD] = {LAYOUT_ADMIN_PASSWORD, 0640},
    [LAYOUT_FILE_MQTT_PASSWORD] = {LAYOUT_MQTT_PASSWORD, 0600},
    [LAYOUT_FILE_MAIN] = {OFFLINE_CONFIG_DEFAULT, 0644},
    [LAYOUT_FILE_API] = {CONF_D "/api.conf", 0644},
    [LAYOUT_FILE_CLIENTS] = {CONF_D "/clients.conf", 0644},
    [LAYOUT_FILE_CLUSTER] = {CONF_D "/cluster.conf", 0644},
};

#define API_CONF                                                               \
    "# The HTTP API, the dashboard and the health check /status.\n"            \
    "admin_listener %s:" BUNDLE_API_PORT "\n"                                  \
    "admin_certfile " LAYOUT_CERTIFICATE "\n"                                  \
    "admin_keyfile " KEY "\n"                                                  \
    "admin_password_file " LAYOUT_ADMIN_PASSWORD "\n"

#define CLIENTS_CONF                                                           \
    "# Manage MQTT users with 'avocetctl logins' and 'avocetctl rules'.\n"     \
    "allow_anonymous false\n"                                                  \
    "user_database true\n"                                                     \
    "\n"                                                                       \
    "listener " BUNDLE_MQTT_PORT "\n"                                          \
    "certfile " LAYOUT_CERTIFICATE "\n"                                        \
    "keyfile " KEY "\n"

#define CLUSTER_CONF                                                           \
    "# 'avocetctl cluster install' updates the cluster_node lines.\n"          \
    "%s\n"                                                                     \
    "%s\n"                                                                     \
    "cluster_listener %s:" BUNDLE_PEER_PORT "\n"                               \
    "cluster_certfile " LAYOUT_CERTIFICATE "\n"                                \
    "cluster_keyfile " KEY "\n"                                                \
    "cluster_cafile " CA "\n"

/* Returns the first line, and advances *text beyond it. */
static struct bytes next_line(const char **text)
{
    struct bytes line = bytes_of(*text, strcspn(*text, "\n"));
    *text += line.len + ((*text)[line.len] == '\n');
    return line;
}

static bool has_line(const char *text, const char *line)
{
    while (text != NULL && *text != '\0') {
        if (bytes_equal_str(next_line(&text), line)) {
            return true;
        }
    }
    return false;
}

static char *replace_members(const char *text, const struct hosts *hosts)
{
    struct buf out = {0};
    while (*text != '\0') {
        bool member = strncmp(text, MEMBER_LINE, strlen(MEMBER_LINE)) == 0;
        struct bytes line = next_line(&text);
        if (!member) {
            buf_add(&out, line.p, line.len);
            buf_add_u8(&out, '\n');
        }
    }
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        if (hosts->by_id[id] != NULL) {
            char *address = host_address(hosts->by_id[id], BUNDLE_PEER_PORT);
            buf_printf(&out, MEMBER_LINE "%u %s\n", id, address);
            mem_free(address);
        }
    }
    buf_add_u8(&out, 0);
    return (char *)out.data;
}

static void prepare_cluster(struct layout *layout, const struct bundle *bundle,
                            const char *any_address)
{
    const char *before = layout->before[LAYOUT_FILE_CLUSTER];
    char *address =
        host_address(bundle->hosts.by_id[bundle->id], BUNDLE_PEER_PORT);
    char *id = mem_printf("node_id %u", bundle->id);
    char *advertise = mem_printf("cluster_advertise %s", address);
    char *fresh = mem_printf(CLUSTER_CONF, id, advertise, any_address);
    layout->installed = before != NULL && layout->trusts_ca &&
                        has_line(before, id) && has_line(before, advertise);
    if (before != NULL && !layout->installed) {
        layout->conflict = files[LAYOUT_FILE_CLUSTER].path;
    }
    layout->after[LAYOUT_FILE_CLUSTER] =
        replace_members(layout->installed ? before : fresh, &bundle->hosts);
    mem_free(fresh);
    mem_free(advertise);
    mem_free(id);
    mem_free(address);
}

/* For a file that the operator may have changed. False if it is new. */
static bool keep(struct layout *layout, enum layout_file file)
{
    if (layout->before[file] == NULL) {
        return false;
    }
    if (strcmp(layout->before[file], layout->after[file]) != 0) {
        printf("keeping your version of %s\n", files[file].path);
        mem_free(layout->after[file]);
        layout->after[file] = mem_strdup(layout->before[file]);
    }
    return true;
}

static void prepare(struct layout *layout, const struct bundle *bundle)
{
    const char *any_address =
        survey_has_ipv6(bundle->hosts.by_id[bundle->id]) ? "[::]" : "0.0.0.0";
    const char *ca = layout->before[LAYOUT_FILE_CA];
    char **after = layout->after;
    /* During a rotation, the host trusts two CAs. */
    layout->trusts_ca = ca != NULL && strstr(ca, bundle->ca) != NULL;
    layout->conflict = ca != NULL && !layout->trusts_ca ? CA : NULL;
    after[LAYOUT_FILE_CA] = mem_strdup(layout->trusts_ca ? ca : bundle->ca);
    after[LAYOUT_FILE_PUBLIC_CA] = mem_strdup(after[LAYOUT_FILE_CA]);
    after[LAYOUT_FILE_CERTIFICATE] = mem_strdup(bundle->certificate);
    after[LAYOUT_FILE_KEY] = mem_strdup(bundle->key);
    after[LAYOUT_FILE_ADMIN_PASSWORD] =
        mem_printf("%s\n", bundle->admin_password);
    after[LAYOUT_FILE_MQTT_PASSWORD] =
        mem_printf("%s\n", bundle->mqtt_password);
    after[LAYOUT_FILE_API] = mem_printf(API_CONF, any_address);
    after[LAYOUT_FILE_CLIENTS] = mem_strdup(CLIENTS_CONF);
    prepare_cluster(layout, bundle, any_address);

    bool has_api = keep(layout, LAYOUT_FILE_API);
    bool has_clients = keep(layout, LAYOUT_FILE_CLIENTS);
    layout->needs_restart = !layout->installed || !has_api || !has_clients;
    if (layout->installed) {
        (void)keep(layout, LAYOUT_FILE_ADMIN_PASSWORD);
    }
}

static int check_package(struct layout *layout)
{
    const struct group *group = getgrnam("avocet");
    char *config = NULL;
    if (system_read(OFFLINE_CONFIG_DEFAULT, &config) != DONE) {
        return FAILED;
    }
    int rc = DONE;
    if (group == NULL || config == NULL) {
        rc = control_error("the group avocet or %s is missing; install the "
                           "Debian package first, or run the avocetctl of "
                           "the portable archive",
                           OFFLINE_CONFIG_DEFAULT);
    } else if (!has_line(config, "include_dir " CONF_D)) {
        rc = control_error("add the line 'include_dir %s' at the end of %s",
                           CONF_D, OFFLINE_CONFIG_DEFAULT);
    } else {
        layout->group = group->gr_gid;
    }
    mem_free(config);
    return rc;
}

int layout_init(struct layout *layout, const struct bundle *bundle)
{
    *layout = (struct layout){0};
    int rc = check_package(layout);
    for (size_t i = 0; rc == DONE && i < LAYOUT_FILES; i++) {
        rc = system_read(files[i].path, &layout->before[i]);
    }
    if (rc == DONE) {
        prepare(layout, bundle);
    }
    return rc;
}

bool layout_changes(const struct layout *layout, size_t file)
{
    return layout->after[file] != NULL &&
           (layout->before[file] == NULL ||
            strcmp(layout->before[file], layout->after[file]) != 0);
}

int layout_check_ports(struct layout *layout)
{
    static const struct {
        enum layout_file file;
        const char *port;
    } needed[] = {{LAYOUT_FILE_API, BUNDLE_API_PORT},
                  {LAYOUT_FILE_CLIENTS, BUNDLE_MQTT_PORT},
                  {LAYOUT_FILE_CLUSTER, BUNDLE_PEER_PORT}};
    for (size_t i = 0; i < COUNT(needed); i++) {
        if (layout_changes(layout, needed[i].file) &&
            survey_port_is_busy("0.0.0.0", needed[i].port)) {
            return control_error("another program listens on port %s, which "
                                 "the node needs; 'sudo ss -ltnp' names it. "
                                 "Stop or move it, and repeat this command",
                                 needed[i].port);
        }
    }
    const char *text = layout->before[LAYOUT_FILE_MAIN];
    const char *listener = strstr(text, LOOPBACK_LISTENER);
    if (listener != NULL && survey_port_is_busy("127.0.0.1", "1883")) {
        puts("another program listens on port 1883, so the node's loopback "
             "listener is turned off; clients use port " BUNDLE_MQTT_PORT);
        layout->after[LAYOUT_FILE_MAIN] =
            mem_printf("%.*s\n#%s", (int)(listener - text), text, listener + 1);
    }
    return DONE;
}

void layout_change_only_ca(struct layout *layout, const char *authorities)
{
    for (size_t i = 0; i < LAYOUT_FILES; i++) {
        bool is_ca = i == LAYOUT_FILE_CA || i == LAYOUT_FILE_PUBLIC_CA;
        mem_free(layout->after[i]);
        layout->after[i] = is_ca ? mem_strdup(authorities) : NULL;
    }
}

/* The operator may have closed the main file to others, to keep secrets in it.
 */
static mode_t mode_of(size_t file)
{
    struct stat st;
    bool closed = file == LAYOUT_FILE_MAIN &&
                  stat(files[file].path, &st) == 0 &&
                  (st.st_mode & S_IROTH) == 0;
    return closed ? 0640 : files[file].mode;
}

static int write_files(const struct layout *layout)
{
    int rc = DONE;
    for (size_t i = 0; rc == DONE && i < LAYOUT_FILES; i++) {
        if (!layout_changes(layout, i)) {
            continue;
        }
        if (layout->before[i] != NULL) {
            char *copy = mem_printf("%s.previous", files[i].path);
            rc = system_write(copy, layout->before[i], 0600, SYSTEM_OWN_GROUP);
            mem_free(copy);
        }
        if (rc == DONE) {
            printf("writing %s\n", files[i].path);
            rc = system_write(files[i].path, layout->after[i], mode_of(i),
                              layout->group);
        }
    }
    /* The package's rules repair the owners of the files that were kept. */
    const char *repair[] = {"systemd-tmpfiles", "--create", "avocet.conf",
                            NULL};
    return rc == DONE && system_run(repair, NULL) ? DONE : FAILED;
}

static void undo(const struct layout *layout)
{
    for (size_t i = LAYOUT_FILES; i-- > 0;) {
        if (layout->before[i] == NULL) {
            (void)unlink(files[i].path);
        } else if (layout_changes(layout, i)) {
            (void)system_write(files[i].path, layout->before[i], mode_of(i),
                               layout->group);
        }
    }
}

int layout_apply(const struct layout *layout)
{
    if (write_files(layout) == DONE &&
        node_run_daemon((const char *[]){"--test-config", NULL}, NULL)) {
        return DONE;
    }
    undo(layout);
    return control_error("the previous files were restored; correct the error "
                         "above, and repeat this command");
}

void layout_close(struct layout *layout)
{
    for (size_t i = 0; i < LAYOUT_FILES; i++) {
        mem_free(layout->before[i]);
        mem_free(layout->after[i]);
    }
}
