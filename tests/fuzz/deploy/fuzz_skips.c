/* The argument of avocetd --skip, whose places are also those of the crash
 * file. An accepted list has no duplicates, and survives a round trip. */
#include "admin/avocetd/skips.h"

#include <assert.h>
#include <inttypes.h>

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool parse(struct skips *skips, struct buf *text)
{
    buf_add_u8(text, 0);
    bool accepted = skips_parse(skips, (const char *)text->data);
    buf_close(text);
    return accepted;
}

static void check_round_trip(const struct skips *skips)
{
    struct skips again = {0};
    for (size_t i = 0; i < skips->count; i++) {
        const struct command_place place = skips->items[i].place;
        struct buf text = {0};
        buf_printf(&text, "%" PRIu64 ".%" PRIu32, place.index, place.number);
        if (place.message != 0) {
            buf_printf(&text, ".%" PRIu32, place.message);
        }
        bool accepted = parse(&again, &text);
        assert(accepted && again.count == i + 1);
        assert(memcmp(&again.items[i].place, &place, sizeof place) == 0);
    }
    skips_close(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct skips skips = {0};
    struct buf text = {0};
    buf_add(&text, data, size);
    if (parse(&skips, &text)) {
        assert(skips.count > 0 && skips.count <= SKIPS_MAX);
        check_round_trip(&skips);
    }
    skips_close(&skips);
    return 0;
}
