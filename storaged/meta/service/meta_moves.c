#include "storaged/meta/service/meta_moves.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/log.h"
#include "storaged/meta/query/meta_read_slots.h"
#include "storaged/meta/session/session_dormancy.h"

static void recall_lease(void *leases, const struct meta_lease_conflict *lease)
{
    lease_service_block(leases, lease);
}

/* The sessions may have any of the imported inodes open. One that never
 * attaches must not stay as a dormant session. */
static int add_sessions(struct meta_reader *reader, struct sessions *sessions)
{
    uint64_t *ids = nullptr;
    size_t n = 0;
    int rc = meta_read_sessions(reader, &ids, &n);

    for (size_t i = 0; i < n && (rc == 0 || rc == -EEXIST); i++) {
        rc = sessions_add(sessions, ids[i]);
        if (rc == 0) {
            sessions_allow_dormancy(sessions, ids[i], false);
        }
    }
    free(ids);
    sessions_forget_known(sessions);
    return rc == -EEXIST ? 0 : rc;
}

void meta_moves_applied(struct shard *shard,
                        struct sessions *sessions,
                        struct lease_service *leases,
                        const Gabion__MoveSlots *op)
{
    bool is_freeze = op->action == GABION__SLOT_ACTION__SLOTS_FREEZE;
    struct meta_reader *reader;
    int rc;

    if (!is_freeze && op->action != GABION__SLOT_ACTION__SLOTS_ACTIVATE &&
        (op->chunk == nullptr || !op->chunk->is_last)) {
        return;
    }
    /* A mount that woke here would rely on locks that the target has ended. */
    if (is_freeze) {
        sessions_deny_dormancy(sessions);
    }
    rc = shard_reader_take(shard, &reader);
    if (rc == 0) {
        rc = is_freeze ? meta_read_leases(reader, recall_lease, leases)
                       : add_sessions(reader, sessions);
        shard_reader_release(shard, reader);
    }
    if (rc != 0 && rc != -EREMCHG) {
        log_warn("cannot prepare the handover of slots shard=%" PRIu32
                 " move=%" PRIu64 " error=\"%s\"",
                 shard_number(shard), op->move->number, err_text(rc));
    }
}
