/* cmake/libraft.cmake compiles this file alone, so it may use only
 * libraft. */
#include "cluster/raft/library_check.h"

#include <raft.h>

#define PAYLOAD_BYTES 8

/* Release 0.22.1 hands the caller's own entry array back in an update. Later
 * development versions return a copy that the caller must free. */
static bool borrows_entries(struct raft *raft)
{
    void *payload = raft_calloc(1, PAYLOAD_BYTES);
    struct raft_entry entry = {.term = 1,
                               .type = RAFT_COMMAND,
                               .buf = {.base = payload, .len = PAYLOAD_BYTES},
                               .batch = payload};
    struct raft_message message = {
        .type = RAFT_APPEND_ENTRIES,
        .server_id = 2,
        .server_address = "leader",
        .append_entries = {.term = 1, .entries = &entry, .n_entries = 1}};
    struct raft_event start = {.type = RAFT_START, .start.start_index = 1};
    struct raft_event receive = {.type = RAFT_RECEIVE,
                                 .receive.message = &message};
    struct raft_update update;
    bool borrows = raft_step(raft, &start, &update) == 0 &&
                   raft_step(raft, &receive, &update) == 0 &&
                   (update.flags & RAFT_UPDATE_ENTRIES) != 0 &&
                   update.entries.batch == &entry;
    if (borrows) {
        raft_free(payload);
    }
    return borrows;
}

const char *libraft_mismatch(void)
{
    /* The second element is space for a version with a larger struct. */
    struct raft raft[2] = {0};
    if (raft_init(raft, NULL, NULL, 1, "follower") != 0) {
        return "a version that cannot be initialized";
    }
    const char *mismatch = NULL;
    /* Only older versions set this field. They abort in raft_step(), because
     * their events have other numbers. */
    if (raft->snapshot._threshold != 0) {
        mismatch = "version 0.22.0 or older";
    } else if (!borrows_entries(raft)) {
        mismatch = "a version after 0.22.1";
    }
    raft_close(raft, NULL);
    return mismatch;
}
