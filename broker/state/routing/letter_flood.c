#include "broker/state/routing/letter_flood.h"

#include "base/hash.h"
#include "broker/mqtt/levels.h"
#include "broker/state/quota/quota.h"
#include "broker/state/routing/letters.h"

/* A byte of lead pays for moving so many bytes. */
#define MOVES_PER_LEAD 4U

uint32_t letter_tenant_of(const struct machine *m, struct holder_id login)
{
    if (machine_level(m) < TENANT_LEVEL || login.kind == HOLDER_UNKNOWN) {
        return 0;
    }
    const struct holder_id id = m->quotas->tenant_of(m, login);
    return (uint32_t)hash_stable(id.kind, id.name.p, id.name.len) | 1U;
}

static bool is_shared_list(const struct lane *lane)
{
    return lane->kind == LANE_NAMED &&
           letters_are_groupless(buf_bytes(&lane->name));
}

static bool is_unmatched(const struct lane *lane)
{
    return bytes_equal_str(buf_bytes(&lane->name), LETTERS_UNMATCHED);
}

static struct letter_flood *vote_of(struct machine *m, const struct lane *lane)
{
    return is_unmatched(lane) ? &m->unmatched_flood : &m->misaddressed_flood;
}

void letter_flood_note(struct machine *m, const struct lane *lane,
                       uint32_t tenant, uint64_t size)
{
    if (!is_shared_list(lane)) {
        return;
    }
    struct letter_flood *f = vote_of(m, lane);
    uint64_t older = lane->bytes - size;
    uint64_t lead = f->lead_bytes < older ? f->lead_bytes : older;
    if (tenant == f->tenant) {
        f->lead_bytes = lead + size;
    } else if (lead >= size) {
        f->lead_bytes = lead - size;
    } else {
        *f = (struct letter_flood){tenant, size - lead};
    }
}

struct letter_flood letter_flood_of(const struct machine *m,
                                    const struct lane *lane)
{
    if (!is_shared_list(lane) || !quota_is_shared(m->quotas)) {
        return (struct letter_flood){0};
    }
    return is_unmatched(lane) ? m->unmatched_flood : m->misaddressed_flood;
}

static void pay_for_move(struct letter_flood *f, uint64_t size)
{
    f->lead_bytes = quota_left(f->lead_bytes, size / MOVES_PER_LEAD + 1);
}

bool letter_flood_spares(struct letter_flood *flood,
                         const struct lane_item *item)
{
    struct letter letter;
    if (flood->lead_bytes == 0 || item->record.shelf != 0 ||
        !letter_decode(&letter, 0, item) || letter.tenant == flood->tenant) {
        return false;
    }
    pay_for_move(flood, item->receipt.size);
    return true;
}

bool letter_flood_move(struct machine *m, struct lane *lane,
                       const struct lane_record *record)
{
    if (machine_level(m) < TENANT_LEVEL || !is_shared_list(lane) ||
        lane_span(lane) == LANE_COUNT_MAX) {
        return false;
    }
    pay_for_move(vote_of(m, lane), message_parts_size(&record->message));
    lane_append(lane, record);
    return true;
}
