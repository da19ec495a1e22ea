#include "plugins/sinks/postgresql/settings.h"

#include "plugins/libpq/conninfo.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <libpq-fe.h>
#include <stdio.h>

#define IDENTIFIER_MAX 63u

static bool is_table_name(const char *name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789_"
                                  "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    size_t size = strspn(name, letters);
    if (name[size] == '.' && size > 0 && size <= IDENTIFIER_MAX) {
        name += size + 1;
        size = strspn(name, letters);
    }
    return size > 0 && size <= IDENTIFIER_MAX && name[size] == '\0';
}

static int read_parameters(struct postgresql_settings *out, const json_t *array,
                           char *error)
{
    out->parameter_count = json_array_size(array);
    if ((out->statement != NULL) != (out->parameter_count > 0)) {
        return sink_error(error, "statement and parameters require each other; "
                                 "give one template for each of $1, $2, ...");
    }
    for (size_t i = 0; i < out->parameter_count; i++) {
        char field[48];
        const json_t *item = json_array_get(array, i);
        (void)snprintf(field, sizeof field, "parameters[%zu]", i);
        out->parameters[i] = json_string_value(item);
        if (sink_field_check_text(field, item, false, error) != 0 ||
            sink_template_check(out->parameters[i], field, error) != 0) {
            return -1;
        }
    }
    return 0;
}

int postgresql_settings_read(struct postgresql_settings *out,
                             const json_t *settings, char *error)
{
    *out = (struct postgresql_settings){0};
    json_t *parameters = NULL;
    unsigned timeout_s = SINK_TIMEOUT_DEFAULT_S;
    const struct sink_field fields[] = {
        {"connection", .text = &out->connection, .required = true,
         .secret = true},
        {"password", .text = &out->password, .secret = true},
        {"table", .text = &out->table},
        {"statement", .text = &out->statement},
        {"parameters", .array = &parameters},
        {"timeout_s", .number = &timeout_s, .min = 1,
         .max = SINK_TIMEOUT_MAX_S},
    };
    if (sink_fields_read(fields, sizeof fields / sizeof fields[0], settings,
                         error) != 0 ||
        postgresql_check_conninfo(out->connection, error) != 0) {
        return -1;
    }
    if (out->table != NULL && out->statement != NULL) {
        return sink_error(error, "give either table or statement, not both");
    }
    if (out->table != NULL && !is_table_name(out->table)) {
        return sink_error(error,
                          "table must be NAME or SCHEMA.NAME, each of 1 to %u "
                          "letters, digits and '_'",
                          IDENTIFIER_MAX);
    }
    if (out->statement != NULL &&
        sink_template_has_placeholder(out->statement)) {
        return sink_error(error, "statement cannot contain \"${\"; write $1, "
                                 "$2, ... and list the values in parameters");
    }
    out->timeout_ms = timeout_s * 1000;
    return read_parameters(out, parameters, error);
}

static void write_option(struct buf *out, const char *keyword,
                         const char *value)
{
    const char *quote =
        value[0] == '\0' || strpbrk(value, " \t\r\n\f\v") != NULL ? "'" : "";
    buf_printf(out, "%s%s=%s", out->len > 0 ? " " : "", keyword, quote);
    for (const uint8_t *p = (const uint8_t *)value; *p != '\0'; p++) {
        if (*p == '\'' || *p == '\\') {
            buf_add_u8(out, '\\');
        }
        buf_add_u8(out, *p);
    }
    buf_add_str(out, quote);
}

json_t *postgresql_settings_redact(const json_t *settings)
{
    json_t *copy = json_deep_copy(settings);
    PQconninfoOption *options = PQconninfoParse(
        json_string_value(json_object_get(copy, "connection")), NULL);
    struct buf shown = {0};
    bool has_secret = options == NULL;
    for (size_t i = 0; options != NULL && options[i].keyword != NULL; i++) {
        if (options[i].val != NULL) {
            /* libpq 18 marks its SCRAM keys as debug options only. */
            bool secret = options[i].dispchar[0] == '*' ||
                          strncmp(options[i].keyword, "scram_", 6) == 0;
            has_secret |= secret;
            write_option(&shown, options[i].keyword,
                         secret ? SINK_REDACTED : options[i].val);
        }
    }
    /* This fails if a percent-encoded value is not UTF-8. */
    if (has_secret &&
        json_object_set_new(copy, "connection",
                            json_stringn((char *)shown.data, shown.len)) != 0) {
        sink_field_redact(copy, "connection");
    }
    sink_field_redact(copy, "password");
    buf_close(&shown);
    PQconninfoFree(options);
    return copy;
}
