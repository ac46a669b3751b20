/* The rules that an administrator has set on a directory. */
#include <assert.h>

#include "proto/stubs.pb-c.h"

#include "client/quota/quotas.h"
#include "client/whole/whole_impl.h"

/* session_has_trash() lags behind a new rule, so the shard is always queried.
 */
static int has_trash_rule(struct client *client,
                          uint64_t directory,
                          bool *ret_has)
{
    Gabion__ReadTrashReply *reply = nullptr;
    int rc = CALL_READ_TRASH(meta_to_inode(client->meta, directory), &reply,
                             .directory = directory);

    for (size_t i = 0; rc == 0 && i < reply->n_rule; i++) {
        if (reply->rule[i]->ino == directory) {
            *ret_has = reply->rule[i]->is_set;
        }
    }
    gabion__read_trash_reply__free_unpacked(reply, nullptr);
    return rc;
}

static int has_schedule(struct client *client,
                        uint64_t directory,
                        bool *ret_has)
{
    Gabion__ListSnapshotsReply *reply = nullptr;
    int rc =
        CALL_LIST_SNAPSHOTS(meta_to_shard(client->meta, 0), &reply,
                            .lists_schedules = true, .after = directory - 1);

    *ret_has = rc == 0 && reply->n_schedule > 0 &&
               reply->schedule[0]->directory == directory;
    gabion__list_snapshots_reply__free_unpacked(reply, nullptr);
    return rc;
}

int fs_whole_has_rule(struct client *client,
                      uint64_t directory,
                      enum property property,
                      bool *ret_has)
{
    *ret_has = false;
    if (property == PROPERTY_QUOTA) {
        return quotas_has_own(client->quotas, directory, ret_has);
    }
    if (property == PROPERTY_TRASH_RULE) {
        return has_trash_rule(client, directory, ret_has);
    }
    assert(property == PROPERTY_SCHEDULE);
    return has_schedule(client, directory, ret_has);
}
