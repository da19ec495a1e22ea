#include "broker/state/ground/command_step.h"

#include "broker/state/ground/command.h"

#include <assert.h>

enum {
    HAS_KEY = 1U << 0,
    HAS_JOB = 1U << 1,
    HAS_CANCEL = 1U << 2,
    API_OWNER = 1U << 3,
    SUBSCRIBED = 1U << 4,
    HAS_OWNER = 1U << 5,
    NEEDS_GROUP = 1U << 6,
    KEEPS_JOB = 1U << 7,
};

static unsigned flags_of(const struct command_step *step)
{
    bool cancels = step->cancel.len > 0 && command_step_has_key(step);
    bool owned = step->has_owner && command_step_has_key(step);
    bool keeps_job = step->job != 0 && step->keeps_job;
    bool subscribed =
        step->subscribed && (command_step_has_key(step) || keeps_job);
    return (command_step_has_key(step) ? HAS_KEY : 0U) |
           (step->job != 0 ? HAS_JOB : 0U) | (cancels ? HAS_CANCEL : 0U) |
           (owned ? HAS_OWNER : 0U) | (step->needs_group ? NEEDS_GROUP : 0U) |
           (keeps_job ? KEEPS_JOB : 0U) |
           ((cancels || owned) && step->api ? API_OWNER : 0U) |
           (subscribed ? SUBSCRIBED : 0U);
}

/* The flags are all in use, so none of them stands for a job set. */
static void encode_set(struct buf *out, const struct command_step *step)
{
    assert(!command_step_has_key(step) && step->job == 0);
    buf_add_u8(out, 0);
    buf_add_u8(out, (uint8_t)step->set.action);
    buf_add_uvarint(out, step->set.number);
    buf_add_blob(out, step->set.name);
    buf_add_u8(out, step->api);
    buf_add_blob(out, step->owner);
}

static void decode_set(struct reader *r, struct command_step *step)
{
    uint8_t action = reader_u8(r);
    uint64_t number = reader_uvarint(r);
    step->set.action = (enum job_set_action)action;
    step->set.number = (uint32_t)number;
    step->set.name = reader_blob(r);
    uint8_t api = reader_u8(r);
    step->api = api != 0;
    step->owner = reader_blob(r);
    r->failed |= action == JOB_SET_NONE || action >= JOB_SET_ACTIONS ||
                 number > JOB_SET_SIZE_MAX || api > 1;
}

void command_step_encode(struct buf *out, const struct command_step *step)
{
    if (step->set.action != JOB_SET_NONE) {
        encode_set(out, step);
        return;
    }
    unsigned flags = flags_of(step);
    assert(flags != 0 && (step->cancel.len == 0 || (flags & HAS_CANCEL) != 0));
    buf_add_u8(out, (uint8_t)flags);
    if ((flags & HAS_KEY) != 0) {
        buf_add_u64(out, step->digest.high);
        buf_add_u64(out, step->digest.low);
    }
    if ((flags & HAS_JOB) != 0) {
        buf_add_uvarint(out, step->job);
    }
    if ((flags & HAS_CANCEL) != 0) {
        buf_add_blob(out, step->cancel);
    }
    if ((flags & (HAS_CANCEL | HAS_OWNER)) != 0) {
        buf_add_blob(out, step->owner);
    }
}

void command_step_decode(struct reader *r, struct command_step *step)
{
    unsigned flags = reader_u8(r);
    if (flags == 0) {
        decode_set(r, step);
        return;
    }
    if ((flags & HAS_KEY) != 0) {
        step->digest.high = reader_u64(r);
        step->digest.low = reader_u64(r);
    }
    if ((flags & HAS_JOB) != 0) {
        step->job = reader_uvarint(r);
    }
    if ((flags & HAS_CANCEL) != 0) {
        step->cancel = reader_blob(r);
    }
    if ((flags & (HAS_CANCEL | HAS_OWNER)) != 0) {
        step->owner = reader_blob(r);
        step->api = (flags & API_OWNER) != 0;
    }
    step->has_owner = (flags & HAS_OWNER) != 0;
    step->needs_group = (flags & NEEDS_GROUP) != 0;
    step->keeps_job = (flags & KEEPS_JOB) != 0;
    step->subscribed = (flags & SUBSCRIBED) != 0;
    r->failed |= flags != flags_of(step);
}

size_t command_step_peek_digests(struct reader commands, struct pair *digests,
                                 size_t max)
{
    size_t count = 0;
    while (count < max) {
        struct command_frame frame = command_skip(&commands);
        if (frame.type != COMMAND_STEP) {
            break;
        }
        struct reader body = reader_of(frame.body);
        bool has_key = (reader_u8(&body) & HAS_KEY) != 0;
        digests[count].high = reader_u64(&body);
        digests[count].low = reader_u64(&body);
        if (!has_key || body.failed) {
            break;
        }
        count++;
    }
    return count;
}
