#include "plugins/kit/rights_json.h"

#include "base/log.h"
#include "base/net/cidr.h"
#include "plugins/kit/pattern.h"
#include "plugins/kit/selector.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define EXACT        "eq "
#define BOTH_ACTIONS (RIGHT_PUBLISH | RIGHT_SUBSCRIBE)
#define BOTH_RETAIN  (RIGHT_RETAIN | RIGHT_RETAIN_NOT)
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* For messages: an excerpt of user input that is valid UTF-8. */
#define EXCERPT(text) log_escape((char[64]){0}, 64, (text), strlen(text))

static const struct condition_field {
    const char *name;
    enum selector_type type;
} condition_fields[] = {
    {"username", SELECTOR_USERNAME},
    {"clientid", SELECTOR_CLIENT_ID},
    {"username_re", SELECTOR_USERNAME_PATTERN},
    {"clientid_re", SELECTOR_CLIENT_ID_PATTERN},
    {"ipaddr", SELECTOR_NETWORK},
};

/* ---- parsing */
struct parser {
    struct buf *out;
    const struct rights_names *names;
    size_t rule; /* counted from 1; 0 outside a list of rules */
    char *error;
};

__attribute__((format(printf, 2, 3))) static bool fail(struct parser *p,
                                                       const char *format, ...)
{
    int at = p->rule == 0
                 ? 0
                 : snprintf(p->error, RIGHTS_ERROR_SIZE, "rule %zu: ", p->rule);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(p->error + at, RIGHTS_ERROR_SIZE - (size_t)at, format,
                    args);
    va_end(args);
    return false;
}

static const json_t *field(const json_t *rule, const char *name)
{
    const json_t *value = json_object_get(rule, name);
    return json_is_null(value) ? NULL : value;
}

static struct bytes string_of(const json_t *value)
{
    return bytes_of(json_string_value(value), json_string_length(value));
}

/* A single value counts as a list of one. */
static size_t item_count(const json_t *value)
{
    return json_is_array(value) ? json_array_size(value) : 1;
}

static const json_t *item_at(const json_t *value, size_t i)
{
    return json_is_array(value) ? json_array_get(value, i) : value;
}

static bool add_topic(struct parser *p, struct right rule, const json_t *topic)
{
    rule.filter = string_of(topic);
    if (rule.filter.len == 0) {
        return fail(p, "topic must be a non-empty string");
    }
    const char *text = json_string_value(topic);
    if (strncmp(text, EXACT, strlen(EXACT)) == 0) {
        rule.filter.p += strlen(EXACT);
        rule.filter.len -= strlen(EXACT);
        rule.flags |= RIGHT_EXACT;
    }
    if (!rights_placeholders_valid(rule.filter)) {
        return fail(p,
                    "topic \"%s\" has an unsupported placeholder; use "
                    "${clientid} or ${username}",
                    EXCERPT(text));
    }
    return rights_add(p->out, &rule, p->names) ||
           fail(p,
                "cannot apply the deny rule for \"%s\": the client ID or user "
                "name is empty or not a valid topic level",
                EXCERPT(text));
}

static bool add_topics(struct parser *p, struct right rule, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (!add_topic(p, rule, json_array_get(list, i))) {
            return false;
        }
    }
    return true;
}

/* The *_of functions return 0 for an invalid value. */
static uint8_t action_of(struct bytes word)
{
    if (bytes_equal_str(word, "publish") || bytes_equal_str(word, "pub")) {
        return RIGHT_PUBLISH;
    }
    if (bytes_equal_str(word, "subscribe") || bytes_equal_str(word, "sub")) {
        return RIGHT_SUBSCRIBE;
    }
    return bytes_equal_str(word, "all") ? BOTH_ACTIONS : 0;
}

/* 1, "1" or "0,1" */
static uint8_t qos_item_of(const json_t *item)
{
    if (json_is_integer(item)) {
        json_int_t n = json_integer_value(item);
        return n >= 0 && n <= 2 ? (uint8_t)RIGHT_QOS(n) : 0;
    }
    struct bytes text = string_of(item);
    uint8_t bits = 0;
    bool after_digit = false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.p[i];
        if (c >= '0' && c <= '2' && !after_digit) {
            bits |= (uint8_t)RIGHT_QOS(c - '0');
            after_digit = true;
        } else if (c == ',' && after_digit) {
            after_digit = false;
        } else if (c != ' ') {
            return 0;
        }
    }
    return after_digit ? bits : 0;
}

static uint8_t qos_of(const json_t *qos)
{
    uint8_t bits = 0;
    if (qos == NULL) {
        return RIGHT_QOS_ANY;
    }
    for (size_t i = 0; i < item_count(qos); i++) {
        uint8_t item = qos_item_of(item_at(qos, i));
        if (item == 0) {
            return 0;
        }
        bits |= item;
    }
    return bits;
}

static uint8_t retain_of(const json_t *retain)
{
    struct bytes word = string_of(retain);
    json_int_t n = json_is_integer(retain) ? json_integer_value(retain) : -1;
    if (json_is_true(retain) || n == 1 || bytes_equal_str(word, "true") ||
        bytes_equal_str(word, "1")) {
        return RIGHT_RETAIN;
    }
    if (json_is_false(retain) || n == 0 || bytes_equal_str(word, "false") ||
        bytes_equal_str(word, "0")) {
        return RIGHT_RETAIN_NOT;
    }
    return retain == NULL || bytes_equal_str(word, "all") ? BOTH_RETAIN : 0;
}

static bool is_known_field(const char *name)
{
    static const char *const known[] = {"permission", "action", "topic",
                                        "topics",     "qos",    "retain"};
    for (size_t i = 0; i < COUNT(known); i++) {
        if (strcmp(name, known[i]) == 0) {
            return true;
        }
    }
    for (size_t i = 0; i < COUNT(condition_fields); i++) {
        if (strcmp(name, condition_fields[i].name) == 0) {
            return true;
        }
    }
    return false;
}

/* Rules may carry annotations such as id, comment or created_at. A field whose
 * name suggests that it narrows the rule must not be ignored like those. */
static bool looks_like_condition(const char *name)
{
    static const char condition[] =
        "(?i)user|client|addr|peer|host|cidr|network|subnet|listener|zone|"
        "cert|attr|proto|tenant|namespace|mountpoint|role|group|cond|match|"
        "regex|pattern|filter|topic|qos|retain|expir|until|enable|disable|"
        "^ip|(?:^|[_-])(?:ips?|port|re|who|when|if|unless|and|or|not|except|"
        "active)(?:$|[_-])";
    return pattern_match(bytes_str(condition), bytes_str(name)) !=
           PATTERN_NO_MATCH;
}

static bool check_fields(struct parser *p, const json_t *rule)
{
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)rule, name, value)
    {
        if (!json_is_null(value) && !is_known_field(name) &&
            looks_like_condition(name)) {
            return fail(p,
                        "unsupported condition \"%s\"; the conditions are qos, "
                        "retain, username, clientid, username_re, clientid_re "
                        "and ipaddr",
                        EXCERPT(name));
        }
    }
    return true;
}

static bool add_networks(struct parser *p, struct buf *selector,
                         const json_t *value)
{
    size_t count = item_count(value);
    if (count == 0 || count > RIGHTS_NETWORKS_MAX) {
        return fail(p, "ipaddr must list 1 to %u addresses or networks",
                    RIGHTS_NETWORKS_MAX);
    }
    for (size_t i = 0; i < count; i++) {
        const json_t *item = item_at(value, i);
        struct cidr network;
        if (!json_is_string(item)) {
            return fail(p, "ipaddr must be a string or a list of strings");
        }
        if (!cidr_parse(&network, string_of(item))) {
            return fail(p,
                        "ipaddr \"%s\" is not an IP address or a network such "
                        "as 192.0.2.0/24",
                        EXCERPT(json_string_value(item)));
        }
        selector_add(selector, SELECTOR_NETWORK, string_of(item));
    }
    return true;
}

static bool add_condition(struct parser *p, struct buf *selector,
                          const struct condition_field *f, const json_t *value)
{
    char reason[192];
    struct bytes text = string_of(value);
    if (f->type == SELECTOR_NETWORK) {
        return add_networks(p, selector, value);
    }
    if (!json_is_string(value)) {
        return fail(p, "%s must be a string", f->name);
    }
    if (f->type == SELECTOR_USERNAME || f->type == SELECTOR_CLIENT_ID) {
        if (text.len > RIGHTS_NAME_MAX) {
            return fail(p, "%s is longer than %u bytes", f->name,
                        RIGHTS_NAME_MAX);
        }
    } else if (!pattern_validate(text, reason, sizeof reason)) {
        return fail(p, "%s: %s", f->name, reason);
    }
    selector_add(selector, f->type, text);
    return true;
}

static bool parse_selector(struct parser *p, struct buf *selector,
                           const json_t *rule)
{
    for (size_t i = 0; i < COUNT(condition_fields); i++) {
        const json_t *value = field(rule, condition_fields[i].name);
        if (value != NULL &&
            !add_condition(p, selector, &condition_fields[i], value)) {
            return false;
        }
    }
    return true;
}

/* Everything but the selector and the topics. */
static bool parse_head(struct parser *p, struct right *out, const json_t *rule)
{
    struct bytes permission = string_of(field(rule, "permission"));
    bool allows = bytes_equal_str(permission, "allow");
    uint8_t action = action_of(string_of(field(rule, "action")));
    uint8_t qos = qos_of(field(rule, "qos"));
    uint8_t retain = retain_of(field(rule, "retain"));
    if (!allows && !bytes_equal_str(permission, "deny")) {
        return fail(p, "permission must be allow or deny");
    }
    if (action == 0) {
        return fail(p, "action must be publish, subscribe or all");
    }
    if (qos == 0) {
        return fail(p, "qos must be 0, 1, 2 or a list of these");
    }
    if (retain == 0) {
        return fail(p, "retain must be true, false or \"all\"");
    }
    out->flags = (uint8_t)(action | (allows ? RIGHT_ALLOW : 0));
    out->conditions = qos | retain;
    return true;
}

static bool parse_topics(struct parser *p, struct right head,
                         const json_t *rule)
{
    const json_t *topic = field(rule, "topic");
    const json_t *topics = field(rule, "topics");
    if (topics == NULL) {
        return add_topic(p, head, topic);
    }
    if (topic != NULL) {
        return fail(p, "use either topic or topics, not both");
    }
    return json_array_size(topics) > 0
               ? add_topics(p, head, topics)
               : fail(p, "topics must be a non-empty list");
}

static bool parse_rule(struct parser *p, const json_t *rule)
{
    if (!json_is_object(rule)) {
        return fail(p, "expected an object with permission, action and topic");
    }
    struct right head = {0};
    struct buf selector = {0};
    bool valid = check_fields(p, rule) && parse_head(p, &head, rule) &&
                 parse_selector(p, &selector, rule);
    head.selector = buf_bytes(&selector);
    valid = valid && parse_topics(p, head, rule);
    buf_close(&selector);
    return valid;
}

/* {"pub": [...], "sub": [...], "all": [...]} */
static bool parse_lists(struct parser *p, const json_t *acl)
{
    const char *key;
    json_t *list;
    json_object_foreach((json_t *)(uintptr_t)acl, key, list)
    {
        uint8_t action = action_of(bytes_str(key));
        if (action == 0) {
            return fail(p, "unsupported field \"%s\"; use pub, sub or all",
                        EXCERPT(key));
        }
        if (!json_is_array(list) && !json_is_null(list)) {
            return fail(p, "%s must be a list of topic filters", key);
        }
        struct right head = {.flags = RIGHT_ALLOW | action,
                             .conditions = RIGHT_ANY};
        if (!add_topics(p, head, list)) {
            return false;
        }
    }
    return true;
}

bool rights_parse(struct buf *out, const json_t *acl,
                  const struct rights_names *names, char *error)
{
    struct parser p = {.out = out, .names = names, .error = error};
    error[0] = '\0';
    rights_begin(out);
    if (json_is_object(acl)) {
        return parse_lists(&p, acl);
    }
    if (!json_is_array(acl)) {
        return fail(&p, "expected a list of rules");
    }
    for (p.rule = 1; p.rule <= json_array_size(acl); p.rule++) {
        if (!parse_rule(&p, json_array_get(acl, p.rule - 1))) {
            return false;
        }
    }
    return true;
}

/* ---- showing */
static json_t *qos_json(uint8_t conditions)
{
    json_t *list = json_array();
    for (unsigned qos = 0; qos <= 2; qos++) {
        if ((conditions & RIGHT_QOS(qos)) != 0) {
            json_array_append_new(list, json_integer(qos));
        }
    }
    return list;
}

static json_t *retain_json(uint8_t conditions)
{
    const uint8_t both = RIGHT_RETAIN | RIGHT_RETAIN_NOT;
    return (conditions & both) == both
               ? json_string("all")
               : json_boolean((conditions & RIGHT_RETAIN) != 0);
}

static json_t *topic_json(const struct right *r)
{
    struct buf text = {0};
    buf_add_str(&text, (r->flags & RIGHT_EXACT) != 0 ? EXACT : "");
    buf_add(&text, r->filter.p, r->filter.len);
    json_t *topic = json_stringn((const char *)text.data, text.len);
    buf_close(&text);
    return topic;
}

/* A repeated condition (ipaddr) becomes a list. */
static void set_condition(json_t *rule, const char *name, struct bytes value)
{
    json_t *text = json_stringn((const char *)value.p, value.len);
    json_t *before = json_object_get(rule, name);
    if (before == NULL) {
        json_object_set_new(rule, name, text);
    } else if (json_is_array(before)) {
        json_array_append_new(before, text);
    } else {
        json_object_set_new(rule, name, json_pack("[Oo]", before, text));
    }
}

static void set_selector(json_t *rule, struct bytes selector)
{
    struct reader in = reader_of(selector);
    struct selector_condition c;
    while (selector_next(&in, &c)) {
        for (size_t i = 0; i < COUNT(condition_fields); i++) {
            if (condition_fields[i].type == c.type) {
                set_condition(rule, condition_fields[i].name,
                              c.value.len > 0 ? c.value : bytes_str(""));
            }
        }
    }
}

static json_t *rule_json(const struct right *r)
{
    const uint8_t both = RIGHT_PUBLISH | RIGHT_SUBSCRIBE;
    const char *action = (r->flags & both) == both         ? "all"
                         : (r->flags & RIGHT_PUBLISH) != 0 ? "publish"
                                                           : "subscribe";
    json_t *o = json_object();
    json_object_set_new(
        o, "permission",
        json_string((r->flags & RIGHT_ALLOW) != 0 ? "allow" : "deny"));
    json_object_set_new(o, "action", json_string(action));
    json_object_set_new(o, "topic", topic_json(r));
    json_object_set_new(o, "qos", qos_json(r->conditions));
    json_object_set_new(o, "retain", retain_json(r->conditions));
    set_selector(o, r->selector);
    return o;
}

json_t *rights_unpack(struct bytes packed)
{
    struct reader in;
    struct right r;
    json_t *list = json_array();
    if (rights_open(&in, packed)) {
        while (rights_next(&in, &r)) {
            json_array_append_new(list, rule_json(&r));
        }
    }
    return list;
}
