#include "broker/mqtt/stream_filter.h"

#include "broker/mqtt/property.h"
#include "broker/mqtt/topic.h"

#define OPTION_OFFSET ";offset="

/* The digits of a UNIX time from 2001 to 2286, in each unit. */
enum { DIGITS_S = 10, DIGITS_MS = 13, DIGITS_US = 16 };

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

bool stream_name_valid(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.p[i];
        bool letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!letter && !is_digit(c) && c != '_' && c != '.' && c != '-') {
            return false;
        }
    }
    return name.len > 0 && name.len <= STREAM_NAME_MAX;
}

bool stream_offset_parse(uint64_t *out, struct bytes text)
{
    bool earliest = bytes_equal_str(text, "earliest");
    if (earliest || bytes_equal_str(text, "latest")) {
        *out = earliest ? STREAM_EARLIEST : STREAM_LATEST;
        return true;
    }
    if (text.len == 0 || text.len > DIGITS_US) {
        return false;
    }
    uint64_t time_us = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (!is_digit(text.p[i])) {
            return false;
        }
        time_us = time_us * 10 + (uint64_t)(text.p[i] - '0');
    }
    if (text.len == DIGITS_S || text.len == DIGITS_MS) {
        time_us *= text.len == DIGITS_S ? 1000000 : 1000;
    }
    *out = time_us > STREAM_EARLIEST ? time_us : STREAM_EARLIEST;
    return true;
}

bool stream_offset_of(uint64_t *out, struct bytes properties)
{
    struct reader r = reader_of(properties);
    struct property p;
    bool found = false;
    *out = STREAM_LATEST;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id != PROPERTY_USER ||
            !bytes_equal_str(p.value, STREAM_PROPERTY_OFFSET)) {
            continue;
        }
        if (found || !stream_offset_parse(out, p.pair)) {
            return false;
        }
        found = true;
    }
    return true;
}

bool stream_is_named_by(struct bytes filter)
{
    return topic_starts_with(filter, STREAM_TOPIC);
}

/* Consumes the text before the first of these two characters, or all of it. */
static struct bytes take_until(struct reader *r, uint8_t first, uint8_t second)
{
    size_t len = 0;
    while (len < reader_left(r) && r->p[len] != first && r->p[len] != second) {
        len++;
    }
    return reader_bytes(r, len);
}

static bool parse_option(uint64_t *offset, struct bytes option)
{
    struct reader r = reader_of(option);
    struct bytes key = reader_bytes(&r, sizeof OPTION_OFFSET - 1);
    return !r.failed && bytes_equal_str(key, OPTION_OFFSET) &&
           stream_offset_parse(offset, reader_bytes(&r, reader_left(&r)));
}

bool stream_filter_parse(struct stream_filter *out, struct bytes filter)
{
    *out = (struct stream_filter){.offset = STREAM_LATEST};
    if (!stream_is_named_by(filter) || filter.len <= sizeof STREAM_TOPIC) {
        return false;
    }
    struct reader r = reader_of(filter);
    (void)reader_bytes(&r, sizeof STREAM_TOPIC); /* with its slash */
    out->name = take_until(&r, ';', '/');
    out->option = take_until(&r, '/', '/');
    if (!stream_name_valid(out->name) ||
        (out->option.len > 0 && !parse_option(&out->offset, out->option))) {
        return false;
    }
    if (reader_left(&r) == 0) {
        return true;
    }
    (void)reader_u8(&r);
    out->topics = reader_bytes(&r, reader_left(&r));
    return topic_filter_valid(out->topics);
}
