/* A node does not apply its log faster than it can write checkpoints, not even
 * when it replays the log after a crash. */
#include "tests/broker/broker_fixture.h"

#include "broker/replica/backlog.h"
#include "broker/replica/internal.h"

#include <sys/prctl.h>
#include <sys/syscall.h>

/* Retained messages of 1 MiB, an entry each. The node stops at 32 MiB. */
#define MESSAGES      44u
#define MESSAGE_BYTES (1u << 20)
/* One message adds a little more than 6 % to the load. */
#define LOAD_MAX (REPLICA_LOAD_STOP + 7)
#define POLL_US  1000

static atomic_bool disk_hangs;
static atomic_bool checkpoint_hangs;

/* Replaces the C library's function, for LMDB too. */
int fdatasync(int fildes)
{
    char thread[16] = "";
    (void)prctl(PR_GET_NAME, thread);
    while (disk_hangs && strcmp(thread, "checkpoint") == 0) {
        checkpoint_hangs = true;
        (void)usleep(POLL_US);
    }
    return (int)syscall(SYS_fdatasync, fildes);
}

static void tear_down(void)
{
    disk_hangs = false;
    fixture_close();
}

/* The timeout bounds every wait below. */
TestSuite(replay_memory, .init = fixture_open, .fini = tear_down,
          .timeout = 100);

static struct {
    atomic_bool done;
    struct cluster_status status;
    unsigned load;
    bool waits;
} seen;

static void look(void *owner, struct exchange_call *call)
{
    struct replica *r = owner;
    replica_status(r, &seen.status);
    seen.load = replica_backlog_load(r);
    seen.waits = r->apply_waits;
    seen.done = true;
}

static void submit_all(void *owner, struct exchange_call *call)
{
    uint8_t *payload = mem_zalloc(MESSAGE_BYTES, 1);
    struct buf command = {0};
    for (unsigned i = 0; i < MESSAGES; i++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u", i);
        const struct command c = {
            .type = COMMAND_PUBLISH,
            .publish = {.expiry_s = UINT32_MAX,
                        .message = {.topic = bytes_str(topic),
                                    .payload = bytes_of(payload, MESSAGE_BYTES),
                                    .retain = true}}};
        buf_clear(&command);
        command_encode(&command, &c);
        replica_submit(owner, buf_bytes(&command), NULL, NULL);
    }
    buf_close(&command);
    mem_free(payload);
    seen.done = true;
}

/* The cluster thread must own the replica, or not have started. */
static void begin_checkpoint(void *owner, struct exchange_call *call)
{
    struct replica *r = owner;
    checkpoint_hangs = false;
    disk_hangs = true;
    checkpoint_ask(r->checkpoint);
    while (checkpoint_step(r->checkpoint, clock_boot_ms(), 0, false)) {
    }
    while (!checkpoint_hangs) {
        (void)usleep(POLL_US);
    }
    seen.done = true;
}

static void on_cluster_thread(void (*fn)(void *, struct exchange_call *))
{
    static struct exchange_call call;
    call = (struct exchange_call){.item.type = EXCHANGE_CALL, .fn = fn};
    seen.done = false;
    inbox_post(replica_inbox(broker_replica(broker)), &call.item);
    while (!seen.done) {
        (void)usleep(POLL_US);
    }
}

/* Waits until the node has stopped before at least `left` committed entries.
 * Returns the highest load until then; it gives up beyond LOAD_MAX. */
static unsigned await_stop(uint64_t left)
{
    do {
        on_cluster_thread(look);
    } while (seen.load <= LOAD_MAX &&
             !(seen.waits &&
               seen.status.commit_index >= seen.status.applied_index + left));
    return seen.load;
}

Test(replay_memory, replay_waits_for_a_checkpoint_and_then_continues)
{
    config.queue_memory_max = 64u << 20;
    broker_up();
    broker_await();
    on_cluster_thread(begin_checkpoint);
    on_cluster_thread(submit_all);
    cr_expect_leq(await_stop(4), LOAD_MAX, "while it runs");
    const uint64_t committed = seen.status.commit_index;
    broker_stop(broker, false);
    disk_hangs = false;
    broker_close(broker);

    cr_assert_eq(broker_open(&broker, &config, error_line), 0, "%s",
                 error_line);
    begin_checkpoint(broker_replica(broker), NULL);
    broker_start(broker);
    cr_assert_leq(await_stop(1), LOAD_MAX, "while it replays");
    cr_assert_geq(seen.load, REPLICA_LOAD_STOP);
    cr_assert_lt(seen.status.applied_index, committed);

    disk_hangs = false;
    while (seen.status.applied_index < committed) {
        on_cluster_thread(look);
    }
}
