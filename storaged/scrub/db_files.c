#include "storaged/scrub/db_files.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "storaged/block/index_place.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/page_convert.h"
#include "storaged/sql/page_scrub.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/redo_log.h"
#include "storaged/state/state_file.h"

#define SHARDS "meta/shard-*.db"

/* With fewer replicas, the others are no majority without this one. */
#define REPLICAS_MIN 3u

/* Add the matches of `pattern` below the directory `data`. */
static int find(const char *data, const char *pattern, int flags, glob_t *paths)
{
    char *text = malloc(2 * strlen(data) + strlen(pattern) + 2);
    char *end = text;
    int code;

    if (text == NULL) {
        return -ENOMEM;
    }
    for (const char *c = data; *c != '\0'; c++) {
        if (strchr("*?[\\", *c) != NULL) {
            *end++ = '\\';
        }
        *end++ = *c;
    }
    *end++ = '/';
    memcpy(end, pattern, strlen(pattern) + 1);
    /* Without GLOB_TILDE it is thread-safe. */
    code = glob(text, flags, NULL, paths); /* NOLINT(concurrency-mt-unsafe) */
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
    bool is_protected = superblock_level(superblock) >= FEATURE_LEVEL_INTEGRITY;
    glob_t paths;
    int rc = db_files_list(data, &paths);

    for (size_t i = 0; i < paths.gl_pathc && rc == 0; i++) {
        rc = convert(paths.gl_pathv[i], is_protected, msg);
    }
    globfree(&paths);
    return rc;
}

/* Whether a shard of `map` depends on the replica on `node` for its quorum. */
static bool is_needed_in(const struct cluster_map *map, uint32_t node)
{
    for (size_t i = 0; i < map->n_shards; i++) {
        const struct cluster_shard *shard = &map->shards[i];

        for (size_t j = 0; j < shard->n_replicas; j++) {
            if (shard->replicas[j] == node &&
                shard->n_replicas < REPLICAS_MIN) {
                return true;
            }
        }
    }
    return false;
}

static bool is_needed(struct superblock *superblock,
                      const struct cluster_map *map,
                      uint32_t node)
{
    struct cluster_map *saved = NULL;
    ProtobufCMessage *message = NULL;
    struct errmsg why = { "" };
    bool needed;

    if (state_file_load(superblock_directory(superblock), "map",
                        &gabion__cluster_map__descriptor, &message,
                        &why) == 0) {
        if (cluster_map_decode((Gabion__ClusterMap *)message, &saved, &why) !=
            0) {
            saved = NULL;
        }
        protobuf_c_message_free_unpacked(message, NULL);
    }
    needed = is_needed_in(saved != NULL ? saved : map, node);
    cluster_map_unref(saved);
    return needed;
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
static int move_all(const char *data, const char *log, const glob_t *shards)
{
    char *directory;
    int rc;

    if (asprintf(&directory, "%s/meta/damaged-%" PRId64, data,
                 clock_real_ns() / 1000000) < 0) {
        return -ENOMEM;
    }
    rc = mkdir(directory, 0700) == 0 ? move_into(directory, log) : -errno;
    for (size_t i = 0; i < shards->gl_pathc && rc == 0; i++) {
        rc = move_into(directory, shards->gl_pathv[i]);
    }
    if (rc == 0) {
        log_error("the Raft log is damaged or missing: the replicas of this "
                  "node have been moved aside and will be rebuilt. Delete the "
                  "directory once the cluster is healthy directory=%s",
                  directory);
    }
    free(directory);
    return rc;
}

/* Move the log and the shard databases aside, if anything of them is left. */
static int set_aside(const char *data, const char *log)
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
    if (rc == 0 && shards.gl_pathc + remains.gl_pathc > 0) {
        rc = move_all(data, log, &shards);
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
    struct raft_log *log = NULL;
    int rc = page_scrub_closed(path);

    if (rc == 0 && raft_log_open(path, cluster, &log, NULL) == -EBADMSG) {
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
    char *log;
    int rc;

    if (asprintf(&log, "%s/" DB_FILES_LOG, data) < 0) {
        return -ENOMEM;
    }
    rc = verify_log(log, map->id);
    if (rc == -EBADMSG && is_needed(superblock, map, node)) {
        errmsg_set(msg,
                   "%s is damaged, and a shard has too few other replicas to "
                   "rebuild it: use 'gabion recover' on another "
                   "node, 'gabion restore' or 'gabion extract'",
                   log);
    } else if (rc != 0) {
        rc = rc == -EBADMSG || rc == -ENOENT ? set_aside(data, log) : rc;
        if (rc != 0) {
            errmsg_set(msg, "cannot check the Raft log %s: %s", log,
                       err_text(rc));
        }
    }
    free(log);
    return rc;
}
