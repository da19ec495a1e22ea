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
    g->data.used = g->data.used || g->yours != 0;
    return !in->failed;
}
