/* Configure-time check: exits with 0 if libraft hands the caller's own entry
 * array back in an update. Development versions after 0.22.1 keep that version
 * number, but return a copy that the caller must free. */
#include <raft.h>

int main(void)
{
    static struct raft raft;
    struct raft_update update;
    struct raft_event start = {.type = RAFT_START, .start.start_index = 1};
    if (raft_init(&raft, NULL, NULL, 1, "follower") != 0 ||
        raft_step(&raft, &start, &update) != 0) {
        return 2;
    }

    void *payload = raft_calloc(1, 8);
    struct raft_entry entry = {.term = 1,
                               .type = RAFT_COMMAND,
                               .buf = {.base = payload, .len = 8},
                               .batch = payload};
    struct raft_message message = {
        .type = RAFT_APPEND_ENTRIES,
        .server_id = 2,
        .server_address = "leader",
        .append_entries = {.term = 1, .entries = &entry, .n_entries = 1}};
    struct raft_event receive = {.type = RAFT_RECEIVE,
                                 .receive.message = &message};
    if (raft_step(&raft, &receive, &update) != 0 ||
        (update.flags & RAFT_UPDATE_ENTRIES) == 0) {
        return 2;
    }
    return update.entries.batch == &entry ? 0 : 1;
}
