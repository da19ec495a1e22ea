#include "admin/http/core/list_reply.h"

#include "admin/http/core/context.h"
#include "admin/http/walk/slice.h"
#include "base/mem.h"

#include <assert.h>
#include <event2/buffer.h>

/* A list passes the waiting ones that take more than so many times as long. */
#define SHORT_LIST_DIVISOR 4U

struct list_writer {
    struct job job;
    struct list link; /* in http->long_lists, whose first one is written */
    bool is_queued;
    bool has_turn;
    json_t *frame; /* the answer without its rows */
    /* The rows come from one of these two. */
    json_t *array;
    struct reader in;
    list_row_fn *row;
    struct job *source; /* may be NULL */
    size_t count;
    size_t slices; /* that the rows after its first slice will take, about */
    struct evbuffer *out; /* the rows so far, with commas between them */
};

/* The queue moves, so none of its requests is stuck. */
static void renew_deadlines(const struct list *queue)
{
    for (const struct list *it = queue->next; it != queue; it = it->next) {
        struct request *q =
            container_of(it, struct list_writer, link)->job.request;
        if (!q->answered) {
            request_hurry(q, REQUEST_TIMEOUT_MS);
        }
    }
}

static void writer_drop(struct job *j)
{
    struct list_writer *w = (struct list_writer *)j;
    struct list *queue = &j->http->long_lists;
    if (w->is_queued) {
        assert(queue->next == &w->link);
        list_remove(&w->link);
        if (!list_empty(queue)) {
            job_back(&container_of(queue->next, struct list_writer, link)->job);
        }
    }
    if (w->source != NULL) {
        job_release(w->source);
    }
    json_decref(w->frame);
    json_decref(w->array);
    evbuffer_free(w->out);
}

/* In rows or in bytes. */
static size_t work_left(const struct list_writer *w)
{
    return w->array != NULL ? json_array_size(w->array) - w->count
                            : reader_left(&w->in);
}

static bool has_rows(const struct list_writer *w)
{
    return work_left(w) > 0;
}

static json_t *take_row(struct request *q, struct list_writer *w)
{
    size_t index = w->count++;
    if (w->array == NULL) {
        return w->row(q, w->source, &w->in);
    }
    json_t *row = json_incref(json_array_get(w->array, index));
    (void)json_array_set_new(w->array, index, json_null());
    return row;
}

static void write_slice(struct request *q, struct list_writer *w)
{
    const struct time_slice slice = time_slice_begin();
    while (has_rows(w) && !time_slice_is_over(slice)) {
        if (w->count > 0) {
            (void)evbuffer_add(w->out, ",", 1);
        }
        json_t *row = take_row(q, w);
        if (q->dialect != NULL) {
            row = q->dialect->row(q, row);
        }
        request_add_json(w->out, row);
        json_decref(row);
    }
}

/* The frame's first array is that of the rows. */
static void finish(struct request *q, struct list_writer *w)
{
    int status = 200;
    if (q->dialect != NULL) {
        w->frame = q->dialect->response(q, &status, w->frame);
    }
    struct evbuffer *frame = evbuffer_new();
    struct evbuffer *body = evbuffer_new();
    request_add_json(frame, w->frame);
    ev_ssize_t start = evbuffer_search(frame, "[]", 2, NULL).pos;
    assert(start >= 0);
    (void)evbuffer_remove_buffer(frame, body, (size_t)start + 1);
    (void)evbuffer_add_buffer(body, w->out);
    (void)evbuffer_add_buffer(body, frame);
    request_reply_rendered(q, status, body);
    evbuffer_free(body);
    evbuffer_free(frame);
}

static void go_on(struct request *q, struct job *j)
{
    struct list_writer *w = (struct list_writer *)j;
    if (!w->has_turn) {
        /* The lists before it may have used up the memory for responses. */
        if (!request_page_fits(q, q->page_bytes)) {
            return;
        }
        renew_deadlines(&q->http->long_lists);
        w->has_turn = true;
    }
    request_hurry(q, REQUEST_TIMEOUT_MS);
    write_slice(q, w);
    if (has_rows(w)) {
        job_local(j, go_on);
        job_back(j);
    } else {
        finish(q, w);
    }
}

/* Another node gets its answer as one JSON value. */
static void reply_to_peer(struct request *q, struct list_writer *w)
{
    json_t *rows =
        json_is_array(w->frame) ? w->frame : json_object_get(w->frame, "data");
    while (has_rows(w)) {
        json_array_append_new(rows, take_row(q, w));
    }
    request_reply(q, 200, json_incref(w->frame));
}

static void enqueue(struct request *q, const struct list_writer *begun)
{
    struct list_writer *w = mem_dup(begun, sizeof *begun);
    struct list *queue = &q->http->long_lists;
    bool is_first = list_empty(queue);
    struct list *before = queue->prev;
    while (before != queue->next &&
           container_of(before, struct list_writer, link)->slices >
               w->slices * SHORT_LIST_DIVISOR) {
        before = before->prev;
    }
    w->is_queued = true;
    list_insert_between(before, before->next, &w->link);
    if (w->source != NULL) {
        job_keep(w->source);
    }
    job_here(q->http, q, &w->job, go_on);
    if (is_first) {
        job_back(&w->job);
    }
}

static void begin(struct request *q, json_t *meta, struct list_writer *w)
{
    w->job = (struct job){.http = q->http, .drop = writer_drop};
    w->frame = meta != NULL ? json_pack("{s:[],s:o}", "data", "meta", meta)
                            : json_array();
    w->out = evbuffer_new();
    if (q->client == NULL) {
        reply_to_peer(q, w);
    } else {
        size_t all = work_left(w);
        write_slice(q, w);
        if (has_rows(w)) {
            w->slices = all / (all - work_left(w) + 1) + 1;
            enqueue(q, w);
            return;
        }
        finish(q, w);
    }
    w->source = NULL; /* it was not kept */
    writer_drop(&w->job);
}

void list_reply(struct request *q, struct job *j, json_t *meta,
                struct bytes rows, list_row_fn *row)
{
    struct list_writer w = {.in = reader_of(rows), .row = row, .source = j};
    begin(q, meta, &w);
}

void list_reply_json(struct request *q, json_t *body)
{
    json_t *rows = json_is_array(body) ? body : json_object_get(body, "data");
    json_t *meta = json_incref(json_object_get(body, "meta"));
    struct list_writer w = {.array = json_incref(rows)};
    json_decref(body);
    begin(q, meta, &w);
}
