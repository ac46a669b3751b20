#include "storaged/backup/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/progress.h"
#include "storaged/backup/backup_list.h"
#include "storaged/backup/backup_point.h"
#include "storaged/extract/file_copy.h"
#include "storaged/extract/shard_copies.h"
#include "storaged/meta/query/meta_check.h"
#include "storaged/meta/shard/copy_taker.h"

/* Nodes make their copies one after the other. */
#define PATIENCE_MS 600000

#define TAKES 3 /* attempts, if a node loses a copy that it has begun */

/* The way of one shard's database. */
struct take {
    struct taking *taking; /* borrowed */
    uint32_t shard;
    char *path; /* owned */
    pthread_t thread;
    bool is_running; /* there is the thread */
    uint64_t done;   /* bytes, of `size`; under the lock */
    uint64_t size;
    int rc;
    struct errmsg msg;
};

/* A backup that is being taken. */
struct taking {
    const struct backup *backup; /* borrowed */
    char *dir;                   /* owned: DIR.partial */
    struct backup_source sources[SHARDS_MAX];
    struct take takes[SHARDS_MAX];
    size_t n_shards;
    pthread_mutex_t lock; /* guards what the takes have done, and the bar */
    struct progress progress;
    struct backup_result *result;
    struct errmsg *msg;
};

static int fail(struct taking *taking, int rc, const char *path)
{
    if (rc != 0 && taking->msg->text[0] == '\0') {
        errmsg_set(taking->msg, "%s: %s", path, err_text(rc));
    }
    return rc;
}

/* ----------------------------------------------------------------- fetching */

/* copy_fetch.progress */
static void note_progress(void *context, uint64_t done, uint64_t size)
{
    struct take *take = context;
    struct taking *taking = take->taking;
    uint64_t all_done = 0;
    uint64_t all = 0;

    (void)pthread_mutex_lock(&taking->lock);
    take->done = done;
    take->size = size;
    for (size_t i = 0; i < taking->n_shards; i++) {
        all_done += taking->takes[i].done;
        all += taking->takes[i].size;
    }
    progress_show(&taking->progress, all_done, all, "copying metadata");
    (void)pthread_mutex_unlock(&taking->lock);
}

/* The same index is the same state, whoever has copied it. Errors: -EAGAIN the
 * copy is not of the moment any more; those of copy_fetch_run() */
static int fetch(struct take *take)
{
    struct taking *taking = take->taking;
    const struct backup *backup = taking->backup;
    const struct backup_source *source = &taking->sources[take->shard];
    const struct cluster_shard *shard = &backup->map->shards[take->shard];
    struct rpc_peer *peer;
    struct copy_fetch copy = {
        .path = take->path,
        .cluster = backup->map->id,
        .id = { shard->id, shard->first_slot, shard->last_slot },
        .applied_min = source->applied,
        .rpc = backup->rpc,
        .peers = &peer,
        .n_peers = 1,
        .patience_ms = PATIENCE_MS,
        .progress = note_progress,
        .context = take,
    };
    uint64_t applied = 0;
    int rc = rpc_client_peer(
        backup->rpc, cluster_map_node(backup->map, source->node)->address,
        &peer);

    if (rc == 0) {
        rc = copy_fetch_run(&copy, &applied, &take->msg);
    }
    return rc == 0 && applied != source->applied ? -EAGAIN : rc;
}

static void *run_take(void *context)
{
    struct take *take = context;

    take->rc = fetch(take);
    return NULL;
}

/* All at the same time, so that no node forgets a copy that has to wait. */
static int fetch_all(struct taking *taking)
{
    int rc = 0;

    for (size_t i = 0; i < taking->n_shards; i++) {
        struct take *take = &taking->takes[i];

        take->rc = -EAGAIN;
        take->is_running =
            pthread_create(&take->thread, NULL, run_take, take) == 0;
    }
    for (size_t i = 0; i < taking->n_shards; i++) {
        struct take *take = &taking->takes[i];

        if (take->is_running) {
            (void)pthread_join(take->thread, NULL);
        }
        if (take->rc != 0 && (rc == 0 || rc == -EAGAIN)) {
            rc = take->rc;
            *taking->msg = take->msg;
        }
    }
    progress_clear(&taking->progress);
    return rc;
}

static int fetch_a_moment(struct taking *taking)
{
    const struct backup *backup = taking->backup;
    int rc = -EAGAIN;

    for (unsigned i = 0; i < TAKES && rc == -EAGAIN; i++) {
        rc = backup_point_find(backup->rpc, backup->map, taking->sources,
                               &taking->result->taken_ns, taking->msg);
        if (rc == 0) {
            rc = fetch_all(taking);
        }
    }
    return fail(taking, rc, "metadata");
}

/* ---------------------------------------------------------------- finishing */

static int open_all(struct taking *taking, struct shard_copies *copies)
{
    const struct cluster_map *map = taking->backup->map;
    int rc = 0;

    copies->cluster = map->id;
    for (size_t i = 0; i < taking->n_shards && rc == 0; i++) {
        const struct cluster_shard *shard = &map->shards[i];
        struct shard_copy *copy = &copies->shards[i];

        copy->id = (struct meta_shard_id){ shard->id, shard->first_slot,
                                           shard->last_slot };
        copy->dir = taking->dir;
        rc = meta_db_open(taking->takes[i].path, map->id, &copy->id, &copy->db,
                          taking->msg);
    }
    return rc;
}

/* Look for contradictions, and have all of it in one file. */
static int settle(struct taking *taking, struct shard_copy *copy)
{
    struct meta_findings findings = { .n = 0 };
    int rc = copy->db != NULL ? meta_check(copy->db, NULL, NULL, &findings)
                              : -EBADMSG;

    if (rc == 0) {
        taking->result->n_found += findings.n;
        meta_findings_clear(&findings);
        meta_reader_close(copy->reader);
        copy->reader = NULL;
        rc = meta_db_checkpoint(copy->db);
    }
    return rc;
}

/* End what was under way when the databases were copied. */
static int finish(struct taking *taking)
{
    struct shard_copies *copies = calloc(1, sizeof *copies);
    int rc = copies != NULL ? open_all(taking, copies) : -ENOMEM;

    if (rc == 0) {
        rc = shard_copies_finish(copies);
    }
    for (size_t i = 0; i < taking->n_shards && rc == 0; i++) {
        rc = settle(taking, &copies->shards[i]);
    }
    if (copies != NULL) {
        shard_copies_close(copies);
    }
    free(copies);
    return fail(taking, rc, taking->dir);
}

/* ------------------------------------------------------------------ the list
 */

static int sync_file(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    int rc = fd >= 0 && fsync(fd) == 0 ? 0 : -errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

/* Read the database again, as a restore will: what is in the list is sound. */
static int verify(struct taking *taking, size_t i, Gabion__BackupShard *entry)
{
    const struct cluster_map *map = taking->backup->map;
    const struct cluster_shard *shard = &map->shards[i];
    const struct meta_shard_id id = { shard->id, shard->first_slot,
                                      shard->last_slot };
    const char *path = taking->takes[i].path;
    struct meta_db *db = NULL;
    int rc;

    file_copy_remove_log(path);
    rc = meta_db_open(path, map->id, &id, &db, taking->msg);
    if (rc == 0) {
        rc = meta_db_check(db);
    }
    meta_db_close(db);
    file_copy_remove_log(path);
    if (rc == 0) {
        rc = sync_file(path);
    }
    if (rc == 0) {
        rc = backup_list_sum(path, &entry->size, &entry->checksum);
    }
    entry->first_slot = shard->first_slot;
    entry->last_slot = shard->last_slot;
    taking->result->size += entry->size;
    return fail(taking, rc, path);
}

static int write_list(struct taking *taking)
{
    Gabion__Backup list = GABION__BACKUP__INIT;
    Gabion__BackupShard entries[SHARDS_MAX];
    Gabion__BackupShard *pointers[SHARDS_MAX];
    int rc = 0;

    for (size_t i = 0; i < taking->n_shards && rc == 0; i++) {
        gabion__backup_shard__init(&entries[i]);
        pointers[i] = &entries[i];
        rc = verify(taking, i, &entries[i]);
    }
    if (rc == 0) {
        list.cluster = taking->backup->map->id;
        list.taken_ns = taking->result->taken_ns;
        list.n_shard = taking->n_shards;
        list.shard = pointers;
        rc = backup_list_save(taking->dir, &list);
    }
    return fail(taking, rc, taking->dir);
}

/* -------------------------------------------------------------- the directory
 */

/* What somebody who was killed has left, or this one. */
static void remove_partial(const struct taking *taking)
{
    char *meta = NULL;
    char *list = NULL;

    for (uint32_t i = 0; i < SHARDS_MAX; i++) {
        char *path = backup_list_path(taking->dir, i);

        if (path != NULL) {
            file_copy_remove(path);
        }
        free(path);
    }
    if (asprintf(&meta, "%s/meta", taking->dir) >= 0) {
        (void)rmdir(meta);
        free(meta);
    }
    if (asprintf(&list, "%s/backup", taking->dir) >= 0) {
        (void)unlink(list);
        free(list);
    }
    (void)rmdir(taking->dir);
}

static int make_partial(struct taking *taking)
{
    char *meta = NULL;
    int rc;

    if (access(taking->backup->dir, F_OK) == 0) {
        errmsg_set(taking->msg, "%s is there already: give a new name",
                   taking->backup->dir);
        return -EEXIST;
    }
    remove_partial(taking);
    if (asprintf(&meta, "%s/meta", taking->dir) < 0) {
        return -ENOMEM;
    }
    rc = mkdir(taking->dir, 0700) == 0 && mkdir(meta, 0700) == 0 ? 0 : -errno;
    free(meta);
    return fail(taking, rc, taking->dir);
}

/* The name is durable when the directory that it is in has been synced. */
static int sync_parent(const struct taking *taking)
{
    int fd = fd_open_parent(taking->dir);
    int rc = fd < 0 ? fd : fsync(fd) == 0 ? 0 : -errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

static int publish(struct taking *taking)
{
    const char *dir = taking->backup->dir;
    char *meta;
    int rc;

    if (asprintf(&meta, "%s/meta", taking->dir) < 0) {
        return -ENOMEM;
    }
    rc = sync_file(meta);
    free(meta);
    if (rc == 0) {
        rc = rename(taking->dir, dir) == 0 ? sync_parent(taking) : -errno;
    }
    return fail(taking, rc, dir);
}

/* --------------------------------------------------------------------- all */

static int begin(struct taking *taking)
{
    size_t length = strlen(taking->backup->dir);

    while (length > 1 && taking->backup->dir[length - 1] == '/') {
        length--;
    }
    if (asprintf(&taking->dir, "%.*s.partial", (int)length,
                 taking->backup->dir) < 0) {
        taking->dir = NULL;
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < taking->n_shards; i++) {
        struct take *take = &taking->takes[i];

        take->taking = taking;
        take->shard = i;
        take->path = backup_list_path(taking->dir, i);
        if (take->path == NULL) {
            return -ENOMEM;
        }
    }
    return make_partial(taking);
}

static void end(struct taking *taking)
{
    for (size_t i = 0; i < taking->n_shards; i++) {
        free(taking->takes[i].path);
    }
    free(taking->dir);
    (void)pthread_mutex_destroy(&taking->lock);
    free(taking);
}

int backup_take(const struct backup *backup,
                struct backup_result *ret_result,
                struct errmsg *msg)
{
    struct taking *taking = calloc(1, sizeof *taking);
    bool is_begun;
    int rc;

    if (taking == NULL) {
        return -ENOMEM;
    }
    *ret_result = (struct backup_result){ 0 };
    taking->backup = backup;
    taking->n_shards = backup->map->n_shards;
    taking->result = ret_result;
    taking->msg = msg;
    (void)pthread_mutex_init(&taking->lock, NULL);
    progress_init(&taking->progress, backup->progress);
    rc = begin(taking);
    is_begun = rc == 0;
    if (rc == 0) {
        rc = fetch_a_moment(taking);
    }
    if (rc == 0) {
        rc = finish(taking);
    }
    if (rc == 0) {
        rc = write_list(taking);
    }
    if (rc == 0) {
        rc = publish(taking);
    }
    if (rc != 0 && is_begun) {
        remove_partial(taking);
    }
    end(taking);
    return rc;
}
