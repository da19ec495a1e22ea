#include "broker/replica/policies/policy_file.h"

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/share_edit.h"
#include "broker/state/machine/machine.h"

#define APPLIED_PREFIX "file/"
/* Precedes the recorded words of a line that has left the file. */
#define RETIRED '-'

void policy_file_set(struct policy_file *f, const struct config_group *lines,
                     size_t count)
{
    f->level = 0;
    buf_clear(&f->lines);
    for (size_t i = 0; i < count; i++) {
        buf_add_blob(&f->lines, bytes_str(lines[i].setting));
        buf_add_blob(&f->lines, bytes_str(lines[i].value));
    }
}

static struct bytes without_pause(struct buf *scratch, struct bytes words)
{
    (void)share_edit_apply(scratch, bytes_str(SHARE_EDIT_RESUME), words, false);
    return buf_bytes(scratch);
}

static bool same_policy(struct bytes a, struct bytes b)
{
    struct buf x = {0};
    struct buf y = {0};
    bool same = bytes_equal(without_pause(&x, a), without_pause(&y, b));
    buf_close(&x);
    buf_close(&y);
    return same;
}

static bool names_pause(struct bytes words)
{
    struct buf rest = {0};
    bool names = without_pause(&rest, words).len < words.len;
    buf_close(&rest);
    return names;
}

static void put(struct buf *out, struct bytes name, struct bytes value)
{
    command_encode(out, &(struct command){.type = COMMAND_SETTING,
                                          .setting = {name, value}});
}

/* An operator's pause stays. One that the previous line made ends with it. */
static void put_line(struct buf *out, struct bytes name, struct bytes line,
                     struct bytes previous)
{
    struct buf edit = {0};
    buf_add_str(&edit, names_pause(previous) ? "" : SHARE_EDIT_SET);
    buf_add(&edit, line.p, line.len);
    put(out, name, buf_bytes(&edit));
    buf_close(&edit);
}

static void warn_of_line(struct bytes name, const char *cause)
{
    log_warning("config",
                "this node's line for %s does not apply: %s; delete the line, "
                "or set the same policy with 'avocetctl queues set' and reload",
                LOG_TEXT(name.p, name.len), cause);
}

static bool is_retired(struct bytes applied)
{
    return applied.len > 0 && applied.p[0] == RETIRED;
}

static void propose_line(struct buf *out, const struct machine *m,
                         struct bytes name, struct bytes line)
{
    struct buf record = {0};
    buf_add_str(&record, APPLIED_PREFIX);
    buf_add(&record, name.p, name.len);
    struct bytes applied = machine_setting(m, buf_bytes(&record));
    struct bytes stored = machine_setting(m, name);
    bool returns = is_retired(applied);
    if (returns) {
        applied = bytes_of(applied.p + 1, stored.len > 0 ? applied.len - 1 : 0);
    }
    bool untouched = same_policy(stored, applied);
    bool owned = untouched || same_policy(stored, line);
    if (!owned) {
        warn_of_line(name, stored.len > 0
                               ? "the policy was changed through the HTTP API"
                               : "the policy was removed through the HTTP API");
    }
    /* The first record is always made, so that a later removal is noticed. */
    if (returns ||
        ((owned || applied.len == 0) && !bytes_equal(applied, line))) {
        put(out, buf_bytes(&record), line);
        if (untouched) {
            put_line(out, name, line, applied);
        }
    }
    buf_close(&record);
}

struct sweep {
    struct bytes lines;
    const struct machine *machine;
    struct buf *out;
};

/* A removal holds only while the file has the line. */
static bool retire_unlisted(void *ctx, struct bytes record,
                            struct bytes applied)
{
    const struct sweep *sweep = ctx;
    const size_t prefix = strlen(APPLIED_PREFIX);
    struct bytes name = bytes_of(record.p + prefix, record.len - prefix);
    struct reader r = reader_of(sweep->lines);
    while (reader_left(&r) > 0) {
        if (bytes_equal(reader_blob(&r), name)) {
            return true;
        }
        (void)reader_blob(&r);
    }
    if (machine_setting(sweep->machine, name).len == 0) {
        put(sweep->out, record, (struct bytes){0});
    } else if (!is_retired(applied)) {
        struct buf value = {0};
        buf_add_u8(&value, RETIRED);
        buf_add(&value, applied.p, applied.len);
        put(sweep->out, record, buf_bytes(&value));
        buf_close(&value);
    }
    return true;
}

static unsigned level_of(struct bytes line)
{
    char error[256];
    struct share_policy policy = share_policy_default();
    (void)share_policy_apply(&policy, line, error); /* the file was valid */
    return policy.level;
}

void policy_file_propose(struct policy_file *f, const struct machine *m,
                         struct buf *out)
{
    if (f->in_flight > 0 || f->level == machine_level(m)) {
        return;
    }
    f->level = machine_level(m);
    machine_settings_list(m, bytes_str(APPLIED_PREFIX SHARE_SETTING),
                          retire_unlisted,
                          &(struct sweep){buf_bytes(&f->lines), m, out});
    struct reader r = reader_of(buf_bytes(&f->lines));
    while (reader_left(&r) > 0) {
        struct bytes name = reader_blob(&r);
        struct bytes line = reader_blob(&r);
        if (f->level < level_of(line)) {
            /* Apply would ignore the line, but record it as applied. */
            log_warning("config",
                        "this node's line for %s applies only from feature "
                        "level %u; finish the upgrade of the cluster",
                        LOG_TEXT(name.p, name.len), level_of(line));
        } else {
            propose_line(out, m, name, line);
        }
    }
}

void policy_file_follow(struct policy_file *f)
{
    f->level = 0;
}

void policy_file_close(struct policy_file *f)
{
    buf_close(&f->lines);
}
