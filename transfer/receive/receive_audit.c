/* Finds the changes of other clients, which only a mirrored volume refuses.
 *
 * A receiver stamps its changes, so an inode that differs from the base and
 * lacks the stamp has been changed by another client. A removal shows in the
 * ctime of its directory or, once the receiver has changed that too, in the
 * number of names. receive_tally.c finds what a later stamp has covered. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/snapshot/op_stamp.h"
#include "common/mix64.h"
#include "common/sorted.h"

#include "client/bulk/bulk.h"
#include "transfer/receive/receive_impl.h"

struct audit {
    const struct tree *present; /* borrowed */
    uint32_t abort_stamp;
    uint32_t transfer_stamp;
    bool is_in_transfer;
    uint64_t *inos; /* owned */
    size_t n_inos;
    _Atomic uint64_t foreign; /* an inode without either stamp */
};

static uint32_t stamp_of(const struct receiver *receiver,
                         uint64_t base_origin,
                         enum receive_work work)
{
    return op_stamp_of((mix64(receiver->config->root) ^ base_origin) + work);
}

void receive_stamp(const struct receiver *receiver,
                   uint64_t base_origin,
                   enum receive_work work)
{
    bulk_set_stamp(receiver->config->client,
                   stamp_of(receiver, base_origin, work));
}

bool receive_is_exclusive(const struct receiver *receiver)
{
    return bulk_is_mirror(receiver->config->client);
}

static bool has_root_lost_name(const struct diff *diff)
{
    for (size_t i = 0; i < diff->n_names; i++) {
        const struct tree_name *name = diff->names[i].in[DIFF_GOAL];

        if (name != nullptr && name->parent == diff->trees[DIFF_GOAL].root) {
            return true;
        }
    }
    return false;
}

/* Each stream replaces the root's properties, so only its names count. */
static int select_inodes(struct audit *audit, const struct diff *diff)
{
    audit->inos = calloc(diff->inodes.n_entries + 1, sizeof *audit->inos);
    if (audit->inos == nullptr) {
        return -ENOMEM;
    }
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        const struct diff_inode *inode =
            HASH_ENTRY(link, struct diff_inode, link);

        if (inode->ino == audit->present->root->ino
                ? has_root_lost_name(diff)
                : inode->ino != 0 && !inode->is_new) {
            audit->inos[audit->n_inos++] = inode->ino;
        }
    }
    SORT(audit->inos, audit->n_inos, by_u64);
    return 0;
}

/* A gateway that finds a bucket with lifecycle rules stores its progress in the
 * directory's annotation, which must not fail a restore. */
static bool is_explained(const struct audit *audit,
                         const Gabion__InodeInfo *info)
{
    return op_stamp_matches(info->attr->ctime_ns, audit->abort_stamp) ||
           (audit->is_in_transfer &&
            (op_stamp_matches(info->attr->ctime_ns, audit->transfer_stamp) ||
             (S_ISDIR(info->attr->mode) && info->annotation.len > 0)));
}

static int check_stamps(void *context, size_t first, size_t n)
{
    struct audit *audit = context;
    struct inspection all = { .snapshot = audit->present->snapshot, .n = n };
    int rc;

    memcpy(all.inos, &audit->inos[first], n * sizeof *all.inos);
    rc = inspect_all(audit->present->meta, &all);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        const Gabion__InodeInfo *info = all.infos[i];

        if (info->error != 0 || !is_explained(audit, info)) {
            audit->foreign = all.inos[i];
            rc = -ENOTEMPTY;
        }
    }
    inspect_clear(&all);
    return rc;
}

/* Whether the directory has gained as many names as the plan specifies. */
static bool has_planned_names(const struct diff *diff,
                              const struct stream_plan *plan)
{
    int64_t surplus = 0;

    for (size_t i = 0; i < diff->n_names; i++) {
        surplus += (diff->names[i].in[DIFF_SOURCE] != nullptr) -
                   (diff->names[i].in[DIFF_GOAL] != nullptr);
    }
    for (size_t i = 0; i < plan->n_names; i++) {
        surplus -= (plan->names[i].text[STREAM_GOAL] != nullptr) -
                   (plan->names[i].text[STREAM_BASE] != nullptr);
    }
    return surplus == 0;
}

/* An inode whose names are the same has been located only in the base. */
int receive_note_foreign(struct receiver *receiver,
                         const struct diff *diff,
                         uint64_t ino)
{
    const struct tree_node *node = tree_find(&diff->trees[DIFF_SOURCE], ino);

    if (node == nullptr) {
        node = tree_find(&diff->trees[DIFF_GOAL], ino);
    }
    free(receiver->foreign);
    receiver->foreign = tree_name_path(node != nullptr ? node->names : nullptr,
                                       receiver->config->path);
    return receiver->foreign != nullptr ? 0 : -ENOMEM;
}

int receive_audit(struct receiver *receiver,
                  const struct diff *diff,
                  uint64_t base_origin,
                  const struct stream_plan *plan)
{
    const struct stream_token *token = &receiver->totals->token;
    struct audit audit = {
        .present = &diff->trees[DIFF_SOURCE],
        .abort_stamp = stamp_of(receiver, base_origin, RECEIVE_ABORT),
        .transfer_stamp = stamp_of(receiver, base_origin, RECEIVE_TRANSFER),
        .is_in_transfer =
            token->origin != 0 && token->base_origin == base_origin,
        .foreign = receiver->config->root,
    };
    int rc = select_inodes(&audit, diff);

    if (rc == 0) {
        rc = parallel_for_chunks(PARALLEL_THREADS, audit.n_inos, check_stamps,
                                 &audit);
    }
    if (rc == 0 && plan != nullptr && !has_planned_names(diff, plan)) {
        rc = -ENOTEMPTY;
    }
    free(audit.inos);
    return rc == -ENOTEMPTY
               ? receive_note_foreign(receiver, diff, audit.foreign)
               : rc;
}
