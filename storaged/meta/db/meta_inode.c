#include "storaged/meta/db/meta_inode.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_prealloc.h"

constexpr int ALL_COLUMNS = META_INODE_N_COLUMNS + META_INODE_N_MARK_COLUMNS;

constexpr int FILE_FLAGS_SHIFT = 16;

static struct meta_inode *merged_slot(struct meta_db *db, size_t index)
{
    return &db->inodes[META_INODE_CACHE_SIZE + index];
}

/* Returns `db->merge.n` if the inode is not part of the merge. */
static size_t merged_index(struct meta_db *db, uint64_t ino)
{
    size_t index = 0;

    while (index < db->merge.n && merged_slot(db, index)->ino != ino) {
        index++;
    }
    return index;
}

static struct meta_inode *cache_slot(struct meta_db *db, uint64_t ino)
{
    size_t index = merged_index(db, ino);

    return index < db->merge.n ? merged_slot(db, index)
                               : &db->inodes[ino % META_INODE_CACHE_SIZE];
}

void meta_inode_cache_clear(struct meta_db *db)
{
    assert(db->merge.n == 0);
    for (size_t i = 0; i < META_INODE_CACHE_SIZE; i++) {
        db->inodes[i].ino = 0;
    }
}

void meta_inode_from_row(struct sqlite3_stmt *row,
                         int first,
                         struct meta_inode *ret_inode)
{
    int n = sqlite3_column_count(row) - first;
    int64_t c[META_INODE_PREALLOCATED_COLUMN] = { 0 };

    for (int i = 0; i < MIN(n, META_INODE_PREALLOCATED_COLUMN); i++) {
        c[i] = sqlite3_column_int64(row, first + i);
    }
    *ret_inode = (struct meta_inode){
        .ino = (uint64_t)c[0],
        .mode = (uint16_t)c[1],
        .file_flags = (uint32_t)c[1] >> FILE_FLAGS_SHIFT,
        .flags = (uint32_t)(c[1] >> 32),
        .nlink = (uint32_t)c[2],
        .uid = (uint32_t)c[3],
        .gid = (uint32_t)c[4],
        .rdev = (uint64_t)c[5],
        .size = (uint64_t)c[6],
        .allocated = (uint64_t)c[7],
        .unwritten = (uint64_t)c[META_INODE_UNWRITTEN_COLUMN],
        .atime_ns = c[8],
        .mtime_ns = c[9],
        .ctime_ns = c[10],
        .birth_ns = c[META_INODE_BIRTH_COLUMN],
        .data_version = (uint64_t)c[11],
        .n_xattrs = (uint32_t)c[12],
        .xattr_usage = (uint32_t)(c[12] >> 32),
        .parent = (uint64_t)c[13],
        .next_cookie = (uint64_t)c[14],
        .orphan = (uint64_t)c[15],
        .policy = (uint32_t)c[16],
        .lease = (uint64_t)c[17],
        .last_write = { (uint64_t)c[18], (uint64_t)c[19], (uint64_t)c[20] },
        .last_set = { (uint64_t)c[21], (uint64_t)c[22], (uint64_t)c[23] },
    };
    if (n > META_INODE_PREALLOCATED_COLUMN) {
        int column = first + META_INODE_PREALLOCATED_COLUMN;
        const void *value = sqlite3_column_blob(row, column);

        ret_inode->preallocated = meta_prealloc_span_of(
            value, (size_t)sqlite3_column_bytes(row, column));
    }
    if (n > META_INODE_RESERVED_COLUMN) {
        ret_inode->reserved =
            meta_sql_u64(row, first + META_INODE_RESERVED_COLUMN);
    }
}

/* Bind the first columns in their order and run. */
static int run_with_inode(struct meta_db *db,
                          enum meta_statement which,
                          const struct meta_inode *inode,
                          size_t n_columns)
{
    return meta_db_run(
        db, which,
        (int64_t[]){ (int64_t)inode->ino,
                     (int64_t)inode->flags << 32 |
                         inode->file_flags << FILE_FLAGS_SHIFT | inode->mode,
                     inode->nlink,
                     inode->uid,
                     inode->gid,
                     (int64_t)inode->rdev,
                     (int64_t)inode->size,
                     (int64_t)inode->allocated,
                     inode->atime_ns,
                     inode->mtime_ns,
                     inode->ctime_ns,
                     (int64_t)inode->data_version,
                     (int64_t)inode->xattr_usage << 32 | inode->n_xattrs,
                     (int64_t)inode->parent,
                     (int64_t)inode->next_cookie,
                     (int64_t)inode->orphan,
                     inode->policy,
                     (int64_t)inode->lease,
                     (int64_t)inode->last_write.version,
                     (int64_t)inode->last_write.writer,
                     (int64_t)inode->last_write.before,
                     (int64_t)inode->last_set.version,
                     (int64_t)inode->last_set.writer,
                     (int64_t)inode->last_set.before },
        n_columns);
}

static bool indicates_annotations(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_SHARED_OBJECTS;
}

void meta_inode_note_annotation(struct meta_db *db,
                                struct meta_inode *inode,
                                bool has_annotation)
{
    struct meta_inode *slot = cache_slot(db, inode->ino);

    inode->has_annotation = has_annotation && indicates_annotations(db);
    if (slot->ino == inode->ino) {
        slot->has_annotation = inode->has_annotation;
    }
}

/* Bring the inode into its cache slot. Errors: -ENOENT */
static int load(struct meta_db *db, uint64_t ino)
{
    struct meta_inode *slot = cache_slot(db, ino);

    if (slot->ino != ino) {
        int rc = indicates_annotations(db)
                     ? rare_rows_check(&db->rare, RARE_EXTRA)
                     : -ENOENT;
        bool is_indicated = rc == 0;
        sqlite3_stmt *statement = meta_db_statement(
            db, is_indicated ? META_INODE_GET_ANNOTATED : META_INODE_GET);

        if (rc != 0 && rc != -ENOENT) {
            return rc;
        }
        meta_sql_bind(statement, SQL_VALUES(ino));
        rc = meta_sql_row(statement);
        if (rc != 0) {
            return rc;
        }
        meta_inode_from_row(statement, is_indicated ? 1 : 0, slot);
        slot->has_annotation =
            is_indicated && sqlite3_column_int(statement, 0) != 0;
        (void)sqlite3_reset(statement);
    }
    return 0;
}

int meta_inode_get(struct meta_db *db,
                   uint64_t ino,
                   struct meta_inode *ret_inode)
{
    int rc;

    if (ino == 0) {
        return -ENOENT;
    }
    if (db->observed != nullptr) {
        db->observer.reads(db->observer.context, db->observed, ino);
    }
    rc = load(db, ino);
    if (rc == 0) {
        *ret_inode = *cache_slot(db, ino);
    }
    return rc;
}

/* What the inode adds to the usage; all 0 if it does not count, or is NULL. */
static struct usage_share usage_of(const struct meta_db *db,
                                   const struct meta_inode *inode)
{
    if (inode == nullptr || inode->nlink == 0 ||
        (inode->flags & META_INODE_COUNTED) == 0) {
        return (struct usage_share){ 0 };
    }
    return (struct usage_share){
        .base = (int64_t)ino_make(ino_slot(inode->ino), 0),
        .directory = (int64_t)meta_inode_place(inode),
        .owner = usage_owner(inode->uid, inode->gid),
        .bytes =
            (int64_t)(MIN(inode->allocated, inode->size) + inode->reserved) +
            inode->xattr_usage,
        .files = 1,
        .changed = (int64_t)db->counters.applied + 1,
    };
}

/* The change log of a move records each write of a share, so all replicas must
 * then flush at the same points. */
static int count(struct meta_db *db,
                 const struct meta_inode *before,
                 const struct meta_inode *after)
{
    int rc = usage_tally_replace(&db->usage, usage_of(db, before),
                                 usage_of(db, after));

    return rc == 0 && db->move_phase != GABION__SLOT_PHASE__SLOTS_IDLE
               ? usage_tally_flush(&db->usage)
               : rc;
}

/* Update the usage before an inode is written or, without `after`, deleted. */
static int recount(struct meta_db *db,
                   uint64_t ino,
                   const struct meta_inode *after)
{
    const struct meta_inode *before = cache_slot(db, ino);
    int rc;

    if (!meta_db_has_usage(db)) {
        return 0;
    }
    rc = load(db, ino);
    if (rc == 0 && meta_inode_is_directory(before) &&
        (after == nullptr || after->parent != before->parent)) {
        rc = usage_sql_run(&db->usage.sql, USAGE_SHARE_TOUCH,
                           USAGE_VALUES((int64_t)ino));
    }
    if (rc == 0 && meta_inode_is_directory(before) && after == nullptr) {
        rc = usage_sql_run(&db->usage.sql, USAGE_IN_DELETE,
                           USAGE_VALUES((int64_t)ino));
    }
    return rc != 0 ? rc : count(db, before, after);
}

int meta_inode_put_parent(struct meta_db *db, const struct meta_inode *inode)
{
    int rc = recount(db, inode->ino, inode);

    *cache_slot(db, inode->ino) = *inode;
    return rc != 0 ? rc
                   : usage_sql_run(&db->usage.sql, USAGE_INODE_ADOPT,
                                   USAGE_VALUES((int64_t)inode->ino,
                                                (int64_t)inode->parent,
                                                inode->flags));
}

int64_t meta_inode_birth(const struct meta_db *db, int64_t birth_ns)
{
    return meta_db_has_births(db) ? birth_ns : 0;
}

int meta_inode_insert(struct meta_db *db, const struct meta_inode *inode)
{
    int rc;

    assert(inode->birth_ns == meta_inode_birth(db, inode->birth_ns));
    if (meta_db_has_births(db)) {
        (void)sqlite3_bind_int64(meta_db_statement(db, META_INODE_INSERT),
                                 META_INODE_N_COLUMNS + 1, inode->birth_ns);
    }
    rc = run_with_inode(db, META_INODE_INSERT, inode, META_INODE_N_COLUMNS);
    if (rc != 0) {
        return rc;
    }
    if (sqlite3_changes(db->writer.handle) == 0) {
        return -EEXIST;
    }
    *cache_slot(db, inode->ino) = *inode;
    db->counters.n_inodes++;
    history_note_new_inode(&db->history, inode->ino);
    return count(db, nullptr, inode);
}

static int keep(struct meta_db *db, uint64_t ino)
{
    return history_keep(&db->history, HISTORY_INODE,
                        &(struct history_key){ .ino = ino });
}

int meta_inode_set_birth(struct meta_db *db,
                         struct meta_inode *inode,
                         int64_t birth_ns)
{
    int rc;

    if (meta_inode_birth(db, birth_ns) == 0 || birth_ns == inode->birth_ns) {
        return 0;
    }
    inode->birth_ns = birth_ns;
    rc = keep(db, inode->ino);
    return rc != 0
               ? rc
               : meta_sql_change(&db->writer,
                                 "UPDATE inode SET birth = ?2 WHERE ino = ?1",
                                 SQL_VALUES(inode->ino, birth_ns));
}

static int write_row(struct meta_db *db, const struct meta_inode *inode)
{
    int rc = inode->last_write.writer != 0 || inode->last_set.writer != 0
                 ? run_with_inode(db, META_INODE_PUT_MARKED, inode, ALL_COLUMNS)
                 : run_with_inode(db, META_INODE_PUT, inode,
                                  META_INODE_N_COLUMNS - 1);

    assert(rc != 0 || sqlite3_changes(db->writer.handle) == 1);
    return rc != 0 || inode->preallocated.to == 0
               ? rc
               : meta_prealloc_write_counts(db, inode);
}

/* The change log of a move records each write, and must be the same on replicas
 * of all releases. */
void meta_inode_begin_merge(struct meta_db *db)
{
    db->merge.is_active = db->move_phase == GABION__SLOT_PHASE__SLOTS_IDLE;
    db->rare.sql = &db->writer;
}

static int write_merged(struct meta_db *db)
{
    int rc = 0;

    while (db->merge.n > 0) {
        const struct meta_inode *inode = merged_slot(db, --db->merge.n);

        if (rc == 0 && inode->ino != 0) {
            *cache_slot(db, inode->ino) = *inode;
            rc = db->merge.is_dirty[db->merge.n] ? write_row(db, inode) : 0;
        }
    }
    return rc;
}

int meta_inode_end_merge(struct meta_db *db)
{
    db->merge.is_active = false;
    db->rare = (struct rare_rows){ 0 };
    return write_merged(db);
}

void meta_inode_abort_merge(struct meta_db *db)
{
    db->merge = (struct meta_inode_merge){ 0 };
    db->rare = (struct rare_rows){ 0 };
}

/* The first write dates the row, and so does the removal. Snapshots need both.
 */
static int write_or_merge(struct meta_db *db, const struct meta_inode *inode)
{
    struct meta_inode_merge *merge = &db->merge;
    size_t index = merged_index(db, inode->ino);
    int rc = 0;

    if (index < merge->n) {
        merge->is_dirty[index] = inode->nlink > 0;
        return merge->is_dirty[index] ? 0 : write_row(db, inode);
    }
    if (merge->is_active && meta_inode_is_directory(inode)) {
        rc = merge->n == META_INODE_MERGED_MAX ? write_merged(db) : 0;
        cache_slot(db, inode->ino)->ino = 0;
        merge->is_dirty[merge->n] = false;
        *merged_slot(db, merge->n++) = *inode;
    }
    return rc != 0 ? rc : write_row(db, inode);
}

int meta_inode_put(struct meta_db *db, const struct meta_inode *inode)
{
    int rc = keep(db, inode->ino);

    if (rc == 0) {
        rc = recount(db, inode->ino, inode);
    }
    if (rc == 0 && inode->preallocated.to == 0 &&
        cache_slot(db, inode->ino)->reserved != 0) {
        assert(cache_slot(db, inode->ino)->ino == inode->ino);
        rc = meta_prealloc_write_reserved(db,
                                          inode); /* its last range is gone */
    }
    if (rc == 0) {
        rc = write_or_merge(db, inode);
    }
    if (rc == 0) {

        meta_db_notify_change(db, inode->ino);
        *cache_slot(db, inode->ino) = *inode;
    }
    return rc;
}

int meta_inode_put_atime(struct meta_db *db, const struct meta_inode *inode)
{
    int rc = meta_sql_change(&db->writer,
                             "UPDATE inode SET atime = ?2 WHERE ino = ?1",
                             SQL_VALUES(inode->ino, inode->atime_ns));

    if (rc == 0) {
        meta_db_notify_change(db, inode->ino);
        *cache_slot(db, inode->ino) = *inode;
    }
    return rc;
}

int meta_inode_lease(struct meta_db *db,
                     struct meta_inode *inode,
                     uint64_t session)
{
    int rc = meta_db_run(db, META_INODE_LEASE, SQL_VALUES(inode->ino, session));

    if (rc == 0) {
        meta_db_notify_change(db, inode->ino);
        inode->lease = session;
        if (cache_slot(db, inode->ino)->ino == inode->ino) {
            cache_slot(db, inode->ino)->lease = session;
        }
    }
    return rc;
}

int meta_inode_delete(struct meta_db *db, uint64_t ino)
{
    int rc = recount(db, ino, nullptr);

    if (rc != 0) {
        return rc;
    }
    if (cache_slot(db, ino)->ino == ino) {
        cache_slot(db, ino)->ino = 0;
    }
    rc = keep(db, ino);
    if (rc == 0) {
        rc = meta_db_run(db, META_INODE_DELETE, SQL_VALUES(ino));
    }
    if (rc == 0) {
        meta_db_notify_change(db, ino);
        db->counters.n_inodes--;
    }
    return rc;
}

void meta_inode_note_arrival(const struct meta_db *db,
                             struct meta_inode *inode,
                             int64_t now_ns)
{
    inode->ctime_ns = now_ns;
    inode->flags &= ~META_INODE_REPLACED;
    if (meta_inode_has_arrival(inode) &&
        meta_db_feature_level(db) >= FEATURE_LEVEL_ARRIVALS) {
        inode->arrived_ns = now_ns;
    }
}

Gabion__Attr *meta_inode_attr(const struct meta_inode *inode)
{
    Gabion__Attr *attr = malloc(sizeof *attr);

    if (attr == nullptr) {
        return nullptr;
    }
    gabion__attr__init(attr);
    attr->ino = inode->ino;
    attr->mode = inode->mode;
    attr->nlink = inode->nlink;
    attr->uid = inode->uid;
    attr->gid = inode->gid;
    if (meta_inode_has_arrival(inode)) {
        attr->arrived_ns = inode->arrived_ns;
    } else {
        attr->rdev = inode->rdev;
    }
    attr->size = inode->size;
    /* Extents in cuts still count, also beyond the size (meta_cut.h). */
    attr->allocated = MIN(inode->allocated, inode->size);
    attr->unwritten = inode->unwritten;
    attr->reserved = inode->reserved;
    attr->preallocated_from = inode->preallocated.from;
    attr->preallocated_to = inode->preallocated.to;
    attr->preallocated_has_gaps = inode->preallocated.has_gaps;
    attr->atime_ns = inode->atime_ns;
    attr->mtime_ns = inode->mtime_ns;
    attr->ctime_ns = inode->ctime_ns;
    attr->birth_ns = inode->birth_ns;
    attr->file_flags = inode->file_flags;
    attr->data_version = inode->data_version;
    attr->attr_version = inode->last_set.version;
    attr->has_xattrs = inode->n_xattrs > 0;
    attr->xattr_usage = inode->xattr_usage;
    attr->has_annotation = inode->has_annotation;
    attr->parent = meta_inode_is_directory(inode) ? inode->parent : 0;
    attr->policy = inode->policy;
    attr->loose_pin = meta_inode_loose_pin(inode);
    attr->is_sealed = meta_inode_is_sealed(inode) ||
                      (S_ISREG(inode->mode) &&
                       (inode->file_flags & FILE_FLAG_IMMUTABLE) != 0);
    attr->replaced = (Gabion__Replaced)((inode->flags & META_INODE_REPLACED) >>
                                        META_INODE_REPLACED_SHIFT);
    attr->is_retained = meta_inode_is_retained(inode) && attr->loose_pin == 0;
    return attr;
}

int meta_inode_make_orphan(struct meta_db *db, struct meta_inode *inode)
{
    int rc;

    inode->orphan = db->counters.next_orphan++;
    rc = meta_db_run(db, META_ORPHAN_INSERT,
                     SQL_VALUES(inode->orphan, inode->ino));
    return rc != 0 ? rc : meta_inode_put(db, inode);
}
