#include "broker/state/routing/incoming_letters.h"

#include "base/counter.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/route.h"

#define NOTE_BYTES_MAX (16U << 10)
/* The latest moves, the newest first. A forgotten one leaves dead letters. */
#define MOVES_SETTING   "bridge_moves"
#define MOVES_BYTES_MAX (16U << 10)

/* ---- groups that were moved while a bridge stored messages */

struct move {
    struct bytes group; /* its full name */
    uint64_t successor; /* 0 if the group was deleted instead */
    uint64_t last_id;   /* later messages are for a new group of that name */
    bool keeps_copies;  /* see struct group_handover */
};

static void put_move(struct buf *out, const struct move *move)
{
    buf_add_blob(out, move->group);
    buf_add_uvarint(out, move->successor);
    buf_add_uvarint(out, move->last_id);
    buf_add_u8(out, move->keeps_copies);
}

static bool next_move(struct reader *list, struct move *out)
{
    out->group = reader_blob(list);
    out->successor = reader_uvarint(list);
    out->last_id = reader_uvarint(list);
    out->keeps_copies = reader_u8(list) != 0;
    return !list->failed;
}

static struct reader read_moves(const struct machine *m)
{
    return reader_of(machine_setting(m, bytes_str(MOVES_SETTING)));
}

void incoming_letters_note_end(struct machine *m, const struct group *g)
{
    if (machine_level(m) < BRIDGE_INCOMING_LEVEL ||
        bridge_incoming_totals(m).messages == 0) {
        return;
    }
    struct buf name = {0};
    struct buf moves = {0};
    groups_full(&name, g);
    struct move move = {.group = buf_bytes(&name),
                        .successor = g->life.handover.successor,
                        .last_id = bridge_position(m),
                        .keeps_copies = g->life.handover.keeps_copies};
    put_move(&moves, &move);
    struct reader earlier = read_moves(m);
    while (moves.len < MOVES_BYTES_MAX && next_move(&earlier, &move)) {
        if (!bytes_equal(move.group, buf_bytes(&name))) {
            put_move(&moves, &move);
        }
    }
    settings_store(m, &(struct command_setting){bytes_str(MOVES_SETTING),
                                                buf_bytes(&moves)});
    buf_close(&moves);
    buf_close(&name);
}

/* Has the message just reached the successor of this group? The rules are those
 * of the group's other jobs, except that this one was routed after the move. */
static bool has_moved(const struct machine *m, struct bytes name,
                      uint64_t stored_id, const struct message_parts *message)
{
    struct move move;
    for (struct reader list = read_moves(m); next_move(&list, &move);) {
        if (bytes_equal(move.group, name) && stored_id <= move.last_id) {
            const struct group *g = groups_get(m->groups, move.successor);
            bool keeps_copy = move.keeps_copies && stored_id > move.successor;
            return g != NULL && g->durable &&
                   handover_fate_of(g, keeps_copy, bridge_position(m),
                                    message) == HANDOVER_COPY;
        }
    }
    return false;
}

/* ---- notes and dead letters */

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

void incoming_letters_keep(struct machine *m, const struct lane_record *record,
                           const struct message_parts *message)
{
    const struct letter letter = {
        .reason = LETTER_NO_CONSUMER,
        .error = bytes_str("a bridge still stored the message when the group "
                           "ended; the topic's other subscribers have got it"),
        .origin = {.node = m->at.node},
        .message = *message};
    struct reader r = reader_of(record->note);
    struct bytes name;
    while (next_ended(m, &r, &name)) {
        if (has_moved(m, name, record->id, message)) {
            continue;
        }
        if (wants_letters(m, name)) {
            letters_keep(m, name, &letter);
            machine_counted(m, COUNTER_SHARED_DEAD_LETTERS);
        } else {
            machine_discarded(m, name, COUNTER_SHARED_NO_MEMBER, 1);
        }
    }
}
