#include "storaged/extract/shard_copies.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/local_dir.h"
#include "common/log.h"
#include "proto/metadata.pb-c.h"
#include "storaged/convert/page_convert.h"
#include "storaged/extract/file_copy.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_txn.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/sql/page_scrub.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/page_vfs.h"

constexpr unsigned STATE_COMMITTED = 2; /* as in TxnReply */

/* -------------------------------------------------------------------- applying
 */

/* Apply a batch as the next entry. */
static int apply_next(struct meta_db *db, const Gabion__Batch *batch)
{
    struct apply_results results = { nullptr, 0 };
    int rc = meta_db_begin(db);

    if (rc != 0) {
        return rc;
    }
    rc = apply_entry(db, meta_db_applied(db) + 1, batch, &results);
    apply_results_free(&results);
    if (rc == 0) {
        rc = meta_db_commit(db);
    }
    if (rc != 0) {
        meta_db_rollback(db);
    }
    return rc;
}

static int apply_op(struct meta_db *db, Gabion__Op *op)
{
    Gabion__Batch batch = GABION__BATCH__INIT;

    batch.version = APPLY_VERSION;
    batch.op = &op;
    batch.n_op = 1;
    return apply_next(db, &batch);
}

/* Apply an entry of the log, if it is the next one. */
static int replay_entry(struct meta_db *db, const struct log_entry *entry)
{
    Gabion__Batch none = GABION__BATCH__INIT;
    Gabion__Batch *batch;
    int rc;

    if (entry->index <= meta_db_applied(db)) {
        return 0;
    }
    if (entry->index != meta_db_applied(db) + 1) {
        return -EBADMSG;
    }
    if (entry->kind != ENTRY_OPS) {
        return apply_next(db, &none);
    }
    batch =
        gabion__batch__unpack(nullptr, entry->data->size, entry->data->data);
    rc = batch != nullptr ? apply_next(db, batch) : -EBADMSG;
    gabion__batch__free_unpacked(batch, nullptr);
    return rc;
}

/* Load the replica's log and note its last term and index. Errors: -ENOENT
 * there is no log; those of raft_log_load() */
static int read_log(struct shard_copy *copy,
                    struct raft_log *log,
                    struct raft_saved *ret_saved)
{
    struct errmsg msg = { "" };
    int rc = log != nullptr
                 ? raft_log_load(log, copy->id.shard, ret_saved, &msg)
                 : -ENOENT;

    if (rc == 0) {
        size_t n = ret_saved->n_entries;

        copy->term =
            n > 0 ? ret_saved->entries[n - 1].term : ret_saved->snapshot.term;
        copy->index =
            n > 0 ? ret_saved->entries[n - 1].index : ret_saved->snapshot.index;
    }
    return rc;
}

/* Apply the log to the replica, unless reading the log has failed (`rc`). If
 * there is a gap between database and log, the database stays as it is. */
static void replay(struct shard_copy *copy,
                   const struct raft_saved *saved,
                   int rc)
{
    for (size_t i = 0; i < saved->n_entries && rc == 0; i++) {
        rc = replay_entry(copy->db, &saved->entries[i]);
    }
    if (rc == 0 && meta_db_applied(copy->db) < copy->index) {
        rc = -EBADMSG;
    }
    copy->index = meta_db_applied(copy->db);
    if (rc != 0) {
        copy->term = 0;
        log_warn("the last changes may be missing shard=%" PRIu32
                 " dir=%s error=\"%s\"",
                 copy->id.shard, copy->dir, err_text(rc));
    }
}

/* --------------------------------------------------------------------- copying
 */

static void copy_close(struct shard_copy *copy)
{
    meta_reader_close(copy->reader);
    meta_db_close(copy->db);
    if (copy->path != nullptr) {
        file_copy_remove(copy->path);
    }
    free(copy->path);
    *copy = (struct shard_copy){ .path = nullptr };
}

/* The Raft log in the directory `meta`; NULL: none that can be read. */
static struct raft_log *open_log(const struct shard_copies *copies,
                                 const char *meta,
                                 const char *path)
{
    struct raft_log *log = nullptr;
    struct errmsg msg = { "" };
    char *original = nullptr;
    int rc = asprintf(&original, "%s/raft.db", meta) < 0 ? -ENOMEM : 0;

    if (rc == 0) {
        rc = file_copy_database(original, path);
        free(original);
    }
    if (rc == 0) { /* each row has a checksum: use those that are intact */
        rc = page_seal_remove(path);
    }
    if (rc == 0) {
        rc = page_convert(path, false);
    }
    if (rc == 0) {
        rc = raft_log_open(path, copies->cluster, &log, &msg);
    }
    if (rc != 0) {
        log_warn("cannot read the Raft log, the last changes may be missing "
                 "dir=%s error=\"%s\"",
                 meta, msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    return log;
}

/* Copy a shard's database and verify its pages. A damaged one is no error: its
 * intact pages remain readable. */
static int copy_database(const char *original, struct shard_copy *copy)
{
    int rc;

    file_copy_remove(copy->path);
    rc = file_copy_database(original, copy->path);
    if (rc == 0) {
        rc = page_convert_shard_copy(copy->path);
    }
    if (rc == 0) {
        rc = page_scrub_closed(copy->path);
    }
    copy->is_damaged = rc == -EBADMSG;
    if (copy->is_damaged) {
        log_warn("a replica is damaged file=%s", original);
    }
    return rc == 0 || copy->is_damaged ? page_seal_remove(copy->path) : rc;
}

/* Read the database's cluster and shard ids. Errors: -ENOENT it does not exist;
 * -ESTALE it belongs to another cluster; others: it is unreadable */
static int identify(struct shard_copies *copies,
                    const char *original,
                    struct shard_copy *copy,
                    struct errmsg *msg)
{
    uint64_t cluster = 0;
    int rc;

    (void)page_vfs_name(PAGE_VFS_PLAIN); /* make it the default */
    rc = meta_db_identify(original, &cluster, &copy->id, msg);
    /* A release without checksums may have written it last. */
    if (rc == -EBADMSG && copy_database(original, copy) == 0) {
        msg->text[0] = '\0';
        rc = meta_db_identify(copy->path, &cluster, &copy->id, msg);
    }
    if (rc == 0 && copies->cluster == 0) {
        copies->cluster = cluster;
    }
    if (rc == 0 && cluster != copies->cluster) {
        errmsg_set(msg,
                   "%s belongs to cluster %016" PRIx64
                   ", the other directories to cluster %016" PRIx64,
                   original, cluster, copies->cluster);
        return -ESTALE;
    }
    return rc == 0 && copy->id.shard >= SHARDS_MAX ? -EBADMSG : rc;
}

/* Whether to take `a` rather than `b`. */
static bool is_better(const struct shard_copy *a, const struct shard_copy *b)
{
    if (b->db != nullptr && a->is_outdated != b->is_outdated) {
        return a->is_outdated ? a->index > b->index : a->index >= b->index;
    }
    if (b->db == nullptr || a->is_damaged != b->is_damaged) {
        return b->db == nullptr || b->is_damaged;
    }
    return a->term == b->term || a->term == 0 || b->term == 0
               ? a->index > b->index
               : a->term > b->term;
}

/* Build the paths of a shard's replica and of its copy. Errors: -ENOMEM */
static int name_files(const char *meta,
                      const char *scratch,
                      uint32_t shard,
                      size_t number,
                      char **ret_original,
                      char **ret_copy)
{
    if (asprintf(ret_original, "%s/shard-%" PRIu32 ".db", meta, shard) < 0) {
        return -ENOMEM;
    }
    if (asprintf(ret_copy, "%s/shard-%" PRIu32 "-%zu.db", scratch, shard,
                 number) < 0) {
        free(*ret_original);
        return -ENOMEM;
    }
    return 0;
}

/* Copy the replica's database, open it, and bring it up to date. */
static int open_copy(const struct shard_copies *copies,
                     const char *original,
                     const struct raft_saved *saved,
                     int log_rc,
                     struct shard_copy *copy,
                     struct errmsg *msg)
{
    int rc = copy_database(original, copy);

    if (rc == 0) {
        rc = meta_db_open(copy->path, copies->cluster, &copy->id, &copy->db,
                          msg);
    }
    if (rc == 0) {
        replay(copy, saved, log_rc);
        rc = meta_db_check(copy->db);
        copy->is_damaged = copy->is_damaged || (rc != 0 && rc != -ENOEXEC);
    }
    return rc == -ENOSPC || rc == -ENOMEM || copy->db == nullptr ? rc : 0;
}

/* Copy the replica if it is better than the best one so far. */
static int copy_replica(struct shard_copies *copies,
                        const char *original,
                        struct raft_log *log,
                        struct shard_copy *copy,
                        struct errmsg *msg)
{
    struct shard_copy *known = &copies->shards[copy->id.shard];
    struct raft_saved saved = { 0 };
    int log_rc = read_log(copy, log, &saved);
    int rc = 0;

    if (log_rc != 0 || is_better(copy, known)) {
        rc = open_copy(copies, original, &saved, log_rc, copy, msg);
    }
    raft_saved_close(&saved);
    if (rc == 0 && copy->db != nullptr && is_better(copy, known)) {
        copy_close(known);
        *known = *copy;
        *copy = (struct shard_copy){ .path = nullptr };
    }
    return rc;
}

/* The Raft log of one data directory. */
struct log_copy {
    char *meta;           /* owned: the directory of the original */
    char *path;           /* owned: of the copy */
    struct raft_log *log; /* owned; NULL until it is opened */
};

/* Identify the replica of one shard, and keep it if it is the best so far. The
 * log is opened once the cluster id is known. */
static int take_replica(struct shard_copies *copies,
                        const char *original,
                        struct log_copy *log,
                        struct shard_copy *copy,
                        struct errmsg *msg)
{
    int rc = identify(copies, original, copy, msg);

    if (rc == 0 && log->log == nullptr) {
        log->log = open_log(copies, log->meta, log->path);
    }
    if (rc == 0) {
        rc = copy_replica(copies, original, log->log, copy, msg);
    }
    copy_close(copy);
    if (rc == 0 || rc == -ENOENT) {
        return 0;
    }
    if (rc == -ESTALE || rc == -ENOSPC || rc == -ENOMEM) {
        return rc;
    }
    log_warn("a replica cannot be read file=%s error=\"%s\"", original,
             msg->text[0] != '\0' ? msg->text : err_text(rc));
    msg->text[0] = '\0';
    return 0;
}

static bool has_shards(const char *meta)
{
    LOCAL_NAMES(names, meta, "shard-*.db", alphasort);

    return names.n > 0;
}

/* The directory with the replicas of `parent`/`name`, to be freed; NULL: out of
 * memory. If it has none itself, these are the ones that were last moved aside
 * with a damaged Raft log (storaged/scrub/db_files.h). */
static char *find_meta(const char *parent, const char *name)
{
    char *meta;

    if (asprintf(&meta, "%s/%s", parent, name) < 0) {
        return nullptr;
    }
    LOCAL_NAMES(names, meta, "damaged-*", alphasort);

    for (size_t i = names.n; i-- > 0 && meta != nullptr && !has_shards(meta);) {
        free(meta);
        if (asprintf(&meta, "%s/%s/%s", parent, name,
                     names.entries[i]->d_name) < 0) {
            meta = nullptr;
        }
    }
    return meta;
}

static int add_meta(struct shard_copies *copies,
                    const char *dir,
                    const char *name,
                    const char *scratch,
                    struct errmsg *msg)
{
    struct log_copy log = { .meta = find_meta(dir, name) };
    size_t number = copies->n_sources++;
    int rc = 0;

    if (log.meta == nullptr ||
        asprintf(&log.path, "%s/raft-%zu.db", scratch, number) < 0) {
        free(log.meta);
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        struct shard_copy copy = { .dir = dir,
                                   .is_outdated = strcmp(name, "meta") != 0 };
        char *original = nullptr;

        rc = name_files(log.meta, scratch, i, number, &original, &copy.path);
        if (rc == 0) {
            rc = take_replica(copies, original, &log, &copy, msg);
            free(original);
        }
    }
    raft_log_close(log.log);
    file_copy_remove(log.path);
    free(log.path);
    free(log.meta);
    return rc;
}

/* Replicas that were moved aside as outdated (storaged/server_step.h) are the
 * better ones until their successors have caught up. */
int shard_copies_add(struct shard_copies *copies,
                     const char *dir,
                     const char *scratch,
                     struct errmsg *msg)
{
    LOCAL_NAMES(names, dir, "meta-outdated-*", alphasort);
    int rc = add_meta(copies, dir, "meta", scratch, msg);

    for (size_t i = names.n; i-- > 0 && rc == 0;) {
        rc = add_meta(copies, dir, names.entries[i]->d_name, scratch, msg);
    }
    return rc;
}

/* ------------------------------------------------------------------- finishing
 */

/* Whether the coordinator has committed the transaction. A transaction that it
 * has no record of is aborted. `*ret_n_ops`: as in TxnFinish. */
static bool is_committed(struct shard_copies *copies,
                         const struct txn_intent *intent,
                         uint32_t *ret_n_ops)
{
    struct txn_records records = { 0 };
    bool is = false;

    if (intent->coordinator >= SHARDS_MAX ||
        copies->shards[intent->coordinator].db == nullptr ||
        meta_read_txns(copies->shards[intent->coordinator].reader, &records) !=
            0) {
        copies->n_undecided++;
        return false;
    }
    for (size_t i = 0; i < records.n_txns; i++) {
        if (records.txns[i].number == intent->number) {
            is = records.txns[i].state == STATE_COMMITTED;
            *ret_n_ops = records.txns[i].parts->n_ops;
        }
    }
    txn_records_close(&records);
    return is;
}

static int finish_part(struct meta_db *db,
                       const struct txn_intent *part,
                       bool is_committed,
                       uint32_t n_ops)
{
    Gabion__TxnFinish body = GABION__TXN_FINISH__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.coordinator = part->coordinator;
    body.number = part->number;
    body.part = part->part;
    body.commit = is_committed;
    body.n_ops = n_ops;
    op.body_case = GABION__OP__BODY_TXN_FINISH;
    op.txn_finish = &body;
    return apply_op(db, &op);
}

/* Resolve the parts that the shard has prepared for other coordinators. */
static int finish_intents(struct shard_copies *copies, struct shard_copy *copy)
{
    struct txn_records records = { 0 };
    int rc = meta_read_txns(copy->reader, &records);

    for (size_t i = 0; i < records.n_intents && rc == 0; i++) {
        uint32_t n_ops = 0;
        bool is_done = is_committed(copies, &records.intents[i], &n_ops);

        rc = finish_part(copy->db, &records.intents[i], is_done, n_ops);
    }
    txn_records_close(&records);
    return rc;
}

/* Resolve the transactions that the shard coordinates: abort the uncommitted
 * ones, and release the locks of the committed ones. */
static int finish_own(struct shard_copy *copy)
{
    struct txn_records records = { 0 };
    int rc = meta_read_txns(copy->reader, &records);

    for (size_t i = 0; i < records.n_txns && rc == 0; i++) {
        const struct txn_record *txn = &records.txns[i];
        struct txn_intent last = { copy->id.shard,
                                   txn->parts != nullptr ? txn->parts->last : 0,
                                   txn->number };
        Gabion__TxnAbort body = GABION__TXN_ABORT__INIT;
        Gabion__Op op = GABION__OP__INIT;

        body.number = txn->number;
        op.body_case = GABION__OP__BODY_TXN_ABORT;
        op.txn_abort = &body;
        rc = txn->state == STATE_COMMITTED
                 ? finish_part(copy->db, &last, true, 0)
                 : apply_op(copy->db, &op);
    }
    txn_records_close(&records);
    return rc;
}

/* Close all sessions, which releases their leases. */
static int close_sessions(struct shard_copy *copy)
{
    uint64_t *ids = nullptr;
    size_t n = 0;
    int rc = meta_read_sessions(copy->reader, &ids, &n);

    for (size_t i = 0; i < n && rc == 0; i++) {
        Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
        Gabion__Op op = GABION__OP__INIT;

        body.expired = true;
        op.session = ids[i];
        op.body_case = GABION__OP__BODY_CLOSE_SESSION;
        op.close_session = &body;
        rc = apply_op(copy->db, &op);
    }
    free(ids);
    return rc;
}

/* Log and ignore the errors of a damaged replica. */
static int ignore_damage(const struct shard_copy *copy, int rc)
{
    if (rc == 0 || rc == -ENOSPC || rc == -ENOMEM) {
        return rc;
    }
    log_warn(
        "cannot complete the operations that were in progress shard=%" PRIu32
        " dir=%s error=\"%s\"",
        copy->id.shard, copy->dir, err_text(rc));
    return 0;
}

static int open_readers(struct shard_copies *copies)
{
    int rc = 0;

    for (size_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        struct shard_copy *copy = &copies->shards[i];

        if (copy->db != nullptr) {
            rc = ignore_damage(copy, meta_reader_open(copy->db, &copy->reader));
        }
        if (copy->reader == nullptr) {
            copy_close(copy);
        }
    }
    return rc;
}

int shard_copies_finish(struct shard_copies *copies)
{
    int rc = open_readers(copies);

    /* Participants first, because they read their coordinators' records. */
    for (size_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        struct shard_copy *copy = &copies->shards[i];

        if (copy->db != nullptr) {
            rc = ignore_damage(copy, finish_intents(copies, copy));
        }
    }
    for (size_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        struct shard_copy *copy = &copies->shards[i];

        if (copy->db != nullptr) {
            rc = ignore_damage(copy, finish_own(copy));
        }
        if (copy->db != nullptr && rc == 0) {
            rc = ignore_damage(copy, close_sessions(copy));
        }
    }
    return rc;
}

static int thaw(const struct shard_copies *copies, struct shard_copy *copy)
{
    Gabion__SlotState *state = nullptr;
    const struct meta_db *target;
    int rc = meta_slots_read_state(&copy->db->writer, &state);

    if (rc != 0) {
        return rc;
    }
    target = copies->shards[state->move->to].db;
    if (target == nullptr || target->moved < state->move->number) {
        rc = meta_slots_put(copy->db, state, META_SLOT_SERVED);
    }
    gabion__slot_state__free_unpacked(state, nullptr);
    return rc;
}

int shard_copies_thaw(struct shard_copies *copies)
{
    int rc = 0;

    for (size_t i = 0; i < SHARDS_MAX && rc == 0; i++) {
        struct shard_copy *copy = &copies->shards[i];

        if (copy->db != nullptr &&
            copy->db->move_phase == GABION__SLOT_PHASE__SLOTS_FROZEN) {
            rc = ignore_damage(copy, thaw(copies, copy));
        }
    }
    return rc;
}

struct meta_reader *shard_copies_reader(const struct shard_copies *copies,
                                        uint64_t ino)
{
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        const struct shard_copy *copy = &copies->shards[i];

        if (copy->db != nullptr && meta_db_owns(copy->db, ino)) {
            return copy->reader;
        }
    }
    return nullptr;
}

void shard_copies_close(struct shard_copies *copies)
{
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        copy_close(&copies->shards[i]);
    }
}
