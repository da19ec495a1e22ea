/* Delayed messages, as requests name them: by id, or by filters in the query.
 * Every node has all of them, so that any node answers for all. */
#ifndef ADMIN_HTTP_DELAYED_H
#define ADMIN_HTTP_DELAYED_H

#include "admin/http/core/context.h"
#include "broker/mqtt/timeout_state.h"
#include "broker/state/ground/delayed_ids.h"

/* topic=<filter>, clientid, username, delayed_id, like_delayed_id, due_from,
 * due_to, sort=due, cursor. Views point into the query. */
struct delayed_filter {
    struct bytes topic, client_id, username, name; /* p NULL: any */
    const struct tenant *scope;                    /* of the request */
    struct bytes name_part;                        /* empty: any */
    bool by_due; /* in the order of their time; else of their ids */
    uint64_t from_ms, to_ms;
    /* Where an answer ended, and how many that fit are still to be skipped:
     * nobody waits for a request that looks at ten million. */
    struct delayed_cursor {
        bool set;
        struct pair after; /* due time and id */
        uint64_t skip;
    } cursor;
};
/* False when it was answered: 400. */
bool delayed_filter_parse(struct request *q, struct delayed_filter *out);
bool delayed_filter_any(const struct delayed_filter *f);
json_t *delayed_cursor_json(struct pair after, uint64_t skip);
/* Time to answer with what there is, and a cursor. */
bool delayed_late(const struct request *q);

#define DELAYED_WALK_FEW 256u

/* Goes over those that fit in slices: on the cluster thread, as long as `more`
 * says that the end was not reached. */
struct delayed_walk {
    struct delayed_filter filter;
    delayed_visit_fn *visit;
    void *ctx;
    uint64_t skip;     /* so many that fit are passed over first */
    struct pair after; /* the last one looked at */
    bool more;
    struct delayed_pattern pattern; /* mask 0: the walk has not begun */
    /* A search by id is much faster than one along the timeline. So a walk by
     * due time first tries to find all its messages that way, and sorts them.
     */
    enum { WALK_BY_ID, WALK_COLLECTING, WALK_FEW, WALK_TIMELINE } mode;
    uint64_t collected_id;
    struct pair few[DELAYED_WALK_FEW]; /* due time and id, latest first */
    size_t few_count;
};
void delayed_walk_init(struct delayed_walk *w, const struct delayed_filter *f);
void delayed_walk_on(struct delayed_walk *w, struct delayed *all);

/* The API writes an owner as key:NAME, user:NAME, or with this prefix. */
#define DELAYED_MQTT_OWNER "mqtt:"

/* Reads the new time from the body. Returns false after answering 400. */
bool delayed_parse_move(struct request *q, struct command_move *out);
/* Answers a committed move with 204, and names both times in headers.
 * `previous_ms` is a date, or 0 if it is unknown. */
void delayed_reply_moved(struct request *q, const struct command_move *move,
                         uint64_t previous_ms);
struct delayed_end {
    enum timeout_state state;
    json_t *job_set; /* borrowed; the final counts, or NULL */
};
/* Creates a job that reads the message with this name, including a payload of
 * up to 1 MiB, and passes its JSON row to `then`, or NULL and how the name has
 * ended. The strings must outlive the request. `by_owner`: an administrator has
 * named the owner. */
typedef void delayed_named_fn(struct request *q, json_t *row,
                              struct delayed_end end);
struct job *delayed_named_job(struct bytes username, struct bytes name,
                              bool by_owner, delayed_named_fn *then);
/* Runs such a job, without making the cluster thread wait for the disk. */
void delayed_look_up(struct request *q, struct bytes username,
                     struct bytes name, bool by_owner, delayed_named_fn *then);

/* Answers 404 with `answer`, which it takes. It adds settled_for, if the name is
 * settled for any owner. `name` must outlive the request. */
void delayed_reply_unknown(struct request *q, struct bytes name, json_t *answer);

/* Parameters {node}/{msgid}; false when it was answered. */
bool delayed_take_id(struct request *q, uint64_t *id);
void delayed_not_found(struct request *q);

/* These name the request's caller for the history. `done` gets a struct submit.
 */
void delayed_submit_cancel(struct request *q, uint64_t id, job_done_fn *done);
void delayed_submit_move(struct request *q, struct command_move move,
                         job_done_fn *done);

#endif
