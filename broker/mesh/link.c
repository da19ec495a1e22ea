#include "base/clock.h"
#include "base/counter.h"
#include "base/discard.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mesh/private.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* Encoded ahead of what the socket has taken. */
#define FILL_SIZE (256u * 1024)
/* Somebody who was refused is told when so much of the limit is free. */
#define ROOM_DIVISOR 4u
/* If waiting large frames fill the link, the frames that overtake them get this
 * part of the limit in addition. */
#define RESERVE_DIVISOR 8u

struct mesh_link *mesh_link_create(struct mesh *m,
                                   const struct exchange_peer *to)
{
    struct mesh_link *l = mem_zalloc(1, sizeof *l);
    l->mesh = m;
    l->node = to->id;
    l->incarnation = to->incarnation;
    memcpy(l->address, to->address, sizeof l->address);
    l->next_seq = 1;
    l->heard_ms = clock_boot_ms();
    l->told_ms = l->heard_ms;
    mesh_wire_init(&l->wire);
    mesh_dial(l);
    return l;
}

static size_t out_size(const struct mesh_out *out)
{
    return sizeof *out + message_size(out->message);
}

static void number(struct mesh_link *l, struct mesh_out *out)
{
    out->data.seq = l->next_seq++;
    if (l->last == NULL) {
        l->first = out;
    } else {
        l->last->next = out;
    }
    l->last = out;
    if (l->next == NULL) {
        l->next = out;
    }
}

static void release_bulk(struct mesh_link *l, uint64_t now_ms)
{
    struct mesh_out *out = NULL;
    while ((out = mesh_bulk_release(&l->bulk, now_ms)) != NULL) {
        l->bulk_bytes -= out_size(out);
        number(l, out);
    }
    assert(l->bulk.first == NULL || l->first != NULL);
}

static void pop(struct mesh_link *l)
{
    struct mesh_out *out = l->first;
    l->first = out->next;
    if (l->first == NULL) {
        l->last = NULL;
    }
    if (l->next == out) {
        l->next = out->next;
    }
    l->bytes -= out_size(out);
    if (mesh_bulk_is_large(out->message)) {
        uint64_t now_ms = clock_boot_ms();
        mesh_bulk_acknowledge(&l->bulk, out, now_ms);
        release_bulk(l, now_ms);
    }
    mesh_ticket_answer(l->mesh, out->ticket);
    message_unref(out->message);
    mem_free(out);
}

static void keep_lost(struct mesh *m, const struct mesh_out *out)
{
    m->lost =
        mem_grow(m->lost, &m->lost_cap, m->lost_count + 1, sizeof *m->lost);
    m->lost[m->lost_count++] =
        (struct mesh_lost){.message = message_ref(out->message),
                           .group = out->data.group,
                           .member = out->data.member,
                           .sent = out->sent};
}

static void report_shed(struct mesh_link *l)
{
    if (l->shed == 0) {
        return;
    }
    char name[48];
    (void)snprintf(name, sizeof name, "link to node %llu",
                   (unsigned long long)l->node);
    discard_note(COUNTER_MESH_DROPPED, bytes_str(name), l->shed);
    l->shed = 0;
}

void mesh_link_destroy(struct mesh_link *l, bool left)
{
    mesh_dial_close(l);
    report_shed(l);
    while (l->first != NULL) {
        if (left && l->first->data.group != 0) {
            keep_lost(l->mesh, l->first);
        } else {
            counter_add(COUNTER_MESH_DROPPED, 1);
        }
        pop(l);
    }
    mesh_bulk_close(&l->bulk);
    mem_free(l);
}

bool mesh_link_has_room(const struct mesh_link *l, const struct message *msg)
{
    size_t limit = l->mesh->opt.link_bytes_max;
    size_t size = message_size(msg);
    /* QoS 0 leaves the second half to the others. */
    size_t spared = msg->qos == 0 ? limit / 2 : 0;
    if (l->bytes == 0 || l->bytes + size + spared <= limit) {
        return true;
    }
    /* With steady traffic, the link may never be empty enough for it. */
    if (msg->qos > 0 && size > limit / 2) {
        return l->bytes <= limit - limit / ROOM_DIVISOR;
    }
    size_t small_bytes = l->bytes - l->bulk_bytes - l->bulk.flight_bytes;
    return l->bulk.first != NULL &&
           small_bytes + size <= (limit - spared) / RESERVE_DIVISOR &&
           !mesh_bulk_applies(&l->bulk, msg);
}

void mesh_link_add(struct mesh_link *l, struct message *msg,
                   const struct mesh_data *data, struct mesh_ticket *ticket)
{
    struct mesh_out *out = mem_alloc(sizeof *out);
    *out = (struct mesh_out){
        .message = message_ref(msg), .ticket = ticket, .data = *data};
    l->bytes += out_size(out);
    if (mesh_bulk_applies(&l->bulk, msg)) {
        l->bulk_bytes += out_size(out);
        mesh_bulk_add(&l->bulk, out);
        release_bulk(l, clock_boot_ms());
    } else {
        number(l, out);
    }
}

/* ---- writing */

static void fill(struct mesh_link *l)
{
    struct buf *to = &l->wire.out;
    while (l->next != NULL && mesh_wire_unwritten(&l->wire) < FILL_SIZE) {
        struct mesh_out *out = l->next;
        counter_add(out->sent ? COUNTER_MESH_RESENT : COUNTER_MESH_SENT, 1);
        out->sent = true;
        mesh_frame_data(to, &out->data, out->message);
        l->next = out->next;
    }
}

void mesh_link_flush(struct mesh_link *l)
{
    if (l->state < MESH_LINK_STARTING) {
        return;
    }
    do {
        if (l->state == MESH_LINK_UP) {
            fill(l);
        }
        if (mesh_wire_write(&l->wire) != 0) {
            mesh_dial_again(l);
            return;
        }
    } while (l->state == MESH_LINK_UP && l->next != NULL &&
             mesh_wire_unwritten(&l->wire) == 0);
}

void mesh_link_start(struct mesh_link *l)
{
    struct mesh_start start = {.sender = l->mesh->incarnation,
                               .receiver = l->incarnation,
                               .base = l->first == NULL ? l->next_seq
                                                        : l->first->data.seq};
    l->state = MESH_LINK_STARTING;
    l->probed_ms = clock_boot_ms();
    mesh_frame_start(&l->wire.out, &start);
    mesh_link_flush(l);
}

/* ---- acknowledgements */

static void acked(struct mesh_link *l, uint64_t seq)
{
    while (l->first != NULL && l->first->data.seq <= seq) {
        pop(l);
    }
    if (l->state != MESH_LINK_STARTING) {
        return;
    }
    /* The peer has everything up to seq: on with what is left. */
    l->state = MESH_LINK_UP;
    l->backoff_ms = 0;
    l->handshake_ms = 0;
    l->complained = false;
    l->next = l->first;
    log_info("mesh", "link up worker=%u peer_node=%llu", l->mesh->opt.worker,
             (unsigned long long)l->node);
}

static bool take_frame(struct mesh_link *l, const struct mesh_frame *f)
{
    if (f->kind == MESH_FRAME_LAG) {
        l->mesh->opt.events.lag(l->mesh->opt.events.ctx, &f->lag);
        return true;
    }
    if (f->kind != MESH_FRAME_ACK || f->data.seq >= l->next_seq) {
        return false; /* the latter was never sent */
    }
    acked(l, f->data.seq);
    return true;
}

/* False when the peer breaks the rules. */
static bool take_frames(struct mesh_link *l)
{
    size_t used = 0;
    for (;;) {
        struct mesh_frame f;
        ssize_t n = mesh_frame_decode(&f, l->wire.in.data + used,
                                      l->wire.in.len - used);
        if (n == 0) {
            break;
        }
        if (n < 0 || !take_frame(l, &f)) {
            return false;
        }
        used += (size_t)n;
    }
    mesh_wire_used(&l->wire, used);
    return true;
}

static void tell_room(struct mesh_link *l)
{
    struct mesh *m = l->mesh;
    size_t limit = m->opt.link_bytes_max;
    if (l->was_full && l->bytes <= limit - limit / ROOM_DIVISOR) {
        l->was_full = false;
        m->opt.events.room(m->opt.events.ctx);
    }
}

void mesh_link_readable(struct mesh_link *l)
{
    l->heard_ms = clock_boot_ms();
    if (l->probed_ms != 0) {
        mesh_bulk_note_round_trip(&l->bulk,
                                  (uint32_t)(l->heard_ms - l->probed_ms));
        l->probed_ms = 0;
    }
    if (!take_frames(l)) {
        log_warning(
            "mesh",
            "invalid frame received; reconnecting worker=%u peer_node=%llu",
            l->mesh->opt.worker, (unsigned long long)l->node);
        mesh_dial_again(l);
        return;
    }
    if (l->next != NULL) {
        mesh_link_flush(l);
    }
    struct mesh *m = l->mesh;
    tell_room(l);
    mesh_tell_settled(m);
}

/* ---- time */

void mesh_link_tick(struct mesh_link *l, uint64_t now_ms)
{
    struct mesh *m = l->mesh;
    if (l->dialer != NULL) {
        l->handshake_ms = dialer_progress_ms(l->dialer);
    }
    uint64_t limit = m->opt.unreachable_ms + l->handshake_ms;
    report_shed(l);
    bool silent = now_ms - l->heard_ms >= limit;
    bool stuck = l->state != MESH_LINK_WAITING && now_ms - l->began_ms >= limit;
    if (l->state == MESH_LINK_UP ? silent : stuck) {
        mesh_dial_again(l);
    } else if (l->state == MESH_LINK_UP) {
        /* Answered by an ACK: a sign of life both ways. */
        mesh_frame_ping(&l->wire.out);
        if (l->first == NULL && l->probed_ms == 0) {
            l->probed_ms = now_ms;
        }
        mesh_link_flush(l);
    }
    if (silent && now_ms - l->told_ms >= limit) {
        l->told_ms = now_ms;
        m->opt.events.timed_out(m->opt.events.ctx, l->node, l->incarnation);
    }
}
