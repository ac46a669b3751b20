/* Gives live inodes the properties of the goal. Each is read first, since even
 * a new one may have inherited a policy and ACLs. */
#include <errno.h>

#include "cluster/meta/name_order.h"
#include "common/object/policy.h"

#include "transfer/apply/apply_impl.h"
#include "transfer/apply/properties.h"

struct chunk {
    struct apply *apply;            /* borrowed */
    struct op_queue *queue;         /* borrowed */
    const struct apply_step *steps; /* borrowed */
    struct inspection goal;
    struct inspection live;
    struct inspection parents;    /* live; for the root, itself */
    struct inspect_reader reader; /* of the goal */
    struct inspect_reader live_reader;
};

static bool is_created(const struct diff_inode *inode)
{
    return inode->is_new && !inode->is_reused;
}

static int read_properties(struct chunk *chunk,
                           size_t i,
                           struct properties *wanted)
{
    const struct diff_inode *inode = chunk->steps[i].inode;
    const Gabion__InodeInfo *live = chunk->live.infos[i];
    struct protections merge = apply_protections(
        chunk->apply, inode->ino, is_created(inode) ? nullptr : live);
    const Gabion__InodeInfo *parent = chunk->parents.infos[i];
    int rc = properties_read(&chunk->reader, i, wanted);

    merge.is_in_place = true;
    merge.inherited_policy = live->attr->policy;
    if (parent->error == 0 && inode->has_other_data && S_ISREG(inode->type) &&
        policy_is_encrypted(parent->attr->policy)) {
        merge.inherited_policy = parent->attr->policy;
    }
    if (rc == 0 && (S_ISREG(inode->type) || S_ISDIR(inode->type))) {
        rc = protections_merge(&merge, wanted);
        apply_count_kept(chunk->apply, &merge);
    } else {
        wanted->inode.policy = live->attr->policy;
    }
    return rc;
}

/* Fill a file that is the root, under its temporary name, and read the content
 * version that this leaves. */
static int fill_root(struct chunk *chunk, struct apply_file file)
{
    int rc = apply_data(chunk->apply, chunk->queue, chunk->goal.infos[0], file);

    assert(chunk->goal.n == 1);
    apply_count_data(chunk->apply, chunk->goal.infos[0]->attr, file.ino);
    inspect_clear(&chunk->live);
    rc = op_queue_finish(chunk->queue, rc);
    if (rc == 0) {
        rc = inspect_all(chunk->reader.meta, &chunk->live);
    }
    return rc != 0 ? rc : -chunk->live.infos[0]->error;
}

/* Only the annotation of a retained file can change. */
static int update_retained(const struct chunk *chunk,
                           size_t i,
                           const struct stream_inode *wanted)
{
    const Gabion__InodeInfo *live = chunk->live.infos[i];
    const struct stream_inode present = properties_of_attr(live->attr);

    if (chunk->apply->config->operation == PROPERTY_AT_SEND &&
        !chunk->steps[i].inode->has_other_data) {
        const struct properties_target target = { .ino = live->attr->ino,
                                                  .live = live };

        return properties_apply(chunk->queue, &target, wanted);
    }
    if (chunk->steps[i].inode->has_other_data || present.mode != wanted->mode ||
        present.uid != wanted->uid || present.gid != wanted->gid ||
        present.mtime_ns != wanted->mtime_ns) {
        return apply_failed(chunk->apply, chunk->queue->subject, -EPERM);
    }
    return properties_set_annotation(chunk->queue, live, wanted->annotation,
                                     true);
}

/* Whether the live inode has these attributes and xattrs; false after an error.
 */
static bool has_properties(struct chunk *chunk,
                           size_t i,
                           const struct stream_inode *wanted)
{
    struct properties present = { 0 };
    const struct stream_inode *live = &present.inode;
    bool has = properties_read(&chunk->live_reader, i, &present) == 0 &&
               live->mode == wanted->mode && live->uid == wanted->uid &&
               live->gid == wanted->gid && live->mtime_ns == wanted->mtime_ns &&
               live->policy == wanted->policy &&
               live->n_xattrs == wanted->n_xattrs;

    for (size_t j = 0; has && j < live->n_xattrs; j++) {
        has = name_order_compare(&live->xattrs[j].name,
                                 &wanted->xattrs[j].name) == 0 &&
              name_order_compare(&live->xattrs[j].value,
                                 &wanted->xattrs[j].value) == 0;
    }
    properties_clear(&present);
    return has;
}

/* Compares the portable forms, which omit what setting it would only renew. */
static bool has_annotation(struct chunk *chunk,
                           size_t i,
                           const struct stream_inode *wanted)
{
    struct properties present = { 0 };
    bool has =
        properties_read(&chunk->live_reader, i, &present) == 0 &&
        name_order_compare(&present.inode.annotation, &wanted->annotation) == 0;

    properties_clear(&present);
    return has;
}

/* Report a protected inode that differs. The entries of a directory, which give
 * it its mtime, are reported by their own steps. */
static int update_protected(struct chunk *chunk,
                            size_t i,
                            struct stream_inode wanted)
{
    const struct diff_inode *inode = chunk->steps[i].inode;
    const Gabion__InodeInfo *live = chunk->live.infos[i];

    if (S_ISDIR(inode->type)) {
        wanted.mtime_ns = live->attr->mtime_ns;
    }
    if ((inode->has_other_data && !inode->is_new) ||
        !has_properties(chunk, i, &wanted)) {
        return apply_failed(chunk->apply, chunk->queue->subject, -EPERM);
    }
    return has_annotation(chunk, i, &wanted)
               ? 0
               : properties_set_annotation(chunk->queue, live,
                                           wanted.annotation,
                                           S_ISDIR(inode->type));
}

/* Without space for its reservation, a file keeps its coding. */
static int set_policy(struct chunk *chunk,
                      const Gabion__Attr *live,
                      struct stream_inode wanted)
{
    struct op_queue *queue = chunk->queue;
    uint32_t usual =
        fs_whole_encrypted_policy(queue->client, 0) & ~POLICY_ENCRYPTED;
    int rc = bulk_grow_reservation(queue, live, wanted.policy, usual);

    if (rc == -ENOSPC) {
        wanted.policy = apply_keep_coding(chunk->apply, live, wanted.policy);
        rc = apply_report(chunk->apply, queue->subject,
                          "no space for its policy, which also applies to its "
                          "preallocated ranges");
    } else if (rc != 0) {
        return apply_failed(chunk->apply, queue->subject, rc);
    }
    return rc != 0 ? rc
                   : properties_set_attr(queue, live->ino, &wanted,
                                         BULK_SET_POLICY);
}

static int update(struct chunk *chunk,
                  size_t i,
                  const struct stream_inode *wanted)
{
    const struct apply_config *config = chunk->apply->config;
    const struct diff_inode *inode = chunk->steps[i].inode;
    const Gabion__Attr *live = chunk->live.infos[i]->attr;
    struct properties_target target = {
        .ino = live->ino,
        .is_new = is_created(inode),
        .keeps_token = config->keeps_token && live->ino == config->root,
        .manages_retention = S_ISDIR(inode->type),
    };
    int rc = 0;

    chunk->steps[i].inode->file_flags = (uint8_t)wanted->file_flags;
    chunk->steps[i].inode->needs_flags = wanted->file_flags != live->file_flags;
    if (apply_is_protected(chunk->apply, live)) {
        return update_protected(chunk, i, *wanted);
    }
    if (S_ISREG(inode->type) &&
        (live->is_retained || (inode->is_retained && !inode->is_new))) {
        return update_retained(chunk, i, wanted);
    }
    if (S_ISREG(inode->type) && inode->is_reused) {
        /* Snapshots keep a copy of each row that is written, even unchanged. */
        if (has_properties(chunk, i, wanted)) {
            return properties_set_annotation(chunk->queue, chunk->live.infos[i],
                                             wanted->annotation, false);
        }
        chunk->steps[i].inode->is_amended = true;
    }
    if (wanted->policy != live->policy) {
        rc = set_policy(chunk, live, *wanted);
    }
    if (rc == 0 && S_ISREG(inode->type) && target.is_new) {
        rc =
            fill_root(chunk, (struct apply_file){ target.ino, wanted->policy });
    }
    target.live = chunk->live.infos[i];
    return rc != 0 ? rc : properties_apply(chunk->queue, &target, wanted);
}

static int run_step(struct chunk *chunk, size_t i)
{
    struct properties wanted = { 0 };
    int rc = chunk->goal.infos[i]->error != 0 ? -chunk->goal.infos[i]->error
                                              : -chunk->live.infos[i]->error;

    chunk->queue->subject =
        tree_find(chunk->apply->goal, chunk->goal.inos[i])->names;
    if (rc != 0) {
        return apply_failed(chunk->apply, chunk->queue->subject, rc);
    }
    rc = read_properties(chunk, i, &wanted);
    if (rc == 0) {
        rc = update(chunk, i, &wanted.inode);
    }
    properties_clear(&wanted);
    return rc;
}

int apply_inodes(struct apply *apply,
                 struct op_queue *queue,
                 const struct apply_step *steps,
                 size_t n)
{
    struct chunk chunk = {
        .apply = apply,
        .queue = queue,
        .steps = steps,
        .goal = { .snapshot = apply->goal->snapshot, .n = n },
        .live = { .n = n },
        .parents = { .n = n },
        .reader = { .meta = apply->goal->meta, .inspection = &chunk.goal },
        .live_reader = { .meta = apply->goal->meta, .inspection = &chunk.live },
    };
    int rc;

    for (size_t i = 0; i < n; i++) {
        const struct tree_name *name =
            tree_find(apply->goal, steps[i].inode->ino)->names;

        chunk.goal.inos[i] = steps[i].inode->ino;
        chunk.live.inos[i] =
            steps[i].inode->is_new ? steps[i].inode->copy : steps[i].inode->ino;
        chunk.parents.inos[i] = name != nullptr
                                    ? apply_target(apply, name->parent->ino)
                                    : chunk.live.inos[i];
    }
    rc = inspect_all(chunk.reader.meta, &chunk.goal);
    if (rc == 0) {
        rc = inspect_all(chunk.reader.meta, &chunk.live);
    }
    if (rc == 0) {
        rc = inspect_all(chunk.reader.meta, &chunk.parents);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = steps[i].inode->is_rebuilt ? 0 : run_step(&chunk, i);
    }
    inspect_reader_close(&chunk.live_reader);
    inspect_reader_close(&chunk.reader);
    inspect_clear(&chunk.parents);
    inspect_clear(&chunk.live);
    inspect_clear(&chunk.goal);
    return rc;
}

/* `live` has the results of lookups. Those that are not enough are read again.
 */
static int note_retention(struct meta_client *meta,
                          const struct apply_step *steps,
                          struct inspection *live)
{
    int rc;

    for (size_t i = 0; i < live->n; i++) {
        Gabion__InodeInfo *info = live->infos[i];

        live->inos[i] = steps[i].inode->ino;
        live->names[i] = nullptr;
        if (info->error != 0 || info->attr->ino != live->inos[i] ||
            inspect_is_partial(info)) {
            gabion__inode_info__free_unpacked(info, nullptr);
            live->infos[i] = nullptr;
        }
    }
    rc = inspect_all(meta, live);
    for (size_t i = 0; rc == 0 && i < live->n; i++) {
        const Gabion__InodeInfo *info = live->infos[i];

        if (info->error == 0 && info->attr->is_retained) {
            steps[i].inode->is_retained = true;
            steps[i].inode->is_anchored =
                info->retention != nullptr && info->retention->anchor != 0;
        }
    }
    return rc;
}

int apply_recall(const struct apply *apply,
                 const struct apply_step *steps,
                 size_t n)
{
    const struct tree *source = &apply->config->diff->trees[DIFF_SOURCE];
    struct inspection live = { .n = n };
    int rc;

    for (size_t i = 0; i < n; i++) {
        const struct tree_node *node = tree_find(source, steps[i].inode->ino);

        if (node == nullptr) { /* it has the same names in both trees */
            node = tree_find(apply->goal, steps[i].inode->ino);
        }
        live.inos[i] = node->names->parent->ino;
        live.names[i] = node->names->text;
    }
    rc = inspect_all(source->meta, &live);
    if (rc == 0) {
        rc = note_retention(source->meta, steps, &live);
    }
    inspect_clear(&live);
    return rc;
}
