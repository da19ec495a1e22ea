#include "admin/avocetctl/deploy/quorum.h"

#include <criterion/criterion.h>

/* One letter for each member, and the first answers: a voter that is up, dead
 * or just cut off, or a replica. */
static bool needs_first(const char *letters)
{
    json_t *members = json_array();
    for (int i = 0; letters[i] != '\0'; i++) {
        char c = letters[i];
        json_t *member =
            json_pack("{s:i,s:b,s:b,s:b}", "id", i + 1, "voter", c != 'r',
                      "live", c != 'd', "linked", c != 'c');
        json_array_append_new(members, member);
    }
    json_t *cluster = json_pack("{s:i,s:o}", "self_id", 1, "members", members);
    bool needs = quorum_needs_node(cluster);
    json_decref(cluster);
    return needs;
}

Test(restart_quorum, the_last_voter_of_a_majority_is_needed)
{
    const char *cases[] = {"uud", "uuc", "uudrr", "uuud", "uuudc"};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_expect(needs_first(cases[i]), "%s", cases[i]);
    }
}

Test(restart_quorum, any_other_node_may_restart)
{
    const char *cases[] = {"u", "uu", "uur", "uuu", "udd", "rudd", "uuuud"};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_expect_not(needs_first(cases[i]), "%s", cases[i]);
    }
}
