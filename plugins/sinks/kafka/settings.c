#include "plugins/sinks/kafka/settings.h"

#include "base/address.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <stdlib.h>

#define NAME_CHARACTERS                                                        \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

bool kafka_topic_is_valid(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.p[i] == '\0' || strchr(NAME_CHARACTERS, name.p[i]) == NULL) {
            return false;
        }
    }
    return name.len > 0 && name.len <= KAFKA_TOPIC_MAX &&
           !bytes_equal_str(name, ".") && !bytes_equal_str(name, "..");
}

/* Accepts HOST:PORT[,HOST:PORT...]. An IPv6 address is in brackets. */
static bool is_server_list(const char *text)
{
    for (;;) {
        size_t len = strcspn(text, ",");
        struct host_port at;
        if (!address_parse(bytes_of(text, len), &at) || at.port == 0 ||
            at.host[0] == '\0' ||
            at.host[strspn(at.host, text[0] == '[' ? "0123456789abcdefABCDEF:."
                                                   : NAME_CHARACTERS)] !=
                '\0') {
            return false;
        }
        if (text[len] == '\0') {
            return true;
        }
        text += len + 1;
    }
}

static int check_topic(const char *template, char *error)
{
    if (sink_template_check(template, "topic", error) != 0) {
        return -1;
    }
    const struct sink_message sample = {
        .id = "1", .topic = bytes_str("t"), .payload = bytes_str("p")};
    struct buf name = {0};
    struct sink_values values = {.message = &sample};
    (void)sink_template_expand(&name, template, &values, SINK_ENCODE_DOTS, "x");
    sink_values_close(&values);
    bool valid = kafka_topic_is_valid(buf_bytes(&name));
    buf_close(&name);
    return valid ? 0
                 : sink_error(error, "invalid topic '%.60s': " KAFKA_TOPIC_RULE,
                              template);
}

static int check_security(const struct kafka_settings *settings, char *error)
{
    if (!settings->tls &&
        (settings->cafile != NULL || settings->certfile != NULL)) {
        return sink_error(error, "cafile and certfile require \"tls\": true");
    }
    if ((settings->certfile != NULL) != (settings->keyfile != NULL)) {
        return sink_error(error, "certfile and keyfile require each other");
    }
    bool uses_sasl = settings->sasl_mechanism != NULL;
    if (uses_sasl != (settings->username != NULL) ||
        uses_sasl != (settings->password != NULL)) {
        return sink_error(
            error, "sasl_mechanism, username and password require each other");
    }
    return 0;
}

int kafka_settings_read(struct kafka_settings *out, const json_t *settings,
                        char *error)
{
    *out = (struct kafka_settings){.compression = "none",
                                   .max_message_bytes = 1000000};
    unsigned timeout_s = SINK_TIMEOUT_DEFAULT_S;
    const struct sink_field fields[] = {
        {"bootstrap_servers", .text = &out->bootstrap_servers,
         .required = true},
        {"topic", .text = &out->topic, .required = true},
        {"key", .text = &out->key},
        SINK_BODY_FIELDS(&out->body),
        {"compression", .text = &out->compression,
         .choices = "none, gzip, snappy, lz4, zstd"},
        {"max_message_bytes", .number = &out->max_message_bytes, .min = 1000,
         .max = 100000000},
        {"timeout_s", .number = &timeout_s, .min = 1,
         .max = SINK_TIMEOUT_MAX_S},
        {"tls", .flag = &out->tls},
        {"cafile", .text = &out->cafile, .path = true},
        {"certfile", .text = &out->certfile, .path = true},
        {"keyfile", .text = &out->keyfile, .path = true},
        {"sasl_mechanism", .text = &out->sasl_mechanism,
         .choices = "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512"},
        {"username", .text = &out->username},
        {"password", .text = &out->password, .secret = true},
    };
    if (sink_fields_read(fields, sizeof fields / sizeof fields[0], settings,
                         error) != 0 ||
        check_topic(out->topic, error) != 0 ||
        (out->key != NULL &&
         sink_template_check(out->key, "key", error) != 0) ||
        sink_body_check(&out->body, error) != 0) {
        return -1;
    }
    if (!is_server_list(out->bootstrap_servers)) {
        return sink_error(error, "bootstrap_servers must be HOST:PORT, or "
                                 "several separated by commas without spaces");
    }
    out->timeout_ms = timeout_s * 1000;
    return check_security(out, error);
}

json_t *kafka_settings_redact(const json_t *settings)
{
    json_t *copy = json_deep_copy(settings);
    sink_field_redact(copy, "password");
    return copy;
}
