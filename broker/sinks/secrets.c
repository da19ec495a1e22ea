#include "broker/sinks/secrets.h"

#include "base/log.h"

#include <stdio.h>
#include <strings.h>
#include <time.h>

#define WAIT_STEP_NS 2000000L

/* The settings that can hold a secret. A name that ends with '.' stands for
 * every member of that object. */
static const struct {
    const char *type, *setting;
    const char *sample; /* a valid value */
} secret_settings[] = {
    {"http", "url", "https://sample.invalid/"},
    {"http", "proxy", "http://sample.invalid/"},
    {"http", "headers.", "sample"},
    {"http", "hmac_secret", "sample"},
    {"http", "bearer_token", "sample"},
    {"http", "oauth2.client_secret", "sample"},
    {"otlp", "url", "https://sample.invalid/"},
    {"otlp", "proxy", "http://sample.invalid/"},
    {"otlp", "headers.", "sample"},
    {"otlp", "hmac_secret", "sample"},
    {"otlp", "bearer_token", "sample"},
    {"otlp", "oauth2.client_secret", "sample"},
    {"postgresql", "connection", "dbname=sample"},
    {"postgresql", "password", "sample"},
    {"kafka", "password", "sample"},
};
#define SECRET_SETTINGS (sizeof secret_settings / sizeof *secret_settings)

/* NULL if the setting holds no secret. */
static const char *sample_of(const struct sink_definition *d,
                             const char *setting)
{
    for (size_t i = 0; i < SECRET_SETTINGS; i++) {
        const char *name = secret_settings[i].setting;
        size_t size = strlen(name);
        if (strcmp(secret_settings[i].type, d->destination->type) == 0 &&
            strncmp(setting, name, size) == 0 &&
            (name[size - 1] == '.') == (setting[size] != '\0')) {
            return secret_settings[i].sample;
        }
    }
    return NULL;
}

/* ---- settings by name: "a", or "a.b" for the member b of the object a */

/* Returns the object that has the setting, or NULL, and sets *key to its key
 * there. */
static json_t *holder_of(const json_t *settings, const char *setting,
                         const char **key)
{
    const char *dot = strchr(setting, '.');
    *key = dot != NULL ? dot + 1 : setting;
    return dot != NULL
               ? json_object_getn(settings, setting, (size_t)(dot - setting))
               : (json_t *)settings;
}

/* Does nothing if the holder is not an object; the destination reports that. */
static void set_setting(json_t *settings, const char *setting,
                        const char *value)
{
    const char *key = NULL;
    json_t *holder = holder_of(settings, setting, &key);
    if (holder == NULL) {
        holder = json_object();
        (void)json_object_setn_new(settings, setting, strcspn(setting, "."),
                                   holder);
    }
    (void)json_object_set_new(holder, key, json_string(value));
}

static json_t *with_samples(const struct sink_definition *d)
{
    json_t *settings = json_deep_copy(d->settings);
    const char *setting = NULL;
    json_t *file = NULL;
    json_object_foreach(d->secret_files, setting, file)
    {
        set_setting(settings, setting, sample_of(d, setting));
    }
    return settings;
}

/* ---- the definition */

static int refuse_setting(const struct sink_definition *d, const char *setting,
                          char *error)
{
    struct buf known = {0};
    for (size_t i = 0; i < SECRET_SETTINGS; i++) {
        const char *name = secret_settings[i].setting;
        if (strcmp(secret_settings[i].type, d->destination->type) == 0) {
            buf_printf(&known, "%s%s%s", known.len > 0 ? ", " : "", name,
                       name[strlen(name) - 1] == '.' ? "NAME" : "");
        }
    }
    (void)snprintf(error, SINK_ERROR_SIZE,
                   SINK_SECRETS_FIELD ": \"%.80s\" is not a setting with a "
                                      "secret; this type of sink has %.*s",
                   LOG_TEXT(setting, strlen(setting)), (int)known.len,
                   known.len > 0 ? (const char *)known.data : "");
    buf_close(&known);
    return -1;
}

/* The error does not quote the file's name, which may be a misplaced secret. */
static int check_file(const struct sink_definition *d, const char *setting,
                      const json_t *file, char *error)
{
    const char *key = NULL;
    const json_t *holder = holder_of(d->settings, setting, &key);
    if (sample_of(d, setting) == NULL) {
        return refuse_setting(d, setting, error);
    }
    if (!json_is_string(file) || !secret_name_valid(json_string_value(file))) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       SINK_SECRETS_FIELD
                       ".%.80s must be a path relative to sink_secrets_dir: at "
                       "most %u letters, digits, '_', '-', '.' and '/', and no "
                       "part may start with '.'",
                       LOG_TEXT(setting, strlen(setting)), SECRET_NAME_MAX);
        return -1;
    }
    if (json_object_get(holder, key) != NULL) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "%.80s has both a value and an entry in "
                       "secret_files; remove one of them",
                       LOG_TEXT(setting, strlen(setting)));
        return -1;
    }
    return 0;
}

int sink_secrets_validate(const struct sink_definition *d, char *error)
{
    if (d->secret_files != NULL &&
        (!json_is_object(d->secret_files) ||
         json_object_size(d->secret_files) > SINK_SECRETS_MAX)) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       SINK_SECRETS_FIELD " must be an object with at most %u "
                                          "settings and their files",
                       SINK_SECRETS_MAX);
        return -1;
    }
    const char *setting = NULL;
    json_t *file = NULL;
    json_object_foreach(d->secret_files, setting, file)
    {
        if (check_file(d, setting, file, error) != 0) {
            return -1;
        }
    }
    json_t *settings = with_samples(d);
    int rc = d->destination->validate(settings, error);
    json_decref(settings);
    return rc;
}

json_t *sink_secrets_redact(const struct sink_definition *d)
{
    json_t *settings = with_samples(d);
    json_t *shown = d->destination->redact(settings);
    json_decref(settings);
    const char *setting = NULL;
    json_t *file = NULL;
    json_object_foreach(d->secret_files, setting, file)
    {
        const char *key = NULL;
        json_t *holder = holder_of(shown, setting, &key);
        (void)json_object_del(holder, key);
        if (holder_of(d->settings, setting, &key) == NULL) {
            (void)json_object_deln(shown, setting, strcspn(setting, "."));
        }
    }
    if (d->secret_files != NULL) {
        (void)json_object_set_new(shown, SINK_SECRETS_FIELD,
                                  json_deep_copy(d->secret_files));
    }
    return shown;
}

/* The path of the setting url, after its first '/'. */
static struct bytes path_of(const json_t *settings)
{
    const char *url = json_string_value(json_object_get(settings, "url"));
    const char *at = url != NULL ? strstr(url, "://") : NULL;
    if (at == NULL) {
        return (struct bytes){0};
    }
    at += 3 + strcspn(at + 3, "/?");
    return *at == '/' ? bytes_of(at + 1, strcspn(at + 1, "?"))
                      : (struct bytes){0};
}

void sink_secrets_hide_path(json_t *shown)
{
    const char *url = json_string_value(json_object_get(shown, "url"));
    const struct bytes path = path_of(shown);
    if (path.len > 0) {
        const char *start = (const char *)path.p;
        (void)json_object_set_new(shown, "url",
                                  json_sprintf("%.*s" SINK_REDACTED "%s",
                                               (int)(start - url), url,
                                               start + path.len));
    }
}

bool sink_secrets_path_is_hidden(const json_t *settings)
{
    return bytes_equal_str(path_of(settings), SINK_REDACTED);
}

/* Returns a new object with the entries for this setting. */
static json_t *entries_for(const json_t *files, const char *wanted)
{
    json_t *entries = json_object();
    const char *setting = NULL;
    json_t *file = NULL;
    json_object_foreach((json_t *)files, setting, file)
    {
        if (strcasecmp(setting, wanted) == 0) {
            (void)json_object_set(entries, setting, file);
        }
    }
    return entries;
}

bool sink_secrets_agree(const json_t *a, const json_t *b, const char *setting)
{
    json_t *of_a = entries_for(a, setting);
    json_t *of_b = entries_for(b, setting);
    bool same = json_equal(of_a, of_b) != 0;
    json_decref(of_a);
    json_decref(of_b);
    return same;
}

/* ---- the files */

static int read_secret(struct sink_secret *secret, const atomic_bool *stop,
                       char *error)
{
    for (;;) {
        enum secret_state state =
            secret_watch_get(&secret->watch, secret->value, error);
        if (state != SECRET_PENDING) {
            return state == SECRET_READY ? 0 : -1;
        }
        if (atomic_load(stop)) {
            (void)snprintf(error, SINK_ERROR_SIZE, "the sink is stopping");
            return -1;
        }
        (void)nanosleep(&(struct timespec){.tv_nsec = WAIT_STEP_NS}, NULL);
    }
}

/* The destination's own error is not used, because it may quote the value. */
static int check_content(const struct sink_definition *d,
                         const json_t *settings, const char *setting,
                         const char *file, char *error)
{
    char ignored[SINK_ERROR_SIZE];
    if (d->destination->validate(settings, ignored) == 0) {
        return 0;
    }
    (void)snprintf(error, SINK_ERROR_SIZE,
                   "the content of the secret file %.128s is not a valid value "
                   "for %.80s",
                   file, setting);
    return -1;
}

static int open_watches(struct sink_secrets *s, const struct sink_definition *d,
                        char *error)
{
    size_t at = 0;
    const char *setting = NULL;
    json_t *file = NULL;
    json_object_foreach(d->secret_files, setting, file)
    {
        if (at++ < s->count) {
            continue;
        }
        if (secret_watch_open(&s->v[s->count].watch, json_string_value(file),
                              error) != 0) {
            return -1;
        }
        s->count++;
    }
    return 0;
}

int sink_secrets_load(struct sink_secrets *s, struct sink_definition *d,
                      const atomic_bool *stop, char *error)
{
    if (open_watches(s, d, error) != 0) {
        return -1;
    }
    json_t *settings = with_samples(d);
    struct sink_secret *secret = s->v;
    const char *setting = NULL;
    json_t *file = NULL;
    json_object_foreach(d->secret_files, setting, file)
    {
        int rc = read_secret(secret, stop, error);
        if (rc == 0) {
            set_setting(settings, setting, secret->value);
            rc = check_content(d, settings, setting, json_string_value(file),
                               error);
        }
        if (rc != 0) {
            json_decref(settings);
            return -1;
        }
        secret++;
    }
    json_decref(d->settings);
    d->settings = settings;
    return 0;
}

bool sink_secrets_changed(const struct sink_secrets *s)
{
    bool changed = false;
    for (size_t i = 0; i < s->count && !changed; i++) {
        char value[SECRET_VALUE_MAX + 1];
        char error[SINK_ERROR_SIZE];
        changed =
            secret_watch_get(&s->v[i].watch, value, error) != SECRET_READY ||
            strcmp(value, s->v[i].value) != 0;
        explicit_bzero(value, sizeof value);
    }
    return changed;
}

void sink_secrets_close(struct sink_secrets *s)
{
    for (size_t i = 0; i < s->count; i++) {
        secret_watch_close(&s->v[i].watch);
    }
    explicit_bzero(s, sizeof *s);
}
