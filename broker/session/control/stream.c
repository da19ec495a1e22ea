#include "broker/session/control/stream.h"

#include "broker/mqtt/reason.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"

/* Allows for the clock of the client. */
#define FUTURE_MAX_MS 60000U

static enum session_decision ask(struct session *s, struct bytes filter,
                                 uint8_t qos, bool shared)
{
    const struct session_request request = {.action = SESSION_ACTION_SUBSCRIBE,
                                            .topic = filter,
                                            .qos = qos,
                                            .shared = shared};
    return rights_ask(s, &request, true);
}

bool stream_normalize(struct buf *out, const struct topic_filter *t,
                      uint64_t *offset)
{
    struct stream_filter f;
    if (!stream_filter_parse(&f, t->filter)) {
        return false;
    }
    size_t before = (size_t)(f.name.p + f.name.len - t->full.p);
    size_t after = before + f.option.len;
    buf_add(out, t->full.p, before);
    buf_add(out, t->full.p + after, t->full.len - after);
    *offset = f.option.len > 0 ? f.offset : *offset;
    return true;
}

bool stream_filters_to_authorize(const struct session *s,
                                 const struct topic_filter *t, struct buf *text,
                                 struct bytes filters[2])
{
    struct stream_filter f;
    filters[0] = t->filter;
    filters[1] = (struct bytes){0};
    if (!stream_filter_parse(&f, t->filter)) {
        return true;
    }
    uint64_t offset = 0;
    buf_clear(text);
    (void)stream_normalize(
        text, &(struct topic_filter){.full = t->filter, .filter = t->filter},
        &offset);
    filters[0] = buf_bytes(text);
    if (bytes_equal_str(f.name, STREAM_HISTORY)) {
        return true;
    }
    filters[1] = f.topics.len > 0
                     ? f.topics
                     : router_stream_filter(s->host->router, f.name);
    return filters[1].len > 0;
}

enum session_decision
stream_authorize(struct session *s, const struct topic_filter *t, uint8_t qos)
{
    struct buf text = {0};
    struct bytes filters[2];
    bool is_known = stream_filters_to_authorize(s, t, &text, filters);
    bool shared = t->group.len > 0;
    enum session_decision decision =
        ask(s, filters[0], qos, shared && !stream_is_named_by(t->filter));
    if (decision == SESSION_ALLOW && filters[1].len > 0) {
        decision = ask(s, filters[1], qos, shared);
    }
    buf_close(&text);
    /* A stream that this worker does not know may be created at any moment. */
    return decision == SESSION_ALLOW && !is_known ? SESSION_DENY : decision;
}

uint8_t stream_refusal(const struct session *s, const struct topic_filter *t,
                       uint64_t offset)
{
    struct stream_filter f;
    if (!stream_filter_parse(&f, t->filter)) {
        return REASON_TOPIC_FILTER_INVALID;
    }
    /* The reader would omit every message until then, with a lag of 0. */
    uint64_t peak_ms =
        calendar_peak(calendar_current(), host_cluster_ms(s->host));
    if (offset / 1000 > peak_ms + FUTURE_MAX_MS) {
        return REASON_IMPLEMENTATION_SPECIFIC;
    }
    /* Without authorization only the state machine decides, which knows a new
     * stream first. */
    bool is_unknown = rights_decided(s, SESSION_ACTION_SUBSCRIBE) &&
                      !bytes_equal_str(f.name, STREAM_HISTORY) &&
                      router_stream_filter(s->host->router, f.name).len == 0;
    return is_unknown ? REASON_TOPIC_FILTER_INVALID : 0;
}
