#include "admin/http/clients/slow_top.h"

static struct slow_place *place_for(struct slow_top *top, uint64_t rank)
{
    if (top->count < SLOW_TOP_MAX) {
        return &top->v[top->count++];
    }
    struct slow_place *least = &top->v[0];
    for (size_t i = 1; i < top->count; i++) {
        if (slow_rank(&top->v[i].client) < slow_rank(&least->client)) {
            least = &top->v[i];
        }
    }
    return slow_rank(&least->client) < rank ? least : NULL;
}

void slow_top_offer(struct slow_top *top, const struct slow_client *c)
{
    struct slow_place *p = place_for(top, slow_rank(c));
    if (p == NULL) {
        return;
    }
    buf_clear(&p->texts);
    buf_add(&p->texts, c->client_id.p, c->client_id.len);
    buf_add(&p->texts, c->topic.p, c->topic.len);
    p->client = *c;
    p->client.client_id = bytes_of(p->texts.data, c->client_id.len);
    p->client.topic =
        c->topic.len == 0
            ? (struct bytes){0}
            : bytes_of(p->texts.data + c->client_id.len, c->topic.len);
}

void slow_top_close(struct slow_top *top)
{
    for (size_t i = 0; i < top->count; i++) {
        buf_close(&top->v[i].texts);
    }
}
