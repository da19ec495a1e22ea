/* The sections of a definitions file, and their routes in the HTTP API. A
 * section maps names to definitions. Only the node knows the fields of a
 * definition, so a new field needs no change here.
 *
 * Functions return an exit code, and have then printed the error. */
#ifndef ADMIN_AVOCETCTL_DEFINITIONS_SECTION_H
#define ADMIN_AVOCETCTL_DEFINITIONS_SECTION_H

#include "admin/avocetctl/call.h"

/* A definition may refer to those of earlier sections. */
enum section_id {
    SECTION_OPTIONS,
    SECTION_TENANTS,
    SECTION_RULES,
    SECTION_STREAMS,
    SECTION_SINKS,
    SECTION_POLICIES,
    SECTIONS
};

struct section {
    enum section_id id;
    json_t *file;    /* borrowed; NULL: the file lacks this section */
    json_t *stored;  /* the cluster's definitions */
    json_t *changes; /* the dry run's response for each entry that differs */
};

const char *section_name(enum section_id id);
/* Fills s->stored. Secrets are redacted. */
int section_read(const struct control *c, struct section *s);
/* Validates all entries of the file, reports each invalid one, and adds those
 * that differ to s->changes. */
int section_check(const struct control *c, struct section *s);
/* The definition that a checked entry will have, or else the stored one. */
json_t *section_result(const struct section *s, const char *name);

typedef void section_stored_fn(void *ctx, const struct section *s,
                               const char *name);
/* Stores the definitions of an object in its order, or removes them if all
 * are null.
 * Those that cannot affect each other are sent together. It stops after the
 * first of these batches that has an error. `stored` may be NULL. */
int section_store(const struct control *c, const struct section *s,
                  json_t *definitions, section_stored_fn *stored, void *ctx);

#endif
