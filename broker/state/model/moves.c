#include "broker/state/model/moves.h"

#include "base/saturating.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/machine_internal.h"

#include <assert.h>

void moves_init(struct moves *moves)
{
    *moves = (struct moves){
        .interval = 1, .allowance = UINT64_MAX, .held_above = UINT64_MAX};
}

void moves_allow(struct machine *m, uint64_t allowance)
{
    assert(allowance > 0);
    struct moves *moves = &m->moves;
    moves->interval++;
    moves->allowance = allowance;
    moves->earlier_movers = moves->movers;
    moves->movers = 0;
    moves->bytes = 0;
}

void moves_hold_letters(struct machine *m, uint64_t bytes)
{
    m->moves.held_above = bytes;
}

uint64_t moves_round_bytes(const struct machine *m)
{
    return min_u64(m->moves.allowance, LANE_READ_BYTES);
}

static bool makes_letters(const struct group *g)
{
    return g->moves.is_burying ||
           (!group_is_consumed(g) && g->policy.max_age_s != 0 &&
            g->policy.on_max_age == SHARE_ON_MAX_AGE_DEAD_LETTER);
}

/* What it has read in this interval is about to become letters. Otherwise each
 * of many groups would get a whole round. */
static bool is_held(const struct machine *m, const struct group *g)
{
    if (m->moves.held_above == UINT64_MAX || !makes_letters(g)) {
        return false;
    }
    const struct lane *letters = group_letters(m->lanes, g);
    uint64_t read =
        g->moves.interval == m->moves.interval ? g->moves.read_bytes : 0;
    return max_u64(letters != NULL ? lane_disk_bytes(letters) : 0, read) >
           m->moves.held_above / max_u64(lanes_named_count(m->lanes), 1);
}

static bool is_replayed(const struct lane *lane)
{
    return lane->kind == LANE_NAMED && lane->request_count > 0 &&
           lane->requests[0].replay;
}

static uint64_t bytes_of_account(const struct move_account *account)
{
    return max_u64(account->read_bytes, account->written_bytes);
}

static bool must_wait(const struct moves *moves,
                      const struct move_account *account)
{
    if (moves->bytes < moves->allowance) {
        return false;
    }
    assert(moves->movers > 0);
    uint64_t share =
        moves->allowance / max_u64(moves->movers, moves->earlier_movers);
    return moves->bytes / 2 >= moves->allowance ||
           (account->interval == moves->interval &&
            bytes_of_account(account) >= share);
}

/* Without consumers, a group reads jobs only because they expire. */
static bool moves_what_it_reads(const struct group *g)
{
    return g->moves.is_burying || g->moves.is_retrying || !group_is_consumed(g);
}

/* A side lane whose jobs are completed frees space, even while the main lane
 * is being sorted into side lanes. */
bool moves_wait(const struct machine *m, const struct lane *lane)
{
    if (!lane_is_of_group(lane)) {
        return is_replayed(lane) && must_wait(&m->moves, &m->moves.replays);
    }
    const struct group *g = groups_get(m->groups, lane->owner);
    bool is_mover = moves_what_it_reads(g) ||
                    (lane->kind == LANE_GROUP && g->sides != NULL);
    return (is_mover && must_wait(&m->moves, &g->moves)) || is_held(m, g);
}

/* A job that is read and then written counts once. */
static void charge(struct moves *moves, struct move_account *account,
                   uint64_t read_bytes, uint64_t written_bytes)
{
    if (account->interval != moves->interval) {
        account->interval = moves->interval;
        account->read_bytes = 0;
        account->written_bytes = 0;
        moves->movers++;
    }
    uint64_t before = bytes_of_account(account);
    account->read_bytes += read_bytes;
    account->written_bytes += written_bytes;
    moves->bytes += bytes_of_account(account) - before;
}

/* Failing jobs count in advance, because a whole head can move at once. */
void moves_note_read(struct machine *m, const struct lane *lane, uint64_t bytes)
{
    struct move_account *account = is_replayed(lane) ? &m->moves.replays : NULL;
    if (lane_is_of_group(lane)) {
        struct group *g = groups_get(m->groups, lane->owner);
        account = moves_what_it_reads(g) ? &g->moves : NULL;
    }
    if (account != NULL) {
        charge(&m->moves, account, bytes + LANE_RECORD_BYTES, 0);
    }
}

void moves_note_write(struct machine *m, struct group *g, uint64_t bytes)
{
    charge(&m->moves, &g->moves, 0, bytes + LANE_RECORD_BYTES);
}
