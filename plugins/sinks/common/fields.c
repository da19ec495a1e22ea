#include "plugins/sinks/common/fields.h"

#include "plugins/sinks/common/result.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

int sink_field_check_text(const char *name, const json_t *value, bool secret,
                          char *error)
{
    const char *text = json_string_value(value);
    size_t size = json_string_length(value);
    if (text == NULL || size == 0 || size > SINK_TEXT_MAX ||
        strlen(text) != size) {
        return sink_error(error,
                          "%s must be a string of 1 to %u bytes without NUL",
                          name, SINK_TEXT_MAX);
    }
    if (secret && strstr(text, SINK_REDACTED) != NULL) {
        return sink_error(error,
                          "%s contains " SINK_REDACTED
                          ", which stands for a hidden secret; send the secret "
                          "itself, or name a file with it in secret_files.%s",
                          name, name);
    }
    return 0;
}

static bool is_choice(const char *text, const char *choices)
{
    while (*choices != '\0') {
        size_t size = strcspn(choices, ",");
        if (bytes_equal_str(bytes_of(choices, size), text)) {
            return true;
        }
        choices += size;
        choices += strspn(choices, ", ");
    }
    return false;
}

static int read_text(const struct sink_field *field, const json_t *value,
                     char *error)
{
    if (sink_field_check_text(field->name, value, field->secret, error) != 0) {
        return -1;
    }
    const char *text = json_string_value(value);
    if (field->choices != NULL && !is_choice(text, field->choices)) {
        return sink_error(error, "unknown %s '%.40s'; use one of %s",
                          field->name, text, field->choices);
    }
    if (field->path && text[0] != '/') {
        return sink_error(error, "%s must be an absolute path", field->name);
    }
    *field->text = text;
    return 0;
}

static int read_field(const struct sink_field *field, json_t *value,
                      char *error)
{
    if (field->text != NULL) {
        return read_text(field, value, error);
    }
    if (field->number != NULL) {
        json_int_t number = json_integer_value(value);
        if (!json_is_integer(value) || number < field->min ||
            number > field->max) {
            return sink_error(error, "%s must be an integer from %u to %u",
                              field->name, field->min, field->max);
        }
        *field->number = (unsigned)number;
    } else if (field->flag != NULL) {
        if (!json_is_boolean(value)) {
            return sink_error(error, "%s must be true or false", field->name);
        }
        *field->flag = json_is_true(value);
    } else if (field->any != NULL) {
        *field->any = value;
    } else if (field->array != NULL) {
        if (!json_is_array(value) || json_array_size(value) > SINK_ITEMS_MAX) {
            return sink_error(error, "%s must be an array of at most %u items",
                              field->name, SINK_ITEMS_MAX);
        }
        *field->array = value;
    } else {
        if (!json_is_object(value) ||
            json_object_size(value) > SINK_ITEMS_MAX) {
            return sink_error(error,
                              "%s must be an object with at most %u fields",
                              field->name, SINK_ITEMS_MAX);
        }
        *field->object = value;
    }
    return 0;
}

static int check_known(const struct sink_field *fields, size_t count,
                       const char *name, char *error)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(fields[i].name, name) == 0) {
            return 0;
        }
    }
    struct buf known = {0};
    for (size_t i = 0; i < count; i++) {
        buf_printf(&known, "%s%s", i > 0 ? ", " : "", fields[i].name);
    }
    (void)sink_error(error, "unknown field '%.40s'; this type of sink has %.*s",
                     name, (int)known.len, (const char *)known.data);
    buf_close(&known);
    return -1;
}

int sink_fields_read(const struct sink_field *fields, size_t count,
                     const json_t *settings, char *error)
{
    if (!json_is_object(settings)) {
        return sink_error(error, "the settings must be a JSON object");
    }
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)settings, name, value)
    {
        if (check_known(fields, count, name, error) != 0) {
            return -1;
        }
    }
    for (size_t i = 0; i < count; i++) {
        value = json_object_get(settings, fields[i].name);
        if (value == NULL && fields[i].required) {
            return sink_error(error, "%s is required", fields[i].name);
        }
        if (value != NULL && read_field(&fields[i], value, error) != 0) {
            return -1;
        }
    }
    return 0;
}

int sink_field_check_file(const char *name, const char *path, char *error)
{
    struct stat status;
    if (path == NULL) {
        return 0;
    }
    if (access(path, R_OK) != 0 || stat(path, &status) != 0) {
        return sink_error(error, "cannot read %s %s: %s", name, path,
                          strerror(errno));
    }
    if (!S_ISREG(status.st_mode)) {
        return sink_error(error, "%s %s is not a regular file", name, path);
    }
    return 0;
}

void sink_field_redact(json_t *settings, const char *name)
{
    if (json_object_get(settings, name) != NULL) {
        (void)json_object_set_new(settings, name, json_string(SINK_REDACTED));
    }
}
