#include "admin/http/core/json_text.h"

#include "base/mem.h"
#include "plugins/sinks/common/decimals.h"

#include <criterion/criterion.h>
#include <event2/buffer.h>

static void check_text(const json_t *value, const char *expected)
{
    struct evbuffer *out = evbuffer_new();
    json_text_add(out, value);
    cr_assert_eq(evbuffer_add(out, "", 1), 0);
    cr_assert_str_eq((const char *)evbuffer_pullup(out, -1), expected);
    evbuffer_free(out);
}

/* Takes the value. */
static void check_equals_jansson(json_t *value)
{
    cr_assert_not_null(value);
    char *expected = decimals_dump(value, JSON_COMPACT | JSON_ENCODE_ANY);
    check_text(value, expected);
    mem_free(expected);
    json_decref(value);
}

Test(json_text, every_type_is_written_as_jansson_does)
{
    check_equals_jansson(json_loads(
        "{\"z\":[0,-1,10,9223372036854775807,-9223372036854775808],"
        "\"a\":[0.1,-2.0,1e300,1e-7,0.30000000000000004],"
        "\"\":{\"b\\\"\":[true,false,null,[],{},\"\",\"\\u00e4\\u20ac/\"]}}",
        0, NULL));
    check_text(NULL, "null");
}

Test(json_text, every_ascii_character_is_escaped_as_jansson_does)
{
    for (int c = 0; c < 128; c++) {
        const char text[] = {(char)c, 'x', (char)c};
        json_t *object = json_object();
        json_object_setn_new(object, text + 1, 2,
                             json_stringn(text, sizeof text));
        check_equals_jansson(object);
    }
}

Test(json_text, a_text_may_end_anywhere_in_the_buffer)
{
    char text[5000];
    memset(text, 'x', sizeof text);
    for (size_t len = 0; len <= sizeof text; len++) {
        check_equals_jansson(json_pack("[s%,s,i]", text, len, "\n", 12345));
    }
}
