/* Finds the writes of other clients to files that a receiver has changed
 * afterwards, and that therefore have its stamp (receive_audit.c).
 *
 * A shard reports the version of a file's last write by any client but a given
 * one. A receiver's *tally* is the sum, over all files, of how far that version
 * is beyond the base. Only the write of another client raises the sum. The
 * token records it, so the next receiver checks it after an interruption. */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/sorted.h"

#include "transfer/receive/receive_impl.h"
#include "transfer/send/send.h"

struct receive_write {
    uint64_t ino;
    uint64_t amount; /* 0: the file adds nothing */
};

/* One inspection of all files, which adjusts their amounts. */
struct pass {
    struct meta_client *meta;      /* borrowed */
    struct receive_writes *writes; /* borrowed */
    uint64_t writer;
    /* Borrowed; NULL: the live files. Those outside it are not adjusted. */
    const Gabion__Snapshot *snapshot;
    uint64_t (*adjust)(uint64_t amount, const Gabion__InodeInfo *info);
};

static uint64_t take_foreign(uint64_t amount, const Gabion__InodeInfo *live)
{
    (void)amount;
    return live->foreign_data_version;
}

static uint64_t drop_removed(uint64_t amount, const Gabion__InodeInfo *live)
{
    return live->error == 0 && live->attr->nlink > 0 ? amount : 0;
}

static uint64_t drop_later(uint64_t amount, const Gabion__InodeInfo *info)
{
    return info->error == 0 ? MIN(amount, info->attr->data_version) : 0;
}

static uint64_t drop_earlier(uint64_t amount, const Gabion__InodeInfo *info)
{
    return amount - drop_later(amount, info);
}

static int adjust_chunk(void *context, size_t first, size_t n)
{
    const struct pass *pass = context;
    const Gabion__Snapshot *snapshot = pass->snapshot;
    struct inspection all = { .snapshot =
                                  snapshot != NULL ? snapshot->number : 0,
                              .writer = pass->writer };
    struct receive_write *files[PARALLEL_CHUNK_MAX];
    size_t n_files = 0;
    int rc;

    for (size_t i = first; i < first + n; i++) {
        struct receive_write *file = &pass->writes->files[i];

        if (snapshot == NULL ||
            snapshot_covers(snapshot, ino_realm(file->ino))) {
            files[n_files++] = file;
            all.inos[all.n++] = file->ino;
        }
    }
    rc = inspect_all(pass->meta, &all);
    for (size_t i = 0; rc == 0 && i < n_files; i++) {
        files[i]->amount = pass->adjust(files[i]->amount, all.infos[i]);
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
        if (writes->files[i].amount != 0) {
            writes->files[n++] = writes->files[i];
        }
    }
    writes->n = n;
    return rc;
}

/* Fill the empty `writes` with the foreign versions of the changed files. */
static int find_writes(const struct receiver *receiver,
                       const struct diff *diff,
                       uint64_t writer,
                       struct receive_writes *writes)
{
    assert(writes->files == NULL);
    writes->files = calloc(diff->inodes.n_entries + 1, sizeof *writes->files);
    if (writes->files == NULL) {
        return -ENOMEM;
    }
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        const struct diff_inode *inode =
            HASH_ENTRY(link, struct diff_inode, link);

        if (S_ISREG(inode->type) && !inode->is_new) {
            writes->files[writes->n++].ino = inode->ino;
        }
    }
    qsort(writes->files, writes->n, sizeof *writes->files, sorted_compare_u64);
    return run_pass(receiver, writes,
                    (struct pass){ .writer = writer, .adjust = take_foreign });
}

static int subtract_base(const struct receiver *receiver,
                         struct receive_writes *writes)
{
    return receiver->base != NULL
               ? run_pass(receiver, writes,
                          (struct pass){ .snapshot = receiver->base,
                                         .adjust = drop_earlier })
               : 0;
}

static uint64_t sum_of(const struct receive_writes *writes)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < writes->n; i++) {
        sum += writes->files[i].amount;
    }
    return sum;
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

    receiver->tally = (struct receive_tally){ receiver->writer,
                                              sum_of(&receiver->earlier) + 1 };
    return rc;
}

/* Unless the sum began at 0, it does not show which of several files it was. */
int receive_tally_check(struct receiver *receiver, const struct diff *diff)
{
    const struct receive_tally *tally = &receiver->tally;
    uint64_t root = receiver->config->root;
    uint64_t base_origin =
        receiver->base != NULL ? send_origin(receiver->base, root) : 0;
    struct receive_writes writes = { 0 };
    int rc;

    if (receiver->foreign != NULL || tally->writer == 0 ||
        receiver->totals->token.base_origin != base_origin) {
        return 0;
    }
    rc = find_writes(receiver, diff, tally->writer, &writes);
    rc = rc != 0 ? rc : subtract_base(receiver, &writes);
    if (rc == 0 && sum_of(&writes) >= tally->limit) {
        bool is_known =
            tally->limit == 1 || (tally->limit > 1 && writes.n == 1);

        rc = receive_note_foreign(receiver, diff,
                                  is_known ? writes.files[0].ino : root);
    }
    free(writes.files);
    return rc;
}

/* -------------------------------------------------------------- attributes */

struct node_check {
    const struct receiver *receiver; /* borrowed */
    _Atomic uint64_t foreign;        /* an inode, or 0 */
};

/* Each stream replaces the properties of the root, which is skipped. */
static int check_chunk(void *context, size_t first, size_t n)
{
    struct node_check *check = context;
    const struct receiver *receiver = check->receiver;
    struct inspection live = { .writer = receiver->writer };
    uint64_t versions[PARALLEL_CHUNK_MAX] = { 0 };
    int rc;

    for (size_t i = MAX(first, 1); i < first + n; i++) {
        if (receiver->inodes[i].ino != 0) {
            versions[live.n] = receiver->inodes[i].attr_version;
            live.inos[live.n++] = receiver->inodes[i].ino;
        }
    }
    rc = inspect_all(bulk_meta(receiver->config->client), &live);
    for (size_t i = 0; rc == 0 && i < live.n; i++) {
        if (live.infos[i]->foreign_attr_version > versions[i]) {
            check->foreign = live.inos[i];
        }
    }
    inspect_clear(&live);
    return rc;
}

/* Attributes cannot count in the sum: a diff omits an inode whose attributes
 * have been set back, although their version has risen. */
int receive_tally_check_nodes(struct receiver *receiver,
                              const struct diff *diff)
{
    struct node_check check = { .receiver = receiver };
    int rc = receiver->foreign == NULL && receiver->writer != 0
                 ? parallel_for_chunks(PARALLEL_THREADS,
                                       receiver->feed.plan->n_nodes,
                                       check_chunk, &check)
                 : 0;

    if (rc != 0 || check.foreign == 0) {
        return rc;
    }
    receiver->tally.limit = 0;
    return receive_note_foreign(receiver, diff, check.foreign);
}
