#include "broker/state/commands/streams.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/stream_gaps.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/streams_private.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- SETTING */

bool stream_setting_allowed(const struct machine *m,
                            const struct command_setting *c)
{
    struct bytes name;
    struct stream_record record;
    return !stream_name_of_setting(c->name, &name) || c->value.len == 0 ||
           (stream_record_decode(&record, c->value) &&
            stream_check(m, name, &record) == STREAM_ACCEPTED);
}

struct group *stream_setting_begin(const struct machine *m,
                                   const struct command_setting *c)
{
    struct bytes name;
    return c->value.len == 0 && stream_name_of_setting(c->name, &name)
               ? stream_group(m, name)
               : NULL;
}

/* The members were authorized for this stream, not for a later one of the same
 * name. A client learns of the end by its disconnection, now or when it resumes
 * its session. May free the group. */
static void end_subscriptions(struct machine *m, struct group *g)
{
    for (size_t left = g->member_count; left > 0; left--) {
        struct group_member *member =
            container_of(g->members.next, struct group_member, link);
        struct session *s = session_by_id(m, member->session);
        if (!member->leaving && session_online(m, s) &&
            machine_concern(m, s->node)) {
            m->opt.events->close_connection(m->opt.ctx, s->node, s->conn,
                                            s->row.key,
                                            REASON_ADMINISTRATIVE_ACTION);
        }
        if (!member->leaving && !session_online(m, s) && s->durable != NULL &&
            machine_level(m) >= STREAM_GAPS_LEVEL) {
            session_touch(m, s);
            s->lost_stream = true;
        }
        if (s != NULL) { /* an absent member has none */
            memberships_count(m, s, member->leaving ? 0 : -1);
            machine_recharge(m, s);
        }
        groups_leave(m->groups, member);
    }
}

/* Declared readers stay, with the jobs that they have taken. */
static void end_stream(struct machine *m, struct group *stream)
{
    struct group *g = NULL;
    while ((g = ordered_last(&stream->stream.readers)) != NULL) {
        if (machine_level(m) >= STREAM_GAPS_LEVEL) {
            stream_reader_skip(
                m, g,
                (struct stream_gap){group_unread(g), group_depth_bound(g)});
        }
        groups_reader_connect(g, NULL);
        uint64_t id = g->row.key;
        end_subscriptions(m, g);
        g = groups_get(m->groups, id);
        if (g != NULL && group_is_vacant(g)) {
            groups_linger_end_vacant(m->groups, g);
        }
    }
    if (stream->stream.lane != NULL) {
        lane_orphan(stream->stream.lane);
    }
    stream_remember_end(m, stream);
    groups_undeclare(m->groups, stream);
}

void stream_setting_end(struct machine *m, const struct command_setting *c,
                        struct group *deleted)
{
    struct bytes name;
    if (deleted != NULL) {
        end_stream(m, deleted);
    }
    if (c->value.len == 0 || !stream_name_of_setting(c->name, &name)) {
        return;
    }
    struct group *stream = stream_declare(m, name);
    stream_link_readers(m, stream);
    if (stream->stream.lane != NULL) {
        lane_trim_at(stream->stream.lane, m->at.stamp_ms);
    }
}

bool stream_readers_are_full(const struct machine *m, struct bytes group,
                             struct bytes filter)
{
    const struct group *g = groups_find(m->groups, group, filter);
    return stream_is_named_by(filter) && (g == NULL || !g->stream.reads) &&
           groups_readers(m->groups)->count >= STREAM_READERS_MAX;
}

/* ---- SUBSCRIBE */

bool stream_is_subscription(const struct machine *m,
                            const struct topic_filter *t)
{
    return machine_level(m) >= STREAM_LEVEL && stream_is_named_by(t->filter);
}

void stream_name_reader(struct topic_filter *t, const struct session *s,
                        struct stream_reader_name *storage)
{
    if (t->group.len == 0) {
        (void)snprintf(storage->text, sizeof storage->text,
                       STREAM_READER_PREFIX "%" PRIx64, s->row.key);
        t->group = bytes_str(storage->text);
    }
}

static size_t readers_of(const struct session *s)
{
    size_t count = 0;
    LIST_FOREACH_LINK (it, &s->memberships) {
        count += container_of(it, const struct group_member, session_link)
                     ->group->stream.reads;
    }
    return count;
}

/* A private reader ends with its UNSUBSCRIBE, although its member may still be
 * finishing some messages. */
static bool has_position(const struct group *g)
{
    return g->stream.reads && !group_is_abandoned(g) &&
           !(g->policy.private_reader && g->leaving > 0);
}

static bool admits_reader(struct machine *m, struct holder_id user)
{
    const struct quotas *q = m->quotas;
    if (quota_exceeds(q, user, QUOTA_READERS, 1, NULL)) {
        const struct holder *tenant =
            holdings_find(q->holdings, q->tenant_of(m, user));
        bool has_readers = tenant != NULL &&
                           holdings_use(q->holdings, tenant, USE_READERS) > 0;
        groups_linger_evict_reader(m->groups, has_readers ? tenant : NULL);
    }
    return !quota_refuses(q, user, QUOTA_READERS, 1, NULL);
}

uint8_t stream_prepare_join(struct machine *m, const struct session *s,
                            const struct topic_filter *t,
                            const struct command_filter *options,
                            struct holder_id user)
{
    struct stream_filter wanted;
    struct stream_info stream;
    if (m->volatile_apply) {
        return REASON_IMPLEMENTATION_SPECIFIC;
    }
    if (!stream_filter_parse(&wanted, t->filter) || wanted.option.len > 0 ||
        !stream_find(m, wanted.name, &stream) ||
        (machine_level(m) >= STREAM_GAPS_LEVEL &&
         !stream_may_match(&wanted, stream.record.filter))) {
        return REASON_TOPIC_FILTER_INVALID;
    }
    struct group *g = groups_find(m->groups, t->group, t->filter);
    bool is_member =
        g != NULL && groups_member_find(m->groups, g, s->row.key) != NULL;
    if ((!is_member && readers_of(s) >= STREAM_SESSION_READERS_MAX) ||
        (g == NULL && !admits_reader(m, user))) {
        return REASON_QUOTA_EXCEEDED;
    }
    if (stream_readers_are_full(m, t->group, t->filter)) {
        groups_linger_evict_reader(m->groups, NULL);
    }
    if (stream_readers_are_full(m, t->group, t->filter)) {
        return REASON_QUOTA_EXCEEDED;
    }
    if (g == NULL || !has_position(g)) {
        g = groups_declare(m->groups, machine_new_id(m), t->group, t->filter);
        stream_reader_seek(m, g, options->offset);
    }
    if (g->policy.private_reader && machine_level(m) >= STREAM_GAPS_LEVEL) {
        rows_touch(m->rows, &g->row);
        g->stream.at.no_local = options->no_local;
    }
    return 0;
}

/* ---- SEEK */

void machine_do_seek(struct machine *m, const struct command_seek *command,
                     struct machine_result *result)
{
    struct group *g = groups_named(m->groups, command->group);
    if (g == NULL || g->stream.source == NULL) {
        result->ignored = true;
        return;
    }
    stream_reader_move(m, g, command->offset);
    groups_settle(m->groups, g);
}
