/* avocetctl cluster init. The current directory remembers the node ids, the CA
 * and the passwords, so that a later run can add and replace hosts. */
#include "admin/avocetctl/deploy/deploy.h"

#include "admin/avocetctl/deploy/archive.h"
#include "admin/avocetctl/deploy/bundle.h"
#include "admin/avocetctl/deploy/system.h"
#include "base/address.h"
#include "base/mem.h"
#include "base/rand.h"

#include <unistd.h>

#define PLAN_FILE      "cluster.json"
#define PASSWORD_BYTES 16U

struct plan {
    json_t *stored;   /* NULL: this is the first run */
    json_t *exported; /* in `stored`: the passwords from 'cluster export' */
    struct hosts previous, hosts;
    /* For the certificates: every --name so far, and room for the hosts. */
    const char *names[CERTS_NAMES_MAX + CERTS_NODES_MAX];
    size_t name_count;
};

static int add_name(struct plan *plan, const char *name)
{
    if (name == NULL || !certs_name_is_valid(name)) {
        return control_usage("'%s' is not a valid host name or IP address",
                             name != NULL ? name : "");
    }
    for (size_t i = 0; i < plan->name_count; i++) {
        if (strcmp(plan->names[i], name) == 0) {
            return DONE;
        }
    }
    if (plan->name_count == CERTS_NAMES_MAX) {
        return control_usage("more than %u names; delete some in " PLAN_FILE,
                             CERTS_NAMES_MAX);
    }
    plan->names[plan->name_count++] = name;
    return DONE;
}

static int load_plan(struct plan *plan)
{
    char *text = NULL;
    int rc = system_read(PLAN_FILE, &text);
    if (text == NULL) {
        return rc;
    }
    plan->stored = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    mem_free(text);
    if (!hosts_decode(&plan->previous,
                      json_object_get(plan->stored, "nodes"))) {
        return control_error(PLAN_FILE " is damaged or belongs to another "
                                       "program; restore it, or use an empty "
                                       "directory for a new cluster");
    }
    plan->exported = json_object_get(plan->stored, "exported");
    if (plan->exported == NULL && access("tls/ca.crt", F_OK) != 0) {
        return control_error(
            "tls/ca.crt is missing; restore it, because the "
            "nodes would not accept a new CA. " DEPLOY_ROTATION_ADVICE);
    }
    const json_t *names = json_object_get(plan->stored, "names");
    for (size_t i = 0; rc == DONE && i < json_array_size(names); i++) {
        rc = add_name(plan, json_string_value(json_array_get(names, i)));
    }
    return rc;
}

/* Rewrites "[IPV6]" in place. */
static void remove_brackets(char *word)
{
    struct address_parts parts = address_split(bytes_str(word));
    if (!parts.has_port && strchr(word, ':') != NULL) {
        memmove(word, parts.host.p, parts.host.len);
        word[parts.host.len] = '\0';
    }
}

static int check_hosts(const struct control *c)
{
    struct hosts seen = {0};
    if (c->count > (int)CERTS_NODES_MAX) {
        return control_usage("a cluster has at most %u nodes", CERTS_NODES_MAX);
    }
    for (int i = 0; i < c->count; i++) {
        remove_brackets(c->words[i]);
        if (!host_is_valid(c->words[i])) {
            return control_usage("invalid host '%s'; give a name or IP address "
                                 "of at most %u characters, without a port",
                                 c->words[i], BUNDLE_HOST_MAX);
        }
        if (hosts_find(&seen, c->words[i]) != 0) {
            return control_usage("'%s' is listed twice", c->words[i]);
        }
        seen.by_id[i + 1] = c->words[i];
    }
    return DONE;
}

/* The id of a host that is no longer listed, or else the lowest unused one. */
static unsigned free_id(const struct plan *plan)
{
    unsigned unused = 0;
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        if (plan->hosts.by_id[id] != NULL) {
            continue;
        }
        if (plan->previous.by_id[id] != NULL) {
            return id;
        }
        unused = unused != 0 ? unused : id;
    }
    return unused;
}

static int assign_ids(struct plan *plan, const struct control *c)
{
    for (int i = 0; i < c->count; i++) {
        unsigned id = hosts_find(&plan->previous, c->words[i]);
        if (id != 0) {
            plan->hosts.by_id[id] = plan->previous.by_id[id];
        }
    }
    /* Such hosts would found a second cluster with the same credentials. */
    if (plan->stored != NULL && hosts_count(&plan->hosts) == 0) {
        return control_usage("none of these hosts is in " PLAN_FILE "; list "
                             "all hosts of the cluster, or use an empty "
                             "directory for a new one");
    }
    for (int i = 0; i < c->count; i++) {
        if (hosts_find(&plan->hosts, c->words[i]) == 0) {
            plan->hosts.by_id[free_id(plan)] = c->words[i];
        }
    }
    return DONE;
}

/* Consumes `object`. */
static int write_json(const char *path, json_t *object)
{
    if (object == NULL) {
        return control_error("the passwords and certificates must be UTF-8");
    }
    size_t size = json_dumpb(object, NULL, 0, JSON_INDENT(2));
    char *text = mem_zalloc(size + 2, 1);
    (void)json_dumpb(object, text, size, JSON_INDENT(2));
    text[size] = '\n';
    int rc = system_write(path, text, 0600, SYSTEM_OWN_GROUP);
    mem_free(text);
    json_decref(object);
    return rc;
}

static int store_plan(const struct plan *plan)
{
    json_t *names = json_array();
    for (size_t i = 0; i < plan->name_count; i++) {
        json_array_append_new(names, json_string(plan->names[i]));
    }
    return write_json(PLAN_FILE,
                      json_pack("{s:o,s:o}", "nodes",
                                hosts_encode(&plan->hosts), "names", names));
}

/* Only the first run generates one: later, the cluster has its passwords. */
static int obtain_password(const struct plan *plan, const char *path,
                           char **out)
{
    const char *exported =
        json_string_value(json_object_get(plan->exported, path));
    if (exported != NULL) {
        char *line = mem_printf("%s\n", exported);
        int rc = system_write(path, line, 0600, SYSTEM_OWN_GROUP);
        mem_free(line);
        if (rc != DONE) {
            return rc;
        }
    } else if ((plan->stored == NULL || plan->exported != NULL) &&
               access(path, F_OK) != 0) {
        uint8_t random[PASSWORD_BYTES];
        char text[2 * PASSWORD_BYTES + 2];
        rand_secret(random, sizeof random);
        for (size_t i = 0; i < sizeof random; i++) {
            (void)snprintf(text + 2 * i, 4, "%02x\n", random[i]);
        }
        if (system_write(path, text, 0600, SYSTEM_OWN_GROUP) != DONE) {
            return FAILED;
        }
    }
    return system_read_password(path, out);
}

static int issue_certificates(struct plan *plan)
{
    struct certs certs = {
        .dir = "tls", .names = plan->names, .count = plan->name_count};
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        if (plan->hosts.by_id[id] != NULL) {
            plan->names[certs.count++] = plan->hosts.by_id[id];
        }
    }
    int rc = DONE;
    for (unsigned id = 1; rc == DONE && id <= CERTS_NODES_MAX; id++) {
        if (plan->hosts.by_id[id] != NULL) {
            rc = certs_update_node(&certs, id);
        }
    }
    if (rc != DONE && plan->stored != NULL && access("tls/ca.key", F_OK) != 0) {
        (void)control_error(DEPLOY_ROTATION_ADVICE);
    }
    return rc;
}

static int write_bundle(struct bundle bundle)
{
    char *paths[] = {mem_strdup("tls/ca.crt"),
                     mem_printf("tls/node%u.crt", bundle.id),
                     mem_printf("tls/node%u.key", bundle.id)};
    char *texts[COUNT(paths)] = {0};
    int rc = DONE;
    for (size_t i = 0; rc == DONE && i < COUNT(paths); i++) {
        rc = system_read(paths[i], &texts[i]);
    }
    if (rc == DONE) {
        char *path = mem_printf("%s.bundle", bundle.hosts.by_id[bundle.id]);
        bundle.ca = texts[0];
        bundle.certificate = texts[1];
        bundle.key = texts[2];
        rc = write_json(path, bundle_encode(&bundle));
        mem_free(path);
    }
    for (size_t i = 0; i < COUNT(paths); i++) {
        mem_free(paths[i]);
        mem_free(texts[i]);
    }
    return rc;
}

static void retire_host(const struct plan *plan, unsigned id)
{
    const char *old = plan->previous.by_id[id];
    char *path = mem_printf("%s.bundle", old);
    (void)unlink(path); /* the user may have moved it */
    mem_free(path);
    if (plan->hosts.by_id[id] != NULL) {
        printf("node %u: %s replaces %s, which must stay off\n", id,
               plan->hosts.by_id[id], old);
    } else {
        printf("node %u: %s is no longer listed; remove it with 'avocetctl "
               "cluster leave %u'\n",
               id, old, id);
    }
}

static int write_files(struct plan *plan)
{
    char *admin = NULL;
    char *mqtt = NULL;
    int rc = obtain_password(plan, "admin-password", &admin);
    rc = rc != DONE ? rc : obtain_password(plan, "mqtt-password", &mqtt);
    rc = rc != DONE ? rc : issue_certificates(plan);
    rc = rc != DONE ? rc : store_plan(plan);
    for (unsigned id = 1; rc == DONE && id <= CERTS_NODES_MAX; id++) {
        const char *host = plan->hosts.by_id[id];
        const char *old = plan->previous.by_id[id];
        if (old != NULL && hosts_find(&plan->hosts, old) == 0) {
            retire_host(plan, id);
        }
        if (host != NULL) {
            printf("node %u: %s.bundle\n", id, host);
            rc = write_bundle((struct bundle){.id = id,
                                              .hosts = plan->hosts,
                                              .admin_password = admin,
                                              .mqtt_password = mqtt});
        }
    }
    mem_free(admin);
    mem_free(mqtt);
    return rc;
}

static void print_next_steps(const struct control *c)
{
    char *client = archive_path(ARCHIVE_CLIENT);
    puts("\nCopy each bundle to its host, and run there:\n"
         "  sudo avocetctl cluster install HOST.bundle");
    if (client != NULL) {
        puts("If a host does not have Avocet yet, copy the archive too, and "
             "run instead:\n"
             "  mkdir avocet && tar -xf avocet-*.tar.gz --strip-components=1 "
             "-C avocet\n"
             "  sudo avocet/bin/avocetctl cluster install HOST.bundle");
    }
    const char *quote = client != NULL ? "'" : "";
    printf("Then publish from this directory:\n"
           "  %s%s%s -h %s -p " BUNDLE_MQTT_PORT " --cafile tls/ca.crt "
           "-u " BUNDLE_MQTT_USER " -P \"$(cat mqtt-password)\" -q 1 -t hello "
           "-m world\n"
           "Keep this directory secret. You need it to add or replace a node, "
           "and to renew certificates.\n",
           quote, client != NULL ? client : "mosquitto_pub", quote,
           c->words[0]);
    mem_free(client);
    if (c->count % 2 == 0) {
        (void)control_error("warning: %d voters tolerate no more failures than "
                            "%d; use an odd number",
                            c->count, c->count - 1);
    }
}

int deploy_init(const struct control *c)
{
    struct plan plan = {0};
    int rc = check_hosts(c);
    rc = rc != DONE ? rc : load_plan(&plan);
    for (size_t i = 0; rc == DONE && i < c->name_count; i++) {
        rc = add_name(&plan, c->names[i]);
    }
    rc = rc != DONE ? rc : assign_ids(&plan, c);
    rc = rc != DONE ? rc : write_files(&plan);
    if (rc == DONE && plan.exported != NULL) {
        puts("\nCopy each bundle to its host. On each present node, run:\n"
             "  sudo avocetctl cluster trust HOST.bundle\n"
             "It prints the next step. Install new hosts last. Keep this "
             "directory, and keep it secret.");
    } else if (rc == DONE) {
        print_next_steps(c);
    }
    json_decref(plan.stored);
    return rc;
}
