/* Questions: down the chain, and on from where a late answer comes in. */
#include "base/list.h"
#include "base/mem.h"
#include "plugins/api/delivery_rules.h"
#include "plugins/api/group_rules.h"
#include "plugins/host/private.h"

#include <assert.h>
#include <sched.h>
#include <string.h>

#define TEXT_MAX 65535u

/* ---- keeping: a question that may be answered later lives on */
static size_t text_sizes(const struct request *r)
{
    return r->client.listener_name.size + r->client.client_id.size +
           r->client.username.size + r->client.address.size + r->grant.size +
           r->client.certificate_name.size + r->credentials.password.size +
           r->act.topic.size + r->step.method.size + r->step.data.size;
}

static void keep_text(struct avocet_text *t, char **to)
{
    if (t->size > 0) {
        memcpy(*to, t->data, t->size);
    }
    t->data = *to;
    *to += t->size;
}

/* `r` itself if it is kept already. */
static struct request *keep(struct request *r)
{
    if (r->kept) {
        return r;
    }
    size_t size = sizeof *r + text_sizes(r) + 1;
    struct request *k = mem_alloc(size);
    *k = *r;
    k->kept = true;
    k->size = size;
    char *to = (char *)(k + 1);
    keep_text(&k->client.listener_name, &to);
    keep_text(&k->client.client_id, &to);
    keep_text(&k->client.username, &to);
    keep_text(&k->client.address, &to);
    keep_text(&k->client.certificate_name, &to);
    keep_text(&k->grant, &to);
    keep_text(&k->credentials.password, &to);
    keep_text(&k->act.topic, &to);
    keep_text(&k->step.method, &to);
    keep_text(&k->step.data, &to);
    assert(to < (char *)k + size);
    return k;
}

void request_release(struct request *r)
{
    buf_close(&r->data);
    buf_close(&r->username);
    buf_close(&r->given);
    if (r->kept) {
        explicit_bzero(r, r->size); /* a password may be in it */
        mem_free(r);
    }
}

/* ---- one plugin */
/* What is known of a question that another thread may have by now. */
struct ask_kind {
    enum host_ask what;
    bool first; /* not a later step of an exchange: may be passed on */
};

static struct ask_kind kind_of(const struct request *r)
{
    return (struct ask_kind){.what = r->what, .first = r->first};
}

static bool judges(const struct avocet_plugin *p, const struct avocet_act *act)
{
    if (act->action == GROUP_RULES_ACTION &&
        (p->flags & GROUP_RULES_PLUGIN_FLAG) == 0) {
        return false;
    }
    if (act->action == DELIVERY_RULES_ACTION &&
        (p->flags & DELIVERY_RULES_PLUGIN_FLAG) == 0) {
        return false;
    }
    uint64_t not =
        (act->action == AVOCET_DELIVER ? AVOCET_PLUGIN_NOT_DELIVERIES : 0) |
        (act->due != 0 ? AVOCET_PLUGIN_NOT_DUE : 0);
    return p->authorise != NULL && (p->flags & not ) == 0;
}

bool host_judges(const struct host *h, unsigned realm,
                 const struct avocet_act *act)
{
    for (size_t n = 0; realm < h->realm_count && n < h->realms[realm].count;
         n++) {
        if (judges(&h->realms[realm].v[n].load.plugin, act)) {
            return true;
        }
    }
    return false;
}

/* Is there one that gives rights, but is not asked about this? It had its say
 * when the message or the subscription came in. */
static bool was_judged(const struct realm *r, const struct avocet_act *act)
{
    for (size_t n = 0; n < r->count; n++) {
        const struct avocet_plugin *p = &r->v[n].load.plugin;
        if (p->authorise != NULL && !judges(p, act)) {
            return true;
        }
    }
    return false;
}

bool host_skips(const struct host *h, unsigned realm,
                const struct avocet_act *act)
{
    return realm < h->realm_count && was_judged(&h->realms[realm], act);
}

uint32_t host_recheck_ms(const struct host *h, unsigned realm)
{
    assert(realm < h->realm_count);
    uint32_t shortest = 0;
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        uint32_t ms = h->realms[realm].v[n].recheck_ms;
        if (ms != 0 && (shortest == 0 || ms < shortest)) {
            shortest = ms;
        }
    }
    return shortest;
}

static bool has_callback(const struct instance *i, const struct request *r)
{
    const struct avocet_plugin *p = &i->load.plugin;
    switch (r->what) {
    case HOST_AUTHENTICATE:
        return p->authenticate != NULL;
    case HOST_AUTHORISE:
        return judges(p, &r->act);
    case HOST_EXCHANGE:
        return p->exchange_start != NULL;
    }
    return false;
}

static bool may_wait(const struct request *r, const struct instance *i)
{
    return r->waits &&
           (r->what != HOST_AUTHORISE ||
            (i->load.plugin.flags & AVOCET_PLUGIN_AUTHORISES_LATER) != 0);
}

static int call(struct request *r, struct instance *i, uint64_t number)
{
    const struct avocet_plugin *p = &i->load.plugin;
    r->client.grant = grant_of(i, r->grant);
    switch (r->what) {
    case HOST_AUTHENTICATE:
        return p->authenticate(i->state, &r->client, &r->credentials, number);
    case HOST_AUTHORISE:
        return p->authorise(i->state, &r->client, &r->act, number);
    case HOST_EXCHANGE:
        return exchange_call(r, i, number);
    }
    return AVOCET_ERROR;
}

/* An answer that a plugin may give here; everything else is its error. */
static int check(struct instance *i, const struct ask_kind *kind, int answer)
{
    int last = kind->what == HOST_EXCHANGE ? AVOCET_CONTINUE : AVOCET_BUSY;
    int first = kind->first ? AVOCET_IGNORE : AVOCET_ALLOW;
    if (answer < first || answer > last) {
        host_complain(i, "returned an invalid result code");
        return AVOCET_ERROR;
    }
    if (answer == AVOCET_ERROR) {
        host_complain(i, "reported an error; the request is rejected");
    }
    return answer;
}

/* Waits until another thread has written down its answer (a few lines). */
static void await_answered(struct slots *s, uint64_t number)
{
    while (slots_move(s, number, REQUEST_ANSWERED, 0) == NULL) {
        (void)sched_yield();
    }
}

/* The callback returned: did answer() come before? */
static int settle(struct instance *i, struct request *r, uint64_t number,
                  int answer)
{
    struct slots *s = &i->host->requests;
    uint8_t to = answer == AVOCET_LATER ? REQUEST_WAITING : 0;
    if (slots_move(s, number, REQUEST_ASKING, to) != NULL) {
        return answer;
    }
    await_answered(s, number);
    if (answer != AVOCET_LATER) {
        host_complain(i, "answered a request twice");
        return AVOCET_DENY;
    }
    return r->answer;
}

static int ask_one(struct request **request)
{
    struct request *r = *request;
    struct instance *i = &r->realm->v[r->at];
    struct ask_kind kind = kind_of(r);
    if (!may_wait(r, i)) {
        int answer = check(i, &kind, call(r, i, 0));
        return answer == AVOCET_LATER ? AVOCET_DENY : answer;
    }
    r = *request = keep(r);
    uint64_t number = slots_add(&i->host->requests, r, REQUEST_ASKING);
    if (number == 0) {
        return AVOCET_BUSY;
    }
    return check(i, &kind, settle(i, r, number, call(r, i, number)));
}

/* Applies AVOCET_PLUGIN_GRANT_DELIVERS to a plugin that is skipped. */
static bool grant_delivers(struct request *r, struct instance *i)
{
    const struct avocet_plugin *p = &i->load.plugin;
    return r->what == HOST_AUTHORISE && r->act.action == AVOCET_DELIVER &&
           (p->flags & AVOCET_PLUGIN_GRANT_DELIVERS) != 0 &&
           p->authorise != NULL && grant_of(i, r->grant).size > 0 &&
           call(r, i, 0) == AVOCET_ALLOW;
}

/* How many of the first `count` plugins give delivery rules. */
static size_t count_rule_sources(const struct realm *realm, size_t count)
{
    size_t sources = 0;
    for (size_t n = 0; n < count; n++) {
        const struct instance *i = &realm->v[n];
        if ((i->load.plugin.flags & DELIVERY_RULES_PLUGIN_FLAG) != 0 &&
            i->recheck_ms != 0) { /* it has rules, and not only logins */
            sources++;
        }
    }
    return sources;
}

static bool rules_deny(const struct request *r)
{
    uint16_t rank = (uint16_t)(r->act.flags >> DELIVERY_RULES_ACT_SHIFT);
    if (rank == 0) {
        return false;
    }
    /* A reload may have removed a plugin since the rules were collected. */
    size_t passed = count_rule_sources(r->realm, r->at + 1);
    return passed > 0 &&
           (passed == rank ||
            passed == count_rule_sources(r->realm, r->realm->count));
}

int request_ask(struct request **request)
{
    for (; (*request)->at < (*request)->realm->count; (*request)->at++) {
        struct request *r = *request;
        if (!has_callback(&r->realm->v[r->at], r)) {
            if (grant_delivers(r, &r->realm->v[r->at])) {
                return AVOCET_ALLOW;
            }
            if (rules_deny(r)) {
                return AVOCET_DENY;
            }
            continue;
        }
        int answer = ask_one(request);
        if (answer != AVOCET_IGNORE) {
            return answer; /* LATER: *request is another's now */
        }
    }
    return AVOCET_IGNORE;
}

/* ---- late answers */
/* False when it is too large. */
static bool take_text(struct buf *to, const struct avocet_text *from)
{
    if (from->size > TEXT_MAX) {
        return false;
    }
    buf_clear(to);
    if (from->size > 0) {
        buf_add(to, from->data, from->size);
    }
    return true;
}

static int take_result(struct request *r, int answer,
                       const struct avocet_result *result)
{
    if (result != NULL && r->what == HOST_EXCHANGE &&
        (!take_text(&r->data, &result->data) ||
         !take_text(&r->username, &result->username))) {
        return AVOCET_ERROR;
    }
    if (result != NULL && r->what != HOST_AUTHORISE && answer == AVOCET_ALLOW &&
        (!take_text(&r->username, &result->username) ||
         !grant_take(r, &r->realm->v[r->at], result))) {
        return AVOCET_ERROR;
    }
    if (result != NULL && r->act.action == DELIVERY_RULES_ACTION &&
        answer == AVOCET_ALLOW) {
        buf_add_u16(&r->data,
                    (uint16_t)count_rule_sources(r->realm, r->at + 1));
        buf_add_blob(&r->data, bytes_of(result->data.data, result->data.size));
        return AVOCET_IGNORE; /* a later plugin may have rules too */
    }
    return answer == AVOCET_LATER ? AVOCET_ERROR : answer;
}

void request_finish(struct request *r, int answer)
{
    struct host *h = r->host;
    bool stopping = atomic_load(&h->stopping);
    if (answer == AVOCET_IGNORE && !stopping) {
        r->at++;
        answer = request_ask(&r);
        if (answer == AVOCET_LATER) {
            return;
        }
    }
    if (stopping && answer != AVOCET_ALLOW && answer != AVOCET_DENY) {
        answer = AVOCET_BUSY;
    }
    if (r->what == HOST_EXCHANGE) {
        exchange_settle(h, r->exchange, answer);
    }
    struct host_answer a = {.what = r->what,
                            .answer = answer,
                            .client = &r->client,
                            .data = buf_bytes(&r->data),
                            .username = buf_bytes(&r->username),
                            .grant = buf_bytes(&r->given),
                            .valid_s = r->valid_s};
    h->answered(h->ctx, &r->question, &a);
    request_release(r);
}

void host_take_answer(const struct avocet_host *services, uint64_t number,
                      int answer, const struct avocet_result *result)
{
    struct instance *i = container_of((struct avocet_host *)(uintptr_t)services,
                                      struct instance, services);
    struct slots *s = &i->host->requests;
    struct request *r =
        slots_move(s, number, REQUEST_ASKING, REQUEST_ANSWERING);
    if (r != NULL) {
        r->answer = take_result(r, answer, result);
        (void)slots_move(s, number, REQUEST_ANSWERING, REQUEST_ANSWERED);
        return;
    }
    r = slots_move(s, number, REQUEST_WAITING, 0);
    if (r == NULL) {
        host_complain(i, "answered an unknown or completed request");
        return;
    }
    struct ask_kind kind = kind_of(r);
    request_finish(r, check(i, &kind, take_result(r, answer, result)));
}

/* ---- abandoned logins */
void host_abandon(struct host *h, uint64_t conn)
{
    uint32_t at = atomic_fetch_add(&h->abandoned_next, 1) % SLOTS_MAX;
    atomic_store(&h->abandoned[at], conn);
}

int host_is_abandoned(const struct avocet_host *services, uint64_t number)
{
    struct host *h = container_of((struct avocet_host *)(uintptr_t)services,
                                  struct instance, services)
                         ->host;
    /* The request stays allocated until the caller answers it. */
    const struct request *r =
        slots_move(&h->requests, number, REQUEST_ASKING, REQUEST_ASKING);
    if (r == NULL) {
        r = slots_move(&h->requests, number, REQUEST_WAITING, REQUEST_WAITING);
    }
    if (r == NULL || r->what != HOST_AUTHENTICATE || r->question.conn == 0) {
        return 0;
    }
    for (size_t i = 0; i < SLOTS_MAX; i++) {
        if (atomic_load(&h->abandoned[i]) == r->question.conn) {
            return 1;
        }
    }
    return 0;
}

/* ---- from the broker */
/* Applies AVOCET_PLUGIN_GRANT_RESTRICTS. Returns IGNORE, or a final result. The
 * first plugin is skipped, because no other plugin can overrule it. */
static int check_restrictions(struct request *r)
{
    const struct ask_kind kind = kind_of(r);
    for (size_t n = 1; r->grant.size > 0 && n < r->realm->count; n++) {
        struct instance *i = &r->realm->v[n];
        if ((i->load.plugin.flags & AVOCET_PLUGIN_GRANT_RESTRICTS) == 0 ||
            !has_callback(i, r) || grant_of(i, r->grant).size == 0) {
            continue;
        }
        int answer = check(i, &kind, call(r, i, 0));
        if (answer != AVOCET_ALLOW && answer != AVOCET_IGNORE) {
            return answer == AVOCET_LATER ? AVOCET_DENY : answer;
        }
    }
    return AVOCET_IGNORE;
}

static int ask(struct request *on_stack, struct host_login *login,
               struct buf *data)
{
    struct request *r = on_stack;
    if (atomic_load_explicit(&r->host->stopping, memory_order_relaxed)) {
        return AVOCET_BUSY;
    }
    int answer =
        r->what == HOST_AUTHORISE ? check_restrictions(r) : AVOCET_IGNORE;
    if (answer == AVOCET_IGNORE) {
        answer = request_ask(&r);
    }
    if (answer == AVOCET_ALLOW && login != NULL) {
        buf_add(login->grant, r->given.data, r->given.len);
        login->valid_s = r->valid_s;
        if (login->username != NULL) {
            buf_add(login->username, r->username.data, r->username.len);
        }
    }
    if (answer != AVOCET_LATER && data != NULL) {
        buf_add(data, r->data.data, r->data.len);
    }
    if (answer != AVOCET_LATER && r != on_stack) {
        request_release(r);
    }
    return answer;
}

struct request request_of(struct host *h, unsigned realm, enum host_ask what,
                          const struct avocet_client *client,
                          const struct host_question *question)
{
    struct request r = {.host = h,
                        .realm = &h->realms[realm],
                        .what = what,
                        .client = *client,
                        .grant = client->grant,
                        .first = true,
                        .waits = question != NULL};
    if (question != NULL) {
        r.question = *question;
    }
    return r;
}

int host_authenticate(struct host *h, unsigned realm,
                      const struct avocet_client *client,
                      const struct avocet_credentials *credentials,
                      const struct host_question *question,
                      struct host_login *login)
{
    if (!host_asks(h, realm, HOST_AUTHENTICATE)) {
        return AVOCET_IGNORE;
    }
    struct request r =
        request_of(h, realm, HOST_AUTHENTICATE, client, question);
    r.credentials = *credentials;
    return ask(&r, login, NULL);
}

int host_delivery_rules(struct host *h, unsigned realm,
                        const struct avocet_client *client,
                        const struct avocet_act *act,
                        const struct host_question *question, struct buf *rules)
{
    assert(act->action == DELIVERY_RULES_ACTION && question != NULL);
    struct request r = request_of(h, realm, HOST_AUTHORISE, client, question);
    r.act = *act;
    return ask(&r, NULL, rules);
}

int host_authorise(struct host *h, unsigned realm,
                   const struct avocet_client *client,
                   const struct avocet_act *act,
                   const struct host_question *question)
{
    if (!host_asks(h, realm, HOST_AUTHORISE)) {
        return AVOCET_IGNORE;
    }
    struct request r = request_of(h, realm, HOST_AUTHORISE, client, question);
    r.act = *act;
    int answer = ask(&r, NULL, NULL);
    return answer == AVOCET_IGNORE && was_judged(&h->realms[realm], act)
               ? AVOCET_ALLOW
               : answer;
}

bool host_invites(struct host *h, unsigned realm,
                  const struct avocet_client *client,
                  struct avocet_text subscription, uint8_t qos)
{
    const struct avocet_act named = {.struct_size = sizeof named,
                                     .action = GROUP_RULES_ACTION,
                                     .topic = subscription,
                                     .qos = qos,
                                     .flags = GROUP_RULES_ACT_NAMED};
    /* No message has such a topic, so only a superuser's grant allows this. */
    const struct avocet_act superuser = {.struct_size = sizeof superuser,
                                         .action = AVOCET_DELIVER,
                                         .topic = subscription};
    struct request r = request_of(h, realm, HOST_AUTHORISE, client, NULL);
    for (size_t n = 0; !host_is_stopping(h) && n < r.realm->count; n++) {
        struct instance *i = &r.realm->v[n];
        bool knows_groups = judges(&i->load.plugin, &named);
        r.act = knows_groups ? named : superuser;
        if (knows_groups ? call(&r, i, 0) == AVOCET_ALLOW
                         : grant_delivers(&r, i)) {
            return true;
        }
    }
    return false;
}
