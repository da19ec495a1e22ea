#include "broker/route/ended_groups.h"

#include "broker/mqtt/share_defaults.h"
#include "broker/route/exchange.h"

#include <criterion/criterion.h>

#define WATCH_MS (SHARE_DEFAULT_LINGER_S * UINT64_C(1000))

static void end_group(struct ended_groups *all, uint64_t id, const char *full,
                      uint64_t now_ms)
{
    ended_groups_add(all, &(struct exchange_route){.group = id,
                                                   .full = bytes_str(full),
                                                   .filter = bytes_str("t")});
    ended_groups_note_message(all, bytes_str("other"), now_ms);
}

Test(ended_groups, a_later_group_does_not_prolong_an_earlier_one)
{
    struct ended_groups all = {0};
    end_group(&all, 1, "$share/early/t", 1);
    end_group(&all, 2, "$share/late/t", WATCH_MS);
    cr_assert_eq(all.count, 2);

    ended_groups_note_message(&all, bytes_str("t"), WATCH_MS + 1);
    struct memory_group_record missed[MEMORY_GROUPS_MAX];
    cr_assert_eq(memory_groups_list(MEMORY_GROUP_MISS, WATCH_MS + 1, 1, missed),
                 1);
    cr_assert_eq(missed[0].group, 2);
    cr_assert_eq(all.count, 0);
    ended_groups_close(&all);
}
