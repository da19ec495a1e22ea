/* The ids of all stored delayed messages, each with a 64-bit signature of its
 * topic, name, client id and user name. A search compares signatures in memory,
 * and reads only the likely matches from the disk.
 *
 * Once searches by topic have proved frequent, an index by topic is built, at
 * about 23 bytes a message. All of this is local to the node.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_IDS_H
#define BROKER_STATE_GROUND_DELAYED_IDS_H

#include "base/bytes.h"
#include "broker/state/ground/store/pairs.h"

/* The signature of a removed message whose row is still on the disk. */
#define DELAYED_GONE 0u

/* Zero-initialised is empty and valid. */
struct delayed_ids {
    struct pairs all;       /* id, signature */
    size_t gone;            /* of those */
    struct pairs by_topic;  /* the topic's part of the signature, id */
    uint64_t indexed_below; /* by_topic has the ids below this one */
    unsigned topic_searches;
    size_t topic_scans; /* calls that lacked the index since the last step */
};

struct delayed_fields {
    struct bytes topic, name, client_id, username;
};

struct delayed_pattern {
    uint64_t mask, bits;
};

enum delayed_search {
    DELAYED_SEARCH_FOUND,
    DELAYED_SEARCH_PAUSED, /* after about 0.1 ms; call again */
    DELAYED_SEARCH_ENDED,
};

/* Ids rise from call to call. NULL fields: the message is already gone. */
void delayed_ids_add(struct delayed_ids *ids, uint64_t id,
                     const struct delayed_fields *fields);
/* With `row_stays`, the id is marked as gone until delayed_ids_purge(). */
void delayed_ids_remove(struct delayed_ids *ids, uint64_t id, bool row_stays);
void delayed_ids_purge(struct delayed_ids *ids, uint64_t id);

/* The following functions ignore the messages that are gone. */
size_t delayed_ids_count(const struct delayed_ids *ids);
bool delayed_ids_has(const struct delayed_ids *ids, uint64_t id);

/* Begins a search. The pattern matches all messages with these fields, and a
 * few others. A field whose p is NULL matches anything. */
struct delayed_pattern delayed_ids_pattern(struct delayed_ids *ids,
                                           const struct delayed_fields *wanted);
bool delayed_ids_matches(const struct delayed_ids *ids,
                         struct delayed_pattern pattern, uint64_t id);
/* Advances *cursor to the next id that matches, or some way towards it. */
enum delayed_search delayed_ids_search(struct delayed_ids *ids,
                                       struct delayed_pattern pattern,
                                       uint64_t *cursor);

/* Advances *cursor over at most `max` ids, and returns their number. It returns
 * after about 0.1 ms, so that may be fewer, or none, before the end. */
uint64_t delayed_ids_skip(const struct delayed_ids *ids, uint64_t *cursor,
                          uint64_t max);

/* Builds a slice of the index by topic. Returns true if more is to be done. */
bool delayed_ids_step(struct delayed_ids *ids);

void delayed_ids_close(struct delayed_ids *ids);

#endif
