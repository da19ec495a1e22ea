#include "broker/mqtt/step_tag.h"

#include "base/utf8.h"

static bool fits(struct bytes name)
{
    return name.len > 0 && name.len <= SCHEDULE_ID_MAX;
}

struct bytes step_tag_cut_owner(struct bytes owner)
{
    return utf8_truncate(owner, STEP_TAG_OWNER_MAX);
}

void step_tag_encode(struct buf *out, const struct step_tag *tag)
{
    buf_clear(out);
    if (fits(tag->name)) {
        struct bytes owner = step_tag_cut_owner(tag->owner);
        buf_add_uvarint(out, tag->id);
        buf_add_blob(out, tag->name);
        buf_add(out, owner.p, owner.len);
    }
}

struct step_tag step_tag_decode(struct bytes encoded)
{
    struct reader r = reader_of(encoded);
    struct step_tag tag = {.id = reader_uvarint(&r)};
    tag.name = reader_blob(&r);
    tag.owner = reader_bytes(&r, reader_left(&r));
    return !r.failed && fits(tag.name) ? tag : (struct step_tag){0};
}
