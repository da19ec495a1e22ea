/* Copies all tables. A damaged row that holds one message is given up, so no
 * such payload is ever guessed. Any other row is needed by other messages, so
 * it is kept if a single flipped bit explains the damage. */
#include "base/error.h"
#include "base/mem.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/lane_buffer.h"
#include "broker/state/model/session_row.h"
#include "broker/state/model/streams.h"
#include "broker/state/salvage/internal.h"

#include <stdio.h>

#define BATCH_BYTES  (8u << 20)
#define BATCH_WRITES 65536u
#define HINT_MAX     200u /* bytes of a damaged topic that are reported */

/* A row that gets a blank placeholder when all others are there. */
struct blank {
    uint64_t key;
    uint8_t qos;
    struct buf payload;
};

struct copying {
    struct salvage *salvage;
    struct table_write *writes;
    size_t count, cap, bytes;
    struct u64map bodies, records; /* struct blank by key */
    struct u64map lost_retained;   /* keys; some may be of removed messages */
};

static int flush(struct copying *c)
{
    int rc = tables_commit_rows(c->salvage->tables, c->writes, c->count);
    c->count = 0;
    c->bytes = 0;
    return rc;
}

/* The value lives until the next flush. */
static int add_row(struct copying *c, const struct table_row *row)
{
    c->writes = mem_grow(c->writes, &c->cap, c->count + 1, sizeof *c->writes);
    c->writes[c->count++] = (struct table_write){
        .table = row->table, .key = row->key, .value = row->value};
    c->bytes += row->value.len;
    return c->bytes >= BATCH_BYTES || c->count >= BATCH_WRITES ? flush(c) : 0;
}

static int write_row(struct copying *c, const struct table_row *row)
{
    int rc = add_row(c, row);
    return rc != 0 ? rc : flush(c);
}

/* ---- damaged rows */

static bool holds_message(uint8_t table)
{
    return table == ROW_BODY || table == ROW_DELAYED || table == ROW_RECORD ||
           table == ROW_SHELF;
}

/* The topic is empty if the row has no message that can be decoded. */
static struct message_parts message_of(const struct table_row *row)
{
    struct message_parts message;
    struct lane_record record;
    struct delayed_view delayed;
    if (row->table == ROW_RECORD && lane_record_decode(&record, row->value)) {
        return record.message;
    }
    if (row->table == ROW_DELAYED &&
        delayed_decode(row->value, row->key, &delayed)) {
        return delayed.message;
    }
    if ((row->table == ROW_BODY || row->table == ROW_SHELF) &&
        lane_shelf_decode(&message, row->value)) {
        return message;
    }
    return (struct message_parts){0};
}

static int write_marked(struct copying *c, const struct table_row *row,
                        struct bytes payload)
{
    uint8_t *value = mem_dup(row->value.p, row->value.len);
    memcpy(value + (payload.p - row->value.p), c->salvage->marker,
           SALVAGE_MARKER_BYTES);
    struct table_row marked = *row;
    marked.value.p = value;
    int rc = write_row(c, &marked);
    mem_free(value);
    return rc;
}

static void plan_blank(struct copying *c, const struct table_row *row,
                       struct bytes topic)
{
    struct u64map *map = row->table == ROW_BODY ? &c->bodies : &c->records;
    if (u64map_get(map, row->key) != NULL) {
        return;
    }
    struct blank *blank = mem_zalloc(1, sizeof *blank);
    blank->key = row->key;
    blank->qos = 1;
    buf_add(&blank->payload, c->salvage->marker, SALVAGE_MARKER_BYTES);
    buf_add(&blank->payload, topic.p, topic.len);
    (void)u64map_put(map, row->key, blank);
}

/* Its readers get a topic and a size that follow from the payload, so a marker
 * there would not keep the replay exact. */
static bool is_history_record(const struct table_row *row)
{
    struct lane_record record;
    return row->table == ROW_RECORD &&
           lane_record_decode(&record, row->value) &&
           stream_is_history_record(&record);
}

static int give_up_message(struct copying *c, const struct table_row *row,
                           bool repaired)
{
    if (row->table == ROW_SHELF) {
        return 0; /* the replay never reads it; its records count the loss */
    }
    struct message_parts message = message_of(row);
    if (repaired && message.payload.len >= SALVAGE_MARKER_BYTES &&
        !is_history_record(row)) {
        return write_marked(c, row, message.payload);
    }
    struct bytes hint = message.topic;
    hint.len = hint.len < HINT_MAX ? hint.len : HINT_MAX;
    if (row->table == ROW_DELAYED) {
        salvage_add_loss(c->salvage, SALVAGE_DELAYED, hint, 1);
        c->salvage->inexact = true;
    } else {
        plan_blank(c, row, hint);
    }
    return 0;
}

/* Accounts for rows of which nothing is left. */
static void give_up_rows(struct salvage *s, uint8_t table, uint64_t count)
{
    const struct bytes unknown = {0};
    switch (table) {
    case ROW_BODY: /* whatever refers to these counts the loss */
    case ROW_RECORD:
    case ROW_SHELF:
    case ROW_SHELF_REFS: /* they are counted again */
        return;
    case ROW_ENTRY:
        salvage_add_loss(s, SALVAGE_SESSION, unknown, count);
        break;
    case ROW_GROUP_ENTRY:
        salvage_add_loss(s, SALVAGE_GROUP, unknown, count);
        break;
    case ROW_RETAINED:
        salvage_add_loss(s, SALVAGE_RETAINED, unknown, count);
        break;
    case ROW_DELAYED:
        salvage_add_loss(s, SALVAGE_DELAYED, unknown, count);
        break;
    case ROW_DEDUP:
        s->report.lost_key_pages += count;
        break;
    case ROW_ENDED:
        s->report.lost_name_pages += count;
        break;
    case ROW_JOB_STUB:
        break; /* its job is delivered again */
    case ROW_FANOUT:
        salvage_add_loss(s, SALVAGE_FANOUT, unknown, count);
        break;
    default:
        s->report.lost_rows[table] += count;
        s->lacks_rows = true;
    }
    s->inexact = true;
}

static int copy_damaged(struct copying *c, const struct table_row *row,
                        bool repaired)
{
    struct salvage *s = c->salvage;
    if (++s->report.damaged_rows > SALVAGE_DAMAGED_MAX) {
        (void)snprintf(s->error, sizeof s->error,
                       "more than %u rows are damaged", SALVAGE_DAMAGED_MAX);
        return ERR_CORRUPT;
    }
    /* A record may only refer to a shelf. */
    if (holds_message(row->table) &&
        (!repaired || message_of(row).topic.len > 0)) {
        return give_up_message(c, row, repaired);
    }
    if (repaired) {
        s->report.repaired_rows++;
        return write_row(c, row);
    }
    if (row->table == ROW_LANE && row->key >= LANE_JOURNAL_KEY) {
        (void)u64map_put(&s->damaged_buffers, row->key, s);
        return write_row(c, row);
    }
    if (row->table == ROW_RETAINED) {
        (void)u64map_put(&c->lost_retained, row->key, c);
        return 0;
    }
    give_up_rows(s, row->table, 1);
    return 0;
}

/* ---- blank placeholders */

struct referrers {
    struct copying *copying;
    struct tables_view *view;
    uint8_t table;
    struct u64map gone; /* the ids in ROW_RETAINED_GONE */
};

static uint64_t body_of(uint8_t table, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    switch (table) {
    case ROW_GROUP_ENTRY:
        return groups_entry_body(value, &(uint8_t){0});
    case ROW_ENTRY:
        (void)reader_uvarint(&r); /* the session */
        (void)reader_uvarint(&r); /* its sequence number */
        return reader_uvarint(&r);
    case ROW_SESSION:
        return session_row_peek(value).will;
    case ROW_RETAINED:
        return reader_u64(&r);
    default:
        return key;
    }
}

static int note_gone(void *ctx, uint64_t key, struct bytes page)
{
    struct referrers *r = ctx;
    for (struct reader ids = reader_of(page);
         reader_left(&ids) >= sizeof(uint64_t);) {
        uint64_t id = reader_u64(&ids);
        (void)u64map_put(&r->gone, id, r);
        (void)u64map_remove(&r->copying->lost_retained, id);
    }
    return 0;
}

static int plan_if_missing(void *ctx, uint64_t key, struct bytes value)
{
    const struct referrers *r = ctx;
    const struct table_row body = {.table = ROW_BODY,
                                   .key = body_of(r->table, key, value)};
    bool gone = r->table == ROW_RETAINED && u64map_get(&r->gone, key) != NULL;
    if (body.key != 0 && !gone &&
        tables_view_get(r->view, ROW_BODY, body.key, &value) == ERR_NOTFOUND) {
        plan_blank(r->copying, &body, (struct bytes){0});
    }
    return 0;
}

/* Finds the keys of lost bodies in the rows that refer to them. */
static int plan_missing_bodies(struct copying *c, struct tables_view *view)
{
    static const uint8_t tables[] = {ROW_GROUP_ENTRY, ROW_ENTRY, ROW_RETAINED,
                                     ROW_FANOUT, ROW_SESSION};
    struct referrers r = {.copying = c, .view = view};
    int rc = tables_view_foreach(view, ROW_RETAINED_GONE, note_gone, &r);
    for (size_t i = 0; rc == 0 && i < sizeof tables; i++) {
        r.table = tables[i];
        rc = tables_view_foreach(view, r.table, plan_if_missing, &r);
    }
    u64map_close(&r.gone);
    return rc;
}

/* A group's entry is loaded only with a message of its own QoS. */
static int adopt_qos(void *ctx, uint64_t key, struct bytes value)
{
    const struct copying *c = ctx;
    uint8_t qos = 0;
    struct blank *blank =
        u64map_get(&c->bodies, groups_entry_body(value, &qos));
    if (blank != NULL) {
        blank->qos = qos;
    }
    return 0;
}

static int write_blank(struct copying *c, enum row_table table,
                       const struct blank *blank)
{
    struct salvage *s = c->salvage;
    char *topic =
        mem_printf(SALVAGE_BLANK_TOPIC "%llu", (unsigned long long)blank->key);
    const struct message_parts message = {.topic = bytes_str(topic),
                                          .payload = buf_bytes(&blank->payload),
                                          .qos = blank->qos};
    struct buf value = {0};
    if (table == ROW_RECORD) {
        lane_record_encode(&value, &(struct lane_record){.message = message});
        s->blank_records = mem_grow(s->blank_records, &s->blank_cap,
                                    s->blank_count + 1, sizeof(uint64_t));
        s->blank_records[s->blank_count++] = blank->key;
    } else {
        message_parts_encode(&value, &message);
        s->inexact = true;
    }
    const struct table_row row = {
        .table = (uint8_t)table, .key = blank->key, .value = buf_bytes(&value)};
    int rc = write_row(c, &row);
    buf_close(&value);
    mem_free(topic);
    return rc;
}

/* Frees the blanks, also if `rc` is an error already. The damage may be in a
 * key, so a blank never replaces a row. */
static int write_blanks(struct copying *c, struct tables_view *view,
                        enum row_table table, int rc)
{
    struct u64map *map = table == ROW_BODY ? &c->bodies : &c->records;
    size_t cursor = 0;
    uint64_t key = 0;
    struct blank *blank = NULL;
    while ((blank = u64map_next(map, &cursor, &key)) != NULL) {
        struct bytes value;
        if (rc == 0 && tables_view_get(view, (uint8_t)table, key, &value) ==
                           ERR_NOTFOUND) {
            rc = write_blank(c, table, blank);
        }
        buf_close(&blank->payload);
        mem_free(blank);
    }
    u64map_close(map);
    return rc;
}

/* ---- all rows */

static int copy_rows(struct copying *c, struct tables_view *view)
{
    struct tables_cursor *cursor = tables_cursor_open(view);
    struct table_row row = {0};
    enum row_health health = ROW_INTACT;
    int rc = 0;
    int more = 0;
    while (rc == 0 &&
           (more = tables_cursor_salvage(cursor, &row, &health)) == 1) {
        rc = health == ROW_INTACT
                 ? add_row(c, &row)
                 : copy_damaged(c, &row, health == ROW_REPAIRED);
    }
    tables_cursor_close(cursor);
    if (more < 0) {
        (void)snprintf(c->salvage->error, sizeof c->salvage->error,
                       "the structure of the state's file is damaged");
        return ERR_CORRUPT;
    }
    return rc != 0 ? rc : flush(c);
}

int salvage_copy(struct salvage *s, struct tables *from)
{
    struct copying c = {.salvage = s};
    struct tables_view *view = NULL;
    int rc = tables_view_open(from, &view);
    for (uint8_t table = 0; rc == 0 && table < TABLE_MAX; table++) {
        if (s->missing[table] > 0) {
            give_up_rows(s, table, s->missing[table]);
        }
    }
    rc = rc != 0 ? rc : tables_upgrade(s->tables, tables_view_format(view));
    rc = rc != 0 ? rc : copy_rows(&c, view);
    tables_view_close(view);
    view = NULL;
    rc = rc != 0 ? rc : tables_view_open(s->tables, &view);
    rc = rc != 0 ? rc : plan_missing_bodies(&c, view);
    if (c.lost_retained.count > 0) {
        give_up_rows(s, ROW_RETAINED, c.lost_retained.count);
    }
    u64map_close(&c.lost_retained);
    if (rc == 0) {
        rc = tables_view_foreach(view, ROW_GROUP_ENTRY, adopt_qos, &c);
    }
    rc = write_blanks(&c, view, ROW_BODY, rc);
    rc = write_blanks(&c, view, ROW_RECORD, rc);
    tables_view_close(view);
    mem_free(c.writes);
    return rc;
}
