/* Named values that all nodes agree on. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_SETTINGS_H
#define BROKER_STATE_MODEL_SETTINGS_H

#include "broker/state/model/events.h"

/* Value of a setting; empty when there is none. */
struct bytes machine_setting(const struct machine *m, struct bytes name);
/* A setting as a decimal number; 0 if it is absent or not one. */
uint64_t settings_number(const struct machine *m, const char *name);
/* The leader stores the bytes from which the default of dedup_max follows. */
#define DEDUP_MEMORY_SETTING "dedup_memory_auto"
/* The leader stores 1 while the disks are full below queue_disk_max. */
#define FULL_DISKS_SETTING "queue_disk_full"
/* The default of queue_disk_max, as a leader has derived it; 0 if unknown. */
uint64_t settings_disk_auto(const struct machine *m);
/* The lower of queue_disk_max and its default, in bytes; UINT64_MAX if neither
 * is known. */
uint64_t settings_disk_bound(const struct machine *m);
/* Those whose names begin with `prefix`, in order of name; fn returns false to
 * stop. */
void machine_settings_list(const struct machine *m, struct bytes prefix,
                           bool (*fn)(void *ctx, struct bytes name,
                                      struct bytes value),
                           void *ctx);
/* The same from the name `from` on, which begins with `prefix`. */
void machine_settings_list_from(
    const struct machine *m, struct bytes prefix, struct bytes from,
    bool (*fn)(void *ctx, struct bytes name, struct bytes value), void *ctx);
/* How many names begin with `prefix`. Sets *name to a view of the one that has
 * `rank` of them before it, if there is one. */
size_t machine_settings_seek(const struct machine *m, struct bytes prefix,
                             uint64_t rank, struct bytes *name);

/* The stored form of a setting, a row of ROW_SETTING. The views point into
 * `row`. False if it is malformed. */
bool setting_row_read(struct bytes row, struct bytes *name,
                      struct bytes *value);
void setting_row_write(struct buf *out, struct bytes name, struct bytes value);
/* The machine assigns row keys from 65,536 on. These are free for settings
 * that are added to a stored state. */
#define SETTING_OFFLINE_KEY 0U
#define SETTING_FROZEN_KEY  1U

#endif
