/* The history's records. The decoder accepts any input. Whatever it returns,
 * and any strings, make a record that reads back and renders as valid JSON. */
#include "broker/mqtt/step_tag.h"
#include "broker/mqtt/timer_tag.h"
#include "broker/mqtt/topic.h"
#include "broker/state/history/history_json.h"

#include <assert.h>
#include <jansson.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); /* NOLINT */

/* Appends the JSON of the record as it reads back. */
static void store_and_render(struct buf *json,
                             const struct history_record *record)
{
    struct buf encoded = {0};
    struct history_record decoded;
    history_record_encode(&encoded, record);
    bool valid = history_record_decode(&decoded, buf_bytes(&encoded));
    assert(valid);
    history_json_render(json, &decoded);
    json_t *parsed = json_loadb((const char *)json->data, json->len,
                                JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES |
                                    JSON_DECODE_INT_AS_REAL,
                                NULL);
    assert(json_is_string(json_object_get(parsed, "outcome")));
    assert((json_object_get(parsed, "group") != NULL) ==
           (record->group.len > 0));
    json_decref(parsed);
    buf_close(&encoded);
}

static void check_decoder(struct bytes input)
{
    struct history_record record;
    assert(topic_name_valid(history_record_topic(input)));
    if (!history_record_decode(&record, input)) {
        return;
    }
    struct buf direct = {0};
    struct buf stored = {0};
    history_json_render(&direct, &record);
    store_and_render(&stored, &record);
    assert(bytes_equal(buf_bytes(&direct), buf_bytes(&stored)));
    buf_close(&direct);
    buf_close(&stored);
}

static void check_strings(struct bytes input)
{
    const struct timer_tag tag = timer_tag_decode(input);
    assert(tag.encoded.len <= TIMER_TAG_MAX && tag.encoded.len <= input.len);
    assert(identity_all_tags(input).len <= input.len);
    assert(identity_tag_size(input) > 0 ||
           identity_tag_decode(input).id.number == 0);
    struct history_record record = {.name = tag.name,
                                    .topic = input,
                                    .error = input,
                                    .count = input.len,
                                    .ended_ms = tag.id};
    struct buf json = {0};
    history_record_set_properties(&record, input);
    store_and_render(&json, &record);
    buf_close(&json);
}

static void check_step_tag(struct bytes input)
{
    const struct step_tag tag = step_tag_decode(input);
    struct buf encoded = {0};
    step_tag_encode(&encoded, &tag);
    const struct step_tag again = step_tag_decode(buf_bytes(&encoded));
    assert(encoded.len <= STEP_TAG_MAX && again.id == tag.id);
    assert(bytes_equal(again.name, tag.name));
    assert(bytes_equal(again.owner, step_tag_cut_owner(tag.owner)));
    buf_close(&encoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) /* NOLINT */
{
    check_step_tag(bytes_of(data, size));
    check_decoder(bytes_of(data, size));
    check_strings(bytes_of(data, size));
    return 0;
}
