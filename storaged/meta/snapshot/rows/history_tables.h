/* The tables of a shard's history, from FEATURE_LEVEL_HISTORY on.
 *
 *   history        one row: the epoch, and the bytes of all old extents
 *   epoch(number)  the listed snapshots, and their locks
 *   epoch_realm(realm, number)   the realms that they cover; -1: all
 *   prune(id)      ranges of `died` to search for rows that no snapshot sees
 *   old_T(id)      old rows of the table T, indexed by T's key. Inline bytes
 * and values of any length are in the row, except as in H6. old_run(tbl, died,
 * first)   the runs of HISTORY_RUN ids in which old_T may have rows that died
 * in an epoch. Such rows are mostly adjacent, so this takes far fewer writes
 * than an index. */
#pragma once

constexpr int HISTORY_RUN = 64;

/* The numbers are stored in `prune` and `old_run`. Extents are pruned first,
 * because they hold the most space. */
enum history_table {
    HISTORY_EXTENT,
    HISTORY_INODE,
    HISTORY_DENTRY,
    HISTORY_CUT,
    HISTORY_XATTR,
    HISTORY_SYMLINK,
    HISTORY_EXTRA,
    HISTORY_LINK,
    HISTORY_TABLES
};

/* The SQL for one table. */
struct history_sql {
    /* Adds `born` and creates old_T. Never changes once it is released. */
    const char *create;
    /* Copies live rows. ?1 is `died`, ?2 the newest snapshot, and ?3 to ?5 are
     * struct history_key. Extents and entries have their own parameters. */
    const char *keep;
    /* The old rows after (died, id) = (?1, ?2) with died <= ?3, in that order:
     * died, id, born, ino, and for an extent its session, serial, length and
     * HISTORY_IS_IN_PLACE. */
    const char *scan;
    const char *delete; /* the old row with the id ?1 */
    /* Deletes the empty runs of the table ?1 from (died, id) = (?2, ?3) to
     * (?4, ?5). */
    const char *trim;
    const char
        *check; /* describes the rows that break H2 or H5, or have no run */
};

extern const struct history_sql history_tables[HISTORY_TABLES];

/* Replaces `keep` of HISTORY_INODE from feature level 5. */
extern const char history_keep_with_birth[];

/* Creates the remaining tables. Runs after those above. */
extern const char history_schema[];

/* SQL for whether the bytes of an old extent are in inline_data (H6). */
#define HISTORY_IS_IN_PLACE "(session = 0 AND typeof(data) = 'null')"

/* SQL for the oldest and the newest snapshot that see a row of the inode `ino`
 * with these epochs. NULL if there is none. */
#define HISTORY_FIRST_SEER(ino, born, died) HISTORY_SEER("min", ino, born, died)
#define HISTORY_LAST_SEER(ino, born, died)  HISTORY_SEER("max", ino, born, died)
#define HISTORY_SEER(function, ino, born, died)                              \
    "(SELECT " function "(number) FROM epoch_realm WHERE realm IN (-1, " ino \
    " >> 41 & 4095) AND number >= " born " AND number < " died ")"
