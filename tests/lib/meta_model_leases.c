#include <errno.h>
#include <sys/stat.h>

#include "storaged/meta/apply/apply.h"
#include "tests/lib/meta_model_internal.h"

static void lease_locks(struct model_inode *inode,
                        const Gabion__Op *op,
                        struct model_result *result)
{
    if (inode->locker != op->session &&
        (inode->locker != 0 || op->take_lease->is_wanted)) {
        (void)model_refuse(result, EBUSY);
    } else {
        inode->locker = op->session;
        model_answer(result, inode);
    }
}

void model_take_lease(struct model *model,
                      const Gabion__Op *op,
                      struct model_result *result)
{
    const Gabion__TakeLease *body = op->take_lease;
    struct model_inode *inode = model_inode(model, body->ino);
    bool has = inode != NULL && inode->lease == op->session;

    if (inode == NULL) {
        (void)model_refuse(result, ENOENT);
    } else if (S_ISREG(inode->attr.mode)) {
        lease_locks(inode, op, result);
    } else if (!S_ISDIR(inode->attr.mode)) {
        (void)model_refuse(result, ENOTDIR);
    } else if (inode->attr.nlink == 0) {
        (void)model_refuse(result, ENOENT);
    } else if (!has && (inode->lease != 0 || body->is_wanted ||
                        body->ino == META_ROOT_INO)) {
        (void)model_refuse(result, EBUSY);
    } else {
        inode->lease = op->session;
        model_answer(result, inode);
    }
}

void model_give_leases(struct model *model,
                       const Gabion__Op *op,
                       struct model_result *result)
{
    const Gabion__GiveLeases *body = op->give_leases;

    (void)result;
    for (size_t i = 0; i < body->n_ino; i++) {
        struct model_inode *inode = model_inode(model, body->ino[i]);

        if (inode != NULL && inode->lease == op->session) {
            inode->lease = 0;
        }
        if (inode != NULL && inode->locker == op->session) {
            inode->locker = 0;
        }
    }
}
