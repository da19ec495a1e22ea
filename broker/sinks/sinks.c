#include "broker/sinks/sinks.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/replica.h"
#include "broker/sinks/file.h"
#include "broker/sinks/sink.h"

struct stop_call {
    struct exchange_call call; /* first; `arg` is the struct sinks */
    struct inbox *reply_to;
    bool graceful;
};

struct sinks {
    struct replica *replica;
    struct sink **v; /* also withdrawn ones that have not finished */
    size_t count, cap;
    bool leading;
    uint64_t generation; /* sink_generation() that `v` follows */

    const struct sink_file *file; /* NULL: it has no sinks */
    unsigned file_level; /* the feature level when it was proposed, or 0 */
    bool reloaded;       /* while this node led */
    bool marks_pending;  /* sink_file_mark() is due */

    bool stopping;
    struct stop_call *stop; /* waits for the runners; NULL: none does */
};

static struct sink *find(const struct sinks *all, struct bytes name)
{
    for (size_t i = 0; i < all->count; i++) {
        if (bytes_equal_str(name, sink_name(all->v[i]))) {
            return all->v[i];
        }
    }
    return NULL;
}

struct sink_status sinks_status(const struct sinks *all, struct bytes name)
{
    const struct sink *s = all->leading ? find(all, name) : NULL;
    return s != NULL ? *sink_status(s) : (struct sink_status){0};
}

/* ---- following the settings and the leadership */

static void configure(void *ctx, struct bytes name,
                      const struct sink_record *record)
{
    struct sinks *all = ctx;
    struct sink *s = find(all, name);
    if (s == NULL) {
        s = sink_create(all->replica, name);
        all->v =
            mem_grow(all->v, &all->cap, all->count + 1, sizeof(struct sink *));
        all->v[all->count++] = s;
    }
    sink_configure(s, record);
}

static void follow_settings(struct sinks *all)
{
    const struct machine *m = replica_machine(all->replica);
    all->generation = sink_generation(m);
    for (size_t i = 0; i < all->count; i++) {
        if (sink_group(m, bytes_str(sink_name(all->v[i]))) == NULL) {
            sink_withdraw(all->v[i], SINK_STOP_GRACE_MS);
        }
    }
    sink_each(m, configure, all);
}

static void withdraw_all(struct sinks *all, uint32_t grace_ms)
{
    all->leading = false;
    for (size_t i = 0; i < all->count; i++) {
        sink_withdraw(all->v[i], grace_ms);
    }
}

void sinks_set_file(struct sinks *all, const struct sink_file *file)
{
    all->file = file;
    all->reloaded = all->leading;
    all->file_level = 0;
    all->marks_pending = true;
}

void sinks_reopen(struct sinks *all)
{
    for (size_t i = 0; i < all->count; i++) {
        sink_reopen(all->v[i]);
    }
}

static void lead(struct sinks *all)
{
    if (!all->leading) {
        sinks_set_file(all, all->file);
        all->leading = true;
        follow_settings(all);
    } else if (all->generation !=
               sink_generation(replica_machine(all->replica))) {
        follow_settings(all);
        all->marks_pending = true;
    }
    if (all->marks_pending) {
        all->marks_pending = false;
        sink_file_mark(all->file, all->replica);
    }
    unsigned level = machine_level(replica_machine(all->replica));
    if (all->file != NULL && level > all->file_level) {
        sink_file_propose(all->file, all->replica, all->file_level,
                          all->reloaded);
        all->file_level = level;
    }
}

static void on_turn(void *ctx)
{
    struct sinks *all = ctx;
    if (!all->stopping && replica_leads(all->replica)) {
        lead(all);
    } else if (all->leading) {
        withdraw_all(all, 0); /* the next leader writes the same messages */
    }
    bool running = false;
    for (size_t i = all->count; i-- > 0;) {
        sink_step(all->v[i]);
        running |= sink_has_runner(all->v[i]);
        if (sink_is_finished(all->v[i])) {
            sink_destroy(all->v[i]);
            all->v[i] = all->v[--all->count];
        }
    }
    if (all->stop != NULL && !running) {
        inbox_post(all->stop->reply_to, &all->stop->call.item);
        all->stop = NULL;
    }
}

/* ---- life cycle */

struct sinks *sinks_create(struct replica *r)
{
    struct sinks *all = mem_zalloc(1, sizeof *all);
    all->replica = r;
    replica_on_turn(r, on_turn, all);
    return all;
}

static void begin_stop(void *owner, struct exchange_call *call)
{
    struct sinks *all = call->arg;
    all->stopping = true;
    all->stop = (struct stop_call *)call;
    withdraw_all(all, all->stop->graceful ? SINK_STOP_GRACE_MS : 0);
}

static void on_stopped(void *stopped, struct inbox_item *item)
{
    *(bool *)stopped = true;
}

void sinks_stop(struct sinks *all, bool graceful)
{
    bool stopped = false;
    struct stop_call stop = {
        .call = {.item = {.type = EXCHANGE_CALL}, .fn = begin_stop, .arg = all},
        .reply_to = inbox_create(NULL, on_stopped, &stopped),
        .graceful = graceful};
    inbox_post(replica_inbox(all->replica), &stop.call.item);
    while (!stopped) {
        (void)inbox_wait(stop.reply_to, -1);
    }
    inbox_destroy(stop.reply_to);
}

void sinks_destroy(struct sinks *all)
{
    if (all == NULL) {
        return;
    }
    for (size_t i = 0; i < all->count; i++) {
        sink_destroy(all->v[i]);
    }
    mem_free(all->v);
    mem_free(all);
}
