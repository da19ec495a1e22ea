#include "broker/sinks/file.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/replica.h"
#include "broker/sinks/definition.h"
#include "broker/sinks/level.h"
#include "broker/sinks/option.h"
#include "broker/state/model/presence_sinks.h"

#include <assert.h>
#include <stdio.h>

#define ERROR_SIZE 256u

struct sink_file {
    size_t count;
    struct file_sink {
        char *name;
        struct buf record;
    } sinks[];
};

/* ---- validating */

static int encode_spec(struct buf *out, const struct plugin_spec *spec,
                       char *error)
{
    json_t *body = json_object();
    const char *wrong = NULL;
    for (size_t i = 0; i < spec->option_count && wrong == NULL; i++) {
        const struct plugin_option *o = &spec->options[i];
        wrong = strcmp(o->name, "paused") == 0
                    ? "is not supported; use 'avocetctl sinks pause'"
                    : sink_option_set(body, o->name, o->value);
        if (wrong != NULL) {
            (void)snprintf(error, SINK_ERROR_SIZE, "sink_opt_%.64s %s", o->name,
                           wrong);
        }
    }
    int rc =
        wrong == NULL ? sink_definition_encode(out, body, NULL, error) : -1;
    json_decref(body);
    return rc;
}

static int add_sink(struct sink_file *f, const struct plugin_spec *spec,
                    char *error)
{
    struct file_sink *s = &f->sinks[f->count++];
    s->name = mem_strdup(spec->plugin);
    if (f->count > SINKS_MAX) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "a cluster can have at most %u sinks", SINKS_MAX);
        return -1;
    }
    if (!sink_name_valid(bytes_str(s->name))) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "the name must have 1 to %u letters, digits, '_', '.' "
                       "or '-'",
                       SINK_NAME_MAX);
        return -1;
    }
    if (encode_spec(&s->record, spec, error) != 0) {
        return -1;
    }
    /* Version 0.2.0 accepted such a filter, so the node must still start. */
    struct sink_record record;
    if (sink_record_decode(&record, buf_bytes(&s->record)) &&
        presence_filter_is_void(record.filter)) {
        log_warning("config",
                    "sink=%s is not created: its filter " PRESENCE_VOID_FILTER,
                    s->name);
    }
    return 0;
}

int sink_file_open(struct sink_file **out, const struct config *cfg,
                   char *error)
{
    char why[SINK_ERROR_SIZE];
    size_t count = cfg->sinks.plugin_count;
    *out = NULL;
    if (count == 0) {
        return 0;
    }
    struct sink_file *f =
        mem_zalloc(1, sizeof *f + count * sizeof(struct file_sink));
    for (size_t i = 0; i < count; i++) {
        const struct plugin_spec *spec = &cfg->sinks.plugins[i];
        if (add_sink(f, spec, why) != 0) {
            (void)snprintf(error, ERROR_SIZE, "sink %.32s (line %u): %.190s",
                           spec->plugin, spec->line, why);
            sink_file_close(f);
            return ERR_INVALID;
        }
    }
    *out = f;
    return 0;
}

void sink_file_close(struct sink_file *f)
{
    for (size_t i = 0; f != NULL && i < f->count; i++) {
        mem_free(f->sinks[i].name);
        buf_close(&f->sinks[i].record);
    }
    mem_free(f);
}

/* ---- proposing */

/* `name` is freed. The file may have been reloaded meanwhile. */
static void on_applied(void *name, int status,
                       const struct machine_result *result)
{
    if (status == 0 && result->ignored) {
        log_warning(
            "config",
            "cannot create sink=%s: a cluster can have at most %u sinks, %u of "
            "them for presence events",
            (const char *)name, SINKS_MAX, PRESENCE_SINKS_MAX);
    }
    mem_free(name);
}

/* True if the file's record is to replace the stored one. */
static bool replaces(const char *name, const struct sink_record *record,
                     const struct sink_record *stored)
{
    bool same_filter = bytes_equal(record->filter, stored->filter);
    if (same_filter && bytes_equal(record->options, stored->options)) {
        return false;
    }
    if (!same_filter || !stored->from_file) {
        log_warning("config",
                    "the cluster's definition of sink=%s applies, not this "
                    "node's file: %s; to use the file, delete the sink and "
                    "reload",
                    name,
                    same_filter ? "it was set through the HTTP API"
                                : "its filter cannot change");
        return false;
    }
    return true;
}

bool sink_file_propose(const struct sink_file *f, struct replica *r,
                       unsigned done_level)
{
    unsigned level = machine_level(replica_machine(r));
    bool complete = true;
    for (size_t i = 0; i < f->count; i++) {
        const struct file_sink *s = &f->sinks[i];
        struct sink_record record;
        struct sink_record stored;
        bool valid = sink_record_decode(&record, buf_bytes(&s->record));
        assert(valid);
        const struct sink_requirement need = sink_requirement_of(&record);
        if (need.level > level) {
            complete = false;
            log_warning("config",
                        "the file's definition of sink=%s does not apply yet: "
                        "%s needs cluster feature level %u; finish upgrading "
                        "all nodes",
                        s->name, need.feature, need.level);
        }
        if (need.level > level || need.level <= done_level) {
            continue;
        }
        bool exists =
            sink_find(replica_machine(r), bytes_str(s->name), &stored);
        if (exists ? !replaces(s->name, &record, &stored)
                   : presence_filter_is_void(record.filter)) {
            continue;
        }
        struct buf command = {0};
        record.from_file = true;
        record.paused = exists && stored.paused;
        sink_propose_record(&command, bytes_str(s->name), &record);
        replica_submit(r, buf_bytes(&command), on_applied, mem_strdup(s->name));
        buf_close(&command);
    }
    return complete;
}
