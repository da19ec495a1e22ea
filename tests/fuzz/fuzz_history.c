/* The history's records: the field reader accepts any input, and any strings
 * make a record that is valid JSON and that reads back as it was escaped. */
#include "broker/mqtt/timer_tag.h"
#include "broker/state/ground/history_record.h"

#include <assert.h>
#include <jansson.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); /* NOLINT */

/* Returns the number of fields. */
static size_t read_fields(struct bytes record, struct bytes *topic)
{
    struct reader r = reader_of(record);
    struct history_field field;
    size_t count = 0;
    for (; history_field_next(&r, &field); count++) {
        assert(history_field_key(&field).len <= field.value.len);
        if (bytes_equal_str(field.name, "topic")) {
            *topic = field.value;
        }
    }
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) /* NOLINT */
{
    static struct history_calendar calendar;
    const struct bytes input = bytes_of(data, size);
    struct bytes topic = {0};
    (void)read_fields(input, &topic);

    const struct timer_tag tag = timer_tag_decode(input);
    assert(tag.encoded.len <= TIMER_TAG_MAX && tag.encoded.len <= size);
    const struct history_record record = {.name = tag.name,
                                          .topic = input,
                                          .error = input,
                                          .count = size,
                                          .ended_ms = tag.id};
    struct buf json = {0};
    struct buf escaped = {0};
    history_record_encode(&json, &record, &calendar);
    history_escape(&escaped, input);
    json_t *parsed =
        json_loadb((const char *)json.data, json.len, JSON_ALLOW_NUL, NULL);
    topic = (struct bytes){0};
    size_t fields = read_fields(buf_bytes(&json), &topic);
    assert(parsed != NULL && json_object_size(parsed) == fields);
    assert(bytes_equal(topic, buf_bytes(&escaped)));
    json_decref(parsed);
    buf_close(&json);
    buf_close(&escaped);
    return 0;
}
