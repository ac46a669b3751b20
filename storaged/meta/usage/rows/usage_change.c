#include "storaged/meta/usage/rows/usage_change.h"

#include <errno.h>
#include <limits.h>

#include "cluster/usage/quota.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/usage/rows/parents.h"
#include "storaged/meta/usage/rows/usage_shares.h"

static bool is_amount(int64_t amount)
{
    return amount >= 0 && (uint64_t)amount <= QUOTA_AMOUNT_MAX;
}

static bool is_valid(const Gabion__ChangeUsage *op)
{
    bool is = op->era <= INT64_MAX && op->index <= INT64_MAX;

    for (size_t i = 0; is && i < op->n_share; i++) {
        const Gabion__UsageShare *share = op->share[i];

        is = share->slot < METADATA_SLOTS &&
             share->slot != ino_slot(share->directory) &&
             is_amount(share->bytes) && is_amount(share->files);
    }
    for (size_t i = 0; is && i < op->n_slot; i++) {
        is = op->slot[i] < METADATA_SLOTS;
    }
    for (size_t i = 0; is && i < op->n_name; i++) {
        is = op->name[i]->parent > 0 && op->name[i]->parent <= INT64_MAX &&
             op->name[i]->name.len <= NAME_LENGTH_MAX;
    }
    return is;
}

static int convert_names(struct meta_db *db, const Gabion__ChangeUsage *op)
{
    int rc = 0;

    for (size_t i = 0; i < op->n_name; i++) {
        if (!meta_db_owns(db, op->name[i]->ino)) {
            return -EAGAIN;
        }
    }
    for (size_t i = 0; rc == 0 && i < op->n_gone; i++) {
        rc = parents_withdraw(db, op->gone[i]);
    }
    for (size_t i = 0; rc == 0 && i < op->n_name; i++) {
        rc = op->action == GABION__USAGE_ACTION__USAGE_OFFER_NAMES
                 ? parents_offer(db, op->name[i])
                 : parents_adopt(db, op->name[i]);
    }
    return rc;
}

static int pass_names(struct meta_db *db, const Gabion__ChangeUsage *op)
{
    if (db->move_phase != GABION__SLOT_PHASE__SLOTS_IDLE ||
        db->moved != op->index) {
        return -EAGAIN;
    }
    if (op->n_name == 0) {
        return usage_sql_run(&db->usage.sql, USAGE_PASS_DELETE,
                             USAGE_VALUES(NAME_PASS_END));
    }
    return usage_sql_run(
        &db->usage.sql, USAGE_PASS_PUT,
        &(struct usage_values){ { (int64_t)op->name[0]->parent },
                                &op->name[0]->name });
}

static int set_quota(struct meta_db *db, const Gabion__Quota *quota)
{
    struct usage_values values;

    if (quota == nullptr || db->id.shard != 0 ||
        !quota_is_subject(quota->kind, quota->id) ||
        quota->bytes_max > QUOTA_AMOUNT_MAX ||
        quota->files_max > QUOTA_AMOUNT_MAX || quota->path.len >= PATH_MAX) {
        return -EINVAL;
    }
    values =
        *USAGE_VALUES(quota->kind, (int64_t)quota->id,
                      (int64_t)quota->bytes_max, (int64_t)quota->files_max);
    if (quota->bytes_max == 0 && quota->files_max == 0) {
        return usage_sql_run(&db->usage.sql, USAGE_QUOTA_DELETE, &values);
    }
    values.bytes = &quota->path;
    return usage_sql_run(&db->usage.sql, USAGE_QUOTA_PUT, &values);
}

int usage_change_apply(struct meta_db *db, const Gabion__ChangeUsage *op)
{
    if (!is_valid(op)) {
        return -EINVAL;
    }
    switch (op->action) {
    case GABION__USAGE_ACTION__USAGE_NOTHING:
        return 0;
    case GABION__USAGE_ACTION__USAGE_ROLL_UP:
        return usage_shares_roll_up(db, op);
    case GABION__USAGE_ACTION__USAGE_DELIVER:
        return usage_shares_deliver(db, op);
    case GABION__USAGE_ACTION__USAGE_RESEND:
        return usage_shares_resend(db, op);
    case GABION__USAGE_ACTION__USAGE_OVERTAKE_ERA:
        return usage_shares_overtake(db, op->era);
    case GABION__USAGE_ACTION__USAGE_END_RECOVERY:
        return usage_sql_run(&db->usage.sql, USAGE_RECOVERY_END,
                             USAGE_VALUES(0));
    case GABION__USAGE_ACTION__USAGE_OFFER_NAMES:
    case GABION__USAGE_ACTION__USAGE_ADOPT_NAMES:
        return convert_names(db, op);
    case GABION__USAGE_ACTION__USAGE_PASS_NAMES:
        return pass_names(db, op);
    case GABION__USAGE_ACTION__USAGE_SET_QUOTA:
        return set_quota(db, op->quota);
    default:
        return -EINVAL;
    }
}
