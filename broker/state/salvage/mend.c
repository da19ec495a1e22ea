#include "broker/state/salvage/mend.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/groups/substitute.h"
#include "broker/state/machine/checkpoint.h"
#include "broker/state/machine/machine_load.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/session_row.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams.h"

#include <inttypes.h>

#define BATCH_BYTES      (8u << 20)
#define SUBSTITUTE_GROUP "salvaged"

/* ---- passes */

static void flush(struct mending *m)
{
    if (m->status == 0 && m->count > 0) {
        m->status = tables_commit_rows(m->salvage->tables, m->writes, m->count);
    }
    for (; m->count > 0; m->count--) {
        mem_free((void *)(uintptr_t)m->writes[m->count - 1].value.p); /* ours */
    }
    m->bytes = 0;
}

static int add_write(struct mending *m, struct table_write write)
{
    m->writes = mem_grow(m->writes, &m->cap, m->count + 1, sizeof write);
    m->writes[m->count++] = write;
    m->bytes += sizeof write + write.value.len;
    if (m->bytes >= BATCH_BYTES) {
        flush(m);
    }
    return m->status;
}

int mend_put(struct mending *m, enum row_table table, uint64_t key)
{
    const struct table_write write = {
        .table = (uint8_t)table,
        .key = key,
        .value = bytes_of(mem_dup(m->value.data, m->value.len), m->value.len)};
    buf_clear(&m->value);
    return add_write(m, write);
}

int mend_remove(struct mending *m, enum row_table table, uint64_t key)
{
    return add_write(m, (struct table_write){.table = (uint8_t)table,
                                             .key = key,
                                             .remove = true});
}

void mend_pass(struct mending *m, enum row_table table, mend_visit_fn *visit,
               void *ctx)
{
    tables_view_close(m->view);
    m->view = NULL;
    flush(m);
    if (m->status == 0) {
        m->status = tables_view_open(m->salvage->tables, &m->view);
    }
    if (m->status == 0) {
        m->status = tables_view_foreach(m->view, (uint8_t)table, visit, ctx);
    }
}

bool mend_has(const struct mending *m, enum row_table table, uint64_t key)
{
    return m->view != NULL && tables_view_get(m->view, (uint8_t)table, key,
                                              &(struct bytes){0}) == 0;
}

static int note_key(void *ctx, uint64_t key, struct bytes value)
{
    *(uint64_t *)ctx = key;
    return 0;
}

uint64_t mend_last_key(struct mending *m, enum row_table table)
{
    uint64_t key = 0;
    mend_pass(m, table, note_key, &key);
    return key;
}

struct substitute *mend_substitute(struct u64map *map, uint64_t id)
{
    struct substitute *found = u64map_get(map, id);
    if (found == NULL) {
        found = mem_zalloc(1, sizeof *found);
        (void)u64map_put(map, id, found);
    }
    return found;
}

void mend_close_map(struct u64map *map)
{
    size_t cursor = 0;
    void *value = NULL;
    while ((value = u64map_next(map, &cursor, &(uint64_t){0})) != NULL) {
        mem_free(value);
    }
    u64map_close(map);
}

/* ---- groups */

static int count_job(void *ctx, uint64_t key, struct bytes value)
{
    struct mending *m = ctx;
    struct reader r = reader_of(value);
    uint64_t group = reader_uvarint(&r);
    if (!mend_has(m, ROW_GROUP, group)) {
        mend_substitute(&m->groups, group)->messages++;
    }
    return 0;
}

static void write_groups(struct mending *m)
{
    size_t cursor = 0;
    uint64_t id = 0;
    const struct substitute *s = NULL;
    while ((s = u64map_next(&m->groups, &cursor, &id)) != NULL) {
        char *filter = mem_printf("salvaged/%" PRIu64, id);
        char *name = mem_printf("$share/" SUBSTITUTE_GROUP "/%s", filter);
        groups_substitute_row(&m->value, bytes_str(SUBSTITUTE_GROUP),
                              bytes_str(filter));
        (void)mend_put(m, ROW_GROUP, id);
        salvage_add_loss(m->salvage, SALVAGE_MOVED_TO_GROUP, bytes_str(name),
                         s->messages);
        mem_free(name);
        mem_free(filter);
    }
}

static int mend_member(void *ctx, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    uint64_t group = reader_uvarint(&r);
    uint64_t session = reader_uvarint(&r); /* its own id if it is absent */
    bool linked = mend_has(ctx, ROW_GROUP, group) &&
                  (session == key || mend_has(ctx, ROW_SESSION, session));
    return linked ? 0 : mend_remove(ctx, ROW_GROUP_MEMBER, key);
}

static bool lacks_member(const struct mending *m, struct bytes job)
{
    uint64_t member = groups_entry_row_member(job);
    return member != 0 && !mend_has(m, ROW_GROUP_MEMBER, member);
}

static int mend_job(void *ctx, uint64_t key, struct bytes value)
{
    struct mending *m = ctx;
    if (!lacks_member(m, value)) {
        return 0;
    }
    groups_requeued_row(&m->value, value);
    return mend_put(m, ROW_GROUP_ENTRY, key);
}

/* ---- sessions */

/* A substitute keeps the subscriptions, to get the messages in the log too. */
static int note_subscriber(void *ctx, uint64_t key, struct bytes value)
{
    struct mending *m = ctx;
    struct reader r = reader_of(value);
    (void)reader_u8(&r); /* the options */
    uint64_t session = reader_uvarint(&r);
    if (!mend_has(m, ROW_SESSION, session)) {
        (void)mend_substitute(&m->sessions, session);
    }
    return 0;
}

/* `r` is after the flags of an entry with ENTRY_GROUP. */
static bool job_is_requeued(const struct mending *m, struct reader *r)
{
    for (uint64_t n = reader_uvarint(r); n > 0 && !r->failed; n--) {
        (void)reader_uvarint(r); /* a subscription id */
    }
    struct bytes job;
    return tables_view_get(m->view, ROW_GROUP_ENTRY, reader_uvarint(r), &job) ==
               0 &&
           lacks_member(m, job);
}

static int mend_entry(void *ctx, uint64_t key, struct bytes value)
{
    struct mending *m = ctx;
    struct reader r = reader_of(value);
    uint64_t session = reader_uvarint(&r);
    (void)reader_uvarint(&r); /* its sequence number */
    uint64_t body = reader_uvarint(&r);
    uint8_t qos = reader_u8(&r);
    uint8_t flags = reader_u8(&r);
    if (mend_has(m, ROW_SESSION, session)) {
        bool gone = (flags & ENTRY_GROUP) != 0 && job_is_requeued(m, &r);
        return gone ? mend_remove(m, ROW_ENTRY, key) : 0;
    }
    if ((flags & (ENTRY_GROUP | ENTRY_TAKEN | ENTRY_RECEIVED)) != 0) {
        return mend_remove(m, ROW_ENTRY, key);
    }
    struct substitute *s = mend_substitute(&m->sessions, session);
    s->messages++;
    buf_add_uvarint(&m->value, session);
    buf_add_uvarint(&m->value, ++s->entries);
    buf_add_uvarint(&m->value, body);
    buf_add_u8(&m->value, qos);
    buf_add_u8(&m->value, flags & ENTRY_RETAIN);
    buf_add_uvarint(&m->value, 0); /* no subscription ids */
    return mend_put(m, ROW_ENTRY, key);
}

/* Only the reader of the report knows the client ids. */
static void write_sessions(struct mending *m)
{
    struct reader marker =
        reader_of(bytes_of(m->salvage->marker, SALVAGE_MARKER_BYTES));
    uint64_t secret = reader_u64(&marker);
    size_t cursor = 0;
    uint64_t id = 0;
    const struct substitute *s = NULL;
    while ((s = u64map_next(&m->sessions, &cursor, &id)) != NULL) {
        char *name = mem_printf("salvaged-%016" PRIx64, secret + id);
        session_substitute_row(&m->value, bytes_str(name), s->entries);
        (void)mend_put(m, ROW_SESSION, id);
        salvage_add_loss(m->salvage, SALVAGE_MOVED_TO_SESSION, bytes_str(name),
                         s->messages);
        mem_free(name);
    }
}

/* ---- journals of removals */

struct renumbering {
    struct mending *m;
    enum row_table table;
    uint64_t last_key;
};

/* A journal loads only if its keys have no gap. */
static int renumber_page(void *ctx, uint64_t key, struct bytes page)
{
    struct renumbering *r = ctx;
    r->last_key = r->last_key == 0 ? key : r->last_key + 1;
    if (key == r->last_key) {
        return 0;
    }
    buf_add(&r->m->value, page.p, page.len);
    (void)mend_put(r->m, r->table, r->last_key);
    return mend_remove(r->m, r->table, key);
}

static void mend_journal(struct mending *m, enum row_table table)
{
    mend_pass(m, table, renumber_page,
              &(struct renumbering){.m = m, .table = table});
}

/* ---- the machine */

static int note_attachment(void *ctx, uint64_t key, struct bytes value)
{
    struct mending *m = ctx;
    uint64_t attached = session_row_peek(value).attached;
    m->last_attach = attached > m->last_attach ? attached : m->last_attach;
    return 0;
}

/* The replay reports the live nodes, and salvage_resume() raises the last id.
 */
static void mend_machine(struct mending *m)
{
    mend_pass(m, ROW_SESSION, note_attachment, m);
    uint64_t last_id = max_u64(
        mend_last_key(m, ROW_DEDUP),
        max_u64(mend_last_key(m, ROW_JOB_SET), mend_last_key(m, ROW_LATEST)));
    if (m->status != 0 || mend_has(m, ROW_MACHINE, 1)) {
        return;
    }
    uint32_t format = tables_view_format(m->view);
    struct machine *blank = mem_zalloc(1, sizeof *blank);
    blank->level = checkpoint_format_level(format);
    blank->last_id = last_id;
    blank->last_attach = m->last_attach;
    machine_row_encode(NULL, &blank->row, &m->value);
    (void)mend_put(m, ROW_MACHINE, 1);
    mem_free(blank);
}

int salvage_mend(struct salvage *s)
{
    struct mending m = {.salvage = s};
    mend_machine(&m);
    mend_journal(&m, ROW_DELAYED_GONE);
    mend_journal(&m, ROW_RETAINED_GONE);
    mend_pass(&m, ROW_GROUP_ENTRY, count_job, &m);
    mend_lanes(&m);
    write_groups(&m);
    mend_pass(&m, ROW_GROUP_MEMBER, mend_member, &m);
    mend_pass(&m, ROW_ENTRY, mend_entry, &m);
    mend_pass(&m, ROW_GROUP_ENTRY, mend_job, &m);
    mend_pass(&m, ROW_SUBSCRIPTION, note_subscriber, &m);
    write_sessions(&m);
    tables_view_close(m.view);
    flush(&m);
    mend_close_map(&m.sessions);
    mend_close_map(&m.groups);
    buf_close(&m.value);
    mem_free(m.writes);
    return m.status;
}

static bool repeat_setting(void *ctx, struct bytes name, struct bytes value)
{
    command_encode(ctx, &(struct command){.type = COMMAND_SETTING,
                                          .setting = {name, value}});
    return true;
}

void salvage_resume(struct salvage *s, const struct machine_at *at)
{
    static const char *const declarations[] = {STREAM_SETTING, SINK_SETTING,
                                               SHARE_SETTING "/"};
    struct machine *m = s->machine;
    if (!s->lacks_rows) {
        return;
    }
    (void)machine_apply(m, at, (struct bytes){0}, NULL, 0);
    if (s->report.lost_rows[ROW_MACHINE] > 0) {
        m->last_id = machine_new_id(m) | UINT16_MAX;
    }
    if (s->report.lost_rows[ROW_GROUP] > 0) {
        struct buf batch = {0};
        for (size_t i = 0; i < sizeof declarations / sizeof *declarations;
             i++) {
            machine_settings_list(m, bytes_str(declarations[i]), repeat_setting,
                                  &batch);
        }
        salvage_apply(s, at, buf_bytes(&batch));
        buf_close(&batch);
    }
}
