#include "broker/settings.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/auth/access.h"
#include "broker/sinks/file.h"
#include "broker/transport/tls.h"

#include <assert.h>
#include <string.h>

void broker_settings_close(struct settings *s)
{
    if (s == NULL) {
        return;
    }
    for (size_t i = 0; i < CONFIG_LISTENERS_MAX; i++) {
        tls_context_unref(s->tls[i]);
    }
    channel_context_unref(s->peers);
    sink_file_close(s->sinks);
    if (s->access != NULL) {
        access_stop(s->access);
    }
    access_unref(s->access);
    explicit_bzero(&s->secrets, sizeof s->secrets);
    mem_free(s);
}

static int open_peers(struct settings *s, char *error)
{
    const struct config *cfg = s->config;
    if (cfg->cluster_certfile == NULL) {
        return 0;
    }
    struct channel_options opt = {.certfile = cfg->cluster_certfile,
                                  .keyfile = cfg->cluster_keyfile,
                                  .cafile = cfg->cluster_cafile,
                                  .self = cfg->node_id};
    return channel_context_open(&s->peers, &opt, error);
}

static bool has_only_secret(const struct config *cfg, const char *path)
{
    return cfg->cluster_secondary_secret_file == NULL &&
           cfg->cluster_secret_file != NULL && path != NULL &&
           strcmp(cfg->cluster_secret_file, path) == 0;
}

/* A node that has switched its user may be unable to read its secret again.
 * That must not prevent every reload, but it must stop a rotation. */
static int open_secrets(struct settings *s, const struct settings *before,
                        char *error)
{
    const struct config *cfg = s->config;
    int rc = cluster_secrets_read(&s->secrets, cfg, error);
    if (rc != ERR_IO || before == NULL ||
        !has_only_secret(cfg, before->config->cluster_secret_file) ||
        !has_only_secret(before->config, cfg->cluster_secret_file)) {
        return rc;
    }
    log_warning("config", "%s; the previous secret stays in use", error);
    s->secrets = before->secrets;
    return 0;
}

/* A listener can keep TLS settings that the configuration no longer has. Their
 * files are read while they exist, since a certificate may have been renewed or
 * revoked. */
static int open_tls(struct settings *s, unsigned i,
                    const struct settings *before, char *error)
{
    const struct listener_options *l = &s->config->listeners[i];
    struct tls_psk psk = access_psk(s->access);
    int rc = tls_context_open(&s->tls[i], &l->tls, i, &psk, error);
    if (rc == 0 || !l->tls.left_over) {
        return rc;
    }
    assert(before != NULL && before->tls[i] != NULL);
    log_warning("config",
                "cannot reload the TLS files of listener=%s; using the "
                "previous ones: %s",
                l->name, error);
    if (l->tls.psk_hint == NULL) {
        s->tls[i] = tls_context_ref(before->tls[i]);
        return 0;
    }
    /* The old context would ask the old access for keys. It has no certificate,
     * and needs no file. */
    struct tls_settings bare = l->tls;
    bare.dhparamfile = NULL;
    bare.crlfile = NULL;
    return tls_context_open(&s->tls[i], &bare, i, &psk, error);
}

int broker_settings_open(struct settings **out, const struct config *cfg,
                         const struct settings *before, char *error)
{
    struct settings *s = mem_zalloc(1, sizeof(*s));
    s->config = cfg;
    s->shared = *cfg;
    int rc = access_open(&s->access, cfg, error);
    for (size_t i = 0; rc == 0 && i < cfg->listener_count; i++) {
        const struct listener_options *l = &cfg->listeners[i];
        s->policies[i] = l->policy;
        if (l->tls.enabled) {
            rc = open_tls(s, (unsigned)i, before, error);
        }
    }
    rc = rc != 0 ? rc : open_peers(s, error);
    rc = rc != 0 ? rc : open_secrets(s, before, error);
    rc = rc != 0 ? rc : sink_file_open(&s->sinks, cfg, error);
    if (rc != 0) {
        broker_settings_close(s);
        return rc;
    }
    *out = s;
    return 0;
}
