/* A listener's mount point stands before every topic of its clients: they see
 * and reach nothing else. Prefixes with a meaning ($share/g/, $delayed/5/) stay
 * in front of it. */
#include "broker/session/core/mount.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

void mount_learn(struct session *s)
{
    const char *mount = session_policy(s)->mount_point;
    size_t len = mount != NULL ? strlen(mount) : 0;
    if (len == 0 || len > UINT16_MAX) {
        return;
    }
    struct session_extra *x = session_extra(s);
    x->mount = mem_dup(mount, len);
    x->mount_len = (uint16_t)len;
}

bool mount_topic(struct session *s, struct topic_publish *t)
{
    struct bytes mount = mount_of(s);
    if (t->kind == TOPIC_RESERVED || mount.len + t->topic.len > UINT16_MAX) {
        return false;
    }
    struct buf *full = &host_state(s->host)->topic;
    buf_clear(full);
    buf_add(full, mount.p, mount.len);
    buf_add(full, t->topic.p, t->topic.len);
    t->topic = buf_bytes(full);
    struct topic_publish whole;
    return topic_name_valid(t->topic) &&
           topic_publish_parse(&whole, t->topic) == 0 &&
           whole.kind == TOPIC_PLAIN;
}

bool mount_filter(const struct session *s, struct topic_filter *f,
                  struct buf *out)
{
    struct bytes mount = mount_of(s);
    size_t at = out->len;
    bool shared = f->group.len > 0;
    buf_add(out, f->full.p, (size_t)(f->filter.p - f->full.p));
    buf_add(out, mount.p, mount.len);
    buf_add(out, f->filter.p, f->filter.len);
    struct bytes full = bytes_of(out->data + at, out->len - at);
    return topic_filter_parse(f, full) == 0 && (f->group.len > 0) == shared;
}

bool mount_strip(const struct session *s, struct bytes *topic)
{
    struct bytes mount = mount_of(s);
    if (mount.len == 0) {
        return true;
    }
    if (topic->len <= mount.len || memcmp(topic->p, mount.p, mount.len) != 0) {
        return false;
    }
    *topic = bytes_of(topic->p + mount.len, topic->len - mount.len);
    return true;
}

bool topic_within_limits(const struct session *s, struct bytes topic)
{
    const struct session_limits *l = &s->host->limits;
    return (l->topic_length_max == 0 || topic.len <= l->topic_length_max) &&
           (l->topic_levels_max == 0 ||
            topic_levels(topic) <= l->topic_levels_max);
}

bool topic_over_limits(const struct session *s, struct bytes topic)
{
    if (topic_within_limits(s, topic)) {
        return false;
    }
    counter_add(COUNTER_TOPIC_OVER_LIMITS, 1);
    return true;
}
