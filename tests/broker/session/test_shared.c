#include "harness.h"

#include "broker/mqtt/share.h"

TestSuite(shared, .init = rig_setup, .fini = rig_teardown);

/* The cluster thread tells every worker who the members are. */
static struct share_rotor *rotor;
static struct share_room *rooms[8];

static uint8_t strategy;

static void join(const struct client *c, uint64_t member, uint8_t qos,
                 uint64_t node, uint64_t conn)
{
    if (rotor == NULL) {
        rotor = share_rotor_create();
    }
    rooms[member] = share_room_create();
    give_route(
        &(struct exchange_route){
            .kind = EXCHANGE_ROUTE_JOIN,
            .group = 5,
            .strategy = strategy,
            .member = member,
            .session = c != NULL ? client_session(c) : 0,
            .node = node,
            .conn = conn,
            .qos = qos,
            .subscription_id = c != NULL ? 3 : 0,
            .rotor = share_rotor_ref(rotor),
            .room = node == SELF_NODE ? share_room_ref(rooms[member]) : NULL},
        "t");
}

static void forget(void)
{
    share_rotor_unref(rotor);
    rotor = NULL;
    for (size_t i = 0; i < 8; i++) {
        if (rooms[i] != NULL) {
            share_room_unref(rooms[i]);
            rooms[i] = NULL;
        }
    }
}

static struct client *member(const char *id, uint64_t number, uint8_t qos)
{
    struct client *c = connected(MQTT_5_0, id);
    join(c, number, qos, SELF_NODE, c->conn);
    return c;
}

Test(shared, members_here_take_turns)
{
    struct client *a = member("a", 1, 1);
    struct client *b = member("b", 2, 0);
    struct client *c = connected(MQTT_5_0, "c");
    for (uint16_t i = 1; i <= 6; i++) {
        publish(c, "t", "x", 1, i);
        expect_ack(c, PACKET_PUBACK, i, 0);
    }
    for (int i = 0; i < 3; i++) {
        cr_assert_eq(expect_publish(a, "t", "x", 1).properties.subscription_id,
                     3);
        expect_publish(b, "t", "x", 0);
    }
    expect_nothing(a);
    expect_nothing(b);
    forget();
}

/* What other workers and nodes add to a member's number (shared.h). */
#define LAST   (UINT64_C(1) << 62)
#define COMING (UINT64_C(1) << 61)
#define DETOUR (UINT64_C(1) << 60)

static void give_forward(struct message *m, uint64_t to)
{
    struct exchange_forward *f = mem_zalloc(1, sizeof(*f));
    f->item.type = EXCHANGE_FORWARD;
    *exchange_forward_add(f) = (struct exchange_forwarded){
        .message = message_ref(m), .group = 5, .member = to};
    session_host_receive(&rig.host, &f->item);
}

/* A cluster of one numbers members of clients that leave nothing behind from
 * there on. */
#define VOLATILE (UINT64_C(1) << 63)

Test(shared, a_member_that_only_memory_knows_gets_what_other_workers_give_it)
{
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_5_0, "b");
    struct client *const both[] = {a, b};
    for (uint64_t i = 0; i < 2; i++) {
        give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_JOIN,
                                            .group = 5,
                                            .member = VOLATILE | (i + 1),
                                            .session = client_session(both[i]),
                                            .node = SELF_NODE,
                                            .conn = both[i]->conn,
                                            .qos = 1},
                   "t");
    }
    struct message *m = message_made("t", "x", 1);
    give_forward(m, VOLATILE | 2);
    expect_publish(b, "t", "x", 1);
    expect_nothing(a);
    message_unref(m);
}

Test(shared, the_member_with_the_least_to_do_gets_it)
{
    strategy = SHARE_LEAST_INFLIGHT;
    struct client *a = member("a", 1, 1);
    struct client *b = member("b", 2, 1);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "1", 1, 1);
    publish(c, "t", "2", 1, 2);
    struct packet_publish first = expect_publish(a, "t", "1", 1);
    expect_publish(b, "t", "2", 1);
    cr_assert_eq(atomic_load(&rooms[1]->unacked), 1);
    send_ack(a, PACKET_PUBACK, first.id, 0);
    cr_assert_eq(atomic_load(&rooms[1]->unacked), 0);
    publish(c, "t", "3", 1, 3);
    expect_publish(a, "t", "3", 1);
    atomic_store(&rooms[1]->coming, 1); /* from another worker */
    publish(c, "t", "4", 1, 4);
    expect_publish(b, "t", "4", 1);
    struct message *m = message_made("t", "5", 1);
    give_forward(m, 1 | COMING);
    expect_publish(a, "t", "5", 1);
    cr_assert_eq(atomic_load(&rooms[1]->coming), 0);
    message_unref(m);
    strategy = SHARE_ROUND_ROBIN;
    forget();
}

/* Windows are four messages wide here. */
Test(shared, what_comes_for_a_full_member_goes_on_to_another_node)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6;
    atomic_store(&rig.lease, UINT64_MAX);
    struct client *a = member("a", 1, 1);
    join(NULL, 4, 1, 2, EXCHANGE_CONN(1, 77));
    struct message *m = message_made("t", "x", 1);
    for (int i = 0; i < 4; i++) {
        cr_assert(session_mesh_received(&rig.host, m, 5, 1, 0));
        expect_publish(a, "t", "x", 1);
    }
    cr_assert_eq(rig.mesh_count, 0);
    cr_assert(session_mesh_received(&rig.host, m, 5, 1, 0));
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].member, 4 | LAST | DETOUR);
    /* What was sent on once stays, whoever is full. */
    cr_assert(session_mesh_received(&rig.host, m, 5, 1 | LAST, 0));
    cr_assert_eq(rig.mesh_count, 1);
    message_unref(m);
    forget();
}

/* It was sent on once, to a member that has gone: somebody else is there. */
Test(shared, a_place_that_the_member_has_left_is_not_the_last)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6;
    atomic_store(&rig.lease, UINT64_MAX);
    join(NULL, 1, 1, SELF_NODE, EXCHANGE_CONN(0, 99));
    join(NULL, 4, 1, 2, EXCHANGE_CONN(1, 77));
    struct message *m = message_made("t", "x", 1);
    cr_assert(session_mesh_received(&rig.host, m, 5, 1 | LAST, 0));
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].member, 4 | LAST);
    message_unref(m);
    forget();
}

/* A client may join so many, all on one filter. */
Test(shared, a_publisher_waits_for_the_members_of_any_number_of_groups)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6;
    rig.mesh_full = true; /* each frame is awaited */
    atomic_store(&rig.lease, UINT64_MAX);
    for (uint64_t i = 1; i <= UINT16_MAX; i++) {
        give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_JOIN,
                                            .group = i,
                                            .member = i,
                                            .node = 2,
                                            .conn = EXCHANGE_CONN(1, 77),
                                            .qos = 1},
                   "t");
    }
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    expect_nothing(c);
}

Test(shared, what_a_dead_node_did_not_take_goes_to_another_member)
{
    struct client *a = member("a", 1, 2);
    join(NULL, 4, 2, 2, EXCHANGE_CONN(1, 77));
    rig.host.live = 0x2;
    struct message *once = message_made("t", "x", 1);
    session_mesh_lost(&rig.host, once, 5, 4, true);
    expect_publish(a, "t", "x", 1);
    message_unref(once);
    /* Perhaps begun there: then it is nobody else's [MQTT-4.8.2-5]. */
    struct message *begun = message_made("t", "y", 2);
    session_mesh_lost(&rig.host, begun, 5, 4, true);
    expect_nothing(a);
    session_mesh_lost(&rig.host, begun, 5, 4, false);
    expect_publish(a, "t", "y", 2);
    message_unref(begun);
    forget();
}

/* Packet ids of a durable session follow from the machine's numbers. The window
 * does not count on it: here the router is not told that the group is durable,
 * as a node's would be. */
Test(shared, a_delivery_waits_while_a_message_of_a_group_has_its_packet_id)
{
    struct client *d = connected_durable(MQTT_5_0, "d");
    join(d, 1, 1, SELF_NODE, d->conn);
    struct message *m = message_made("t", "left", 1);
    cr_assert(session_mesh_received(&rig.host, m, 5, 1, 0));
    uint16_t id = expect_publish(d, "t", "left", 1).id;
    for (uint64_t seq = id - 1; seq < id + 1u; seq++) {
        give_delivery(&(struct exchange_delivery){
            .kind = EXCHANGE_DELIVER,
            .conn = d->conn,
            .session = client_session(d),
            .seq = seq,
            .qos = 1,
            .message = message_made("t", seq == id ? "2" : "1", 1)});
    }
    expect_nothing(d);
    send_ack(d, PACKET_PUBACK, id, 0);
    cr_assert_eq(expect_publish(d, "t", "1", 1).id, id);
    cr_assert_eq(expect_publish(d, "t", "2", 1).id, id + 1);
    message_unref(m);
    forget();
}

/* At QoS 2 a client keeps a packet id beyond its connection: only the machine
 * may give one to a durable session. */
Test(shared, what_a_member_leaves_of_a_group_now_durable_is_the_machines)
{
    struct client *a = member("a", 1, 2);
    struct client *p = connected(MQTT_5_0, "p");
    publish(p, "t", "x", 2, 1);
    expect_publish(a, "t", "x", 2);
    publish(p, "t", "y", 1, 2);
    expect_publish(a, "t", "y", 1);
    struct client *d = connected_durable(MQTT_5_0, "d");
    join(d, 2, 2, SELF_NODE, d->conn);
    give_route(&(struct exchange_route){.kind = EXCHANGE_ROUTE_GROUP,
                                        .group = 5,
                                        .full = bytes_str("$share/g/t"),
                                        .durable = true},
               "t");
    send_ack(a, PACKET_PUBREC, 1, 0);
    client_gone(a);
    rig_turn();
    expect_nothing(d);
    cr_assert_eq(count_proposed(COMMAND_PASS), 2);
    const struct command *c = last_proposed(COMMAND_PASS);
    cr_assert_eq(c->pass.sent_to.qos, 1, "the machine knows what was begun");
    cr_assert(bytes_equal_str(c->pass.group, "$share/g/t"));
    cr_assert(bytes_equal_str(c->pass.message.payload, "y"));
    forget();
}

Test(shared, the_last_place_is_a_node_with_all_its_workers)
{
    join(NULL, 4, 1, SELF_NODE, EXCHANGE_CONN(1, 77));
    struct message *m = message_made("t", "x", 1);
    cr_assert(session_mesh_received(&rig.host, m, 5, 4 | LAST, 0));
    rig_turn();
    cr_assert_not_null(rig.forwarded);
    cr_assert_eq(rig.forwarded->v[0].member, 4 | LAST);
    message_unref(m);
    forget();
}

Test(shared, a_group_without_members_online_counts_as_nobody)
{
    join(NULL, 1, 1, 0, 0);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    forget();
}

Test(shared, a_member_with_a_full_window_is_passed_over)
{
    struct client *a = member("a", 1, 1);
    struct client *b = member("b", 2, 1);
    struct client *c = connected(MQTT_5_0, "c");
    for (uint16_t i = 1; i <= 8; i++) {
        publish(c, "t", "x", 1, i);
    }
    cr_assert(atomic_load(&rooms[1]->full));
    cr_assert(atomic_load(&rooms[2]->full));
    uint16_t ids[4];
    for (int i = 0; i < 4; i++) {
        expect_publish(a, "t", "x", 1);
        ids[i] = expect_publish(b, "t", "x", 1).id;
    }
    send_ack(b, PACKET_PUBACK, ids[0], 0);
    cr_assert_not(atomic_load(&rooms[2]->full));
    publish(c, "t", "y", 1, 9);
    expect_publish(b, "t", "y", 1);
    forget();
}

Test(shared, what_a_leaving_member_did_not_acknowledge_goes_to_others)
{
    struct client *a = member("a", 1, 1);
    struct client *b = member("b", 2, 2);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "1", 1, 1);
    publish(c, "t", "2", 1, 2);
    publish(c, "t", "3", 1, 3);
    publish(c, "t", "4", 1, 4);
    uint16_t first = expect_publish(a, "t", "1", 1).id;
    expect_publish(b, "t", "2", 1);
    expect_publish(a, "t", "3", 1);
    expect_publish(b, "t", "4", 1);
    send_ack(a, PACKET_PUBACK, first, 0);
    client_gone(a); /* still a member for the router */
    expect_publish(b, "t", "3", 1);
    expect_nothing(b);
    forget();
}

Test(shared, qos_2_that_was_begun_goes_to_nobody_else)
{
    struct client *a = member("a", 1, 2);
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "1", 2, 1);
    expect_publish(a, "t", "1", 2);
    struct client *b = member("b", 2, 2);
    client_gone(a);
    expect_nothing(b);
    forget();
}

Test(shared, a_member_on_another_worker_gets_it_by_forward)
{
    join(NULL, 4, 1, SELF_NODE, EXCHANGE_CONN(1, 77));
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, 0);
    cr_assert_not_null(rig.forwarded);
    cr_assert_eq(rig.forwarded->v[0].conn, c->conn); /* its publisher */
    cr_assert_eq(rig.forwarded->v[0].group, 5);
    cr_assert_eq(rig.forwarded->v[0].member, 4);
    forget();
}

Test(shared, a_member_on_another_node_gets_it_by_mesh_and_then_the_ack_goes)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6;
    atomic_store(&rig.lease, UINT64_MAX);
    join(NULL, 4, 1, 2, EXCHANGE_CONN(1, 77));
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].nodes, 0x4);
    cr_assert_eq(rig.mesh[0].group, 5);
    cr_assert_eq(rig.mesh[0].member, 4);
    expect_nothing(c);
    session_mesh_acked(&rig.host, rig.mesh[0].ticket);
    expect_ack(c, PACKET_PUBACK, 1, 0);
    rig.mesh_full = true;
    publish(c, "t", "y", 1, 2);
    cr_assert(c->held);
    rig.mesh_full = false;
    session_mesh_room(&rig.host);
    cr_assert_eq(rig.mesh_count, 2);
    session_mesh_acked(&rig.host, rig.mesh[1].ticket);
    rig_turn();
    cr_assert_not(c->held);
    expect_ack(c, PACKET_PUBACK, 2, 0);
    forget();
}

Test(shared, a_frame_that_waits_for_its_link_delays_no_other_topic)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0x6;
    atomic_store(&rig.lease, UINT64_MAX);
    join(NULL, 4, 1, 2, EXCHANGE_CONN(1, 77));
    give_route(
        &(struct exchange_route){
            .kind = EXCHANGE_ROUTE_JOIN, .group = 6, .member = 5, .node = 2},
        "small");
    struct client *camera = connected(MQTT_5_0, "camera");
    struct client *other = connected(MQTT_5_0, "other");
    rig.mesh_full = true;
    publish(camera, "t", "first", 1, 1);
    rig.mesh_full = false; /* as for a small frame */
    publish(other, "small", "x", 1, 1);
    cr_assert_not(other->held);
    cr_assert_eq(rig.mesh_count, 1);

    publish(other, "t", "second", 1, 2);
    cr_assert(camera->held && other->held);
    cr_assert_eq(rig.mesh_count, 1);
    session_mesh_room(&rig.host);
    rig_turn();
    cr_assert_not(camera->held || other->held);
    cr_assert_eq(rig.mesh_count, 3);
    cr_assert(
        bytes_equal(message_payload(rig.mesh[1].message), bytes_str("first")));
    forget();
}

/* The only member for "t" is on node 2, and that for "other" on node 3. */
static void join_on_two_nodes(void)
{
    rig.host.alone = false;
    rig.host.mesh = (struct mesh *)(void *)&rig;
    rig.host.live = 0xE;
    atomic_store(&rig.lease, UINT64_MAX);
    join(NULL, 4, 1, 2, EXCHANGE_CONN(1, 77));
    give_route(
        &(struct exchange_route){
            .kind = EXCHANGE_ROUTE_JOIN, .group = 6, .member = 5, .node = 3},
        "other");
}

static void leave_full(uint64_t links)
{
    rig.full_links = links;
    session_mesh_room(&rig.host);
    rig_turn();
}

Test(shared, a_full_link_pauses_only_the_publishers_that_need_it)
{
    join_on_two_nodes();
    give_route(
        &(struct exchange_route){.kind = EXCHANGE_ROUTE_FILTER, .nodes = 0x8},
        "plain");
    struct client *stuck = connected(MQTT_5_0, "stuck");
    struct client *to_group = connected(MQTT_5_0, "to_group");
    struct client *to_plain = connected(MQTT_5_0, "to_plain");
    rig.full_links = 0xC;
    publish(stuck, "t", "first", 1, 1);
    publish(stuck, "other", "second", 1, 2);
    publish(to_group, "other", "x", 1, 1);
    publish(to_plain, "plain", "x", 1, 1);
    cr_assert(stuck->held && to_group->held && to_plain->held);

    leave_full(0x4);
    cr_assert_not(to_group->held || to_plain->held);
    cr_assert(stuck->held);
    cr_assert_eq(rig.mesh_count, 2);

    leave_full(0);
    cr_assert_not(stuck->held);
    cr_assert_eq(rig.mesh_count, 4);
    forget();
}

Test(shared, a_frame_does_not_wait_for_its_topic_on_another_link)
{
    join_on_two_nodes();
    struct client *stuck = connected(MQTT_5_0, "stuck");
    struct client *other = connected(MQTT_5_0, "other");
    rig.full_links = 0x4;
    publish(stuck, "t", "first", 1, 1);
    join(NULL, 6, 1, 3, EXCHANGE_CONN(1, 78));
    give_route(
        &(struct exchange_route){
            .kind = EXCHANGE_ROUTE_LEAVE, .group = 5, .member = 4, .qos = 1},
        "t");
    publish(other, "t", "second", 1, 1);
    cr_assert_not(other->held);
    cr_assert_eq(rig.mesh_count, 1);
    cr_assert_eq(rig.mesh[0].nodes, 0x8);
    forget();
}

Test(shared, a_frame_for_a_member_here_goes_to_it_or_to_the_next)
{
    struct client *a = member("a", 1, 1);
    struct client *b = member("b", 2, 1);
    struct message *m = message_made("t", "x", 1);
    cr_assert(session_mesh_received(&rig.host, m, 5, 2, 0));
    expect_publish(b, "t", "x", 1);
    client_gone(b);
    expect_publish(a, "t", "x", 1);
    cr_assert(session_mesh_received(&rig.host, m, 5, 2, 0));
    expect_publish(a, "t", "x", 1);
    message_unref(m);
    forget();
}

static void give_member(struct client *c, uint64_t entry, uint8_t qos)
{
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_MEMBER,
                                    .conn = c->conn,
                                    .session = client_session(c),
                                    .group = 5,
                                    .seq = entry,
                                    .qos = qos,
                                    .dup = true,
                                    .subscription_id = 4,
                                    .message = message_made("t", "x", 2)});
}

Test(shared, an_entry_of_a_durable_group_is_acknowledged_to_it)
{
    struct client *a = connected(MQTT_5_0, "a");
    give_member(a, 900, 1);
    struct packet_publish p = expect_publish(a, "t", "x", 1);
    cr_assert_not(p.dup); /* the first time that this client gets it */
    cr_assert_eq(p.properties.subscription_id, 4);
    cr_assert_eq(count_proposed(COMMAND_ACK), 0);
    send_ack(a, PACKET_PUBACK, p.id, 0);
    const struct command *c = last_proposed(COMMAND_ACK);
    cr_assert_not_null(c);
    struct reader r = reader_of(c->ack.ranges);
    struct command_ack_range range;
    cr_assert(command_ack_next(&r, &range));
    cr_assert_eq(range.kind, COMMAND_ACK_GROUP);
    cr_assert_eq(range.session, 5);
    cr_assert_eq(range.first, 900);
}

Test(shared, an_entry_sent_at_qos_0_is_done_at_once)
{
    struct client *a = connected(MQTT_5_0, "a");
    give_member(a, 901, 0);
    expect_publish(a, "t", "x", 0);
    rig_turn();
    cr_assert_eq(count_proposed(COMMAND_ACK), 1);
}

Test(shared, entries_of_a_durable_group_wait_without_limit)
{
    struct client *a = connected(MQTT_5_0, "a");
    for (uint64_t i = 0; i < 20; i++) {
        give_member(a, 900 + i, 1);
    }
    struct session_info info;
    session_info(a->s, &info);
    cr_assert_eq(info.inflight, 4);
    cr_assert_eq(info.queued, 16);
    cr_assert_eq(info.dropped_queue_full, 0);
}

Test(shared, a_member_that_a_dead_process_left_is_nobody_here)
{
    struct client *a = connected(MQTT_5_0, "a");
    struct client *b = connected(MQTT_5_0, "b");
    /* Its number is another client's now. */
    join(a, 1, 1, SELF_NODE, b->conn);
    publish(b, "t", "x", 0, 0);
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_MEMBER,
                                    .conn = b->conn,
                                    .session = client_session(a),
                                    .group = 5,
                                    .seq = 900,
                                    .qos = 1,
                                    .message = message_made("t", "x", 1)});
    expect_nothing(a);
    expect_nothing(b);
    forget();
}

/* The member keeps its room; nobody else would say that it is free. */
Test(shared, who_comes_back_has_room)
{
    struct client *a = member("a", 1, 1);
    struct client *c = connected(MQTT_5_0, "c");
    for (uint16_t i = 1; i <= 8; i++) {
        publish(c, "t", "x", 1, i);
    }
    cr_assert(atomic_load(&rooms[1]->full));
    client_gone(a);
    cr_assert_not(atomic_load(&rooms[1]->full));
    forget();
}
