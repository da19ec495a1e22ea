/* Three nodes whose access revokes a right while a message waits: it goes out
 * on none of them, is counted once, and their states stay equal. Access is this
 * file's own. */
#include "base/counter.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mqtt/property.h"
#include "broker/replica/internal.h"
#include "plugins/api/avocet_plugin.h"
#include "tests/support/logging.h"
#include "tests/support/port.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define NODES 3u

/* ---- access: who says "x" at the end of a topic may be refused */
struct access {
    atomic_uint refs;
    atomic_bool revoked;
    atomic_uint asked;
};

struct access *access_ref(struct access *a)
{
    atomic_fetch_add(&a->refs, 1);
    return a;
}

void access_unref(struct access *a)
{
    if (a != NULL) {
        cr_assert_gt(atomic_fetch_sub(&a->refs, 1), 0u);
    }
}

uint32_t access_message_size_max(const struct access *a)
{
    return 0;
}

bool access_decides(const struct access *a)
{
    return true;
}

bool access_allow_late(struct access *a, const struct machine_late *late)
{
    struct bytes topic = late->message.topic;
    atomic_fetch_add(&a->asked, 1);
    cr_assert(bytes_equal_str(late->username, "someone") &&
              late->message.retain && late->message.qos == 1);
    cr_assert(bytes_equal_str(late->listener, "tcp:default"));
    return !atomic_load(&a->revoked) || topic.p[topic.len - 1] != 'x';
}

/* Plugins, of which there are none. */
void access_serve(struct access *a,
                  bool (*publish)(void *ctx, const struct avocet_message *m),
                  void *ctx)
{
}

bool access_has_bridges(const struct access *a)
{
    return false;
}

bool access_poll_bridges(struct access *a, const struct bridge_node *node)
{
    return true;
}

void access_hold_logins(struct access *a, bool hold)
{
}

void access_lead(struct access *a, bool leads)
{
}

void access_session_ended(struct access *a, struct bytes client_id,
                          struct bytes username, struct bytes peer,
                          struct bytes listener)
{
}

/* ---- nodes: replicas, and one inbox each in the place of workers */
struct node {
    struct replica *replica;
    struct inbox *worker;
    struct access access;
    char dir[96];
    char address[64];
};
static struct node nodes[NODES + 1]; /* by id */
static char directory[64];
static struct cluster_member members[NODES];

/* What is for workers: routes are taken, the rest concerns nobody. */
static void on_item(void *ctx, struct inbox_item *item)
{
    struct node *n = ctx;
    if (item->type == EXCHANGE_ROUTES) {
        inbox_post(replica_inbox(n->replica), item);
    } else {
        exchange_free(item);
    }
}

static void turn(void)
{
    for (unsigned id = 1; id <= NODES; id++) {
        if (nodes[id].replica != NULL) {
            (void)inbox_wait(nodes[id].worker, 1);
        }
    }
}

static void node_open(struct node *n, uint64_t id)
{
    char error[256] = "";
    const struct replica_options opt = {
        .cluster = {.id = id,
                    .name = "test",
                    .listen = n->address,
                    .advertise = n->address,
                    .secrets.primary = "0123456789abcdef",
                    .bootstrap = members,
                    .bootstrap_n = NODES,
                    .election_ms = 300,
                    .heartbeat_ms = 50,
                    .lease_ms = 1000,
                    .map_bytes = (size_t)1 << 28,
                    .level = 1},
        .data_dir = n->dir,
        .workers = 1,
        .clients_max = 2,
        .access = &n->access,
    };
    cr_assert_eq(replica_open(&n->replica, &opt, error), 0, "%s", error);
    n->worker = inbox_create(NULL, on_item, n);
    replica_connect(n->replica, &n->worker, 1);
}

static void setup(void)
{
    (void)signal(SIGPIPE, SIG_IGN);
    hash_init();
    log_only(LOG_MASK(LOG_LEVEL_ERROR));
    (void)snprintf(directory, sizeof directory, "/tmp/replica-test-XXXXXX");
    cr_assert_not_null(mkdtemp(directory));
    for (unsigned id = 1; id <= NODES; id++) {
        struct node *n = &nodes[id];
        (void)snprintf(n->dir, sizeof n->dir, "%s/%u", directory, id);
        (void)snprintf(n->address, sizeof n->address, "127.0.0.1:%u",
                       port_free());
        cr_assert_eq(mkdir(n->dir, 0700), 0);
        members[id - 1] = (struct cluster_member){.id = id, .voter = true};
        (void)snprintf(members[id - 1].address, sizeof members[0].address, "%s",
                       n->address);
    }
    for (unsigned id = 1; id <= NODES; id++) {
        node_open(&nodes[id], id);
    }
    for (unsigned id = 1; id <= NODES; id++) {
        replica_start(nodes[id].replica);
    }
}

static void node_close(struct node *n)
{
    if (n->replica != NULL) {
        replica_stop(n->replica, false);
        replica_destroy(n->replica);
        inbox_destroy(n->worker);
        n->replica = NULL;
        cr_assert_eq(atomic_load(&n->access.refs), 0, "all are given up");
    }
}

static int unlink_one(const char *path, const struct stat *st, int type,
                      struct FTW *at)
{
    return remove(path);
}

static void teardown(void)
{
    for (unsigned id = 1; id <= NODES; id++) {
        node_close(&nodes[id]);
    }
    (void)nftw(directory, unlink_one, 8, FTW_DEPTH | FTW_PHYS);
}

TestSuite(replica_rights, .init = setup, .fini = teardown, .timeout = 60);

/* ---- asking a node on its thread */
struct look {
    struct exchange_call call;
    atomic_bool done;
    bool serves, leads;
    uint64_t applied, hash, delayed, sessions;
    bool kept, kept_x; /* retained */
};

static bool retains(struct replica *r, const char *topic)
{
    return retained_get(machine_retained(replica_machine(r)),
                        bytes_str(topic)) != NULL;
}

static void look_at(void *owner, struct exchange_call *call)
{
    struct look *l = (struct look *)call;
    struct replica *r = owner;
    struct machine_counts counts;
    machine_counts(r->machine, &counts);
    l->serves = r->incarnation != 0;
    l->leads = cluster_is_leader(r->cluster);
    l->applied = cluster_applied(r->cluster);
    l->hash = machine_hash(r->machine);
    l->delayed = counts.delayed;
    l->sessions = counts.sessions;
    l->kept = retains(r, "t/a");
    l->kept_x = retains(r, "t/x");
    atomic_store(&l->done, true);
}

static void post(struct node *n, struct exchange_call *call,
                 void (*fn)(void *, struct exchange_call *), atomic_bool *done)
{
    call->item.type = EXCHANGE_CALL;
    call->fn = fn;
    inbox_post(replica_inbox(n->replica), &call->item);
    while (!atomic_load(done)) {
        turn(); /* bounded by the suite's timeout */
    }
}

static struct look look(unsigned id)
{
    struct look l = {.done = false};
    post(&nodes[id], &l.call, look_at, &l.done);
    return l;
}

struct proposing {
    struct exchange_call call;
    atomic_bool done;
    struct buf command;
    struct access *access; /* to set instead */
    int status;
    struct machine_result result;
};

static void on_applied(void *ctx, int status,
                       const struct machine_result *result)
{
    struct proposing *p = ctx;
    p->status = status;
    p->result = result != NULL ? *result : (struct machine_result){0};
    atomic_store(&p->done, true);
}

static void propose_it(void *owner, struct exchange_call *call)
{
    struct proposing *p = (struct proposing *)call;
    replica_submit(owner, buf_bytes(&p->command), on_applied, p);
}

static void set_it(void *owner, struct exchange_call *call)
{
    struct proposing *p = (struct proposing *)call;
    replica_set_access(owner, p->access);
    atomic_store(&p->done, true);
}

static struct machine_result propose(unsigned id, const struct command *c)
{
    struct proposing p = {.done = false};
    command_encode(&p.command, c);
    post(&nodes[id], &p.call, propose_it, &p.done);
    buf_close(&p.command);
    cr_assert_eq(p.status, 0);
    return p.result;
}

static void set_access(unsigned id, struct access *access)
{
    struct proposing p = {.access = access};
    post(&nodes[id], &p.call, set_it, &p.done);
}

static void await_serving(void)
{
    for (unsigned id = 1; id <= NODES; id++) {
        while (!look(id).serves) {
            turn();
        }
    }
}

static uint64_t publish_later(unsigned id, const char *topic, uint64_t delay_ms)
{
    const struct command c = {.type = COMMAND_PUBLISH,
                              .publish = {.delayed = true,
                                          .delay = delay_ms,
                                          .expiry_s = UINT32_MAX,
                                          .client_id = bytes_str("c"),
                                          .username = bytes_str("someone"),
                                          .listener = bytes_str("tcp:default"),
                                          .message = {.topic = bytes_str(topic),
                                                      .payload = bytes_str("1"),
                                                      .qos = 1,
                                                      .retain = true}}};
    struct machine_result r = propose(id, &c);
    cr_assert_eq(r.reason, 0);
    return r.id;
}

static void due_now(unsigned id, uint64_t message)
{
    const struct command c = {.type = COMMAND_MOVE, .move = {.id = message}};
    cr_assert(!propose(id, &c).ignored);
}

static void revoke_all(void)
{
    for (unsigned id = 1; id <= NODES; id++) {
        atomic_store(&nodes[id].access.revoked, true);
    }
}

/* Until all that run have applied the same; the last one's look. */
static struct look agree(void)
{
    for (;;) {
        struct look first = {.applied = 0};
        bool same = true;
        for (unsigned id = 1; id <= NODES; id++) {
            if (nodes[id].replica == NULL) {
                continue;
            }
            struct look l = look(id);
            same = same && l.delayed == 0 &&
                   (first.applied == 0 || first.applied == l.applied);
            cr_assert(first.applied != l.applied || first.hash == l.hash,
                      "equal logs give equal states");
            first = l;
        }
        if (same) {
            return first;
        }
        turn();
    }
}

Test(replica_rights, a_right_revoked_while_a_message_waits_counts)
{
    await_serving();
    uint64_t a = publish_later(1, "t/a", 3600000);
    uint64_t x = publish_later(2, "t/x", 3600000);
    revoke_all();
    due_now(3, x);
    due_now(3, a);
    struct look l = agree();
    cr_assert(l.kept, "what is allowed went out");
    cr_assert(!l.kept_x, "what is not did not, on any node");
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), 1);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED), 1);
    cr_assert_eq(counter_sum(COUNTER_MESSAGES_DELAYED_FIRED), 1);
}

Test(replica_rights, the_access_that_is_set_last_decides)
{
    struct access strict = {.revoked = true};
    await_serving();
    (void)publish_later(1, "t/x", 1);
    cr_assert(agree().kept_x);
    for (unsigned id = 1; id <= NODES; id++) {
        set_access(id, &strict);
        cr_assert_eq(atomic_load(&nodes[id].access.refs), 0);
    }
    (void)publish_later(1, "t/a", 1);
    (void)publish_later(1, "t/y/x", 1);
    (void)agree();
    cr_assert_eq(atomic_load(&strict.asked), 2);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), 1);
    for (unsigned id = 1; id <= NODES; id++) {
        set_access(id, NULL);
    }
    cr_assert_eq(atomic_load(&strict.refs), 0);
    (void)publish_later(1, "t/z/x", 1);
    (void)agree();
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), 1);
}

static bool plugin_publishes(const char *topic, const char *property)
{
    struct buf list = {0};
    property_put_pair(&list, bytes_str(property), bytes_str("1"));
    const struct avocet_message m = {
        .struct_size = sizeof m,
        .topic = {topic, strlen(topic)},
        .properties = {(const char *)list.data, list.len}};
    bool queued = replica_publish(nodes[1].replica, &m);
    buf_close(&list);
    return queued;
}

Test(replica_rights, a_plugin_may_pass_a_key_on_but_cannot_make_a_step)
{
    await_serving();
    cr_assert(plugin_publishes("t", "dedup-id"));
    cr_assert_not(plugin_publishes("t", "job-ack"));
    cr_assert_not(plugin_publishes("t", "delayed-cancel"));
    cr_assert_not(plugin_publishes("$dedup/k/t", "other"));
    (void)publish_later(1, "t/a", 1); /* commits behind the first one */
    cr_assert(agree().kept);
}

static struct command open_of(const char *client, const char *will)
{
    return (struct command){.type = COMMAND_OPEN,
                            .open = {.client_id = bytes_str(client),
                                     .conn = EXCHANGE_CONN(0, 1),
                                     .receive_max = 10,
                                     .version = 5,
                                     .username = bytes_str("someone"),
                                     .listener = bytes_str("tcp:default"),
                                     .will = {.present = will != NULL,
                                              .qos = 1,
                                              .retain = true,
                                              .expiry_s = UINT32_MAX,
                                              .topic = bytes_str(will),
                                              .payload = bytes_str("gone")}}};
}

Test(replica_rights, wills_of_a_lost_node_are_asked_about)
{
    await_serving();
    unsigned victim = look(1).leads ? 2 : 1;
    struct command c = open_of("a", "t/a");
    cr_assert(!propose(victim, &c).ignored);
    c = open_of("x", "t/x");
    cr_assert(!propose(victim, &c).ignored);
    c = open_of("more", NULL);
    struct machine_result r = propose(3, &c);
    cr_assert(r.ignored, "clients_max came from the options");
    cr_assert_eq(r.reason, REASON_QUOTA_EXCEEDED);
    revoke_all();
    (void)agree();
    node_close(&nodes[victim]);
    struct look l = agree();
    while (l.sessions > 0) {
        l = agree();
    }
    cr_assert(l.kept);
    cr_assert(!l.kept_x);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_DENIED), 1);
    cr_assert_eq(counter_sum(COUNTER_WILL_PUBLISHED), 1);
}
