#include "broker/mqtt/share.h"

#include "base/error.h"
#include "base/units.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_fields.h"
#include "broker/mqtt/tenant_name.h"
#include "broker/mqtt/topic.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ERROR_SIZE 256u

static const char *const strategies[SHARE_STRATEGIES] = {
    [SHARE_ROUND_ROBIN] = "round_robin",
    [SHARE_RANDOM] = "random",
    [SHARE_LEAST_INFLIGHT] = "least_inflight",
    [SHARE_STICKY] = "sticky",
    [SHARE_HASH_CLIENTID] = "hash_clientid",
    [SHARE_HASH_TOPIC] = "hash_topic",
    [SHARE_LOCAL] = "local",
};
static const char *const overflows[] = {
    [SHARE_REJECT] = "reject",
    [SHARE_DROP_OLDEST] = "drop_oldest",
    [SHARE_DROP_NEWEST] = "drop_newest",
};
static const char *const reject_actions[] = {
    [SHARE_ON_REJECT_DEAD_LETTER] = "dead_letter",
    [SHARE_ON_REJECT_RETRY] = "retry",
};
static const char *const max_age_actions[] = {
    [SHARE_ON_MAX_AGE_DROP] = "drop",
    [SHARE_ON_MAX_AGE_DEAD_LETTER] = "dead_letter",
};
static const char *const booleans[] = {"false", "true"};

const char *share_strategy_name(unsigned strategy)
{
    return strategy < SHARE_STRATEGIES ? strategies[strategy] : NULL;
}

struct share_policy share_policy_default(void)
{
    return (struct share_policy){
        .strategy = SHARE_ROUND_ROBIN,
        .keep_dead_letters = true,
        .level = 1,
        .rate_period_s = 1,
        .dead_letter_max_age_s = SHARE_DEAD_LETTER_AGE_S,
        .dead_letter_max_bytes = SHARE_DEAD_LETTER_BYTES,
    };
}

/* ---- values: false when it is none */

static bool take_name(struct bytes text, const char *const *names, size_t n,
                      uint8_t *out)
{
    for (size_t i = 0; i < n; i++) {
        if (bytes_equal_str(text, names[i])) {
            *out = (uint8_t)i;
            return true;
        }
    }
    return false;
}

static bool take_bool(struct bytes text, bool *out)
{
    uint8_t value = 0;
    bool taken = take_name(text, booleans, 2, &value);
    *out = value != 0;
    return taken;
}

static bool take_number(struct bytes text, uint64_t max, uint64_t *out)
{
    uint64_t n = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = text.p[i] - (unsigned)'0';
        if (digit > 9 || n > (max - digit) / 10) {
            return false;
        }
        n = n * 10 + digit;
    }
    *out = n;
    return text.len > 0;
}

static bool take_u32(struct bytes text, uint32_t min, uint32_t max,
                     uint32_t *out)
{
    uint64_t n = 0;
    bool taken = take_number(text, UINT32_MAX, &n);
    *out = (uint32_t)n;
    return taken && n >= min && n <= max;
}

static bool take_topic(struct bytes text, struct bytes *out)
{
    struct topic_publish to;
    *out = text;
    return text.len == 0 ||
           (topic_name_check(text) == 0 &&
            topic_publish_parse(&to, text) == 0 && to.kind == TOPIC_PLAIN);
}

/* ---- words */

enum word_type {
    WORD_NAME,
    WORD_BOOL,
    WORD_U32,
    WORD_U64,
    WORD_TEXT,
    WORD_TENANT,
    WORD_TOPIC
};

#define WORD(member, type_, level_)                                            \
    .name = #member, .type = (type_), .level = (level_),                       \
    .offset = offsetof(struct share_policy, member)
#define NAMES(array)                                                           \
    .names = (array), .name_count = sizeof(array) / sizeof *(array)
#define RANGE(min_, max_) .min = (min_), .max = (max_)

/* In the order in which the HTTP API shows them. */
static const struct word {
    const char *name;
    enum word_type type;
    uint8_t level;
    uint8_t keyword; /* enum share_keyword, or 0 */
    size_t offset;
    const char *const *names; /* WORD_NAME */
    size_t name_count;
    uint32_t min, max; /* WORD_U32; a `max` of 0 means UINT32_MAX */
} known_words[] = {
    {WORD(declared, WORD_BOOL, 1)},
    {WORD(strategy, WORD_NAME, 1), NAMES(strategies)},
    {WORD(key, WORD_TEXT, 1)},
    {WORD(ordered, WORD_BOOL, 1)},
    {WORD(max_messages, WORD_U64, 1)},
    {WORD(max_bytes, WORD_U64, 1)},
    {WORD(overflow, WORD_NAME, 1), NAMES(overflows)},
    {WORD(max_age_s, WORD_U32, 1)},
    {WORD(max_deliveries, WORD_U32, 1), .keyword = SHARE_MAX_DELIVERIES},
    {WORD(dead_letter, WORD_TOPIC, 1)},
    {WORD(tenant, WORD_TENANT, TENANT_LEVEL)},
    {WORD(ack_timeout_s, WORD_U32, 1), .keyword = SHARE_ACK_TIMEOUT},
    {WORD(grace_s, WORD_U32, 1)},
    {WORD(retry_min_s, WORD_U32, 2), .keyword = SHARE_RETRY_MIN},
    {WORD(retry_max_s, WORD_U32, 2)},
    {WORD(linger_s, WORD_U32, 2), .keyword = SHARE_LINGER},
    {WORD(on_reject, WORD_NAME, 2), NAMES(reject_actions)},
    {WORD(redeliver_qos2, WORD_BOOL, 2)},
    {WORD(keep_dead_letters, WORD_BOOL, 2)},
    {WORD(dead_letter_max_age_s, WORD_U32, 2), .keyword = SHARE_LETTER_AGE},
    {WORD(dead_letter_max_bytes, WORD_U64, 2), .keyword = SHARE_LETTER_BYTES},
    {WORD(on_max_age, WORD_NAME, 3), NAMES(max_age_actions)},
    {WORD(paused, WORD_BOOL, 3)},
    {WORD(prefetch, WORD_U32, 3), RANGE(0, SHARE_PREFETCH_MAX)},
    {WORD(priority, WORD_U32, 3), RANGE(0, SHARE_PRIORITY_MAX)},
    {WORD(rate_messages, WORD_U32, 3), RANGE(0, SHARE_RATE_MESSAGES_MAX)},
    {WORD(rate_period_s, WORD_U32, 3), RANGE(1, SHARE_RATE_PERIOD_MAX_S)},
    {WORD(max_inflight, WORD_U32, 3)},
    {WORD(max_inflight_per_key, WORD_U32, 4)},
    {WORD(fair, WORD_BOOL, 4)},
    {WORD(history, WORD_BOOL, 3)},
    {WORD(job_properties, WORD_BOOL, 3)},
    {WORD(durable, WORD_BOOL, DURABLE_POLICY_LEVEL), .keyword = SHARE_DURABLE},
    {WORD(allow_qos0, WORD_BOOL, QOS0_MEMBERS_LEVEL)},
    {WORD(latest_only, WORD_BOOL, LATEST_ONLY_LEVEL)},
};
#define KNOWN_WORDS (sizeof known_words / sizeof *known_words)

static const struct word *find_word(struct bytes name)
{
    for (size_t i = 0; i < KNOWN_WORDS; i++) {
        if (bytes_equal_str(name, known_words[i].name)) {
            return &known_words[i];
        }
    }
    return NULL;
}

static enum share_field_type field_type(const struct word *w)
{
    if (w->type == WORD_U32 || w->type == WORD_U64) {
        return SHARE_FIELD_NUMBER;
    }
    return w->type == WORD_BOOL ? SHARE_FIELD_BOOL : SHARE_FIELD_STRING;
}

bool share_field_at(const struct share_policy *p, size_t index,
                    struct share_field *out)
{
    if (index >= KNOWN_WORDS) {
        return false;
    }
    const struct word *w = &known_words[index];
    const void *member = (const char *)p + w->offset;
    *out = (struct share_field){.keyword = w->name, .type = field_type(w)};
    if (w->type == WORD_NAME) {
        out->string = bytes_str(w->names[*(const uint8_t *)member]);
    } else if (w->type == WORD_BOOL) {
        out->number = *(const bool *)member;
    } else if (w->type == WORD_U32) {
        out->number = *(const uint32_t *)member;
    } else if (w->type == WORD_U64) {
        out->number = *(const uint64_t *)member;
    } else {
        out->string = *(const struct bytes *)member;
    }
    return true;
}

bool share_field_is_string(struct bytes keyword)
{
    const struct word *w = find_word(keyword);
    return w != NULL && field_type(w) == SHARE_FIELD_STRING;
}

static uint32_t word_max(const struct word *w)
{
    return w->max != 0 ? w->max : UINT32_MAX;
}

static bool take_value(struct share_policy *p, const struct word *w,
                       struct bytes value)
{
    void *member = (char *)p + w->offset;
    p->level = w->level > p->level ? w->level : p->level;
    p->named |= w->keyword;
    if (w->type == WORD_NAME) {
        return take_name(value, w->names, w->name_count, member);
    }
    if (w->type == WORD_BOOL) {
        return take_bool(value, member);
    }
    if (w->type == WORD_U32) {
        return take_u32(value, w->min, word_max(w), member);
    }
    if (w->type == WORD_U64) {
        return take_number(value, UINT64_MAX, member);
    }
    *(struct bytes *)member = value;
    return w->type == WORD_TENANT
               ? tenant_name_valid(value)
               : w->type == WORD_TEXT || take_topic(value, member);
}

/* The bytes up to `end`, which is taken as well. */
static struct bytes take_until(struct bytes *rest, char end)
{
    const uint8_t *at = rest->len == 0 ? NULL : memchr(rest->p, end, rest->len);
    size_t len = at == NULL ? rest->len : (size_t)(at - rest->p);
    struct bytes out = bytes_of(rest->p, len);
    size_t gone = at == NULL ? len : len + 1;
    *rest = bytes_of(rest->len == 0 ? NULL : rest->p + gone, rest->len - gone);
    return out;
}

static int refuse(char *error, struct bytes word, const char *why)
{
    (void)snprintf(error, ERROR_SIZE, "invalid group policy '%.*s': %.150s",
                   word.len < 80 ? (int)word.len : 80, (const char *)word.p,
                   why);
    return ERR_INVALID;
}

static int refuse_value(char *error, struct bytes word, const struct word *w)
{
    static const char *const hints[] = {
        [WORD_NAME] = "use ",
        [WORD_BOOL] = "use true or false",
        [WORD_U32] = "use a whole number",
        [WORD_U64] = "use a whole number",
        [WORD_TEXT] = "",
        [WORD_TENANT] = TENANT_NAME_HINT,
        [WORD_TOPIC] = "use an ordinary topic name without wildcards",
    };
    struct buf hint = {0};
    buf_add_str(&hint, hints[w->type]);
    if (w->type == WORD_U32) {
        buf_printf(&hint, " from %u to %u", w->min, word_max(w));
    }
    for (size_t i = 0; i < w->name_count; i++) {
        const char *before = i == 0                  ? ""
                             : i + 1 < w->name_count ? ", "
                                                     : " or ";
        buf_printf(&hint, "%s%s", before, w->names[i]);
    }
    buf_add_u8(&hint, 0);
    int rc = refuse(error, word, (const char *)hint.data);
    buf_close(&hint);
    return rc;
}

static bool hashes(const struct share_policy *p)
{
    return p->strategy == SHARE_HASH_TOPIC ||
           p->strategy == SHARE_HASH_CLIENTID;
}

int share_policy_apply(struct share_policy *p, struct bytes text, char *error)
{
    struct share_policy changed = *p;
    while (text.len > 0) {
        struct bytes word = take_until(&text, ' ');
        struct bytes value = word;
        const struct word *w = find_word(take_until(&value, '='));
        if (w == NULL) {
            return refuse(
                error, word,
                "unknown keyword; see shared_group in avocet.conf(5)");
        }
        if (!take_value(&changed, w, value)) {
            return refuse_value(error, word, w);
        }
    }
    if (changed.ordered && !hashes(&changed)) {
        if (p->ordered && hashes(p)) {
            return refuse(error, bytes_str("ordered=true"),
                          "it belongs to the hash strategy that is replaced");
        }
        changed.level =
            changed.level > GROUP_KEYS_LEVEL ? changed.level : GROUP_KEYS_LEVEL;
    }
    *p = changed;
    return 0;
}

/* ---- names */

int share_setting_name(struct buf *out, struct bytes subscription)
{
    static const char share[] = "$share";
    const size_t prefix = sizeof share - 1;
    struct topic_filter f;
    struct bytes rest = subscription;
    struct bytes first = take_until(&rest, '/');
    if (bytes_equal_str(first, share)) {
        struct bytes name = take_until(&rest, '/');
        bool general =
            first.len + name.len + (name.len > 0) == subscription.len;
        bool plain = name.len == 0 || memchr(name.p, '+', name.len) == NULL;
        plain =
            plain && (name.len == 0 || memchr(name.p, '#', name.len) == NULL);
        if (general && plain) {
            buf_add(out, SHARE_SETTING, sizeof SHARE_SETTING - 1);
            buf_add(out, subscription.p + prefix, subscription.len - prefix);
            return 0;
        }
    }
    if (topic_filter_parse(&f, subscription) != 0 || f.group.len == 0) {
        return ERR_INVALID;
    }
    buf_add(out, SHARE_SETTING "/", sizeof SHARE_SETTING);
    buf_add(out, f.group.p, f.group.len);
    buf_add(out, "/", 1);
    buf_add(out, f.filter.p, f.filter.len);
    return 0;
}

/* ---- values */

#define WORDS_MAX 40u
_Static_assert(WORDS_MAX > KNOWN_WORDS, "every keyword fits");

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

static struct bytes next_word(struct bytes *rest)
{
    if (rest->len == 0) {
        return *rest;
    }
    size_t from = 0;
    while (from < rest->len && is_blank(rest->p[from])) {
        from++;
    }
    size_t to = from;
    while (to < rest->len && !is_blank(rest->p[to])) {
        to++;
    }
    struct bytes word = bytes_of(rest->p + from, to - from);
    *rest = bytes_of(rest->p + to, rest->len - to);
    return word;
}

static struct bytes name_of(struct bytes word)
{
    return take_until(&word, '=');
}

static int word_compare(const void *a, const void *b)
{
    const struct bytes x = name_of(*(const struct bytes *)a);
    const struct bytes y = name_of(*(const struct bytes *)b);
    size_t len = x.len < y.len ? x.len : y.len;
    int order = memcmp(x.p, y.p, len);
    return order != 0 ? order : (x.len > y.len) - (x.len < y.len);
}

static bool names_filter(struct bytes subscription)
{
    struct topic_filter f;
    return topic_filter_parse(&f, subscription) == 0 && f.group.len > 0;
}

/* A declaration would undo this word. It has no effect on a $queue. */
static bool asks_for_memory(struct bytes subscription, struct bytes word)
{
    bool on = true;
    return bytes_equal_str(take_until(&subscription, '/'), "$share") &&
           bytes_equal_str(take_until(&word, '='), "durable") &&
           units_parse_switch(word, &on) && !on;
}

/* A stored policy has only plain numbers, true and false, because every
 * version must be able to apply it. */
static int add_word(struct buf *out, struct bytes word, char *error)
{
    struct bytes value = word;
    const struct word *w = find_word(take_until(&value, '='));
    enum value_unit unit = w != NULL ? units_of_name(name_of(word)) : UNIT_NONE;
    char cause[UNITS_ERROR_SIZE];
    uint64_t n = 0;
    bool on = false;
    if (unit != UNIT_NONE && !take_number(value, UINT64_MAX, &n)) {
        if (units_parse_quantity(value, unit, &n, cause) != 0) {
            return refuse(error, word, cause);
        }
        buf_printf(out, "%s=%llu", w->name, (unsigned long long)n);
    } else if (w != NULL && w->type == WORD_BOOL &&
               units_parse_switch(value, &on)) {
        buf_printf(out, "%s=%s", w->name, booleans[on]);
    } else {
        buf_add(out, word.p, word.len);
    }
    return 0;
}

static int add_words(struct buf *out, struct bytes *words, size_t n,
                     char *error)
{
    qsort(words, n, sizeof *words, word_compare);
    for (size_t i = 0; i < n; i++) {
        if (i > 0 && bytes_equal(name_of(words[i]), name_of(words[i - 1]))) {
            return refuse(error, words[i], "the keyword appears twice");
        }
        buf_add(out, " ", i > 0);
        if (add_word(out, words[i], error) != 0) {
            return ERR_INVALID;
        }
    }
    return 0;
}

int share_setting_value(struct buf *out, struct bytes subscription,
                        struct bytes words, char *error)
{
    struct bytes v[WORDS_MAX + 1];
    size_t n = 0;
    bool declares = names_filter(subscription);
    struct bytes word = next_word(&words);
    for (; word.len > 0; word = next_word(&words)) {
        if (n == WORDS_MAX) {
            return refuse(error, word, "too many keywords");
        }
        declares = declares && !bytes_equal_str(name_of(word), "declared") &&
                   !asks_for_memory(subscription, word);
        v[n++] = word;
    }
    if (declares) {
        v[n++] = bytes_str("declared=true");
    }
    struct share_policy p = share_policy_default();
    struct buf text = {0};
    int rc = add_words(&text, v, n, error);
    if (rc == 0) {
        rc = share_policy_apply(&p, buf_bytes(&text), error);
    }
    if (rc == 0 && p.retry_max_s != 0 && p.retry_max_s < p.retry_min_s) {
        rc = refuse(error, bytes_str("retry_max_s"),
                    "it must not be less than retry_min_s");
    }
    if (rc == 0) {
        buf_add(out, text.data, text.len);
    }
    buf_close(&text);
    return rc;
}
