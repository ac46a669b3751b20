/* libraft does not export its version, and the code that follows 0.22.1 has the
 * same number and soname. That code changes who frees entries and memberships,
 * so a group of one is run to see who owns the entries of an update. */
#include "storaged/raft/raft_library.h"

#include <errno.h>
#include <stdint.h>

#include <raft.h>

/* The sole voter of a snapshot leads at once. */
static int start_alone(struct raft *raft)
{
    struct raft_snapshot_metadata snapshot = { .index = 1,
                                               .term = 1,
                                               .configuration_index = 1 };
    struct raft_event event = {
        .type = RAFT_START,
        .start = { .term = 1, .metadata = &snapshot, .start_index = 2 }
    };
    struct raft_update update;

    raft_configuration_init(&snapshot.configuration);
    if (raft_configuration_add(&snapshot.configuration, 1, "1", RAFT_VOTER) !=
        0) {
        return -ENOMEM;
    }
    return raft_step(raft, &event, &update) == 0 &&
                   raft_state(raft) == RAFT_LEADER
               ? 0
               : -ENOTSUP;
}

/* Version 0.22.1 hands back the caller's own array, and later ones a copy. */
static bool lends_entries(struct raft *raft)
{
    uint64_t data = 0;
    struct raft_entry entry = { .term = raft_current_term(raft),
                                .type = RAFT_COMMAND,
                                .buf = { &data, sizeof data },
                                .batch = &data };
    struct raft_event event = { .type = RAFT_SUBMIT, .submit = { &entry, 1 } };
    struct raft_update update;

    return raft_step(raft, &event, &update) == 0 &&
           (update.flags & RAFT_UPDATE_ENTRIES) != 0 &&
           update.entries.batch == &entry;
}

int raft_library_check(struct errmsg *msg)
{
    struct raft raft = { 0 };
    int rc = raft_init(&raft, nullptr, nullptr, 1, "1") == 0 ? 0 : -ENOMEM;

    if (rc == 0) {
        rc = start_alone(&raft);
        rc = rc == 0 && !lends_entries(&raft) ? -ENOTSUP : rc;
        raft_close(&raft, nullptr);
    }
    if (rc == -ENOTSUP) {
        errmsg_set(msg, "the installed libraft differs from version 0.22.1, so "
                        "metadata could be lost: install that version");
    } else if (rc != 0) {
        errmsg_set(msg, "cannot start: %s", err_text(rc));
    }
    return rc;
}
