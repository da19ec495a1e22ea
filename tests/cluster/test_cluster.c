#include "tests/cluster/node.h"

#include "base/net/endpoint.h"
#include "cluster/core/core.h"

#include <criterion/criterion.h>
#include <poll.h>

static char dir[64];
static struct node nodes[5]; /* by id, from 1 */
static struct cluster_member members[3];

static void set_up(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/cluster-test-XXXXXX");
    cr_assert_not_null(mkdtemp(dir));
}

static void tear_down(void)
{
    for (size_t id = 1; id < 5; id++) {
        if (nodes[id].cluster != NULL) {
            node_stop(&nodes[id], false);
        }
    }
    node_remove_dir(dir);
}

TestSuite(cluster, .init = set_up, .fini = tear_down, .timeout = 60);

/* ---- a cluster of one */

static void start_alone(void)
{
    node_start(&nodes[1], NULL, 0, false);
    node_await(nodes[1].incarnation != 0);
}

static void propose(uint64_t id, uint64_t n)
{
    struct node *k = &nodes[id];
    uint64_t want = k->done + k->lost + n;
    node_post(k, NODE_PROPOSE, n, NULL);
    node_await(k->done + k->lost >= want);
}

Test(cluster, a_cluster_of_one_applies_what_is_proposed)
{
    node_init(&nodes[1], 1, dir);
    start_alone();
    propose(1, 1000);
    cr_assert_eq(nodes[1].applied_count, 1000);
    cr_assert_eq(nodes[1].lost, 0);
    cr_assert_eq(nodes[1].leader, 1);
    cr_assert(cluster_alone(nodes[1].cluster));
    cr_assert_eq(atomic_load(cluster_lease(nodes[1].cluster)), UINT64_MAX);
}

Test(cluster, a_restart_replays_the_log)
{
    node_init(&nodes[1], 1, dir);
    start_alone();
    propose(1, 500);
    uint64_t hash = nodes[1].applied_hash;
    uint64_t incarnation = nodes[1].incarnation;
    node_stop(&nodes[1], true);
    start_alone();
    node_await(nodes[1].applied_count == 500);
    cr_assert_eq(nodes[1].applied_hash, hash);
    cr_assert_gt(nodes[1].incarnation, incarnation);
}

Test(cluster, a_restart_begins_at_the_checkpoint)
{
    node_init(&nodes[1], 1, dir);
    start_alone();
    propose(1, 300);
    node_post(&nodes[1], NODE_CHECKPOINT, 0, NULL);
    node_await(nodes[1].checkpoints >= 1);
    propose(1, 200);
    uint64_t hash = nodes[1].applied_hash;
    node_stop(&nodes[1], false);
    start_alone();
    node_await(nodes[1].applied_count == 500);
    cr_assert_eq(nodes[1].applied_hash, hash);
    node_await(nodes[1].first_index > 1);
    propose(1, 1);
    cr_assert_eq(nodes[1].applied_count, 501);
}

Test(cluster, a_directory_of_another_node_is_refused)
{
    node_init(&nodes[1], 1, dir);
    start_alone();
    node_stop(&nodes[1], false);
    struct cluster_options opt = {.id = 2,
                                  .name = "test",
                                  .data_dir = nodes[1].dir,
                                  .map_bytes = (size_t)1 << 30,
                                  .events = &node_events,
                                  .events_ctx = &nodes[1]};
    struct cluster *c = NULL;
    char error[256] = "";
    cr_assert_eq(cluster_open(&c, &opt, error), ERR_INVALID);
    cr_assert_not_null(strstr(error, "belongs to node 1"), "%s", error);
    cr_assert_null(c);
}

Test(cluster, it_does_not_listen_to_the_world_without_a_secret)
{
    node_init(&nodes[1], 1, dir);
    struct cluster_member self = {.id = 1, .voter = true};
    (void)snprintf(self.address, sizeof self.address, "0.0.0.0:0");
    struct cluster_options opt = {.id = 1,
                                  .name = "test",
                                  .data_dir = nodes[1].dir,
                                  .listen = "0.0.0.0:0",
                                  .bootstrap = &self,
                                  .bootstrap_n = 1,
                                  .map_bytes = (size_t)1 << 30,
                                  .events = &node_events,
                                  .events_ctx = &nodes[1]};
    struct cluster *c = NULL;
    char error[256] = "";
    cr_assert_eq(cluster_open(&c, &opt, error), ERR_DENIED);
    cr_assert_not_null(strstr(error, "secret"), "%s", error);
}

/* ---- three */

static void start_member(uint64_t id)
{
    node_start(&nodes[id], members, 3, true);
}

static bool all_open(void)
{
    for (uint64_t id = 1; id <= 3; id++) {
        if (nodes[id].incarnation == 0) {
            return false;
        }
    }
    return true;
}

static bool all_have(uint64_t count)
{
    for (uint64_t id = 1; id <= 3; id++) {
        if (nodes[id].cluster != NULL && nodes[id].applied_count != count) {
            return false;
        }
    }
    return true;
}

static void start_three(void)
{
    for (uint64_t id = 1; id <= 3; id++) {
        node_init(&nodes[id], id, dir);
        members[id - 1] = (struct cluster_member){.id = id, .voter = true};
        (void)snprintf(members[id - 1].address, sizeof members[0].address, "%s",
                       nodes[id].address);
    }
    for (uint64_t id = 1; id <= 3; id++) {
        start_member(id);
    }
    node_await(all_open());
}

static uint64_t leader_of(uint64_t id)
{
    node_await(nodes[id].leader != 0);
    return nodes[id].leader;
}

static uint64_t applied_by_all(void)
{
    uint64_t total = 0;
    for (uint64_t id = 1; id <= 3; id++) {
        total += nodes[id].done;
    }
    return total;
}

Test(cluster, three_nodes_agree_and_survive_the_loss_of_the_leader)
{
    start_three();
    for (uint64_t id = 1; id <= 3; id++) {
        propose(id, 300);
    }
    cr_assert_eq(applied_by_all(), 900);
    node_await(all_have(900));
    uint64_t dead = leader_of(1);
    node_stop(&nodes[dead], false);

    uint64_t other = dead == 1 ? 2 : 1;
    uint64_t third = 6 - dead - other;
    propose(other, 200);
    propose(third, 200);
    node_await(all_have(1300));
    cr_assert_eq(nodes[other].applied_hash, nodes[third].applied_hash);

    start_member(dead);
    node_await(nodes[dead].incarnation != 0);
    node_await(all_have(1300));
    cr_assert_eq(nodes[dead].applied_hash, nodes[other].applied_hash);
    propose(dead, 10);
    node_await(all_have(1310));
}

Test(cluster, a_leader_that_leaves_gracefully_hands_over)
{
    start_three();
    uint64_t leaving = leader_of(1);
    uint64_t other = leaving == 1 ? 2 : 1;
    uint64_t start_ms = clock_mono_ms();
    node_stop(&nodes[leaving], true);
    node_await(nodes[other].leader != leaving && nodes[other].leader != 0);
    /* Without the transfer at least one election timeout would pass between
     * the end of the old leader and the new one; with it there is a new leader
     * before the old one is gone. */
    cr_assert_lt(clock_mono_ms() - start_ms, 2000);
    propose(other, 10);
}

/* False if the leader is changing: one whose disk falls behind hands over. */
static bool try_to_add(uint64_t id)
{
    struct node *leader = &nodes[leader_of(1)];
    leader->added = 1;
    node_post(leader, NODE_ADD, id, nodes[id].address);
    node_await(leader->added != 1);
    int rc = leader->added;
    cr_assert(rc == 0 || rc == ERR_BUSY || rc == ERR_NOTLEADER, "error %d", rc);
    return rc == 0;
}

Test(cluster, a_blank_node_that_is_added_gets_a_snapshot)
{
    start_three();
    propose(1, 2000);
    for (uint64_t id = 1; id <= 3; id++) {
        node_await(nodes[id].applied_count == 2000);
        node_post(&nodes[id], NODE_CHECKPOINT, 0, NULL);
    }
    uint64_t leader = leader_of(1);
    node_await(nodes[leader].first_index > 1);
    node_init(&nodes[4], 4, dir);
    node_start(&nodes[4], NULL, 0, true);
    node_await(try_to_add(4));
    node_await(nodes[4].installs > 0);
    node_await(nodes[4].incarnation != 0);
    propose(4, 20);
    cr_assert_eq(nodes[4].applied_count, 2020);
    node_await(all_have(2020));
    cr_assert_eq(nodes[4].applied_hash, nodes[1].applied_hash);
    /* What was installed is what a restart begins with. */
    node_stop(&nodes[4], false);
    node_start(&nodes[4], NULL, 0, true);
    node_await(nodes[4].applied_count == 2020);
    cr_assert_eq(nodes[4].applied_hash, nodes[1].applied_hash);
}

/* Somebody takes a backup and does not read it: more than a socket holds. */
static int export_begin(struct node *n)
{
    int ends[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    propose(n->id, 5000);
    node_post(n, NODE_EXPORT, (uint64_t)ends[0], NULL);
    struct pollfd begun = {.fd = ends[1], .events = POLLIN};
    cr_assert_eq(poll(&begun, 1, (int)NODE_PATIENCE_MS), 1);
    return ends[1];
}

static void export_end(int fd)
{
    struct pollfd end = {.fd = fd};
    cr_assert_eq(poll(&end, 1, 0), 0, "it was to last longer");
    (void)close(fd);
}

Test(cluster, a_long_stream_holds_no_checkpoint_for_ever)
{
    node_init(&nodes[1], 1, dir);
    start_alone();
    int fd = export_begin(&nodes[1]);
    uint64_t before = nodes[1].checkpoints;
    propose(1, 10000);
    node_await(nodes[1].checkpoints > before);
    export_end(fd);
}

Test(cluster, a_long_stream_does_not_keep_others_waiting)
{
    node_init(&nodes[1], 1, dir);
    node_init(&nodes[2], 2, dir);
    members[0] = (struct cluster_member){.id = 1, .voter = true};
    memcpy(members[0].address, nodes[1].address, sizeof nodes[1].address);
    node_start(&nodes[1], members, 1, true);
    node_await(nodes[1].incarnation != 0);
    int fd = export_begin(&nodes[1]);
    node_start(&nodes[2], NULL, 0, true);
    nodes[1].added = 1;
    node_post(&nodes[1], NODE_ADD, 2, nodes[2].address);
    node_await(nodes[1].added == 0);
    node_await(nodes[2].installs > 0);
    export_end(fd);
}

Test(cluster, a_removed_member_learns_of_it_and_the_others_go_on)
{
    start_three();
    uint64_t leader = leader_of(1);
    uint64_t gone = leader == 1 ? 2 : 1;
    nodes[leader].added = 1;
    node_post(&nodes[leader], NODE_REMOVE, gone, NULL);
    node_await(nodes[leader].added == 0);
    node_await(nodes[leader].members == 2);
    node_await(nodes[gone].removed == 1);
    node_stop(&nodes[gone], true);
    propose(leader, 20);
}

Test(cluster, nodes_answer_questions)
{
    start_three();
    for (uint64_t id = 1; id <= 3; id++) { /* also of itself */
        uint64_t before = nodes[1].answers;
        node_post(&nodes[1], NODE_ASK, id, "how are you");
        node_await(nodes[1].answers == before + 1);
        cr_assert_eq(nodes[1].last_answer, strlen("how are you") + 1);
    }
    node_post(&nodes[1], NODE_ASK, 9, "anybody there");
    node_await(nodes[1].failures == 1);
}

Test(cluster, a_barrier_is_passed_when_all_have_published)
{
    start_three();
    propose(1, 50);
    node_post(&nodes[2], NODE_BARRIER, 0, NULL);
    node_await(nodes[2].barriers == 1);
}

static int hello_over(int fd, struct cluster_hello *h)
{
    struct buf in = {0};
    struct buf out = {0};
    int rc = 0;
    while ((rc = cluster_hello_step(h, &in, &out)) == 0) {
        cr_assert_eq(send(fd, out.data, out.len, 0), (ssize_t)out.len);
        buf_clear(&out);
        ssize_t n = recv(fd, buf_reserve(&in, 256), 256, 0);
        cr_assert_gt(n, 0);
        in.len += (size_t)n;
    }
    buf_close(&in);
    buf_close(&out);
    return rc;
}

Test(cluster, a_worker_reaches_its_peers_mesh)
{
    start_three();
    struct endpoint to;
    cr_assert_eq(endpoint_numeric(nodes[2].address, &to), 0);
    int fd = socket(to.addr.ss_family, SOCK_STREAM, 0);
    cr_assert_eq(connect(fd, (struct sockaddr *)&to.addr, to.len), 0);
    struct dialer_hello hello = cluster_mesh_hello(nodes[1].cluster);
    struct cluster_hello *h = hello.begin(hello.ctx, 2, 3);
    cr_assert_eq(hello_over(fd, h), 1);
    cluster_hello_end(h);
    node_await(nodes[2].meshes == 1);
    close(fd);
}
