/* A directory that makes way for another one must not look partly empty to the
 * programs inside it (docs/design/client.md). So it is parked and marked first.
 * The marks below it depend on its own, which ends when it is renamed. After an
 * interruption, every directory at an ordinary path is thus usable. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/sorted.h"

#include "client/bulk/bulk.h"
#include "transfer/apply/apply_impl.h"

static bool is_gone_directory(const struct diff_name *name)
{
    return S_ISDIR(name->inode->type) && name->in[DIFF_GOAL] == nullptr &&
           !name->is_reused;
}

DEFINE_ORDER(by_depth,
             struct diff_name *,
             name,
             (*name)->in[DIFF_SOURCE]->parent->depth);

/* Whether an interrupted run of the same command has parked the name. */
static bool was_parked(const struct apply *apply, const struct tree_name *name)
{
    const char *temporary = apply->config->temporary;
    const char *unique = strrchr(temporary, '-');

    assert(unique != nullptr);
    return strncmp(name->text, temporary, (size_t)(unique + 1 - temporary)) ==
           0;
}

/* A pinned directory cannot be renamed. It stays, and a stream adopts it. */
static int park_unless_pinned(const struct apply *apply, struct diff_name *name)
{
    Gabion__Attr live = GABION__ATTR__INIT;
    int rc = apply->config->has_leftovers
                 ? bulk_get_attr(apply->goal->meta, name->inode->ino, &live)
                 : 0;

    if (rc == 0 && !live.is_retained && live.loose_pin == 0) {
        name->is_replaced = true;
        name->inode->replaced = GABION__REPLACED__REPLACED_ITSELF;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* The directory's parent has been classified. A volume is parked on its own,
 * since its clients cannot read the marks above it. */
static int classify(const struct apply *apply, struct diff_name *name)
{
    const struct tree_name *from = name->in[DIFF_SOURCE];
    const struct diff_inode *parent =
        diff_find(apply->config->diff, from->parent->ino);
    bool is_in_replaced =
        parent != nullptr && parent->replaced != GABION__REPLACED__REPLACED_NOT;

    if (name->is_replaced || was_parked(apply, from)) {
        name->inode->replaced = GABION__REPLACED__REPLACED_ITSELF;
    } else if (is_in_replaced && !apply_is_volume(name, DIFF_SOURCE)) {
        name->inode->replaced = GABION__REPLACED__REPLACED_IF_PARENT;
    } else if (is_in_replaced || apply->config->is_refilled) {
        return park_unless_pinned(apply, name);
    }
    return 0;
}

int apply_find_replaced(const struct apply *apply)
{
    const struct diff *diff = apply->config->diff;
    struct diff_name **gone = nullptr;
    size_t n = 0;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        if (is_gone_directory(&diff->names[i]) &&
            (rc = ARRAY_GROW(&gone, n)) == 0) {
            gone[n++] = &diff->names[i];
        }
    }
    SORT(gone, n, by_depth);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = classify(apply, gone[i]);
    }
    free(gone);
    return rc;
}

struct parking {
    struct apply *apply;            /* borrowed */
    const struct apply_step *steps; /* borrowed */
    size_t n;
};

/* An op_queue_failed_cb. The directory is still at an ordinary path. */
static int leave_unmarked(void *context, const void *subject, int rc)
{
    const struct parking *parking = context;

    for (size_t i = 0; i < parking->n; i++) {
        if (parking->steps[i].name->in[DIFF_SOURCE] == subject) {
            parking->steps[i].inode->replaced = GABION__REPLACED__REPLACED_NOT;
        }
    }
    return apply_failed(parking->apply, subject, rc);
}

int apply_park(struct apply *apply, const struct apply_step *steps, size_t n)
{
    struct parking parking = { apply, steps, n };
    struct op_queue queue = { .client = apply->config->client,
                              .failed = leave_unmarked,
                              .context = &parking };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = apply_name(apply, &queue, &steps[i]);
    }
    return op_queue_finish(&queue, rc);
}

/* An op_queue_failed_cb. The step that removes a directory reports that it is
 * missing. */
static int skip_mark(void *, const void *, int rc)
{
    return rc == -ENOENT ? 0 : rc;
}

int apply_mark_replaced(const struct apply *apply,
                        const struct apply_step *steps,
                        size_t n)
{
    struct op_queue queue = { .client = apply->config->client,
                              .failed = skip_mark };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        const struct diff_inode *inode = steps[i].inode;

        if (inode->replaced != GABION__REPLACED__REPLACED_NOT) {
            rc = bulk_change_pin(
                &queue, inode->ino,
                inode->replaced == GABION__REPLACED__REPLACED_ITSELF
                    ? GABION__PIN_CHANGE__PIN_REPLACE
                    : GABION__PIN_CHANGE__PIN_REPLACE_IF_PARENT);
        }
    }
    return op_queue_finish(&queue, rc);
}
