#include "admin/http/walk/search.h"

#include <string.h>

static size_t fold_case(uint8_t out[SEARCH_TEXT_MAX], struct bytes text)
{
    size_t len = text.len < SEARCH_TEXT_MAX ? text.len : SEARCH_TEXT_MAX;
    for (size_t i = 0; i < len; i++) {
        uint8_t c = text.p[i];
        out[i] = c >= 'A' && c <= 'Z' ? (uint8_t)(c - 'A' + 'a') : c;
    }
    return len;
}

bool search_finds(struct bytes part, struct bytes text)
{
    if (part.len == 0 || part.len > text.len) {
        return part.len == 0;
    }
    uint8_t needle[SEARCH_TEXT_MAX];
    uint8_t haystack[SEARCH_TEXT_MAX];
    size_t needle_len = fold_case(needle, part);
    size_t haystack_len = fold_case(haystack, text);
    return memmem(haystack, haystack_len, needle, needle_len) != NULL;
}
