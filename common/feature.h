/* Feature levels: which formats the nodes of a cluster may write.
 *
 * The cluster map holds the level. It rises automatically once every node
 * supports the next one, and it never falls. Until it has risen, nodes write
 * only what a release of the lower level reads. docs/design/feature-levels.md
 * lists what each level adds and explains how to add one. */
#pragma once

enum : unsigned {
    FEATURE_LEVEL_BASE = 0,        /* releases without feature levels */
    FEATURE_LEVEL_INTEGRITY = 1,   /* metadata is checksummed and compared */
    FEATURE_LEVEL_WHOLE_FILES = 2, /* annotations, Publish; S3 users */
    FEATURE_LEVEL_GRANTS = 3,      /* space grants, conditional replays */
    FEATURE_LEVEL_REVOCATION = 4,  /* identities can be revoked */
    FEATURE_LEVEL_COHERENCE = 5,   /* writes are buffered under leases only */
    FEATURE_LEVEL_NARROW = 6,      /* narrower codes while nodes are down */
    FEATURE_LEVEL_DORMANCY = 7,    /* sessions that time out are dormant */
};

/* Shards keep the objects that a backup refers to. */
constexpr unsigned FEATURE_LEVEL_HOLDS = FEATURE_LEVEL_GRANTS;

/* Shards enforce the retention of files, for S3 object lock. */
constexpr unsigned FEATURE_LEVEL_RETENTION = FEATURE_LEVEL_GRANTS;

/* The pins of directories can end, and inodes record when they were moved. */
constexpr unsigned FEATURE_LEVEL_UNPINNING = FEATURE_LEVEL_REVOCATION;
constexpr unsigned FEATURE_LEVEL_ARRIVALS = FEATURE_LEVEL_REVOCATION;

/* Streams carry locks, rules, volumes and the names of S3 users. */
constexpr unsigned FEATURE_LEVEL_CARRYING = FEATURE_LEVEL_REVOCATION;

/* Inodes record their names, and shards keep usage sums and quotas. */
constexpr unsigned FEATURE_LEVEL_USAGE = FEATURE_LEVEL_GRANTS;

/* Xattrs count, and clients choose where a file with hard links counts. */
constexpr unsigned FEATURE_LEVEL_FULL_USAGE = FEATURE_LEVEL_REVOCATION;

/* Attributes indicate annotations; files are published with ACL and policy. */
constexpr unsigned FEATURE_LEVEL_SHARED_OBJECTS = FEATURE_LEVEL_GRANTS;

/* The catalog records the locations of stored backups. */
constexpr unsigned FEATURE_LEVEL_BACKUP_JOBS = FEATURE_LEVEL_REVOCATION;

/* Shards keep the rows that snapshots see. */
constexpr unsigned FEATURE_LEVEL_HISTORY = FEATURE_LEVEL_GRANTS;

/* Shards can keep removed files, and queue the requests for file locks. */
constexpr unsigned FEATURE_LEVEL_TRASH = FEATURE_LEVEL_GRANTS;
constexpr unsigned FEATURE_LEVEL_LOCK_QUEUE = FEATURE_LEVEL_GRANTS;

/* The trash is indexed by directory, and records series, moves and restores. */
constexpr unsigned FEATURE_LEVEL_TRASH_SERIES = FEATURE_LEVEL_REVOCATION;

/* Shards remember which ops of an expired session they have applied. */
constexpr unsigned FEATURE_LEVEL_RECEIPTS = FEATURE_LEVEL_REVOCATION;

/* Data may have an extended key version. */
constexpr unsigned FEATURE_LEVEL_KEY_VERSIONS = FEATURE_LEVEL_REVOCATION;

/* Classes of disks, tiers, and more than 1,024 nodes. */
constexpr unsigned FEATURE_LEVEL_CLASSES = FEATURE_LEVEL_COHERENCE;

/* The feed records a close only if it is certain, and marks the work of
 * commands. */
constexpr unsigned FEATURE_LEVEL_TRUE_EVENTS = FEATURE_LEVEL_NARROW;

/* Shards keep the marks of the mounts' journals. */
constexpr unsigned FEATURE_LEVEL_JOURNALS = FEATURE_LEVEL_DORMANCY;

/* The map records the revoked keys and removed users of S3. */
constexpr unsigned FEATURE_LEVEL_REVOKED_KEYS = FEATURE_LEVEL_DORMANCY;

/* A batch across shards can check data versions, grant file leases, create
 * directories and set their attributes. */
constexpr unsigned FEATURE_LEVEL_FULL_BATCHES = FEATURE_LEVEL_DORMANCY;

/* The highest level that this program supports. */
constexpr unsigned FEATURE_LEVEL_MAX = FEATURE_LEVEL_DORMANCY;

/* The lowest level at which a cluster serves. Older data is replayed and
 * migrated first, and older programs are refused. */
constexpr unsigned FEATURE_LEVEL_FLOOR = FEATURE_LEVEL_NARROW;
