/* Lists the jobs that a group's members hold, the longest held first. Each
 * member's list is in that order, so the cluster thread merges them up to the
 * end of the page. */
#include "admin/http/core/context.h"
#include "admin/http/core/dates.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/listed_message.h"
#include "admin/http/messages/listed_set.h"
#include "base/mem.h"
#include "broker/mqtt/identity.h"
#include "broker/state/ground/groups/failures.h"

#include <inttypes.h>

struct inflight_listing {
    struct job job;
    struct bytes name; /* points into the request */
    struct page page;
    struct payload_form payload;
    bool found;
    uint64_t total, count;
    struct buf rows;
};

/* ---- on the cluster thread */

struct cursor {
    const struct group_entry *entry;
    uint32_t position; /* among its member's */
};

static const struct group_entry *entry_of(const struct list *link)
{
    return container_of(link, const struct group_entry, link);
}

static bool is_before(struct cursor a, struct cursor b)
{
    return a.entry->assigned_ms != b.entry->assigned_ms
               ? a.entry->assigned_ms < b.entry->assigned_ms
               : a.entry->row.key < b.entry->row.key;
}

static void sift_down(struct cursor *heap, size_t count, size_t at)
{
    for (size_t child = 2 * at + 1; child < count; child = 2 * at + 1) {
        child += child + 1 < count && is_before(heap[child + 1], heap[child]);
        if (!is_before(heap[child], heap[at])) {
            return;
        }
        const struct cursor parent = heap[at];
        heap[at] = heap[child];
        heap[child] = parent;
        at = child;
    }
}

/* Only the member's worker knows for sure. This goes by its last report. */
static bool is_reserved(struct cursor c)
{
    const struct group_member *member = c.entry->member;
    return c.entry->offered || c.entry->parked ||
           (member->node != 0 && c.position >= group_member_window(member) &&
            c.position >= member->pace.limit);
}

static void add_row(struct inflight_listing *l, struct replica *replica,
                    struct cursor c)
{
    const struct group_entry *e = c.entry;
    const struct message_parts parts = message_parts_of(e->body->message);
    uint64_t now_ms = replica_now_ms(replica);
    buf_add_u64(&l->rows, identity_number(parts.publisher, e->body->row.key));
    buf_add_u64(&l->rows, e->row.key);
    listed_message_put(&l->rows, &parts, &l->payload);
    buf_add_blob(&l->rows,
                 machine_member_client_id(replica_machine(replica), e->member));
    buf_add_u8(&l->rows, is_reserved(c));
    buf_add_u64(&l->rows,
                now_ms > e->assigned_ms ? now_ms - e->assigned_ms : 0);
    buf_add_u16(&l->rows, e->deliveries);
    buf_add_blob(&l->rows, groups_last_error(e));
    listed_set_put(&l->rows, replica_machine(replica), e->marks.set);
    l->count++;
}

static void list_run(void *owner, struct job *j)
{
    struct inflight_listing *l = (struct inflight_listing *)j;
    const struct group *g =
        groups_named(machine_groups(replica_machine(owner)), l->name);
    l->found = g != NULL;
    l->total = g != NULL ? group_inflight(g) : 0;
    if (g == NULL || l->page.skip >= l->total) {
        return;
    }
    struct cursor *heap = mem_zalloc(g->member_count, sizeof *heap);
    size_t count = 0;
    LIST_FOREACH_LINK (it, &g->members) {
        const struct list *held =
            &container_of(it, struct group_member, link)->entries;
        if (!list_empty(held)) {
            heap[count++].entry = entry_of(held->next);
        }
    }
    for (size_t i = count / 2; i-- > 0;) {
        sift_down(heap, count, i);
    }
    for (uint64_t n = 0; count > 0 && l->count < l->page.limit &&
                         l->rows.len < (size_t)2 * LISTED_BYTES_MAX;
         n++) {
        const struct group_entry *e = heap->entry;
        if (n >= l->page.skip) {
            add_row(l, owner, *heap);
        }
        if (e->link.next == &e->member->entries) {
            *heap = heap[--count];
        } else {
            *heap = (struct cursor){entry_of(e->link.next), heap->position + 1};
        }
        sift_down(heap, count, 0);
    }
    mem_free(heap);
}

/* ---- on the admin thread */

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    const struct inflight_listing *l = (const struct inflight_listing *)j;
    json_t *o = json_object();
    json_object_set_new(o, "msgid", json_id(reader_u64(in)));
    json_object_set_new(o, "job_id", json_sprintf("%" PRIu64, reader_u64(in)));
    listed_message_read(o, in, &l->payload);
    json_object_set_new(o, "clientid", json_bytes(reader_blob(in)));
    json_object_set_new(o, "state",
                        json_string(reader_u8(in) != 0 ? "reserved" : "sent"));
    json_object_set_new(o, "age", json_uint(reader_u64(in) / 1000));
    json_object_set_new(o, "attempt", json_uint(reader_u16(in)));
    listed_message_set_error(o, reader_blob(in));
    listed_set_read(o, in);
    return o;
}

static void list_done(struct request *q, struct job *j)
{
    struct inflight_listing *l = (struct inflight_listing *)j;
    if (!l->found) {
        request_error(q, 404, "NOT_FOUND", "shared group \"%s\" not found",
                      BYTES_TEXT(l->name));
        return;
    }
    bool hasnext = l->page.skip + l->count < l->total;
    list_reply(q, j, page_meta(&l->page, l->total, hasnext),
               buf_bytes(&l->rows), next_row);
}

static void list_drop(struct job *j)
{
    buf_close(&((struct inflight_listing *)j)->rows);
}

void api_groups_inflight(struct request *q)
{
    struct inflight_listing l = {.job.drop = list_drop};
    if (group_name_parse(q, &l.name) && request_page(q, &l.page) &&
        payload_form_parse(&l.payload, q)) {
        job_cluster(q->http, q, mem_dup(&l, sizeof l), list_run, list_done);
    }
}
