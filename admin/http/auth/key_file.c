#include "admin/http/auth/key_file.h"

#include "admin/http/auth/accounts.h"
#include "admin/http/auth/keys.h"
#include "admin/http/core/wipe.h"
#include "base/io/file.h"
#include "base/text.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>

static struct bytes trim(struct bytes text)
{
    while (text.len > 0 && isspace(text.p[0])) {
        text = bytes_of(text.p + 1, text.len - 1);
    }
    while (text.len > 0 && isspace(text.p[text.len - 1])) {
        text.len--;
    }
    return text;
}

/* Removes and returns the trimmed text before the first `separator`. */
static struct bytes cut(struct bytes *text, uint8_t separator)
{
    if (text->len == 0) {
        return *text;
    }
    const uint8_t *at = memchr(text->p, separator, text->len);
    size_t len = at == NULL ? text->len : (size_t)(at - text->p);
    struct bytes head = bytes_of(text->p, len);
    len += at != NULL;
    *text = bytes_of(text->p + len, text->len - len);
    return trim(head);
}

static enum role parse_role(struct bytes name)
{
    uint8_t lower[16];
    if (name.len == 0) {
        return ROLE_ADMINISTRATOR;
    }
    if (name.len > sizeof lower) {
        return ROLE_NONE;
    }
    for (size_t i = 0; i < name.len; i++) {
        lower[i] = (uint8_t)tolower(name.p[i]);
    }
    return role_parse(bytes_of(lower, name.len));
}

/* Returns NULL, or what is wrong with the line. */
static const char *add_key(json_t *keys, struct bytes line)
{
    struct bytes name = cut(&line, ':');
    struct bytes secret = cut(&line, ':');
    enum role role = parse_role(trim(line));
    if (name.len == 0 || secret.len == 0) {
        return "expected KEY:SECRET or KEY:SECRET:ROLE";
    }
    if (name.len > AUTH_NAME_MAX || secret.len > PASSWORD_LEN_MAX) {
        return "a key has at most 64 bytes, and a secret at most 256";
    }
    if (role == ROLE_NONE) {
        return "the role must be administrator, viewer, monitor, publisher or "
               "backup, and the secret must not contain ':'";
    }
    if (json_object_getn(keys, (const char *)name.p, name.len) != NULL) {
        return "the key is defined twice";
    }
    json_t *key = key_create(secret, role);
    json_object_set_new(key, "desc", json_string("from admin_api_key_file"));
    return json_object_setn_new(keys, (const char *)name.p, name.len, key) == 0
               ? NULL
               : "the key is not valid UTF-8";
}

json_t *key_file_parse(struct bytes content, char error[KEY_FILE_ERROR_SIZE])
{
    struct buf text = {0};
    json_t *keys = json_object();
    const char *problem =
        text_decode_file(&text, content) == 0 ? NULL : "malformed UTF-16";
    struct bytes rest = buf_bytes(&text);
    size_t number = 0;
    while (problem == NULL && rest.len > 0) {
        struct bytes line = cut(&rest, '\n');
        number++;
        if (line.len > 0 && line.p[0] != '#') {
            problem = add_key(keys, line);
        }
    }
    buf_wipe(&text);
    if (problem != NULL) {
        (void)snprintf(error, KEY_FILE_ERROR_SIZE, "line %zu: %s",
                       number > 0 ? number : 1, problem);
        json_decref(keys);
        return NULL;
    }
    return keys;
}

json_t *key_file_load(const char *path, char error[KEY_FILE_ERROR_SIZE])
{
    char cause[KEY_FILE_ERROR_SIZE] = "the file is larger than 1 MiB";
    struct buf content = {0};
    json_t *keys = NULL;
    if (path == NULL) {
        return json_object();
    }
    (void)buf_reserve(&content, KEY_FILE_BYTES_MAX + 1);
    int rc = file_read(&content, path, KEY_FILE_BYTES_MAX);
    if (rc == 0) {
        keys = key_file_parse(buf_bytes(&content), cause);
    }
    if (keys == NULL) {
        (void)snprintf(error, KEY_FILE_ERROR_SIZE,
                       "admin_api_key_file %.100s: %.130s", path,
                       rc != 0 && rc != EFBIG ? strerror(rc) : cause);
    }
    buf_wipe(&content);
    return keys;
}
