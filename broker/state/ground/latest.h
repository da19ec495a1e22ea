/* The rows of the policy `latest_only`, one for each group and topic that has
 * an unfinished job or a dead letter, or that an older job set may still reach.
 * model/latest_only.h has the rules.
 *
 * Needs LATEST_ONLY_LEVEL. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_LATEST_H
#define BROKER_STATE_GROUND_LATEST_H

#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/pairs.h"

/* A job that waits outside its queue, to take the place of an older one. */
struct latest_job {
    struct body *body; /* a reference */
    struct group_origin origin;
};

struct latest_key {
    struct row row;           /* key: an id */
    struct pair digest;       /* of the group's name and the topic */
    uint64_t group;           /* its id; the row can outlast it */
    uint64_t newest;          /* the number of the newest job's message */
    uint64_t born;            /* the id of that job's set, or else `newest` */
    uint64_t letters_from;    /* dead letters with lower ids are outdated */
    struct latest_job *newer; /* NULL: none */
    uint64_t record;          /* lane_key() of the queued job's last record */
    uint64_t letter;          /* and of the topic's last dead letter; 0: none */
    uint8_t on_disk;          /* its records; two while it moves */
    bool lost_place;  /* a newer job cannot take the queued job's place */
    bool is_obsolete; /* another row has the topic, and the job never runs */
    bool is_kept;     /* it stays only for older job sets */

    bool is_purged;            /* only until the end of the command */
    struct group_entry *entry; /* the queued job, if in memory; derived */
};

struct latest {
    struct rows *rows;
    struct u64map by_id;
    struct u64map by_digest; /* those that are not obsolete, by digest.low */
    /* These two are by id. */
    struct ordered reviews;
    struct ordered lettered; /* those with a letter */
    struct ordered kept;     /* those with is_kept, by `born` and id */
    uint64_t large_bytes;    /* of the newer jobs of all groups; derived */
};

void latest_init(struct latest *all, struct rows *rs);
/* Releases no body. */
void latest_close(struct latest *all);

struct pair latest_digest(const struct group *g, struct bytes topic);
/* No key may have the same digest.low, except obsolete ones. */
struct latest_key *latest_add(struct latest *all, uint64_t id, uint64_t group,
                              struct pair digest);
/* These return NULL if there is none. The second compares only digest.low. */
struct latest_key *latest_get(const struct latest *all, uint64_t id);
struct latest_key *latest_find(const struct latest *all, struct pair digest);
void latest_make_obsolete(struct latest *all, struct latest_key *key);
void latest_set_letter(struct latest *all, struct latest_key *key,
                       uint64_t letter);
/* `born` must not change while a key is kept. */
void latest_set_kept(struct latest *all, struct latest_key *key, bool is_kept);
/* Sets `on_disk` of all keys to 0. */
void latest_forget_records(struct latest *all);
/* It must have no newer job. */
void latest_remove(struct latest *all, struct latest_key *key);

/* Returns NULL if the row is malformed. The caller counts the newer job, whose
 * body is NULL if that is lost. */
struct latest_key *latest_load(struct latest *all, struct bodies *bodies,
                               uint64_t id, struct bytes value);
void latest_rows(const struct latest *all, rows_visit_fn *fn, void *ctx);

#endif
