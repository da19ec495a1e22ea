#include "broker/mqtt/share_edit.h"

#include <criterion/criterion.h>

static void expect(const char *stored, const char *edit, bool inherits_pause,
                   const char *result)
{
    struct buf out = {0};
    cr_assert(share_edit_apply(&out, bytes_str(edit), bytes_str(stored),
                               inherits_pause));
    buf_add_u8(&out, 0);
    cr_assert_str_eq((const char *)out.data, result, "%s: %s", stored, edit);
    buf_close(&out);
}

Test(share_edit, a_pause_keeps_the_other_words_in_order)
{
    expect("", "!pause", false, "paused=true");
    expect("declared=true", "!pause", false, "declared=true paused=true");
    expect("prefetch=1", "!pause", false, "paused=true prefetch=1");
    expect("key=paused=x paused=false prefetch=1 strategy=local", "!pause",
           false, "key=paused=x paused=true prefetch=1 strategy=local");
}

Test(share_edit, a_resume_overrides_only_an_inherited_pause)
{
    expect("paused=true", "!resume", false, "");
    expect("grace_s=1 paused=true prefetch=1", "!resume", false,
           "grace_s=1 prefetch=1");
    expect("", "!resume", true, "paused=false");
    expect("paused=true prefetch=1", "!resume", true,
           "paused=false prefetch=1");
}

Test(share_edit, new_words_keep_a_pause_unless_they_name_it)
{
    expect("grace_s=1", "!set prefetch=2", false, "prefetch=2");
    expect("grace_s=1 paused=true", "!set max_age_s=5 prefetch=2", false,
           "max_age_s=5 paused=true prefetch=2");
    expect("paused=true", "!set paused=false", false, "paused=false");
}

Test(share_edit, other_text_is_not_an_edit)
{
    static const char *const texts[] = {"", "paused=true", "!", "!pause ",
                                        "!set"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct buf out = {0};
        cr_assert_not(
            share_edit_apply(&out, bytes_str(texts[i]), bytes_str(""), false));
        cr_assert_eq(out.len, 0);
    }
}

Test(share_edit, undeclaring_overrides_only_an_inherited_declaration)
{
    struct bytes stored = bytes_str("ack_timeout_s=9 declared=true fair=true");
    struct buf out = {0};
    share_edit_undeclare(&out, stored, false);
    cr_assert(bytes_equal_str(buf_bytes(&out), "ack_timeout_s=9 fair=true"));
    buf_clear(&out);
    share_edit_undeclare(&out, stored, true);
    cr_assert(bytes_equal_str(buf_bytes(&out),
                              "ack_timeout_s=9 declared=false fair=true"));
    buf_close(&out);
}
