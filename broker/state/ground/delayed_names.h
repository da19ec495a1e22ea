/* The indexes of pending messages by name. They follow from the rows, and are
 * not stored. They hold keyed hashes, so a search may also yield other
 * messages, and the caller compares the texts.
 *
 * A message is also indexed by its name and topic, but only if another message
 * has its name. So a name that is unique costs one entry.
 *
 * Private to delayed.c. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_NAMES_H
#define BROKER_STATE_GROUND_DELAYED_NAMES_H

#include "broker/state/ground/delayed.h"

/* Zero-initialized, it is empty and valid. */
struct delayed_names {
    struct pairs by_name;  /* hash of name and user, id */
    struct pairs by_topic; /* hash of name and topic, id */
    /* The entries of both, in order of id, until the load ends. */
    struct pair *loaded_names, *loaded_topics;
    size_t loaded_count, names_cap, topics_cap;
};

/* These take messages that have a name. The first one returns 0, or the id of
 * the message that had this name alone; pass that to delayed_names_share(). */
uint64_t delayed_names_add(struct delayed_names *names,
                           const struct delayed_view *v);
void delayed_names_share(struct delayed_names *names,
                         const struct delayed_view *v);
void delayed_names_remove(struct delayed_names *names,
                          const struct delayed_view *v);
/* In order of id. Call delayed_names_loaded() after the last one. */
void delayed_names_load(struct delayed_names *names,
                        const struct delayed_view *v);
void delayed_names_loaded(struct delayed_names *names);

/* Valid until the next change. */
struct name_search {
    const struct pairs *index;
    struct pairs_pos pos;
    uint64_t hash, mask;
};
/* API callers have an empty user name. Yields ids in rising order. */
struct name_search delayed_names_of_user(const struct delayed_names *names,
                                         struct bytes username,
                                         struct bytes name);
/* Yields ids in an order that differs between nodes. */
struct name_search delayed_names_of_anyone(const struct delayed_names *names,
                                           struct bytes name);
/* Yields ids in rising order. */
struct name_search delayed_names_with_topic(const struct delayed_names *names,
                                            struct bytes name,
                                            struct bytes topic);
/* Returns 0 at the end. */
uint64_t name_search_next(struct name_search *search);
/* Starts to load the memory that delayed_names_of_user() will read. */
void delayed_names_prefetch(struct delayed_names *names, struct bytes username,
                            struct bytes name);

void delayed_names_close(struct delayed_names *names);

#endif
