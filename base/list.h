/* Intrusive doubly linked list. A link that is in no list points to itself
 * (after list_init) so that list_remove is always safe. */
#ifndef BROKER_BASE_LIST_H
#define BROKER_BASE_LIST_H

#include <stdbool.h>
#include <stddef.h>

#define container_of(ptr, type, member)                                        \
    ((type *)(void *)((char *)(ptr)-offsetof(type, member)))

struct list {
    struct list *next;
    struct list *prev;
};

static inline void list_init(struct list *l)
{
    l->next = l;
    l->prev = l;
}

static inline bool list_empty(const struct list *l)
{
    return l->next == l;
}

static inline void list_insert_between(struct list *prev, struct list *next,
                                       struct list *item)
{
    item->prev = prev;
    item->next = next;
    prev->next = item;
    next->prev = item;
}

static inline void list_push_back(struct list *l, struct list *item)
{
    list_insert_between(l->prev, l, item);
}

static inline void list_push_front(struct list *l, struct list *item)
{
    list_insert_between(l, l->next, item);
}

static inline void list_remove(struct list *item)
{
    item->prev->next = item->next;
    item->next->prev = item->prev;
    list_init(item);
}

/* Moves everything from `from` to the end of `to`. */
static inline void list_splice_back(struct list *to, struct list *from)
{
    if (list_empty(from)) {
        return;
    }
    from->next->prev = to->prev;
    to->prev->next = from->next;
    from->prev->next = to;
    to->prev = from->prev;
    list_init(from);
}

#define LIST_FOREACH_LINK(it, l)                                               \
    for (struct list *it = (l)->next; it != (l); it = it->next)

/* Safe against removal of `it` (only of `it`). */
#define LIST_FOREACH_SAFE(it, l)                                               \
    for (struct list *it = (l)->next, *it##_next = it->next; it != (l);        \
         it = it##_next, it##_next = it->next)

#endif
