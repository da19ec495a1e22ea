#include "cluster/core/greeting.h"

void greeting_encode(const struct greeting *g, struct buf *out)
{
    buf_add_u64(out, g->own);
    buf_add_u64(out, g->yours);
    buf_add_u64(out, g->term);
    buf_add_u64(out, g->match);
    buf_add_u32(out, 0); /* unused */
    buf_add_u8(out, g->blank);
    formation_greeting_encode(&g->formation, out);
    data_report_encode(&g->data, out);
    buf_add_u32(out, g->serving_level);
    buf_add_u64(out, g->data.restored_index);
    buf_add_blob(out, bytes_str(g->data.restored_at));
}

/* The previous release sends none of it. */
static void restore_decode(struct data_report *r, struct reader *in)
{
    if (reader_left(in) == 0) {
        return;
    }
    r->restored_index = reader_u64(in);
    struct bytes address = reader_blob(in);
    if (address.len >= sizeof r->restored_at) {
        in->failed = true;
    } else {
        (void)bytes_put((uint8_t *)r->restored_at, address);
    }
}

bool greeting_decode(struct greeting *g, struct reader *in)
{
    g->own = reader_u64(in);
    g->yours = reader_u64(in);
    g->term = reader_u64(in);
    g->match = reader_u64(in);
    (void)reader_u32(in);
    g->blank = reader_u8(in) != 0;
    formation_greeting_decode(&g->formation, in);
    data_report_decode(&g->data, in);
    g->serving_level = reader_left(in) > 0 ? reader_u32(in) : 0;
    restore_decode(&g->data, in);
    g->data.used = g->data.used || g->yours != 0;
    return !in->failed;
}
