#include "storaged/meta/service/meta_admission.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "cluster/meta/op_table.h"
#include "cluster/meta/session_number.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "common/op_flags.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/service/follower_room.h"
#include "storaged/meta/session/space_grants.h"
#include "storaged/state/space.h"

/* Estimated maximum disk space for an op, and for each of its extents. */
constexpr unsigned OP_BYTES = 8192;
constexpr unsigned EXTENT_BYTES = 128;

/* Estimated disk space for the rows that snapshots keep of one change. */
constexpr unsigned HISTORY_BYTES = 1024;

/* The free space that removals leave for deleting a snapshot: this fraction of
 * the reserve, up to a limit. */
constexpr unsigned LAST_RESERVE_DIVISOR = 8;
constexpr uint64_t LAST_RESERVE_MAX = UINT64_C(64) << 20;

/* An undo must work after removals have used their part, so it leaves only this
 * fraction of the last reserve. */
constexpr unsigned UNDO_RESERVE_DIVISOR = 4;

/* With more free space than this, shorter logs would gain little. */
constexpr uint64_t NEARLY_FULL_MAX = 2 * LAST_RESERVE_MAX;

/* Space is short if less than this fraction of the disk is free. One log of
 * each shard then gets the second fraction of that, or half of the reserve. */
constexpr unsigned SHORT_DIVISOR = 4;
constexpr unsigned LOG_DIVISOR = 32;

/* The reserve covers a smaller backlog of the shard. */
constexpr uint64_t BACKLOG_MIN = UINT64_C(256) << 10;

/* The old rows that snapshots keep of an op; 0: none that count. */
enum kept_rows {
    KEEPS_CHANGED = 1,
    KEEPS_REMOVED, /* they only move to the history, and grow slightly */
    KEEPS_ALWAYS,  /* as KEEPS_REMOVED, but also without snapshots */
};

struct meta_admission {
    struct meta_admission_config config; /* without its path */
    struct space space;                  /* owns its descriptor */
    struct space removal_space;  /* the same disk, with the last reserve */
    struct space undo_space;     /* the same disk, with a part of that */
    struct space log_space;      /* the same disk, until it is nearly full */
    struct space_grants *grants; /* owned */
    uint64_t total;              /* the size of the disk at the start */
};

static uint64_t room_for_extents(const Gabion__CommitWrites *op)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < op->n_file; i++) {
        const Gabion__FileWrite *file = op->file[i];

        bytes += EXTENT_BYTES * file->n_extent;
        for (size_t j = 0; j < file->n_extent; j++) {
            bytes += file->extent[j]->data.len;
        }
    }
    return bytes;
}

/* A commit without extents may be a truncation. */
static uint64_t room_for_commit(const Gabion__CommitWrites *op)
{
    uint64_t bytes = room_for_extents(op);

    return bytes > 0 ? OP_BYTES + bytes : 0;
}

static uint64_t room_for_publish(const Gabion__Publish *op)
{
    return (op->properties != nullptr ? op->properties->annotation.len +
                                            op->properties->access_acl.len
                                      : 0) +
           (op->content != nullptr ? room_for_extents(op->content) : 0);
}

static uint64_t room_for_create(const Gabion__Create *op)
{
    return OP_BYTES +
           (op->presets != nullptr ? op->presets->annotation.len : 0);
}

static uint64_t room_for_clone(const Gabion__Clone *op)
{
    return OP_BYTES + (op->borrowed != nullptr
                           ? room_for_extents(op->borrowed->content)
                           : 0);
}

static uint64_t room_for_annotate(const Gabion__Annotate *op)
{
    return op->annotation.len > op->expected.len ? OP_BYTES + op->annotation.len
                                                 : 0;
}

/* Bytes that the op adds to the database; 0 if it may free space. */
static uint64_t room_for(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_ROWS, SPACE, OP_BYTES);
}

/* A new object lock adds a row. It must work on a full cluster, but leave the
 * last reserve. Ending a lock is part of a removal. Sealing stops early, so
 * that a conversion that fails has room to unseal its tree. */
static enum kept_rows kept_by_retention(const Gabion__SetRetention *op)
{
    const Gabion__Retention *lock = op->retention;

    if (lock == nullptr) {
        return op->pin == GABION__PIN_CHANGE__PIN_SEAL ? KEEPS_CHANGED
                                                       : KEEPS_REMOVED;
    }
    return lock->until_ms != 0 ||
                   lock->hold == GABION__LEGAL_HOLD__LEGAL_HOLD_ON
               ? KEEPS_ALWAYS
               : KEEPS_REMOVED;
}

static bool changes_nothing(const Gabion__FileWrite *file)
{
    return file->n_extent + file->n_hole + file->n_preallocated == 0 &&
           file->end == 0 && !file->sets_size && file->set == nullptr &&
           file->mtime_ns == 0 && file->ctime_ns == 0;
}

/* With an empty commit, a mount asks for the state of a file whose data is in
 * doubt. It cannot stat or read the file without the reply. */
static enum kept_rows kept_by_commit(const Gabion__CommitWrites *op)
{
    if (op->n_object == 0 && op->n_file == 1 && changes_nothing(op->file[0])) {
        return 0;
    }
    return room_for_commit(op) == 0 ? KEEPS_REMOVED : KEEPS_CHANGED;
}

static enum kept_rows kept_rows_of(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_CLIENT_ROWS, HISTORY, 0);
}

/* While snapshots exist, every change grows the database. Removals may use most
 * of the reserve, and other changes a quarter. The rest remains for deleting a
 * snapshot, which needs no admission. */
static uint64_t room_for_history(const struct meta_admission *admission,
                                 const Gabion__SubmitRequest *request,
                                 enum kept_rows kind)
{
    const struct meta_db *db = shard_hold(admission->config.shard);
    bool has_snapshots = db != nullptr && meta_db_has_snapshots(db);
    uint64_t bytes = 0;

    if (db != nullptr) {
        shard_release(admission->config.shard);
    }
    for (size_t i = 0; has_snapshots && i < request->n_op; i++) {
        if (!request->op[i]->is_granted &&
            kept_rows_of(request->op[i]) == kind) {
            bytes += HISTORY_BYTES;
        }
    }
    return bytes;
}

/* Granted ops may use the reserve. A confined client is not trusted to stay
 * within its grant, so it may use only a part. */
static int take_granted(struct space *space, uint64_t session, uint64_t bytes)
{
    int rc = space_take(space, bytes, true);

    if (rc == -ENOSPC) {
        rc = session_number_client(session) != 0 ? space_take(space, 1, true)
                                                 : 0;
    }
    return rc;
}

/* A mount has reported success for a granted op. It cannot return a file's
 * lease until the shard has accepted the locks that it has granted under it. */
static bool is_trusted_grant(const Gabion__Op *op)
{
    return op->is_granted && session_number_client(op->session) == 0;
}

/* The bytes of the extents, inline data and values that the ops add. */
static uint64_t payload_of(const Gabion__SubmitRequest *request)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < request->n_op; i++) {
        uint64_t room = room_for(request->op[i]);

        bytes += room - MIN(room, OP_BYTES);
    }
    return bytes;
}

/* Admitted ops take their space only at later checkpoints, and the reserve
 * normally has room for this backlog. An undo may use most of the reserve, so
 * it is admitted only if the backlog fits too. Otherwise the disk could fill
 * up, and a replica could not even apply the deletion of a snapshot. */
static int take_for_undo(struct meta_admission *admission,
                         uint64_t bytes,
                         uint64_t payload)
{
    uint64_t backlog =
        payload > 0
            ? space_grants_backlog(admission->grants, payload, clock_mono_ms())
            : 0;

    return space_take(&admission->undo_space, MAX(bytes, backlog), false);
}

/* Whether the shard's backlog may take the space that seems to be free for
 * `bytes`. It is then stored, and the next attempt shows what is left. */
static bool waits_for_backlog(struct meta_admission *admission, uint64_t bytes)
{
    struct shard *shard = admission->config.shard;
    uint64_t backlog = bytes > 0 ? shard_backlog_size(shard) : 0;
    uint64_t available =
        backlog >= BACKLOG_MIN ? space_available(&admission->space) : 0;

    if (available < bytes || available >= bytes + 2 * backlog ||
        backlog < BACKLOG_MIN) {
        return false;
    }
    shard_store_backlog(shard);
    return true;
}

/* No other leader would have a majority with room either. */
static int take_on_followers(const struct meta_admission_config *config,
                             uint64_t bytes,
                             uint64_t granted)
{
    static struct log_limit limit;
    uint32_t shard = shard_number(config->shard);
    uint64_t dropped;
    int rc = config->followers != nullptr && bytes + granted > 0
                 ? follower_room_take(config->followers, shard, bytes, granted)
                 : 0;

    if (rc == -ENOSPC && log_limit_allow(&limit, 60000, &dropped)) {
        log_warn("too few replicas have disk space for metadata shard=%" PRIu32,
                 shard);
    }
    return rc == -EAGAIN ? -EREMCHG : rc;
}

int meta_admission_take(struct meta_admission *admission,
                        const Gabion__SubmitRequest *request)
{
    const struct meta_admission_config *config = &admission->config;
    static struct log_limit limit;
    uint64_t kept = room_for_history(admission, request, KEEPS_CHANGED);
    uint64_t removed = room_for_history(admission, request, KEEPS_REMOVED);
    uint64_t payload = payload_of(request);
    uint64_t granted = 0;
    uint64_t bytes = 0;
    uint64_t dropped;
    int rc;

    for (size_t i = 0; i < request->n_op; i++) {
        if (request->op[i]->is_granted) {
            granted += room_for(request->op[i]);
        } else {
            bytes += room_for(request->op[i]);
        }
        if (kept_rows_of(request->op[i]) == KEEPS_ALWAYS &&
            !is_trusted_grant(request->op[i])) {
            removed += HISTORY_BYTES;
        }
    }
    if (request->is_undo) {
        removed += bytes + kept;
        bytes = kept = 0;
    }
    if (waits_for_backlog(admission, bytes)) {
        return -EREMCHG;
    }
    rc = bytes > 0 ? space_take(&admission->space, bytes, false) : 0;
    if (rc == 0 && kept > 0) {
        rc = space_take(&admission->space, kept, true);
    }
    if (rc == 0 && removed > 0) {
        rc = request->is_undo
                 ? take_for_undo(admission, removed, payload)
                 : space_take(&admission->removal_space, removed, false);
    }
    if (rc == 0 && granted > 0) {
        rc = take_granted(&admission->space, request->op[0]->session, granted);
    }
    if (rc == 0 && payload > 0) {
        space_grants_admit(admission->grants, payload, clock_mono_ms());
    }
    if (rc < 0 && log_limit_allow(&limit, 60000, &dropped)) {
        log_warn("not enough disk space for metadata error=\"%s\"",
                 err_text(rc));
    }
    if (rc == -ENOSPC && config->resign != nullptr &&
        config->resign(config->resign_context, shard_number(config->shard),
                       bytes + kept + removed + granted)) {
        return -EREMCHG;
    }
    return rc != 0 ? rc : take_on_followers(config, bytes, granted);
}

int meta_admission_take_chunk(struct meta_admission *admission,
                              const Gabion__TxnRequest *request)
{
    static struct log_limit limit;
    uint64_t dropped;
    int rc;

    if (request->body_case != GABION__TXN_REQUEST__BODY_OP ||
        request->op->body_case != GABION__OP__BODY_MOVE_SLOTS ||
        request->op->move_slots->chunk == nullptr ||
        request->op->move_slots->chunk->is_last) {
        return 0;
    }
    rc = space_take(&admission->space,
                    OP_BYTES + 3 * gabion__op__get_packed_size(request->op),
                    false);
    if (rc < 0 && log_limit_allow(&limit, 60000, &dropped)) {
        log_warn("a move of slots waits for disk space on this node "
                 "shard=%" PRIu32 " error=\"%s\"",
                 shard_number(admission->config.shard), err_text(rc));
    }
    return rc;
}

int meta_admission_take_bytes(struct meta_admission *admission, uint64_t size)
{
    return space_take(&admission->space, size, false);
}

uint64_t meta_admission_log_room(struct meta_admission *admission)
{
    const struct meta_admission_config *config = &admission->config;
    uint64_t available = space_available(&admission->log_space);

    if (available == 0) {
        return 0;
    }
    return available >= admission->total / SHORT_DIVISOR
               ? UINT64_MAX
               : MAX(config->reserve / 2, available / LOG_DIVISOR) /
                         MAX(config->n_shards, 1) +
                     1;
}

/* The space above the reserve on this node, and on a majority. */
static uint64_t find_available(struct meta_admission *admission)
{
    const struct meta_admission_config *config = &admission->config;
    uint64_t own = space_available(&admission->space);
    uint64_t others =
        config->followers != nullptr
            ? follower_room_get(config->followers, shard_number(config->shard))
            : UINT64_MAX;

    return MIN(own, others);
}

uint64_t meta_admission_grant(struct meta_admission *admission,
                              uint64_t session,
                              bool is_wanted)
{
    return space_grants_renew(admission->grants, session,
                              is_wanted ? find_available(admission) : 0,
                              clock_mono_ms());
}

static uint64_t last_reserve(uint64_t reserve)
{
    return MIN(reserve / LAST_RESERVE_DIVISOR, LAST_RESERVE_MAX);
}

uint64_t meta_admission_spared(uint64_t reserve)
{
    return last_reserve(reserve) / UNDO_RESERVE_DIVISOR;
}

int meta_admission_new(const struct meta_admission_config *config,
                       struct meta_admission **ret_admission)
{
    struct meta_admission *admission = calloc(1, sizeof *admission);
    int dir = admission != nullptr ? fd_open_parent(config->path) : -ENOMEM;
    struct space_usage usage = { 0 };
    int removal_rc;
    int undo_rc;
    int log_rc;
    int rc;

    if (dir < 0) {
        free(admission);
        return dir;
    }
    admission->config = *config;
    admission->config.path = nullptr;
    rc = space_init(&admission->space, dir, config->reserve);
    removal_rc = space_init(&admission->removal_space, dir,
                            last_reserve(config->reserve));
    undo_rc = space_init(&admission->undo_space, dir,
                         meta_admission_spared(config->reserve));
    log_rc =
        space_init(&admission->log_space, dir,
                   MIN(config->reserve - config->reserve / 4, NEARLY_FULL_MAX));
    rc = rc != 0 ? rc : undo_rc;
    rc = rc != 0 ? rc : log_rc;
    rc = rc != 0 ? rc : space_measure(&admission->space, &usage);
    admission->total = usage.total;
    if (rc == 0) {
        rc = removal_rc != 0
                 ? removal_rc
                 : space_grants_new(config->reserve, &admission->grants);
    }
    if (rc != 0) {
        meta_admission_free(admission);
        return rc;
    }
    *ret_admission = admission;
    return 0;
}

void meta_admission_free(struct meta_admission *admission)
{
    if (admission != nullptr) {
        space_grants_free(admission->grants);
        space_close(&admission->log_space);
        space_close(&admission->undo_space);
        space_close(&admission->removal_space);
        space_close(&admission->space);
        (void)close(admission->space.fd);
        free(admission);
    }
}
