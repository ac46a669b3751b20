/* Feature levels: which formats the nodes of a cluster may write.
 *
 * The cluster map holds the level. It rises automatically once every node
 * supports the next one, and it never falls. Until it has risen, nodes write
 * only what a release of the lower level reads. docs/design/feature-levels.md
 * lists what each level adds and explains how to add one. */
#pragma once

#define FEATURE_LEVEL_BASE        0u /* releases without feature levels */
#define FEATURE_LEVEL_INTEGRITY   1u /* metadata is checksummed and compared */
#define FEATURE_LEVEL_WHOLE_FILES 2u /* annotations, Publish; S3 users */
#define FEATURE_LEVEL_GRANTS      3u /* space grants, conditional replays */
#define FEATURE_LEVEL_REVOCATION  4u /* identities can be revoked */
#define FEATURE_LEVEL_COHERENCE   5u /* writes are buffered under leases only */
#define FEATURE_LEVEL_NARROW      6u /* narrower codes while nodes are down */
#define FEATURE_LEVEL_DORMANCY    7u /* sessions that time out are dormant */

/* Shards keep the objects that a backup refers to. */
#define FEATURE_LEVEL_HOLDS FEATURE_LEVEL_GRANTS

/* Shards enforce the retention of files, for S3 object lock. */
#define FEATURE_LEVEL_RETENTION FEATURE_LEVEL_GRANTS

/* The pins of directories can end, and inodes record when they were moved. */
#define FEATURE_LEVEL_UNPINNING FEATURE_LEVEL_REVOCATION
#define FEATURE_LEVEL_ARRIVALS  FEATURE_LEVEL_REVOCATION

/* Streams carry locks, rules, volumes and the names of S3 users. */
#define FEATURE_LEVEL_CARRYING FEATURE_LEVEL_REVOCATION

/* Inodes record their names, and shards keep usage sums and quotas. */
#define FEATURE_LEVEL_USAGE FEATURE_LEVEL_GRANTS

/* Xattrs count, and clients choose where a file with hard links counts. */
#define FEATURE_LEVEL_FULL_USAGE FEATURE_LEVEL_REVOCATION

/* Attributes indicate annotations; files are published with ACL and policy. */
#define FEATURE_LEVEL_SHARED_OBJECTS FEATURE_LEVEL_GRANTS

/* The catalog records the locations of stored backups. */
#define FEATURE_LEVEL_BACKUP_JOBS FEATURE_LEVEL_REVOCATION

/* Shards keep the rows that snapshots see. */
#define FEATURE_LEVEL_HISTORY FEATURE_LEVEL_GRANTS

/* Shards can keep removed files, and queue the requests for file locks. */
#define FEATURE_LEVEL_TRASH      FEATURE_LEVEL_GRANTS
#define FEATURE_LEVEL_LOCK_QUEUE FEATURE_LEVEL_GRANTS

/* The trash is indexed by directory, and records series, moves and restores. */
#define FEATURE_LEVEL_TRASH_SERIES FEATURE_LEVEL_REVOCATION

/* Shards remember which ops of an expired session they have applied. */
#define FEATURE_LEVEL_RECEIPTS FEATURE_LEVEL_REVOCATION

/* Data may have an extended key version. */
#define FEATURE_LEVEL_KEY_VERSIONS FEATURE_LEVEL_REVOCATION

/* Classes of disks, tiers, and more than 1,024 nodes. */
#define FEATURE_LEVEL_CLASSES FEATURE_LEVEL_COHERENCE

/* The feed records a close only if it is certain, and marks the work of
 * commands. */
#define FEATURE_LEVEL_TRUE_EVENTS FEATURE_LEVEL_NARROW

/* Shards keep the marks of the mounts' journals. */
#define FEATURE_LEVEL_JOURNALS FEATURE_LEVEL_DORMANCY

/* The map records the revoked keys and removed users of S3. */
#define FEATURE_LEVEL_REVOKED_KEYS FEATURE_LEVEL_DORMANCY

/* The highest level that this program supports. */
#define FEATURE_LEVEL_MAX FEATURE_LEVEL_DORMANCY

/* The lowest level at which a cluster serves. Older data is replayed and
 * migrated first, and older programs are refused. */
#define FEATURE_LEVEL_FLOOR FEATURE_LEVEL_NARROW
