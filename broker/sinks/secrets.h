/* The field "secret_files" of a sink's definition: an object whose keys are
 * settings, such as "password" or "headers.Authorization", and whose values are
 * names of files (secret_file.h). A destination sees only the files' contents,
 * as if they were in its settings.
 *
 * Every `error` is a buffer of SINK_ERROR_SIZE bytes and gets no secret.
 * Owner: the thread that has the definition. */
#ifndef BROKER_SINKS_SECRETS_H
#define BROKER_SINKS_SECRETS_H

#include "broker/sinks/definition.h"
#include "broker/sinks/secret_file.h"

#include <stdatomic.h>

#define SINK_SECRETS_FIELD "secret_files"
#define SINK_SECRETS_MAX   8U /* files of one sink */

/* ---- These read no file. The destination gets samples for the contents. */

/* Validates the secret files and the settings. Returns 0, or -1 with an error.
 */
int sink_secrets_validate(const struct sink_definition *d, char *error);
/* Returns the destination's redacted settings and the field, as a new object.
 * The definition must be valid. */
json_t *sink_secrets_redact(const struct sink_definition *d);
/* Replaces the path of the setting url, if it has one, by SINK_REDACTED. Hooks
 * of chat services have their token there. */
void sink_secrets_hide_path(json_t *shown);
bool sink_secrets_path_is_hidden(const json_t *settings);
/* Do both values of the field (or NULL) name the same file, or none, for this
 * setting? The setting's case does not matter. */
bool sink_secrets_agree(const json_t *a, const json_t *b, const char *setting);

/* ---- The files of one sink. Zero-initialized is empty. */
struct sink_secrets {
    size_t count;
    struct sink_secret {
        struct secret_watch watch;
        char value[SECRET_VALUE_MAX + 1]; /* as last loaded */
    } v[SINK_SECRETS_MAX];
};

/* Puts the files' contents into the settings of `d`, which must be valid, and
 * the same definition in each call. Waits for at most SECRET_HUNG_MS and a
 * read, or until *stop is true. Returns 0, or -1 with an error. */
int sink_secrets_load(struct sink_secrets *s, struct sink_definition *d,
                      const atomic_bool *stop, char *error);
/* After a successful load: has a file changed, or become unreadable? */
bool sink_secrets_changed(const struct sink_secrets *s);
void sink_secrets_close(struct sink_secrets *s);

#endif
