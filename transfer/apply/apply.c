/* Plans the steps, and runs them in order.
 *
 * Directories are placed by their depth in the goal. All ancestors of the new
 * place are then final, so no move can form a cycle. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/trash_series.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/file_flags.h"
#include "common/mix64.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/terminal/path_print.h"
#include "common/thread/lock_guard.h"
#include "common/thread/parallel.h"

#include "transfer/apply/apply_impl.h"

/* diff_inode.copy, from the planning of its creation until that happens. */
constexpr uint64_t COPY_PLANNED = UINT64_MAX;

struct plan {
    struct apply *apply;      /* borrowed */
    struct apply_step *steps; /* owned */
    size_t n_steps;
    size_t first; /* of the steps that are running */
    size_t end;
};

uint64_t apply_target(const struct apply *apply, uint64_t ino)
{
    const struct diff_inode *inode = diff_find(apply->config->diff, ino);

    return inode != nullptr && inode->is_new ? inode->copy : ino;
}

/* The existing destination of a restore keeps as much as in a rollback. */
struct protections apply_protections(const struct apply *apply,
                                     uint64_t ino,
                                     const Gabion__InodeInfo *present)
{
    enum property_operation at = apply->config->operation;

    return (struct protections){
        .at = at == PROPERTY_AT_RESTORE && present != nullptr
                  ? PROPERTY_AT_ROLLBACK
                  : at,
        .present = present,
        .is_same_inode = present != nullptr && present->attr->ino == ino,
        .default_policy = fs_whole_encrypted_policy(apply->config->client, 0) &
                          ~POLICY_ENCRYPTED,
    };
}

/* A receiver is exempt: see bulk_ignore_flags(). */
bool apply_is_protected(const struct apply *apply, const Gabion__Attr *live)
{
    return file_flags_protect(live->file_flags) &&
           apply->config->operation != PROPERTY_AT_SEND;
}

void apply_count_kept(struct apply *apply, const struct protections *merge)
{
    LOCK_GUARD(&apply->lock);
    for (enum property property = 0; property < PROPERTIES; property++) {
        apply->totals.n_kept[property] += merge->is_kept[property];
    }
    apply->totals.n_buckets += merge->revives_bucket;
}

void apply_count_data(struct apply *apply,
                      const Gabion__Attr *goal,
                      uint64_t target)
{
    LOCK_GUARD(&apply->lock);
    *(ino_realm(goal->ino) == ino_realm(target) ? &apply->totals.cloned_size
                                                : &apply->totals.copied_size) +=
        goal->allocated;
}

uint32_t apply_keep_coding(const struct apply *apply,
                           const Gabion__Attr *live,
                           uint32_t wanted)
{
    return (wanted & POLICY_ENCRYPTED) != 0
               ? fs_whole_encrypted_policy(apply->config->client, live->policy)
               : live->policy;
}

static const char *problem_text(int rc)
{
    if (rc == -EXDEV) {
        return "it comes from another volume, so use a new directory as the "
               "target";
    }
    return rc == -EUCLEAN || rc == -EIDRM ? "another client has changed it"
                                          : err_text(rc);
}

int apply_report(struct apply *apply, const void *subject, const char *why)
{
    FILE *file = apply->config->problems;
    char *path = tree_name_path(subject, apply->config->path);

    if (path == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&apply->lock);
    if (file != nullptr) {
        if (apply->config->progress != nullptr) {
            progress_clear(apply->config->progress);
        }
        (void)fputs("gabion: cannot change ", file);
        path_print(path, file);
        (void)fprintf(file, ": %s\n", why);
    } else if (apply->totals.n_problems == 0) {
        errmsg_set(apply->config->msg, "cannot change %s: %s", path, why);
    }
    apply->totals.n_problems++;
    (void)pthread_mutex_unlock(&apply->lock);
    free(path);
    return file != nullptr ? 0 : -EPERM;
}

int apply_failed(void *context, const void *subject, int rc)
{
    if (rc != -EPERM && rc != -ENOENT && rc != -EEXIST && rc != -ENOTEMPTY &&
        rc != -EXDEV && rc != -EUCLEAN && rc != -EIDRM && rc != -EBUSY) {
        return rc;
    }
    return apply_report(context, subject, problem_text(rc));
}

/* ---------------------------------------------------------------- planning */

static int add_step(struct plan *plan, struct apply_step step)
{
    int rc = ARRAY_GROW(&plan->steps, plan->n_steps);

    if (rc == 0) {
        plan->steps[plan->n_steps++] = step;
    }
    return rc;
}

/* Whether the inode gets all its contents in PHASE_DRAFTS. */
static bool is_drafted(const struct apply *apply,
                       const struct diff_inode *inode)
{
    return apply->config->plan == nullptr && S_ISREG(inode->type) &&
           inode->is_new && !inode->is_reused &&
           inode->ino != apply->goal->root->ino;
}

static int plan_gone_directory(struct plan *plan, const struct diff_name *name)
{
    struct apply_step step = { PHASE_DETACH, RANK_PARK, name->inode, name };
    int rc = name->is_replaced ? add_step(plan, step) : 0;

    if (rc == 0 && name->inode->replaced != GABION__REPLACED__REPLACED_NOT) {
        step.rank = RANK_MARK;
        rc = add_step(plan, step);
    }
    step.phase = PHASE_REMOVE;
    step.rank = UINT32_MAX - name->in[DIFF_SOURCE]->parent->depth;
    return rc != 0 ? rc : add_step(plan, step);
}

/* A rollback removes files as late as it can, since one may be the only live
 * copy of what is about to return under another name. */
static int plan_name(struct plan *plan, const struct diff_name *name)
{
    struct apply_step step = { PHASE_DETACH, RANK_OTHERS, name->inode, name };
    const struct tree_name *from = name->in[DIFF_SOURCE];
    const struct tree_name *to = name->in[DIFF_GOAL];
    bool is_directory = S_ISDIR(step.inode->type);
    int rc;

    if (to == nullptr && is_directory) {
        return plan_gone_directory(plan, name);
    }
    if (to == nullptr) {
        if ((plan->apply->config->rollback != nullptr ||
             step.inode->is_retained) &&
            !name->is_replaced) {
            step.phase = PHASE_REMOVE;
        }
        return name->is_displaced ? 0 : add_step(plan, step);
    }
    rc = from != nullptr && name->is_replaced ? add_step(plan, step) : 0;
    if (is_directory) {
        step.phase = PHASE_DIRECTORIES;
        step.rank = to->parent->depth;
    } else if (step.inode->is_new && step.inode->copy == 0) {
        step.phase =
            is_drafted(plan->apply, step.inode) ? PHASE_DRAFTS : PHASE_FILES;
        step.inode->copy = COPY_PLANNED;
    } else {
        step.phase = from != nullptr ? PHASE_FILES : PHASE_LINKS;
    }
    return rc != 0 ? rc : add_step(plan, step);
}

/* Inodes with close numbers are in one shard, and so share messages. */
DEFINE_ORDER(by_phase, struct apply_step, s, s->phase, s->rank, s->inode->ino);

/* The root of an empty goal has neither a type nor a name. */
static bool is_kept_file(const struct tree *goal,
                         const struct diff_inode *inode)
{
    const struct tree_node *node = tree_find(goal, inode->ino);

    return !inode->is_new && !S_ISDIR(inode->type) && node != nullptr &&
           node != goal->root;
}

static int plan_inode(struct plan *plan, struct diff_inode *inode)
{
    bool is_kept = is_kept_file(plan->apply->goal, inode);
    bool is_written = is_kept && S_ISREG(inode->type) && inode->has_other_data;
    const bool has_step[] = {
        [PHASE_RECALL] = is_kept || inode->is_displaced,
        [PHASE_REVERT] = is_written,
        [PHASE_REBUILD] = is_written,
        [PHASE_INODES] =
            !is_drafted(plan->apply, inode) &&
            (inode->is_new || inode->has_other_data || inode->has_other_attr),
    };
    int rc = 0;

    for (enum apply_phase phase = 0; rc == 0 && phase <= PHASE_INODES;
         phase++) {
        if (has_step[phase]) {
            rc =
                add_step(plan, (struct apply_step){ phase, 0, inode, nullptr });
        }
    }
    return rc;
}

/* A place in the goal, with the type of its inode. */
struct place {
    uint64_t parent;  /* live */
    const char *text; /* borrowed */
    uint32_t type;
};

static int by_place(const void *a_ptr, const void *b_ptr)
{
    const struct place *a = a_ptr;
    const struct place *b = b_ptr;

    if (a->type != b->type) {
        return a->type > b->type ? 1 : -1;
    }
    return a->parent != b->parent
               ? (a->parent > b->parent) - (a->parent < b->parent)
               : strcmp(a->text, b->text);
}

/* Set diff_name.is_vacated. Errors: -ENOMEM */
static int find_vacated(const struct apply *apply, const struct diff *diff)
{
    struct place *places = calloc(diff->n_names + 1, sizeof *places);
    size_t n = 0;

    if (places == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < diff->n_names; i++) {
        const struct tree_name *to = diff->names[i].in[DIFF_GOAL];

        if (to != nullptr) {
            places[n++] =
                (struct place){ apply_target(apply, to->parent->ino), to->text,
                                diff->names[i].inode->type };
        }
    }
    qsort(places, n, sizeof *places, by_place);
    for (size_t i = 0; i < diff->n_names; i++) {
        struct diff_name *name = &diff->names[i];
        const struct tree_name *from = name->in[DIFF_SOURCE];

        name->is_vacated =
            from != nullptr &&
            bsearch(&(struct place){ from->parent->ino, from->text,
                                     name->inode->type },
                    places, n, sizeof *places, by_place) != nullptr;
    }
    free(places);
    return 0;
}

static int make_plan(struct plan *plan, const struct diff *diff)
{
    int rc = find_vacated(plan->apply, diff);

    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        rc = diff->names[i].is_reused ? 0 : plan_name(plan, &diff->names[i]);
    }
    HASH_TABLE_FOR_EACH (link, &diff->inodes) {
        if (rc == 0 && plan->apply->config->plan == nullptr) {
            rc = plan_inode(plan, HASH_ENTRY(link, struct diff_inode, link));
        }
    }
    SORT(plan->steps, plan->n_steps, by_phase);
    return rc;
}

/* ----------------------------------------------------------------- running */

static int run_names(struct apply *apply,
                     struct op_queue *queue,
                     const struct apply_step *steps,
                     size_t n)
{
    struct op_queue removals = { .client = queue->client,
                                 .failed = apply_leave,
                                 .context = apply };
    int rc = apply_encrypt_entering(apply, queue, steps, n);

    for (size_t i = 0; rc == 0 && i < n; i++) {
        bool may_stay =
            apply->config->has_leftovers &&
            steps[i].name->in[DIFF_GOAL] == nullptr &&
            (steps[i].phase == PHASE_REMOVE || !S_ISDIR(steps[i].inode->type));

        rc = apply_name(apply, may_stay ? &removals : queue, &steps[i]);
    }
    return op_queue_finish(&removals, rc);
}

static int run_steps(struct apply *apply,
                     struct op_queue *queue,
                     const struct apply_step *steps,
                     size_t n)
{
    if (steps->phase == PHASE_DETACH && steps->rank != RANK_OTHERS) {
        return steps->rank == RANK_PARK ? apply_park(apply, steps, n)
                                        : apply_mark_replaced(apply, steps, n);
    }
    switch (steps->phase) {
    case PHASE_RECALL:
        return apply_recall(apply, steps, n);
    case PHASE_DRAFTS:
    case PHASE_REBUILD:
        return apply_drafts(apply, queue, steps, n);
    case PHASE_REVERT:
        return apply_revert(apply, steps, n);
    case PHASE_INODES:
        return apply_inodes(apply, queue, steps, n);
    default:
        return run_names(apply, queue, steps, n);
    }
}

static int run_chunk(void *context, size_t first, size_t n)
{
    const struct plan *plan = context;
    struct apply *apply = plan->apply;
    const struct apply_step *steps = &plan->steps[plan->first + first];
    bool has_names = steps->name != nullptr && steps->phase != PHASE_DRAFTS;
    struct op_queue queue = { .client = apply->config->client,
                              .failed = apply_failed,
                              .context = apply };
    int rc = op_queue_finish(&queue, run_steps(apply, &queue, steps, n));

    LOCK_GUARD(&apply->lock);
    apply->n_done += n;
    if (apply->config->progress != nullptr) {
        progress_show(apply->config->progress, apply->n_done, plan->n_steps,
                      has_names ? "changing names" : "restoring contents");
    }
    return rc;
}

static int run_plan(struct plan *plan)
{
    int rc = 0;

    for (; rc == 0 && plan->first < plan->n_steps; plan->first = plan->end) {
        const struct apply_step *first = &plan->steps[plan->first];

        while (plan->end < plan->n_steps &&
               plan->steps[plan->end].phase == first->phase &&
               plan->steps[plan->end].rank == first->rank) {
            plan->end++;
        }
        rc = parallel_for_chunks(PARALLEL_THREADS, plan->end - plan->first,
                                 run_chunk, plan);
    }
    return rc;
}

int apply_add_flags(const struct apply *apply,
                    struct op_queue *queue,
                    const struct diff_inode *inode)
{
    if (!inode->needs_flags) {
        return 0;
    }
    queue->subject = tree_find(apply->goal, inode->ino)->names;
    return bulk_set_flags(
        queue, inode->is_new || inode->is_rebuilt ? inode->copy : inode->ino,
        inode->file_flags);
}

/* Set the flags, and publish the root. Its own flags may forbid that rename,
 * except in a conversion, which is exempt. The two phases have one step for
 * each inode that can need flags. */
static int finish(const struct plan *plan, const struct diff_inode *root)
{
    const struct diff_inode *last =
        plan->apply->config->makes_volume ? nullptr : root;
    struct op_queue queue = { .client = plan->apply->config->client,
                              .failed = apply_failed,
                              .context = plan->apply };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < plan->n_steps; i++) {
        const struct apply_step *step = &plan->steps[i];

        if (step->inode != last &&
            (step->phase == PHASE_DRAFTS || step->phase == PHASE_INODES)) {
            rc = apply_add_flags(plan->apply, &queue, step->inode);
        }
    }
    rc = op_queue_finish(&queue, rc);
    if (rc == 0 && plan->apply->has_temporary_root) {
        rc = apply_publish_root(plan->apply);
    }
    if (rc == 0 && last != nullptr) {
        rc = apply_add_flags(plan->apply, &queue, last);
    }
    return op_queue_finish(&queue, rc);
}

int apply_diff(const struct apply_config *config,
               struct apply_totals *ret_totals)
{
    int64_t now_ns = clock_real_ns();
    struct apply apply = { .config = config,
                           .series = trash_series_of(
                               now_ns, (uint32_t)mix64((uint64_t)now_ns)),
                           .goal = &config->diff->trees[DIFF_GOAL],
                           .turn = PTHREAD_MUTEX_INITIALIZER,
                           .lock = PTHREAD_MUTEX_INITIALIZER };
    struct diff_inode *root = diff_find(config->diff, apply.goal->root->ino);
    struct plan plan = { .apply = &apply };
    int rc = 0;

    if (root != nullptr) {
        root->copy = config->root;
        root->is_reused = root->is_new && config->root != 0;
        rc = config->root == 0 ? apply_create_root(&apply, root) : 0;
    }
    if (rc == 0 && config->rollback != nullptr) {
        rc = apply_reuse_places(&apply);
        rc = rc != 0 ? rc : apply_reuse_files(&apply);
    }
    if (rc == 0 && config->has_leftovers) {
        rc = apply_prepare_leftovers(&apply);
    }
    if (rc == 0) {
        rc = apply_find_replaced(&apply);
    }
    if (rc == 0) {
        rc = make_plan(&plan, config->diff);
    }
    if (rc == 0) {
        rc = run_plan(&plan);
    }
    if (rc == 0) {
        rc = finish(&plan, root);
    }
    free(plan.steps);
    *ret_totals = apply.totals;
    return rc;
}
