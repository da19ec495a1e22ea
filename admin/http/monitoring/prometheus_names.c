#include "admin/http/monitoring/prometheus_names.h"

#include <assert.h>
#include <string.h>

#define PREFIX "avocet_"
#define HELP   "# HELP "
#define TYPE   "# TYPE "

/* How the name of one metric changes. */
struct renaming {
    size_t old_len; /* with PREFIX */
    const char *prefix;
    struct bytes stem;
    const char *suffix;
};

enum prometheus_names prometheus_names_parse(struct bytes parameter)
{
    if (bytes_equal_str(parameter, "emqx")) {
        return PROMETHEUS_NAMES_EMQX;
    }
    return bytes_equal_str(parameter, "prometheus")
               ? PROMETHEUS_NAMES_CONVENTIONAL
               : PROMETHEUS_NAMES_DEFAULT;
}

static bool starts_with(struct bytes text, const char *prefix)
{
    size_t len = strlen(prefix);
    return text.len >= len && memcmp(text.p, prefix, len) == 0;
}

static bool ends_with(struct bytes text, const char *suffix)
{
    size_t len = strlen(suffix);
    return text.len >= len && memcmp(text.p + text.len - len, suffix, len) == 0;
}

/* Reads up to and including `delimiter`, which must be there. */
static struct bytes read_through(struct reader *r, char delimiter)
{
    const uint8_t *end = memchr(r->p, delimiter, reader_left(r));
    assert(end != NULL);
    return reader_bytes(r, (size_t)(end - r->p) + 1);
}

/* `r` is at the metric's TYPE line. */
static struct renaming renaming_of(struct reader r, enum prometheus_names names)
{
    struct bytes start = reader_bytes(&r, strlen(TYPE PREFIX));
    assert(bytes_equal_str(start, TYPE PREFIX));
    struct bytes stem = read_through(&r, ' ');
    stem.len--;
    struct bytes type = read_through(&r, '\n');

    struct renaming to = {strlen(PREFIX) + stem.len, PREFIX, stem, ""};
    if (names == PROMETHEUS_NAMES_EMQX) {
        to.prefix = "emqx_";
    } else if (names == PROMETHEUS_NAMES_CONVENTIONAL) {
        if (starts_with(type, "counter") && !ends_with(stem, "_total")) {
            to.suffix = "_total";
        } else if (starts_with(type, "gauge") && ends_with(stem, "_count")) {
            to.stem.len -= strlen("_count");
        }
    }
    return to;
}

void prometheus_names_translate(struct buf *out, struct bytes text,
                                enum prometheus_names names)
{
    struct reader r = reader_of(text);
    struct renaming to = {0};
    while (reader_left(&r) > 0) {
        struct bytes line = read_through(&r, '\n');
        if (starts_with(line, HELP)) {
            to = renaming_of(r, names);
        }
        size_t start = starts_with(line, "#") ? strlen(HELP) : 0;
        size_t end = start + to.old_len;
        assert(to.prefix != NULL && end < line.len);
        buf_add(out, line.p, start);
        buf_add_str(out, to.prefix);
        buf_add(out, to.stem.p, to.stem.len);
        buf_add_str(out, to.suffix);
        buf_add(out, line.p + end, line.len - end);
    }
}
