/* Builds a sound state from a damaged one, offline:
 *
 *   copy.c     copies every table; a placeholder replaces a damaged message
 *   mend.c     replaces lost sessions, groups and lanes by substitutes
 *   salvage.c  loads the copy, and replays the log on it
 *   prune.c    removes the placeholders, wherever the log has taken them
 *
 * A placeholder is a message whose payload starts with a random marker. If it
 * has the size and the header of the original, the replay is exact. Otherwise,
 * and after a gap in the log, the queues may differ from those that later
 * commands refer to. The commands that remove messages by position are skipped
 * then, so that a message can be duplicated, but not silently lost.
 *
 * One thread. The first error is final. */
#ifndef BROKER_STATE_SALVAGE_SALVAGE_H
#define BROKER_STATE_SALVAGE_SALVAGE_H

#include "broker/state/machine/machine.h"
#include "broker/state/stalls/observer.h"

/* Damaged messages beyond this many make a salvage fail. */
#define SALVAGE_DAMAGED_MAX 1000000u

enum salvage_place {
    SALVAGE_SESSION,      /* name: the client id */
    SALVAGE_GROUP,        /* name: the group's subscription */
    SALVAGE_DEAD_LETTERS, /* the same */
    SALVAGE_OVERFLOW,     /* name: a queue that an inexact replay has filled */
    SALVAGE_RETAINED,     /* name: the topic, which may be damaged or empty */
    SALVAGE_DELAYED,      /* the same */
    SALVAGE_FANOUT,       /* the same; for the receivers that still lacked it */
    SALVAGE_WILL,         /* name: the client id */
    /* These have lost only their queue. name: its substitute */
    SALVAGE_MOVED_TO_SESSION,
    SALVAGE_MOVED_TO_GROUP,
    SALVAGE_PLACES
};

struct salvage_loss {
    enum salvage_place place;
    struct buf name;
    uint64_t count;
};

struct salvage_report {
    struct salvage_loss *losses; /* sorted; one for each place and name */
    size_t loss_count;
    uint64_t damaged_rows;
    uint64_t repaired_rows;   /* of those: one flipped bit, and no loss */
    uint64_t lost_key_pages;  /* of those: each had up to DEDUP_PAGE_KEYS */
    uint64_t lost_name_pages; /* likewise, with up to ENDED_PAGE_NAMES */
    uint64_t lost_rows[TABLE_MAX]; /* of those: no messages; by table */
    /* Of an inexact replay: the commands that were skipped, and the messages
     * that were refused, which may have happened the first time too. */
    uint64_t skipped_commands, refused_messages;
};

struct salvage;

struct salvage *salvage_create(void);
void salvage_destroy(struct salvage *s);

/* The observer sees the commands of the replay, and may skip some. */
void salvage_observe(struct salvage *s,
                     const struct machine_observer *observer);
/* The state that will be loaded lacks so many rows, whose keys are unknown. */
void salvage_note_missing(struct salvage *s, uint8_t table, uint64_t rows);
/* Copies `from` to `to`, which is empty and stays open until salvage_finish()
 * has returned, or until this call fails. Returns as salvage_finish(). */
int salvage_load(struct salvage *s, struct tables *from, struct tables *to,
                 char *error);
/* Call before the replay, with the entry of the checkpoint. Restores the last
 * id, and the lost groups that a setting declares. */
void salvage_resume(struct salvage *s, const struct machine_at *at);
/* For the log's events other than commands. */
struct machine *salvage_machine(struct salvage *s);
void salvage_apply(struct salvage *s, const struct machine_at *at,
                   struct bytes batch);
/* Log entries are missing at this point. */
void salvage_gap(struct salvage *s);
/* Stores the state as a checkpoint at `position`, whose entry is `at`, and
 * checks that it loads. Returns 0 or the first error, with a message in `error`
 * (256 bytes). ERR_CORRUPT: the damage is of a kind that needs a backup. */
int salvage_finish(struct salvage *s, const struct machine_at *at,
                   struct bytes position, char *error);
/* Valid after salvage_finish() has succeeded. */
const struct salvage_report *salvage_report(const struct salvage *s);

#endif
