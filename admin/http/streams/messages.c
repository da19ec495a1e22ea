/* GET /stream/{name}/messages. It needs no reader, and moves no position. */
#include "admin/http/core/context.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/stream_offset.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/messages/listed_message.h"
#include "admin/http/streams/handlers.h"
#include "base/error.h"
#include "base/mem.h"
#include "broker/replica/stream_list.h"
#include "broker/state/model/stream_gaps.h"

#define BUSY_RETRY_MS 20u

struct listing {
    struct job job;
    struct bytes name;
    struct page page;
    struct payload_form payload;

    uint64_t offset; /* where the next read begins, unless `has_next` */
    bool has_next;
    uint64_t next; /* the number of the next message */
    bool more;
    int status;                /* of the last read */
    uint64_t total;            /* messages in the stream */
    struct stream_gap skipped; /* deleted before they were listed */
    uint64_t unmarked;         /* the oldest message, if stream_lacks_marks() */
    uint64_t count;
    struct buf rows;
};

static void listing_drop(struct job *j)
{
    buf_close(&((struct listing *)j)->rows);
}

/* The page ends early, so that no row has to omit its payload. */
static bool is_full(const struct listing *l)
{
    return l->count == l->page.limit ||
           l->rows.len + sizeof(uint64_t) >= LISTED_BYTES_MAX;
}

/* ---- on the cluster thread */

static void advance(struct listing *l, uint64_t number)
{
    if (!l->has_next && l->skipped.count == 0 && l->unmarked != 0 &&
        number == l->unmarked) {
        l->skipped = STREAM_GAP_UNKNOWN;
    }
    l->skipped.count += l->has_next && number > l->next ? number - l->next : 0;
    l->has_next = true;
    l->next = number;
}

static bool add_message(void *ctx, uint64_t number,
                        const struct stream_message *s)
{
    struct listing *l = ctx;
    if (is_full(l)) {
        return false;
    }
    buf_add_u64(&l->rows, s->ts);
    listed_message_put(&l->rows, &s->message, &l->payload);
    advance(l, number);
    l->next++;
    l->count++;
    return true;
}

static void listed(void *ctx, int status, bool more, uint64_t next)
{
    struct listing *l = ctx;
    l->status = status;
    l->more = more;
    if (status == 0) {
        advance(l, next);
    }
    job_back(&l->job);
}

static void listing_run(void *owner, struct job *j)
{
    struct listing *l = (struct listing *)j;
    struct stream_info stream = {0};
    (void)stream_find(replica_machine(owner), l->name, &stream);
    l->total = stream.messages;
    if (!l->has_next && l->offset == STREAM_LATEST) {
        advance(l, stream.next);
    }
    bool searches = !l->has_next && l->offset != STREAM_EARLIEST;
    if (searches) {
        l->skipped =
            stream_gap_since(replica_machine(owner), &stream, l->offset);
        l->unmarked = l->offset <= stream.last_ts && stream_lacks_marks(&stream)
                          ? stream.first
                          : 0;
    }
    const struct stream_listing listing = {
        .name = l->name,
        .from_ts = searches ? l->offset : 0,
        .from_number = l->has_next ? l->next : 0,
        .max = (uint32_t)(l->page.limit - l->count),
        .item = add_message,
        .done = listed,
        .ctx = l};
    replica_list_stream(owner, &listing);
}

/* ---- the response */

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    json_t *o = json_object();
    json_object_set_new(o, "ts", json_uint(reader_u64(in)));
    listed_message_read(o, in, &((struct listing *)j)->payload);
    return o;
}

static void reply(struct request *q, struct job *j)
{
    const struct listing *l = (const struct listing *)j;
    json_t *meta = page_meta(&l->page, l->total, l->more);
    (void)json_object_del(meta, "page");
    json_object_set_new(meta, "cursor", json_id(l->next));
    json_object_set_new(meta, "skipped", json_uint(l->skipped.count));
    count_bound_set(meta, "skipped_bound", l->skipped.bound);
    list_reply(q, j, meta, buf_bytes(&l->rows), next_row);
}

static void listing_done(struct request *q, struct job *j);

static void read_more(struct request *q, struct job *j)
{
    job_cluster_on(q->http, q, j, listing_run, listing_done);
}

static void listing_done(struct request *q, struct job *j)
{
    const struct listing *l = (const struct listing *)j;
    if (l->status == ERR_NOTFOUND) {
        streams_reply_missing(q, l->name);
    } else if (l->status != 0) {
        job_pause(j, BUSY_RETRY_MS, read_more); /* until the deadline */
    } else if (l->more && !is_full(l)) {
        read_more(q, j);
    } else {
        reply(q, j);
    }
}

/* ---- the request */

void api_streams_messages(struct request *q)
{
    struct bytes offset = query_get(&q->query, "offset");
    struct bytes cursor = query_get(&q->query, "cursor");
    struct listing l = {.job.drop = listing_drop,
                        .name = request_parameter(q, 0),
                        .offset = STREAM_EARLIEST,
                        .has_next = cursor.len > 0};
    if (!request_page(q, &l.page) ||
        (offset.len > 0 && !stream_offset_read(q, offset, &l.offset))) {
        return;
    }
    if (l.has_next && !text_hex(cursor, &l.next)) {
        request_bad_cursor(q, cursor);
        return;
    }
    if (!payload_form_parse(&l.payload, q)) {
        return;
    }
    read_more(q, mem_dup(&l, sizeof l));
}
