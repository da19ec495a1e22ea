#include "broker/session/flow/ticket.h"

#include "base/mem.h"
#include "broker/session/core/host_state.h"
#include "broker/session/session.h"

uint64_t ticket_take(struct session_host *h, const struct ticket *t)
{
    struct host_state *st = host_state(h);
    if (st->ticket_next - st->ticket_first == st->ticket_cap) {
        size_t cap = st->ticket_cap == 0 ? 64 : st->ticket_cap * 2;
        struct ticket *grown = mem_zalloc(cap, sizeof(*grown));
        for (uint64_t i = st->ticket_first; i != st->ticket_next; i++) {
            grown[i & (cap - 1)] = st->tickets[i & (st->ticket_cap - 1)];
        }
        mem_free(st->tickets);
        st->tickets = grown;
        st->ticket_cap = cap;
    }
    uint64_t ticket = st->ticket_next++;
    st->tickets[ticket & (st->ticket_cap - 1)] = *t;
    return ticket;
}

uint64_t ticket_take_for_member(struct session *from)
{
    const struct ticket t = {.conn = from->conn,
                             .slot = pending_hash(bytes_str("$share")),
                             .unanswered = true};
    pending_add(&from->publisher->pending, t.slot, PENDING_MESH);
    return ticket_take(from->host, &t);
}
