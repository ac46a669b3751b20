/* Finds the changes of other clients to inodes that a receiver has changed
 * afterwards, and that therefore have its stamp (receive_audit.c).
 *
 * For an inode's data, and for its attributes, a shard reports the version of
 * the last write by any client but a given one. A receiver's *tally* is the
 * sum, over all inodes, of how far those versions are beyond the base. Only the
 * write of another client raises the sum. The token records it, so the next
 * receiver checks it after an interruption. */
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/array.h"
#include "common/sorted.h"

#include "client/bulk/changes.h"
#include "transfer/receive/receive_impl.h"
#include "transfer/send/send.h"

struct receive_write {
    uint64_t ino;
    /* What the inode adds to the sum. */
    uint64_t data_amount;
    uint64_t attr_amount;
};

/* One inspection of all files, which adjusts their amounts. */
struct pass {
    struct meta_client *meta;      /* borrowed */
    struct receive_writes *writes; /* borrowed */
    uint64_t writer;
    /* Borrowed; NULL: the live files. Those outside it are not adjusted. */
    const Gabion__Snapshot *snapshot;
    void (*adjust)(struct receive_write *file, const Gabion__InodeInfo *info);
};

static uint64_t amount_of(const struct receive_write *file)
{
    return file->data_amount + file->attr_amount;
}

static void take_foreign(struct receive_write *file,
                         const Gabion__InodeInfo *live)
{
    file->data_amount = live->foreign_data_version;
    file->attr_amount = live->foreign_attr_version;
}

static void drop_removed(struct receive_write *file,
                         const Gabion__InodeInfo *live)
{
    if (live->error != 0 || live->attr->nlink == 0) {
        file->data_amount = file->attr_amount = 0;
    }
}

static void drop_later(struct receive_write *file,
                       const Gabion__InodeInfo *info)
{
    if (info->error != 0) {
        file->data_amount = file->attr_amount = 0;
    } else {
        file->data_amount = MIN(file->data_amount, info->attr->data_version);
        file->attr_amount = MIN(file->attr_amount, info->attr->attr_version);
    }
}

static void drop_earlier(struct receive_write *file,
                         const Gabion__InodeInfo *info)
{
    struct receive_write earlier = *file;

    drop_later(&earlier, info);
    file->data_amount -= earlier.data_amount;
    file->attr_amount -= earlier.attr_amount;
}

static int adjust_chunk(void *context, size_t first, size_t n)
{
    const struct pass *pass = context;
    const Gabion__Snapshot *snapshot = pass->snapshot;
    struct inspection all = { .snapshot =
                                  snapshot != nullptr ? snapshot->number : 0,
                              .writer = pass->writer };
    struct receive_write *files[PARALLEL_CHUNK_MAX];
    size_t n_files = 0;
    int rc;

    for (size_t i = first; i < first + n; i++) {
        struct receive_write *file = &pass->writes->files[i];

        if (snapshot == nullptr ||
            snapshot_covers(snapshot, ino_realm(file->ino))) {
            files[n_files++] = file;
            all.inos[all.n++] = file->ino;
        }
    }
    rc = inspect_all(pass->meta, &all);
    for (size_t i = 0; rc == 0 && i < n_files; i++) {
        pass->adjust(files[i], all.infos[i]);
    }
    inspect_clear(&all);
    return rc;
}

/* Run a pass, and forget the files that add nothing. */
static int run_pass(const struct receiver *receiver,
                    struct receive_writes *writes,
                    struct pass pass)
{
    size_t n = 0;
    int rc;

    pass.meta = bulk_meta(receiver->config->client);
    pass.writes = writes;
    rc = parallel_for_chunks(PARALLEL_THREADS, writes->n, adjust_chunk, &pass);
    for (size_t i = 0; i < writes->n; i++) {
        if (amount_of(&writes->files[i]) != 0) {
            writes->files[n++] = writes->files[i];
        }
    }
    writes->n = n;
    return rc;
}

/* Each stream replaces the properties of the root, which is skipped. */
static int add_inode(const struct receiver *receiver,
                     struct receive_writes *writes,
                     uint64_t ino)
{
    int rc;

    if (ino == 0 || ino == receiver->config->root) {
        return 0;
    }
    rc = ARRAY_GROW(&writes->files, writes->n);
    if (rc == 0) {
        writes->files[writes->n++] = (struct receive_write){ .ino = ino };
    }
    return rc;
}

/* A diff omits an inode whose attributes have been set back. */
static int add_set_back(const struct receiver *receiver,
                        const struct diff *diff,
                        struct receive_writes *writes)
{
    const struct tree *present = &diff->trees[DIFF_SOURCE];
    struct changes changes = { 0 };
    struct tree_node *unused;
    struct tree located;
    size_t n = writes->n;
    int rc = tree_init(&located, present->meta, present->snapshot,
                       present->root->ino);

    if (rc == 0) {
        rc = changes_fetch(present->meta, receiver->base->number,
                           present->snapshot,
                           GABION__CHANGE_SCOPE__SCOPE_SET_ATTRS, &changes);
    }
    for (size_t i = 0; i < changes.n_pages; i++) {
        for (size_t j = 0; rc == 0 && j < changes.pages[i]->n_inode; j++) {
            uint64_t ino = changes.pages[i]->inode[j]->ino;

            if (diff_find(diff, ino) == nullptr) {
                rc = tree_want(&located, ino, &unused);
                rc = rc != 0 ? rc : add_inode(receiver, writes, ino);
            }
        }
    }
    changes_clear(&changes);
    rc = rc != 0 ? rc : tree_locate(&located);
    for (size_t i = n; i < writes->n; i++) {
        if (tree_find(&located, writes->files[i].ino) != nullptr) {
            writes->files[n++] = writes->files[i];
        }
    }
    writes->n = n;
    tree_close(&located);
    return rc;
}

DEFINE_ORDER(by_ino, struct receive_write, file, file->ino);

/* Fill the empty `writes` with the foreign versions of the changed inodes. */
static int find_writes(const struct receiver *receiver,
                       const struct diff *diff,
                       uint64_t writer,
                       struct receive_writes *writes)
{
    int rc;

    assert(writes->files == nullptr);
    rc = receiver->base != nullptr ? add_set_back(receiver, diff, writes) : 0;
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        const struct diff_inode *inode =
            HASH_ENTRY(link, struct diff_inode, link);

        if (rc == 0 && !inode->is_new) {
            rc = add_inode(receiver, writes, inode->ino);
        }
    }
    if (rc != 0 || writes->n == 0) {
        return rc;
    }
    SORT(writes->files, writes->n, by_ino);
    return run_pass(receiver, writes,
                    (struct pass){ .writer = writer, .adjust = take_foreign });
}

static int subtract_base(const struct receiver *receiver,
                         struct receive_writes *writes)
{
    return receiver->base != nullptr
               ? run_pass(receiver, writes,
                          (struct pass){ .snapshot = receiver->base,
                                         .adjust = drop_earlier })
               : 0;
}

static struct receive_tally tally_of(uint64_t writer,
                                     const struct receive_writes *writes)
{
    struct receive_tally tally = { .writer = writer };

    for (size_t i = 0; i < writes->n; i++) {
        tally.sum += amount_of(&writes->files[i]);
        tally.weighted += amount_of(&writes->files[i]) * writes->files[i].ino;
    }
    return tally;
}

/* A write after the diff's snapshot has not been audited, so it is left out. */
int receive_tally_survey(struct receiver *receiver,
                         const Gabion__Snapshot *present,
                         const struct diff *diff)
{
    struct receive_writes *earlier = &receiver->earlier;
    const struct pass audited = { .snapshot = present, .adjust = drop_later };
    int rc;

    if (receiver->writer == 0) {
        return 0;
    }
    rc = find_writes(receiver, diff, receiver->writer, earlier);
    rc = rc != 0 ? rc : run_pass(receiver, earlier, audited);
    return rc != 0 ? rc : subtract_base(receiver, earlier);
}

int receive_tally_begin(struct receiver *receiver)
{
    int rc = run_pass(receiver, &receiver->earlier,
                      (struct pass){ .adjust = drop_removed });

    receiver->tally = tally_of(receiver->writer, &receiver->earlier);
    return rc;
}

/* An inode that has raised the tally, or 0 if none has. If several have, they
 * may be unknown, and the root stands for them. */
static uint64_t find_raiser(const struct receiver *receiver,
                            const struct receive_writes *writes)
{
    const struct receive_tally *old = &receiver->tally;
    const struct receive_tally now = tally_of(old->writer, writes);

    if (now.sum <= old->sum) {
        return 0;
    }
    for (size_t i = 0; i < writes->n; i++) {
        uint64_t ino = writes->files[i].ino;

        if (old->sum == 0 ||
            (now.sum - old->sum) * ino == now.weighted - old->weighted) {
            return ino;
        }
    }
    return receiver->config->root;
}

int receive_tally_check(struct receiver *receiver, const struct diff *diff)
{
    const struct receive_tally *tally = &receiver->tally;
    uint64_t root = receiver->config->root;
    uint64_t base_origin =
        receiver->base != nullptr ? send_origin(receiver->base, root) : 0;
    struct receive_writes writes = { 0 };
    uint64_t raiser;
    int rc;

    if (receiver->foreign != nullptr || tally->writer == 0 ||
        receiver->totals->token.base_origin != base_origin) {
        return 0;
    }
    rc = find_writes(receiver, diff, tally->writer, &writes);
    rc = rc != 0 ? rc : subtract_base(receiver, &writes);
    if (rc == 0 && (raiser = find_raiser(receiver, &writes)) != 0) {
        rc = receive_note_foreign(receiver, diff, raiser);
    }
    free(writes.files);
    return rc;
}
