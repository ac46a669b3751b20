#include "storaged/offline.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "storaged/health/mount_record.h"
#include "storaged/replicas/recover.h"
#include "storaged/scrub/db_files.h"
#include "storaged/server_step.h"
#include "storaged/state/data_dir.h"
#include "storaged/state/superblock.h"

/* Correct the ownership and unlock the directory. The tool's error, `rc`, takes
 * precedence. Even a failed superblock_open() may have created the lock file.
 */
static int finish(const char *data,
                  struct superblock *superblock,
                  int rc,
                  struct errmsg *msg)
{
    int owner_rc = data_dir_restore_owner(data, rc == 0 ? msg : nullptr);

    superblock_close(superblock);
    return rc != 0 ? rc : owner_rc;
}

int offline_recover(const struct daemon_options *options,
                    const struct cluster_map *map,
                    const char *shards,
                    struct errmsg *msg)
{
    struct recover recover = { .cluster = map->id,
                               .node = options->id,
                               .shards = shards,
                               .file = stdout };
    struct superblock *superblock = nullptr;
    char *dir = nullptr;
    int rc =
        superblock_open(options->data, map->id, options->id, &superblock, msg);

    if (rc == 0 && shards != nullptr) {
        rc = server_step_check_recovery(options, map, msg);
    }
    if (rc == 0) {
        rc = db_files_convert(options->data, superblock, msg);
    }
    if (rc == 0 && asprintf(&dir, "%s/meta", options->data) < 0) {
        dir = nullptr;
        rc = -ENOMEM;
    }
    if (rc == 0) {
        recover.dir = dir;
        rc = recover_run(&recover, msg);
    }
    free(dir);
    return finish(options->data, superblock, rc, msg);
}

int offline_remedy(const struct daemon_options *options,
                   const struct cluster_map *map,
                   enum log_remedy remedy,
                   struct errmsg *msg)
{
    const char *data = options->data;
    struct superblock *superblock = nullptr;
    int rc = superblock_open(data, map->id, options->id, &superblock, msg);

    if (rc == 0) {
        rc = remedy == REMEDY_DISCARD
                 ? db_files_discard(data, superblock, map, options->id, msg)
                 : db_files_accept_older(data, map->id, msg);
    }
    rc = finish(data, superblock, rc, msg);
    return rc != 0 || remedy == REMEDY_DISCARD
               ? rc
               : offline_recover(options, map, nullptr, msg);
}

int offline_restore(const struct daemon_options *options,
                    const struct cluster_map *map,
                    struct restore *restore,
                    int64_t *ret_taken_ns,
                    struct errmsg *msg)
{
    struct superblock *superblock = nullptr;
    int rc =
        superblock_open(options->data, map->id, options->id, &superblock, msg);

    if (rc == 0 && options->metadata != nullptr) {
        rc = mount_record_check(options->metadata_record, options->metadata,
                                msg);
    }
    if (rc == 0) {
        restore->data = options->data;
        restore->metadata = options->metadata;
        restore->cluster = map->id;
        restore->node = options->id;
        restore->incarnation = superblock_incarnation(superblock);
        rc = restore_run(restore, ret_taken_ns, msg);
    }
    return finish(options->data, superblock, rc, msg);
}
