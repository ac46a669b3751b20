#include "cluster/snapshot/mirror_hold.h"

#include <ctype.h>
#include <string.h>

#include "cluster/snapshot/snapshot_rules.h"

constexpr int64_t PATIENCE_MS = INT64_C(24) * 3600 * 1000;

bool mirror_hold_is_of_mirror(const char *hold)
{
    return strncmp(hold, MIRROR_HOLD_PREFIX, strlen(MIRROR_HOLD_PREFIX)) == 0;
}

/* A schedule may have deleted the first snapshots that the mirror has missed.
 * The age of the held one therefore counts once it has missed several. */
bool mirror_hold_is_left_behind(const Gabion__ListSnapshotsReply *list,
                                size_t index,
                                const char *hold)
{
    const Gabion__Snapshot *held = list->snapshot[index];
    int64_t since_ms = list->now_ms;
    size_t n_missed = 0;

    if (!mirror_hold_is_of_mirror(hold)) {
        return false;
    }
    for (size_t i = index + 1; i < list->n_snapshot; i++) {
        const Gabion__Snapshot *newer = list->snapshot[i];

        if (newer->directory != held->directory) {
            continue;
        }
        if (snapshot_has_hold(newer, hold)) {
            return false;
        }
        since_ms = ++n_missed == 1 ? newer->created_ms : held->created_ms;
    }
    return list->now_ms - since_ms > PATIENCE_MS;
}

struct errmsg mirror_hold_describe(const char *path,
                                   const char *snapshot,
                                   const char *hold,
                                   const char *owner)
{
    struct errmsg text;

    errmsg_set(&text,
               "%s holds a snapshot, which keeps deleted data; if that mirror "
               "is gone, run gabion snapshot release %.200s@%s %s",
               owner, path, snapshot, hold);
    for (char *c = text.text; *c != '\0'; c++) {
        if (iscntrl((unsigned char)*c)) {
            *c = '?';
        }
    }
    return text;
}
