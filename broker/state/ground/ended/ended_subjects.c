/* Finds the owners that may have settled a name on a topic.
 *
 * A digest includes its owner, so a name can only be looked up for one owner at
 * a time. That is too slow for thousands of owners. So the index also has an
 * entry for each subject, which leads to the page, and thus to the owner.
 *
 * Those entries would nearly double the memory of a shop's names. So the first
 * few owners that grow large get no more of them, and every search probes these
 * owners instead. Nodes may choose differently, but find the same ends. */
#include "base/hash.h"
#include "broker/state/ground/ended/ended_private.h"

#include <assert.h>

/* In names. */
#define PROBED_WEIGHT_MIN 1024U

static uint64_t hash_of(const struct ended *e, uint32_t subject)
{
    return hash_u64(subject ^ ~e->salt);
}

/* ENDED_PROBED_MAX if it has none. NULL finds a free place. */
static size_t place_of(const struct ended *e, const struct ended_holder *h)
{
    size_t place = 0;
    while (place < ENDED_PROBED_MAX && e->probed[place] != h) {
        place++;
    }
    return place;
}

void ended_subjects_open_page(struct ended *e, struct ended_page *page)
{
    const struct ended_holder *h = page->holder;
    size_t place = place_of(e, h);
    if (place == ENDED_PROBED_MAX && h->has_subjects &&
        h->weight >= PROBED_WEIGHT_MIN) {
        place = place_of(e, NULL);
    }
    page->indexes_subjects = place == ENDED_PROBED_MAX;
    if (!page->indexes_subjects) {
        e->probed[place] = h;
    }
}

void ended_subjects_forget_holder(struct ended *e, const struct ended_holder *h)
{
    size_t place = place_of(e, h);
    if (place < ENDED_PROBED_MAX) {
        e->probed[place] = NULL;
    }
}

void ended_subjects_add(struct ended *e, struct ended_page *page,
                        uint32_t subject)
{
    if (subject != 0 && page->indexes_subjects) {
        assert(page->subjects < ENDED_PAGE_NAMES);
        tag_index_add(&e->index, hash_of(e, subject), page->number);
        page->subjects++;
        page->holder->has_subjects = true;
    }
}

void ended_subjects_remove(struct ended *e, struct ended_page *page,
                           uint32_t subject)
{
    if (subject != 0 && page->indexes_subjects) {
        assert(page->subjects > 0);
        tag_index_remove(&e->index, hash_of(e, subject), page->number);
        page->subjects--;
    }
}

void ended_owners_of_subject(const struct ended *e, uint32_t subject,
                             ended_owner_fn *fn, void *ctx)
{
    for (size_t i = 0; i < ENDED_PROBED_MAX; i++) {
        if (e->probed[i] != NULL && !fn(ctx, e->probed[i]->owner)) {
            return;
        }
    }
    uint32_t cursor = 0;
    const struct ended_page *page = NULL;
    do {
        page = tag_index_next(&e->index, hash_of(e, subject), &cursor);
    } while (page != NULL && fn(ctx, page->holder->owner));
}
