#include "storaged/backup/backup.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/container.h"
#include "common/fd_io.h"
#include "common/terminal/progress.h"
#include "common/thread/lock_guard.h"
#include "common/thread/thread_pool.h"
#include "storaged/backup/backup_hold.h"
#include "storaged/backup/backup_manifest.h"
#include "storaged/backup/backup_packs.h"
#include "storaged/backup/backup_point.h"
#include "storaged/extract/file_copy.h"
#include "storaged/extract/shard_copies.h"
#include "storaged/meta/check/meta_check.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/shard/copy_fetch.h"

/* Generous, because a node creates its copies one at a time. */
constexpr int COPY_TIMEOUT_MS = 600000;

constexpr int ATTEMPTS = 3; /* a node may lose a copy that it has begun */
constexpr int PACK_ATTEMPTS = 2;

/* The download of one shard's database. */
struct shard_job {
    struct backup_run *run; /* borrowed */
    uint32_t shard;
    char *path; /* owned */
    struct pool_job link;
    uint64_t done; /* bytes, of `size`; under the lock */
    uint64_t size;
    int rc;
    struct errmsg msg;
};

/* A backup in progress. */
struct backup_run {
    const struct backup *backup; /* borrowed */
    char *dir;                   /* owned: DIR.partial */
    char *meta;                  /* owned: DIR.partial/meta */
    struct backup_hold *hold;    /* owned */
    struct backup_source sources[SHARDS_MAX];
    struct shard_job jobs[SHARDS_MAX];
    size_t n_shards;
    pthread_mutex_t lock; /* guards the progress of all jobs */
    struct progress progress;
    struct backup_packs_missed missed;
    struct backup_result *result;
    struct errmsg *msg;
};

static int fail(struct backup_run *run, int rc, const char *path)
{
    if (rc != 0 && run->msg->text[0] == '\0') {
        errmsg_set(run->msg, "%s: %s", path, err_text(rc));
    }
    return rc;
}

/* ----------------------------------------------------------------- fetching */

/* copy_fetch.progress */
static void note_progress(void *context, uint64_t done, uint64_t size)
{
    struct shard_job *job = context;
    struct backup_run *run = job->run;
    uint64_t all_done = 0;
    uint64_t all = 0;

    LOCK_GUARD(&run->lock);
    job->done = done;
    job->size = size;
    for (size_t i = 0; i < run->n_shards; i++) {
        all_done += run->jobs[i].done;
        all += run->jobs[i].size;
    }
    progress_show(&run->progress, all_done, all, "copying metadata");
}

/* Copies at the same log index are equal, whichever replica made them. Errors:
 * -EAGAIN the copy is not from the backup's point in time; those of
 * copy_fetch_run() */
static int fetch(struct shard_job *job)
{
    struct backup_run *run = job->run;
    const struct backup *backup = run->backup;
    const struct backup_source *source = &run->sources[job->shard];
    const struct cluster_shard *shard = &backup->map->shards[job->shard];
    struct rpc_peer *peer;
    struct copy_fetch copy = {
        .path = job->path,
        .cluster = backup->map->id,
        .id = { shard->id, shard->first_slot, shard->last_slot },
        .applied_min = source->applied,
        .rpc = backup->rpc,
        .peers = &peer,
        .n_peers = 1,
        .stall_timeout_ms = COPY_TIMEOUT_MS,
        .progress = note_progress,
        .context = job,
    };
    uint64_t applied = 0;
    int rc = rpc_client_node(
        backup->rpc, source->node,
        cluster_map_node(backup->map, source->node)->address, &peer);

    if (rc == 0) {
        rc = copy_fetch_run(&copy, &applied, &job->msg);
    }
    return rc == 0 && applied != source->applied ? -EAGAIN : rc;
}

/* pool_job.run */
static void run_job(struct pool_job *link)
{
    struct shard_job *job = CONTAINER_OF(link, struct shard_job, link);

    job->rc = fetch(job);
}

/* Download all shards in parallel, because a node discards a copy that is not
 * fetched soon. */
static int fetch_all(struct backup_run *run)
{
    struct thread_pool *pool;
    int rc = thread_pool_new("backup", (unsigned)run->n_shards, &pool);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < run->n_shards; i++) {
        run->jobs[i].link.run = run_job;
        thread_pool_submit(pool, &run->jobs[i].link);
    }
    thread_pool_free(pool); /* waits for the jobs */
    for (size_t i = 0; i < run->n_shards; i++) {
        const struct shard_job *job = &run->jobs[i];

        if (job->rc != 0 && (rc == 0 || rc == -EAGAIN)) {
            rc = job->rc;
            *run->msg = job->msg;
        }
    }
    progress_clear(&run->progress);
    return rc;
}

static int fetch_snapshot(struct backup_run *run)
{
    const struct backup *backup = run->backup;
    int rc = -EAGAIN;

    for (unsigned i = 0; i < ATTEMPTS && rc == -EAGAIN; i++) {
        rc = backup_point_find(backup->rpc, backup->map, run->sources,
                               &run->result->taken_ns, run->msg);
        if (rc == 0) {
            rc = fetch_all(run);
        }
    }
    return fail(run, rc, "metadata");
}

/* ---------------------------------------------------------------- finishing */

static int open_all(struct backup_run *run, struct shard_copies *copies)
{
    const struct cluster_map *map = run->backup->map;
    int rc = 0;

    copies->cluster = map->id;
    for (size_t i = 0; i < run->n_shards && rc == 0; i++) {
        const struct cluster_shard *shard = &map->shards[i];
        struct shard_copy *copy = &copies->shards[i];

        copy->id = (struct meta_shard_id){ shard->id, shard->first_slot,
                                           shard->last_slot };
        copy->dir = run->dir;
        rc = meta_db_open(run->jobs[i].path, map->id, &copy->id, &copy->db,
                          run->msg);
    }
    return rc;
}

/* Count the inconsistencies, and merge the write-ahead log into the database.
 */
static int check_and_checkpoint(struct backup_run *run, struct shard_copy *copy)
{
    struct meta_findings findings = { .n = 0 };
    int rc = copy->db != nullptr
                 ? meta_check(copy->db, nullptr, nullptr, &findings)
                 : -EBADMSG;

    if (rc == 0 || rc == -EBUSY) { /* a move goes on after a restore */
        run->result->n_inconsistencies += findings.n;
        meta_findings_clear(&findings);
        meta_reader_close(copy->reader);
        copy->reader = nullptr;
        rc = meta_db_checkpoint(copy->db);
    }
    return rc;
}

static int copy_packs(struct backup_run *run, struct shard_copies *copies)
{
    struct backup_packs *packs = nullptr;
    int rc = backup_packs_new(run->backup->rpc, run->backup->map, &packs);

    for (size_t i = 0; i < run->n_shards && rc == 0; i++) {
        const struct shard_copy *copy = &copies->shards[i];

        progress_show(&run->progress, i, run->n_shards, "copying small files");
        rc = copy->db != nullptr ? backup_packs_copy(packs, copy->db,
                                                     copy->reader, &run->missed)
                                 : -EBADMSG;
    }
    progress_clear(&run->progress);
    backup_packs_free(packs);
    run->result->n_missed = run->missed.n_lost + run->missed.n_unavailable;
    return rc;
}

/* Errors: -EBUSY the copies lack shards that were added in the meantime */
static int check_complete(struct backup_run *run,
                          const struct shard_copy *first)
{
    struct meta_reader *reader = nullptr;
    struct cluster_map *map = nullptr;
    int rc = meta_reader_open(first->db, &reader);

    if (rc == 0) {
        rc = meta_read_map(reader, &map);
    }
    if (rc == 0 && map->n_shards != run->n_shards) {
        errmsg_set(run->msg,
                   "shards were added during the backup: run it again");
        rc = -EBUSY;
    }
    cluster_map_unref(map);
    meta_reader_close(reader);
    return rc;
}

/* Resolve the transactions and sessions that were open when the databases were
 * copied, and add the packed files. */
static int finish(struct backup_run *run)
{
    struct shard_copies *copies = calloc(1, sizeof *copies);
    int rc = copies != nullptr ? open_all(run, copies) : -ENOMEM;

    if (rc == 0) {
        rc = check_complete(run, &copies->shards[0]);
    }
    if (rc == 0) {
        rc = shard_copies_finish(copies);
    }
    if (rc == 0) {
        rc = copy_packs(run, copies);
    }
    for (size_t i = 0; i < run->n_shards && rc == 0; i++) {
        rc = check_and_checkpoint(run, &copies->shards[i]);
    }
    if (copies != nullptr) {
        shard_copies_close(copies);
    }
    free(copies);
    return fail(run, rc, run->dir);
}

/* ----------------------------------------------------------------- manifest */

/* Reopen and check the database as a restore will, so that the manifest lists
 * only intact files. */
static int verify(struct backup_run *run, size_t i, Gabion__BackupShard *entry)
{
    const struct cluster_map *map = run->backup->map;
    const struct cluster_shard *shard = &map->shards[i];
    const struct meta_shard_id id = { shard->id, shard->first_slot,
                                      shard->last_slot };
    const char *path = run->jobs[i].path;
    struct meta_db *db = nullptr;
    int rc;

    file_copy_remove_log(path);
    rc = meta_db_open(path, map->id, &id, &db, run->msg);
    if (rc == 0) {
        rc = meta_db_check(db);
    }
    meta_db_close(db);
    file_copy_remove_log(path);
    if (rc == 0) {
        rc = fd_sync_path(path);
    }
    if (rc == 0) {
        rc = backup_manifest_checksum(path, &entry->size, &entry->checksum);
    }
    entry->first_slot = shard->first_slot;
    entry->last_slot = shard->last_slot;
    run->result->size += entry->size;
    return fail(run, rc, path);
}

static int write_list(struct backup_run *run)
{
    Gabion__Backup list = GABION__BACKUP__INIT;
    Gabion__BackupShard entries[SHARDS_MAX];
    Gabion__BackupShard *pointers[SHARDS_MAX];
    int rc = 0;

    for (size_t i = 0; i < run->n_shards && rc == 0; i++) {
        gabion__backup_shard__init(&entries[i]);
        pointers[i] = &entries[i];
        rc = verify(run, i, &entries[i]);
    }
    if (rc == 0) {
        list.cluster = run->backup->map->id;
        list.taken_ns = run->result->taken_ns;
        list.n_shard = run->n_shards;
        list.shard = pointers;
        rc = backup_manifest_save(run->dir, &list);
    }
    return fail(run, rc, run->dir);
}

/* -------------------------------------------------------------- the directory
 */

/* Remove DIR.partial, whether this run or an interrupted one created it. */
static void remove_partial(const struct backup_run *run)
{
    char *list = nullptr;

    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        char *path = backup_manifest_shard_path(run->dir, i);

        if (path != nullptr) {
            file_copy_remove(path);
        }
        free(path);
    }
    (void)rmdir(run->meta);
    if (asprintf(&list, "%s/backup", run->dir) >= 0) {
        (void)unlink(list);
        free(list);
    }
    (void)rmdir(run->dir);
}

static int make_partial(struct backup_run *run)
{
    int rc;

    if (access(run->backup->dir, F_OK) == 0) {
        errmsg_set(run->msg, "%s already exists: choose a new name",
                   run->backup->dir);
        return -EEXIST;
    }
    remove_partial(run);
    rc = mkdir(run->dir, 0700) == 0 && mkdir(run->meta, 0700) == 0 ? 0 : -errno;
    return fail(run, rc, run->dir);
}

static int publish(struct backup_run *run)
{
    const char *dir = run->backup->dir;
    int rc = fd_sync_path(run->meta);

    if (rc == 0) {
        rc = rename(run->dir, dir) == 0 ? fd_sync_parent(run->dir) : -errno;
    }
    return fail(run, rc, dir);
}

/* --------------------------------------------------------------------- all */

/* Copy the databases and the packed files. Packs that are lost may have been
 * deleted in spite of the hold, and a later snapshot then does not need them.
 */
static int copy_all(struct backup_run *run)
{
    int rc = backup_hold_new(run->backup, &run->hold, run->msg);

    for (unsigned i = 1; rc == 0; i++) {
        rc = fetch_snapshot(run);
        if (rc == 0) {
            rc = finish(run);
        }
        if (rc != 0 || run->missed.n_lost == 0 || i == PACK_ATTEMPTS) {
            break;
        }
        *run->result = (struct backup_result){ 0 };
        run->missed = (struct backup_packs_missed){ 0 };
        rc = make_partial(run);
    }
    return rc;
}

static int begin(struct backup_run *run)
{
    size_t length = strlen(run->backup->dir);

    while (length > 1 && run->backup->dir[length - 1] == '/') {
        length--;
    }
    if (asprintf(&run->dir, "%.*s.partial", (int)length, run->backup->dir) <
        0) {
        run->dir = nullptr;
        return -ENOMEM;
    }
    if (asprintf(&run->meta, "%s/meta", run->dir) < 0) {
        run->meta = nullptr;
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < run->n_shards; i++) {
        struct shard_job *job = &run->jobs[i];

        job->run = run;
        job->shard = i;
        job->path = backup_manifest_shard_path(run->dir, i);
        if (job->path == nullptr) {
            return -ENOMEM;
        }
    }
    return make_partial(run);
}

static void end(struct backup_run *run)
{
    for (size_t i = 0; i < run->n_shards; i++) {
        free(run->jobs[i].path);
    }
    backup_hold_free(run->hold);
    free(run->meta);
    free(run->dir);
    (void)pthread_mutex_destroy(&run->lock);
    free(run);
}

int backup_take(const struct backup *backup,
                struct backup_result *ret_result,
                struct errmsg *msg)
{
    struct backup_run *run = calloc(1, sizeof *run);
    bool is_begun;
    int rc;

    if (run == nullptr) {
        return -ENOMEM;
    }
    *ret_result = (struct backup_result){ 0 };
    run->backup = backup;
    run->n_shards = backup->map->n_shards;
    run->result = ret_result;
    run->msg = msg;
    (void)pthread_mutex_init(&run->lock, nullptr);
    progress_init(&run->progress, backup->progress);
    rc = begin(run);
    is_begun = rc == 0;
    if (rc == 0) {
        rc = copy_all(run);
    }
    if (rc == 0) {
        rc = write_list(run);
    }
    if (rc == 0) {
        rc = backup_hold_seal(run->hold, run->msg);
    }
    if (rc == 0) {
        rc = publish(run);
    }
    if (rc == 0) { /* an earlier backup may have what this one lacks */
        backup_hold_commit(run->hold, ret_result->n_missed == 0 &&
                                          ret_result->n_inconsistencies == 0);
    }
    if (rc != 0 && is_begun) {
        remove_partial(run);
    }
    end(run);
    return rc;
}
