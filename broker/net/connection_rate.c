/* client_bytes_rate: a bucket that fills with so many bytes a second, up to one
 * second's worth; a read takes out what it brings, and reads no more than there
 * is. An empty one is not read until it holds a tenth again. */
#include "broker/net/connection_private.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"

#include <assert.h>

#define REFILL_MS 20u

#define RATE_MAX (UINT64_C(1) << 48) /* more is no limit that anybody meets */

static uint64_t rate_of(const struct connection *c)
{
    uint64_t rate = c->parting ? 0 : c->set->host->limits.client_bytes_rate;
    return rate < RATE_MAX ? rate : RATE_MAX;
}

/* Filled up to now. */
static struct connection_bucket *bucket_of(struct connection *c)
{
    struct connection_bucket *b = &connection_more(c)->bucket;
    uint64_t full = rate_of(c) * 1000;
    uint64_t passed_ms = c->set->host->now_ms - b->filled_ms;
    if (b->owner == NULL || passed_ms >= 1000) {
        b->owner = c;
        b->credit = full;
    } else {
        b->credit += passed_ms * rate_of(c);
        b->credit = b->credit < full ? b->credit : full;
    }
    b->filled_ms = c->set->host->now_ms;
    return b;
}

void connection_forget_bucket(struct connection *c)
{
    if (c->more != NULL) {
        list_remove(&c->more->bucket.link);
        c->more->bucket.owner = NULL;
        connection_trim_more(c);
    }
    c->throttled = false;
}

size_t connection_allowance(struct connection *c, size_t size)
{
    assert(size > 0);
    if (rate_of(c) == 0 || !c->begun) {
        return size;
    }
    size_t now = (size_t)(bucket_of(c)->credit / 1000);
    now = now == 0 ? 1 : now;
    return now < size ? now : size;
}

static void wait_for_refill(struct connections *cs)
{
    struct timeval after = clock_timeval(REFILL_MS);
    if (event_add(cs->refill, &after) != 0) {
        fatal("net", "cannot add an event to the event base");
    }
}

void connection_charge(struct connection *c, size_t n)
{
    if (rate_of(c) == 0 || !c->begun) {
        return;
    }
    struct connections *cs = c->set;
    struct connection_bucket *b = bucket_of(c);
    b->credit = n < b->credit / 1000 ? b->credit - n * 1000 : 0;
    if (b->credit > 0 || c->throttled) {
        return;
    }
    counter_add(COUNTER_CLIENT_THROTTLED_BYTES, 1);
    /* It is our doing that the rest of its packet comes late. */
    c->seen_ms = (uint32_t)cs->host->now_ms;
    c->throttled = true;
    if (list_empty(&cs->throttled)) {
        wait_for_refill(cs);
    }
    list_push_back(&cs->throttled, &b->link);
    connection_set_reading(c);
}

static bool is_within(struct connection *c)
{
    return rate_of(c) == 0 || bucket_of(c)->credit >= rate_of(c) * 100;
}

void connections_on_refill(evutil_socket_t fd, short what, void *arg)
{
    struct connections *cs = arg;
    connections_wake(cs);
    LIST_FOREACH_SAFE (link, &cs->throttled) {
        struct connection *c =
            container_of(link, struct connection_bucket, link)->owner;
        if (is_within(c)) {
            list_remove(link);
            c->throttled = false;
            connection_set_reading(c);
        }
    }
    if (!list_empty(&cs->throttled)) {
        wait_for_refill(cs);
    }
}
