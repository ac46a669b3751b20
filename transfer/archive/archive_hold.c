#include "transfer/archive/archive_hold.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

bool archive_hold_is_set(const Gabion__Snapshot *snapshot, const char *name)
{
    for (size_t i = 0; i < snapshot->n_hold; i++) {
        if (strcmp(snapshot->hold[i], name) == 0) {
            return true;
        }
    }
    return false;
}

int archive_hold_only(const struct snapshot_client *cluster,
                      const char *name,
                      const Gabion__Snapshot *a,
                      const Gabion__Snapshot *b,
                      struct errmsg *msg)
{
    Gabion__ListSnapshotsReply *list = nullptr;
    char hold[NAME_MAX + 1];
    int rc = snapshot_client_list(cluster, false, &list, msg);

    (void)snprintf(hold, sizeof hold, "%s", name);
    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        uint64_t id = list->snapshot[i]->id;
        bool is_wanted =
            (a != nullptr && a->id == id) || (b != nullptr && b->id == id);

        if (is_wanted == archive_hold_is_set(list->snapshot[i], name)) {
            continue;
        }
        rc = snapshot_client_change(
            cluster,
            &CHANGE_SNAPSHOT_REQUEST(
                    .action = is_wanted
                                  ? GABION__SNAPSHOT_ACTION__SNAPSHOT_HOLD
                                  : GABION__SNAPSHOT_ACTION__SNAPSHOT_RELEASE,
                    .id = id, .name = hold),
            nullptr, msg);
    }
    snapshot_list_free(list);
    return rc;
}
