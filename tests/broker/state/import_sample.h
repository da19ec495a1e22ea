/* Import records for tests that mix commands at random. */
#ifndef TESTS_BROKER_STATE_IMPORT_SAMPLE_H
#define TESTS_BROKER_STATE_IMPORT_SAMPLE_H

#include "broker/state/ground/import_record.h"

/* Appends a record. The low four bits of `choice` select its type and values.
 */
static inline void import_sample(struct buf *out, unsigned choice,
                                 struct bytes client_id, struct bytes filter)
{
    struct buf list = {0};
    uint8_t qos = (choice & 4) != 0 ? 2 : 1;
    struct import_record r = {
        .type = IMPORT_RETAINED + (choice & 3),
        .client_id = client_id,
        .session = {.expiry_s = (choice & 8) != 0 ? UINT32_MAX : 20},
        .message = {
            .topic = bytes_str("s/a"), .payload = bytes_str("x"), .qos = qos}};
    if (r.type == IMPORT_QUEUED) {
        import_target_put(
            &list, &(struct import_target){.client_id = client_id, .qos = qos});
    } else {
        command_filter_put(
            &list, &(struct command_filter){.full = filter, .qos = qos});
    }
    r.list = buf_bytes(&list);
    import_record_encode(out, &r);
    buf_close(&list);
}

#endif
