/* EMQX's acl.conf is one ordered list in which the first match decides. Each
 * rule becomes one rule per topic and per alternative of its client condition.
 */
#include "admin/import/access.h"
#include "admin/import/erlang.h"
#include "base/mem.h"
#include "plugins/database/database.h"

#include <stdio.h>

#define ALTERNATIVES_MAX 1000u /* of one expanded condition */

struct converter {
    struct report *report;
    json_t *rules;
    unsigned catch_all_line; /* of {allow, all} or {deny, all}; 0: none yet */
    /* Of the current rule. */
    unsigned line;
    bool allow;
    char why[REPORT_MESSAGE_SIZE]; /* it cannot be converted */
};

static json_t *unsupported(struct converter *c, const char *what,
                           const struct term *t)
{
    const char *name = t->count > 0 ? t->items[0].text : t->text;
    (void)snprintf(c->why, sizeof c->why, "unsupported %s '%.100s'", what,
                   name);
    return NULL;
}

static void give_up(struct converter *c)
{
    if (c->allow) {
        report_skip(c->report, "line %u, allow rule: %s", c->line, c->why);
    } else {
        (void)report_fail(c->report,
                          "line %u: %s. Without this deny rule, clients would "
                          "gain access; rewrite or remove it",
                          c->line, c->why);
    }
}

/* ---- client conditions: an array of alternatives, each an object of fields */

static json_t *convert_who(struct converter *c, const struct term *who);

/* Each alternative of `left` combined with each of `right`. */
static json_t *both(struct converter *c, const json_t *left,
                    const json_t *right)
{
    json_t *out = json_array();
    for (size_t i = 0; i < json_array_size(left); i++) {
        for (size_t k = 0; k < json_array_size(right); k++) {
            json_t *fields = json_copy(json_array_get(left, i));
            json_t *more = json_array_get(right, k);
            size_t sum = json_object_size(fields) + json_object_size(more);
            (void)json_object_update(fields, more);
            json_array_append_new(out, fields);
            if (json_object_size(fields) != sum) {
                (void)snprintf(c->why, sizeof c->why,
                               "'and' joins two conditions of the same kind");
                json_decref(out);
                return NULL;
            }
        }
    }
    return out;
}

static json_t *convert_group(struct converter *c, const struct term *list,
                             bool all)
{
    json_t *out = all ? json_pack("[{}]") : json_array();
    for (size_t i = 0; i < list->count && out != NULL; i++) {
        json_t *part = convert_who(c, &list->items[i]);
        json_t *joined = NULL;
        size_t size = all ? json_array_size(out) * json_array_size(part)
                          : json_array_size(out) + json_array_size(part);
        if (part != NULL && size > ALTERNATIVES_MAX) {
            (void)snprintf(c->why, sizeof c->why,
                           "the condition has more than %u alternatives",
                           ALTERNATIVES_MAX);
        } else if (part != NULL && all) {
            joined = both(c, out, part);
        } else if (part != NULL) {
            (void)json_array_extend(out, part);
            joined = json_incref(out);
        }
        json_decref(part);
        json_decref(out);
        out = joined;
    }
    return out;
}

static json_t *convert_name(struct converter *c, const struct term *who,
                            const char *exact, const char *pattern)
{
    const struct term *value = &who->items[1];
    if (term_is_atom(value, "all")) {
        return json_pack("[{}]");
    }
    if (value->kind == TERM_STRING) {
        return json_pack("[{s:s}]", exact, value->text);
    }
    if (term_is_pair(value, "re") && value->items[1].kind == TERM_STRING) {
        return json_pack("[{s:s}]", pattern, value->items[1].text);
    }
    return unsupported(c, "value of", who);
}

static json_t *convert_addresses(struct converter *c, const struct term *who)
{
    const struct term *value = &who->items[1];
    if (value->kind == TERM_STRING) {
        return json_pack("[{s:s}]", "ipaddr", value->text);
    }
    if (value->kind != TERM_LIST) {
        return unsupported(c, "value of", who);
    }
    json_t *networks = json_array();
    for (size_t i = 0; i < value->count; i++) {
        json_array_append_new(networks, json_string(value->items[i].text));
    }
    return json_pack("[{s:o}]", "ipaddr", networks);
}

static json_t *convert_who(struct converter *c, const struct term *who)
{
    if (term_is_atom(who, "all")) {
        return json_pack("[{}]");
    }
    if (term_is_pair(who, "user") || term_is_pair(who, "username")) {
        return convert_name(c, who, "username", "username_re");
    }
    if (term_is_pair(who, "client") || term_is_pair(who, "clientid")) {
        return convert_name(c, who, "clientid", "clientid_re");
    }
    if (term_is_pair(who, "ipaddr") || term_is_pair(who, "ipaddrs")) {
        return convert_addresses(c, who);
    }
    bool all = term_is_pair(who, "and");
    if ((all || term_is_pair(who, "or")) && who->items[1].kind == TERM_LIST) {
        return convert_group(c, &who->items[1], all);
    }
    return unsupported(c, "client condition", who);
}

/* ---- actions */

static bool add_qos(json_t *fields, const struct term *value)
{
    const struct term *levels = value->kind == TERM_LIST ? value->items : value;
    size_t count = value->kind == TERM_LIST ? value->count : 1;
    if (json_object_get(fields, "qos") == NULL) {
        json_object_set_new(fields, "qos", json_array());
    }
    for (size_t i = 0; i < count; i++) {
        const char *text = levels[i].text;
        if (levels[i].kind != TERM_INTEGER || text[0] > '2' ||
            text[1] != '\0') {
            return false;
        }
        json_array_append_new(json_object_get(fields, "qos"),
                              json_integer(text[0] - '0'));
    }
    return count > 0;
}

static bool add_flag(json_t *fields, const struct term *flag)
{
    if (term_is_pair(flag, "qos")) {
        return add_qos(fields, &flag->items[1]);
    }
    if (!term_is_pair(flag, "retain")) {
        return false;
    }
    bool yes = term_is_atom(&flag->items[1], "true");
    if (yes || term_is_atom(&flag->items[1], "false")) {
        return json_object_set_new(fields, "retain", json_boolean(yes)) == 0;
    }
    return term_is_atom(&flag->items[1], "all");
}

static json_t *convert_action(struct converter *c, const struct term *action)
{
    bool flagged = action->kind == TERM_TUPLE && action->count == 2 &&
                   action->items[1].kind == TERM_LIST;
    const struct term *name = flagged ? &action->items[0] : action;
    bool all = term_is_atom(name, "all") || term_is_atom(name, "pubsub");
    if (!all && !term_is_atom(name, "publish") &&
        !term_is_atom(name, "subscribe")) {
        return unsupported(c, "action", name);
    }
    json_t *fields = json_pack("{s:s}", "action", all ? "all" : name->text);
    for (size_t i = 0; flagged && i < action->items[1].count; i++) {
        const struct term *flag = &action->items[1].items[i];
        if (!add_flag(fields, flag)) {
            json_decref(fields);
            return unsupported(c, "action flag or value of", flag);
        }
    }
    return fields;
}

/* ---- rules */

static void add_rules(struct converter *c, const json_t *who, json_t *action,
                      const char *topic)
{
    for (size_t i = 0; i < json_array_size(who) && report_ok(c->report); i++) {
        json_t *rule = json_pack("{s:s,s:s}", "permission",
                                 c->allow ? "allow" : "deny", "topic", topic);
        (void)json_object_update(rule, action);
        (void)json_object_update(rule, json_array_get(who, i));
        if (access_check_rule(rule, c->why)) {
            json_array_append(c->rules, rule);
        } else {
            give_up(c);
        }
        json_decref(rule);
        if (json_array_size(c->rules) + json_array_size(c->report->skipped) >
            ACCESS_RULES_MAX) {
            (void)report_fail(c->report, "line %u: more than %u rules", c->line,
                              ACCESS_RULES_MAX);
        }
    }
}

/* `topic` NULL means every topic. */
static void add_topic(struct converter *c, const json_t *who, json_t *action,
                      const struct term *topic)
{
    if (topic == NULL || term_is_atom(topic, "all")) {
        add_rules(c, who, action, "#");
        add_rules(c, who, action, "$SYS/#");
        if (c->allow) {
            report_note(c->report,
                        "line %u: 'all topics' became # and $SYS/#; other "
                        "topics that start with $ need their own rule",
                        c->line);
        }
    } else if (topic->kind == TERM_STRING) {
        add_rules(c, who, action, topic->text);
    } else if (term_is_pair(topic, "eq") &&
               topic->items[1].kind == TERM_STRING) {
        char *exact = mem_printf("eq %s", topic->items[1].text);
        add_rules(c, who, action, exact);
        mem_free(exact);
    } else {
        (void)unsupported(c, "topic", topic);
        give_up(c);
    }
}

static void convert_rule(struct converter *c, const struct term *rule)
{
    c->line = rule->line;
    if (rule->kind != TERM_TUPLE || (rule->count != 2 && rule->count != 4) ||
        !(term_is_atom(&rule->items[0], "allow") ||
          term_is_atom(&rule->items[0], "deny"))) {
        (void)report_fail(c->report,
                          "line %u: expected {allow|deny, Who, Action, Topics} "
                          "or {allow|deny, all}",
                          c->line);
        return;
    }
    if (c->catch_all_line != 0) {
        report_skip(
            c->report,
            "line %u: never applies, because line %u matches everything",
            c->line, c->catch_all_line);
        return;
    }
    c->allow = term_is_atom(&rule->items[0], "allow");
    const struct term *topics = rule->count == 4 ? &rule->items[3] : NULL;
    json_t *who = convert_who(c, &rule->items[1]);
    json_t *action = topics != NULL ? convert_action(c, &rule->items[2])
                                    : json_pack("{s:s}", "action", "all");
    if (who == NULL || action == NULL) {
        give_up(c);
    } else if (topics != NULL && topics->kind == TERM_LIST) {
        for (size_t i = 0; i < topics->count; i++) {
            add_topic(c, who, action, &topics->items[i]);
        }
    } else {
        add_topic(c, who, action, topics);
    }
    if (topics == NULL && term_is_atom(&rule->items[1], "all")) {
        c->catch_all_line = c->line;
    }
    json_decref(who);
    json_decref(action);
}

/* ---- lists of at most DATABASE_RULES_MAX rules */

static const char *name_in(const json_t *rule, const char *key)
{
    const char *name = json_string_value(json_object_get(rule, key));
    return name != NULL && name[0] != '\0' ? name : NULL;
}

static size_t count_named(const json_t *rules, const char *key)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(rules); i++) {
        count += name_in(json_array_get(rules, i), key) != NULL;
    }
    return count;
}

/* Moves the rules for one exact name into that name's own list. A node checks
 * this list before the general one, so it gets a copy of every general rule
 * that precedes one of its rules. This preserves the first match. */
static void split(struct converter *c, json_t *out, const char *key,
                  json_t *lists)
{
    json_t *general = json_object_get(out, "all");
    json_t *by_name =
        json_object(); /* name: [its rules, general rules copied] */
    size_t total = 0;
    for (size_t i = 0; i < json_array_size(c->rules) && report_ok(c->report);
         i++) {
        json_t *rule = json_array_get(c->rules, i);
        const char *name = name_in(rule, key);
        json_t *list = general;
        if (name != NULL) {
            json_t *state = json_object_get(by_name, name);
            if (state == NULL) {
                state = json_pack("[[],i]", 0);
                json_object_set_new(by_name, name, state);
                json_array_append_new(lists,
                                      json_pack("{s:s,s:O}", key, name, "rules",
                                                json_array_get(state, 0)));
            }
            list = json_array_get(state, 0);
            json_t *copied = json_array_get(state, 1);
            for (size_t k = (size_t)json_integer_value(copied);
                 k < json_array_size(general); k++, total++) {
                json_array_append(list, json_array_get(general, k));
            }
            json_integer_set(copied, (json_int_t)json_array_size(general));
        }
        json_t *copy = json_copy(rule);
        if (name != NULL) {
            (void)json_object_del(copy, key);
        }
        json_array_append_new(list, copy);
        if (json_array_size(list) > DATABASE_RULES_MAX) {
            (void)report_fail(
                c->report,
                "more than %u rules (one per topic) apply to %s %.200s; "
                "combine them with wildcards or placeholders",
                DATABASE_RULES_MAX, name != NULL ? key : "all",
                name != NULL ? name : "clients");
        } else if (++total > ACCESS_RULES_MAX) {
            (void)report_fail(c->report, "more than %u rules",
                              ACCESS_RULES_MAX);
        }
    }
    json_decref(by_name);
}

static json_t *arrange(struct converter *c)
{
    json_t *out = access_create();
    if (json_array_size(c->rules) <= DATABASE_RULES_MAX) {
        json_object_set(out, "all", c->rules);
    } else if (count_named(c->rules, "clientid") >
               count_named(c->rules, "username")) {
        split(c, out, "clientid", json_object_get(out, "clients"));
    } else {
        split(c, out, "username", json_object_get(out, "users"));
    }
    if (!report_ok(c->report)) {
        json_decref(out);
        return NULL;
    }
    return out;
}

json_t *access_from_emqx_acl(struct bytes text, struct report *report)
{
    struct erlang_reader reader = {
        .in = reader_of(text), .line = 1, .report = report};
    struct converter c = {.report = report, .rules = json_array()};
    struct term rule;
    while (report_ok(report) && erlang_next(&reader, &rule)) {
        convert_rule(&c, &rule);
        term_close(&rule);
    }
    if (c.line == 0) {
        (void)report_fail(report, "the file contains no rules");
    }
    if (c.catch_all_line == 0) {
        report_note(
            report,
            "Avocet denies anything that no rule allows; if EMQX ran with "
            "no_match = allow, end the file with {allow, all}.");
    }
    json_t *out = report_ok(report) ? arrange(&c) : NULL;
    json_decref(c.rules);
    return out;
}
