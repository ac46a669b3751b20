/* Encrypts the kept inodes that are about to enter an encrypted directory, with
 * all that is below them. That directory may have been encrypted after the
 * snapshot, or only at the receiver. New inodes inherit its policy. */
#include "common/object/policy.h"

#include "client/api/fs_whole.h"
#include "client/api/plaintext_search.h"
#include "transfer/apply/apply_impl.h"
#include "transfer/apply/properties.h"

/* A plaintext_search_cb for an op_queue. Object lock forbids the change. */
static int encrypt_inode(void *context, const Gabion__Attr *attr)
{
    struct op_queue *queue = context;
    const struct stream_inode wanted = { .policy = fs_whole_encrypted_policy(
                                             queue->client, attr->policy) };

    return attr->is_retained ? 0
                             : properties_set_attr(queue, attr->ino, &wanted,
                                                   BULK_SET_POLICY);
}

/* Returns 0 unless the step gives an existing inode a name in another
 * directory. */
static uint64_t entered_directory(const struct apply *apply,
                                  const struct apply_step *step)
{
    const struct tree_name *from = step->name->in[DIFF_SOURCE];
    const struct tree_name *to = step->name->in[DIFF_GOAL];
    uint64_t directory;

    if (to == nullptr || step->phase == PHASE_DETACH ||
        (from == nullptr && step->phase != PHASE_LINKS)) {
        return 0;
    }
    directory = apply_target(apply, to->parent->ino);
    return from != nullptr && from->parent->ino == directory ? 0 : directory;
}

int apply_encrypt_entering(const struct apply *apply,
                           struct op_queue *queue,
                           const struct apply_step *steps,
                           size_t n)
{
    struct meta_client *meta = apply->goal->meta;
    struct inspection directories = { 0 };
    struct inspection inodes = { 0 };
    size_t step_of[PARALLEL_CHUNK_MAX] = { 0 }; /* for each of those */
    int rc;

    assert(n <= PARALLEL_CHUNK_MAX);
    for (size_t i = 0; i < n; i++) {
        directories.inos[directories.n] = entered_directory(apply, &steps[i]);
        if (directories.inos[directories.n] != 0) {
            step_of[directories.n++] = i;
        }
    }
    rc = inspect_all(meta, &directories);
    for (size_t i = 0; rc == 0 && i < directories.n; i++) {
        const Gabion__InodeInfo *info = directories.infos[i];

        if (info->error == 0 && policy_is_encrypted(info->attr->policy)) {
            step_of[inodes.n] = step_of[i];
            inodes.inos[inodes.n++] =
                apply_target(apply, steps[step_of[i]].inode->ino);
        }
    }
    rc = rc != 0 ? rc : inspect_all(meta, &inodes);
    for (size_t i = 0; rc == 0 && i < inodes.n; i++) {
        queue->subject = steps[step_of[i]].name->in[DIFF_GOAL];
        if (inodes.infos[i]->error == 0) { /* otherwise the step reports it */
            rc = plaintext_search(meta, inodes.infos[i]->attr, encrypt_inode,
                                  queue);
        }
    }
    inspect_clear(&inodes);
    inspect_clear(&directories);
    return op_queue_finish(queue, rc);
}
