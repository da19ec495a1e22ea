/* What one line of a configuration cannot tell. */
#include "base/error.h"
#include "broker/config/parser.h"
#include "broker/config/secrets_dir.h"

#include <errno.h>
#include <stdarg.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

struct check {
    const struct config *config;
    FILE *errors;
    unsigned failures;
};

static void say_where(const struct check *k, struct config_origin at)
{
    if (at.file != NULL) {
        fprintf(k->errors, "%s:%u: ", at.file, at.line);
    }
}

static void fail(struct check *k, struct config_origin at, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

static void fail(struct check *k, struct config_origin at, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    say_where(k, at);
    vfprintf(k->errors, fmt, ap);
    fputc('\n', k->errors);
    va_end(ap);
    k->failures++;
}

/* ---- cluster: concerns several lines */
static const struct config_origin nowhere;

static const struct cluster_member *find_member(const struct config *c,
                                                uint64_t id, size_t before)
{
    for (size_t i = 0; i < before; i++) {
        if (c->members[i].id == id) {
            return &c->members[i];
        }
    }
    return NULL;
}

static void check_member(struct check *k, size_t at)
{
    const struct config *c = k->config;
    const struct cluster_member *m = &c->members[at];
    if (find_member(c, m->id, at) != NULL) {
        fail(k, nowhere, "cluster_node %llu is defined twice",
             (unsigned long long)m->id);
        return;
    }
    for (size_t i = 0; i < at; i++) {
        if (strcmp(c->members[i].address, m->address) == 0) {
            fail(k, nowhere, "cluster_node %llu and %llu have the same address",
                 (unsigned long long)c->members[i].id,
                 (unsigned long long)m->id);
            return;
        }
    }
}

/* Several options that are only good together. */
static void check_together(struct check *k, const char *names,
                           const char *const *values, size_t n)
{
    size_t given = 0;
    for (size_t i = 0; i < n; i++) {
        given += values[i] != NULL;
    }
    if (given != 0 && given != n) {
        fail(k, nowhere, "%s must be set together", names);
    }
}

static void check_own_tls(struct check *k)
{
    const struct config *c = k->config;
    const char *const peers[] = {c->cluster_certfile, c->cluster_keyfile,
                                 c->cluster_cafile};
    const char *const admin[] = {c->admin_certfile, c->admin_keyfile};
    check_together(k, "cluster_certfile, cluster_keyfile and cluster_cafile",
                   peers, 3);
    check_together(k, "admin_certfile and admin_keyfile", admin, 2);
}

bool config_is_replica(const struct config *c)
{
    return c->cluster_role != NULL &&
           strcasecmp(c->cluster_role, "replica") == 0;
}

static void check_role(struct check *k)
{
    const struct config *c = k->config;
    const struct config_said *said = config_said_of(c, "cluster_role");
    if (c->cluster_role == NULL || strcasecmp(c->cluster_role, "voter") == 0) {
        return;
    }
    if (!config_is_replica(c)) {
        fail(k, said->at, "cluster_role must be voter or replica, not '%s'",
             said->secret ? "${...}" : c->cluster_role);
    } else if (c->cluster_listener == NULL ||
               (!c->cluster_join && c->member_count < 2)) {
        fail(k, said->at,
             "cluster_role replica requires cluster_listener, and cluster_node "
             "lines for the voters or cluster_join true");
    }
}

static void check_cluster(struct check *k)
{
    const struct config *c = k->config;
    check_role(k);
    if (c->cluster_secondary_secret_file != NULL &&
        c->cluster_secret_file == NULL) {
        fail(k, nowhere,
             "cluster_secondary_secret_file requires cluster_secret_file");
    }
    if (c->cluster_listener == NULL) {
        if (c->member_count > 0 || c->cluster_join) {
            fail(k, nowhere,
                 "cluster_node and cluster_join require cluster_listener "
                 "HOST:PORT");
        }
        return;
    }
    for (size_t i = 0; i < c->member_count; i++) {
        check_member(k, i);
    }
    if (!c->cluster_join &&
        find_member(c, c->node_id, c->member_count) == NULL) {
        fail(k, nowhere,
             "node_id %llu has no cluster_node line; list all initial nodes, "
             "including this one, or set cluster_join true",
             (unsigned long long)c->node_id);
    }
    if (c->lease_ms <= 2 * c->election_ms) {
        fail(k, nowhere,
             "cluster_lease must be more than twice cluster_election_timeout");
    }
    if (c->heartbeat_ms * 4 > c->election_ms) {
        fail(k, nowhere,
             "cluster_heartbeat must be at most a quarter of "
             "cluster_election_timeout");
    }
}

/* ---- listeners */

/* Two listeners may share a port on different address families or interfaces.
 */
static bool are_apart(const struct listener_options *a,
                      const struct listener_options *b)
{
    bool families = a->family != 0 && b->family != 0 && a->family != b->family;
    bool interfaces = a->interface != NULL && b->interface != NULL &&
                      strcmp(a->interface, b->interface) != 0;
    return a->port != 0 && (families || interfaces);
}

/* SO_REUSEPORT would let both bind, and clients would meet either. */
static void check_twice(struct check *k, size_t i)
{
    const struct config *c = k->config;
    const struct listener_options *a = &c->listeners[i];
    for (size_t j = 0; (a->port != 0 || a->address[0] == '/') && j < i; j++) {
        const struct listener_options *b = &c->listeners[j];
        if (a->port == b->port && strcmp(a->address, b->address) == 0 &&
            !are_apart(a, b)) {
            fail(k, c->listener_lines[i],
                 "duplicate listener; the same port and address are used at "
                 "%s:%u",
                 c->listener_lines[j].file, c->listener_lines[j].line);
        }
    }
}

static void check_certificates(struct check *k, struct config_origin at,
                               const struct tls_settings *tls)
{
    bool authorities = tls->cafile != NULL || tls->capath != NULL;
    if (tls->certfile == NULL || tls->keyfile == NULL) {
        fail(k, at,
             "this listener has TLS options but no %s; TLS requires certfile "
             "and keyfile, or psk_hint",
             tls->certfile == NULL ? "certfile" : "keyfile");
    }
    if (!authorities && (tls->require_certificate || tls->crlfile != NULL)) {
        fail(k, at,
             "%s requires cafile or capath to verify client certificates",
             tls->require_certificate ? "require_certificate" : "crlfile");
    }
}

static void check_psk(struct check *k, struct config_origin at,
                      const struct listener_options *l)
{
    const struct tls_settings *tls = &l->tls;
    if (tls->certfile != NULL || tls->keyfile != NULL ||
        tls->require_certificate || tls->crlfile != NULL ||
        tls->name_count > 0) {
        check_certificates(k, at, tls);
    }
    if (tls->certfile != NULL && tls->identity != TLS_IDENTITY_NONE) {
        fail(k, at,
             "a listener with both psk_hint and certfile cannot take user "
             "names from TLS; use two listeners");
    }
    if (k->config->realms[l->policy.realm].plugin_count == 0) {
        fail(k, at, "psk_hint requires psk_file or a PSK plugin");
    }
}

static void check_identity(struct check *k, struct config_origin at,
                           const struct tls_settings *tls)
{
    bool certificates = tls->enabled && tls->require_certificate;
    if (tls->identity == TLS_IDENTITY_SUBJECT && !certificates) {
        fail(k, at,
             "use_subject_as_username requires certfile and "
             "require_certificate true");
    }
    if (tls->identity == TLS_IDENTITY_NAME && !certificates &&
        tls->psk_hint == NULL) {
        fail(k, at,
             "use_identity_as_username requires certfile and "
             "require_certificate true, psk_hint, or enable_proxy_protocol 2");
    }
}

static void check_listener(struct check *k, size_t i)
{
    const struct listener_options *l = &k->config->listeners[i];
    struct config_origin at = k->config->listener_lines[i];
    check_twice(k, i);
    if (l->tls.psk_hint != NULL) {
        check_psk(k, at, l);
    } else if (l->tls.enabled) {
        check_certificates(k, at, &l->tls);
    }
    check_identity(k, at, &l->tls);
    if (l->proxy_requires_tls && l->proxy != 2) {
        fail(k, at,
             "proxy_protocol_v2_require_tls requires enable_proxy_protocol 2");
    }
    if (l->protocol != LISTENER_WEBSOCKETS &&
        (l->ws_path != NULL || l->ws_origins != NULL)) {
        fail(k, at, "%s requires protocol websockets",
             l->ws_path != NULL ? "websockets_path" : "websockets_origin");
    }
}

/* ---- files */
static void check_file(struct check *k, const struct config_file *f)
{
    struct stat st;
    bool there = stat(f->path, &st) == 0;
    if (there && f->directory != S_ISDIR(st.st_mode)) {
        fail(k, f->at, "%s: %s is %s directory", f->option, f->shown,
             f->directory ? "not a" : "a");
    } else if (!there || access(f->path, f->directory ? R_OK | X_OK : R_OK)) {
        fail(k, f->at, "%s: %s cannot be read: %s", f->option, f->shown,
             strerror(errno));
    } else if (f->secret && (st.st_mode & S_IROTH) != 0) {
        say_where(k, f->at);
        fprintf(
            k->errors,
            "warning: %s: %s is world-readable; restrict it with chmod o-r, "
            "after giving it to the user or group that runs avocetd\n",
            f->option, f->shown);
    }
}

static void check_sink_secrets(struct check *k)
{
    const char *directory = k->config->sink_secrets_dir;
    if (directory != NULL && directory[0] != '/') {
        fail(k, nowhere, "sink_secrets_dir must be an absolute path");
        return;
    }
    const char *exposed = config_secrets_dir_exposes(k->config);
    if (exposed != NULL) {
        fail(k, nowhere,
             "sink_secrets_dir contains %s, which a sink could then send to "
             "its destination; use a directory for the sinks' secrets only",
             exposed);
    }
}

int config_check(const struct config *c, FILE *errors)
{
    struct check k = {.config = c, .errors = errors};
    for (size_t i = 0; i < c->file_count; i++) {
        if (!c->files[i].at_start || !c->reload) {
            check_file(&k, &c->files[i]);
        }
    }
    for (size_t i = 0; i < c->listener_count; i++) {
        check_listener(&k, i);
    }
    check_own_tls(&k);
    check_cluster(&k);
    if (!c->reload) {
        check_sink_secrets(&k);
    }
    return k.failures > 0 ? ERR_SYNTAX : 0;
}
