/* A receiver cannot remove a version that was locked in its own cluster. The
 * version loses its key, and stays in the bucket's history. Its name there has
 * the version's id, so a stream with the same name has the same version. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/thread/lock_guard.h"

#include "transfer/apply/apply_impl.h"

int apply_leave(void *context, const void *subject, int rc)
{
    struct apply *apply = context;

    if (rc != -EPERM && rc != -ENOTEMPTY) {
        return apply_failed(apply, subject, rc);
    }
    LOCK_GUARD(&apply->lock);
    apply->totals.n_leftovers++;
    return 0;
}

static bool is_in_source(const struct diff *diff,
                         uint64_t ino,
                         uint64_t parent,
                         const char *text)
{
    const struct tree_node *node = tree_find(&diff->trees[DIFF_SOURCE], ino);
    const struct tree_name *name = node != nullptr ? node->names : nullptr;

    while (name != nullptr &&
           (name->parent->ino != parent || strcmp(name->text, text) != 0)) {
        name = name->next;
    }
    return name != nullptr;
}

/* A sender that could not receive a file has a symbolic link in its place. */
static bool may_be_file(const struct diff_inode *inode)
{
    return S_ISREG(inode->type) || S_ISLNK(inode->type);
}

static bool has_type(const struct diff_inode *inode, const Gabion__Attr *live)
{
    return (live->mode & S_IFMT) == inode->type ||
           (may_be_file(inode) && S_ISREG(live->mode));
}

/* `live` has the place that the name has in the goal. */
static void adopt(struct apply *apply,
                  struct diff_name *name,
                  const Gabion__InodeInfo *live)
{
    struct diff_inode *inode = name->inode;
    uint64_t parent = apply_target(apply, name->in[DIFF_GOAL]->parent->ino);

    if (live->error != 0 || !has_type(inode, live->attr) ||
        is_in_source(apply->config->diff, live->attr->ino, parent,
                     name->in[DIFF_GOAL]->text)) {
        return;
    }
    if (inode->is_new && inode->copy == 0 &&
        (S_ISDIR(inode->type) ||
         (live->retention != nullptr && live->retention->anchor == parent))) {
        inode->copy = live->attr->ino;
        inode->is_reused = true;
        inode->is_retained = may_be_file(inode) && live->attr->is_retained;
    }
    if (apply_target(apply, inode->ino) != live->attr->ino) {
        return;
    }
    apply->totals.n_leftovers--;
    if (name->in[DIFF_SOURCE] != nullptr) {
        name->in[DIFF_GOAL] = nullptr; /* of the move, the removal remains */
    } else {
        name->is_reused = true;
    }
}

static int adopt_chunk(struct apply *apply, struct diff_name **names, size_t n)
{
    struct inspection live = { .n = n };
    int rc;

    for (size_t i = 0; i < n; i++) {
        live.inos[i] =
            apply_target(apply, names[i]->in[DIFF_GOAL]->parent->ino);
        live.names[i] = names[i]->in[DIFF_GOAL]->text;
    }
    rc = inspect_all(apply->goal->meta, &live);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (live.infos[i]->error == 0 && inspect_is_partial(live.infos[i])) {
            live.inos[i] = live.infos[i]->attr->ino;
            live.names[i] = nullptr;
            gabion__inode_info__free_unpacked(live.infos[i], nullptr);
            live.infos[i] = nullptr;
        }
    }
    if (rc == 0) {
        rc = inspect_all(apply->goal->meta, &live);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        adopt(apply, names[i], live.infos[i]);
    }
    inspect_clear(&live);
    return rc;
}

/* Level by level, because only an existing directory can have leftovers. */
static int adopt_all(struct apply *apply)
{
    const struct diff *diff = apply->config->diff;
    uint32_t depth_max = 0;
    int rc = 0;

    for (uint32_t depth = 0; rc == 0 && depth <= depth_max; depth++) {
        struct diff_name *names[PARALLEL_CHUNK_MAX];
        size_t n = 0;

        for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
            const struct tree_name *to = diff->names[i].in[DIFF_GOAL];

            depth_max = MAX(depth_max, to != nullptr ? to->parent->depth : 0);
            if (to != nullptr && to->parent->depth == depth &&
                apply_target(apply, to->parent->ino) != 0) {
                names[n++] = &diff->names[i];
            }
            if (n == PARALLEL_CHUNK_MAX || i + 1 == diff->n_names) {
                rc = adopt_chunk(apply, names, n);
                n = 0;
            }
        }
    }
    return rc;
}

static int note_retained(const struct apply *apply)
{
    const struct diff *diff = apply->config->diff;
    struct apply_step steps[PARALLEL_CHUNK_MAX];
    size_t n = 0;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        struct diff_inode *inode = diff->names[i].inode;

        if (may_be_file(inode) &&
            (!inode->is_new || diff->names[i].in[DIFF_SOURCE] != nullptr)) {
            steps[n++] = (struct apply_step){ .inode = inode };
        }
        if (n == PARALLEL_CHUNK_MAX || i + 1 == diff->n_names) {
            rc = apply_recall(apply, steps, n);
            n = 0;
        }
    }
    return rc;
}

static bool is_locked_move(const struct diff_name *name)
{
    return name->inode->is_retained && name->in[DIFF_SOURCE] != nullptr &&
           name->in[DIFF_GOAL] != nullptr;
}

/* A retained file moves by a link and a removal, which may leave a leftover. */
static int split_moves(struct diff *diff)
{
    size_t n = diff->n_names;
    size_t n_moves = 0;
    struct diff_name *names;

    for (size_t i = 0; i < n; i++) {
        n_moves += is_locked_move(&diff->names[i]);
    }
    names = reallocarray(diff->names, n + n_moves + 1, sizeof *names);
    if (names == nullptr) {
        return -ENOMEM;
    }
    diff->names = names;
    for (size_t i = 0; i < n; i++) {
        if (is_locked_move(&names[i])) {
            names[diff->n_names++] =
                (struct diff_name){ .inode = names[i].inode,
                                    .in[DIFF_GOAL] = names[i].in[DIFF_GOAL] };
            names[i].in[DIFF_GOAL] = nullptr;
        }
    }
    return 0;
}

int apply_prepare_leftovers(struct apply *apply)
{
    struct diff *diff = apply->config->diff;
    int rc = note_retained(apply);

    assert(apply->config->rollback == nullptr); /* no name has an occupant */
    if (rc == 0) {
        rc = split_moves(diff);
    }
    if (rc != 0) {
        return rc;
    }
    /* A pinned directory cannot make way for another one, and need not for an
     * empty goal. */
    for (size_t i = 0; apply->goal->root->ino == 0 && i < diff->n_names; i++) {
        diff->names[i].is_replaced = false;
    }
    return apply->config->plan != nullptr ? adopt_all(apply)
                                          : apply_reuse_places(apply);
}
