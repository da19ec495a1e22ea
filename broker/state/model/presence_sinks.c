#include "broker/state/model/presence_sinks.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/machine_internal.h"

#define SPELLINGS 2U

static const char *const topics[PRESENCE_EVENTS][SPELLINGS] = {
    [PRESENCE_CONNECTED] = {"$events/client_connected",
                            "$events/client/connected"},
    [PRESENCE_DISCONNECTED] = {"$events/client_disconnected",
                               "$events/client/disconnected"},
};

static const char *topic_for(struct bytes filter, enum presence_event event)
{
    for (size_t i = 0; i < SPELLINGS && topic_is_event(filter); i++) {
        if (topic_matches(filter, bytes_str(topics[event][i]))) {
            return topics[event][i];
        }
    }
    return NULL;
}

bool presence_filter_matches(struct bytes filter)
{
    return topic_for(filter, PRESENCE_CONNECTED) != NULL ||
           topic_for(filter, PRESENCE_DISCONNECTED) != NULL;
}

bool presence_filter_is_void(struct bytes filter)
{
    return topic_is_event(filter) && !presence_filter_matches(filter);
}

static void add_sink(void *ctx, struct bytes name,
                     const struct sink_record *record)
{
    struct machine *m = ctx;
    const struct group *g =
        presence_filter_matches(record->filter) ? sink_group(m, name) : NULL;
    if (g != NULL && m->presence.count < SINKS_MAX) {
        m->presence.v[m->presence.count++] = (struct presence_sink){
            .group = g->row.key,
            .topics = {topic_for(record->filter, PRESENCE_CONNECTED),
                       topic_for(record->filter, PRESENCE_DISCONNECTED)}};
    }
}

void presence_sinks_review(struct machine *m)
{
    m->presence.count = 0;
    sink_each(m, add_sink, m);
}

bool presence_is_wanted(const struct machine *m)
{
    return m->presence.count > 0 && machine_level(m) >= PRESENCE_LEVEL;
}

bool presence_owns_group(const struct machine *m, uint64_t group)
{
    for (size_t i = 0; presence_is_wanted(m) && i < m->presence.count; i++) {
        if (m->presence.v[i].group == group) {
            return true;
        }
    }
    return false;
}

bool presence_admits_filter(const struct machine *m, struct bytes filter)
{
    if (machine_level(m) < PRESENCE_LEVEL || !topic_is_event(filter)) {
        return true;
    }
    return presence_filter_matches(filter) &&
           m->presence.count < PRESENCE_SINKS_MAX;
}
