/* One effect of a machine, as the fixture records it. */
#ifndef TESTS_BROKER_STATE_EFFECT_H
#define TESTS_BROKER_STATE_EFFECT_H

#include "broker/state/ground/groups/jobs.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum effect_kind {
    EFFECT_OPENED,
    EFFECT_SUBSCRIPTION,
    EFFECT_CLOSE,
    EFFECT_DELIVER,
    EFFECT_PUBREL,
    EFFECT_GROUP_DELIVER,
    EFFECT_PUBLISH,
    EFFECT_ROUTE,
    EFFECT_GROUP,
    EFFECT_DROPPED,
    EFFECT_SETTING,
    EFFECT_OFFER,
    EFFECT_REVOKE,
    EFFECT_NOTICE, /* n: enum group_notice */
};

struct effect {
    enum effect_kind kind;
    uint64_t node, conn, session, seq;
    uint64_t n; /* entry, counter's amount, nodes of a route */
    uint8_t qos, reason;
    bool dup, retain, present, durable, joined;
    uint32_t ids[4];
    size_t id_count;
    char topic[64]; /* or filter, name */
    char payload[64];
    uint64_t expires_ms, published_ms;
    /* Of a group's job or a notice: see struct share_job. */
    uint64_t member, job, number, due_ms;
    uint32_t epoch, attempt, ack_timeout_s;
    bool resent;
};

static inline void effect_text(char *out, struct bytes text)
{
    (void)snprintf(out, 64, "%.*s", (int)text.len, (const char *)text.p);
}

static inline void effect_message(struct effect *e, const struct message *m)
{
    effect_text(e->topic, message_topic(m));
    effect_text(e->payload, message_payload(m));
    e->expires_ms = m->expires_ms;
    e->published_ms = m->published_ms;
}

static inline void effect_terms(struct effect *e, struct share_job job)
{
    e->member = job.member;
    e->number = job.number;
    e->epoch = job.epoch;
    e->ack_timeout_s = job.ack_timeout_s;
    e->resent = job.resent;
}

static inline void effect_job(struct effect *e, const struct group_entry *job)
{
    if (job != NULL) {
        effect_terms(e, groups_job_of(job));
        e->job = job->row.key;
        e->attempt = job->deliveries;
        e->due_ms = job->due_ms;
    }
}

#endif
