#include "broker/bridge/pattern.h"

#include "broker/mqtt/topic.h"

#define TOPICS_MIN 3U /* before a filter is used */

static struct bytes next_level(struct reader *r)
{
    const uint8_t *slash = memchr(r->p, '/', reader_left(r));
    struct bytes level = reader_bytes(r, slash != NULL ? (size_t)(slash - r->p)
                                                       : reader_left(r));
    (void)reader_bytes(r, slash != NULL ? 1 : 0);
    return level;
}

/* Writes the narrowest filter that covers both. Returns the number of its
 * levels that are not wildcards. */
static size_t merge(struct buf *out, struct bytes filter, struct bytes topic)
{
    size_t levels = topic_levels(topic);
    if (topic_levels(filter) != levels) {
        return 0;
    }
    struct reader a = reader_of(filter);
    struct reader b = reader_of(topic);
    size_t common = 0;
    for (size_t i = 0; i < levels; i++) {
        struct bytes level = next_level(&a);
        bool same = bytes_equal(level, next_level(&b));
        level = same ? level : bytes_str("+");
        buf_add_str(out, i > 0 ? "/" : "");
        buf_add(out, level.p, level.len);
        common += same;
    }
    return common;
}

void pattern_add(struct pattern *p, struct bytes topic)
{
    for (unsigned i = 0; i < PATTERN_FILTERS; i++) {
        struct pattern_filter *f = &p->filters[i];
        struct buf merged = {0};
        if (f->topics > 0 && 2 * merge(&merged, buf_bytes(&f->text), topic) >=
                                 topic_levels(topic)) {
            buf_close(&f->text);
            *f = (struct pattern_filter){merged, f->topics + 1};
            return;
        }
        buf_close(&merged);
    }
    struct pattern_filter *f = &p->filters[p->oldest++ % PATTERN_FILTERS];
    buf_clear(&f->text);
    buf_add(&f->text, topic.p, topic.len);
    f->topics = 1;
}

bool pattern_matches(const struct pattern *p, struct bytes topic)
{
    for (unsigned i = 0; i < PATTERN_FILTERS; i++) {
        const struct pattern_filter *f = &p->filters[i];
        if (f->topics >= TOPICS_MIN &&
            topic_matches(buf_bytes(&f->text), topic)) {
            return true;
        }
    }
    return false;
}

bool pattern_refute(struct pattern *p, struct bytes topic)
{
    bool refuted = false;
    for (unsigned i = 0; i < PATTERN_FILTERS; i++) {
        struct pattern_filter *f = &p->filters[i];
        if (f->topics > 0 && topic_matches(buf_bytes(&f->text), topic)) {
            refuted |= f->topics >= TOPICS_MIN;
            f->topics = 0;
        }
    }
    return refuted;
}

void pattern_close(struct pattern *p)
{
    for (unsigned i = 0; i < PATTERN_FILTERS; i++) {
        buf_close(&p->filters[i].text);
    }
}
