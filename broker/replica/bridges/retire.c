/* Ends the subscriptions and sessions that no voter's file has any longer.
 *
 * Each node stores what its file has in a setting: its incarnation, and then
 * each bridge's name, local client ID and filters. A voter without a current
 * setting counts as having everything. */
#include "base/clock.h"
#include "base/log.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/replica/bridges/private.h"

#include <inttypes.h>
#include <stdio.h>

#define FILE_SETTING_SIZE 40U
#define SEARCH_SESSIONS   10000U /* in one review */

/* ---- the nodes' files */

static struct bytes file_setting(char out[FILE_SETTING_SIZE], uint64_t node)
{
    (void)snprintf(out, FILE_SETTING_SIZE, "bridge_file/%" PRIu64, node);
    return bytes_str(out);
}

static void announce_file(struct replica_bridges *b)
{
    struct cluster_status status;
    char name[FILE_SETTING_SIZE];
    struct buf value = {0};
    replica_status(b->replica, &status);
    buf_add_uvarint(&value, b->replica->incarnation);
    for (size_t i = 0; i < b->local_count; i++) {
        buf_add_blob(&value, bytes_str(b->local[i].name));
        buf_add_blob(&value, bytes_str(b->local[i].local_id));
        buf_add_blob(&value, buf_bytes(&b->local[i].filters));
    }
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {file_setting(name, status.id), buf_bytes(&value)}};
    if (!bytes_equal(machine_setting(b->replica->machine, c.setting.name),
                     c.setting.value)) {
        (void)bridges_propose(b, &c);
    }
    buf_close(&value);
}

static bool file_has(struct reader *file, const struct bridge_record *record,
                     const struct bridge_filter *filter)
{
    while (!file->failed && reader_left(file) > 0) {
        struct bytes name = reader_blob(file);
        struct bytes local_id = reader_blob(file);
        struct bytes filters = reader_blob(file);
        struct bridge_filter sought =
            filter != NULL ? *filter : (struct bridge_filter){0};
        if ((local_id.len > 0 ? bytes_equal(local_id, record->local_id)
                              : bytes_equal(name, record->name)) &&
            (filter == NULL || bridge_filter_find(filters, &sought))) {
            return true;
        }
    }
    return file->failed;
}

uint64_t bridges_kept_by(const struct replica_bridges *b,
                         const struct bridge_record *record,
                         const struct bridge_filter *filter)
{
    struct cluster_status status;
    uint64_t nodes = 0;
    replica_status(b->replica, &status);
    for (size_t i = 0; i < status.member_count; i++) {
        const struct cluster_member *member = &status.members[i];
        char name[FILE_SETTING_SIZE];
        struct reader file = reader_of(machine_setting(
            b->replica->machine, file_setting(name, member->id)));
        if (member->id != status.id && !member->replica &&
            (!member->live || reader_uvarint(&file) != member->incarnation ||
             file_has(&file, record, filter))) {
            nodes |= UINT64_C(1) << member->id;
        }
    }
    return nodes;
}

const struct local_bridge *bridges_local(const struct replica_bridges *b,
                                         struct bytes local_id)
{
    for (size_t i = 0; i < b->local_count; i++) {
        if (bytes_equal_str(local_id, b->local[i].local_id)) {
            return &b->local[i];
        }
    }
    return NULL;
}

/* ---- on the leader */

struct listing {
    const struct local_bridge *local;
    struct buf *out;
};

static bool list_leftover(void *ctx, const struct machine_subscription *s)
{
    const struct listing *l = ctx;
    if (l->local == NULL ||
        !bridge_filter_find(buf_bytes(&l->local->filters),
                            &(struct bridge_filter){.text = s->full})) {
        buf_add_blob(l->out, s->full);
    }
    return true;
}

void bridges_leftovers(const struct machine *m, uint64_t session,
                       const struct local_bridge *local, struct buf *out)
{
    machine_subscriptions_list(m, session, list_leftover,
                               &(struct listing){local, out});
}

static void retire_filters(struct replica_bridges *b,
                           const struct bridge_record *record, uint64_t session)
{
    struct buf leftovers = {0};
    bridges_leftovers(b->replica->machine, session,
                      bridges_local(b, record->local_id), &leftovers);
    struct reader r = reader_of(buf_bytes(&leftovers));
    while (reader_left(&r) > 0) {
        const struct bridge_filter f = {.text = reader_blob(&r)};
        if (bridges_kept_by(b, record, &f) != 0) {
            continue;
        }
        log_notice("bridge",
                   "no longer collecting messages for a removed topic line "
                   "connection=%s filter=%s",
                   LOG_TEXT(record->name.p, record->name.len),
                   LOG_TEXT(f.text.p, f.text.len));
        (void)bridges_propose(
            b,
            &(struct command){.type = COMMAND_BRIDGE,
                              .bridge = {.action = COMMAND_BRIDGE_UNSUBSCRIBE,
                                         .session = session,
                                         .text = f.text}});
    }
    buf_close(&leftovers);
}

/* Has a running bridge taken over this state topic? */
static bool is_published(const struct replica_bridges *b, struct bytes topic)
{
    bool found = false;
    for (size_t i = 0; i < b->local_count; i++) {
        found |= bytes_equal_str(topic, b->local[i].state_topic);
    }
    return found;
}

static void retire_session(struct replica_bridges *b,
                           const struct bridge_record *record,
                           struct bytes client_id)
{
    if (bridges_kept_by(b, record, NULL) == 0) {
        (void)bridges_propose(b, &(struct command){.type = COMMAND_KICK,
                                                   .kick = {client_id, true}});
    }
}

static void retire(void *ctx, const struct bridge_record *record)
{
    struct replica_bridges *b = ctx;
    struct machine_session s = {0};
    bool has_session =
        machine_session_get(b->replica->machine, record->local_id, &s) &&
        bytes_equal_str(s.username, BRIDGE_USERNAME);
    if (has_session && s.durable) {
        retire_filters(b, record, s.id);
    }
    if (bridges_local(b, record->local_id) != NULL) {
        return;
    }
    const struct bridge_incoming in =
        bridge_incoming_of(b->replica->machine, record->local_id);
    if (!record->absent) {
        struct bridge_record stopped = *record;
        stopped.absent = true;
        (void)bridges_store(b, record->local_id, &stopped);
        if (!is_published(b, record->state_topic)) {
            bridges_publish(b, record->state_topic, "0");
        }
    } else if (in.client_id.len > 0) {
        if (in.messages == 0) {
            retire_session(b, record, in.client_id);
        }
    } else if (!has_session) {
        (void)bridges_store(b, record->local_id, NULL);
    } else if (s.subscriptions + s.queued + s.inflight == 0) {
        retire_session(b, record, record->local_id);
    }
}

struct search {
    struct replica_bridges *bridges;
    size_t left;
};

/* Versions before 0.5.0 kept no record of a bridge that was removed. */
static bool adopt_session(void *ctx, const struct machine_session *s)
{
    struct search *search = ctx;
    struct replica_bridges *b = search->bridges;
    struct bridge_record record;
    if (s->durable && !s->online &&
        bytes_equal_str(s->username, BRIDGE_USERNAME) &&
        bytes_equal_str(s->peer, "unix") &&
        bridges_local(b, s->client_id) == NULL &&
        !bridge_find(b->replica->machine, s->client_id, &record)) {
        record = (struct bridge_record){
            .absent = true, .local_id = s->client_id, .name = s->client_id};
        (void)bridges_store(b, s->client_id, &record);
    }
    b->search_after = s->id;
    return --search->left > 0;
}

static void search_sessions(struct replica_bridges *b)
{
    struct search search = {b, SEARCH_SESSIONS};
    if (b->search_after != UINT64_MAX) {
        machine_sessions_list(b->replica->machine, b->search_after,
                              adopt_session, &search);
        b->search_after = search.left > 0 ? UINT64_MAX : b->search_after;
    }
}

static void count_record(void *count, const struct bridge_record *record)
{
    ++*(size_t *)count;
}

void bridges_review(struct replica_bridges *b)
{
    const struct machine *m = b->replica->machine;
    uint64_t now_ms = clock_mono_ms();
    if (now_ms < b->review_ms || b->ended < b->review_ticket) {
        return;
    }
    size_t records = 0;
    bridge_each(m, count_record, &records);
    if (records > 0) {
        announce_file(b);
    }
    /* A bridge whose ID is still unknown may turn out to own any session. A
     * restored cluster may have been started with a provisional file. */
    if (b->leads && bridges_local(b, bytes_str("")) == NULL &&
        !bridges_are_paused(m)) {
        bridge_each(m, retire, b);
        search_sessions(b);
    }
    b->review_ms = now_ms + BRIDGES_REVIEW_MS / 2;
    b->review_ticket = b->proposed;
}
