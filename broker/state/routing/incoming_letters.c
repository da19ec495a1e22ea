#include "broker/state/routing/incoming_letters.h"

#include "base/counter.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/route.h"

#define NOTE_BYTES_MAX (16U << 10)

void incoming_letters_note(struct machine *m, struct bytes topic,
                           struct buf *note)
{
    struct buf name = {0};
    size_t groups = machine_route_match(m, topic);
    for (size_t i = 0; i < groups && note->len < NOTE_BYTES_MAX; i++) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g != NULL && g->durable && !g->policy.stream) {
            buf_clear(&name);
            groups_full(&name, g);
            buf_add_blob(note, buf_bytes(&name));
        }
    }
    buf_close(&name);
}

/* A new group with the same name gets the message instead. */
static bool next_ended(const struct machine *m, struct reader *note,
                       struct bytes *name)
{
    while (!note->failed && reader_left(note) > 0) {
        *name = reader_blob(note);
        const struct group *g = groups_named(m->groups, *name);
        if (!note->failed && (g == NULL || !g->durable)) {
            return true;
        }
    }
    return false;
}

bool incoming_letters_are_due(const struct machine *m, struct bytes note)
{
    struct reader r = reader_of(note);
    struct bytes name;
    return next_ended(m, &r, &name);
}

/* A dead_letter topic belongs to the group, so the list stands in for it. */
static bool wants_letters(const struct machine *m, struct bytes name)
{
    struct share_policy policy = share_policy_default();
    struct topic_filter group;
    if (topic_filter_parse(&group, name) != 0) {
        return false;
    }
    settings_policy(m, group.group, group.filter, &policy);
    return policy.keep_dead_letters || policy.dead_letter.len > 0;
}

void incoming_letters_keep(struct machine *m, struct bytes note,
                           const struct message_parts *message)
{
    const struct letter letter = {
        .reason = LETTER_NO_CONSUMER,
        .error = bytes_str("a bridge still stored the message when the group "
                           "ended; the topic's other subscribers have got it"),
        .origin = {.node = m->at.node},
        .message = *message};
    struct reader r = reader_of(note);
    struct bytes name;
    while (next_ended(m, &r, &name)) {
        if (wants_letters(m, name)) {
            letters_keep(m, name, &letter);
            machine_counted(m, COUNTER_SHARED_DEAD_LETTERS);
        } else {
            machine_discarded(m, name, COUNTER_SHARED_NO_MEMBER, 1);
        }
    }
}
