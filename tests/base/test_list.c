#include "base/list.h"

#include <criterion/criterion.h>

struct thing {
    int number;
    struct list link;
};

static struct list head;
static struct thing things[4];

static void fill(void)
{
    list_init(&head);
    for (int i = 0; i < 4; i++) {
        things[i].number = i;
        list_push_back(&head, &things[i].link);
    }
}

TestSuite(list, .init = fill);

/* The numbers in order as one decimal number. */
static int digits(const struct list *l)
{
    int n = 0;
    LIST_FOREACH_LINK (it, l) {
        n = n * 10 + container_of(it, struct thing, link)->number + 1;
    }
    return n;
}

Test(list, items_come_in_the_order_of_pushing)
{
    cr_assert_eq(digits(&head), 1234);
}

Test(list, an_item_can_be_pushed_in_front)
{
    list_remove(&things[2].link);
    list_push_front(&head, &things[2].link);
    cr_assert_eq(digits(&head), 3124);
}

Test(list, removing_twice_does_no_harm)
{
    list_remove(&things[1].link);
    list_remove(&things[1].link);
    cr_assert(list_empty(&things[1].link));
    cr_assert_eq(digits(&head), 134);
}

Test(list, all_items_can_be_removed_while_walking)
{
    int seen = 0;
    LIST_FOREACH_SAFE (it, &head) {
        list_remove(it);
        seen++;
    }
    cr_assert_eq(seen, 4);
    cr_assert(list_empty(&head));
}

Test(list, splice_moves_everything_to_the_end)
{
    struct list other;
    struct thing more = {.number = 4};
    list_init(&other);
    list_splice_back(&head, &other);
    cr_assert_eq(digits(&head), 1234);
    list_push_back(&other, &more.link);
    list_splice_back(&other, &head);
    cr_assert_eq(digits(&other), 51234);
    cr_assert(list_empty(&head));
}
