#include "broker/mqtt/share_edit.h"

#include <string.h>

#define PAUSED   "paused="
#define DECLARED "declared="

/* Words, split at the place of one keyword. Any part may be empty. */
struct parts {
    struct bytes before, word, after;
};

static bool starts_with(struct bytes text, const char *prefix)
{
    size_t len = strlen(prefix);
    return text.len >= len && memcmp(text.p, prefix, len) == 0;
}

static bool sorts_before(struct bytes word, const char *keyword)
{
    size_t len = word.len < strlen(keyword) ? word.len : strlen(keyword);
    return memcmp(word.p, keyword, len) < 0;
}

static struct parts split(struct bytes words, const char *keyword)
{
    struct parts parts = {0};
    size_t at = 0;
    while (at < words.len) {
        const uint8_t *space = memchr(words.p + at, ' ', words.len - at);
        size_t end = space == NULL ? words.len : (size_t)(space - words.p);
        struct bytes word = bytes_of(words.p + at, end - at);
        if (sorts_before(word, keyword)) {
            parts.before = bytes_of(words.p, end);
        } else if (starts_with(word, keyword)) {
            parts.word = word;
        } else {
            parts.after = bytes_of(words.p + at, words.len - at);
            break;
        }
        at = end + 1;
    }
    return parts;
}

static void join(struct buf *out, const struct parts *parts)
{
    const struct bytes all[] = {parts->before, parts->word, parts->after};
    size_t start = out->len;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (all[i].len > 0) {
            buf_add_str(out, out->len > start ? " " : "");
            buf_add(out, all[i].p, all[i].len);
        }
    }
}

bool share_edit_apply(struct buf *out, struct bytes edit, struct bytes stored,
                      bool inherits_pause)
{
    struct parts parts = split(stored, PAUSED);
    if (bytes_equal_str(edit, SHARE_EDIT_PAUSE)) {
        parts.word = bytes_str(PAUSED "true");
    } else if (bytes_equal_str(edit, SHARE_EDIT_RESUME)) {
        parts.word = bytes_str(inherits_pause ? PAUSED "false" : "");
    } else if (starts_with(edit, SHARE_EDIT_SET)) {
        size_t skip = strlen(SHARE_EDIT_SET);
        struct bytes paused = parts.word;
        parts = split(bytes_of(edit.p + skip, edit.len - skip), PAUSED);
        parts.word = parts.word.len > 0 ? parts.word : paused;
    } else {
        return false;
    }
    join(out, &parts);
    return true;
}

void share_edit_undeclare(struct buf *out, struct bytes stored,
                          bool inherits_declaration)
{
    struct parts parts = split(stored, DECLARED);
    parts.word = bytes_str(inherits_declaration ? DECLARED "false" : "");
    join(out, &parts);
}
