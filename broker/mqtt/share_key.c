#include "broker/mqtt/share_key.h"

#include "broker/mqtt/property.h"

#define IDENTITY_SEED UINT64_C(0x636c69656e74)
#define KEY_SEED      UINT64_C(0x6b657973)

uint64_t share_identity(struct bytes client_id)
{
    return hash_stable(IDENTITY_SEED, client_id.p, client_id.len);
}

struct bytes share_key_text(struct bytes name, struct bytes topic,
                            struct bytes properties)
{
    struct reader r = reader_of(properties);
    struct property p;
    struct bytes text = topic;
    while (name.len > 0 && reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal(p.value, name)) {
            text = p.pair;
            break;
        }
    }
    return text;
}

uint64_t share_key_hash(struct bytes text)
{
    return hash_stable(KEY_SEED, text.p, text.len);
}

uint64_t share_key_of_message(struct bytes name, struct bytes topic,
                              struct bytes properties)
{
    return share_key(share_key_hash(share_key_text(name, topic, properties)));
}
