#include "broker/config/secrets_dir.h"

#include "base/mem.h"

#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

/* `directory` is resolved. */
static bool resolves_into(const char *directory, const char *path)
{
    char resolved[PATH_MAX];
    size_t size = strcmp(directory, "/") == 0 ? 0 : strlen(directory);
    return realpath(path, resolved) != NULL &&
           strncmp(resolved, directory, size) == 0 &&
           (resolved[size] == '\0' || resolved[size] == '/');
}

/* The path may be a link that leads out of the directory, or not exist yet. */
static bool lies_in(const char *directory, const char *path)
{
    if (path == NULL) {
        return false;
    }
    char *copy = mem_strdup(path);
    bool inside = resolves_into(directory, path) ||
                  resolves_into(directory, dirname(copy));
    mem_free(copy);
    return inside;
}

const char *config_secrets_dir_exposes(const struct config *c)
{
    char directory[PATH_MAX];
    if (c->sink_secrets_dir == NULL ||
        realpath(c->sink_secrets_dir, directory) == NULL) {
        return NULL;
    }
    const char *const own[] = {c->cluster_secret_file,
                               c->cluster_secondary_secret_file,
                               c->cluster_keyfile,
                               c->admin_keyfile,
                               c->admin_password_file,
                               c->admin_api_key_file,
                               c->data_dir};
    for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
        if (lies_in(directory, own[i])) {
            return own[i];
        }
    }
    for (size_t i = 0; i < c->listener_count; i++) {
        if (lies_in(directory, c->listeners[i].tls.keyfile)) {
            return c->listeners[i].tls.keyfile;
        }
    }
    for (size_t i = 0; i < c->source_count; i++) {
        if (lies_in(directory, c->sources[i])) {
            return c->sources[i];
        }
    }
    return NULL;
}
