#include "admin/avocetctl/deploy/quorum.h"

static bool is(const json_t *member, const char *field)
{
    return json_is_true(json_object_get(member, field));
}

bool quorum_needs_node(const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    const json_t *self = json_object_get(cluster, "self_id");
    bool votes = false;
    unsigned voters = 0;
    unsigned others_up = 0;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (!is(member, "voter")) {
            continue;
        }
        voters++;
        if (json_equal(json_object_get(member, "id"), self)) {
            votes = true;
        } else if (is(member, "live") && is(member, "linked")) {
            others_up++;
        }
    }
    return votes && voters >= 3 && others_up == voters / 2;
}
