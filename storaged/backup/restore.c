#include "storaged/backup/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/snapshot/snapshot_rules.h"
#include "common/clock.h"
#include "common/fd_io.h"
#include "common/local_dir.h"
#include "common/random.h"
#include "storaged/backup/backup_manifest.h"
#include "storaged/block/index_place.h"
#include "storaged/convert/page_convert.h"
#include "storaged/extract/file_copy.h"
#include "storaged/join/formation_file.h"
#include "storaged/membership/client_numbers.h"
#include "storaged/membership/map_edit.h"
#include "storaged/meta/db/meta_restore.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/replicas/metadata_bootstrap.h"
#include "storaged/sql/meta_create.h"
#include "storaged/state/meta_dir.h"
#include "storaged/state/state_file.h"

/* The version of the new map exceeds the newest one known here by more changes
 * than the other nodes can have seen. */
constexpr uint64_t VERSION_GAP = (uint64_t)1 << 20;

/* The terms of the new replicas exceed those of any replica that is left. */
constexpr uint64_t TERM = (uint64_t)1 << 40;

/* In the data directory: a Gabion__RestoreRecord. */
#define RECORD "restored"

/* A restore in progress. */
struct work {
    const struct restore *restore; /* borrowed */
    Gabion__Backup *list;          /* owned */
    char *meta;                    /* owned: the final metadata directory */
    char *dir;                     /* owned: the temporary directory */
    char *new_meta;                /* owned: in `dir`; may be a link */
    uint64_t next_session;         /* of the backup's shard 0 */
    Gabion__ClusterMap *map;       /* owned: the new one */
    struct meta_restore shards;    /* for each shard's database */
    struct meta_ids highest;       /* at which their counters start */
    struct errmsg *msg;
};

static int fail(struct work *work, int rc, const char *path)
{
    if (rc != 0 && work->msg->text[0] == '\0') {
        errmsg_set(work->msg, "%s: %s", path, err_text(rc));
    }
    return rc;
}

/* -------------------------------------------------------------- directories */

static void remove_entry(const char *dir, const char *name)
{
    char *path;

    if (asprintf(&path, "%s/%s", dir, name) >= 0) {
        file_copy_remove(path);
        (void)rmdir(path);
        free(path);
    }
}

/* Remove a directory that holds only files. */
static void remove_directory(const char *path)
{
    LOCAL_DIR(dir, AT_FDCWD, path);

    while (local_dir_next(&dir)) {
        (void)unlinkat(dir.fd, dir.name, 0);
    }
    (void)rmdir(path);
}

/* Remove the temporary directory, which an interrupted restore may have left.
 */
static void remove_new(const struct work *work)
{
    char *real = realpath(work->new_meta, nullptr);

    if (real != nullptr) {
        remove_directory(real);
    }
    free(real);
    remove_directory(work->dir);
}

static int create_new(struct work *work)
{
    const struct restore *restore = work->restore;
    int rc = mkdir(work->dir, 0700) == 0 ? 0 : -errno;

    if (rc == 0 && restore->metadata != nullptr) {
        rc = meta_dir_create(restore->data, work->new_meta, restore->metadata,
                             restore->node, work->msg);
    } else if (rc == 0 && mkdir(work->new_meta, 0755) != 0) {
        rc = -errno;
    }
    if (rc != 0) {
        remove_new(work);
    }
    return fail(work, rc, work->new_meta);
}

/* A node that has started without its metadata has a log without replicas.
 * Errors: -EEXIST there are some */
static int check_no_replicas(struct work *work)
{
    struct raft_log *log = nullptr;
    uint32_t *groups = nullptr;
    size_t n = 0;
    char *path = metadata_log_path(work->meta);
    int rc = path != nullptr
                 ? raft_log_open(path, work->restore->cluster, &log, work->msg)
                 : -ENOMEM;

    free(path);
    if (rc == -ENOENT) {
        work->msg->text[0] = '\0';
        return 0;
    }
    if (rc == 0) {
        rc = raft_log_groups(log, &groups, &n);
    }
    raft_log_close(log);
    free(groups);
    if (rc == 0 && n == 0) {
        return 0;
    }
    errmsg_set(work->msg,
               "%s has metadata: to discard it, move that directory away on "
               "every node",
               work->meta);
    return -EEXIST;
}

/* Take along a block index that is kept with the metadata. If that fails, the
 * node rebuilds it. */
static void carry_index(const struct work *work)
{
    char from[PATH_MAX];
    char to[PATH_MAX];

    (void)snprintf(from, sizeof from, "%s/" INDEX_PLACE_NAME, work->meta);
    (void)snprintf(to, sizeof to, "%s/" INDEX_PLACE_NAME, work->new_meta);
    if (access(from, F_OK) != 0 || meta_create_move(from, to) != 0) {
        file_copy_remove(to);
    }
    file_copy_remove(from);
    remove_entry(work->meta, INDEX_PLACE_NAME ".damaged");
}

/* Remove the old metadata directory, which has no replicas. If it is on a disk
 * of its own (storaged/state/meta_dir.h), the link to it goes too. */
static int remove_old(struct work *work)
{
    char *real = realpath(work->meta, nullptr);
    int rc;

    carry_index(work);
    remove_entry(work->meta, "raft.db");
    remove_entry(work->meta, "copies");
    rc = rmdir(real != nullptr ? real : work->meta) == 0 ? 0 : errno;
    if (rc != 0 && (real != nullptr || (rc != ENOENT && rc != ENOTDIR))) {
        free(real);
        errmsg_set(work->msg, "%s is not empty: move it away", work->meta);
        return -EEXIST;
    }
    free(real);
    (void)unlink(work->meta);
    return 0;
}

static int publish(struct work *work)
{
    int rc = fd_sync_path(work->new_meta);

    if (rc == 0) {
        rc = remove_old(work);
    }
    if (rc == 0) {
        rc = rename(work->new_meta, work->meta) == 0
                 ? fd_sync_path(work->restore->data)
                 : -errno;
    }
    (void)rmdir(work->dir);
    return fail(work, rc, work->meta);
}

/* ------------------------------------------------------------- state files */

/* A message in the data directory, or NULL if it is missing or damaged. */
static void *load_state(const struct work *work,
                        const char *name,
                        const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = nullptr;
    int rc =
        state_file_load_in(work->restore->data, name, type, &message, nullptr);

    return rc == 0 ? message : nullptr;
}

/* Where the last restore on this node started the counters, if that is known.
 */
static struct meta_ids load_record(const struct work *work)
{
    Gabion__RestoreRecord *record =
        load_state(work, RECORD, &gabion__restore_record__descriptor);
    struct meta_ids ids = { 0 };

    if (record != nullptr) {
        ids = (struct meta_ids){ .sequence = record->sequence,
                                 .session = record->session,
                                 .object = record->object };
        gabion__restore_record__free_unpacked(record, nullptr);
    }
    return ids;
}

static int save_record(struct work *work)
{
    Gabion__RestoreRecord record = GABION__RESTORE_RECORD__INIT;
    int rc;

    record.sequence = work->highest.sequence;
    record.session = work->highest.session;
    record.object = work->highest.object;
    rc = state_file_save_in(work->restore->data, RECORD, &record.base);
    return fail(work, rc, work->restore->data);
}

static int save_formation(struct work *work)
{
    const char *data = work->restore->data;
    int64_t taken_ns = work->list->taken_ns > 0 ? work->list->taken_ns : 0;

    return fail(work, formation_file_restore(data, work->map, taken_ns), data);
}

/* ------------------------------------------------------------- cluster map */

static int read_map(struct meta_db *db, Gabion__ClusterMap **ret_map)
{
    struct meta_reader *reader = nullptr;
    struct cluster_map *map = nullptr;
    int rc = meta_reader_open(db, &reader);

    if (rc == 0) {
        rc = meta_read_map(reader, &map);
    }
    meta_reader_close(reader);
    if (rc == 0) {
        *ret_map = cluster_map_encode(map);
        rc = *ret_map != nullptr ? 0 : -ENOMEM;
        cluster_map_unref(map);
    }
    return rc;
}

static const char *address_of(const Gabion__ClusterMap *map, uint32_t node)
{
    const Gabion__Node *found = map_edit_find_node(map, node);

    return found != nullptr ? found->address : "";
}

/* If the saved map is missing, other nodes may hold the map of an earlier
 * restore that this node knows nothing of. A version that is at least the time
 * in microseconds exceeds that one too. */
static uint64_t next_version(uint64_t version)
{
    int64_t now_us = clock_real_ns() / 1000;

    version += VERSION_GAP;
    return now_us > 0 && (uint64_t)now_us > version ? (uint64_t)now_us
                                                    : version;
}

/* Give all shards to this node. Errors: -ENOENT the map does not know it */
static int edit_map(struct work *work)
{
    const struct restore *restore = work->restore;
    Gabion__ClusterMap *map = work->map;
    int rc = map_edit_announce(map, restore->node, restore->incarnation,
                               address_of(map, restore->node));

    rc = rc == -EALREADY ? 0 : rc;
    for (uint32_t i = 0; i < map->n_shard && rc == 0; i++) {
        rc = map_edit_reclaim(map, i, restore->node, random_id());
    }
    map->version = next_version(map->version);
    return rc;
}

/* Give `map` the slot table of `other`, and drop the shards that `other` lacks.
 */
static void take_slots(Gabion__ClusterMap *map, Gabion__ClusterMap *other)
{
    Gabion__SlotTable *slots = map->slots;

    map->slots = other->slots;
    other->slots = slots;
    while (map->n_shard > other->n_shard) {
        gabion__shard__free_unpacked(map->shard[--map->n_shard], nullptr);
    }
}

/* Read the map of another backup, from a temporary copy of its shard 0. Returns
 * NULL if that is damaged. */
static Gabion__ClusterMap *read_other_map(const struct work *work,
                                          const char *dir,
                                          const Gabion__BackupShard *entry)
{
    const struct meta_shard_id id = { 0, entry->first_slot, entry->last_slot };
    char *from = backup_manifest_shard_path(dir, 0);
    Gabion__ClusterMap *map = nullptr;
    struct meta_db *db = nullptr;
    struct errmsg unused = { "" };
    uint32_t checksum = 0;
    uint64_t size = 0;
    char to[PATH_MAX];

    (void)snprintf(to, sizeof to, "%s/later.db", work->dir);
    if (from == nullptr || file_copy_database(from, to) != 0 ||
        backup_manifest_checksum(to, &size, &checksum) != 0 ||
        size != entry->size || checksum != entry->checksum ||
        page_convert_shard_copy(to) != 0 ||
        meta_db_open(to, work->restore->cluster, &id, &db, &unused) != 0 ||
        read_map(db, &map) != 0) {
        map = nullptr;
    }
    meta_db_close(db);
    file_copy_remove(to);
    free(from);
    return map;
}

/* Keep `other`, which may be NULL, in `*newest` if it supersedes that and the
 * backup's map. Otherwise free it. */
static bool offer(const struct work *work,
                  Gabion__ClusterMap *other,
                  Gabion__ClusterMap **newest)
{
    const Gabion__ClusterMap *best = *newest != nullptr ? *newest : work->map;
    bool is_better = other != nullptr && other->id == best->id &&
                     other->version >= best->version &&
                     other->n_shard >= work->map->n_shard;

    gabion__cluster_map__free_unpacked(is_better ? *newest : other, nullptr);
    *newest = is_better ? other : *newest;
    return is_better;
}

static void note_backup(const struct work *work,
                        const char *dir,
                        const Gabion__Backup *list)
{
    errmsg_set(work->restore->map_source, "the backup of %s in %s",
               snapshot_time_text(list->taken_ns / 1000000).text, dir);
}

/* The newest map of a later backup or of this node, or NULL. */
static Gabion__ClusterMap *find_newer_map(const struct work *work)
{
    const struct restore *restore = work->restore;
    Gabion__ClusterMap *newest = nullptr;
    int64_t before_ns = INT64_MAX;
    Gabion__Backup *later;
    char path[PATH_MAX];
    struct stat status;
    char *dir;

    note_backup(work, restore->backup, work->list);
    while (newest == nullptr &&
           (dir = backup_manifest_find_later(restore->backup, work->list,
                                             before_ns, &later)) != nullptr) {
        if (offer(work, read_other_map(work, dir, later->shard[0]), &newest)) {
            note_backup(work, dir, later);
        }
        before_ns = later->taken_ns;
        gabion__backup__free_unpacked(later, nullptr);
        free(dir);
    }
    (void)snprintf(path, sizeof path, "%s/map", restore->data);
    if (stat(path, &status) == 0 &&
        offer(work, load_state(work, "map", &gabion__cluster_map__descriptor),
              &newest)) {
        errmsg_set(restore->map_source,
                   "this node's cluster map, which last changed at %s",
                   snapshot_time_text((int64_t)status.st_mtime * 1000).text);
    }
    return newest;
}

/* Shard 0 has the map as of the backup. A newer one is preferred, because it
 * includes later revocations and changes of nodes and clients. Its shards and
 * slots go back to those that the backup's databases have. */
static int make_map(struct work *work, struct meta_db *db)
{
    int rc = read_map(db, &work->map);
    Gabion__ClusterMap *newer = rc == 0 ? find_newer_map(work) : nullptr;

    if (newer != nullptr && newer->version > work->map->version) {
        Gabion__ClusterMap *old = work->map;

        take_slots(newer, old);
        rc = client_numbers_restore(newer, old);
        work->map = newer;
        newer = old;
    }
    gabion__cluster_map__free_unpacked(newer, nullptr);
    work->shards.map = work->map;
    if (rc == 0) {
        uint64_t latest = client_numbers_latest_session(work->map);

        work->shards.previous.session =
            MAX(work->shards.previous.session, latest);
        client_numbers_restart(
            work->map,
            meta_restore_first_session(&work->shards, work->next_session));
    }
    return rc == 0 ? edit_map(work) : rc;
}

/* ---------------------------------------------------------------- databases */

static int check_copy(struct work *work, uint32_t shard, const char *path)
{
    const Gabion__BackupShard *entry = work->list->shard[shard];
    uint64_t size = 0;
    uint32_t checksum = 0;
    int rc = backup_manifest_checksum(path, &size, &checksum);

    if (rc == 0 && (size != entry->size || checksum != entry->checksum)) {
        errmsg_set(work->msg,
                   "%s/meta/shard-%" PRIu32
                   ".db is damaged: use another copy of the backup",
                   work->restore->backup, shard);
        rc = -EBADMSG;
    }
    return rc;
}

/* Prepare a copied database for use. `*ret_applied` is the index of its last
 * entry. */
static int adapt(struct work *work,
                 uint32_t shard,
                 const char *path,
                 uint64_t *ret_applied)
{
    const Gabion__BackupShard *entry = work->list->shard[shard];
    const struct meta_shard_id id = { shard, entry->first_slot,
                                      entry->last_slot };
    struct meta_db *db = nullptr;
    int rc = meta_db_open(path, work->restore->cluster, &id, &db, work->msg);

    if (rc == 0) {
        rc = meta_restore_sessions(db, &work->next_session);
    }
    if (rc == 0 && shard == 0) {
        rc = make_map(work, db);
    }
    if (rc == 0) {
        rc = meta_restore(db, &work->shards, &work->highest);
    }
    if (rc == 0) {
        rc = meta_db_checkpoint(db);
    }
    if (rc == 0) {
        rc = meta_db_sync(db);
        *ret_applied = meta_db_applied(db);
    }
    meta_db_close(db);
    return rc;
}

static int copy_shard(struct work *work, uint32_t shard, uint64_t *ret_applied)
{
    char *from = backup_manifest_shard_path(work->restore->backup, shard);
    char *to = backup_manifest_shard_path(work->dir, shard);
    int rc = from != nullptr && to != nullptr ? file_copy_database(from, to)
                                              : -ENOMEM;

    if (rc == 0) {
        rc = check_copy(work, shard, to);
    }
    if (rc == 0) {
        rc = page_convert_shard_copy(to);
    }
    if (rc == 0) {
        rc = adapt(work, shard, to, ret_applied);
    }
    if (rc == 0) {
        rc = fd_sync_path(to);
    }
    rc = fail(work, rc, from != nullptr ? from : work->restore->backup);
    free(from);
    free(to);
    return rc;
}

/* ----------------------------------------------------------------- the log */

/* Add this node's replica to the log, as the only member of its group, with a
 * snapshot at the database's last entry. */
static int add_replica(struct work *work,
                       struct raft_log *log,
                       uint32_t shard,
                       uint64_t applied)
{
    const Gabion__Shard *place = work->map->shard[shard];
    struct raft_saved first = { .term = TERM };
    struct raft_snapshot_ref snapshot = { .index = applied,
                                          .term = TERM,
                                          .members_index = applied };
    struct raft_write write = { .serial = 1, .snapshot = &snapshot };
    int rc;

    for (size_t i = 0; i < place->n_replica; i++) {
        if (place->replica[i] == work->restore->node) {
            first.replica = place->replica_id[i];
        }
    }
    snapshot.members.n = 1;
    snapshot.members.member[0] =
        (struct raft_member){ first.replica, work->restore->node,
                              MEMBER_VOTER };
    rc = raft_log_add(log, shard, &first);
    return rc == 0 ? raft_log_write(log, shard, &write) : rc;
}

static int make_log(struct work *work, const uint64_t *applied)
{
    char *path = metadata_log_path(work->new_meta);
    struct raft_log *log = nullptr;
    int rc = path != nullptr
                 ? raft_log_create(path, work->restore->cluster, work->msg)
                 : -ENOMEM;

    if (rc == 0) {
        rc = raft_log_open(path, work->restore->cluster, &log, work->msg);
    }
    if (rc == 0) {
        rc = raft_log_begin(log);
    }
    for (uint32_t i = 0; i < work->list->n_shard && rc == 0; i++) {
        rc = add_replica(work, log, i, applied[i]);
    }
    if (rc == 0) {
        rc = raft_log_commit(log);
    }
    raft_log_close(log);
    rc = fail(work, rc, path != nullptr ? path : work->new_meta);
    free(path);
    return rc;
}

/* --------------------------------------------------------------------- all */

static int begin(struct work *work)
{
    const struct restore *restore = work->restore;
    int rc = backup_manifest_load(restore->backup, &work->list, work->msg);

    if (rc == 0 && work->list->cluster != restore->cluster) {
        errmsg_set(work->msg,
                   "%s is a backup of cluster %016" PRIx64
                   ", but this node belongs to cluster %016" PRIx64,
                   restore->backup, work->list->cluster, restore->cluster);
        rc = -ESTALE;
    }
    if (rc == 0 && (asprintf(&work->meta, "%s/meta", restore->data) < 0 ||
                    asprintf(&work->dir, "%s/restoring", restore->data) < 0 ||
                    asprintf(&work->new_meta, "%s/meta", work->dir) < 0)) {
        rc = -ENOMEM;
    }
    if (rc == 0) {
        rc = check_no_replicas(work);
    }
    if (rc != 0) {
        return rc;
    }
    remove_new(work);
    return create_new(work);
}

/* The node must not start with its previous map, which may have more shards. */
static int save_map(struct work *work)
{
    const char *data = work->restore->data;

    return fail(work, state_file_save_in(data, "map", &work->map->base), data);
}

static int make_all(struct work *work)
{
    uint64_t applied[SHARDS_MAX] = { 0 };
    int rc = 0;

    work->shards.seed = random_id();
    work->shards.previous = load_record(work);
    work->shards.hold_ms = (uint64_t)work->restore->keep_ms;
    work->shards.kept_until_ns =
        clock_real_ns() + work->restore->keep_ms * 1000000;
    for (uint32_t i = 0; i < work->list->n_shard && rc == 0; i++) {
        rc = copy_shard(work, i, &applied[i]);
    }
    if (rc == 0) {
        rc = make_log(work, applied);
    }
    if (rc == 0) {
        rc = save_record(work);
    }
    if (rc == 0) {
        rc = save_formation(work);
    }
    if (rc == 0) {
        rc = save_map(work);
    }
    if (rc == 0) {
        rc = publish(work);
    }
    if (rc != 0) {
        remove_new(work);
    }
    return rc;
}

int restore_run(const struct restore *restore,
                int64_t *ret_taken_ns,
                struct errmsg *msg)
{
    struct work work = { .restore = restore, .msg = msg };
    int rc = begin(&work);

    if (rc == 0) {
        rc = make_all(&work);
    }
    if (rc == 0) {
        *ret_taken_ns = work.list->taken_ns;
    }
    gabion__backup__free_unpacked(work.list, nullptr);
    gabion__cluster_map__free_unpacked(work.map, nullptr);
    free(work.meta);
    free(work.dir);
    free(work.new_meta);
    return rc;
}
