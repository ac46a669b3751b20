#include "storaged/meta/db/meta_retention.h"

#include <assert.h>
#include <errno.h>

#include "common/feature.h"
#include "storaged/meta/db/meta_db_internal.h"

/* A row of the table. */
struct state {
    Gabion__Retention retention;
    bool is_running; /* it has a period, which the leader has not ended */
};

static bool has_row(const struct meta_inode *inode)
{
    return (inode->flags & META_INODE_HAS_RETENTION) != 0;
}

static bool has_period(const Gabion__Retention *retention)
{
    return retention->mode != GABION__RETENTION_MODE__RETENTION_NONE;
}

void meta_retention_from_row(struct sqlite3_stmt *row,
                             Gabion__Retention *ret_retention)
{
    gabion__retention__init(ret_retention);
    ret_retention->mode = (Gabion__RetentionMode)sqlite3_column_int(row, 0);
    ret_retention->until_ms = sqlite3_column_int64(row, 1);
    ret_retention->hold = (Gabion__LegalHold)sqlite3_column_int(row, 2);
    ret_retention->anchor = meta_sql_u64(row, 3);
}

static int get(struct meta_db *db,
               const struct meta_inode *inode,
               struct state *ret_state)
{
    sqlite3_stmt *row = meta_db_statement(db, META_RETENTION_GET);
    int rc;

    *ret_state = (struct state){ .retention = GABION__RETENTION__INIT };
    if (!has_row(inode)) {
        return 0;
    }
    meta_sql_bind(row, SQL_VALUES(inode->ino));
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    meta_retention_from_row(row, &ret_state->retention);
    ret_state->is_running = sqlite3_column_int(row, 4) != 0;
    (void)sqlite3_reset(row);
    return 0;
}

/* Write the row, and derive the inode's flags from it. */
static int put(struct meta_db *db,
               struct meta_inode *inode,
               const struct state *state)
{
    const Gabion__Retention *retention = &state->retention;

    assert(S_ISREG(inode->mode));
    inode->flags |= META_INODE_HAS_RETENTION | META_INODE_RETAINED;
    if (!state->is_running &&
        retention->hold != GABION__LEGAL_HOLD__LEGAL_HOLD_ON) {
        inode->flags &= ~META_INODE_RETAINED;
    }
    return meta_db_run(db, META_RETENTION_PUT,
                       SQL_VALUES(inode->ino, retention->mode,
                                  retention->until_ms, retention->hold,
                                  retention->anchor, state->is_running));
}

int meta_retention_begin(struct meta_db *db,
                         struct meta_inode *inode,
                         const Gabion__Retention *retention)
{
    assert(!has_row(inode));
    return put(db, inode, &(struct state){ *retention, has_period(retention) });
}

static bool may_replace_period(const Gabion__Retention *running,
                               const Gabion__SetRetention *op)
{
    if (op->bypasses_governance &&
        running->mode == GABION__RETENTION_MODE__RETENTION_GOVERNANCE) {
        return true;
    }
    return op->retention->mode == running->mode &&
           op->retention->until_ms >= running->until_ms;
}

/* See META_INODE_PIN_SHIFT. The number wraps around, and skips 0. */
static void advance_number(struct meta_inode *inode)
{
    uint32_t latest = inode->flags >> META_INODE_PIN_SHIFT;

    inode->flags &= ~(META_INODE_PIN_MAX << META_INODE_PIN_SHIFT);
    inode->flags |= (latest % META_INODE_PIN_MAX + 1) << META_INODE_PIN_SHIFT;
}

/* R7 */
static int put_copy(struct meta_db *db,
                    struct meta_inode *inode,
                    const struct state *old,
                    const Gabion__SetRetention *op)
{
    if ((inode->flags & META_INODE_COPIED) == 0 &&
        (old->is_running ||
         old->retention.hold == GABION__LEGAL_HOLD__LEGAL_HOLD_ON)) {
        return -EPERM;
    }
    inode->flags |= META_INODE_COPIED;
    return put(db, inode,
               &(struct state){ *op->retention,
                                op->retention->until_ms > op->agreed_ms });
}

int meta_retention_change(struct meta_db *db,
                          struct meta_inode *inode,
                          const Gabion__SetRetention *op)
{
    struct state state;
    Gabion__Retention *retention = &state.retention;
    int rc = get(db, inode, &state);

    if (rc != 0) {
        return rc;
    }
    state.is_running = state.is_running && retention->until_ms > op->agreed_ms;
    if (meta_db_feature_level(db) >= FEATURE_LEVEL_COHERENCE) {
        advance_number(inode);
    }
    if (op->retention->is_copy) {
        return put_copy(db, inode, &state, op);
    }
    if (op->sets_period) {
        if (state.is_running && !may_replace_period(retention, op)) {
            return -EPERM;
        }
        retention->mode = op->retention->mode;
        retention->until_ms = op->retention->until_ms;
        state.is_running = has_period(retention);
    }
    if (op->retention->hold != GABION__LEGAL_HOLD__LEGAL_HOLD_UNSET) {
        retention->hold = op->retention->hold;
    }
    if (!meta_inode_is_retained(inode) || retention->anchor == 0) {
        retention->anchor = op->retention->anchor;
    }
    inode->flags &= ~META_INODE_COPIED;
    return put(db, inode, &state);
}

void meta_retention_unpin(const struct meta_db *db,
                          struct meta_inode *directory)
{
    assert(meta_inode_is_directory(directory));
    if (meta_db_feature_level(db) >= FEATURE_LEVEL_UNPINNING) {
        directory->flags &= ~(META_INODE_RETAINED | META_INODE_LOOSE);
    }
}

static uint32_t loose_flags(uint32_t number)
{
    return META_INODE_RETAINED | META_INODE_LOOSE |
           (number & META_INODE_PIN_MAX) << META_INODE_PIN_SHIFT;
}

void meta_retention_change_pin(const struct meta_db *db,
                               struct meta_inode *directory,
                               const Gabion__SetRetention *op)
{
    uint32_t latest = directory->flags >> META_INODE_PIN_SHIFT;
    bool is_loose = meta_inode_loose_pin(directory) != 0;

    assert(meta_inode_is_directory(directory));
    switch (op->pin) {
    case GABION__PIN_CHANGE__PIN_LOOSEN:
        if (meta_inode_is_retained(directory) && !is_loose) {
            advance_number(directory);
            directory->flags |= META_INODE_LOOSE;
        }
        break;
    case GABION__PIN_CHANGE__PIN_END:
        if (is_loose && op->loose_pin == latest) {
            meta_retention_unpin(db, directory);
        }
        break;
    default:
        directory->flags &= ~META_INODE_LOOSE;
        directory->flags |= META_INODE_RETAINED;
    }
}

bool meta_retention_bars_link(const struct meta_db *db,
                              const struct meta_inode *inode)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_UNPINNING
               ? meta_inode_is_retained_file(inode)
               : meta_inode_is_retained(inode);
}

uint32_t meta_retention_flags(const Gabion__Attr *attr)
{
    if (attr->loose_pin != 0) {
        return loose_flags(attr->loose_pin);
    }
    return attr->is_retained ? META_INODE_RETAINED : 0;
}

int meta_retention_check_drop(struct meta_db *db,
                              const struct meta_inode *inode,
                              uint64_t parent)
{
    struct state state;
    int rc;

    if (!meta_inode_is_retained_file(inode)) {
        return 0;
    }
    if (parent == 0) {
        return -EPERM;
    }
    rc = get(db, inode, &state);
    if (rc != 0 || state.retention.anchor == 0) {
        return rc;
    }
    return parent == state.retention.anchor || inode->nlink == 1 ? -EPERM : 0;
}

static int end_period(struct meta_db *db, uint64_t ino)
{
    struct meta_inode inode;
    struct state state;
    int rc = meta_inode_get(db, ino, &inode);

    if (rc != 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    rc = get(db, &inode, &state);
    if (rc == 0) {
        state.is_running = false;
        rc = put(db, &inode, &state);
    }
    return rc != 0 ? rc : meta_inode_put(db, &inode);
}

int meta_retention_end_due(struct meta_db *db, int64_t agreed_ms)
{
    sqlite3_stmt *rows = meta_db_statement(db, META_RETENTION_DUE);
    uint64_t inos[META_RETENTION_END_MAX];
    size_t n = 0;
    int rc = 0;

    meta_sql_bind(rows, &agreed_ms, 1);
    SQL_FOR_ROWS_WHILE (rows, &rc, n < META_RETENTION_END_MAX) {
        uint64_t ino = meta_sql_u64(rows, 0);

        if (meta_slots_state(&db->slots, ino) == META_SLOT_SERVED) {
            inos[n++] = ino;
        }
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = end_period(db, inos[i]);
    }
    return rc;
}

int meta_retention_delete(struct meta_db *db, const struct meta_inode *inode)
{
    if (!has_row(inode)) {
        return 0;
    }
    return meta_db_run(db, META_RETENTION_DELETE, SQL_VALUES(inode->ino));
}
