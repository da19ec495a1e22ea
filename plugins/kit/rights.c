#include "plugins/kit/rights.h"

#include "plugins/api/delivery_rules.h"
#include "plugins/api/group_rules.h"
#include "plugins/kit/filter.h"
#include "plugins/kit/selector.h"

#include <assert.h>
#include <string.h>

#define PACKED 1u

/* A rule is packed as flags, conditions and filter. A rule with a selector is
 * preceded by an entry of the same shape: SELECTOR_ENTRY, the rule's
 * RIGHT_ALLOW bit, and the selector. The rule itself is then packed without
 * RIGHT_ALLOW. Version 0.1.0 does not know selectors. It skips the extra entry,
 * which has no action, and reads an unconditional deny, never a grant. */
#define SELECTOR_ENTRY 0x20u

/* ---- placeholders */
/* FILLED_NOBODY: the client has no such name. */
enum filled { FILLED, FILLED_NOBODY, FILLED_NOT, FILLED_WRONG };

static bool begins_with(struct bytes text, const char *word)
{
    size_t size = strlen(word);
    return text.len >= size && memcmp(text.p, word, size) == 0;
}

/* The placeholder that `rest` begins with: its size, 0 when there is none.
 * `level`: a level begins here. */
static size_t placeholder_at(struct bytes rest, bool level, bool *username)
{
    static const char *const words[] = {"${clientid}", "${username}", "%c",
                                        "%u"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        size_t size = strlen(words[i]);
        bool alone = level && (rest.len == size ||
                               (rest.len > size && rest.p[size] == '/'));
        if (begins_with(rest, words[i]) && (words[i][0] == '$' || alone)) {
            *username = i % 2 == 1;
            return size;
        }
    }
    return 0;
}

static enum filled fill(struct buf *out, struct bytes filter,
                        const struct rights_names *names, bool *named)
{
    size_t at = 0;
    while (at < filter.len) {
        struct bytes rest = bytes_of(filter.p + at, filter.len - at);
        bool username = false;
        size_t size =
            placeholder_at(rest, at == 0 || filter.p[at - 1] == '/', &username);
        struct bytes text = bytes_of(rest.p, size > 0 ? size : 1);
        *named = *named || size > 0;
        if (size == 0 && begins_with(rest, "${")) {
            return FILLED_WRONG;
        }
        at += text.len;
        if (size > 0 && names != NULL) {
            text = username ? names->username : names->client_id;
            if (!filter_takes_name(text, out->len == 0)) {
                return text.len == 0 ? FILLED_NOBODY : FILLED_NOT;
            }
        }
        buf_add(out, text.p, text.len);
    }
    return FILLED;
}

bool rights_placeholders_valid(struct bytes filter)
{
    struct buf copy = {0};
    bool named = false;
    enum filled how = fill(&copy, filter, NULL, &named);
    buf_close(&copy);
    return how != FILLED_WRONG;
}

/* ---- selectors */
static bool selects(const struct right *r, const struct rights_names *names,
                    bool due)
{
    bool allows = (r->flags & RIGHT_ALLOW) != 0;
    if (r->selector.len == 0) {
        return true;
    }
    if (names == NULL) {
        return !allows;
    }
    const struct selector_client client = {.client_id = names->client_id,
                                           .username = names->username,
                                           .address = names->address,
                                           .address_expired =
                                               due && names->address.len == 0};
    return selector_applies(r->selector, &client, allows);
}

/* ---- rules with a group's prefix */
bool rights_has_group_prefix(const struct right *rule)
{
    return begins_with(rule->filter, "$share/") ||
           begins_with(rule->filter, "$queue/");
}

bool rights_names_group(struct bytes filter, struct bytes subscription)
{
    const size_t prefix = strlen("$queue/");
    return rights_has_group_prefix(&(struct right){.filter = filter}) &&
           (bytes_equal(filter, subscription) ||
            (filter.len > prefix && filter.p[prefix] != '+' &&
             filter.p[prefix] != '#' && filter_covers(filter, subscription)));
}

bool rights_is_group_deny(const struct right *rule)
{
    return (rule->flags & (RIGHT_ALLOW | RIGHT_SUBSCRIBE)) == RIGHT_SUBSCRIBE &&
           rights_has_group_prefix(rule);
}

bool rights_has_inactive_deny(struct bytes packed)
{
    struct reader in;
    struct right r;
    bool valid = rights_open(&in, packed);
    while (valid && rights_next(&in, &r)) {
        if (rights_is_group_deny(&r) && (r.flags & RIGHT_BARS) == 0) {
            return true;
        }
    }
    return false;
}

void rights_deactivate_group_denies(struct buf *packed)
{
    struct reader in;
    bool valid = rights_open(&in, buf_bytes(packed));
    while (valid && !in.failed && reader_left(&in) > 0) {
        packed->data[packed->len - reader_left(&in)] &= (uint8_t)~RIGHT_BARS;
        (void)reader_u16(&in); /* flags and conditions */
        (void)reader_blob(&in);
    }
}

/* ---- packing */
static void add_entry(struct buf *out, unsigned flags, unsigned conditions,
                      struct bytes text)
{
    buf_add_u8(out, (uint8_t)flags);
    buf_add_u8(out, (uint8_t)conditions);
    buf_add_blob(out, text);
}

void rights_begin(struct buf *out)
{
    buf_add_u8(out, PACKED);
}

bool rights_add(struct buf *out, const struct right *rule,
                const struct rights_names *names)
{
    if (names != NULL && !selects(rule, names, false)) {
        return true;
    }
    struct buf filter = {0};
    bool named = false;
    enum filled how = fill(&filter, rule->filter, names, &named);
    if (how == FILLED) {
        bool later = named && names == NULL;
        unsigned flags = rule->flags | (later ? RIGHT_NAMED : 0U) |
                         (rights_is_group_deny(rule) ? RIGHT_BARS : 0U);
        if (names == NULL && rule->selector.len > 0) {
            add_entry(out, SELECTOR_ENTRY, flags & RIGHT_ALLOW, rule->selector);
            flags &= ~(unsigned)RIGHT_ALLOW;
        }
        add_entry(out, flags, rule->conditions, buf_bytes(&filter));
    }
    buf_close(&filter);
    return how == FILLED ||
           (how != FILLED_WRONG && (rule->flags & RIGHT_ALLOW) != 0);
}

bool rights_open(struct reader *in, struct bytes packed)
{
    *in = reader_of(packed);
    return packed.len > 0 && reader_u8(in) == PACKED;
}

bool rights_next(struct reader *in, struct right *out)
{
    if (reader_left(in) == 0) {
        return false;
    }
    out->flags = reader_u8(in);
    out->selector = (struct bytes){0};
    if (out->flags == SELECTOR_ENTRY) {
        uint8_t allow = reader_u8(in) & RIGHT_ALLOW;
        out->selector = reader_blob(in);
        out->flags = reader_u8(in) | allow;
    }
    out->conditions = reader_u8(in);
    out->filter = reader_blob(in);
    return !in->failed;
}

size_t rights_count(struct bytes packed)
{
    struct reader in;
    struct right r;
    size_t count = 0;
    bool valid = rights_open(&in, packed);
    while (valid && rights_next(&in, &r)) {
        count++;
    }
    return count;
}

/* ---- judging */
/* A delivery is what a subscription brings: the conditions were its. So a rule
 * that denies only some subscriptions denies no message. */
static bool fits_delivery(const struct right *r, struct bytes filter,
                          struct bytes topic)
{
    bool partly = (r->flags & RIGHT_EXACT) != 0 ||
                  (r->conditions & RIGHT_QOS_ANY) != RIGHT_QOS_ANY;
    return ((r->flags & RIGHT_ALLOW) != 0 || !partly) &&
           filter_covers(filter, topic);
}

static bool seeks_name(const struct avocet_act *act)
{
    return act->action == GROUP_RULES_ACTION &&
           (act->flags & GROUP_RULES_ACT_NAMED) != 0;
}

static bool fits_topic(const struct right *r, struct bytes filter,
                       const struct avocet_act *act)
{
    struct bytes topic = bytes_of(act->topic.data, act->topic.size);
    if (act->action == AVOCET_DELIVER) {
        return fits_delivery(r, filter, topic);
    }
    if (act->action == GROUP_RULES_ACTION && begins_with(topic, "$queue/") &&
        begins_with(filter, "$share/$queue/")) { /* the same group */
        filter.p += strlen("$share/");
        filter.len -= strlen("$share/");
    }
    if (seeks_name(act) && !rights_names_group(filter, topic)) {
        return false;
    }
    return (r->flags & RIGHT_EXACT) != 0 ? bytes_equal(filter, topic)
                                         : filter_covers(filter, topic);
}

static bool fits_act(const struct right *r, const struct avocet_act *act)
{
    unsigned counted = RIGHT_ALLOW | (seeks_name(act) ? 0 : RIGHT_BARS);
    if (act->action == GROUP_RULES_ACTION &&
        (!rights_has_group_prefix(r) || (r->flags & counted) == 0)) {
        return false;
    }
    bool publish = act->action == AVOCET_PUBLISH;
    uint8_t action = publish ? RIGHT_PUBLISH : RIGHT_SUBSCRIBE;
    uint8_t retain = act->retain != 0 ? RIGHT_RETAIN : RIGHT_RETAIN_NOT;
    if ((r->flags & action) == 0 || act->action == AVOCET_DELIVER) {
        return (r->flags & action) != 0;
    }
    return act->qos <= 2 && (r->conditions & RIGHT_QOS(act->qos)) != 0 &&
           (!publish || (r->conditions & retain) != 0);
}

static bool fits_named(const struct right *r, const struct avocet_act *act,
                       const struct rights_names *names)
{
    struct buf filter = {0};
    bool named = false;
    enum filled how = fill(&filter, r->filter, names, &named);
    bool fits = how == FILLED
                    ? fits_topic(r, buf_bytes(&filter), act)
                    : how == FILLED_NOT && (r->flags & RIGHT_ALLOW) == 0;
    buf_close(&filter);
    return fits;
}

static bool fits(const struct right *r, const struct avocet_act *act,
                 const struct rights_names *names)
{
    if (!fits_act(r, act)) {
        return false;
    }
    return (r->flags & RIGHT_NAMED) != 0 && names != NULL
               ? fits_named(r, act, names)
               : fits_topic(r, r->filter, act);
}

int rights_judge(struct bytes packed, const struct avocet_act *act,
                 const struct rights_names *names)
{
    struct reader in;
    struct right r;
    if (!rights_open(&in, packed)) {
        return AVOCET_IGNORE;
    }
    while (rights_next(&in, &r)) {
        if (fits(&r, act, names) && selects(&r, names, act->due != 0)) {
            return (r.flags & RIGHT_ALLOW) != 0 ? AVOCET_ALLOW : AVOCET_DENY;
        }
    }
    return in.failed ? AVOCET_ERROR : AVOCET_IGNORE;
}

void rights_find_bypassed(struct buf *out, struct bytes packed,
                          const struct avocet_act *act,
                          const struct rights_names *names)
{
    struct bytes wanted = bytes_of(act->topic.data, act->topic.size);
    struct reader in;
    struct right r;
    bool valid = act->action == AVOCET_SUBSCRIBE && rights_open(&in, packed);
    while (valid && rights_next(&in, &r)) {
        if (fits(&r, act, names) && selects(&r, names, false)) {
            return;
        }
        bool named = false;
        if ((r.flags & (RIGHT_ALLOW | RIGHT_EXACT)) == 0 && fits_act(&r, act) &&
            fill(out, r.filter, names, &named) == FILLED &&
            filter_overlaps(buf_bytes(out), wanted) &&
            selects(&r, names, false)) {
            return;
        }
        buf_clear(out);
    }
}

struct bytes rights_cut_after_denials(struct bytes packed)
{
    struct reader in;
    struct right r;
    size_t size = 0;
    bool valid = rights_open(&in, packed);
    while (valid && rights_next(&in, &r)) {
        if ((r.flags & (RIGHT_ALLOW | RIGHT_SUBSCRIBE)) == RIGHT_SUBSCRIBE) {
            size = packed.len - reader_left(&in);
        }
    }
    return bytes_of(packed.p, size);
}

uint16_t delivery_rules_deny(struct bytes rules,
                             const struct avocet_client *client,
                             const struct avocet_act *act)
{
    const struct rights_names names = {
        .client_id = bytes_of(client->client_id.data, client->client_id.size),
        .username = bytes_of(client->username.data, client->username.size),
        .address = bytes_of(client->address.data, client->address.size)};
    struct reader in = reader_of(rules);
    while (reader_left(&in) > 0) {
        uint16_t rank = reader_u16(&in);
        struct bytes own = reader_blob(&in);
        assert(rank > 0 && !in.failed);
        if (rights_judge(own, act, &names) == AVOCET_DENY) {
            return rank;
        }
    }
    return 0;
}
