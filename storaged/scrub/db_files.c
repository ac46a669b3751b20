#include "storaged/scrub/db_files.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/fd_io.h"
#include "common/log.h"
#include "storaged/block/index_place.h"
#include "storaged/convert/page_convert.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/page_scrub.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/redo_log.h"
#include "storaged/sql/wal_vfs.h"
#include "storaged/state/state_file.h"

#define SHARDS "meta/shard-*.db"

/* The names of a directory `damaged-TIME` while files move into it, and back.
 */
#define LEAVING   "damaged-leaving"
#define RETURNING "damaged-returning"

/* With fewer replicas, the others are no majority without this one. */
constexpr unsigned REPLICAS_MIN = 3;

/* Add the matches of `pattern` below the directory `data`. */
static int find(const char *data, const char *pattern, int flags, glob_t *paths)
{
    char *text = malloc(2 * strlen(data) + strlen(pattern) + 2);
    char *end = text;
    int code;

    if (text == nullptr) {
        return -ENOMEM;
    }
    for (const char *c = data; *c != '\0'; c++) {
        if (strchr("*?[\\", *c) != nullptr) {
            *end++ = '\\';
        }
        *end++ = *c;
    }
    *end++ = '/';
    memcpy(end, pattern, strlen(pattern) + 1);
    /* Without GLOB_TILDE it is thread-safe. */
    /* NOLINTNEXTLINE(concurrency-mt-unsafe) */
    code = glob(text, flags, nullptr, paths);
    free(text);
    return code == GLOB_NOSPACE ? -ENOMEM : 0;
}

int db_files_list(const char *data, glob_t *ret_paths)
{
    int rc;

    *ret_paths = (glob_t){ 0 };
    rc = find(data, DB_FILES_LOG, 0, ret_paths);
    if (rc == 0) {
        rc = find(data, SHARDS, GLOB_APPEND, ret_paths);
    }
    return rc != 0 ? rc
                   : find(data, index_place_find(data), GLOB_APPEND, ret_paths);
}

int64_t db_files_changed_ms(const char *data)
{
    glob_t paths;
    int64_t newest_ms = 0;

    /* Closing a database removes its WAL from the directory. */
    if (db_files_list(data, &paths) == 0 && paths.gl_pathc > 0 &&
        find(data, "meta", GLOB_APPEND, &paths) == 0) {
        for (size_t i = 0; i < paths.gl_pathc; i++) {
            struct stat status;

            if (stat(paths.gl_pathv[i], &status) == 0) {
                newest_ms = MAX(newest_ms, status.st_mtim.tv_sec * 1000);
            }
        }
    }
    globfree(&paths);
    return newest_ms;
}

static int convert(const char *path, bool is_protected, struct errmsg *msg)
{
    int rc = page_convert(path, is_protected);

    if (rc == -EBADMSG) {
        log_error("database is damaged file=%s", path);
        rc = page_seal_mark_damaged(path);
    } else if (rc == -ENOSPC) {
        log_warn("not enough disk space to add page checksums, the next start "
                 "retries"
                 " file=%s",
                 path);
        rc = 0;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot check the database %s: %s", path, err_text(rc));
    }
    return rc;
}

int db_files_convert(const char *data,
                     struct superblock *superblock,
                     struct errmsg *msg)
{
    bool is_protected = page_convert_is_protected(superblock_level(superblock));
    glob_t paths;
    int rc = db_files_list(data, &paths);

    wal_vfs_set_migrating(superblock_level(superblock) < FEATURE_LEVEL_FLOOR);
    for (size_t i = 0; i < paths.gl_pathc && rc == 0; i++) {
        rc = convert(paths.gl_pathv[i], is_protected, msg);
    }
    globfree(&paths);
    return rc;
}

static size_t fewest_replicas_in(const struct cluster_map *map, uint32_t node)
{
    size_t fewest = SIZE_MAX;

    for (size_t i = 0; i < map->n_shards; i++) {
        const struct cluster_shard *shard = &map->shards[i];

        for (size_t j = 0; j < shard->n_replicas; j++) {
            if (shard->replicas[j] == node && shard->n_replicas < fewest) {
                fewest = shard->n_replicas;
            }
        }
    }
    return fewest;
}

/* The lowest number of replicas among the shards that have one on `node`. */
static size_t fewest_replicas(struct superblock *superblock,
                              const struct cluster_map *map,
                              uint32_t node)
{
    struct cluster_map *saved = nullptr;
    ProtobufCMessage *message = nullptr;
    struct errmsg why = { "" };
    size_t fewest;

    if (state_file_load(superblock_directory(superblock), "map",
                        &gabion__cluster_map__descriptor, &message,
                        &why) == 0) {
        if (cluster_map_decode((Gabion__ClusterMap *)message, &saved, &why) !=
            0) {
            saved = nullptr;
        }
        protobuf_c_message_free_unpacked(message, nullptr);
    }
    fewest = fewest_replicas_in(saved != nullptr ? saved : map, node);
    cluster_map_unref(saved);
    return fewest;
}

static int move_into(const char *directory, const char *path)
{
    char *target;
    int rc;

    if (asprintf(&target, "%s%s", directory, strrchr(path, '/')) < 0) {
        return -ENOMEM;
    }
    rc = meta_create_move(path, target);
    free(target);
    return rc;
}

/* The log moves first: after a crash it is missing, and the rest follows. */
static int move_all(const char *data,
                    const char *log,
                    const glob_t *shards,
                    bool is_discarded)
{
    char leaving[PATH_MAX];
    char directory[PATH_MAX];
    int rc;

    (void)snprintf(leaving, sizeof leaving, "%s/meta/" LEAVING, data);
    (void)snprintf(directory, sizeof directory, "%s/meta/%s-%" PRId64, data,
                   is_discarded ? "discarded" : "damaged",
                   clock_real_ns() / 1000000);
    rc = mkdir(leaving, 0700) == 0 || errno == EEXIST ? move_into(leaving, log)
                                                      : -errno;
    for (size_t i = 0; i < shards->gl_pathc && rc == 0; i++) {
        rc = move_into(leaving, shards->gl_pathv[i]);
    }
    if (rc == 0) {
        rc = rename(leaving, directory) == 0 ? fd_sync_parent(directory)
                                             : -errno;
    }
    if (rc == 0) {
        log_error("the Raft log is %s: the replicas of this "
                  "node have been moved aside and will be rebuilt. Delete the "
                  "directory once the cluster is healthy directory=%s",
                  is_discarded ? "discarded" : "damaged or missing", directory);
    }
    return rc;
}

/* Move the log and the shard databases aside, if anything of them is left. */
static int set_aside(const char *data, const char *log, bool is_discarded)
{
    glob_t shards = { 0 };
    glob_t remains = { 0 };
    int rc = find(data, SHARDS, 0, &shards);

    if (rc == 0) {
        rc = find(data,
                  DB_FILES_LOG "{,-wal," PAGE_SEAL_SUFFIX "," REDO_LOG_SUFFIX
                               "}",
                  GLOB_BRACE, &remains);
    }
    if (rc == 0) {
        rc = find(data, "meta/" LEAVING, GLOB_APPEND, &remains);
    }
    if (rc == 0 && shards.gl_pathc + remains.gl_pathc > 0) {
        rc = move_all(data, log, &shards, is_discarded);
    }
    globfree(&remains);
    globfree(&shards);
    return rc;
}

/* Verify the pages, and the redo log by replaying it. Other reasons why the log
 * cannot be opened are reported when the node opens it. This precedes the
 * creation of a missing seal, so deleting the seals makes it accept damage.
 * Errors: those of page_scrub_closed() */
static int verify_log(const char *path, uint64_t cluster)
{
    struct raft_log *log = nullptr;
    int rc = page_scrub_closed(path);

    if (rc == 0 && raft_log_open(path, cluster, &log, nullptr) == -EBADMSG) {
        rc = -EBADMSG;
    }
    raft_log_close(log);
    return rc;
}

int db_files_check_log(const char *data,
                       struct superblock *superblock,
                       const struct cluster_map *map,
                       uint32_t node,
                       struct errmsg *msg)
{
    char returning[PATH_MAX];
    char *log;
    int rc;

    (void)snprintf(returning, sizeof returning, "%s/meta/" RETURNING, data);
    if (access(returning, F_OK) == 0) {
        errmsg_set(msg, "'gabion recover --accept-older-log' was interrupted "
                        "on this node: run it again");
        return -EBADMSG;
    }

    if (asprintf(&log, "%s/" DB_FILES_LOG, data) < 0) {
        return -ENOMEM;
    }
    rc = verify_log(log, map->id);
    if (rc == -EBADMSG &&
        fewest_replicas(superblock, map, node) < REPLICAS_MIN) {
        errmsg_set(msg,
                   "%s is damaged, and a shard has too few other replicas to "
                   "rebuild it: use 'gabion recover' on another "
                   "node, 'gabion restore' or 'gabion extract'",
                   log);
    } else if (rc != 0) {
        rc = rc == -EBADMSG || rc == -ENOENT ? set_aside(data, log, false) : rc;
        if (rc != 0) {
            errmsg_set(msg, "cannot check the Raft log %s: %s", log,
                       err_text(rc));
        }
    }
    free(log);
    return rc;
}

/* ------------------------------------------------------- for gabion recover */

int db_files_discard(const char *data,
                     struct superblock *superblock,
                     const struct cluster_map *map,
                     uint32_t node,
                     struct errmsg *msg)
{
    size_t n_replicas = fewest_replicas(superblock, map, node);
    char *log;
    int rc;

    if (n_replicas == 1) {
        errmsg_set(msg, "this node has the only replica of a shard: nothing "
                        "has been changed");
        return -EPERM;
    }
    if (n_replicas < REPLICAS_MIN) {
        log_warn("a shard has only one other replica: it has no quorum until "
                 "'gabion recover' has run on that node");
    }
    if (asprintf(&log, "%s/" DB_FILES_LOG, data) < 0) {
        return -ENOMEM;
    }
    rc = set_aside(data, log, true);
    free(log);
    return rc;
}

static int remove_all(const char *directory, const char *pattern)
{
    glob_t paths = { 0 };
    int rc = find(directory, pattern, 0, &paths);

    for (size_t i = 0; i < paths.gl_pathc && rc == 0; i++) {
        rc = unlink(paths.gl_pathv[i]) == 0 ? 0 : -errno;
    }
    globfree(&paths);
    return rc;
}

/* Unless the node has new replicas, remove its empty log, and rename the newest
 * directory with a log that was moved aside to `returning`. */
static int choose_returning(const char *data, const char *returning)
{
    glob_t shards = { 0 };
    glob_t logs = { 0 };
    int rc = find(data, SHARDS, 0, &shards);

    if (rc == 0) {
        rc = find(data, "meta/damaged-[0-9]*/raft.db", 0, &logs);
    }
    if (rc == 0 && shards.gl_pathc == 0 && logs.gl_pathc > 0) {
        rc = remove_all(data, DB_FILES_LOG "*");
        if (rc == 0) {
            char *newest = logs.gl_pathv[logs.gl_pathc - 1];

            *strrchr(newest, '/') = '\0';
            log_info("bringing the replicas back directory=%s", newest);
            rc = rename(newest, returning) == 0 ? fd_sync_parent(returning)
                                                : -errno;
        }
    }
    globfree(&logs);
    globfree(&shards);
    return rc;
}

/* Undo set_aside(). Errors: -ENOENT there is nothing to undo */
static int bring_back(const char *data)
{
    char meta[PATH_MAX];
    char returning[PATH_MAX];
    glob_t files = { 0 };
    int rc;

    (void)snprintf(meta, sizeof meta, "%s/meta", data);
    (void)snprintf(returning, sizeof returning, "%s/meta/" RETURNING, data);
    rc = access(returning, F_OK) == 0 ? 0 : choose_returning(data, returning);
    if (rc == 0) {
        rc = find(returning, "*", 0, &files);
    }
    for (size_t i = 0; i < files.gl_pathc && rc == 0; i++) {
        rc = move_into(meta, files.gl_pathv[i]);
    }
    globfree(&files);
    return rc == 0 && rmdir(returning) != 0 ? -errno : rc;
}

/* The log's seals go last, because an intact log ends a repeated command. */
static int unseal(const char *data, const char *log)
{
    int rc = remove_all(data, SHARDS PAGE_SEAL_SUFFIX);

    if (rc == 0) {
        rc = remove_all(data, DB_FILES_LOG "*" PAGE_SEAL_SUFFIX);
    }
    return rc != 0 ? rc : fd_sync_parent(log);
}

int db_files_accept_older(const char *data,
                          uint64_t cluster,
                          struct errmsg *msg)
{
    char log[PATH_MAX];
    int rc = bring_back(data);

    (void)snprintf(log, sizeof log, "%s/" DB_FILES_LOG, data);
    if (rc == 0 || rc == -ENOENT) {
        rc = verify_log(log, cluster);
    }
    if (rc == -EBADMSG) {
        rc = unseal(data, log);
        rc = rc != 0 ? rc : verify_log(log, cluster);
        if (rc == -EBADMSG && page_seal_mark_damaged(log) != 0) {
            rc = -EIO;
        }
    }
    if (rc == -EBADMSG || rc == -ENOENT) {
        errmsg_set(msg,
                   "%s is missing, or has lost more than its last writes: "
                   "continue with the other nodes, or use 'gabion restore' or "
                   "'gabion extract'",
                   log);
    }
    return rc;
}
