#include "admin/avocetctl/sinks/sinks.h"

#include "base/io/file.h"
#include "base/mem.h"
#include "broker/sinks/option.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#define SINKS     "/sinks/"
#define VALUE_MAX 65536u /* bytes that are read from a file */

int sinks_list(const struct control *c)
{
    static const struct column columns[] = {
        {"NAME", "name"},
        {"TYPE", "type"},
        {"FILTER", "filter"},
        {"STATE", "status.state"},
        {"BACKLOG", "status.backlog"},
        {"RATE", "status.rate"},
        {"DEAD LETTERS", "status.dead_letters"},
        {"LAST ERROR", "status.last_error"}};
    return control_list(c, "/sinks", columns, COUNT(columns));
}

int sinks_show(const struct control *c)
{
    return control_call_named(c, "GET", SINKS,
                              c->url_paths ? "?url_paths=true" : "");
}

int sinks_delete(const struct control *c)
{
    return control_call_named(c, "DELETE", SINKS, "");
}

int sinks_pause(const struct control *c)
{
    return control_call_named(c, "POST", SINKS, "/pause");
}

int sinks_resume(const struct control *c)
{
    return control_call_named(c, "POST", SINKS, "/resume");
}

int sinks_test(const struct control *c)
{
    struct api_reply r;
    char *path = control_path(SINKS, c->words[0], "/test");
    int rc = control_call(c, "POST", path, NULL, &r);
    const char *node = json_string_value(json_object_get(r.body, "node"));
    const char *error = json_string_value(json_object_get(r.body, "error"));
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    }
    if (rc == DONE && error != NULL) {
        rc = control_error("the test from node %s failed: %s",
                           node != NULL ? node : "?", error);
    } else if (rc == DONE && !c->json) {
        puts("the test passed");
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

/* ---- set */

/* Is there a "USER:PASSWORD@" before the host? */
static bool url_has_password(const char *value)
{
    const char *scheme_end = strstr(value, "://");
    const char *authority = scheme_end != NULL ? scheme_end + 3 : value;
    size_t len = strcspn(authority, "/@");
    return authority[len] == '@' && memchr(authority, ':', len) != NULL;
}

static bool is_secret(const char *key, const char *value)
{
    if (strcmp(key, "url") == 0 || strcmp(key, "proxy") == 0 ||
        strcmp(key, "connection") == 0) {
        return url_has_password(value) || strstr(value, "password=") != NULL;
    }
    return strcmp(key, "password") == 0 || strcmp(key, "hmac_secret") == 0 ||
           strcmp(key, "bearer_token") == 0 ||
           strcmp(key, "oauth2.client_secret") == 0 ||
           strcasecmp(key, "headers.Authorization") == 0;
}

/* Reads a file, or standard input for "-", without its last line end. Returns
 * NULL after printing an error. The caller frees the text. */
static char *read_value(const char *path)
{
    char *text = mem_zalloc(1, VALUE_MAX + 2);
    struct buf content = {.data = (uint8_t *)text, .cap = VALUE_MAX + 1};
    int error = strcmp(path, "-") == 0
                    ? file_read_fd(&content, fileno(stdin), VALUE_MAX)
                    : file_read(&content, path, VALUE_MAX);
    size_t len = content.len;
    const char *wrong = error != 0 ? strerror(error) : NULL;
    if (error == EFBIG || strlen(text) != len) {
        wrong = "it must be text of at most 64 KiB";
    }
    while (len > 0 && (text[len - 1] == '\n' || text[len - 1] == '\r')) {
        text[--len] = '\0';
    }
    if (wrong != NULL || len == 0) {
        (void)control_error("cannot read %s: %s", path,
                            wrong != NULL ? wrong : "it is empty");
        mem_free(text);
        return NULL;
    }
    return text;
}

/* A setting has either a value or a secret file, so one replaces the other. */
static void remove_counterpart(json_t *sink, const char *key)
{
    static const char files[] = "secret_files.";
    if (strncmp(key, files, sizeof files - 1) == 0) {
        sink_option_remove(sink, key + sizeof files - 1);
    } else {
        (void)json_object_del(json_object_get(sink, "secret_files"), key);
    }
}

static int set_option(json_t *sink, const char *key, const char *value)
{
    if (value[0] == '\0') {
        sink_option_remove(sink, key);
        return DONE;
    }
    if (value[0] != '@' && is_secret(key, value)) {
        return control_usage(
            "%s has a secret, and other users can read the command line; use "
            "%s=@FILE, or %s=@- for standard input",
            key, key, key);
    }
    char *text = value[0] == '@' ? read_value(value + 1) : mem_strdup(value);
    if (text == NULL) {
        return FAILED;
    }
    remove_counterpart(sink, key);
    const char *wrong = sink_option_set(sink, key, text);
    mem_free(text);
    return wrong == NULL ? DONE : control_usage("%s %s", key, wrong);
}

static int set_options(json_t *sink, char *const *words, int count)
{
    int rc = DONE;
    for (int i = 0; i < count && rc == DONE; i++) {
        const char *equals = strchr(words[i], '=');
        if (equals == NULL || equals == words[i]) {
            return control_usage("option %d is not of the form KEY=VALUE",
                                 i + 1);
        }
        char *key = mem_strndup(words[i], (size_t)(equals - words[i]));
        rc = set_option(sink, key, equals + 1);
        mem_free(key);
    }
    return rc;
}

/* Options that are not named keep their values. The API keeps the secrets that
 * it gets back redacted. */
int sinks_set(const struct control *c)
{
    struct api_reply r;
    char *path = control_path(SINKS, c->words[0], "");
    int rc = control_look(c, path, &r);
    json_t *sink =
        rc == DONE && r.status == 200 ? json_incref(r.body) : json_object();
    (void)json_object_del(sink, "paused");
    if (rc == DONE) {
        rc = set_options(sink, c->words + 1, c->count - 1);
    }
    if (rc == DONE) {
        rc = control_change(c, "PUT", path, json_incref(sink));
    }
    json_decref(sink);
    api_reply_close(&r);
    mem_free(path);
    return rc;
}
