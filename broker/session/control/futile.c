#include "broker/session/control/futile.h"

#include "base/log.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/session_state.h"

#include <stdatomic.h>

bool futile_filter(const struct session *s, struct bytes full)
{
    struct topic_filter t;
    if (topic_filter_parse(&t, full) != 0) {
        return false;
    }
    if (topic_is_event(t.filter)) {
        return mount_of(s).len == 0;
    }
    return topic_starts_with(t.filter, "$exclusive") ||
           topic_starts_with(t.filter, "$oshare");
}

static void log_once(atomic_flag *logged, const struct session *s,
                     struct bytes filter, const char *text)
{
    struct bytes client = session_client_id(s);
    if (!atomic_flag_test_and_set(logged)) {
        log_warning("session",
                    "%s; further cases are not logged client=\"%s\" "
                    "topic=\"%s\"",
                    text, LOG_TEXT(client.p, client.len),
                    LOG_TEXT(filter.p, filter.len));
    }
}

void futile_options_log(const struct session *s, const struct topic_filter *t,
                        bool no_local, bool has_offset)
{
    static atomic_flag no_local_logged = ATOMIC_FLAG_INIT;
    static atomic_flag offset_logged = ATOMIC_FLAG_INIT;
    static atomic_flag delayed_logged = ATOMIC_FLAG_INIT;
    if (topic_starts_with(t->filter, "$delayed")) {
        log_once(&delayed_logged, s, t->full,
                 "a filter under $delayed gets no message: subscribe to the "
                 "destination topic");
    }
    if (no_local && t->group.len > 0) {
        log_once(&no_local_logged, s, t->full,
                 "No Local has no effect on a shared group");
    }
    if (has_offset && !stream_is_named_by(t->filter)) {
        log_once(&offset_logged, s, t->full,
                 "stream-offset has no effect without a $stream filter");
    }
}
