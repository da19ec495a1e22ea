#include "broker/state/routing/answers.h"

#include "base/mem.h"
#include "broker/mqtt/decimal.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/routing/route.h"

/* ---- the value of a result topic */

/* NULL if the topic has none. */
static const struct message *value_of(const struct machine *m,
                                      struct bytes topic)
{
    const struct retained_item *item = retained_get(m->retained, topic);
    const struct message *value = item != NULL ? item->body->message : NULL;
    bool has_expired = value != NULL && value->expires_ms != 0 &&
                       value->expires_ms <= m->at.stamp_ms;
    return has_expired ? NULL : value;
}

static bool is_failure(const struct message *value)
{
    return job_failure_of(message_properties(value)).len > 0;
}

static struct bytes topic_of(const struct machine *m, struct bytes properties)
{
    return machine_level(m) >= JOB_ANSWERS_LEVEL
               ? job_result_topic_of(properties)
               : (struct bytes){0};
}

static void remove_value(struct machine *m, struct bytes properties,
                         bool only_failure)
{
    struct bytes topic = topic_of(m, properties);
    const struct message *value = topic.len > 0 ? value_of(m, topic) : NULL;
    if (value != NULL && (!only_failure || is_failure(value))) {
        struct message *empty = message_create(
            &(struct message_parts){.topic = topic, .retain = true});
        machine_route_retain(m, empty, 0, &(struct route_context){0});
        message_unref(empty);
    }
}

void answers_remove_old(struct machine *m, struct bytes properties)
{
    remove_value(m, properties, false);
}

void answers_remove_failure(struct machine *m, struct bytes properties)
{
    remove_value(m, properties, true);
}

/* ---- answers */

/* Any look at a topic makes a group that is durable by default. Of those, only
 * the oldest answers, and only if there is no other queue. */
static bool has_other_queue(struct machine *m,
                            const struct machine_job_end *end)
{
    const struct group *own = groups_get(m->groups, end->group);
    bool is_sink = own != NULL && own->policy.sink;
    size_t count = machine_route_match(m, message_topic(end->job));
    for (size_t i = 0; i < count; i++) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g == NULL || !g->durable || g->policy.sink || g->policy.stream) {
            continue;
        }
        bool precedes = is_sink || g->row.key < end->group;
        if (!g->policy.durable_by_default ||
            (precedes && !group_is_leftover(g))) {
            return true;
        }
    }
    return false;
}

/* `list` has the properties that it needs besides those of a failure. */
static struct message *answer_create(const struct machine *m,
                                     const struct machine_job_end *end,
                                     struct bytes topic, struct buf *list)
{
    struct buf payload = {0};
    if (end->reason != NULL) {
        job_failure_put(list, &payload, bytes_str(end->reason),
                        bytes_str(end->error));
    } else {
        buf_add_str(&payload, "null");
    }
    struct message *answer =
        message_create(&(struct message_parts){.topic = topic,
                                               .properties = buf_bytes(list),
                                               .payload = buf_bytes(&payload),
                                               .qos = 1,
                                               .retain = true,
                                               .published_ms = m->at.stamp_ms});
    buf_close(&payload);
    return answer;
}

/* The tenant that pays for the group's dead letters pays for its answers. */
static void keep(struct machine *m, const struct machine_job_end *end)
{
    struct bytes topic = topic_of(m, message_properties(end->job));
    const struct message *value = topic.len > 0 ? value_of(m, topic) : NULL;
    if (topic.len == 0 || (value != NULL && !is_failure(value))) {
        return;
    }
    const struct group *g = groups_get(m->groups, end->group);
    struct buf list = {0};
    struct decimal seconds;
    property_put_pair(&list, bytes_str(RETAINED_EXPIRY_PROPERTY),
                      decimal_format(&seconds, JOB_ANSWER_KEEP_S));
    struct message *answer = answer_create(m, end, topic, &list);
    (void)machine_route(
        m, answer, machine_new_id(m),
        (struct route_context){
            .skip_group = end->group,
            .login = holder_id_of(g != NULL ? g->charge.holder : NULL)});
    message_unref(answer);
    buf_close(&list);
}

/* It changes no state, and no subscriber gets it. */
static void notify_caller(struct machine *m, const struct machine_job_end *end)
{
    struct reader r = reader_of(message_properties(end->job));
    struct property p;
    struct bytes topic = {0};
    struct buf list = {0};
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_RESPONSE_TOPIC) {
            topic = p.value;
        } else if (p.id == PROPERTY_CORRELATION_DATA) {
            buf_add(&list, p.raw.p, p.raw.len);
        }
    }
    if (topic.len > 0 && list.len > 0) {
        struct message *reply = answer_create(m, end, topic, &list);
        m->opt.events->request_failed(m->opt.ctx, reply);
        message_unref(reply);
    }
    buf_close(&list);
}

void answers_publish(struct machine *m, struct machine_job_end end)
{
    if (!end.is_secondary || !has_other_queue(m, &end)) {
        keep(m, &end);
        if (end.reason != NULL && m->opt.events->request_failed != NULL) {
            notify_caller(m, &end);
        }
    }
    message_unref(end.job);
    mem_free(end.error);
}
