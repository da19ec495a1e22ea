#include "broker/route/exchange.h"

#include "base/mem.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

static struct message *some_message(void)
{
    return message_create(&(struct message_parts){.topic = bytes_str("t"),
                                                  .payload = bytes_str("x")});
}

Test(exchange, a_connection_names_its_worker)
{
    uint64_t conn = EXCHANGE_CONN(63, 0xABCDEF);
    cr_assert_eq(EXCHANGE_CONN_WORKER(conn), 63);
    cr_assert_eq(conn & 0xFFFFFFFFFFFFu, 0xABCDEF);
}

Test(exchange, deliveries_give_their_references_up)
{
    struct message *m = some_message();
    struct exchange_deliveries *d = mem_zalloc(1, sizeof *d);
    d->item.type = EXCHANGE_DELIVERIES;
    for (int i = 0; i < 100; i++) {
        struct exchange_delivery *v = exchange_deliveries_add(d);
        cr_assert_eq(v->seq, 0);
        cr_assert_null(v->message);
        v->message = message_ref(m);
        v->subscription_ids = mem_zalloc(4, sizeof(uint32_t));
    }
    cr_assert_eq(atomic_load(&m->refs), 101);
    exchange_free(&d->item);
    cr_assert_eq(atomic_load(&m->refs), 1);
    message_unref(m);
}

Test(exchange, forwards_give_their_references_up)
{
    struct message *m = some_message();
    struct exchange_forward *f = mem_zalloc(1, sizeof *f);
    f->item.type = EXCHANGE_FORWARD;
    exchange_forward_add(f)->message = message_ref(m);
    exchange_forward_add(f)->message = message_ref(m);
    exchange_free(&f->item);
    cr_assert_eq(atomic_load(&m->refs), 1);
    message_unref(m);
}

Test(exchange, routes_give_rotors_and_rooms_up)
{
    struct share_rotor *rotor = share_rotor_create();
    struct share_room *room = share_room_create();
    struct exchange_routes *r = mem_zalloc(1, sizeof *r);
    r->item.type = EXCHANGE_ROUTES;
    for (int i = 0; i < 20; i++) {
        struct exchange_route *v = exchange_routes_add(r);
        v->rotor = share_rotor_ref(rotor);
        v->room = share_room_ref(room);
    }
    (void)exchange_routes_add(r); /* one with neither */
    exchange_free(&r->item);
    cr_assert_eq(atomic_load(&rotor->refs), 1);
    cr_assert_eq(atomic_load(&room->refs), 1);
    share_rotor_unref(rotor);
    share_room_unref(room);
    share_rotor_unref(NULL);
    share_room_unref(NULL);
}

Test(exchange, a_socket_nobody_took_is_closed)
{
    int pair[2];
    cr_assert_eq(pipe(pair), 0);
    struct exchange_socket *s = mem_zalloc(1, sizeof *s);
    s->item.type = EXCHANGE_SOCKET;
    s->fd = pair[0];
    exchange_free(&s->item);
    cr_assert_eq(fcntl(pair[0], F_GETFD), -1);
    struct exchange_mesh *m = mem_zalloc(1, sizeof *m);
    m->item.type = EXCHANGE_MESH;
    m->channel.fd = pair[1];
    buf_add(&m->rest, "rest", 4);
    exchange_free(&m->item);
    cr_assert_eq(fcntl(pair[1], F_GETFD), -1);
    exchange_free(NULL);
}

Test(exchange, every_kind_can_be_freed)
{
    struct exchange_batch *b = mem_zalloc(1, sizeof *b);
    b->item.type = EXCHANGE_BATCH;
    buf_add(&b->commands, "c", 1);
    b->results = mem_zalloc(1, sizeof *b->results);
    b->waiters = mem_zalloc(1, sizeof *b->waiters);
    exchange_free(&b->item);

    struct exchange_command *c = mem_zalloc(1, sizeof *c);
    c->item.type = EXCHANGE_COMMAND;
    buf_add(&c->command, "c", 1);
    exchange_free(&c->item);

    struct exchange_subscribe *s = mem_zalloc(1, sizeof *s);
    s->item.type = EXCHANGE_SUBSCRIBE;
    buf_add(&s->text, "c", 1);
    s->filters = mem_zalloc(1, sizeof *s->filters);
    exchange_free(&s->item);

    struct exchange_opened *o = mem_zalloc(1, sizeof *o);
    o->item.type = EXCHANGE_OPENED;
    buf_add(&o->text, "c", 1);
    o->filters = mem_zalloc(1, sizeof *o->filters);
    exchange_free(&o->item);

    struct exchange_nodes *n = mem_zalloc(1, sizeof *n);
    n->item.type = EXCHANGE_NODES;
    n->v = mem_zalloc(3, sizeof *n->v);
    exchange_free(&n->item);

    static const int plain[] = {EXCHANGE_APPLIED, EXCHANGE_LINK_DOWN,
                                EXCHANGE_CLOSE, EXCHANGE_INCARNATION};
    for (size_t i = 0; i < sizeof plain / sizeof plain[0]; i++) {
        struct exchange_close *x = mem_zalloc(1, sizeof *x);
        x->item.type = plain[i];
        exchange_free(&x->item);
    }
}
