#include "broker/auth/internal.h"

#include "base/counter.h"
#include "base/mem.h"

#include <assert.h>

/* ---- counting */
static void count_from(enum counter c, uint64_t now, _Atomic uint64_t *counted)
{
    uint64_t before = atomic_load_explicit(counted, memory_order_relaxed);
    if (now > before && atomic_compare_exchange_strong(counted, &before, now)) {
        counter_add(c, now - before);
    }
}

static void count_question(struct access *a)
{
    counter_add(COUNTER_ACCESS_QUESTIONS, 1);
    count_from(COUNTER_ACCESS_REFUSED_BUSY,
               atomic_load_explicit(&a->busy, memory_order_relaxed),
               &a->busy_counted);
    count_from(COUNTER_ACCESS_ERRORS, host_errors(a->host), &a->errors_counted);
}

void access_counts(const struct access *a, struct access_counts *out)
{
    *out = (struct access_counts){
        .questions = counter_sum(COUNTER_ACCESS_QUESTIONS),
        .late = counter_sum(COUNTER_ACCESS_LATE),
        .refused_busy = counter_sum(COUNTER_ACCESS_REFUSED_BUSY) +
                        atomic_load(&a->busy) - atomic_load(&a->busy_counted),
        .errors = counter_sum(COUNTER_ACCESS_ERRORS) + host_errors(a->host) -
                  atomic_load(&a->errors_counted),
    };
}

/* What a plugin said, with its being busy counted. */
static int note_answer(struct access *a, int answer)
{
    if (answer == AVOCET_BUSY) {
        atomic_fetch_add(&a->busy, 1);
    }
    return answer;
}

int access_note_asked(struct access *a, int answer)
{
    count_question(a);
    if (answer == AVOCET_LATER) {
        counter_add(COUNTER_ACCESS_LATE, 1);
    }
    return note_answer(a, answer);
}

/* ---- requests to plugins */
struct avocet_client access_client_of(const struct session_identity *who,
                                      const struct listener_options *l)
{
    return (struct avocet_client){.struct_size = sizeof(struct avocet_client),
                                  .listener = who->listener,
                                  .listener_name = text_of(bytes_str(l->name)),
                                  .client_id = text_of(who->client_id),
                                  .username = text_of(who->username),
                                  .address = text_of(who->peer),
                                  .grant = text_of(who->grant),
                                  .certificate_name =
                                      text_of(who->certificate_name)};
}

struct host_question access_question_of(const struct session_question *q,
                                        uint64_t key, uint32_t flags)
{
    return (struct host_question){.to = q->inbox,
                                  .conn = q->conn,
                                  .ticket = q->ticket,
                                  .key = key,
                                  .flags = flags};
}

struct exchange_access *access_reply_create(uint64_t conn, uint32_t ticket)
{
    struct exchange_access *x = mem_zalloc(1, sizeof *x);
    x->item.type = EXCHANGE_ACCESS;
    x->conn = conn;
    x->ticket = ticket;
    return x;
}

static void on_answer(void *ctx, const struct host_question *q,
                      const struct host_answer *answer)
{
    struct access *a = ctx;
    struct exchange_access *x = access_reply_create(q->conn, q->ticket);
    (void)note_answer(a, answer->answer);
    if (answer->what == HOST_AUTHORISE) {
        access_finish_authorization(a, q, answer, x);
    } else {
        access_finish_authentication(q, answer, x);
    }
    const struct listener_options *l =
        access_listener_of(a, answer->client->listener);
    if (answer->what != HOST_AUTHORISE && x->reason == 0 && l != NULL &&
        access_holds_listener(a, l)) {
        access_post_held(a, q->to, x);
    } else {
        inbox_post(q->to, &x->item);
    }
}

struct session_access access_table(struct access *a)
{
    struct session_access table = {.revoked = &a->revoked, .ctx = a};
    access_bind_authentication(&table);
    access_bind_authorization(&table);
    access_bind_hooks(&table);
    access_bind_names(&table);
    return table;
}

void access_serve(struct access *a,
                  bool (*publish)(void *ctx, const struct avocet_message *m),
                  void *ctx)
{
    host_serve(a->host, publish, ctx);
}

void access_lead(struct access *a, bool leads)
{
    host_lead(a->host, leads);
}

int access_http(struct access *a, struct bytes plugin,
                const struct avocet_http_request *request,
                void (*done)(void *ctx, int status, struct bytes json),
                void *ctx)
{
    return host_http(a->host, plugin, request, done, ctx);
}

/* ---- life */
void access_set_system_publish(struct access *a, bool on)
{
    atomic_store(&a->system_publish, on);
}

void access_set_message_size_max(struct access *a, uint32_t bytes)
{
    atomic_store(&a->message_size_max, bytes);
}

uint32_t access_message_size_max(const struct access *a)
{
    return atomic_load(&a->message_size_max);
}

int access_open(struct access **out, const struct config *cfg, char *error)
{
    assert(cfg->realm_count <= CONFIG_LISTENERS_MAX);
    struct access *a = mem_zalloc(1, sizeof *a);
    atomic_init(&a->refs, 1);
    a->revoked = (struct dictionary)DICTIONARY_EMPTY;
    memcpy(a->listeners, cfg->listeners, sizeof a->listeners);
    a->listener_count = cfg->listener_count;
    a->realm_count = cfg->realm_count;
    access_set_system_publish(a, cfg->limits.system_publish);
    access_set_message_size_max(a, cfg->limits.message_size_max);
    int rc =
        host_open(&a->host, cfg->realms, cfg->realm_count, on_answer, a, error);
    if (rc != 0) {
        mem_free(a);
        return rc;
    }
    access_assess_names(a);
    *out = a;
    return 0;
}

void access_succeed(struct access *a, const struct access *previous)
{
    bool done[CONFIG_LISTENERS_MAX] = {false}; /* by realm */
    for (unsigned i = 0; i < a->listener_count; i++) {
        const struct listener_options *l = access_listener_of(a, i);
        const struct listener_options *old = access_listener_of(previous, i);
        if (l != NULL && old != NULL && !done[l->policy.realm]) {
            done[l->policy.realm] = true;
            host_succeed(a->host, l->policy.realm, previous->host,
                         old->policy.realm);
        }
    }
}

struct access *access_ref(struct access *a)
{
    unsigned before = atomic_fetch_add(&a->refs, 1);
    assert(before > 0);
    return a;
}

void access_unref(struct access *a)
{
    if (a != NULL && atomic_fetch_sub(&a->refs, 1) == 1) {
        access_hold_logins(a, false);
        host_close(a->host);
        dictionary_clear(&a->revoked);
        mem_free(a);
    }
}

void access_stop(struct access *a)
{
    host_stop(a->host);
    access_hold_logins(a, false);
}
