#include "broker/state/backlog/unusable.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/stalls/stalls.h"

#include <assert.h>

void unusable_set_aside(struct machine *m, const struct lane *lane,
                        const struct lane_record *record)
{
    assert(machine_level(m) >= REFILL_ISOLATION_LEVEL && lane_is_queue(lane));
    struct letter letter = {
        .reason = LETTER_REJECTED,
        .error = bytes_str("the broker could not use the stored record"),
        .body = record->id <= m->last_id ? record->id : 0,
        .message = record->message};
    struct buf owner = {0};
    stall_name_lane(m, lane, &owner);
    if (lane_is_of_group(lane)) {
        struct group *g = groups_get(m->groups, lane->owner);
        g->counts.dead_letters++;
        job_ends_note_stored_failure(m, g, &record->message,
                                     letter_reason_name(letter.reason),
                                     letter.error);
        letters_keep(m, buf_bytes(&owner), &letter);
    } else {
        /* A session has no list. A replay from this one publishes again, which
         * must not repeat what the first publish has stored. */
        letter.consumer = buf_bytes(&owner);
        letter.streamed = true;
        letter.message.retain = false;
        letters_keep(m, bytes_str(LETTERS_UNMATCHED), &letter);
    }
    buf_close(&owner);
    stalls_note_unusable(m, lane);
}
