/* A configuration together with the files that it names: credentials, rules,
 * certificates, secrets and sinks. A reload replaces all of it, or nothing.
 * Owner: the main thread. Other threads read it until the next reload. */
#ifndef BROKER_SETTINGS_H
#define BROKER_SETTINGS_H

#include "broker/cluster_secrets.h"
#include "broker/config/config.h"

struct settings {
    const struct config *config;
    struct config shared; /* with the cluster-wide options; owns nothing */
    struct access *access;
    struct session_listener policies[CONFIG_LISTENERS_MAX];
    struct tls_context *tls[CONFIG_LISTENERS_MAX]; /* NULL: no TLS */
    struct channel_context *peers; /* between nodes; NULL: no TLS */
    struct sink_file *sinks;       /* NULL: the file has none */
    struct hello_secrets secrets;
};

/* Reads the files. `cfg` must outlive the result. `before` is the active
 * settings, or NULL at the start. Returns 0, or an error code with its cause in
 * `error`, which holds 256 bytes. */
int broker_settings_open(struct settings **out, const struct config *cfg,
                         const struct settings *before, char *error);
/* Accepts NULL. */
void broker_settings_close(struct settings *s);

#endif
