#include "broker/state/ground/store/names.h"

#include "base/mem.h"

#include <assert.h>

struct name {
    uint64_t refs; /* 0: the number is free */
    uint8_t *text;
    size_t len;
};

/* The text, or else a place that is free, or the next new one. */
static size_t place_of(const struct names *ns, struct bytes text)
{
    size_t empty = ns->count;
    for (size_t i = 0; i < ns->count; i++) {
        const struct name *n = &ns->v[i];
        if (n->refs == 0) {
            empty = i < empty ? i : empty;
        } else if (bytes_equal(bytes_of(n->text, n->len), text)) {
            return i;
        }
    }
    return empty;
}

uint16_t names_take(struct names *ns, struct bytes text)
{
    if (text.len == 0) {
        return 0;
    }
    size_t at = place_of(ns, text);
    bool known = at < ns->count && ns->v[at].refs > 0;
    if (!known && ns->used == NAMES_MAX - 1) {
        return 0;
    }
    if (at == ns->count) {
        ns->v = mem_grow(ns->v, &ns->cap, at + 1, sizeof *ns->v);
        ns->count++;
        ns->v[at] = (struct name){0};
    }
    struct name *n = &ns->v[at];
    if (n->refs == 0) {
        n->text = mem_dup(text.p, text.len);
        n->len = text.len;
        ns->used++;
    }
    n->refs++;
    return (uint16_t)(at + 1);
}

void names_give(struct names *ns, uint16_t number)
{
    if (number == 0) {
        return;
    }
    assert(number <= ns->count && ns->v[number - 1].refs > 0);
    struct name *n = &ns->v[number - 1];
    if (--n->refs == 0) {
        mem_free(n->text);
        *n = (struct name){0};
        ns->used--;
    }
}

struct bytes names_text(const struct names *ns, uint16_t number)
{
    if (number == 0) {
        return (struct bytes){0};
    }
    assert(number <= ns->count && ns->v[number - 1].refs > 0);
    const struct name *n = &ns->v[number - 1];
    return bytes_of(n->text, n->len);
}

void names_close(struct names *ns)
{
    for (size_t i = 0; i < ns->count; i++) {
        mem_free(ns->v[i].text);
    }
    mem_free(ns->v);
    *ns = (struct names){0};
}
