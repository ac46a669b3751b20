#include "storaged/meta/check/meta_check.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/meta/check/meta_check_internal.h"
#include "storaged/meta/db/meta_db_internal.h"

constexpr unsigned CACHE_KIB = 16384;

/* SQLite asks whether to go on after that many of its steps. */
constexpr int STEPS_PER_LOOK = 100000;

#define ROOT "1" /* META_ROOT_INO */

#define KEY(name) "(SELECT value FROM meta WHERE key = '" name "')"

/* Whether inodes of that number are this shard's. A name may lead to another
 * shard's inode, and an inode have names there: what can only be counted over
 * all shards is left to those who compare them (meta_crossings.h). */
#define IS_OWN(ino) META_SLOTS_SERVE("meta", ino)

/* Whether a transaction is about to change the inode. */
#define IS_LOCKED(ino) "((" ino ") IN (SELECT ino FROM lock WHERE name = x''))"

/* The loans of the object `o`, and the hold that keeps it. */
#define N_ROWS(table)              \
    "(SELECT count(*) FROM " table \
    " WHERE session = o.session AND serial = o.serial)"
#define N_LOANS "(" N_ROWS("loan") " + " N_ROWS("kept") ")"

/* Whether the object with this serial is another shard's. */
#define IS_BORROWED(serial) "(" serial " >> 56 <> " KEY("shard") ")"

/* Each finds what is wrong and says it in its one column. */
/* clang-format off */
static const char sqlite_rule[] =
    "SELECT 'sqlite: ' || integrity_check"
    " FROM pragma_integrity_check"
    " WHERE integrity_check <> 'ok'";

static const char *const rules[] = {
    /* Names lead to inodes and lie in directories. */
    "SELECT printf('directory %d: an entry refers to missing inode %d', d.parent, d.ino)"
    " FROM dentry d"
    " LEFT JOIN inode i ON i.ino = d.ino"
    " WHERE i.ino IS NULL AND " IS_OWN("d.ino"),
    "SELECT printf('directory %d: an entry has type %o, but inode %d has mode %o', d.parent, d.type, d.ino, i.mode)"
    " FROM dentry d JOIN inode i ON i.ino = d.ino"
    " WHERE d.type <> i.mode & 61440",
    "SELECT printf('inode %d: has entries but is not a directory', d.parent)"
    " FROM (SELECT DISTINCT parent FROM dentry) d"
    " LEFT JOIN inode i ON i.ino = d.parent"
    " WHERE i.ino IS NULL OR NOT " META_IS_DIRECTORY("i.mode"),
    "SELECT printf('directory %d: cookie %d is not below the next cookie %d',"
    " d.parent, d.cookie, i.next_cookie)"
    " FROM dentry d JOIN inode i ON i.ino = d.parent"
    " WHERE d.cookie >= i.next_cookie",
    "SELECT printf('directory %d: cookie %d is used more than once', parent,"
    " cookie) FROM dentry GROUP BY parent, cookie HAVING count(*) > 1",

    /* nlink and size are what is counted. */
    "SELECT printf('inode %d: nlink %d, names %d', i.ino, i.nlink,"
    " coalesce(n.n, 0))"
    " FROM inode i"
    " LEFT JOIN (SELECT ino, count(*) AS n FROM dentry GROUP BY ino) n ON"
    " n.ino = i.ino"
    " WHERE NOT " META_IS_DIRECTORY("i.mode") " AND i.nlink < coalesce(n.n, 0)",
    "SELECT printf('directory %d: nlink %d size %d, subdirectories %d entries"
    " %d', i.ino, i.nlink, i.size, coalesce(n.dirs, 0), coalesce(n.n, 0))"
    " FROM inode i"
    " LEFT JOIN (SELECT parent, count(*) AS n, sum(" META_IS_DIRECTORY("type")
    ") AS dirs FROM dentry GROUP BY parent) n ON n.parent = i.ino"
    " WHERE " META_IS_DIRECTORY("i.mode") " AND (i.size <> coalesce(n.n, 0) OR"
    " i.nlink <> CASE WHEN i.nlink = 0 THEN coalesce(n.n, 0) ELSE 2 +"
    " coalesce(n.dirs, 0) END)",

    /* Directories have one name, where they say, and form a tree, as far as
     * that is here. */
    "SELECT printf('directory %d: parent %d, but %d names, one of them in %d',"
    " i.ino, i.parent, count(d.ino), max(d.parent))"
    " FROM inode i"
    " LEFT JOIN (SELECT ino, parent FROM dentry WHERE "
    META_IS_DIRECTORY("type") ") d ON d.ino = i.ino"
    " WHERE " META_IS_DIRECTORY("i.mode") " AND i.ino <> " ROOT " AND NOT "
    IS_LOCKED("i.ino") " GROUP BY i.ino HAVING count(d.ino) <> (i.nlink > 0"
    " AND " IS_OWN("i.parent") ") OR (count(d.ino) > 0 AND max(d.parent) <>"
    " i.parent)",
    "SELECT printf('directory %d: cannot be reached from the root', ino)"
    " FROM inode"
    " WHERE " META_IS_DIRECTORY("mode") " AND nlink > 0 AND ino NOT IN (WITH"
    " RECURSIVE tree(ino) AS (VALUES (" ROOT ") UNION SELECT ino FROM inode"
    " WHERE " META_IS_DIRECTORY("mode") " AND (" IS_LOCKED("ino") " OR NOT "
    IS_OWN("parent") ") UNION SELECT d.ino FROM tree JOIN dentry d ON d.parent"
    " = tree.ino WHERE " META_IS_DIRECTORY("d.type") ") SELECT ino FROM tree)",

    /* Extents lie in files, side by side, and on objects. */
    "SELECT printf('inode %d: extents at %d and %d overlap', ino, before,"
    " offset)"
    " FROM (SELECT ino, offset, lag(offset) OVER file AS before, lag(offset +"
    " length) OVER file AS end FROM extent WINDOW file AS (PARTITION BY ino"
    " ORDER BY offset))"
    " WHERE end > offset",
    "SELECT printf('inode %d: mode %o size %d allocated %d, extents of %d"
    " bytes up to %d', e.ino, i.mode, i.size, i.allocated, e.bytes, e.end)"
    " FROM (SELECT ino, sum(length) AS bytes, max(offset + length) AS end FROM"
    " extent GROUP BY ino) e"
    " LEFT JOIN inode i ON i.ino = e.ino"
    " WHERE i.ino IS NULL OR NOT " META_IS_REGULAR("i.mode")
    " OR e.bytes <> i.allocated",
    "SELECT printf('inode %d: allocated %d, no extents', ino, allocated)"
    " FROM inode"
    " WHERE allocated <> 0 AND NOT EXISTS (SELECT 1 FROM extent e WHERE e.ino"
    " = inode.ino)",
    "SELECT printf('inode %d: the extent at %d has %d inline bytes, not %d',"
    " ino, offset, length(data), length)"
    " FROM extent"
    " WHERE data IS NOT NULL AND length(data) <> length",
    "SELECT printf('inode %d: the extent at %d is beyond the end of object %x/%x, or the object is missing', e.ino, e.offset, e.session, e.serial)"
    " FROM extent e"
    " LEFT JOIN object o ON o.session = e.session AND o.serial = e.serial"
    " WHERE e.session <> 0 AND (o.size IS NULL OR e.object_offset + e.length >"
    " o.size)",

    /* Where blocks are. */
    "SELECT printf('object %x/%x: queued for repair, but does not exist', r.session,"
    " r.serial)"
    " FROM repair r"
    " LEFT JOIN object o ON o.session = r.session AND o.serial = r.serial"
    " WHERE o.size IS NULL",
    "SELECT printf('object %x/%x: blocks %x are missing, but it is not queued for repair',"
    " o.session, o.serial, o.missing)"
    " FROM object o"
    " LEFT JOIN repair r ON o.session = r.session AND o.serial = r.serial"
    " WHERE o.missing <> 0 AND o.live > 0 AND r.mark IS NULL",
    "SELECT printf('counters: mark %d is in use', next_mark)"
    " FROM counter"
    " WHERE next_mark <= max((SELECT coalesce(max(mark), 0) FROM repair),"
    " (SELECT coalesce(max(mark), 0) FROM forgotten),"
    " (SELECT coalesce(max(mark), 0) FROM rewrite))",

    /* What else an inode has. */
    "SELECT printf('orphan %d: inode %d is missing or not an orphan', o.number, o.ino)"
    " FROM orphan o"
    " LEFT JOIN inode i ON i.ino = o.ino"
    " WHERE i.orphan IS NOT o.number",
    "SELECT printf('inode %d: n_xattrs %d, counted %d', i.ino,"
    " i.n_xattrs & 0xffffffff, coalesce(x.n, 0))"
    " FROM inode i"
    " LEFT JOIN (SELECT ino, count(*) AS n FROM xattr GROUP BY ino) x ON x.ino"
    " = i.ino"
    " WHERE i.n_xattrs & 0xffffffff <> coalesce(x.n, 0)",
    "SELECT printf('inode %d: has extended attributes, but does not exist', ino)"
    " FROM (SELECT DISTINCT ino FROM xattr)"
    " WHERE ino NOT IN (SELECT ino FROM inode)",
    "SELECT printf('inode %d: mode %o is inconsistent with its symlink target',"
    " coalesce(i.ino, s.ino), i.mode)"
    " FROM inode i FULL JOIN symlink s ON s.ino = i.ino"
    " WHERE i.ino IS NULL OR " META_IS_SYMLINK("i.mode") " <> (s.ino IS NOT"
    " NULL)",
    "SELECT printf('inode %d: policy %x is invalid', ino, policy)"
    " FROM inode"
    " WHERE policy <> 0 AND ((policy >> 8 & 31) NOT BETWEEN 1 AND 16 OR policy"
    " & 15 > 8 OR policy >> 4 & 15 > 8 OR policy >> 32 <> 0"
    " OR (policy >> 24 = 0 AND policy & 0xf0e0f0 <> 0))",
    "SELECT printf('inode %d: mode %o nlink %d, leased to session %x', ino,"
    " mode, nlink, lease)"
    " FROM inode"
    " WHERE lease <> 0 AND ((" META_IS_DIRECTORY("mode")
    " AND nlink = 0) OR (lease NOT IN (SELECT id FROM session)"
    " AND (lease <> -1 OR"
    " ino NOT IN (SELECT ino FROM file_lock WHERE kind = -1))))",
    "SELECT printf('inode %d: not marked for the range lease of session %x',"
    " ino, session)"
    " FROM file_lock JOIN inode USING (ino) WHERE kind = -1 AND lease <> -1",
    "SELECT printf('inode %d: locked by session %x, which is not open', ino,"
    " session)"
    " FROM file_lock"
    " WHERE session NOT IN (SELECT id FROM session)",
    "SELECT printf('inode %d: locks from %d and from %d conflict',"
    " a.ino, a.first, b.first)"
    " FROM file_lock a JOIN file_lock b ON a.ino = b.ino AND a.kind = b.kind"
    " AND (a.session, a.owner, a.first) < (b.session, b.owner, b.first)"
    " WHERE a.kind BETWEEN 0 AND 2"
    " AND a.first <= b.last AND b.first <= a.last AND (a.type = 2 OR"
    " b.type = 2 OR (a.session, a.owner) = (b.session, b.owner))",
    "SELECT printf('inode %d: locked by session %x, leased to session %x', ino,"
    " b.session, a.session)"
    " FROM file_lock a JOIN file_lock b USING (ino)"
    " WHERE a.kind = 2 AND b.kind < 3 AND b.session <> a.session",

    /* Transactions. */
    "SELECT printf('transaction %d of this shard: prepared, but there is no"
    " record of it', number)"
    " FROM intent"
    " WHERE coordinator = " KEY("shard") " AND number NOT IN (SELECT number"
    " FROM txn WHERE state <> 3)",
    "SELECT printf('lock of %d: of transaction %d of shard %d, which is not"
    " prepared', l.ino, l.number, l.coordinator)"
    " FROM lock l"
    " WHERE NOT EXISTS (SELECT 1 FROM intent i WHERE i.coordinator ="
    " l.coordinator AND i.number = l.number AND i.part = l.part)",
    "SELECT printf('transaction %d of shard %d: prepared without a lock',"
    " i.number, i.coordinator)"
    " FROM intent i"
    " WHERE NOT EXISTS (SELECT 1 FROM lock l WHERE i.coordinator ="
    " l.coordinator AND i.number = l.number AND i.part = l.part)",
    "SELECT printf('transaction %d of shard %d: finished, but prepared',"
    " number, coordinator)"
    " FROM intent JOIN tombstone USING (coordinator, number, part)",
    "SELECT printf('transaction %d of shard %d: a tombstone below the mark',"
    " t.number, t.coordinator)"
    " FROM tombstone t JOIN mark m ON m.coordinator = t.coordinator"
    " WHERE t.number < m.low",
    "SELECT printf('counters: transaction %d is in use', next_txn)"
    " FROM counter"
    " WHERE next_txn <= (SELECT max(number) FROM txn)",

    /* Counters. */
    "SELECT printf('counters: inodes %d, counted %d; objects %d, counted %d',"
    " n_inodes, i, n_objects, o)"
    " FROM (SELECT n_inodes, n_objects, (SELECT count(*) FROM inode) AS i,"
    " (SELECT count(*) FROM object) AS o FROM counter)"
    " WHERE n_inodes <> i OR n_objects <> o",
    "SELECT printf('counters: next inode %d, session %d, orphan %d are in"
    " use', next_sequence, next_session, next_orphan)"
    " FROM counter"
    " WHERE next_sequence <= (SELECT max(ino & ((1 << 41) - 1)) FROM inode) OR"
    " next_session <= (SELECT max(id) FROM session) OR next_orphan <= (SELECT"
    " max(number) FROM orphan)",

    /* Cuts, long values, loans and annotations. */
    "SELECT printf('inode %d: size %d, extents up to %d', ino, i.size,"
    " max(e.offset + e.length)) FROM extent e JOIN inode i USING (ino)"
    " WHERE e.offset + e.length > i.size AND e.offset + e.length"
    " - max(e.offset, i.size) > (SELECT coalesce(sum(min(c.end, e.offset + e.length)"
    " - max(c.start, e.offset, i.size)), 0) FROM cut c WHERE c.ino = e.ino"
    " AND c.end > max(e.offset, i.size) AND c.start < e.offset + e.length)"
    " GROUP BY ino",
    "SELECT printf('inode %d: the cut from %d to %d is empty or overlaps"
    " another', ino, start, end)"
    " FROM (SELECT ino, start, end, lag(end) OVER (PARTITION BY ino"
    " ORDER BY end) AS before FROM cut)"
    " WHERE start >= end OR start < before",
    "SELECT printf('inode %d: the extent at %d has %d inline bytes, not %d',"
    " ino, offset, length(d.data), e.length)"
    " FROM extent e LEFT JOIN inline_data d USING (ino, offset)"
    " WHERE e.session = 0 AND e.data IS NULL AND length(d.data) IS NOT e.length",
    "SELECT printf('inode %d: the value of an extended attribute is missing or"
    " stored twice', ino)"
    " FROM xattr x LEFT JOIN xattr_value v USING (ino, name)"
    " WHERE (x.value IS NULL) = (v.id IS NULL)",
    "SELECT printf('inode %d: a value belongs to no extended attribute', ino)"
    " FROM xattr_value v"
    " WHERE NOT EXISTS (SELECT 1 FROM xattr x WHERE x.ino = v.ino"
    " AND x.name = v.name)",
    "SELECT printf('object %x/%x: is lent to shard %d, but does not exist or is"
    " borrowed', session, serial, borrower)"
    " FROM loan LEFT JOIN object USING (session, serial)"
    " WHERE size IS NULL OR " IS_BORROWED("serial"),
    "SELECT printf('object %x/%x: is borrowed, but has no live bytes', session,"
    " serial)"
    " FROM object"
    " WHERE live = 0 AND " IS_BORROWED("serial"),
    "SELECT printf('counters: loan %d is in use', next_mark + 1)"
    " FROM counter"
    " WHERE next_mark < (SELECT max(number) FROM loan)",
    "SELECT printf('inode %d: has an annotation or content version, but does"
    " not exist', ino)"
    " FROM inode_extra"
    " WHERE ino NOT IN (SELECT ino FROM inode)",
    "SELECT printf('inode %d: data version %d, content version %d', ino,"
    " data_version, data_version - version_offset)"
    " FROM inode_extra JOIN inode USING (ino)"
    " WHERE version_offset NOT BETWEEN 0 AND data_version - 1",
    "SELECT printf('inode %d: is a draft, but has mode %o and nlink %d', ino,"
    " mode, nlink)"
    " FROM inode_extra JOIN inode USING (ino)"
    " WHERE draft <> 0 AND (nlink <> 0 OR NOT " META_IS_REGULAR("mode") ")",

    /* Orphans and the trash. */
    "SELECT printf('inode %d: nlink %d, orphan %d', i.ino, i.nlink, i.orphan)"
    " FROM inode i LEFT JOIN orphan o ON o.number = i.orphan AND o.ino = i.ino"
    " WHERE (i.nlink = 0 AND i.ino NOT IN (SELECT ino FROM trash)) <>"
    " (o.number IS NOT NULL) OR (i.orphan <> 0) <> (o.number IS NOT NULL)",
    "SELECT printf('inode %d: is in the trash, but does not exist or is a"
    " directory with a name', ino)"
    " FROM trash LEFT JOIN inode USING (ino)"
    " WHERE mode IS NULL OR (" META_IS_DIRECTORY("mode") " AND nlink > 0)",
    "SELECT printf('inode %d: has a trash rule, but does not exist', ino)"
    " FROM trash_rule"
    " WHERE ino NOT IN (SELECT ino FROM inode)",
    "SELECT printf('trash: the totals of %d entries and %d bytes are wrong', n,"
    " size)"
    " FROM trash_total"
    " WHERE (n, size) <> (SELECT count(*), coalesce(sum(size), 0) FROM trash)",

    /* Preallocation: see meta_prealloc.h. */
    "SELECT printf('inode %d: mode %o, %d unwritten bytes, and a list of"
    " preallocated ranges of %d bytes', ino, mode, unwritten,"
    " length(preallocated))"
    " FROM inode"
    " WHERE iif(preallocated IS NULL, unwritten IS NOT NULL, unwritten < 0"
    " OR length(preallocated) % 16 <> 0 OR NOT " META_IS_REGULAR("mode") ")",

    /* Live bytes, holds and retention. */
    "SELECT printf('object %x/%x: live %d, extents of %d bytes, %d loans',"
    " o.session, o.serial, o.live, coalesce(e.bytes, 0), " N_LOANS ")"
    " FROM object o LEFT JOIN (SELECT session, serial, sum(length) AS bytes FROM"
    " (SELECT session, serial, length FROM extent UNION ALL"
    " SELECT session, serial, length FROM old_extent)"
    " WHERE session <> 0 GROUP BY session, serial) e ON e.session = o.session"
    " AND e.serial = o.serial"
    " WHERE o.live <> coalesce(e.bytes, 0) + o.size * " N_LOANS,
    "SELECT printf('object %x/%x: is kept for a backup, but is in use or"
    " borrowed, or it or its hold does not exist', session, serial)"
    " FROM kept LEFT JOIN object USING (session, serial)"
    " WHERE size IS NULL OR live <> size OR " IS_BORROWED("serial")
    " OR hold NOT IN (SELECT number FROM hold)",
    "SELECT printf('hold %d: size %d, counted %d', number, size, counted)"
    " FROM (SELECT number, size, (SELECT coalesce(sum(" META_SIZE_WITH_PARITY
    "), 0) FROM kept JOIN object o USING (session, serial)"
    " WHERE hold = number) AS counted FROM hold)"
    " WHERE size <> counted",
    /* The flags are those of meta_inode.h. */
    "SELECT printf('inode %d: its flags %d contradict its retention', ino,"
    " i.mode >> 32)"
    " FROM inode i LEFT JOIN retention r USING (ino)"
    " WHERE NOT " META_IS_DIRECTORY("i.mode")
    " AND i.mode >> 32 & 3 <> coalesce(2 + (is_running OR hold = 2), 0)",
    "SELECT printf('inode %d: has a retention, but does not exist', ino)"
    " FROM retention"
    " WHERE ino NOT IN (SELECT ino FROM inode)",

    /* Snapshots. Each of their tables has a rule too. */
    "SELECT printf('inode %d: the inline bytes at %d belong to no extent, or to"
    " several', ino, offset)"
    " FROM inline_data d LEFT JOIN extent e USING (ino, offset)"
    " WHERE (e.session IS 0 AND e.data IS NULL) + (SELECT count(*) FROM old_extent"
    " WHERE ino = d.ino AND offset = d.offset AND " HISTORY_IS_IN_PLACE ") <> 1",
    "SELECT printf('inode %d: the old extent at %d has lost its bytes or its"
    " object %x/%x', ino, offset, session, serial)"
    " FROM old_extent e LEFT JOIN object USING (session, serial)"
    " WHERE iif(session = 0, coalesce(length(data), (SELECT length(d.data) FROM"
    " inline_data d WHERE d.ino = e.ino AND d.offset = e.offset)) IS NOT length,"
    " size IS NULL OR object_offset + length > size)",
    /* A running sum over the epochs, of the bytes of the extents minus those
     * that the inode records, and of the number of its versions. */
    "WITH span AS (SELECT ino, born, died, length AS bytes, 0 AS n"
    " FROM old_extent UNION ALL"
    " SELECT ino, born, died, -allocated, 1 FROM old_inode UNION ALL"
    " SELECT ino, born, 1 << 62, length, 0 FROM extent"
    " WHERE ino IN (SELECT ino FROM old_inode)),"
    " step AS (SELECT ino, born AS since, bytes, n FROM span UNION ALL"
    " SELECT ino, died, -bytes, -n FROM span)"
    " SELECT printf('inode %d: in snapshot %d its extents are off by %d bytes',"
    " ino, " HISTORY_FIRST_SEER("ino", "since", "until") ", excess) FROM"
    " (SELECT ino, since, lead(since) OVER file AS until, sum(sum(bytes)) OVER"
    " file AS excess, sum(sum(n)) OVER file AS n_versions FROM step"
    " GROUP BY ino, since WINDOW file AS (PARTITION BY ino ORDER BY since))"
    " WHERE n_versions > 0 AND excess <> 0"
    " AND " HISTORY_FIRST_SEER("ino", "since", "until"),
    "SELECT printf('directory %d: an entry in snapshot %d refers to missing"
    " inode %d', parent, seer, ino) FROM (SELECT parent, ino, "
    HISTORY_LAST_SEER("parent", "born", "died") " AS seer FROM old_dentry) d"
    " WHERE " IS_OWN("ino") " AND " HISTORY_LAST_SEER("ino", "seer", "seer + 1")
    " AND NOT EXISTS (SELECT 1 FROM inode WHERE ino = d.ino AND born <= seer)"
    " AND NOT EXISTS (SELECT 1 FROM old_inode WHERE ino = d.ino"
    " AND born <= seer AND died > seer)",
    "SELECT printf('history: size %d, counted %d', size, counted)"
    " FROM history, (SELECT coalesce(sum(length), 0) AS counted FROM old_extent)"
    " WHERE size <> counted",
    "SELECT printf('snapshot %d: is not before epoch %d, or covers no realm',"
    " number, history.epoch) FROM epoch, history"
    " WHERE number >= history.epoch"
    " OR number NOT IN (SELECT number FROM epoch_realm)",
};

/* The additional rules from FEATURE_LEVEL_DORMANCY on. */
static const char *const reserved_rules[] = {
    "SELECT printf('inode %d: %d reserved bytes, but %d unwritten ones', ino,"
    " reserved, unwritten) FROM inode"
    " WHERE reserved <= 0 OR reserved > coalesce(unwritten, 0)",
};
/* clang-format on */

/* ------------------------------------------------------------------ running */

struct check {
    struct meta_sql sql;
    bool (*is_stopping)(void *context);
    void *context;
    struct meta_findings *findings; /* borrowed */
};

/* SQLite's progress handler: whether to stop. */
static int look(void *context)
{
    struct check *check = context;

    return check->is_stopping(check->context);
}

static int add(struct meta_findings *findings, const char *text)
{
    findings->n++;
    if (findings->n_texts < META_FINDINGS_MAX) {
        char *copy = strdup(text);

        if (copy == nullptr) {
            return -ENOMEM;
        }
        findings->texts[findings->n_texts++] = copy;
    }
    return 0;
}

int meta_check_rule(sqlite3 *handle,
                    const char *rule,
                    struct meta_findings *findings)
{
    sqlite3_stmt *rows;
    int code = sqlite3_prepare_v2(handle, rule, -1, &rows, nullptr);
    int rc = 0;

    while (code == SQLITE_OK || code == SQLITE_ROW) {
        code = sqlite3_step(rows);
        if (code == SQLITE_ROW) {
            const char *text = (const char *)sqlite3_column_text(rows, 0);

            rc = text == nullptr ? -ENOMEM : add(findings, text);
        }
        if (rc != 0) {
            break;
        }
    }
    if (rc == 0 && (code & 0xff) == SQLITE_INTERRUPT) {
        rc = -ECANCELED;
    } else if (rc == 0 && code != SQLITE_DONE) {
        rc = meta_sql_fail(handle, code);
    }
    (void)sqlite3_finalize(rows);
    return rc;
}

static int run_list(struct check *check, const char *const list[], size_t n)
{
    int rc = 0;

    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = meta_check_rule(check->sql.handle, list[i], check->findings);
    }
    return rc;
}

/* All rules see the same state. Sorting may take more than memory. */
static int run_rules(struct check *check)
{
    uint32_t level = 0;
    int rc = meta_sql_exec(&check->sql,
                           "PRAGMA temp_store=FILE; PRAGMA query_only=ON;"
                           "BEGIN");

    if (rc == 0 && check->is_stopping != nullptr) {
        sqlite3_progress_handler(check->sql.handle, STEPS_PER_LOOK, look,
                                 check);
    }
    if (rc == 0) {
        rc = meta_check_rule(check->sql.handle, sqlite_rule, check->findings);
    }
    if (rc == 0 && check->findings->n == 0) {
        rc = meta_slots_check_idle(&check->sql);
    }
    if (rc == 0) {
        rc = run_list(check, rules, sizeof rules / sizeof rules[0]);
    }
    for (size_t i = 0; i < HISTORY_TABLES && rc == 0; i++) {
        rc = meta_check_rule(check->sql.handle, history_tables[i].check,
                             check->findings);
    }
    if (rc == 0) {
        rc = meta_check_usage(check->sql.handle, check->findings);
    }
    if (rc == 0) {
        rc = meta_migrate_read_level(&check->sql, &level);
    }
    if (rc == 0 && level >= FEATURE_LEVEL_DORMANCY) {
        rc = run_list(check, reserved_rules,
                      sizeof reserved_rules / sizeof reserved_rules[0]);
    }
    return rc;
}

int meta_check(struct meta_db *db,
               bool (*is_stopping)(void *context),
               void *context,
               struct meta_findings *ret_findings)
{
    struct check check = { .is_stopping = is_stopping,
                           .context = context,
                           .findings = ret_findings };
    int rc = meta_db_connect(db, CACHE_KIB, &check.sql);

    memset(ret_findings, 0, sizeof *ret_findings);
    meta_db_pin(db);
    if (rc == 0) {
        rc = meta_migrate_classify(&check.sql, run_rules(&check));
    }
    meta_sql_close(&check.sql);
    meta_db_unpin(db);
    if (rc != 0) {
        meta_findings_clear(ret_findings);
    }
    return rc;
}

void meta_findings_clear(struct meta_findings *findings)
{
    for (size_t i = 0; i < findings->n_texts; i++) {
        free(findings->texts[i]);
    }
    memset(findings, 0, sizeof *findings);
}
