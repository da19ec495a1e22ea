#include "base/counter.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/ground/store/lanes_named.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/history.h"
#include "broker/state/model/identities.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/quota/disk.h"
#include "broker/state/routing/answers.h"
#include "broker/state/routing/bridge_letters.h"
#include "broker/state/routing/letter_flood.h"
#include "broker/state/routing/letter_threshold.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/refused_letters.h"
#include "broker/state/routing/route.h"

#include <assert.h>

/* The time between two scans of all lanes of dead letters grows with them. A
 * publisher must not be able to fill a small bound between two scans. */
#define SPACE_SCAN_MS      5u
#define SPACE_LANES_PER_MS 100u
/* $misaddressed as a whole may have so many times the limit of one login. Its
 * part of the disk stays within LETTERS_DISK_FLOOR. */
#define FULL_LOGINS_MAX 4U
/* Percentages of queue_disk_max, from DISK_SHARES_LEVEL on. */
#define TRIM_PERCENT  75U
#define FLOOR_PERCENT 25U
static_assert(TRIM_PERCENT + 5 < BACKLOG_SKIP_PERCENT,
              "dead letters give way before all sessions miss messages");

const char *letter_reason_name(enum letter_reason reason)
{
    static const char *const names[LETTER_REASONS] = {
        [LETTER_MAX_DELIVERIES] = "max_deliveries",
        [LETTER_REJECTED] = "rejected",
        [LETTER_UNCONFIRMED] = "unconfirmed",
        [LETTER_DENIED] = "denied",
        [LETTER_NO_CONSUMER] = "no_consumer",
        [LETTER_NO_SUBSCRIBER] = "no_subscriber",
        [LETTER_MAX_AGE] = "max_age",
        [LETTER_MISADDRESSED] = "misaddressed",
        [LETTER_NOT_AUTHORIZED] = "not_authorized",
        [LETTER_TOO_LARGE] = "too_large",
        [LETTER_INVALID_TOPIC] = "invalid_topic",
        [LETTER_PLUGIN] = "plugin",
        [LETTER_NOT_RETAINED] = "not_retained",
        [LETTER_BAD_REQUEST] = "bad_request",
    };
    assert(reason < LETTER_REASONS);
    return names[reason];
}

/* ---- records */

enum {
    NOTE_STREAMED = 1U << 0,
    NOTE_PUBLISHER = 1U << 1,
    NOTE_EXTERNAL_LOGIN = 1U << 2,
    NOTE_TENANT = 1U << 3,
    NOTE_DUE = 1U << 4,
    NOTE_FINAL = 1U << 5,
    NOTE_PEER = 1U << 6,
};

static void encode_details(struct buf *note, const struct letter *letter,
                           uint32_t level)
{
    const struct letter_publisher *p = &letter->publisher;
    bool has_due = level >= LETTER_DUE_LEVEL && letter->origin.due_ms != 0;
    unsigned flags = (letter->streamed ? NOTE_STREAMED : 0U) |
                     (letter->tenant != 0 ? NOTE_TENANT : 0U) |
                     (p->client_id.len > 0 ? NOTE_PUBLISHER : 0U) |
                     (p->external_login ? NOTE_EXTERNAL_LOGIN : 0U) |
                     (letter->is_final ? NOTE_FINAL : 0U) |
                     (p->peer.len > 0 ? NOTE_PEER : 0U) |
                     (has_due ? NOTE_DUE : 0U);
    if (letter->error.len > 0 || flags != 0) {
        buf_add_blob(note, letter->error);
    }
    if (flags != 0) {
        buf_add_u8(note, (uint8_t)flags);
    }
    if ((flags & NOTE_PUBLISHER) != 0) {
        buf_add_blob(note, p->client_id);
        buf_add_blob(note, p->username);
        buf_add_blob(note, p->listener);
        buf_add_blob(note, letter->address);
    }
    if ((flags & NOTE_TENANT) != 0) {
        buf_add_u32(note, letter->tenant);
    }
    if (has_due) {
        buf_add_uvarint(note, letter->origin.due_ms);
    }
    if ((flags & NOTE_PEER) != 0) {
        buf_add_blob(note, p->peer);
    }
}

static void decode_details(struct letter *out, struct reader *r)
{
    if (reader_left(r) > 0) {
        out->error = reader_blob(r);
    }
    unsigned flags = reader_left(r) > 0 ? reader_u8(r) : 0;
    out->streamed = (flags & NOTE_STREAMED) != 0;
    out->publisher.external_login = (flags & NOTE_EXTERNAL_LOGIN) != 0;
    if ((flags & NOTE_PUBLISHER) != 0) {
        out->publisher.client_id = reader_blob(r);
        out->publisher.username = reader_blob(r);
        out->publisher.listener = reader_blob(r);
        out->address = reader_blob(r);
    }
    out->tenant = (flags & NOTE_TENANT) != 0 ? reader_u32(r) : 0;
    out->origin.due_ms = (flags & NOTE_DUE) != 0 ? reader_uvarint(r) : 0;
    out->is_final = (flags & NOTE_FINAL) != 0;
    if ((flags & NOTE_PEER) != 0) {
        out->publisher.peer = reader_blob(r);
    }
}

static bool decode(struct letter *out, const struct lane_record *record)
{
    struct reader r = reader_of(record->note);
    uint8_t reason = reader_u8(&r);
    *out = (struct letter){.dead_ms = record->time_ms,
                           .reason = (enum letter_reason)reason,
                           .message = record->message};
    out->deliveries = (uint32_t)reader_uvarint(&r);
    out->consumer = reader_blob(&r);
    out->origin.node = reader_u8(&r);
    out->origin.publisher = reader_u32(&r);
    decode_details(out, &r);
    return reader_done(&r) && reason < LETTER_REASONS &&
           topic_name_valid(out->message.topic);
}

bool letter_decode(struct letter *out, uint32_t lane,
                   const struct lane_item *item)
{
    bool valid = decode(out, &item->record);
    out->id = (uint64_t)lane << 32 | item->receipt.position;
    return valid;
}

/* A list outlives its group, and another tenant may reuse the name. The letters
 * so far then become a tenant of their own, named after the list. So the new
 * tenant pays for exactly its own letters, and neither can purge the other's.
 */
static void charge_list(struct machine *m, struct lane *lane,
                        struct holder *holder)
{
    struct holdings *hs = m->quotas->holdings;
    const struct holder *previous = lane->meter.current.holder;
    if (lane->count == 0 || previous == holder) {
        lane_set_holder(lane, holder);
    } else if (holder_tenant(previous) == holder_tenant(holder)) {
        lane_set_holder(lane,
                        holdings_find(hs, holder_id_of(holder_tenant(holder))));
    } else {
        struct holder *own = holdings_acquire(
            hs, (struct holder_id){HOLDER_GROUP, buf_bytes(&lane->name)});
        lane_split_charge(lane, own);
        lane_set_holder(lane, holder);
        holdings_release(hs, own);
    }
}

void letters_keep(struct machine *m, struct bytes name,
                  const struct letter *letter)
{
    struct lane *lane = lanes_find(m->lanes, name);
    if (lane != NULL && lane_span(lane) == LANE_COUNT_MAX) {
        machine_discarded(m, name, COUNTER_SHARED_DEAD_LETTERS_DROPPED, 1);
        return;
    }
    buf_clear(&m->note);
    buf_add_u8(&m->note, (uint8_t)letter->reason);
    buf_add_uvarint(&m->note, letter->deliveries);
    buf_add_blob(&m->note, letter->consumer);
    buf_add_u8(&m->note, (uint8_t)letter->origin.node);
    buf_add_u32(&m->note, letter->origin.publisher);
    encode_details(&m->note, letter, machine_level(m));
    struct lane_record record = {.id = machine_new_id(m),
                                 .time_ms = m->at.stamp_ms,
                                 .note = buf_bytes(&m->note),
                                 .message = letter->message};
    uint8_t tags[IDENTITY_PUBLISHER_MAX];
    if (letter->body != 0) {
        identities_copy(m, &record.message, letter->body, tags);
    }
    lane = lane != NULL ? lane : lanes_open_named(m->lanes, name);
    struct group *g = groups_named(m->groups, name);
    if (g != NULL) {
        charge_list(m, lane, g->charge.holder);
    }
    lane_append(lane, &record);
    letter_flood_note(m, lane, letter->tenant,
                      message_parts_size(&record.message));
}

void letters_keep_unmatched(struct machine *m, uint64_t id,
                            const struct message *msg, bool streamed,
                            struct holder_id login, uint64_t due_ms)
{
    history_note_unmatched(m, id, msg, LETTERS_UNMATCHED);
    machine_discarded(m, bytes_str(LETTERS_UNMATCHED),
                      COUNTER_MESSAGES_DELAYED_UNMATCHED, 1);
    struct letter letter = {.reason = LETTER_NO_SUBSCRIBER,
                            .origin.due_ms = due_ms,
                            .streamed = streamed,
                            .tenant = letter_tenant_of(m, login),
                            .body = id,
                            .message = message_parts_of(msg)};
    /* Only a bridge's message has the flag. Its replay must not replace a newer
     * retained value. */
    letter.message.retain &= machine_level(m) < BRIDGE_INCOMING_LEVEL;
    job_ends_note_stored_failure(m, NULL, &letter.message,
                                 letter_reason_name(letter.reason),
                                 letter.error);
    letters_keep(m, bytes_str(LETTERS_UNMATCHED), &letter);
}

/* ---- bounds */

static uint64_t groupless_max_bytes(uint64_t disk_max, struct bytes name)
{
    if (bytes_equal_str(name, LETTERS_UNMATCHED)) {
        return LETTERS_UNMATCHED_BYTES;
    }
    uint64_t share = disk_max / 100 * LETTERS_MISADDRESSED_DISK_SHARE;
    return share != 0 && share < LETTERS_MISADDRESSED_BYTES
               ? share
               : LETTERS_MISADDRESSED_BYTES;
}

/* Its texts point into the settings. */
static struct share_policy policy_of(const struct machine *m,
                                     const struct lane *lane)
{
    struct share_policy policy = share_policy_default();
    struct topic_filter group;
    if (letters_are_groupless(buf_bytes(&lane->name))) {
        bool ages = machine_level(m) < NO_AGE_LIMIT_LEVEL ||
                    !bytes_equal_str(buf_bytes(&lane->name), LETTERS_UNMATCHED);
        policy.dead_letter_max_age_s = ages ? LETTERS_UNMATCHED_AGE_S : 0;
        policy.dead_letter_max_bytes =
            ages ? groupless_max_bytes(m->limits.queue_disk_max,
                                       buf_bytes(&lane->name))
                 : 0;
    } else if (bridge_owns_letters(m, buf_bytes(&lane->name))) {
        policy.dead_letter_max_age_s = 0; /* only the disk bounds them */
        policy.dead_letter_max_bytes = 0;
    } else if (topic_filter_parse(&group, buf_bytes(&lane->name)) == 0) {
        settings_policy(m, group.group, group.filter, &policy);
    }
    return policy;
}

static uint64_t pages_of(const struct machine *m, const struct lane *lane)
{
    return backlog_page_bytes(m, lane_disk_bytes(lane));
}

unsigned letters_trim_percent(const struct machine *m)
{
    return machine_level(m) >= DISK_SHARES_LEVEL ? TRIM_PERCENT
                                                 : LETTERS_DISK_SHARE;
}

unsigned letters_floor_percent(const struct machine *m)
{
    return machine_level(m) >= DISK_SHARES_LEVEL ? FLOOR_PERCENT
                                                 : LETTERS_DISK_FLOOR;
}

bool letters_may_be_trimmed(const struct machine *m, const struct lane *lane)
{
    const struct group *g = groups_named(m->groups, buf_bytes(&lane->name));
    return machine_level(m) < DISK_SHARES_LEVEL || g == NULL ||
           !admission_group_keeps_letters(m, g);
}

static bool is_spared(const struct machine *m, const struct lane *lane)
{
    const struct quotas *q = m->quotas;
    const struct holder *tenant = holder_tenant(lane->meter.current.holder);
    /* An earlier tenant's letters go first, so they must not pay for the other
     * backlogs of the current one. */
    uint64_t use = lane->meter.earlier.holder != NULL
                       ? pages_of(m, lane)
                       : quota_use(q, tenant, QUOTA_BACKLOG, NULL);
    return quota_is_shared(q) &&
           (use <= quota_percent(q->max[QUOTA_BACKLOG], LETTERS_DISK_SPARED) ||
            quota_disk_spares(q, tenant, LETTERS_DISK_SHARE));
}

/* In the order in which lists are trimmed. */
enum list_rank { RANK_LEFTOVER, RANK_ORDINARY, RANK_SPARED, RANK_KEPT };

static enum list_rank rank_of(const struct machine *m, const struct lane *lane)
{
    if (!letters_may_be_trimmed(m, lane)) {
        return RANK_KEPT;
    }
    if (is_spared(m, lane)) {
        return RANK_SPARED;
    }
    struct bytes name = buf_bytes(&lane->name);
    const struct group *g = groups_named(m->groups, name);
    bool is_leftover = g != NULL ? group_is_leftover(g)
                                 : !letters_are_groupless(name) &&
                                       !bridge_owns_letters(m, name);
    return is_leftover && machine_level(m) >= DISK_SHARES_LEVEL ? RANK_LEFTOVER
                                                                : RANK_ORDINARY;
}

/* The highest cap on each size at which their sum is within `allowed`. It is
 * between 1 and `allowed`. */
static uint64_t fair_cap(const uint64_t *sizes, size_t count, uint64_t allowed)
{
    uint64_t low = 1;
    uint64_t high = allowed;
    while (low < high) {
        uint64_t cap = high - (high - low) / 2;
        uint64_t sum = 0;
        for (size_t i = 0; i < count; i++) {
            sum += sizes[i] < cap ? sizes[i] : cap;
        }
        if (sum <= allowed) {
            low = cap;
        } else {
            high = cap - 1;
        }
    }
    return low;
}

/* Returns the cap for the lists of this rank, and wakes those above it. Lowers
 * *excess by the space that this frees. */
static uint64_t share_space(struct machine *m, enum list_rank rank,
                            uint64_t *excess)
{
    size_t count = lanes_named_count(m->lanes);
    uint64_t *sizes = mem_zalloc(count, sizeof *sizes);
    uint64_t totals[RANK_KEPT + 1] = {0};
    struct ordered_pos pos = ordered_first();
    for (size_t i = 0; i < count; i++) {
        const struct lane *lane = lanes_named_next(m->lanes, &pos);
        enum list_rank own = rank_of(m, lane);
        sizes[i] = own == rank ? pages_of(m, lane) : 0;
        totals[own] += pages_of(m, lane);
    }
    uint64_t total = totals[rank];
    uint64_t least =
        m->limits.queue_disk_max / 100 *
        (rank == RANK_SPARED ? LETTERS_DISK_SPARED : letters_floor_percent(m));
    if (rank == RANK_LEFTOVER) { /* it shares the floor of the next rank */
        least = saturating_sub(least, totals[RANK_ORDINARY]);
    }
    uint64_t allowed = total > least + *excess ? total - *excess : least;
    uint64_t cap = total > 0 ? fair_cap(sizes, count, allowed) : 0;
    *excess -= quota_left(total, allowed);
    pos = ordered_first();
    for (size_t i = 0; i < count; i++) {
        struct lane *lane = lanes_named_next(m->lanes, &pos);
        if (sizes[i] > cap) {
            lane_wake(lane);
        }
    }
    mem_free(sizes);
    return cap;
}

void letters_review_space(struct machine *m, uint64_t now_ms)
{
    bool needs_scan = letter_threshold_review(m, now_ms);
    size_t count = lanes_named_count(m->lanes);
    if (!needs_scan || count == 0 || now_ms < m->letters_scan_ms) {
        return;
    }
    m->letters_scan_ms = now_ms + SPACE_SCAN_MS + count / SPACE_LANES_PER_MS;
    letter_threshold_limit_growth(m);
    uint64_t excess = letter_threshold_excess(m);
    bool trims = excess > 0;
    static_assert(sizeof m->letters_caps == RANK_KEPT * sizeof(uint64_t),
                  "a cap for each rank");
    for (enum list_rank rank = 0; rank < RANK_KEPT; rank++) {
        m->letters_caps[rank] = trims ? share_space(m, rank, &excess) : 0;
    }
}

static uint64_t excess_of_space(const struct machine *m,
                                const struct lane *lane)
{
    uint64_t pages = pages_of(m, lane);
    enum list_rank rank = rank_of(m, lane);
    uint64_t cap = rank < RANK_KEPT ? m->letters_caps[rank] : 0;
    if (cap == 0 || pages <= cap || letter_threshold_excess(m) == 0) {
        return 0;
    }
    uint64_t each = (pages + lane->count - 1) / lane->count;
    uint64_t kept = cap / each;
    return (lane->count - kept) * (lane->bytes / lane->count);
}

uint64_t letters_excess_bytes(const struct machine *m, const struct lane *lane)
{
    if (lane->kind != LANE_NAMED) {
        return 0;
    }
    uint64_t max = letters_max_bytes(m, lane);
    uint64_t by_policy = max != 0 && !letters_are_bounded_by_login(m, lane)
                             ? saturating_sub(lane->bytes, max)
                             : 0;
    uint64_t by_space = excess_of_space(m, lane);
    return by_policy > by_space ? by_policy : by_space;
}

uint64_t letters_bytes_at_risk(const struct machine *m, uint64_t disk_max)
{
    uint64_t total = 0;
    struct ordered_pos pos = ordered_first();
    for (size_t left = lanes_named_count(m->lanes); left > 0; left--) {
        const struct lane *list = lanes_named_next(m->lanes, &pos);
        total += letters_may_be_trimmed(m, list) ? pages_of(m, list) : 0;
    }
    uint64_t percent = disk_max / 100;
    uint64_t by_space =
        min_u64(saturating_sub(quota_disk_use(m->quotas),
                               percent * letters_trim_percent(m)),
                saturating_sub(total, percent * letters_floor_percent(m)));
    struct bytes name = bytes_str(LETTERS_MISADDRESSED);
    const struct lane *lane = lanes_find(m->lanes, name);
    uint64_t max = groupless_max_bytes(disk_max, name);
    if (lane == NULL || (letters_are_bounded_by_login(m, lane) &&
                         max >= letters_max_bytes(m, lane))) {
        return by_space;
    }
    return max_u64(by_space, saturating_sub(lane->bytes, max));
}

struct letter_ageing letters_ageing(const struct machine *m,
                                    const struct lane *lane)
{
    const struct share_policy policy = policy_of(m, lane);
    const struct group *g = groups_named(m->groups, buf_bytes(&lane->name));
    if (machine_level(m) >= DISK_SHARES_LEVEL && g != NULL &&
        !policy.declared && (policy.named & SHARE_LETTER_AGE) == 0 &&
        admission_nears_share(m, g)) {
        return (struct letter_ageing){
            .max_ms = (uint64_t)SHARE_DEAD_LETTER_AGE_S * 1000};
    }
    bool by_default =
        policy.durable_by_default && (policy.named & SHARE_LETTER_AGE) == 0;
    uint64_t age_s =
        by_default ? SHARE_DEAD_LETTER_AGE_S : policy.dead_letter_max_age_s;
    return (struct letter_ageing){age_s * 1000, by_default};
}

bool letter_is_left_behind(const struct lane_record *record)
{
    struct letter letter;
    return decode(&letter, record) && letter.reason == LETTER_NO_CONSUMER &&
           bytes_equal_str(letter.error, LETTER_LEFT_BEHIND);
}

uint64_t letters_max_bytes(const struct machine *m, const struct lane *lane)
{
    return policy_of(m, lane).dead_letter_max_bytes;
}

uint64_t letters_used_bytes(const struct machine *m, const struct lane *lane)
{
    const struct lane_charge *charge = &lane->meter.current;
    return letters_are_bounded_by_login(m, lane)
               ? max_u64(lane->bytes, charge->own_bytes + charge->shared_bytes)
               : lane->bytes;
}

bool letters_are_bounded_by_login(const struct machine *m,
                                  const struct lane *lane)
{
    return lane->kind == LANE_NAMED &&
           machine_level(m) >= REFUSED_MESSAGES_LEVEL &&
           bytes_equal_str(buf_bytes(&lane->name), LETTERS_MISADDRESSED);
}

uint64_t letters_total_max_bytes(const struct machine *m)
{
    uint64_t most = FULL_LOGINS_MAX * LETTERS_MISADDRESSED_BYTES;
    uint64_t share = m->limits.queue_disk_max / 100 * LETTERS_DISK_FLOOR;
    return share != 0 ? min_u64(share, most) : most;
}

uint64_t letters_cutoff_ms(const struct machine *m, const struct lane *lane,
                           uint64_t now_ms)
{
    if (lane->kind != LANE_NAMED) {
        return now_ms;
    }
    uint64_t age_ms = letters_ageing(m, lane).max_ms;
    return age_ms != 0 && age_ms < now_ms ? now_ms - age_ms : 0;
}

/* ---- replaying and deleting */

static bool requeue(struct machine *m, struct group *g, struct message *msg,
                    const struct group_origin *origin)
{
    if (g->policy.stream && machine_level(m) >= STREAM_GAPS_LEVEL) {
        const struct message_parts parts = message_parts_of(msg);
        return stream_append(m, g, machine_new_id(m), &parts, origin) != 0;
    }
    struct body *body = body_add(m->bodies, machine_new_id(m), msg);
    enum backlog_outcome outcome =
        backlog_enqueue_group(m, g, body, origin, BACKLOG_ACCEPTED);
    body_unref(m->bodies, body);
    return outcome == BACKLOG_QUEUED;
}

static bool takes_letters(const struct group *g)
{
    return g != NULL && (g->durable || g->member_count > 0);
}

/* False if no queue takes the message. */
static bool send_again(struct machine *m, struct bytes name,
                       struct message *msg, const struct letter *letter,
                       bool wanted)
{
    if (letters_are_groupless(name)) {
        const struct route_context context = {
            .delayed = true,
            .replay = true,
            .is_job = bytes_equal_str(name, LETTERS_UNMATCHED),
            .due_ms = letter->origin.due_ms,
            .streamed = letter->streamed,
            .keep_unmatched = !wanted,
            .adds_publisher = true,
            .login = refused_letter_retainer(letter),
            .publisher = letter->publisher.client_id,
            .username = letter->publisher.username};
        return machine_route(m, msg, machine_new_id(m), context) || wanted;
    }
    struct group *g = groups_named(m->groups, name);
    return takes_letters(g) && requeue(m, g, msg, &letter->origin);
}

static enum backlog_fit fit_of(struct machine *m, struct bytes name,
                               const struct message *msg)
{
    if (machine_level(m) < LETTER_FLOW_LEVEL) {
        return BACKLOG_FITS;
    }
    if (letters_are_groupless(name)) {
        return machine_route_fits(m, msg) ? BACKLOG_FITS : BACKLOG_NO_ROOM;
    }
    const struct group *g = groups_named(m->groups, name);
    if (g != NULL && g->policy.stream &&
        machine_level(m) >= STREAM_GAPS_LEVEL) {
        return stream_can_hold(m, g, message_size(msg)) ? BACKLOG_FITS
                                                        : BACKLOG_TOO_LARGE;
    }
    return takes_letters(g) ? admission_fit(m, g, message_size(msg))
                            : BACKLOG_NO_ROOM;
}

/* See identities_date(). */
static bool is_dated(const struct machine *m, struct bytes name,
                     const struct letter *letter)
{
    const struct group *g = groups_named(m->groups, name);
    return letter->streamed ||
           (g != NULL &&
            (g->policy.sink || g->policy.stream || g->stream.reads));
}

enum letter_fate letters_replay(struct machine *m, const struct lane *lane,
                                const struct lane_record *record,
                                struct letter_answers *answers)
{
    struct bytes name = buf_bytes(&lane->name);
    uint64_t ticket = lane->requests[0].ticket;
    struct letter letter;
    bool takes_qos0 = letters_are_groupless(name) ||
                      machine_level(m) >= REFILL_ISOLATION_LEVEL;
    if (!decode(&letter, record) || (letter.message.qos == 0 && !takes_qos0) ||
        (letter.origin.due_ms != 0 && machine_level(m) < LETTER_DUE_LEVEL)) {
        return LETTER_MALFORMED;
    }
    if (bridge_owns_letters(m, name)) {
        return bridge_letter_replay(m, &letter, ticket);
    }
    enum ticket_cause cause = refused_letter_obstacle(&letter);
    if (cause == TICKET_CAUSES && letter.publisher.client_id.len > 0 &&
        !machine_is_wanted(&answers->allowed, record->id)) {
        cause = refused_letter_is_too_large(m, &letter) ? TICKET_TOO_LARGE
                                                        : TICKET_DENIED;
    }
    if (cause != TICKET_CAUSES) {
        ticket_count_left(m, ticket, cause);
        return LETTER_STAYS;
    }
    letter.message.retain &= !refused_letter_is_outdated(m, &letter);
    letter.origin.replays = record->id;
    /* The operator wants it delivered, however old it is. */
    struct message_parts parts = letter.message;
    uint8_t tags[IDENTITY_PUBLISHER_MAX];
    identities_replay(m, &parts, record->id, is_dated(m, name, &letter), tags);
    parts.published_ms = m->at.stamp_ms;
    parts.expires_ms = 0;
    struct message *msg = message_create(&parts);
    bool is_wanted =
        letters_are_groupless(name) &&
        (machine_is_wanted(&answers->wanted, record->id) || parts.retain);
    enum backlog_fit fit = refused_letter_may_retain(m, &letter, msg)
                               ? fit_of(m, name, msg)
                               : BACKLOG_NO_ROOM;
    enum letter_fate fate = LETTER_REPLAYED;
    bool is_replaced = latest_only_outdates_letter(
        m, groups_named(m->groups, name), parts.topic, record->id);
    if (fit != BACKLOG_FITS) {
        ticket_mark_full(m, ticket);
        /* The next unmatched message may be for another group. */
        bool ends = fit == BACKLOG_NO_ROOM && !letters_are_groupless(name);
        fate = ends ? LETTER_NO_ROOM : LETTER_STAYS;
    } else if (send_again(m, name, msg, &letter, is_wanted)) {
        if (is_replaced) {
            ticket_count_left(m, ticket, TICKET_REPLACED);
        } else {
            ticket_count(m, ticket);
        }
        answers_remove_failure(m, parts.properties);
    } else if (machine_level(m) < LETTER_FLOW_LEVEL) {
        letters_keep(m, name, &letter);
    } else {
        fate = LETTER_STAYS;
    }
    message_unref(msg);
    return fate;
}

bool letters_can_replay(const struct machine *m, struct bytes name)
{
    return letters_are_groupless(name) || bridge_owns_letters(m, name) ||
           takes_letters(groups_named(m->groups, name));
}
