/* Inline data that is too long for one message.
 *
 * A closed file of up to LOG_KEPT_MAX bytes is promised, so it goes inline if
 * the nodes fail or it ends in a conflict file. Its *head* is then committed
 * first, in parts. They have no attributes, so a crash leaves a shorter file.
 * They need no ticket either: after any failure the whole write is sent again,
 * and the session keeps an abandoned part from arriving after that. */
#include <assert.h>

#include "client/file/flush_batch.h"

/* The number of first extents that fit one commit. */
static size_t count_fitting(const struct file_write *write)
{
    uint64_t size = 0;
    size_t n = 0;

    while (n < write->n_extents &&
           size + write->extents[n].length <= FLUSH_INLINE_MAX) {
        assert(write->extents[n].data != NULL);
        size += write->extents[n++].length;
    }
    return n;
}

int file_commit_head(struct file_meta *meta,
                     struct file_commit commit,
                     struct file_write *write,
                     struct file_attr *ret_attr)
{
    size_t n;

    assert(commit.n_objects == 0 && commit.n_writes == 1);
    commit.ret_ticket = NULL;
    commit.id = 0;
    while ((n = count_fitting(write)) < write->n_extents) {
        const struct file_write part = { .ino = write->ino,
                                         .extents = write->extents,
                                         .n_extents = n,
                                         .holes = write->holes,
                                         .basis = write->basis,
                                         .is_encrypted = write->is_encrypted,
                                         .is_open = true };
        int rc;

        assert(n > 0);
        commit.writes = &part;
        rc = meta->commit(meta, &commit, ret_attr);
        if (rc != 0) {
            return rc;
        }
        write->extents += n;
        write->n_extents -= n;
        write->holes = NULL;
    }
    return 0;
}
