#include "storaged/meta/apply/apply_encryption.h"

#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/meta/db/meta_rewrite.h"

static bool has_level(const struct apply *apply)
{
    return meta_db_feature_level(apply->db) >= FEATURE_LEVEL_DORMANCY;
}

/* The policy in a step may come from a client. */
static bool encrypts(const struct apply *apply, uint32_t policy)
{
    return policy_is_encrypted(policy) && policy_is_valid(policy) &&
           has_level(apply);
}

int apply_encryption_check_move(const struct apply *apply,
                                const struct meta_inode *inode,
                                uint32_t policy)
{
    return encrypts(apply, policy) && meta_inode_is_directory(inode) &&
                   !policy_is_encrypted(inode->policy)
               ? -EXDEV
               : 0;
}

int apply_encryption_follow(const struct apply *apply,
                            struct meta_inode *inode,
                            uint32_t policy)
{
    if (!encrypts(apply, policy) || policy_is_encrypted(inode->policy) ||
        (!S_ISREG(inode->mode) && !S_ISDIR(inode->mode)) ||
        meta_inode_is_retained_file(inode)) {
        return 0;
    }
    /* The shard does not know the cluster's default policy. */
    inode->policy = inode->policy != 0 ? policy_encrypt(inode->policy) : policy;
    assert(policy_is_encrypted(inode->policy));
    return inode->allocated > 0 && !apply->is_trial
               ? meta_rewrite_enqueue(apply->db, inode->ino,
                                      META_REWRITE_CODING)
               : 0;
}

int apply_encryption_find(const struct apply *apply,
                          const Gabion__TxnStep *step,
                          uint64_t directory,
                          uint32_t *ret_policy)
{
    struct meta_inode inode = { .policy = step->entered_policy };
    int rc =
        has_level(apply) && directory != 0 && meta_db_owns(apply->db, directory)
            ? meta_inode_get(apply->db, directory, &inode)
            : 0;

    *ret_policy = rc == 0 ? inode.policy : 0;
    return rc == -ENOENT ? 0 : rc; /* the name step reports that */
}

int apply_encryption_check_step(const struct apply *apply,
                                const Gabion__TxnStep *step,
                                uint32_t policy)
{
    /* A directory that is not renamed is new, and has inherited the policy. */
    bool enters = step->new_ino != 0 && step->new_ino != step->old_ino &&
                  (S_ISREG(step->new_type) ||
                   (S_ISDIR(step->new_type) && step->is_renamed));

    assert(apply->is_trial);
    if (!enters || !encrypts(apply, policy) ||
        encrypts(apply, step->entered_policy) ||
        meta_db_owns(apply->db, step->new_ino)) {
        return 0;
    }
    apply->result->ino = step->ino;
    apply->result->entered_policy = policy;
    return -EAGAIN;
}
