/* The on-disk layout of a backup, a self-contained directory:
 *
 *   backup            manifest with checksums (Backup in cluster.proto)
 *   meta/shard-N.db   each shard's database, as in a node's data directory
 *
 * A backup can therefore also be passed to `gabion extract`. */
#pragma once

#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/err.h"
#include "proto/cluster.pb-c.h"

/* Return the path of a shard's database in `dir`, a backup or a data directory.
 * The caller frees it. Returns NULL when out of memory. */
char *backup_manifest_shard_path(const char *dir, uint32_t shard);

/* Read a whole file and return its size and checksum.
 * Errors: -EIO and others of open(2); -ENOMEM */
MUST_CHECK int backup_manifest_checksum(const char *path,
                                        uint64_t *ret_size,
                                        uint32_t *ret_checksum);

/* Write the manifest durably. Errors: those of open(2) and state_file_save() */
MUST_CHECK int backup_manifest_save(const char *dir,
                                    const Gabion__Backup *list);

/* Read and validate the manifest. The caller frees it with
 * gabion__backup__free_unpacked().
 * Errors, described in `msg`: -ENOENT `dir` is not a backup; those of
 * state_file_load() */
MUST_CHECK int backup_manifest_load(const char *dir,
                                    Gabion__Backup **ret_list,
                                    struct errmsg *msg);

/* Find the newest backup beside `dir` that is later than its `list`, and from
 * before `before_ns`. It has the same cluster and the same owner, so no other
 * user can plant it. Returns its path and sets `*ret_later`, both of which the
 * caller frees, or returns NULL. */
char *backup_manifest_find_later(const char *dir,
                                 const Gabion__Backup *list,
                                 int64_t before_ns,
                                 Gabion__Backup **ret_later);
