/* The cluster feature level that a sink's definition needs. A node of version
 * 0.2.0 cannot run a sink with a field or a placeholder that it does not know,
 * and any node can become the leader. Pure. */
#ifndef BROKER_SINKS_LEVEL_H
#define BROKER_SINKS_LEVEL_H

#include "broker/state/model/sinks.h"

struct sink_requirement {
    unsigned level;
    char feature[96]; /* what needs it, as the subject of a sentence */
};

/* The record must be valid, as sink_definition_encode() makes it. */
struct sink_requirement sink_requirement_of(const struct sink_record *record);

#endif
