/* Lists the keys of a shared group that have the most waiting jobs. The cluster
 * thread visits the keys in the head and the key lanes, and reads no record. */
#include "admin/http/core/context.h"
#include "admin/http/messages/group_name.h"
#include "admin/http/messages/handlers.h"
#include "base/mem.h"
#include "broker/state/ground/groups/waiting.h"

#include <inttypes.h>

/* So many blocked keys are listed, and as many others. */
#define KEYS_LISTED 20U
/* With more members, only the listed keys on disk are matched to theirs. */
#define RANKED_MEMBERS_MAX 64U

struct key_row {
    struct key_load load; /* with the jobs of its lane */
    const struct lane *lane;
    const char *blocked; /* NULL: it is not */
};

/* The largest first. */
struct ranking {
    struct key_row rows[KEYS_LISTED];
    size_t listed;
    uint64_t count;
};

struct key_listing {
    struct job job;
    struct bytes name; /* points into the request */
    json_t *answer;    /* NULL: no such group */
};

static const char *cause_of(const struct key_row *row)
{
    const struct group_entry *first = row->load.first;
    if (first != NULL ? first->deferred
                      : row->lane != NULL && row->lane->side->backoffs > 0) {
        return "retry";
    }
    if (row->load.is_at_limit) {
        return "limit";
    }
    if (first != NULL && groups_is_unwanted(first)) {
        return "denied";
    }
    const struct group_member *m = row->load.member;
    return m != NULL && (m->pace.stalled || m->held || m->node == 0) ? "member"
                                                                     : NULL;
}

/* `rankings` are those of the blocked keys and of the others. */
static void rank(struct ranking rankings[2], struct key_row row)
{
    row.blocked = cause_of(&row);
    row.load.count += row.lane != NULL ? row.lane->count : 0;
    row.load.bytes += row.lane != NULL ? row.lane->bytes : 0;
    if (row.load.count == 0) {
        return;
    }
    struct ranking *r = &rankings[row.blocked == NULL];
    r->count++;
    if (r->listed < KEYS_LISTED) {
        r->listed++;
    } else if (row.load.count <= r->rows[KEYS_LISTED - 1].load.count) {
        return;
    }
    size_t at = r->listed - 1;
    for (; at > 0 && r->rows[at - 1].load.count < row.load.count; at--) {
        r->rows[at] = r->rows[at - 1];
    }
    r->rows[at] = row;
}

static const struct group_member *home_of(struct group *g,
                                          const struct lane *lane)
{
    uint64_t key = lane->side->key;
    return groups_home(g, lane->side->is_exact ? groups_bucket(g, key) : key);
}

static void rank_keys(struct group *g, struct ranking rankings[2])
{
    size_t cursor = 0;
    struct key_load load;
    while (g->keys != NULL && groups_key_load_next(g, &cursor, &load)) {
        rank(rankings,
             (struct key_row){.load = load,
                              .lane = lane_sides_find(g->sides, load.key)});
    }
    cursor = 0;
    uint64_t key = 0;
    const struct lane *lane = NULL;
    while (g->sides != NULL &&
           (lane = u64map_next(&g->sides->by_key, &cursor, &key)) != NULL) {
        if (g->keys == NULL || groups_key_load(g, key).key != key) {
            load = (struct key_load){.key = key};
            load.member =
                g->member_count <= RANKED_MEMBERS_MAX ? home_of(g, lane) : NULL;
            rank(rankings, (struct key_row){.load = load, .lane = lane});
        }
    }
}

static json_t *row_json(const struct machine *m, struct group *g,
                        const struct key_row *row)
{
    const struct key_load *load = &row->load;
    struct bytes text = {0};
    if (load->first != NULL) {
        text = groups_key_text(g, load->first->body->message);
    } else if (row->lane != NULL && row->lane->side->label != NULL) {
        text = bytes_str(row->lane->side->label);
    }
    const struct group_member *member =
        load->member == NULL && row->lane != NULL ? home_of(g, row->lane)
                                                  : load->member;
    struct machine_session s;
    bool found =
        member != NULL && machine_session_by_id(m, member->session, &s);
    return json_pack("{s:o,s:o,s:o,s:o,s:o,s:s?,s:o}", "key",
                     text.len > 0 ? json_bytes(text) : json_null(), "hash",
                     json_sprintf("%016" PRIX64, load->key), "depth",
                     json_uint(load->count), "bytes", json_uint(load->bytes),
                     "inflight", json_uint(load->inflight), "blocked",
                     row->blocked, "clientid",
                     found ? json_bytes(s.client_id) : json_null());
}

static void list_run(void *owner, struct job *j)
{
    struct key_listing *l = (struct key_listing *)j;
    struct machine *m = replica_machine(owner);
    struct group *g = groups_named(machine_groups(m), l->name);
    if (g == NULL) {
        return;
    }
    struct ranking rankings[2] = {0};
    json_t *data = json_array();
    rank_keys(g, rankings);
    for (size_t i = 0; i < 2; i++) {
        for (size_t n = 0; n < rankings[i].listed; n++) {
            json_array_append_new(data, row_json(m, g, &rankings[i].rows[n]));
        }
    }
    l->answer = json_pack("{s:o,s:o,s:o,s:o}", "data", data, "keys",
                          json_uint(rankings[0].count + rankings[1].count),
                          "blocked", json_uint(rankings[0].count), "unsorted",
                          json_uint(g->lane != NULL ? g->lane->count : 0));
}

static void list_done(struct request *q, struct job *j)
{
    const struct key_listing *l = (const struct key_listing *)j;
    if (l->answer == NULL) {
        request_error(q, 404, "NOT_FOUND", "shared group \"%s\" not found",
                      PARAMETER_TEXT(q, 0));
    } else {
        request_reply(q, 200, json_incref(l->answer));
    }
}

static void list_drop(struct job *j)
{
    json_decref(((struct key_listing *)j)->answer);
}

void api_groups_keys(struct request *q)
{
    struct bytes name;
    if (group_name_parse(q, &name)) {
        struct key_listing *l = mem_zalloc(1, sizeof *l);
        l->name = name;
        l->job.drop = list_drop;
        job_cluster(q->http, q, &l->job, list_run, list_done);
    }
}
