/* Delayed messages: held until due, one row each, message included. Fired in
 * order of (due, id); ids rise with the log, so equal due times fire in the
 * order of publishing.
 *
 *   near   due within DELAYED_NEAR_MS: in the hierarchical timer wheel
 *   far    of all, only numbers are in memory, about 50 bytes each; the message
 *          itself until a checkpoint has it, then it is read from there
 *
 * What is in memory and what is not is this node's matter: every call gives the
 * same result either way. Callers get views, whose texts and message are valid
 * until the next call of any function here, or the end of the turn.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_H
#define BROKER_STATE_GROUND_DELAYED_H

#include "broker/mqtt/message.h"
#include "broker/state/ground/delayed_holds.h"
#include "broker/state/ground/delayed_owners.h"
#include "broker/state/ground/store/pairs.h"
#include "broker/state/ground/store/rows.h"

#define DELAYED_NEAR_MS 10000u

struct delayed;

struct delayed_view {
    uint64_t id;
    uint64_t due_ms;          /* cluster time */
    uint32_t expiry_s;        /* message expiry; 0xFFFFFFFF: none */
    bool on_calendar;         /* given as a date; needs machine level 4 */
    bool expiry_from_publish; /* else from firing */
    uint32_t every_s;         /* 0: fires once, unless: */
    struct bytes
        cron; /* repeats by this schedule instead (broker/calendar/cron.h) */
    uint32_t left;          /* how often it still fires; 0: no end */
    uint32_t times;         /* `left` at first; 0 below machine level 3 */
    uint64_t until_ms;      /* a date, not after it; 0: no end */
    struct bytes name;      /* among its user's; empty: none */
    struct bytes client_id; /* of the publisher, empty for the API */
    struct bytes username;
    struct bytes listener; /* name of the publisher's; empty: not known */
    bool for_anonymous;    /* see delayed_owner_of(); needs machine level 3 */
    bool external_login;   /* see struct command_open */
    bool is_job;           /* see struct command_publish */
    struct bytes hold;     /* encoded; empty unless delayed_hold() was called */
    /* These three are of a named message, and need machine level 4. */
    bool has_mount;     /* see struct command_naming */
    uint16_t mount_len; /* at most the topic's length */
    uint64_t schedule;  /* see timeout_schedule_fingerprint(); 0: none */
    struct message_parts message; /* topic is the real one; published_ms is the
                                     cluster time of acceptance */
};
/* Returns false to stop; changes nothing. */
typedef bool delayed_visit_fn(void *ctx, const struct delayed_view *v);

static inline bool delayed_repeats(const struct delayed_view *v)
{
    return v->every_s != 0 || v->cron.len > 0;
}

/* Do queues, sinks and streams get it at QoS 1, even if it has QoS 0? */
static inline bool delayed_is_job(const struct delayed_view *v)
{
    return v->is_job || v->name.len > 0;
}

/* A message of an MQTT client belongs to its user name. One of the HTTP API has
 * no client id, and belongs to the first of these that it has:
 *
 *   username, for_anonymous   that MQTT user, for whom an administrator set it
 *   a name CALLER/NAME        that API caller
 *   listener                  the API caller that it names
 *   none                      an unknown API caller: stored by 0.2.0 or older
 *
 * The result points into the view. */
struct delayed_owner delayed_owner_of(const struct delayed_view *v);
/* NAME of CALLER/NAME; any other name as it is. */
struct bytes delayed_short_name(struct bytes name);

/* ---- reading */

uint64_t delayed_count(const struct delayed *d);
/* Memory that their messages would take. */
uint64_t delayed_bytes(const struct delayed *d);
/* False when there is none. */
bool delayed_get(const struct delayed *d, uint64_t id,
                 struct delayed_view *out);
/* The one of this name among the user's; all clients without a user name are
 * one user, and so is the API. This is the rule below machine level 3. */
bool delayed_find(const struct delayed *d, struct bytes username,
                  struct bytes name, struct delayed_view *out);
/* The owner's oldest one of this name that `accepts` takes. NAME and
 * CALLER/NAME are the same. */
typedef bool delayed_accept_fn(const void *ctx, const struct delayed_view *v);
bool delayed_find_owned(const struct delayed *d, struct delayed_owner owner,
                        struct bytes name, delayed_accept_fn *accepts,
                        const void *ctx, struct delayed_view *out);
/* Does `accepts` take one of the oldest DELAYED_NAMESAKES_MAX messages with
 * this short name and this topic, of any owner? */
#define DELAYED_NAMESAKES_MAX 64U
bool delayed_has_namesake(const struct delayed *d, struct bytes name,
                          struct bytes topic, delayed_accept_fn *accepts,
                          const void *ctx);
/* The only one of this name among all owners. A node may rarely miss it, so the
 * result must not change the replicated state. */
bool delayed_find_unique(const struct delayed *d, struct bytes name,
                         struct delayed_view *out);
/* How many messages each owner has, and which of them repeat. */
const struct delayed_owners *delayed_owners(const struct delayed *d);
const struct delayed_holds *delayed_holds(const struct delayed *d);
struct delayed_ids *delayed_ids(struct delayed *d);
struct removals *delayed_removals(struct delayed *d);
/* The highest count since the last call. Not replicated. */
uint64_t delayed_reset_peak(struct delayed *d);
/* By id, after `after` (0: from the start). Each costs a microsecond or more:
 * fn bounds how many. */
void delayed_list(const struct delayed *d, uint64_t after, delayed_visit_fn *fn,
                  void *ctx);
/* The first (due, id) after `after`, held or not; PAIR_LAST if there is none.
 */
struct pair delayed_timeline_next(const struct delayed *d, struct pair after);
/* Counts those that are due within each of `n` spans of `width_ms`, the first
 * beginning at from_ms. Cheap: no message is looked at. */
void delayed_density(const struct delayed *d, uint64_t from_ms,
                     uint64_t width_ms, uint64_t *counts, size_t n);
/* For how long it has been due. A message that was scheduled for a time in the
 * past counts from its arrival. */
static inline uint64_t delayed_lateness_ms(const struct delayed_view *v,
                                           uint64_t now_ms)
{
    uint64_t arrived_ms = v->message.published_ms;
    uint64_t since_ms = v->due_ms > arrived_ms ? v->due_ms : arrived_ms;
    return now_ms > since_ms ? now_ms - since_ms : 0;
}
/* The earliest due time; UINT64_MAX when empty. */
uint64_t delayed_next(const struct delayed *d);
/* The latest; 0 when empty. */
uint64_t delayed_last(const struct delayed *d);

/* ---- reading ahead: which messages are only on the disk of this node? */

bool delayed_any_on_disk(const struct delayed *d);
bool delayed_is_on_disk(const struct delayed *d, uint64_t id);
/* The one that a lookup of this name would read first, or 0. API callers have
 * an empty user name. */
uint64_t delayed_named_on_disk(const struct delayed *d, struct bytes username,
                               struct bytes name);
/* These start to load the parts of the indexes that delayed_find_owned() and
 * delayed_remove() will read. Other work can then hide the cache misses. */
void delayed_prefetch_name(struct delayed *d, struct delayed_owner owner,
                           struct bytes name);
void delayed_prefetch_removal(struct delayed *d, const struct delayed_view *v);
/* Appends the ids (u64) of those that the next delayed_step() would read. */
void delayed_approaching(const struct delayed *d, uint64_t until_ms,
                         struct buf *ids);
/* Reads a pending message, and keeps it until the next delayed_step(). Returns
 * the number of bytes read. */
size_t delayed_preload(struct delayed *d, uint64_t id);

/* ---- life; the machine's */

struct delayed_options {
    /* Reads a value that a finished checkpoint has: valid until the next call,
     * or the end of the turn. Returns 0 or ERR_CLOSED (not now: there is no
     * state environment, and nothing is applied). NULL: all stay in memory. */
    int (*read)(void *ctx, uint8_t table, uint64_t key, struct bytes *out);
    void *ctx;
    const uint32_t *level; /* the machine's; NULL: the lowest */
};
struct delayed *delayed_create(struct rows *rs,
                               const struct delayed_options *opt);
void delayed_destroy(struct delayed *d);

/* Ids rise from one call to the next. The view's texts and message are copied.
 * Its name is not in use. */
void delayed_add(struct delayed *d, const struct delayed_view *v);
/* These name one that is there. */
void delayed_remove(struct delayed *d, uint64_t id);
void delayed_move(struct delayed *d, uint64_t id, uint64_t due_ms);
void delayed_set_on_calendar(struct delayed *d, uint64_t id, bool on_calendar);
/* It has fired, and does so again. */
void delayed_repeat(struct delayed *d, uint64_t id, uint64_t due_ms);
/* Holds a due message back, until it is removed, moved or repeated. The next
 * two functions skip it meanwhile. Needs machine level 4. */
void delayed_hold(struct delayed *d, uint64_t id,
                  const struct delayed_hold *hold);
/* The first (due, id) after `after`; PAIR_LAST if there is none. */
struct pair delayed_upcoming(const struct delayed *d, struct pair after);
/* The first with due <= until; false when there is none. */
bool delayed_first(struct delayed *d, uint64_t until_ms,
                   struct delayed_view *out);
/* Upkeep of memory, a slice: what comes up within near_ms of now is read, what
 * is far and stored is forgotten. True when more is to be done. */
bool delayed_step(struct delayed *d, uint64_t now_ms, uint64_t near_ms);

/* Decodes a row into views of `value`; false if it is malformed. */
bool delayed_decode(struct bytes value, uint64_t id, struct delayed_view *out);
/* In order of id; ERR_CORRUPT. */
int delayed_load(struct delayed *d, uint64_t id, struct bytes value);
/* All are loaded; before any other call. */
void delayed_loaded(struct delayed *d);
/* Visits every row, in order of id. */
void delayed_rows(const struct delayed *d, rows_visit_fn *fn, void *ctx);

#endif
