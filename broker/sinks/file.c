#include "broker/sinks/file.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/replica.h"
#include "broker/sinks/definition.h"
#include "broker/sinks/option.h"
#include "broker/state/model/presence_sinks.h"

#include <assert.h>
#include <stdio.h>

#define ERROR_SIZE  256u
#define MARK_PREFIX "file/" SINK_SETTING

struct sink_file {
    size_t count;
    struct file_sink {
        char *name;
        char *mark; /* the name of a setting */
        struct buf record;
        struct buf
            expanded; /* the same with its defaults, as the API shows it */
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
    s->mark = mem_printf(MARK_PREFIX "%s", s->name);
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
    struct sink_record record;
    bool valid = sink_record_decode(&record, buf_bytes(&s->record));
    assert(valid);
    json_t *shown = sink_definition_show(&record, true);
    /* It stays empty if the defaults make it too large. */
    (void)sink_definition_encode(&s->expanded, shown, &record, error);
    json_decref(shown);
    /* Version 0.2.0 accepted such a filter, so the node must still start. */
    if (presence_filter_is_void(record.filter)) {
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
        mem_free(f->sinks[i].mark);
        buf_close(&f->sinks[i].record);
        buf_close(&f->sinks[i].expanded);
    }
    mem_free(f);
}

/* ---- marks */

struct marking {
    const struct sink_file *file;
    struct replica *replica;
};

static void put_mark(struct replica *r, struct bytes mark, struct bytes filter)
{
    struct buf command = {0};
    command_encode(&command, &(struct command){.type = COMMAND_SETTING,
                                               .setting = {mark, filter}});
    replica_submit(r, buf_bytes(&command), NULL, NULL);
    buf_close(&command);
}

static bool is_marked(const struct machine *m, const struct file_sink *s,
                      struct bytes filter)
{
    return bytes_equal(machine_setting(m, bytes_str(s->mark)), filter);
}

static bool drop_unlisted(void *ctx, struct bytes mark, struct bytes filter)
{
    const struct marking *all = ctx;
    (void)filter;
    for (size_t i = 0; all->file != NULL && i < all->file->count; i++) {
        if (bytes_equal_str(mark, all->file->sinks[i].mark)) {
            return true;
        }
    }
    put_mark(all->replica, mark, (struct bytes){0});
    return true;
}

void sink_file_mark(const struct sink_file *f, struct replica *r)
{
    const struct machine *m = replica_machine(r);
    machine_settings_list(m, bytes_str(MARK_PREFIX), drop_unlisted,
                          &(struct marking){f, r});
    for (size_t i = 0; f != NULL && i < f->count; i++) {
        const struct file_sink *s = &f->sinks[i];
        struct sink_record stored;
        if (sink_find(m, bytes_str(s->name), &stored) &&
            !is_marked(m, s, stored.filter)) {
            put_mark(r, bytes_str(s->mark), stored.filter);
        }
    }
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

static bool defines(const struct buf *encoded, const struct sink_record *stored)
{
    struct sink_record record;
    return sink_record_decode(&record, buf_bytes(encoded)) &&
           bytes_equal(record.filter, stored->filter) &&
           bytes_equal(record.options, stored->options) &&
           bytes_equal(record.tenant, stored->tenant);
}

/* True if the file's record is to replace the stored one. */
static bool replaces(const struct file_sink *s,
                     const struct sink_record *record,
                     const struct sink_record *stored)
{
    if (defines(&s->record, stored) || defines(&s->expanded, stored)) {
        /* An equal sink returns to the file. */
        return !stored->from_file;
    }
    bool same_filter = bytes_equal(record->filter, stored->filter);
    if (!same_filter || !stored->from_file) {
        log_warning("config",
                    "the cluster's definition of sink=%s applies, not this "
                    "node's file: %s; to use the file, %s and reload",
                    s->name,
                    same_filter ? "it was set through the HTTP API"
                                : "its filter cannot change",
                    same_filter
                        ? "set the same values with 'avocetctl sinks set'"
                        : "delete the sink");
        return false;
    }
    return true;
}

/* True if the file's record is to be stored, where the cluster has none. */
static bool creates(const struct machine *m, const struct file_sink *s,
                    const struct sink_record *record, bool reloaded)
{
    if (!reloaded && is_marked(m, s, record->filter)) {
        log_warning("config",
                    "sink=%s is not created: it was deleted through the HTTP "
                    "API; remove its lines, or reload to create it again",
                    s->name);
        return false;
    }
    return !presence_filter_is_void(record->filter);
}

static bool is_due(const struct file_sink *s, const struct sink_record *record,
                   unsigned level, unsigned done_level)
{
    json_t *fields = json_loadb((const char *)record->options.p,
                                record->options.len, 0, NULL);
    const struct sink_requirement need = sink_requirement_of(fields);
    json_decref(fields);
    if (need.level > level) {
        log_warning("config",
                    "the file's definition of sink=%s does not apply yet: %s "
                    "needs cluster feature level %u; finish upgrading all "
                    "nodes",
                    s->name, need.feature, need.level);
        return false;
    }
    return done_level == 0 || need.level > done_level;
}

void sink_file_propose(const struct sink_file *f, struct replica *r,
                       unsigned done_level, bool reloaded)
{
    for (size_t i = 0; i < f->count; i++) {
        const struct file_sink *s = &f->sinks[i];
        struct sink_record record;
        struct sink_record stored;
        bool valid = sink_record_decode(&record, buf_bytes(&s->record));
        assert(valid);
        if (!is_due(s, &record, machine_level(replica_machine(r)),
                    done_level)) {
            continue;
        }
        bool exists =
            sink_find(replica_machine(r), bytes_str(s->name), &stored);
        if (exists ? !replaces(s, &record, &stored)
                   : !creates(replica_machine(r), s, &record, reloaded)) {
            continue;
        }
        struct buf command = {0};
        record.from_file = true;
        record.paused = exists && stored.paused;
        sink_propose_record(&command, bytes_str(s->name), &record);
        replica_submit(r, buf_bytes(&command), on_applied, mem_strdup(s->name));
        buf_close(&command);
    }
}
