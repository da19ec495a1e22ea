#include "admin/avocetctl/cluster/membership.h"

#include "admin/json/text.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/units.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define POLL_MS        200
#define CHANGE_MS      15000u   /* the leader gives up before that */
#define JOIN_MS        3600000u /* copies the whole state */
#define UNREACHABLE_MS 30000u   /* a joining node without a link */
#define VOTERS_ADVISED 5u

struct change {
    const struct control *control;
    json_int_t id;       /* of the node; 0: a transfer to any node */
    json_int_t leader;   /* before the change */
    uint64_t timeout_ms; /* the default, until --timeout is parsed */
    /* Whether GET /cluster shows the change, committed or not. */
    bool (*shows)(const struct change *ch, const json_t *cluster);
    void (*report)(const struct change *ch, const json_t *cluster, bool done);
    bool joins;
};

static json_int_t integer(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static bool flag(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

static const json_t *find_member(const json_t *cluster, json_int_t id)
{
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        if (integer(json_array_get(members, i), "id") == id) {
            return json_array_get(members, i);
        }
    }
    return NULL;
}

static bool is_active_replica(const json_t *member)
{
    const char *role = json_string_value(json_object_get(member, "role"));
    const char *state = json_string_value(json_object_get(member, "state"));
    return role != NULL && strcmp(role, "replica") == 0 && state != NULL &&
           strcmp(state, "active") == 0;
}

void membership_warn(const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    unsigned voters = 0;
    for (size_t i = 0; i < json_array_size(members); i++) {
        voters += flag(json_array_get(members, i), "voter");
    }
    if (voters > VOTERS_ADVISED) {
        (void)control_error("warning: %u voters make every commit wait for %u "
                            "disks; keep %u and demote the others to replicas",
                            voters, voters / 2 + 1, VOTERS_ADVISED);
    } else if (voters > 0 && voters % 2 == 0) {
        (void)control_error("warning: %u voters tolerate no more failures than "
                            "%u; use an odd number",
                            voters, voters - 1);
    }
}

/* ---- waiting */

struct progress {
    json_int_t log_end;  /* when the change was first seen; 0: not yet */
    uint64_t reached_ms; /* when the node last had a link */
    bool line_open;      /* the terminal shows a progress line */
};

/* A change is visible before it is committed, and may still be undone. */
static bool is_committed(const struct change *ch, const json_t *cluster,
                         struct progress *p)
{
    if (!ch->shows(ch, cluster)) {
        p->log_end = 0;
        return false;
    }
    if (p->log_end == 0) {
        p->log_end = integer(cluster, "last_index");
    }
    return flag(cluster, "removed") ||
           integer(cluster, "commit_index") >= p->log_end;
}

static void show_progress(const struct change *ch, const json_t *cluster,
                          struct progress *p)
{
    if (!ch->joins || ch->control->json || isatty(STDERR_FILENO) != 1) {
        return;
    }
    const json_t *member = find_member(cluster, ch->id);
    json_int_t copied = integer(member, "match_index"); /* leader only */
    p->line_open = true;
    fprintf(stderr, "\r\033[Knode %lld: ", (long long)ch->id);
    if (!flag(member, "linked")) {
        fputs("connecting", stderr);
    } else if (copied == 0) {
        fputs("copying the data", stderr);
    } else {
        fprintf(stderr, "log entry %lld of %lld", (long long)copied,
                (long long)integer(cluster, "last_index"));
    }
}

/* True if waiting longer is of no use. */
static bool is_hopeless(const struct change *ch, const json_t *cluster,
                        struct progress *p)
{
    if (!ch->joins) {
        return false;
    }
    const json_t *member = find_member(cluster, ch->id);
    if (flag(member, "linked")) {
        p->reached_ms = clock_mono_ms();
    }
    bool patient = ch->control->timeout != NULL && member != NULL;
    return !patient && clock_mono_ms() - p->reached_ms >= UNREACHABLE_MS;
}

static int await(const struct change *ch)
{
    const struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};
    uint64_t start_ms = clock_mono_ms();
    struct progress p = {.reached_ms = start_ms};
    show_progress(ch, NULL, &p);
    for (;;) {
        struct api_reply r;
        int rc = control_call(ch->control, "GET", "/cluster", NULL, &r);
        bool done = rc == DONE && is_committed(ch, r.body, &p);
        bool over = rc != DONE || done || is_hopeless(ch, r.body, &p) ||
                    clock_mono_ms() - start_ms >= ch->timeout_ms;
        if (!over) {
            show_progress(ch, r.body, &p);
        } else if (p.line_open) {
            fputs("\n", stderr);
        }
        if (over && rc == DONE && !(done && ch->control->json)) {
            ch->report(ch, r.body, done);
        }
        api_reply_close(&r);
        if (over) {
            return rc == DONE && !done ? FAILED : rc;
        }
        (void)nanosleep(&pause, NULL);
    }
}

/* A number is taken as an ID, because the node need not be a member. */
static int parse_node(struct change *ch)
{
    const char *node = ch->control->words[0];
    uint64_t id = 0;
    if (text_number(bytes_str(node), &id)) {
        ch->id = (json_int_t)id;
        return id > 0 && id <= CERTS_NODES_MAX
                   ? DONE
                   : control_usage("invalid node ID '%s'; use a number from 1 "
                                   "to %u",
                                   node, CERTS_NODES_MAX);
    }
    struct api_reply r;
    int rc = control_call(ch->control, "GET", "/cluster", NULL, &r);
    if (rc == DONE) {
        ch->id = integer(control_find_member(r.body, node), "id");
        rc = ch->id != 0 ? DONE : FAILED;
    }
    api_reply_close(&r);
    return rc;
}

/* Reads --timeout, and the node if there is one. Returns an exit code. */
static int parse(struct change *ch)
{
    const struct control *c = ch->control;
    char error[UNITS_ERROR_SIZE];
    if (c->timeout != NULL && c->once) {
        return control_usage("--timeout and --once exclude each other");
    }
    if (c->timeout != NULL &&
        units_parse_duration(bytes_str(c->timeout), 1000, &ch->timeout_ms,
                             error) != 0) {
        return control_usage("invalid --timeout: %s", error);
    }
    return c->count > 0 ? parse_node(ch) : DONE;
}

/* Consumes `body`. */
static int perform(const struct change *ch, const char *method,
                   const char *path, json_t *body)
{
    int rc = control_change(ch->control, method, path, body);
    return rc != DONE || ch->control->once ? rc : await(ch);
}

/* For "/cluster/members/ID<suffix>". */
static int change_member(struct change *ch, const char *method,
                         const char *suffix)
{
    int rc = parse(ch);
    if (rc == DONE) {
        char *path =
            mem_printf("/cluster/members/%lld%s", (long long)ch->id, suffix);
        rc = perform(ch, method, path, NULL);
        mem_free(path);
    }
    return rc;
}

/* ---- join */

static bool shows_joined(const struct change *ch, const json_t *cluster)
{
    const json_t *member = find_member(cluster, ch->id);
    return flag(member, "live") &&
           (flag(member, "voter") || is_active_replica(member));
}

static void report_join(const struct change *ch, const json_t *cluster,
                        bool done)
{
    const json_t *member = find_member(cluster, ch->id);
    long long id = ch->id;
    if (done) {
        printf("the node has caught up and is now a %s\n",
               flag(member, "voter") ? "voter" : "replica");
        membership_warn(cluster);
    } else if (member == NULL) {
        (void)control_error("the join of node %lld was cancelled", id);
    } else if (!flag(member, "linked")) {
        (void)control_error("node %lld is unreachable at %s; it joins when it "
                            "answers, or cancel with 'avocetctl cluster leave "
                            "%lld'",
                            id, ch->control->words[1], id);
    } else {
        (void)control_error("node %lld is still joining; follow it with "
                            "'avocetctl cluster status' and its log, or cancel "
                            "with 'avocetctl cluster leave %lld'",
                            id, id);
    }
}

int membership_join(const struct control *c)
{
    struct change ch = {.control = c,
                        .timeout_ms = JOIN_MS,
                        .shows = shows_joined,
                        .report = report_join,
                        .joins = true};
    int rc = parse(&ch);
    return rc != DONE ? rc
                      : perform(&ch, "POST", "/cluster/members",
                                json_pack("{s:I,s:s}", "id", ch.id, "address",
                                          c->words[1]));
}

/* ---- move */

static bool shows_moved(const struct change *ch, const json_t *cluster)
{
    const char *address = json_string_value(
        json_object_get(find_member(cluster, ch->id), "address"));
    return address != NULL && strcmp(address, ch->control->words[1]) == 0;
}

static void report_move(const struct change *ch, const json_t *cluster,
                        bool done)
{
    if (done) {
        printf("node %lld now has the address %s\n", (long long)ch->id,
               ch->control->words[1]);
    } else {
        (void)control_error("the new address of node %lld is not confirmed; "
                            "check it with 'avocetctl cluster status'",
                            (long long)ch->id);
    }
}

int membership_move(const struct control *c)
{
    struct change ch = {.control = c,
                        .timeout_ms = CHANGE_MS,
                        .shows = shows_moved,
                        .report = report_move};
    int rc = parse(&ch);
    return rc != DONE
               ? rc
               : perform(&ch, "POST", "/cluster/members",
                         json_pack("{s:I,s:s,s:b}", "id", ch.id, "address",
                                   c->words[1], "move", true));
}

/* ---- leave */

static bool shows_left(const struct change *ch, const json_t *cluster)
{
    return integer(cluster, "self_id") == ch->id
               ? flag(cluster, "removed")
               : find_member(cluster, ch->id) == NULL;
}

static void report_leave(const struct change *ch, const json_t *cluster,
                         bool done)
{
    if (!done) {
        (void)control_error("node %lld is still a member: the other nodes must "
                            "form a quorum without it; check them and try "
                            "again",
                            (long long)ch->id);
        return;
    }
    puts("the node has left the cluster; you can stop it now");
    if (!flag(cluster, "removed")) {
        membership_warn(cluster);
    }
}

int membership_leave(const struct control *c)
{
    struct change ch = {.control = c,
                        .timeout_ms = CHANGE_MS,
                        .shows = shows_left,
                        .report = report_leave};
    return change_member(&ch, "DELETE", "");
}

/* ---- promote and demote */

static bool shows_voter(const struct change *ch, const json_t *cluster)
{
    return flag(find_member(cluster, ch->id), "voter");
}

static bool shows_replica(const struct change *ch, const json_t *cluster)
{
    return is_active_replica(find_member(cluster, ch->id));
}

static void report_role(const struct change *ch, const json_t *cluster,
                        bool done)
{
    bool promotes = ch->shows == shows_voter;
    const char *role = promotes ? "voter" : "replica";
    if (done) {
        printf("node %lld is a %s\n", (long long)ch->id, role);
        membership_warn(cluster);
        return;
    }
    (void)control_error("node %lld is not a %s yet: %s; check 'avocetctl "
                        "cluster status' and try again",
                        (long long)ch->id, role,
                        promotes ? "it must be reachable and up to date"
                                 : "the other voters must form a quorum");
}

int membership_promote(const struct control *c)
{
    struct change ch = {.control = c,
                        .timeout_ms = CHANGE_MS,
                        .shows = shows_voter,
                        .report = report_role};
    return change_member(&ch, "POST", "/promote");
}

int membership_demote(const struct control *c)
{
    struct change ch = {.control = c,
                        .timeout_ms = CHANGE_MS,
                        .shows = shows_replica,
                        .report = report_role};
    return change_member(&ch, "POST", "/demote");
}

/* ---- transfer */

static bool shows_leader(const struct change *ch, const json_t *cluster)
{
    json_int_t leader = integer(cluster, "leader");
    return ch->id != 0 ? leader == ch->id : leader != 0 && leader != ch->leader;
}

static void report_transfer(const struct change *ch, const json_t *cluster,
                            bool done)
{
    if (done) {
        printf("node %lld is the leader\n",
               (long long)integer(cluster, "leader"));
    } else {
        (void)control_error("leadership was not transferred: the new leader "
                            "must be a reachable voter that is up to date");
    }
}

int membership_transfer(const struct control *c)
{
    struct change ch = {.control = c,
                        .timeout_ms = CHANGE_MS,
                        .shows = shows_leader,
                        .report = report_transfer};
    int rc = parse(&ch);
    if (rc != DONE) {
        return rc;
    }
    struct api_reply r;
    rc = control_call(c, "GET", "/cluster", NULL, &r);
    ch.leader = integer(r.body, "leader");
    api_reply_close(&r);
    return rc != DONE ? rc
                      : perform(&ch, "POST", "/cluster/transfer",
                                ch.id != 0 ? json_pack("{s:I}", "id", ch.id)
                                           : json_object());
}
