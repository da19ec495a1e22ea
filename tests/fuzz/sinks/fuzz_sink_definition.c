/* A sink's definition: a JSON object, or lines of KEY=VALUE. What is accepted
 * can be stored, and is unchanged when its redacted form is sent back. The
 * input is also read as a stored record. */
#include "base/mem.h"
#include "broker/sinks/definition.h"
#include "broker/sinks/option.h"

#include <assert.h>

/* NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static json_t *parse_lines(const uint8_t *data, size_t size)
{
    json_t *body = json_object();
    char *text = mem_strndup((const char *)data, size);
    char *rest = text;
    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        const char *key = strsep(&line, "=");
        if (line != NULL) {
            (void)sink_option_set(body, key, line);
        } else {
            sink_option_remove(body, key);
        }
    }
    mem_free(text);
    return body;
}

static void check_round_trip(struct bytes value)
{
    char error[SINK_ERROR_SIZE];
    struct sink_record record;
    struct sink_record next;
    struct sink_definition before;
    struct sink_definition after;
    struct buf again = {0};
    assert(sink_record_decode(&record, value));
    json_t *shown = sink_definition_show(&record, false);
    assert(sink_definition_encode(&again, shown, &record, error) == 0);
    assert(sink_record_decode(&next, buf_bytes(&again)));
    assert(sink_definition_load(&before, record.options, error) == 0);
    assert(sink_definition_load(&after, next.options, error) == 0);
    assert(json_equal(before.settings, after.settings));
    assert(before.secret_files == NULL ||
           json_equal(before.secret_files, after.secret_files));
    const char *setting = NULL;
    json_t *file = NULL;
    json_object_foreach(after.secret_files, setting, file)
    {
        const char *name = json_string_value(file);
        assert(name[0] != '/' && name[0] != '.' && strstr(name, "/.") == NULL);
    }
    sink_definition_close(&after);
    sink_definition_close(&before);
    json_decref(shown);
    buf_close(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char error[SINK_ERROR_SIZE] = "";
    struct buf value = {0};
    struct sink_record record;
    json_t *body = json_loadb((const char *)data, size, JSON_ALLOW_NUL, NULL);
    if (!json_is_object(body)) {
        json_decref(body);
        body = parse_lines(data, size);
    }
    if (sink_definition_encode(&value, body, NULL, error) == 0) {
        check_round_trip(buf_bytes(&value));
    } else {
        assert(error[0] != '\0' && value.len == 0);
    }
    if (sink_record_decode(&record, bytes_of(data, size))) {
        json_decref(sink_definition_show(&record, false));
    }
    json_decref(body);
    buf_close(&value);
    return 0;
}
