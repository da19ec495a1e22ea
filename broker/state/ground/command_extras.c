#include "broker/state/ground/command_extras.h"

enum {
    WANTED = 1U << 0,
    MISADDRESSED = 1U << 1,
};

static unsigned flags_of(const struct command_publish *p)
{
    return (p->wanted ? WANTED : 0U) | (p->address.len > 0 ? MISADDRESSED : 0U);
}

void command_extras_encode(struct buf *out, const struct command_publish *p)
{
    unsigned flags = flags_of(p);
    if (flags != 0) {
        buf_add_u8(out, (uint8_t)flags);
    }
    if ((flags & MISADDRESSED) != 0) {
        buf_add_blob(out, p->address);
        buf_add_blob(out, p->address_error);
    }
}

void command_extras_decode(struct reader *r, struct command_publish *p)
{
    if (r->failed || reader_left(r) == 0) {
        return;
    }
    unsigned flags = reader_u8(r);
    p->wanted = (flags & WANTED) != 0;
    if ((flags & MISADDRESSED) != 0) {
        p->address = reader_blob(r);
        p->address_error = reader_blob(r);
    }
    r->failed |= flags == 0 || flags != flags_of(p);
}

void command_section_encode(struct buf *out, uint8_t tag, struct bytes list)
{
    if (list.len > 0) {
        buf_add_u8(out, tag);
        buf_add_blob(out, list);
    }
}

struct bytes command_section_decode(struct reader *r, uint8_t tag)
{
    if (reader_left(r) == 0 || *r->p != tag) {
        return (struct bytes){0};
    }
    (void)reader_u8(r);
    struct bytes list = reader_blob(r);
    r->failed |= list.len == 0;
    return list;
}
