/* Builds regular files as nameless drafts, and publishes each when it is
 * complete. The shard reclaims the drafts of an interrupted command. */
#include <stdlib.h>

#include "cluster/meta/ino.h"

#include "client/annotation/portable.h"
#include "client/api/snapshot_find.h"
#include "transfer/apply/apply_impl.h"

constexpr unsigned PUBLISHED_CONTENT_VERSION = 1;

/* Snapshots have no locks, so a copy has none. */
PROPERTY_ASSERT(RETENTION, RESTORE, DROP);
PROPERTY_ASSERT(LEGAL_HOLD, RESTORE, DROP);

struct draft {
    struct diff_inode *inode;          /* borrowed */
    const struct tree_name *name;      /* borrowed: its first one */
    const struct diff_inode *occupant; /* borrowed; may be NULL */
    struct apply_file file;
    struct bulk_draft hold;
    struct properties wanted;
};

struct batch {
    struct apply *apply;      /* borrowed */
    struct op_queue *names;   /* borrowed: reports problems, and continues */
    struct op_queue contents; /* stops at any error */
    struct inspection goal;
    struct inspection parents;    /* live */
    struct inspection occupants;  /* live; in place of none, the parent */
    struct inspect_reader reader; /* of the goal */
    struct draft drafts[PARALLEL_CHUNK_MAX];
};

static void add_draft(struct batch *batch, const struct apply_step *step)
{
    size_t i = batch->goal.n++;
    struct draft *draft = &batch->drafts[i];

    draft->inode = step->inode;
    if (step->inode->is_rebuilt) {
        draft->name = tree_find(batch->apply->goal, step->inode->ino)->names;
        draft->occupant = step->inode;
    } else {
        draft->name = step->name->in[DIFF_GOAL];
        draft->occupant = step->name->occupant != nullptr
                              ? step->name->occupant->inode
                              : nullptr;
    }
    batch->parents.n = batch->occupants.n = batch->goal.n;
    batch->goal.inos[i] = step->inode->ino;
    batch->parents.inos[i] =
        apply_target(batch->apply, draft->name->parent->ino);
    batch->occupants.inos[i] = draft->occupant != nullptr
                                   ? draft->occupant->ino
                                   : batch->parents.inos[i];
}

static int read_properties(struct batch *batch, size_t i)
{
    struct draft *draft = &batch->drafts[i];
    const Gabion__InodeInfo *parent = batch->parents.infos[i];
    const Gabion__InodeInfo *occupant;
    struct protections merge;
    int rc = -batch->goal.infos[i]->error;

    if (rc == 0 && draft->occupant != nullptr) {
        rc = inspect_all(batch->reader.meta, &batch->occupants);
    }
    if (rc == 0) {
        rc = properties_read(&batch->reader, i, &draft->wanted);
    }
    if (rc != 0) {
        return rc;
    }
    occupant = batch->occupants.infos[i];
    if (occupant != nullptr &&
        (occupant->error != 0 || !S_ISREG(occupant->attr->mode))) {
        occupant = nullptr;
    }
    merge = apply_protections(batch->apply, draft->inode->ino, occupant);
    merge.inherited_policy = parent->error == 0 ? parent->attr->policy : 0;
    rc = protections_merge(&merge, &draft->wanted);
    apply_count_kept(batch->apply, &merge);
    return rc;
}

static int create(struct batch *batch, size_t i)
{
    struct draft *draft = &batch->drafts[i];
    const struct stream_inode *wanted = &draft->wanted.inode;
    uint64_t parent = batch->parents.inos[i];
    int rc = read_properties(batch, i);

    if (rc == 0) {
        rc = bulk_draft_create(&batch->contents, parent, wanted->policy,
                               &draft->hold);
    }
    if (rc == 0) {
        draft->file = (struct apply_file){ draft->hold.ino, wanted->policy };
        draft->inode->copy = draft->hold.ino;
        draft->inode->file_flags = (uint8_t)wanted->file_flags;
        draft->inode->needs_flags = wanted->file_flags != 0;
    }
    for (size_t j = 0; rc == 0 && j < wanted->n_xattrs; j++) {
        rc = bulk_set_xattr(&batch->contents, draft->hold.ino,
                            wanted->xattrs[j].name, wanted->xattrs[j].value);
    }
    return rc;
}

static int fill(struct batch *batch, size_t first, size_t end)
{
    int rc = inspect_all(batch->reader.meta, &batch->goal);

    for (size_t i = first; rc == 0 && i < end; i++) {
        Gabion__InodeInfo *goal = batch->goal.infos[i];

        rc = goal->error != 0 ? -goal->error
                              : apply_data(batch->apply, &batch->contents, goal,
                                           batch->drafts[i].file);
    }
    return op_queue_finish(&batch->contents, rc);
}

/* Give a rebuilt file its other names. Their directories may not be in the
 * diff, so they get back their times here. */
static int relink(const struct batch *batch, const struct draft *draft)
{
    struct bulk_publication body = { 0 };
    const struct apply *apply = batch->apply;
    int rc = 0;

    body.ino = draft->file.ino;
    for (const struct tree_name *name = draft->name; rc == 0 && name != nullptr;
         name = name->next) {
        struct snapshot_inode parent = { apply->goal->snapshot,
                                         { .ino = name->parent->ino } };

        batch->names->subject = name;
        rc = snapshot_find_attr(apply->goal->meta, &parent);
        if (rc == 0 && name != draft->name) {
            rc = apply_install(apply, batch->names, body, name, draft->inode);
        }
        if (rc == 0) {
            const struct stream_inode old = properties_of_attr(&parent.attr);

            rc = properties_set_attr(batch->names,
                                     apply_target(apply, parent.attr.ino), &old,
                                     FS_SET_MTIME);
        }
    }
    return rc;
}

static int publish(const struct batch *batch, const struct draft *draft)
{
    const struct stream_inode *wanted = &draft->wanted.inode;
    const struct portable_inode original = {
        .bytes = { draft->file.ino, STREAM_CONTENT_VERSION },
        .annotation = wanted->annotation
    };
    Gabion__FileProperties properties = GABION__FILE_PROPERTIES__INIT;
    struct bulk_publication body = { 0 };
    int rc = portable_clone(&original, PUBLISHED_CONTENT_VERSION,
                            &properties.annotation);

    properties.mode = wanted->mode;
    properties.uid = wanted->uid;
    properties.gid = wanted->gid;
    body.ino = draft->file.ino;
    body.properties = &properties;
    batch->names->subject = draft->name;
    if (rc == 0) {
        rc = apply_install(batch->apply, batch->names, body, draft->name,
                           draft->occupant);
    }
    free(properties.annotation.data);
    if (rc == 0) {
        rc = properties_set_attr(batch->names, body.ino, wanted,
                                 FS_SET_ATIME | FS_SET_MTIME);
    }
    return rc == 0 && draft->inode->is_rebuilt ? relink(batch, draft) : rc;
}

static int complete(struct batch *batch, size_t first, size_t end)
{
    int rc = fill(batch, first, end);

    if (rc == -ERR_MUST_COPY) {
        inspect_clear(&batch->goal);
        batch->goal.n_extents = 0;
        rc = fill(batch, first, end);
    }
    for (size_t i = first; rc == 0 && i < end; i++) {
        apply_count_data(batch->apply, batch->goal.infos[i]->attr,
                         batch->drafts[i].file.ino);
        rc = publish(batch, &batch->drafts[i]);
    }
    return op_queue_finish(batch->names, rc);
}

static bool is_copied(const struct draft *draft)
{
    return ino_realm(draft->inode->ino) != ino_realm(draft->file.ino);
}

/* A copied file is published at once, so that an interruption loses little
 * work. */
static int build(struct batch *batch)
{
    size_t n = batch->goal.n;
    int rc = inspect_all(batch->reader.meta, &batch->goal);

    if (rc == 0) {
        rc = inspect_all(batch->reader.meta, &batch->parents);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = create(batch, i);
    }
    rc = op_queue_finish(&batch->contents, rc);
    for (size_t first = 0, end = 1; rc == 0 && end <= n; end++) {
        if (end == n || is_copied(&batch->drafts[first]) ||
            is_copied(&batch->drafts[end])) {
            rc = complete(batch, first, end);
            first = end;
        }
    }
    return rc;
}

int apply_drafts(struct apply *apply,
                 struct op_queue *queue,
                 const struct apply_step *steps,
                 size_t n)
{
    struct batch batch = {
        .apply = apply,
        .names = queue,
        .contents = { .client = queue->client },
        .goal = { .snapshot = apply->goal->snapshot, .n_extents = FEW_EXTENTS },
        .reader = { .meta = apply->goal->meta, .inspection = &batch.goal },
    };
    int rc;

    for (size_t i = 0; i < n; i++) {
        if (steps[i].phase == PHASE_DRAFTS || steps[i].inode->is_rebuilt) {
            add_draft(&batch, &steps[i]);
        }
    }
    rc = build(&batch);
    for (size_t i = 0; i < batch.goal.n; i++) {
        bulk_draft_close(&batch.drafts[i].hold);
        properties_clear(&batch.drafts[i].wanted);
    }
    inspect_reader_close(&batch.reader);
    inspect_clear(&batch.goal);
    inspect_clear(&batch.parents);
    inspect_clear(&batch.occupants);
    return rc;
}
