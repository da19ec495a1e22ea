/* A sink's definition: the JSON object that an administrator gives, the record
 * that the cluster stores, and the copy without secrets that may be shown.
 *
 * Every `error` is a buffer of SINK_ERROR_SIZE bytes and gets no secret. These
 * functions load the destination's shared object, so the cluster thread and the
 * workers must not call them. */
#ifndef BROKER_SINKS_DEFINITION_H
#define BROKER_SINKS_DEFINITION_H

#include "broker/state/model/sinks.h"
#include "plugins/sinks/sink.h"

#define SINK_OPTIONS_MAX       (64u << 10) /* bytes of JSON */
#define SINK_RETRY_MIN_DEFAULT 100u        /* ms */
#define SINK_RETRY_MAX_DEFAULT 30000u      /* ms */
#define SINK_ATTEMPTS_MAX      10000U
#define SINK_INTERVAL_MAX_MS   60000U

/* The `options` of a record, parsed and validated. */
struct sink_definition {
    const struct sink_destination *destination;
    json_t *settings;     /* the destination's own fields; owned */
    json_t *secret_files; /* see secrets.h; owned; may be NULL */
    bool ordered;
    uint32_t batch_size, retry_min_ms, retry_max_ms;
    uint32_t max_attempts;      /* 0: no limit */
    uint32_t batch_interval_ms; /* 0: a batch never waits to fill */
};

/* The feature level from which every node can run a sink with these fields. */
struct sink_requirement {
    unsigned level;      /* 0: any */
    const char *feature; /* what needs it; static */
};
struct sink_requirement sink_requirement_of(const json_t *fields);

/* Returns 0, or -1 with an error. Close the definition in both cases. */
int sink_definition_load(struct sink_definition *out, struct bytes options,
                         char *error);
void sink_definition_close(struct sink_definition *d);

/* Validates `body` and appends the encoded struct sink_record. `stored` is the
 * sink that it replaces, or NULL. It supplies `paused` if the body has none,
 * and each secret that the body has in its redacted form. Such a secret is an
 * error if one of the destination's address_fields has changed. The fields
 * "name", "group" and "status" of a GET response are ignored. Returns 0, or -1
 * with an error. */
int sink_definition_encode(struct buf *out, const json_t *body,
                           const struct sink_record *stored, char *error);

/* Returns a new object with the record's fields, and SINK_REDACTED in place of
 * secrets. The URL's path counts as one, unless `url_path` is true. If the
 * destination cannot be loaded, its fields are left out. */
json_t *sink_definition_show(const struct sink_record *record, bool url_path);

#endif
