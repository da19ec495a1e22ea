/* Topics and filters: the parsers, and the filter index against the naive
 * matcher. The input is lines; each is added to the index as a filter, if it
 * is one, removed if it is there already, and matched as a topic. */
#include "base/mem.h"
#include "broker/filter/index.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/typos.h"

#include <assert.h>

#define FILTERS_MAX 512u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct model {
    struct filter_index *index;
    struct filter_node *nodes[FILTERS_MAX];
    size_t count;
    struct filter_matches found;
};

static void check_parsers(struct bytes line)
{
    bool utf8 = utf8_valid(line);
    bool name = topic_name_valid(line);
    int rc = topic_name_check(line);
    assert((rc == 0) == (utf8 && name));
    struct topic_filter f;
    if (topic_filter_parse(&f, line) == 0) {
        assert(topic_filter_valid(f.filter));
        assert(f.group.len + f.filter.len <= line.len);
    }
    struct stream_filter stream;
    if (stream_filter_parse(&stream, line)) {
        assert(stream_name_valid(stream.name));
        assert(stream.topics.len == 0 || topic_filter_valid(stream.topics));
        assert(stream.option.len > 0 || stream.offset == STREAM_LATEST);
    }
    (void)stream_offset_of(&stream.offset, line);
    struct topic_publish p;
    if (name && topic_publish_parse(&p, line) == 0) {
        assert(topic_name_valid(p.topic));
        assert(p.absolute || p.delay <= TOPIC_DELAY_MAX_MS);
        assert(p.kind == TOPIC_DELAYED || p.topic.len == line.len);
        assert(p.id.len <= SCHEDULE_ID_MAX && p.id.len < line.len);
        assert(p.every_s > 0 || (p.times == 0 && p.until_ms == 0));
    }
    struct bytes intended = topic_intended(line);
    assert(!name || intended.len == 0 ||
           (topic_name_valid(intended) && intended.p[0] != '$'));
    assert(typo_resembles_delayed(line) ||
           !topic_starts_with(line, "$delayed"));
    struct step step = {0};
    struct bytes rest = line;
    if (step_parse_topic(&step, &rest) == STEP_OK) {
        assert(step.key.len <= STEP_KEY_MAX);
        assert((step.key.len == 0) == (rest.len == line.len));
        assert(!name || topic_name_valid(rest));
        assert(!step_is_requested(rest, (struct bytes){0}));
    }
}

static void change(struct model *m, struct bytes filter)
{
    struct filter_node *node = filter_index_get(m->index, filter);
    if (node == NULL) {
        if (m->count < FILTERS_MAX) {
            node = filter_index_add(m->index, filter);
            assert(bytes_equal(filter_node_filter(m->index, node), filter));
            m->nodes[m->count++] = node;
        }
        return;
    }
    size_t i = 0;
    while (m->nodes[i] != node) {
        i++;
        assert(i < m->count);
    }
    m->nodes[i] = m->nodes[--m->count];
    filter_index_remove(m->index, node);
    assert(filter_index_get(m->index, filter) == NULL);
}

static void match(struct model *m, struct bytes topic)
{
    filter_index_match(m->index, topic, &m->found);
    size_t expected = 0;
    for (size_t i = 0; i < m->count; i++) {
        expected +=
            topic_matches(filter_node_filter(m->index, m->nodes[i]), topic);
    }
    assert(m->found.count == expected);
    for (size_t i = 0; i < m->found.count; i++) {
        assert(topic_matches(filter_node_filter(m->index, m->found.nodes[i]),
                             topic));
    }
}

static void take_line(struct model *m, struct bytes line)
{
    check_parsers(line);
    if (topic_filter_valid(line)) {
        change(m, line);
    }
    if (topic_name_valid(line)) {
        match(m, line);
    }
    assert(filter_index_count(m->index) == m->count);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct model m = {.index = filter_index_create(8)};
    size_t start = 0;
    for (size_t i = 0; i < size; i++) {
        if (data[i] == '\n') {
            take_line(&m, bytes_of(data + start, i - start));
            start = i + 1;
        }
    }
    if (start < size) {
        take_line(&m, bytes_of(data + start, size - start));
    }
    filter_matches_close(&m.found);
    filter_index_destroy(m.index);
    return 0;
}
