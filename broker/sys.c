#include "broker/sys.h"

#include "base/budget.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/discard.h"
#include "base/mem.h"
#include "base/thread.h"
#include "broker/log_topic.h"
#include "broker/net/worker.h"
#include "broker/session/system.h"

#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define SYS_TOPICS_MAX 512u
#define SYS_TEXT_MAX   64u
#define SYS_POLL_MS    250u /* for log lines and discard reports */

/* One topic and what it said last. */
struct value {
    char *topic;
    char text[SYS_TEXT_MAX];
    struct message *message;
    bool changed;
    bool everywhere;
};

/* Exponential averages of a rate, as of a Unix load. */
struct load {
    uint64_t last;
    double v[3]; /* per minute, over 1, 5 and 15 minutes */
};

enum load_kind {
    LOAD_BYTES_RECEIVED,
    LOAD_BYTES_SENT,
    LOAD_CONNECTIONS,
    LOAD_MESSAGES_RECEIVED,
    LOAD_MESSAGES_SENT,
    LOAD_PUBLISH_DROPPED,
    LOAD_PUBLISH_RECEIVED,
    LOAD_PUBLISH_SENT,
    LOAD_SOCKETS,
    LOADS
};

struct sys {
    struct sys_options opt;
    char *node_name;
    _Atomic unsigned interval_s;
    struct inbox *inbox;
    struct thread *thread;
    struct inbox_item stop;
    bool stopping;
    unsigned waiting; /* calls that are not back */
    uint64_t started_ms, last_round_ms;

    struct value values[SYS_TOPICS_MAX];
    size_t count; /* values that exist */
    size_t next;  /* the one to be set next in this round */

    struct machine_counts counts;
    uint64_t shared;  /* members of groups */
    uint64_t sockets; /* gathered from the workers, of the round before */
    uint64_t clients_max, heap_max;
    struct load loads[LOADS];
};

/* ---- calls to the other threads and back */
struct sys_call {
    struct exchange_call call;
    struct sys *sys;
    uint64_t sockets;
    bool first; /* publishes; the others keep */
    bool named;
};

enum { SYS_STOP = 1, SYS_WAKE };

static void receive(void *ctx, struct inbox_item *item)
{
    struct sys *s = ctx;
    if (item->type == SYS_STOP) {
        s->stopping = true;
    } else if (item->type == EXCHANGE_CALL) {
        s->waiting--;
    } else {
        mem_free(item); /* SYS_WAKE: the interval is another */
    }
}

static void post(struct sys *s, struct sys_call *c, struct inbox *to,
                 void (*fn)(void *, struct exchange_call *))
{
    c->sys = s;
    c->call = (struct exchange_call){
        .item = {.type = EXCHANGE_CALL}, .fn = fn, .reply_to = s->inbox};
    s->waiting++;
    inbox_post(to, &c->call.item);
}

static void wait_for_calls(struct sys *s)
{
    while (s->waiting > 0) {
        (void)inbox_wait(s->inbox, -1);
    }
}

/* ---- values */
static void set(struct sys *s, bool everywhere, const char *text,
                const char *fmt, ...) __attribute__((format(printf, 4, 5)));

/* The next value of the round: the order is the same in each. */
static void set(struct sys *s, bool everywhere, const char *text,
                const char *fmt, ...)
{
    if (s->next == SYS_TOPICS_MAX) {
        return;
    }
    struct value *v = &s->values[s->next++];
    if (s->next > s->count) {
        char topic[256];
        va_list ap;
        va_start(ap, fmt);
        (void)vsnprintf(topic, sizeof(topic), fmt, ap);
        va_end(ap);
        v->topic = mem_strdup(topic);
        v->everywhere = everywhere;
        s->count = s->next;
    } else if (strcmp(v->text, text) == 0) {
        return;
    }
    (void)snprintf(v->text, sizeof(v->text), "%s", text);
    message_unref(v->message);
    v->message = message_create(&(struct message_parts){
        .topic = bytes_str(v->topic), .payload = bytes_str(v->text)});
    v->changed = true;
}

/* Below $SYS/broker, Mosquitto's names. */
static void say(struct sys *s, const char *name, const char *text)
{
    set(s, false, text, "$SYS/broker/%s", name);
}

static void say_number(struct sys *s, const char *name, uint64_t n)
{
    char text[SYS_TEXT_MAX];
    (void)snprintf(text, sizeof(text), "%" PRIu64, n);
    say(s, name, text);
}

static void say_counter(struct sys *s, const char *name, enum counter c)
{
    say_number(s, name, counter_sum(c));
}

/* Below $SYS/brokers/<node>, EMQX's names. */
static void tell(struct sys *s, const char *name, const char *text)
{
    set(s, true, text, "$SYS/brokers/%s/%s", s->node_name, name);
}

static void tell_number(struct sys *s, const char *name, uint64_t n)
{
    char text[SYS_TEXT_MAX];
    (void)snprintf(text, sizeof(text), "%" PRIu64, n);
    tell(s, name, text);
}

/* ---- Mosquitto's tree */
static void say_clients(struct sys *s)
{
    uint64_t here = counter_connected();
    uint64_t all = s->counts.sessions;
    uint64_t away = all > s->counts.online ? all - s->counts.online : 0;
    s->clients_max = here > s->clients_max ? here : s->clients_max;
    say_number(s, "clients/connected", here);
    say_number(s, "clients/active", here);
    say_number(s, "clients/disconnected", away);
    say_number(s, "clients/inactive", away);
    say_number(s, "clients/total", all);
    say_number(s, "clients/maximum", s->clients_max);
    say_counter(s, "clients/expired", COUNTER_SESSION_TERMINATED);
    say_number(s, "connections/socket/count", s->sockets);
}

static void say_traffic(struct sys *s)
{
    static const struct {
        const char *name;
        enum counter counter;
    } all[] = {
        {"bytes/received", COUNTER_BYTES_RECEIVED},
        {"bytes/sent", COUNTER_BYTES_SENT},
        {"messages/received", COUNTER_PACKETS_RECEIVED},
        {"messages/sent", COUNTER_PACKETS_SENT},
        {"publish/bytes/received", COUNTER_PAYLOAD_BYTES_RECEIVED},
        {"publish/bytes/sent", COUNTER_PAYLOAD_BYTES_SENT},
        {"publish/messages/received", COUNTER_MESSAGES_RECEIVED},
        {"publish/messages/sent", COUNTER_MESSAGES_SENT},
        {"mqtt/connect/received", COUNTER_PACKETS_CONNECT_RECEIVED},
        {"mqtt/connack/sent", COUNTER_PACKETS_CONNACK_SENT},
        {"mqtt/publish/received", COUNTER_PACKETS_PUBLISH_RECEIVED},
        {"mqtt/publish/sent", COUNTER_PACKETS_PUBLISH_SENT},
        {"mqtt/puback/received", COUNTER_PACKETS_PUBACK_RECEIVED},
        {"mqtt/puback/sent", COUNTER_PACKETS_PUBACK_SENT},
        {"mqtt/pubrec/received", COUNTER_PACKETS_PUBREC_RECEIVED},
        {"mqtt/pubrec/sent", COUNTER_PACKETS_PUBREC_SENT},
        {"mqtt/pubrel/received", COUNTER_PACKETS_PUBREL_RECEIVED},
        {"mqtt/pubrel/sent", COUNTER_PACKETS_PUBREL_SENT},
        {"mqtt/pubcomp/received", COUNTER_PACKETS_PUBCOMP_RECEIVED},
        {"mqtt/pubcomp/sent", COUNTER_PACKETS_PUBCOMP_SENT},
        {"mqtt/subscribe/received", COUNTER_PACKETS_SUBSCRIBE_RECEIVED},
        {"mqtt/suback/sent", COUNTER_PACKETS_SUBACK_SENT},
        {"mqtt/unsubscribe/received", COUNTER_PACKETS_UNSUBSCRIBE_RECEIVED},
        {"mqtt/unsuback/sent", COUNTER_PACKETS_UNSUBACK_SENT},
        {"mqtt/pingreq/received", COUNTER_PACKETS_PINGREQ_RECEIVED},
        {"mqtt/pingresp/sent", COUNTER_PACKETS_PINGRESP_SENT},
        {"mqtt/disconnect/received", COUNTER_PACKETS_DISCONNECT_RECEIVED},
        {"mqtt/disconnect/sent", COUNTER_PACKETS_DISCONNECT_SENT},
        {"mqtt/auth/received", COUNTER_PACKETS_AUTH_RECEIVED},
        {"mqtt/auth/sent", COUNTER_PACKETS_AUTH_SENT},
    };
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        say_counter(s, all[i].name, all[i].counter);
    }
    say_number(s, "publish/messages/dropped",
               counter_sum(COUNTER_MESSAGES_DROPPED) +
                   counter_sum(COUNTER_DELIVERY_DROPPED));
}

static void say_store(struct sys *s)
{
    const struct machine_counts *c = &s->counts;
    say_number(s, "messages/stored", c->bodies);
    say_number(s, "store/messages/count", c->bodies);
    say_number(s, "store/messages/bytes", c->body_bytes);
    say_number(s, "retained messages/count", c->retained);
    say_number(s, "subscriptions/count", c->subscriptions);
    say_number(s, "shared_subscriptions/count", s->shared);
}

static void say_heap(struct sys *s)
{
    uint64_t now = budget_used();
    s->heap_max = now > s->heap_max ? now : s->heap_max;
    say_number(s, "heap/current", now);
    say_number(s, "heap/maximum", s->heap_max);
}

static uint64_t load_sum(enum load_kind kind)
{
    switch (kind) {
    case LOAD_BYTES_RECEIVED:
        return counter_sum(COUNTER_BYTES_RECEIVED);
    case LOAD_BYTES_SENT:
        return counter_sum(COUNTER_BYTES_SENT);
    case LOAD_CONNECTIONS:
        return counter_sum(COUNTER_CLIENT_CONNECTED);
    case LOAD_MESSAGES_RECEIVED:
        return counter_sum(COUNTER_PACKETS_RECEIVED);
    case LOAD_MESSAGES_SENT:
        return counter_sum(COUNTER_PACKETS_SENT);
    case LOAD_PUBLISH_DROPPED:
        return counter_sum(COUNTER_MESSAGES_DROPPED) +
               counter_sum(COUNTER_DELIVERY_DROPPED);
    case LOAD_PUBLISH_RECEIVED:
        return counter_sum(COUNTER_MESSAGES_RECEIVED);
    case LOAD_PUBLISH_SENT:
        return counter_sum(COUNTER_MESSAGES_SENT);
    case LOAD_SOCKETS:
        return counter_sum(COUNTER_CLIENT_CONNECT);
    case LOADS:
        break;
    }
    return 0;
}

static void say_loads(struct sys *s, double passed_s)
{
    static const char *const names[LOADS] = {
        "bytes/received",    "bytes/sent",    "connections",
        "messages/received", "messages/sent", "publish/dropped",
        "publish/received",  "publish/sent",  "sockets"};
    static const unsigned minutes[] = {1, 5, 15};
    for (unsigned i = 0; i < LOADS; i++) {
        struct load *l = &s->loads[i];
        uint64_t sum = load_sum((enum load_kind)i);
        double rate =
            passed_s > 0 ? (double)(sum - l->last) * 60.0 / passed_s : 0;
        l->last = sum;
        for (size_t k = 0; k < 3; k++) {
            double keep = exp(-passed_s / (60.0 * minutes[k]));
            l->v[k] = rate + keep * (l->v[k] - rate);
            char name[64];
            char text[SYS_TEXT_MAX];
            (void)snprintf(name, sizeof(name), "load/%s/%umin", names[i],
                           minutes[k]);
            (void)snprintf(text, sizeof(text), "%.2f", l->v[k]);
            say(s, name, text);
        }
    }
}

/* ---- EMQX's tree */
static void tell_node(struct sys *s, uint64_t up_s)
{
    char text[SYS_TEXT_MAX];
    time_t now = time(NULL);
    struct tm at;
    (void)gmtime_r(&now, &at);
    (void)strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &at);
    tell(s, "version", AVOCET_VERSION);
    tell_number(s, "uptime", up_s);
    tell(s, "datetime", text);
    tell(s, "sysdescr", "Avocet");
}

static void tell_stats(struct sys *s)
{
    const struct machine_counts *c = &s->counts;
    tell_number(s, "stats/connections/count", counter_connected());
    tell_number(s, "stats/connections/max", s->clients_max);
    tell_number(s, "stats/sessions/count", c->sessions);
    tell_number(s, "stats/subscriptions/count", c->subscriptions);
    tell_number(s, "stats/subscriptions/shared/count", s->shared);
    tell_number(s, "stats/topics/count", c->routes);
    tell_number(s, "stats/routes/count", c->routes);
    tell_number(s, "stats/retained/count", c->retained);
    tell_number(s, "stats/delayed/count", c->delayed);
}

static void tell_metrics(struct sys *s)
{
    for (unsigned i = 0; i < COUNTER_MAX; i++) {
        char name[96];
        (void)snprintf(name, sizeof(name), "metrics/%s",
                       counter_name((enum counter)i));
        for (char *p = name; *p != '\0'; p++) {
            *p = *p == '.' ? '/' : *p;
        }
        tell_number(s, name, counter_sum((enum counter)i));
    }
}

/* ---- a round */
static void count_machine(void *owner, struct exchange_call *call)
{
    struct sys *s = container_of(call, struct sys_call, call)->sys;
    machine_counts(replica_machine(owner), &s->counts);
    s->shared = s->counts.members;
}

static void give_worker(void *owner, struct exchange_call *call)
{
    struct sys_call *c = container_of(call, struct sys_call, call);
    struct sys *s = c->sys;
    struct session_host *h = worker_sessions(owner);
    if (!c->named) {
        session_host_system_name(h, s->node_name);
    }
    for (size_t i = 0; i < s->count; i++) {
        const struct value *v = &s->values[i];
        if (v->changed) {
            session_host_system_keep(h, v->message);
        }
    }
    for (size_t i = 0; c->first && i < s->count; i++) {
        const struct value *v = &s->values[i];
        if (v->changed) {
            session_host_system_publish(h, v->message, v->everywhere);
        }
    }
    c->sockets = worker_connections(owner);
}

static void compose(struct sys *s, uint64_t now_ms)
{
    uint64_t up_s = (now_ms - s->started_ms) / 1000;
    char text[SYS_TEXT_MAX];
    s->next = 0;
    say(s, "version", "avocet version " AVOCET_VERSION);
    (void)snprintf(text, sizeof(text), "%" PRIu64 " seconds", up_s);
    say(s, "uptime", text);
    say_clients(s);
    say_traffic(s);
    say_store(s);
    say_heap(s);
    say_loads(s, (double)(now_ms - s->last_round_ms) / 1000.0);
    set(s, true, s->node_name, "$SYS/brokers");
    tell_node(s, up_s);
    tell_stats(s);
    tell_metrics(s);
}

static void round_all(struct sys *s, bool named)
{
    struct sys_call ask;
    post(s, &ask, replica_inbox(s->opt.replica), count_machine);
    wait_for_calls(s);
    uint64_t now_ms = clock_boot_ms();
    compose(s, now_ms);
    s->last_round_ms = now_ms;
    struct sys_call calls[EXCHANGE_WORKERS_MAX];
    /* All keep before one publishes: nobody who subscribes now is told late. */
    for (unsigned i = s->opt.worker_count; i-- > 0;) {
        calls[i] = (struct sys_call){.first = i == 0, .named = named};
        post(s, &calls[i], worker_inbox(s->opt.workers[i]), give_worker);
    }
    wait_for_calls(s);
    s->sockets = 0;
    for (unsigned i = 0; i < s->opt.worker_count; i++) {
        s->sockets += calls[i].sockets;
    }
    for (size_t i = 0; i < s->count; i++) {
        s->values[i].changed = false;
    }
}

/* ---- log_dest topic */
struct log_call {
    struct sys_call base;
    struct message *lines[LOG_TOPIC_LINES_MAX + 1];
    size_t count;
};

static void publish_lines(void *owner, struct exchange_call *call)
{
    struct log_call *c = container_of(call, struct log_call, base.call);
    for (size_t i = 0; i < c->count; i++) {
        session_host_system_publish(worker_sessions(owner), c->lines[i], false);
    }
}

static void publish_log(struct sys *s)
{
    struct log_call c;
    c.count = log_topic_take(c.lines);
    if (c.count > 0) {
        post(s, &c.base, worker_inbox(s->opt.workers[0]), publish_lines);
        wait_for_calls(s);
    }
    for (size_t i = 0; i < c.count; i++) {
        message_unref(c.lines[i]);
    }
}

/* Rounds are aligned to whole intervals of the clock. A new interval starts
 * with a round at once. */
static void run(void *arg)
{
    struct sys *s = arg;
    bool named = false;
    uint64_t interval_ms = 0;
    uint64_t due_ms = 0;
    while (!s->stopping) {
        uint64_t before_ms = interval_ms;
        interval_ms =
            UINT64_C(1000) *
            atomic_load_explicit(&s->interval_s, memory_order_relaxed);
        if (interval_ms > 0 &&
            (interval_ms != before_ms || clock_boot_ms() >= due_ms)) {
            round_all(s, named);
            named = true;
            due_ms = (clock_boot_ms() / interval_ms + 1) * interval_ms;
        }
        discard_flush();
        publish_log(s);
        (void)inbox_wait(s->inbox,
                         (int)(SYS_POLL_MS - clock_boot_ms() % SYS_POLL_MS));
    }
}

struct sys *sys_start(const struct sys_options *opt)
{
    struct sys *s = mem_zalloc(1, sizeof(*s));
    s->opt = *opt;
    s->node_name =
        mem_strdup(opt->node_name != NULL ? opt->node_name : "avocet");
    atomic_init(&s->interval_s, opt->interval_s);
    s->started_ms = clock_boot_ms();
    s->last_round_ms = s->started_ms;
    s->stop.type = SYS_STOP;
    s->inbox = inbox_create(NULL, receive, s);
    s->thread = thread_start("sys", run, s);
    return s;
}

void sys_set_interval(struct sys *s, unsigned interval_s)
{
    unsigned before = atomic_exchange_explicit(&s->interval_s, interval_s,
                                               memory_order_relaxed);
    if (before != interval_s) {
        struct inbox_item *wake = mem_zalloc(1, sizeof(*wake));
        wake->type = SYS_WAKE;
        inbox_post(s->inbox, wake);
    }
}

void sys_stop(struct sys *s)
{
    if (s == NULL) {
        return;
    }
    inbox_post(s->inbox, &s->stop);
    thread_join(s->thread);
    inbox_destroy(s->inbox);
    for (size_t i = 0; i < s->count; i++) {
        message_unref(s->values[i].message);
        mem_free(s->values[i].topic);
    }
    mem_free(s->node_name);
    mem_free(s);
}
