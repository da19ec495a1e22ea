/* Enhanced authentications under way. */
#include "base/mem.h"
#include "plugins/host/private.h"

#include <assert.h>

/* The plugin's part of an exchange that nobody else can find. */
static void end_own(struct exchange *e)
{
    if (e->own != NULL && e->instance->load.plugin.exchange_end != NULL) {
        e->instance->load.plugin.exchange_end(e->instance->state, e->own);
    }
    e->own = NULL;
}

static void destroy(struct exchange *e)
{
    end_own(e);
    mem_free(e);
}

/* What the step gave back, while the plugin holds it. After LATER the request
 * may be another thread's, and is not touched. */
static int take_result(struct request *r, int answer,
                       const struct avocet_result *result)
{
    if (answer != AVOCET_CONTINUE && answer != AVOCET_ALLOW) {
        return answer;
    }
    if (result->data.size > UINT16_MAX || result->username.size > UINT16_MAX ||
        (answer == AVOCET_ALLOW &&
         !grant_take(r, r->exchange->instance, result))) {
        return AVOCET_ERROR;
    }
    buf_add(&r->data, result->data.data, result->data.size);
    buf_add(&r->username, result->username.data, result->username.size);
    return answer;
}

int exchange_call(struct request *r, struct instance *i, uint64_t number)
{
    const struct avocet_plugin *p = &i->load.plugin;
    struct avocet_result result = {
        .struct_size = sizeof result, .data.data = "", .username.data = ""};
    struct exchange *e = r->exchange;
    if (!r->first) {
        assert(e->instance == i);
        return take_result(r,
                           p->exchange_next(i->state, &r->client, &r->step,
                                            e->own, &result, number),
                           &result);
    }
    end_own(e); /* of one that passed it on */
    e->instance = i;
    return take_result(r,
                       p->exchange_start(i->state, &r->client, &r->step,
                                         &e->own, &result, number),
                       &result);
}

void exchange_settle(struct host *h, struct exchange *e, int answer)
{
    struct slots *s = &h->exchanges;
    uint64_t number = e->number;
    if (answer == AVOCET_CONTINUE &&
        slots_move(s, number, EXCHANGE_BUSY, EXCHANGE_IDLE) != NULL) {
        return;
    }
    if (slots_move(s, number, EXCHANGE_BUSY, 0) != NULL ||
        slots_move(s, number, EXCHANGE_ABANDONED, 0) != NULL) {
        destroy(e);
    }
}

static struct exchange *begin(struct host *h)
{
    struct exchange *e = mem_zalloc(1, sizeof *e);
    e->number = slots_add(&h->exchanges, e, EXCHANGE_BUSY);
    if (e->number == 0) {
        mem_free(e);
        return NULL;
    }
    return e;
}

/* The exchange for its next step; NULL: not known, or no more can begin. */
static struct exchange *take(struct host *h, uint64_t number)
{
    if (atomic_load(&h->stopping)) {
        return NULL;
    }
    return number == 0 ? begin(h)
                       : slots_move(&h->exchanges, number, EXCHANGE_IDLE,
                                    EXCHANGE_BUSY);
}

int host_exchange(struct host *h, unsigned realm,
                  const struct avocet_client *client, struct host_step *step,
                  const struct host_question *question)
{
    if (!host_asks(h, realm, HOST_EXCHANGE)) {
        return AVOCET_IGNORE;
    }
    struct exchange *e = take(h, step->exchange);
    if (e == NULL) {
        return AVOCET_BUSY;
    }
    struct request on_stack =
        request_of(h, realm, HOST_EXCHANGE, client, question);
    struct request *r = &on_stack;
    r->step = *step->from_client;
    r->exchange = e;
    r->first = step->exchange == 0;
    if (!r->first) {
        assert(e->instance >= r->realm->v &&
               e->instance < r->realm->v + r->realm->count);
        r->at = (size_t)(e->instance - r->realm->v);
    }
    step->exchange = e->number;
    int answer = request_ask(&r);
    if (answer == AVOCET_LATER) {
        return answer;
    }
    exchange_settle(h, e, answer);
    buf_add(step->data, r->data.data, r->data.len);
    buf_add(step->username, r->username.data, r->username.len);
    if (step->grant != NULL) {
        buf_add(step->grant, r->given.data, r->given.len);
    }
    request_release(r);
    return answer;
}

void host_exchange_end(struct host *h, uint64_t exchange)
{
    struct slots *s = &h->exchanges;
    uint8_t state = 0;
    do {
        struct exchange *e = slots_move(s, exchange, EXCHANGE_IDLE, 0);
        if (e != NULL) {
            destroy(e);
            return;
        }
        /* In a step: ended when that is answered; which may be just now. */
        if (slots_move(s, exchange, EXCHANGE_BUSY, EXCHANGE_ABANDONED) !=
            NULL) {
            return;
        }
        state = slots_state(s, exchange);
    } while (state != 0 && state != EXCHANGE_ABANDONED);
}

/* No step is under way, no thread but this one knows them. */
void exchange_end_all(struct host *h)
{
    static const uint8_t states[] = {EXCHANGE_IDLE, EXCHANGE_BUSY,
                                     EXCHANGE_ABANDONED};
    for (size_t place = 0; place < SLOTS_MAX; place++) {
        uint64_t number = slots_at(&h->exchanges, place);
        for (size_t i = 0; i < sizeof states; i++) {
            struct exchange *e =
                slots_move(&h->exchanges, number, states[i], 0);
            if (e != NULL) {
                destroy(e);
                break;
            }
        }
    }
}
