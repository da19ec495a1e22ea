/* Property lists. The first byte chooses the place and (bit 7) the sender, the
 * rest is a list with its length. */
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/topic.h"

#include <assert.h>
#include <jansson.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Writes the list again, property by property. */
static void rebuild(struct buf *out, struct bytes raw)
{
    struct reader r = reader_of(raw);
    struct property p;
    while (property_next(&r, &p)) {
        assert(p.raw.len >= 2 && p.raw.p[0] == p.id);
        if (p.id == PROPERTY_USER) {
            property_put_pair(out, p.value, p.pair);
        } else {
            buf_add(out, p.raw.p, p.raw.len);
        }
    }
    assert(reader_done(&r));
}

/* Subscribers get the key and no condition, and a relay asks for nothing. */
static void check_step(struct bytes raw)
{
    struct step step = {0};
    struct buf out = {0};
    if (step_parse_properties(&step, raw) == STEP_OK) {
        struct step again = {0};
        step_put_forwarded(&out, &step, raw, (struct bytes){0});
        assert(step_parse_properties(&again, buf_bytes(&out)) == STEP_OK);
        assert(bytes_equal(again.key, step.key));
        assert(bytes_equal(job_result_topic_of(buf_bytes(&out)), step.result));
        assert(again.job == 0 && again.cancel.len == 0);
        assert(step.set.number <= JOB_SET_SIZE_MAX &&
               again.set.action == JOB_SET_NONE);
    }
    buf_clear(&out);
    assert(!step_put_relayed(&out, raw) ||
           !step_is_requested(bytes_str("t"), buf_bytes(&out)));
    buf_close(&out);
}

/* A failure is valid JSON, whatever error text the consumer has sent. */
static void check_failure(struct bytes error)
{
    struct buf list = {0};
    struct buf payload = {0};
    job_failure_put(&list, &payload, bytes_str("rejected"), error);
    assert(bytes_equal_str(job_failure_of(buf_bytes(&list)), "rejected"));
    json_t *json = json_loadb((const char *)payload.data, payload.len,
                              JSON_ALLOW_NUL, NULL);
    assert(json_object_size(json) == 2);
    const json_t *text = json_object_get(json, "error");
    assert(!utf8_valid(error) ||
           bytes_equal(error, bytes_of(json_string_value(text),
                                       json_string_length(text))));
    json_decref(json);
    buf_close(&list);
    buf_close(&payload);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    int where = PACKET_CONNECT + (data[0] & 0x7F) % PROPERTY_IN_WILL;
    bool from_client = (data[0] & 0x80) == 0;
    struct reader r = reader_of(bytes_of(data + 1, size - 1));
    struct properties p;
    int rc = property_decode(&p, &r, where, from_client);
    if (rc == 0 && p.raw.len > 0) {
        struct buf out = {0};
        rebuild(&out, p.raw);
        assert(bytes_equal(buf_bytes(&out), p.raw));
        buf_close(&out);
        check_step(p.raw);
    }
    assert(rc == 0 || rc == -REASON_MALFORMED_PACKET ||
           rc == -REASON_PROTOCOL_ERROR || rc == -REASON_TOPIC_ALIAS_INVALID);

    /* A walk over what was not validated must end too. */
    r = reader_of(bytes_of(data + 1, size - 1));
    struct property one;
    size_t total = 0;
    while (property_next(&r, &one)) {
        total += one.raw.len;
    }
    assert(total <= size);
    check_failure(bytes_of(data + 1, size - 1));
    return 0;
}
