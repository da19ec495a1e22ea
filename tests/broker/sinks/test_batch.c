#include "broker/sinks/batch.h"

#include "broker/mqtt/property.h"

#include <criterion/criterion.h>

#define COUNT 100u

Test(batch, each_message_has_its_id_and_its_own_properties)
{
    static struct sink_batch_buffer buffer;
    struct sink_item items[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        struct buf list = {0};
        const char value = (char)('A' + i % 26);
        property_put_bytes(&list, PROPERTY_CONTENT_TYPE, bytes_str("a/b"));
        for (unsigned k = 0; k < i % 3; k++) {
            property_put_pair(&list, bytes_str("k"), bytes_of(&value, 1));
        }
        const struct message_parts parts = {.topic = bytes_str("t"),
                                            .properties = buf_bytes(&list),
                                            .published_ms = 0x1234};
        items[i] = (struct sink_item){.id = 0xab00 + i,
                                      .message = message_create(&parts)};
        buf_close(&list);
    }
    struct sink_batch batch = sink_batch_build(&buffer, items, COUNT, true);
    cr_assert(batch.ordered && batch.count == COUNT);
    cr_assert_str_eq(batch.messages[1].id, "0000000000001234000000000000ab01");
    for (unsigned i = 0; i < COUNT; i++) {
        const struct sink_message *m = &batch.messages[i];
        cr_assert(bytes_equal_str(m->content_type, "a/b"));
        cr_assert_eq(m->user_property_count, i % 3);
        for (unsigned k = 0; k < i % 3; k++) {
            cr_assert_eq(m->user_properties[k].value.p[0], 'A' + i % 26);
        }
        message_unref(items[i].message);
    }
    sink_batch_buffer_close(&buffer);
}
