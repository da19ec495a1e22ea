#include "broker/replica/stream_list.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/replica/backlog.h"
#include "broker/replica/internal.h"
#include "broker/replica/reader.h"

/* A listing gives up after this many reads. A search needs at most 32, unless
 * retention or a checkpoint gets in the way. */
#define READS_MAX 128U

struct listing {
    struct replica *replica;
    struct stream_listing what;
    uint8_t name[STREAM_NAME_MAX];
    struct stream_search search;
    uint64_t read_from; /* the number at which the pending read starts */
    uint32_t read_position;
    unsigned reads;
    struct buf json;  /* scratch */
    bool has_stopped; /* `item` has returned false */
};

static void finish(struct listing *l, int status, bool more, uint64_t next)
{
    l->replica->listings--;
    l->what.done(l->what.ctx, status, more, next);
    buf_close(&l->json);
    mem_free(l);
}

static void on_read(void *ctx, struct lane_read *read);

/* Reads the search's next probe, or else the messages. */
static void read_next(struct listing *l, const struct stream_info *s)
{
    struct lane_range range;
    if (!stream_search_next(&l->search, s, &range)) {
        if (l->search.low >= s->next) {
            finish(l, 0, false, s->next);
            return;
        }
        uint64_t left = s->next - l->search.low;
        range = (struct lane_range){.lane = (uint32_t)s->lane->row.key,
                                    .from = stream_position(s, l->search.low),
                                    .span = left < l->what.max ? (uint32_t)left
                                                               : l->what.max,
                                    .max_bytes = LANE_READ_BYTES};
    }
    if (++l->reads > READS_MAX) {
        finish(l, ERR_BUSY, false, 0);
        return;
    }
    l->read_position = range.from;
    l->read_from = stream_number(s, range.from);
    struct lane_read *read = lane_read_begin(s->lane->lanes);
    lane_read_add(read, &range);
    disk_reader_submit(l->replica->reader, read, on_read, l);
}

static bool visit(void *ctx, const struct lane_item *item)
{
    struct listing *l = ctx;
    struct stream_message message;
    uint32_t offset = item->receipt.position - l->read_position;
    if (stream_message_decode(&message, &item->record) &&
        message.ts >= l->what.from_ts) {
        buf_clear(&l->json);
        stream_message_render(&message, &l->json);
        l->has_stopped =
            !l->what.item(l->what.ctx, l->read_from + offset, &message);
    }
    return !l->has_stopped;
}

/* Retention removes only from the front, so a range that is still in the lane
 * is exact in any epoch. Sets *covered if it has visited messages. */
static int take_read(struct listing *l, const struct stream_info *s,
                     const struct lane_read *read, uint32_t *covered)
{
    struct lane_range range = read->ranges[0];
    if (l->search.low != l->search.high) {
        return l->read_from < s->first
                   ? 0
                   : stream_search_narrow(&l->search, s, read, &range);
    }
    if (l->read_from < s->first) {
        uint64_t gone = s->first - l->read_from;
        if (gone >= range.span) {
            return 0;
        }
        range.from += (uint32_t)gone;
        range.span -= (uint32_t)gone;
        range.fetched -= gone < range.fetched ? (uint32_t)gone : range.fetched;
        l->read_from = s->first;
        l->read_position = range.from;
    }
    return lane_read_walk(read, &range, visit, l, covered);
}

static void on_read(void *ctx, struct lane_read *read)
{
    struct listing *l = ctx;
    struct stream_info s = {0};
    uint32_t covered = 0;
    bool is_same = read->status == 0 && l->replica->reader != NULL &&
                   stream_find(l->replica->machine, l->what.name, &s) &&
                   s.lane != NULL && s.lane->row.key == read->ranges[0].lane;
    int rc = is_same ? take_read(l, &s, read, &covered) : ERR_BUSY;
    lane_read_end(read);
    if (covered > 0 || l->has_stopped) {
        uint64_t next = l->read_from + covered;
        finish(l, 0, next < s.next, next);
    } else if (rc != 0) {
        finish(l, ERR_BUSY, false, 0);
    } else {
        read_next(l, &s);
    }
}

void replica_list_stream(struct replica *r,
                         const struct stream_listing *listing)
{
    struct stream_info s;
    if (r->reader == NULL || r->listings == REPLICA_LISTINGS_MAX) {
        listing->done(listing->ctx, ERR_BUSY, false, 0);
        return;
    }
    if (!stream_find(r->machine, listing->name, &s)) {
        listing->done(listing->ctx, ERR_NOTFOUND, false, 0);
        return;
    }
    struct listing *l = mem_zalloc(1, sizeof *l);
    l->replica = r;
    l->what = *listing;
    (void)bytes_put(l->name, listing->name);
    l->what.name = bytes_of(l->name, listing->name.len);
    if (l->what.max == 0 || l->what.max > REPLICA_LISTING_SPAN) {
        l->what.max = REPLICA_LISTING_SPAN;
    }
    l->search = (struct stream_search){
        .ts = listing->from_ts,
        .low = listing->from_number,
        .high = listing->from_ts > STREAM_EARLIEST ? s.next : 0};
    r->listings++;
    read_next(l, &s);
}
