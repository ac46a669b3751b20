/* The SQLite databases of a data directory, before the node opens them. */
#pragma once

#include <glob.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "storaged/state/superblock.h"

/* Relative to the data directory. */
#define DB_FILES_LOG "meta/raft.db"

/* The paths of the databases in the data directory `data`. The caller releases
 * them with globfree(3), also after an error. Errors: -ENOMEM */
MUST_CHECK int db_files_list(const char *data, glob_t *ret_paths);

/* When a database was last changed or closed, in milliseconds since the epoch
 * by the machine's clock of that time. 0: there is none, or it is unknown. */
int64_t db_files_changed_ms(const char *data);

/* Give all databases valid checksums (page_convert.h). One that fails SQLite's
 * integrity check is marked as damaged. One without checksums stays as it is if
 * the disk has no room for its conversion.
 *
 * Errors, described in `msg`: -EIO, -ENOSPC, -ENOMEM */
MUST_CHECK int db_files_convert(const char *data,
                                struct superblock *superblock,
                                struct errmsg *msg);

/* Verify the Raft log. If it is damaged or missing, the replicas of `node` have
 * forgotten votes and entries and must never run again. Their files then move
 * to a new directory `meta/damaged-TIME`, and metadata_lost.h applies.
 *
 * A damaged log stays in place if the other replicas of some shard are too few
 * to replace this one. `map` is used unless the directory has a saved one.
 *
 * Errors, described in `msg`: -EBADMSG it stays in place, or
 * db_files_accept_older() is unfinished; errors of the disk */
MUST_CHECK int db_files_check_log(const char *data,
                                  struct superblock *superblock,
                                  const struct cluster_map *map,
                                  uint32_t node,
                                  struct errmsg *msg);

/* Move the replicas to `meta/discarded-TIME`. The arguments are those
 * of db_files_check_log().
 *
 * Errors: -EPERM, described in `msg`: a shard has no other replica; errors of
 * the disk */
MUST_CHECK int db_files_discard(const char *data,
                                struct superblock *superblock,
                                const struct cluster_map *map,
                                uint32_t node,
                                struct errmsg *msg);

/* Accept databases that have lost their last writes, by removing their seals.
 * If the replicas have been moved aside and the node has no new ones, they
 * return first. An intact log stays as it is, and an interrupted call can be
 * repeated.
 *
 * Errors, described in `msg`: -ENOENT the log is missing; -EBADMSG it has other
 * damage. Also errors of the disk */
MUST_CHECK int db_files_accept_older(const char *data,
                                     uint64_t cluster,
                                     struct errmsg *msg);
