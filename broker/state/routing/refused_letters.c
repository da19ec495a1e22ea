#include "broker/state/routing/refused_letters.h"

#include "broker/mqtt/identity.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/topic.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/route.h"

bool refused_letters_overflow(const struct machine *m)
{
    const struct lane *lane =
        lanes_find(m->lanes, bytes_str(LETTERS_MISADDRESSED));
    /* Rows take up to twice the bytes that the limit counts. */
    return lane != NULL && letters_are_bounded_by_login(m, lane) &&
           letters_used_bytes(m, lane) >
               2 * letters_total_max_bytes(m) + LETTERS_MISADDRESSED_BYTES;
}

/* Is it just $queue/TOPIC or $share/NAME/TOPIC? Any other prefix has a delay or
 * a key. Only its publisher knows whether, and when, that message is still
 * wanted. The address may be truncated, even within "$delayed". */
static bool is_group_address(struct bytes address)
{
    struct topic_filter parsed;
    return topic_filter_parse(&parsed, address) == 0 && parsed.group.len > 0 &&
           !bytes_equal_str(parsed.group, "$delayed") &&
           parsed.filter.p[0] != '$';
}

static bool has_prefix(const struct letter *letter)
{
    struct bytes address = letter->address;
    if (!letter_reason_is_refusal(letter->reason)) {
        return address.len > 0;
    }
    return topic_starts_with(address, "$delayed") ||
           topic_starts_with(address, "$dedup") ||
           topic_starts_with(address, "$queue") ||
           topic_starts_with(address, "$share");
}

enum ticket_cause refused_letter_obstacle(const struct letter *letter)
{
    if (letter->is_final || (letter_reason_is_refusal(letter->reason) &&
                             letter->publisher.client_id.len == 0)) {
        return TICKET_UNREPLAYABLE;
    }
    return has_prefix(letter) && !is_group_address(letter->address)
               ? TICKET_AMBIGUOUS
               : TICKET_CAUSES;
}

bool refused_letter_is_too_large(const struct machine *m,
                                 const struct letter *letter)
{
    uint32_t max = m->opt.message_size_max != NULL
                       ? m->opt.message_size_max(m->opt.ctx)
                       : 0;
    return letter_reason_is_refusal(letter->reason) && max != 0 &&
           letter->message.payload.len > max;
}

static bool is_checked_retained(const struct machine *m,
                                const struct letter *letter)
{
    return letter->message.retain && letter->address.len > 0 &&
           machine_level(m) >= REFUSED_MESSAGES_LEVEL;
}

bool refused_letter_is_outdated(const struct machine *m,
                                const struct letter *letter)
{
    const struct retained_item *item =
        is_checked_retained(m, letter)
            ? retained_get(m->retained, letter->message.topic)
            : NULL;
    if (item == NULL) {
        return false;
    }
    /* That message may itself be a letter that was just replayed. */
    const struct message_parts current = message_parts_of(item->body->message);
    return identity_of(&current, item->body->row.key).original.time_ms >
           letter->message.published_ms;
}

struct holder_id refused_letter_retainer(const struct letter *letter)
{
    return letter->message.retain && letter_reason_is_refusal(letter->reason)
               ? holder_login(false, letter->publisher.username)
               : (struct holder_id){0};
}

bool refused_letter_may_retain(const struct machine *m,
                               const struct letter *letter,
                               const struct message *msg)
{
    const struct route_context context = {.login =
                                              refused_letter_retainer(letter)};
    return !is_checked_retained(m, letter) || msg->payload_len == 0 ||
           machine_may_retain(m, msg, &context);
}
