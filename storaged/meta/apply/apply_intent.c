/* The prepared parts of transactions: their stored steps and their locks. */
#include <errno.h>
#include <stdlib.h>

#include "common/feature.h"
#include "storaged/meta/apply/apply_part.h"

static int insert_intent(struct meta_db *db, const Gabion__TxnPrepare *prepare)
{
    sqlite3_stmt *insert = meta_db_statement(db, META_INTENT_INSERT);
    size_t size = gabion__txn_prepare__get_packed_size(prepare);
    uint8_t *packed = malloc(size);
    int rc;

    if (packed == nullptr) {
        return -ENOMEM;
    }
    (void)gabion__txn_prepare__pack(prepare, packed);
    meta_sql_bind(insert, SQL_VALUES(prepare->coordinator, prepare->number,
                                     prepare->part));
    meta_sql_bind_bytes(insert, 4, packed, size);
    rc = meta_sql_run(insert);
    free(packed);
    return rc;
}

/* Store the part, with the present ctimes of its directories. */
static int keep_intent(struct meta_db *db, const Gabion__TxnPrepare *prepare)
{
    Gabion__TxnStep *steps = calloc(prepare->n_step, sizeof *steps);
    Gabion__TxnPrepare intent = *prepare;
    int rc;

    intent.step = calloc(prepare->n_step, sizeof(Gabion__TxnStep *));
    rc = steps != nullptr && intent.step != nullptr ? 0 : -ENOMEM;
    for (size_t i = 0; rc == 0 && i < prepare->n_step; i++) {
        struct meta_inode directory = { 0 };

        steps[i] = *prepare->step[i];
        intent.step[i] = &steps[i];
        if (steps[i].kind == TXN_STEP_NAME &&
            meta_db_feature_level(db) >= FEATURE_LEVEL_REVOCATION) {
            rc = meta_inode_get(db, steps[i].ino, &directory);
            rc = rc == -ENOENT ? 0 : rc; /* this part inserts it */
        }
        steps[i].prepared_ctime_ns = directory.ctime_ns;
    }
    rc = rc != 0 ? rc : insert_intent(db, &intent);
    free(intent.step);
    free(steps);
    return rc;
}

/* Whether two steps are about the same name or the same inode. Renaming a name
 * to itself has it twice, and changes nothing. */
static bool is_doubled(const Gabion__TxnStep *a, const Gabion__TxnStep *b)
{
    if (a->kind != TXN_STEP_NAME && b->kind != TXN_STEP_NAME) {
        return a->ino == b->ino;
    }
    return part_is_same_name(a, b) &&
           (a->old_ino != a->new_ino || b->old_ino != b->new_ino);
}

/* A plan that has something twice, here or in another part, could be checked
 * but not carried out. */
static int check_keys(const struct meta_db *db,
                      const Gabion__TxnPrepare *prepare)
{
    for (size_t i = 0; i < prepare->n_step; i++) {
        const Gabion__TxnStep *step = prepare->step[i];

        if (step->kind == TXN_STEP_NAME
                ? meta_lock_on_name(db, step->ino, &step->name, nullptr)
                : meta_lock_on_inode(db, step->ino, nullptr)) {
            return -EINVAL;
        }
        for (size_t j = i; j-- > 0 && prepare->step[j]->op == step->op;) {
            if (is_doubled(step, prepare->step[j])) {
                return -EINVAL;
            }
        }
    }
    return prepare->n_step > 0 ? 0 : -EINVAL;
}

int part_prepare(struct apply *apply, const Gabion__TxnPrepare *prepare)
{
    struct meta_part_id id = part_id(prepare);
    int rc = check_keys(apply->db, prepare);

    if (rc == 0) {
        rc = keep_intent(apply->db, prepare);
    }

    for (size_t i = 0; rc == 0 && i < prepare->n_step; i++) {
        const Gabion__TxnStep *step = prepare->step[i];
        bool is_name = step->kind == TXN_STEP_NAME;

        rc = meta_lock_take(apply->db, step->ino,
                            is_name ? &step->name : nullptr, &id);
    }
    return rc;
}

int part_get(struct meta_db *db,
             const struct meta_part_id *id,
             Gabion__TxnPrepare **ret_prepare)
{
    sqlite3_stmt *row = meta_db_statement(db, META_INTENT_GET);
    int rc;

    meta_sql_bind(row, SQL_VALUES(id->coordinator, id->number, id->part));
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc;
    }
    *ret_prepare = gabion__txn_prepare__unpack(
        nullptr, (size_t)sqlite3_column_bytes(row, 0),
        sqlite3_column_blob(row, 0));
    (void)sqlite3_reset(row);
    return *ret_prepare != nullptr ? 0 : -EBADMSG;
}

int part_drop(struct meta_db *db, const struct meta_part_id *id)
{
    int rc = meta_db_run(db, META_INTENT_DELETE,
                         SQL_VALUES(id->coordinator, id->number, id->part));

    return rc != 0 ? rc : meta_lock_release(db, id);
}
