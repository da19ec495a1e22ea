/* SETTING: stores a value, and updates the groups that it concerns. */
#include "broker/state/commands/settings.h"

#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/share_edit.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/sinks.h"
#include "broker/state/commands/streams.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings_private.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/streams_private.h"

#include <stdlib.h>

#define ERROR_SIZE 256u

/* One group, of a setting's name. */
struct group_scope {
    struct bytes name, filter;
};

/* Behind SHARE_SETTING: "", "/name" or "/name/filter". False: it is another
 * setting. */
static bool scope_of(struct bytes name, struct bytes *scope)
{
    const size_t prefix = sizeof SHARE_SETTING - 1;
    if (name.len < prefix || memcmp(name.p, SHARE_SETTING, prefix) != 0 ||
        (name.len > prefix && name.p[prefix] != '/')) {
        return false;
    }
    *scope = bytes_of(name.p + prefix, name.len - prefix);
    return true;
}

/* A name never has a slash; false if there is no filter. */
static bool scope_split(struct bytes scope, struct group_scope *out)
{
    if (scope.len < 2) {
        return false;
    }
    const uint8_t *slash = memchr(scope.p + 1, '/', scope.len - 1);
    if (slash == NULL) {
        return false;
    }
    size_t at = (size_t)(slash - scope.p);
    out->name = bytes_of(scope.p + 1, at - 1);
    out->filter = bytes_of(slash + 1, scope.len - at - 1);
    return out->name.len > 0 && topic_filter_valid(out->filter);
}

/* Does a setting without a filter apply to this group? */
static bool concerns(struct bytes scope, const struct group *g)
{
    return scope.len == 0 ||
           bytes_equal(bytes_of(scope.p + 1, scope.len - 1), g->name);
}

static int id_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static void review_policy(struct machine *m, struct group *g)
{
    uint64_t id = g->row.key;
    uint64_t promised_ms = groups_linger_promised_ms(g);
    groups_review_policy(m->groups, g);
    g = groups_get(m->groups, id); /* it may have ended */
    if (g != NULL) {
        groups_linger_keep_promise(m->groups, g, promised_ms);
    }
}

/* Groups may end meanwhile: by id. */
static void policies_review(struct machine *m, struct bytes scope)
{
    struct group_scope one;
    if (scope_split(scope, &one)) {
        struct group *named = groups_find(m->groups, one.name, one.filter);
        if (named != NULL) {
            review_policy(m, named);
        }
        return;
    }
    uint64_t *ids = mem_zalloc(groups_count(m->groups) + 1, sizeof *ids);
    size_t n = 0;
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(m->groups, &cursor)) != NULL) {
        if (concerns(scope, g)) {
            ids[n++] = g->row.key;
        }
    }
    qsort(ids, n, sizeof *ids, id_compare);
    for (size_t i = 0; i < n; i++) {
        struct group *concerned = groups_get(m->groups, ids[i]);
        if (concerned != NULL) {
            review_policy(m, concerned);
        }
    }
    mem_free(ids);
}

/* A setting for one group makes it, if it declares it. */
static void declare(struct machine *m, struct bytes scope, struct bytes text)
{
    struct share_policy p = share_policy_default();
    char error[ERROR_SIZE];
    struct group_scope one;
    if (share_policy_apply(&p, text, error) != 0 || !p.declared ||
        !scope_split(scope, &one)) {
        return;
    }
    uint64_t id = machine_new_id(m);
    if (groups_find(m->groups, one.name, one.filter) == NULL) {
        struct group *g = groups_declare(m->groups, id, one.name, one.filter);
        filter_group_add(filter_make(m, one.filter), g);
    }
    stream_reader_adopt(m, groups_find(m->groups, one.name, one.filter));
}

/* The groups of streams and of private readers take no policy. */
static bool streams_refuse(const struct machine *m, struct bytes scope,
                           struct bytes text)
{
    struct group_scope one;
    if (text.len == 0 || scope.len == 0) {
        return false;
    }
    return stream_reserves_group(m, bytes_of(scope.p + 1, scope.len - 1)) ||
           (scope_split(scope, &one) &&
            stream_readers_are_full(m, one.name, one.filter));
}

static bool policy_valid(const struct machine *m, struct bytes text)
{
    struct share_policy p = share_policy_default();
    char error[ERROR_SIZE];
    return share_policy_apply(&p, text, error) == 0 &&
           p.level <= machine_level(m);
}

/* What follows from it, in memory. */
static void setting_review(struct machine *m, const struct command_setting *c,
                           uint64_t queue_max)
{
    struct bytes scope = {0};
    if (scope_of(c->name, &scope)) {
        declare(m, scope, c->value);
        policies_review(m, scope);
    } else if (m->limits.shared_queue_max != queue_max ||
               (machine_level(m) >= SHARE_DEFAULTS_LEVEL &&
                bytes_equal_str(c->name, SHARE_DEFAULTS_SETTING)) ||
               (bytes_equal_str(c->name, FROZEN_SETTING) && !m->clock.frozen)) {
        policies_review(m, scope); /* of all groups */
    }
    sink_setting_changed(m, c);
}

static void store(struct machine *m, const struct command_setting *c,
                  struct machine_result *result)
{
    struct bytes scope;
    if ((!settings_has(m, c->name) && c->value.len == 0) ||
        !sink_setting_allowed(m, c) || !stream_setting_allowed(m, c) ||
        (scope_of(c->name, &scope) &&
         (!policy_valid(m, c->value) || streams_refuse(m, scope, c->value)))) {
        result->ignored = true;
        return;
    }
    uint64_t queue_max = m->limits.shared_queue_max;
    struct group *deleted = stream_setting_begin(m, c);
    settings_store(m, c);
    stream_setting_end(m, c, deleted);
    setting_review(m, c, queue_max);
    settings_tell(m, c->name, c->value);
}

/* What the more general policies give the groups of this setting. Their names
 * end at the first two slashes of its name. */
static struct share_policy inherited(const struct machine *m, struct bytes name)
{
    struct share_policy p = share_policy_default();
    char error[ERROR_SIZE];
    unsigned slashes = 0;
    for (size_t i = 0; i < name.len && slashes < 2; i++) {
        if (name.p[i] == '/') {
            slashes++;
            p.ordered = false; /* each policy is only valid by itself */
            (void)share_policy_apply(
                &p, machine_setting(m, bytes_of(name.p, i)), error);
        }
    }
    return p;
}

void machine_undeclare_group(struct machine *m, struct bytes subscription)
{
    struct buf name = {0};
    struct buf words = {0};
    (void)share_setting_name(&name, subscription);
    struct command_setting c = {.name = buf_bytes(&name)};
    share_edit_undeclare(&words, machine_setting(m, c.name),
                         inherited(m, c.name).declared);
    c.value = buf_bytes(&words);
    store(m, &c, &(struct machine_result){0});
    buf_close(&name);
    buf_close(&words);
}

void machine_do_setting(struct machine *m, const struct command_setting *c,
                        struct machine_result *result)
{
    struct command_setting resolved = *c;
    struct buf words = {0};
    struct bytes scope;
    if (machine_level(m) >= SHARE_JOB_CONTROL_LEVEL &&
        scope_of(c->name, &scope) &&
        share_edit_apply(&words, c->value, machine_setting(m, c->name),
                         inherited(m, c->name).paused)) {
        resolved.value = buf_bytes(&words);
    }
    store(m, &resolved, result);
    buf_close(&words);
}
