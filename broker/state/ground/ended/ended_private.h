/* What the files of this folder share. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_ENDED_ENDED_PRIVATE_H
#define BROKER_STATE_GROUND_ENDED_ENDED_PRIVATE_H

#include "broker/state/ground/ended/ended.h"
#include "broker/state/ground/store/tag_index.h"

/* How many large owners are spared the index of subjects. */
#define ENDED_PROBED_MAX 4U

/* An owner with at least one page. */
struct ended_holder {
    struct hashmap_node node;
    struct list pages; /* oldest first */
    uint64_t weight;
    struct pair rank; /* in ended.ranking; zero: not there */
    struct delayed_owner owner;
    bool has_subjects; /* it has had an end with one; not replicated */
    uint8_t name[];
};

struct ended_page {
    struct list link, holder_link;
    struct ended_holder *holder;
    uint64_t key, first_ms;
    union {
        struct ended_value *value;
        uint64_t hash; /* if it is on the disk only: rows_hash() */
    };
    uint32_t number;    /* in ended.index */
    uint16_t disk_page; /* if it is on the disk only: see struct row */
    uint8_t count;
    unsigned visible : 7; /* entries that no later page hides */
    unsigned is_on_disk : 1;
    uint8_t reused; /* entries that hid an earlier one; not replicated */
    bool is_recent; /* see ended.recent */
    uint8_t losses; /* enum ended_loss, as in its row */
    /* Not replicated: see ended_subjects.c. */
    bool indexes_subjects;
    uint8_t subjects; /* its entries in ended.index for those */
};

/* The rows that are in memory. */
struct ended_values {
    struct rows *rows;
    struct row_source source;
    struct list by_generation;
    size_t on_disk; /* pages whose rows are not here */
    /* One command looks a name up several times. */
    struct ended_last_read {
        const struct ended_page *page; /* may be NULL */
        struct buf row;
        uint64_t count; /* of all reads */
    } *last_read;
};

struct ended {
    uint64_t basic_limit, disk_bytes;
    uint64_t limit; /* follows from those, and from the three sums */
    uint64_t weight, memory_bytes, page_count;
    uint64_t names;
    /* Oldest first. The newest is never removed, so no key is used twice. */
    struct list pages;
    /* The first of the newest pages whose growth is half of the limit, or of
     * all pages if theirs is less; the list's head if there are none. */
    struct list *recent;
    uint64_t recent_growth;
    struct hashmap holders;
    /* Each holder's weight, and the complement of its oldest page's key. */
    struct pairs ranking;
    struct u64map oldest; /* those pages, by key */
    /* Not replicated. It keeps clients from choosing slots of the index. */
    uint64_t salt;
    struct tag_index index; /* the visible entries, and their subjects */
    /* Not replicated: see ended_subjects.c. A free place is NULL. */
    const struct ended_holder *probed[ENDED_PROBED_MAX];
    bool records_losses;
    struct ended_values values;
};

static inline uint64_t ended_page_until_ms(const struct ended_page *page)
{
    return page->first_ms + ENDED_SPAN_MS + ENDED_KEEP_MS;
}

/* ---- ended.c */

/* NULL if the owner has no page. */
struct ended_holder *ended_find_holder(const struct ended *e,
                                       struct delayed_owner owner);

/* ---- ended_subjects.c */

/* Call for a new page, and before a holder is freed. */
void ended_subjects_open_page(struct ended *e, struct ended_page *page);
void ended_subjects_forget_holder(struct ended *e,
                                  const struct ended_holder *h);
/* Call when an entry of the page becomes visible, and when it is hidden or
 * replaced. `subject` may be 0. */
void ended_subjects_add(struct ended *e, struct ended_page *page,
                        uint32_t subject);
void ended_subjects_remove(struct ended *e, struct ended_page *page,
                           uint32_t subject);

/* ---- ended_losses.c */

/* The losses that the holder's next page takes over. */
uint8_t ended_losses_inherited(const struct ended *e,
                               const struct ended_holder *h);
/* Call before a page is removed that has expired, or exceeds the limit. */
void ended_losses_record(struct ended *e, const struct ended_page *page,
                         bool exceeds_limit);

/* ---- ended_values.c */

void ended_values_init(struct ended_values *vs, struct rows *rs);
void ended_values_close(struct ended_values *vs);
/* Gives a new page a row with its header. A loaded row is not written again. */
struct buf *ended_value_create(struct ended_values *vs, struct ended_page *page,
                               bool is_loaded);
/* Valid until the next call here. Empty if the source is closed. */
struct bytes ended_value_read(const struct ended_values *vs,
                              const struct ended_page *page);
/* Returns the row, which the caller changes between these two calls. */
struct buf *ended_value_edit(struct ended_values *vs, struct ended_page *page);
void ended_value_edited(struct ended_values *vs, struct ended_page *page);
/* Frees the memory of a row that the disk has. */
void ended_value_evict(struct ended_values *vs, struct ended_page *page);
void ended_value_remove(struct ended_values *vs, struct ended_page *page);
/* Evicts some rows. True if more can be evicted now. */
bool ended_values_step(struct ended_values *vs);

/* ---- ended_limit.c */

/* How many entries a page takes at most. */
uint64_t ended_page_capacity(const struct ended *e);
/* Add a page to the sums of the store and of its holder, and take it out again.
 * Its count and `reused` may change only while it is out. */
void ended_count_page(struct ended *e, const struct ended_page *page);
void ended_uncount_page(struct ended *e, const struct ended_page *page);
uint64_t ended_holder_bytes(const struct ended_holder *h);
/* Call after the sums have changed. */
void ended_review_limit(struct ended *e);
/* Moves ended.recent by at most so many pages; the next call goes on. */
void ended_review_recent(struct ended *e, size_t steps);
/* The page that must go because of the limit, or NULL. */
struct ended_page *ended_excess_page(const struct ended *e);

#endif
