/* Schema migrations of a shard's database.
 *
 * Every database is created in META_FORMAT_BASE. Each feature level
 * (common/feature.h) adds one migration and raises the format by one. A
 * migration is an op in the shard's Raft log, and runs in the transaction that
 * applies that entry. All replicas therefore change format at the same index,
 * and a crash leaves either the old format, with the entry still to be applied,
 * or the new one.
 *
 * A migration takes constant time. Rows that it leaves in their old form are
 * converted by repeating the op, in steps of bounded size (meta_inline.h). */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/feature.h"
#include "storaged/meta/db/meta_db.h"

constexpr int META_FORMAT_BASE = 9;
constexpr int META_FORMAT_MAX = META_FORMAT_BASE + (int)FEATURE_LEVEL_MAX;

/* Migrate the database to `feature_level`, inside a transaction of
 * meta_db_begin(), unless it is at that level or a higher one. Then take the
 * next step of the level's conversion of rows, if one is left.
 *
 * Errors: -EINVAL  `feature_level` exceeds FEATURE_LEVEL_MAX; nothing changed.
 *         -EIO, -ENOSPC, -EBADMSG, -ENOMEM  The caller must roll back. */
MUST_CHECK int meta_migrate(struct meta_db *db, uint32_t feature_level);

/* The feature level to which the database has been migrated. Any thread. */
uint32_t meta_db_feature_level(const struct meta_db *db);

/* Whether the schema has the tables for annotations, cuts, long values, loans
 * and rewrite regions. */
static inline bool meta_db_has_side_tables(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_WHOLE_FILES;
}

static inline bool meta_db_has_history(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_HISTORY;
}

static inline bool meta_db_has_usage(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_USAGE;
}

static inline bool meta_db_has_births(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_COHERENCE;
}

/* Read the level that a connection sees. For any but the writer's, it may be
 * below meta_db_feature_level() until the migration has been committed.
 * Errors: -EIO, -EBADMSG, -ENOMEM */
struct meta_sql;
MUST_CHECK int meta_migrate_read_level(struct meta_sql *sql,
                                       uint32_t *ret_level);

/* schema_classify() with the schema of the level that a connection sees. */
MUST_CHECK int meta_migrate_classify(struct meta_sql *sql, int rc);

/* meta_migrate_classify() for the writer's connection, on its thread. */
MUST_CHECK int meta_db_classify(struct meta_db *db, int rc);

/* Load the level, after opening the database or rolling back, and prepare the
 * writer's statements for it. Errors: -EIO, -EBADMSG, -ENOMEM */
MUST_CHECK int meta_migrate_load_level(struct meta_db *db);
