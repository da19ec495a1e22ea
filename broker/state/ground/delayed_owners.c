#include "broker/state/ground/delayed_owners.h"

#include "base/hash.h"
#include "base/list.h"
#include "base/mem.h"

#include <assert.h>

/* An owner with at least one message. */
struct owner_entry {
    struct hashmap_node node;
    struct list link; /* in by_class */
    uint64_t number;  /* local to this node */
    uint64_t count;
    size_t len;
    bool api;
    uint8_t name[];
};

static struct delayed_owner owner_of(const struct owner_entry *h)
{
    return (struct delayed_owner){h->api, bytes_of(h->name, h->len)};
}

static uint64_t hash_of(struct delayed_owner owner)
{
    return hash_bytes(owner.name.p, owner.name.len);
}

static bool matches(const struct hashmap_node *node, const void *key)
{
    return delayed_owner_equal(
        owner_of(container_of(node, const struct owner_entry, node)),
        *(const struct delayed_owner *)key);
}

static struct owner_entry *find(const struct delayed_owners *all,
                                struct delayed_owner owner)
{
    struct hashmap_node *node =
        hashmap_get(&all->by_name, hash_of(owner), matches, &owner);
    return node == NULL ? NULL : container_of(node, struct owner_entry, node);
}

/* Moves the entry to the list for its new count; to none if that is 0. */
static void set_count(struct delayed_owners *all, struct owner_entry *h,
                      uint64_t count)
{
    h->count = count;
    list_remove(&h->link);
    if (count == 0) {
        return;
    }
    struct list *owners = &all->by_class[63 - __builtin_clzll(count)];
    if (owners->next == NULL) {
        list_init(owners);
    }
    list_push_back(owners, &h->link);
}

void delayed_owners_add(struct delayed_owners *all, struct delayed_owner owner,
                        uint64_t id, bool repeats)
{
    struct owner_entry *h = find(all, owner);
    if (h == NULL) {
        h = mem_zalloc(1, sizeof *h + owner.name.len);
        list_init(&h->link);
        h->number = ++all->last_number;
        h->api = owner.api;
        h->len = owner.name.len;
        bytes_put(h->name, owner.name);
        hashmap_add(&all->by_name, &h->node, hash_of(owner));
    }
    set_count(all, h, h->count + 1);
    if (repeats) {
        pairs_add(&all->repeating, (struct pair){h->number, id});
    }
}

void delayed_owners_remove(struct delayed_owners *all,
                           struct delayed_owner owner, uint64_t id,
                           bool repeats)
{
    struct owner_entry *h = find(all, owner);
    assert(h != NULL);
    if (repeats) {
        bool found =
            pairs_remove(&all->repeating, (struct pair){h->number, id});
        assert(found);
    }
    set_count(all, h, h->count - 1);
    if (h->count == 0) {
        hashmap_remove(&all->by_name, &h->node);
        mem_free(h);
    }
}

bool delayed_owners_has(const struct delayed_owners *all,
                        struct delayed_owner owner)
{
    return find(all, owner) != NULL;
}

uint64_t delayed_owners_first_repeating(const struct delayed_owners *all,
                                        struct delayed_owner owner)
{
    const struct owner_entry *h = find(all, owner);
    if (h == NULL) {
        return 0;
    }
    const struct pair *first =
        pairs_at(&all->repeating,
                 pairs_seek(&all->repeating, (struct pair){h->number, 0}));
    return first != NULL && first->high == h->number ? first->low : 0;
}

/* Inserts the entry into the sorted array, and returns the new length. */
static size_t rank(const struct owner_entry *h, struct delayed_share *out,
                   size_t found, size_t max)
{
    size_t at = found;
    for (; at > 0 && out[at - 1].count < h->count; at--) {
        if (at < max) {
            out[at] = out[at - 1];
        }
    }
    if (at < max) {
        out[at] = (struct delayed_share){owner_of(h), h->count};
    }
    return found < max ? found + 1 : max;
}

size_t delayed_owners_top(const struct delayed_owners *all,
                          struct delayed_share *out, size_t max)
{
    size_t found = 0;
    size_t left = DELAYED_OWNERS_VISITS_MAX;
    for (size_t n = DELAYED_OWNERS_CLASSES; n-- > 0 && found < max;) {
        const struct list *owners = &all->by_class[n];
        for (const struct list *it = owners->next;
             it != NULL && it != owners && left > 0; it = it->next, left--) {
            found = rank(container_of(it, const struct owner_entry, link), out,
                         found, max);
        }
    }
    return found;
}

void delayed_owners_close(struct delayed_owners *all)
{
    size_t cursor = 0;
    struct hashmap_node *node = NULL;
    while ((node = hashmap_next(&all->by_name, &cursor)) != NULL) {
        mem_free(container_of(node, struct owner_entry, node));
    }
    hashmap_close(&all->by_name);
    pairs_close(&all->repeating);
}
