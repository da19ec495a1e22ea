/* Every delayed message is in each of its indexes, and they have no others. */
#include "tests/support/invariants/checks.h"

#include "broker/state/ground/delayed.h"
#include "broker/state/ground/delayed_ids.h"
#include "broker/state/ground/delayed_sizes.h"

struct sums {
    struct delayed *delayed;
    struct delayed_sizes sizes;
    size_t receivers, repeating, by_topic;
    struct buf texts;
    const char *violation;
};

static const char *check_due(const struct delayed_view *v, struct sums *sum)
{
    const struct pair before = {v->due_ms, v->id - 1};
    bool is_held = v->hold.len > 0;
    const struct pair found = is_held
                                  ? delayed_timeline_next(sum->delayed, before)
                                  : delayed_upcoming(sum->delayed, before);
    EXPECT(found.high == v->due_ms && found.low == v->id);
    sum->sizes.held += is_held;
    sum->sizes.upcoming += !is_held;
    return NULL;
}

static const char *check_hold(const struct delayed_view *v, struct sums *sum)
{
    const struct delayed_holds *holds = delayed_holds(sum->delayed);
    struct delayed_hold hold;
    EXPECT(delayed_hold_decode(&hold, v->hold));
    EXPECT(delayed_holds_message(holds, hold.turn) == v->id);
    for (uint32_t i = 0; i < hold.count; i++) {
        EXPECT(delayed_holds_next_turn(holds, hold.receivers[i],
                                       hold.turn - 1) == hold.turn);
    }
    sum->receivers += hold.count;
    return NULL;
}

static const char *check_signature(const struct delayed_view *v,
                                   struct sums *sum)
{
    const struct delayed_ids *ids = delayed_ids(sum->delayed);
    const struct delayed_fields fields = {.topic = v->message.topic,
                                          .name = delayed_short_name(v->name),
                                          .client_id = v->client_id,
                                          .username = v->username};
    struct delayed_ids other = {0}; /* a pattern counts as a search */
    EXPECT(
        delayed_ids_matches(ids, delayed_ids_pattern(&other, &fields), v->id));
    sum->by_topic += v->id < ids->indexed_below;
    return NULL;
}

static bool has_id(const void *id, const struct delayed_view *v)
{
    return v->id == *(const uint64_t *)id;
}

/* The lookup invalidates the texts of `v`. */
static const char *check_name(const struct delayed_view *v, struct sums *sum)
{
    struct delayed_owner owner = delayed_owner_of(v);
    buf_clear(&sum->texts);
    buf_add_blob(&sum->texts, owner.name);
    buf_add_blob(&sum->texts, v->name);
    struct reader texts = reader_of(buf_bytes(&sum->texts));
    owner.name = reader_blob(&texts);
    struct delayed_view found;
    EXPECT(delayed_find_owned(sum->delayed, owner, reader_blob(&texts), has_id,
                              &v->id, &found));
    sum->sizes.named++;
    return NULL;
}

static const char *check_message(const struct delayed_view *v, struct sums *sum)
{
    CHECK(check_due(v, sum));
    CHECK(check_signature(v, sum));
    CHECK(v->hold.len > 0 ? check_hold(v, sum) : NULL);
    if (delayed_repeats(v)) {
        uint64_t first = delayed_owners_first_repeating(
            delayed_owners(sum->delayed), delayed_owner_of(v));
        EXPECT(first != 0 && first <= v->id);
        sum->repeating++;
    }
    return v->name.len > 0 ? check_name(v, sum) : NULL;
}

static bool visit_message(void *ctx, const struct delayed_view *v)
{
    struct sums *sum = ctx;
    sum->violation = check_message(v, sum);
    return sum->violation == NULL;
}

const char *timeouts_violation(struct delayed *d)
{
    const struct delayed_sizes sizes = delayed_sizes(d);
    EXPECT(sizes.upcoming + sizes.held == delayed_count(d));
    EXPECT(delayed_ids_count(delayed_ids(d)) == delayed_count(d));
    struct sums sum = {.delayed = d};
    delayed_list(d, 0, visit_message, &sum);
    buf_close(&sum.texts);
    CHECK(sum.violation);
    if (sum.sizes.upcoming + sum.sizes.held < delayed_count(d)) {
        /* While a snapshot is installed, the disk cannot be read. */
        EXPECT(delayed_any_on_disk(d));
        return NULL;
    }
    EXPECT(sizes.held == sum.sizes.held && sizes.named == sum.sizes.named);
    EXPECT(delayed_holds(d)->by_turn.count == sum.sizes.held);
    EXPECT(delayed_holds(d)->lists.count == sum.receivers);
    EXPECT(delayed_owners(d)->repeating.count == sum.repeating);
    EXPECT(delayed_ids(d)->by_topic.count == sum.by_topic);
    return NULL;
}
