#include "admin/http/auth/token_state.h"

#include <criterion/criterion.h>

#define NOW_MS 1800000000000ULL

static struct token_state at(uint64_t applied, bool stored)
{
    struct token_state s = {.cluster = UINT64_MAX, .applied = applied};
    if (stored) {
        s.stored = true;
        s.used_ms = NOW_MS;
        s.login = (struct auth_login){.user = "ann", .changed_ms = 7};
    }
    return s;
}

static bool is_valid_with(struct token_state own, struct token_state peer)
{
    json_t *answer = token_state_json(&peer);
    token_state_merge(&own, 404, answer);
    token_state_merge(&own, 0, NULL); /* a node that does not answer */
    json_decref(answer);
    return token_is_valid(&own, NOW_MS);
}

Test(token_state, the_node_that_has_applied_more_decides)
{
    cr_expect(is_valid_with(at(5, false), at(6, true)));
    cr_expect(is_valid_with(at(6, true), at(5, false)));
    cr_expect_not(is_valid_with(at(5, true), at(6, false)));
    cr_expect_not(is_valid_with(at(6, false), at(5, true)));
}

Test(token_state, any_node_can_report_a_logout_or_a_use)
{
    struct token_state revoked = at(5, false);
    struct token_state idle = at(6, true);
    revoked.revoked = true;
    idle.used_ms -= (uint64_t)AUTH_TOKEN_MS;
    cr_expect_not(is_valid_with(at(6, true), revoked));
    cr_expect_not(is_valid_with(idle, idle));
    cr_expect(is_valid_with(idle, at(5, true)));
}

Test(token_state, a_node_from_before_a_restore_confirms_nothing)
{
    struct token_state old = at(6, true);
    old.cluster = 1;
    cr_expect_not(is_valid_with(at(5, false), old));
}

Test(token_state, only_a_whole_row_is_decoded)
{
    struct token_state s = at(0, true);
    struct token_state decoded = {0};
    struct buf row = {0};
    token_row_encode(&row, &s);
    for (size_t len = 0; len <= row.len; len++) {
        cr_expect_eq(token_row_decode(&decoded, bytes_of(row.data, len)),
                     len == row.len);
    }
    cr_expect_str_eq(decoded.login.user, "ann");
    cr_expect_eq(decoded.login.changed_ms, 7);
    buf_close(&row);
}
