#include "broker/replica/requests.h"

#include "base/mem.h"
#include "broker/replica/internal.h"
#include "broker/replica/ticket_sync.h"

struct pending {
    replica_answer_fn *done;
    void *ctx;
};

void replica_handle_request(void *ctx, uint64_t node, uint64_t request_id,
                            struct bytes body)
{
    struct replica *r = ctx;
    if (ticket_sync_on_request(r->ticket_sync, node, request_id, body)) {
        return;
    }
    if (r->on_request != NULL) {
        r->on_request(r->on_request_ctx, r, node, request_id, body);
    }
}

void replica_handle_answer(void *ctx, uint64_t cookie, bool ok,
                           struct bytes body)
{
    const struct replica *r = ctx;
    if ((cookie & TICKET_SYNC_COOKIE) != 0) {
        ticket_sync_on_answer(r->ticket_sync, cookie, ok, body);
        return;
    }
    /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
    struct pending *a = (struct pending *)(uintptr_t)cookie;
    a->done(a->ctx, ok, body);
    mem_free(a);
}

void replica_on_request(struct replica *r, replica_request_fn *fn, void *ctx)
{
    r->on_request = fn;
    r->on_request_ctx = ctx;
}

void replica_request(struct replica *r, uint64_t node, struct bytes body,
                     unsigned timeout_ms, replica_answer_fn *done, void *ctx)
{
    struct pending *a = mem_zalloc(1, sizeof(*a));
    *a = (struct pending){.done = done, .ctx = ctx};
    cluster_request(r->cluster, node, body, (uint64_t)(uintptr_t)a, timeout_ms);
}
