#include "admin/avocetctl/definitions/conflicts.h"

#include "admin/json/reply.h"
#include "base/units.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/state/model/presence_sinks.h"
#include "broker/state/model/streams.h"
#include "broker/state/model/tenants.h"
#include "plugins/database/database.h"

#include <string.h>

/* ---- numbers of entries */

static bool receives_presence(const char *name, const json_t *sink)
{
    return topic_is_event(json_get_bytes(sink, "filter"));
}

static bool declares_reader(const char *name, const json_t *policy)
{
    struct topic_filter parsed;
    return topic_filter_parse(&parsed, bytes_str(name)) == 0 &&
           stream_is_named_by(parsed.filter) &&
           !json_is_false(json_object_get(policy, "declared"));
}

static const struct limit {
    enum section_id section;
    unsigned max;
    const char *what;
    const char *prefix; /* of the names that count */
    bool (*counts)(const char *name, const json_t *entry); /* NULL: all */
} limits[] = {
    {SECTION_TENANTS, TENANTS_MAX, "tenants", "", NULL},
    {SECTION_RULES, DATABASE_MAX, "users with rules", "user:", NULL},
    {SECTION_RULES, DATABASE_MAX, "clients with rules", "client:", NULL},
    {SECTION_STREAMS, STREAMS_MAX, "streams", "", NULL},
    {SECTION_SINKS, SINKS_MAX, "sinks", "", NULL},
    {SECTION_SINKS, PRESENCE_SINKS_MAX, "presence sinks", "",
     receives_presence},
    {SECTION_POLICIES, STREAM_READERS_MAX, "stream readers", "",
     declares_reader},
};

static bool is_counted(const struct limit *limit, const char *name,
                       const json_t *entry)
{
    return strncmp(name, limit->prefix, strlen(limit->prefix)) == 0 &&
           (limit->counts == NULL || limit->counts(name, entry));
}

/* Entries from an older version may exceed a limit, as long as none is added.
 */
static int check_count(const struct section *s, const struct limit *limit)
{
    json_t *names = json_copy(s->stored);
    (void)json_object_update(names, s->changes);
    size_t count = 0;
    bool grows = false;
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(names, name, value)
    {
        if (is_counted(limit, name, section_result(s, name))) {
            const json_t *stored = json_object_get(s->stored, name);
            count++;
            grows |= stored == NULL || !is_counted(limit, name, stored);
        }
    }
    json_decref(names);
    return count <= limit->max || !grows
               ? DONE
               : control_error("%s: there would be %zu before any "
                               "removal; the limit is %u",
                               limit->what, count, limit->max);
}

/* ---- streams */

static json_int_t bytes_of_stream(const json_t *stream)
{
    return json_integer_value(json_object_get(json_object_get(stream, "limits"),
                                              "max_shard_message_bytes"));
}

json_int_t conflicts_growth(const struct section *s, const char *name)
{
    return bytes_of_stream(section_result(s, name)) -
           bytes_of_stream(json_object_get(s->stored, name));
}

static int check_disk(const struct section *s, const struct section *options)
{
    const char *name = NULL;
    json_t *value = NULL;
    json_int_t used = 0;
    json_object_foreach(s->stored, name, value)
    {
        used += bytes_of_stream(value);
    }
    json_int_t total = used;
    json_int_t limit = INT64_MAX;
    bool grows = false;
    json_object_foreach(s->changes, name, value)
    {
        json_int_t available =
            json_integer_value(json_object_get(value, "available_bytes"));
        json_int_t share = available + used -
                           bytes_of_stream(json_object_get(s->stored, name));
        if ((uint64_t)available < STREAM_BYTES_MAX && share < limit) {
            limit = share;
        }
        total += conflicts_growth(s, name);
        grows |= conflicts_growth(s, name) > 0;
    }
    json_int_t disk =
        json_integer_value(section_result(options, "max_queue_disk"));
    limit = disk > 0 ? disk / 2 : limit;
    if (!grows || total <= limit) {
        return DONE;
    }
    char needed[UNITS_TEXT_SIZE];
    char allowed[UNITS_TEXT_SIZE];
    return control_error(
        "streams: together they would have %s, but may use half of "
        "max_queue_disk, which is %s; lower limits.max_shard_message_bytes, or "
        "raise max_queue_disk",
        units_format_size((uint64_t)total, needed),
        units_format_size((uint64_t)limit, allowed));
}

/* ---- tenants */

/* Does a changed tenant, other than `owner`, have this member? */
static bool is_claimed(const struct section *s, const char *owner,
                       const char *field, const json_t *member)
{
    const char *name = NULL;
    json_t *change = NULL;
    json_object_foreach(s->changes, name, change)
    {
        const json_t *list = json_object_get(section_result(s, name), field);
        bool has = json_is_true(list);
        for (size_t i = 0; !has && i < json_array_size(list); i++) {
            has = json_equal(json_array_get(list, i), member) != 0;
        }
        if (has && strcmp(name, owner) != 0) {
            return true;
        }
    }
    return false;
}

static json_t *release_from(const struct section *s, const char *name,
                            const json_t *tenant)
{
    static const char *const lists[] = {"users", "keys", "api_users"};
    json_t *change = json_object();
    for (size_t k = 0; k < COUNT(lists); k++) {
        json_t *kept = json_copy(json_object_get(tenant, lists[k]));
        for (size_t i = json_array_size(kept); i > 0; i--) {
            if (is_claimed(s, name, lists[k], json_array_get(kept, i - 1))) {
                (void)json_array_remove(kept, i - 1);
                json_object_set(change, lists[k], kept);
            }
        }
        json_decref(kept);
    }
    if (json_is_true(json_object_get(tenant, "anonymous")) &&
        is_claimed(s, name, "anonymous", NULL)) {
        json_object_set_new(change, "anonymous", json_false());
    }
    if (json_object_size(change) == 0) {
        json_decref(change);
        return NULL;
    }
    return change;
}

json_t *conflicts_release(const struct section *tenants, const char *name)
{
    return release_from(tenants, name, json_object_get(tenants->stored, name));
}

static int check_members(const struct section *s, bool prune)
{
    json_t *remaining = prune ? json_object() : json_copy(s->stored);
    (void)json_object_update(remaining, s->file);
    int rc = DONE;
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(remaining, name, value)
    {
        json_t *shared = release_from(s, name, section_result(s, name));
        if (shared != NULL) {
            rc = control_error(
                "tenants '%s': its field %s has a member that the file gives "
                "to another tenant; a login can be in only one",
                name, json_object_iter_key(json_object_iter(shared)));
        }
        json_decref(shared);
    }
    json_decref(remaining);
    return rc;
}

int conflicts_check(const struct section all[SECTIONS], bool prune)
{
    for (size_t i = 0; i < COUNT(limits); i++) {
        if (check_count(&all[limits[i].section], &limits[i]) != DONE) {
            return FAILED;
        }
    }
    bool fits =
        check_members(&all[SECTION_TENANTS], prune) == DONE &&
        check_disk(&all[SECTION_STREAMS], &all[SECTION_OPTIONS]) == DONE;
    return fits ? DONE : FAILED;
}
