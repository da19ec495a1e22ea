/* Whether names have been forgotten. A removed page leaves a flag in the newest
 * page of all, and in that of its owner. Each new page inherits those flags. */
#include "base/saturating.h"
#include "broker/state/ground/ended/ended_private.h"
#include "broker/state/ground/ended/ended_row.h"

/* There must be a page. */
static struct ended_page *newest_page(const struct ended *e)
{
    return container_of(e->pages.prev, struct ended_page, link);
}

static struct ended_page *newest_page_of(const struct ended_holder *h)
{
    return container_of(h->pages.prev, struct ended_page, holder_link);
}

void ended_record_losses(struct ended *e, bool enabled)
{
    e->records_losses = enabled;
}

uint8_t ended_losses_inherited(const struct ended *e,
                               const struct ended_holder *h)
{
    unsigned losses = 0;
    if (!list_empty(&e->pages)) {
        losses |= newest_page(e)->losses & ENDED_LOSS_ANY;
    }
    if (!list_empty(&h->pages)) {
        losses |= newest_page_of(h)->losses & ENDED_LOSS_OWN;
    }
    return (uint8_t)losses;
}

static void flag(struct ended *e, struct ended_page *page, enum ended_loss loss)
{
    if ((page->losses & loss) == 0) {
        ended_row_add_loss(ended_value_edit(&e->values, page), loss);
        page->losses |= (uint8_t)loss;
        ended_value_edited(&e->values, page);
    }
}

void ended_losses_record(struct ended *e, const struct ended_page *page,
                         bool exceeds_limit)
{
    if (!e->records_losses) {
        return;
    }
    flag(e, newest_page(e), ENDED_LOSS_ANY);
    if (exceeds_limit && newest_page_of(page->holder) != page) {
        flag(e, newest_page_of(page->holder), ENDED_LOSS_OWN);
    }
}

/* Expired pages stay until further names end. */
static uint64_t oldest_name_ms(const struct ended *e, uint64_t now_ms)
{
    const struct ended_page *oldest =
        container_of(e->pages.next, struct ended_page, link);
    if (now_ms > ended_page_until_ms(newest_page(e))) {
        return now_ms;
    }
    if (now_ms > ended_page_until_ms(oldest)) {
        return now_ms - ENDED_KEEP_MS;
    }
    return (newest_page(e)->losses & ENDED_LOSS_ANY) != 0 ? oldest->first_ms
                                                          : 0;
}

uint64_t ended_remembers_since(const struct ended *e,
                               struct delayed_owner owner, uint64_t now_ms)
{
    if (list_empty(&e->pages)) {
        return 0;
    }
    uint64_t since_ms = min_u64(oldest_name_ms(e, now_ms),
                                saturating_sub(now_ms, ENDED_RECENT_MS));
    const struct ended_holder *h = ended_find_holder(e, owner);
    if (h == NULL || (newest_page_of(h)->losses & ENDED_LOSS_OWN) == 0) {
        return since_ms;
    }
    const struct ended_page *oldest =
        container_of(h->pages.next, struct ended_page, holder_link);
    return max_u64(since_ms, oldest->first_ms);
}
