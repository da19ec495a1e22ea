#include "broker/bridge/throttle.h"

#define RATE_MIN  10U
#define REVIEW_MS 10000U
#define BURST_US  UINT64_C(150000) /* more than the caller sleeps */

bool throttle_admit(struct throttle *t, uint64_t now_ms)
{
    if (t->rate != 0 && now_ms >= t->review_ms) {
        t->rate = t->was_reached ? t->rate + t->rate / 8 * ++t->rises : 0;
        t->was_reached = false;
        t->review_ms = now_ms + REVIEW_MS;
    }
    if (t->rate == 0) {
        return true;
    }
    uint64_t now_us = now_ms * 1000;
    if (t->next_us > now_us + BURST_US) {
        t->was_reached = true;
        return false;
    }
    t->next_us =
        (t->next_us > now_us ? t->next_us : now_us) + 1000000 / t->rate;
    return true;
}

void throttle_note_ack(struct throttle *t, uint64_t now_ms)
{
    if (now_ms - t->second_ms >= 1000) {
        t->second_ms = now_ms;
        t->acks = 0;
    }
    t->acks++;
    t->peak = t->acks > t->peak ? t->acks : t->peak;
}

void throttle_note_loss(struct throttle *t, uint64_t now_ms)
{
    if (t->peak == 0) {
        return; /* it has acknowledged nothing, so the rate is not the cause */
    }
    uint32_t rate = t->rate != 0 && t->rate < t->peak ? t->rate : t->peak;
    rate -= rate / 4;
    *t = (struct throttle){.rate = rate > RATE_MIN ? rate : RATE_MIN,
                           .review_ms = now_ms + REVIEW_MS};
}
