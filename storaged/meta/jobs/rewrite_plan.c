#include "storaged/meta/jobs/rewrite_plan.h"

#include <errno.h>

#include "cluster/meta/ino.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "storaged/meta/db/meta_extent.h"
#include "storaged/meta/jobs/tier_scan.h"

/* Pieces of a file that are read at a time. */
constexpr unsigned PORTION = 128;

constexpr int REWRITE_TIERS = META_REWRITE_HOT | META_REWRITE_COLD;

/* The mean length below which a sweep merges fragments. A write adds two, so a
 * sweep copies at most twice this much for each. */
constexpr unsigned SWEEP_MEAN_MAX = 64u << 10;

/* ------------------------------------------------------------------ objects */

static bool is_encrypted(const struct object_info *object)
{
    return object_id_key(&object->id) != 0;
}

/* Whether the objects have the same code. */
static bool has_code(const struct object_info *object,
                     const struct objio_policy *policy)
{
    return object_id_class(&object->id) == policy->disk_class &&
           object->k == policy->k && object->m == policy->m &&
           object->is_narrow == policy->is_narrow &&
           (object->unit & ~OBJECT_KEY_BITS) ==
               objio_policy_object_unit(policy) &&
           is_encrypted(object) == policy->is_encrypted;
}

/* The policy of a copy of the object. */
static struct objio_policy policy_of(const struct object_info *object,
                                     const struct objio_policy *policy)
{
    uint32_t n = object->k + object->m;
    bool has_coding = object->k == policy->k && object->m == policy->m;

    return (struct objio_policy){
        .k = object->k,
        .m = object->m,
        .unit = object_unit(object),
        .min_write = has_coding      ? policy->min_write
                     : object->k < n ? object->k + 1
                                     : n,
        .is_encrypted = is_encrypted(object),
        .is_compressed = object_is_compressed(object),
        .disk_class = (uint8_t)object_id_class(&object->id),
        .is_narrow = object->is_narrow,
    };
}

static uint32_t realm_of(const struct meta_piece *piece)
{
    return ino_realm(piece->ino);
}

/* Take in the `n` pieces behind the plan's end, which are of one object. False:
 * they are for another plan. */
static bool add_object(struct rewrite_plan *plan,
                       size_t n,
                       const struct objio_policy *policy)
{
    const struct meta_piece *first = &plan->pieces[plan->n];
    uint64_t bytes = 0;

    for (size_t i = 0; i < n; i++) {
        bytes += first[i].length;
    }
    if (plan->n == 0) {
        plan->policy = policy_of(&first->object, policy);
    } else if (realm_of(first) != realm_of(&plan->pieces[0]) ||
               !has_code(&first->object, &plan->policy) ||
               bytes > OBJECT_SIZE_MAX - plan->bytes ||
               plan->n + n == REWRITE_PIECES_MAX) {
        return false; /* with so many pieces there may be more */
    }
    plan->n += n;
    plan->bytes += bytes;
    return true;
}

DEFINE_ORDER(by_position, struct meta_piece, p, p->died, p->ino, p->offset);

int rewrite_plan_objects(struct meta_reader *reader,
                         const struct objio_policy *policy,
                         const struct object_id *ids,
                         size_t n,
                         struct rewrite_plan *ret_plan,
                         size_t *ret_n)
{
    struct rewrite_plan *plan = ret_plan;
    bool is_full = false;
    int rc = 0;

    plan->n = 0;
    plan->bytes = 0;
    *ret_n = 0;
    while (*ret_n < n && rc == 0 && !is_full) {
        size_t n_pieces;

        rc = meta_read_on_object(reader, &ids[*ret_n],
                                 REWRITE_PIECES_MAX - plan->n,
                                 &plan->pieces[plan->n], &n_pieces);
        if (rc == 0 && n_pieces > 0) {
            is_full = !add_object(plan, n_pieces, policy);
        }
        *ret_n += !is_full;
        is_full = is_full || plan->n == REWRITE_PIECES_MAX;
    }
    SORT(plan->pieces, plan->n, by_position);
    return rc;
}

/* -------------------------------------------------------------------- files */

/* Pieces at the end of the plan that only holes or inline data separate. */
struct run {
    size_t begin;      /* in the plan */
    size_t n_ranges;   /* ranges of objects that a reader has to fetch */
    uint64_t bytes;    /* in the pieces */
    bool is_needed;    /* however short it is */
    uint64_t mean_max; /* bytes per range from which merging does not pay */
};

static bool is_worthwhile(const struct run *run)
{
    return run->is_needed || (run->n_ranges >= REWRITE_FRAGMENTS_MIN &&
                              run->bytes / run->n_ranges < run->mean_max);
}

/* Drop the run unless it is worthwhile, and begin a new one. */
static void end_run(struct rewrite_plan *plan, struct run *run)
{
    if (!is_worthwhile(run)) {
        plan->n = run->begin;
        plan->bytes -= run->bytes;
    }
    *run = (struct run){ .begin = plan->n, .mean_max = run->mean_max };
}

bool rewrite_plan_is_unused(const struct meta_rewrite_item *note,
                            int64_t now_ns)
{
    int64_t period_ns = (int64_t)policy_cold_after_s(note->policy) * 1000000000;

    return period_ns > 0 &&
           tier_scan_age_ns(note->used_ns, now_ns) >= period_ns;
}

/* Either tier suits a file, unless its note names one. */
static bool is_in_a_tier(const struct meta_rewrite_item *note,
                         const struct object_info *object)
{
    uint32_t stored =
        policy_of_object(&object->id, object->k, object->m, object->unit);

    return (note->why & REWRITE_TIERS) == 0 &&
           (stored == policy_hot(note->policy) ||
            stored == policy_cold(note->policy));
}

static bool has_other_code(const struct meta_rewrite_item *note,
                           const struct objio_policy *policy,
                           const struct meta_piece *piece)
{
    return (note->why & META_REWRITE_CODING) != 0 &&
           !is_in_a_tier(note, &piece->object) &&
           (piece->object.k != policy->k || piece->object.m != policy->m ||
            object_id_class(&piece->object.id) != policy->disk_class ||
            is_encrypted(&piece->object) != policy->is_encrypted ||
            object_is_compressed(&piece->object) != policy->is_compressed);
}

/* An object with more live bytes than it has is shared by clones: copying would
 * cost space. So may a borrowed one be, unless it is about to be emptied. */
static bool is_fragment(const struct meta_piece *piece)
{
    return piece->length < META_FRAGMENT_MAX &&
           piece->live <= piece->object.size / (piece->is_borrowed ? 2 : 1);
}

static bool has_room(const struct rewrite_plan *plan,
                     const struct meta_piece *piece)
{
    return plan->n < REWRITE_PIECES_MAX &&
           piece->length <= OBJECT_SIZE_MAX - plan->bytes;
}

/* Whether the piece is stored right after the run's last one, so that a reader
 * fetches both at once even if a hole separates them in the file. */
static bool continues(const struct rewrite_plan *plan,
                      const struct run *run,
                      const struct meta_piece *piece)
{
    const struct meta_piece *last;

    if (plan->n == run->begin) {
        return false;
    }
    last = &plan->pieces[plan->n - 1];
    return object_id_compare(&last->object.id, &piece->object.id) == 0 &&
           last->object_offset + last->length == piece->object_offset;
}

/* Look at the next piece of the file. False: the plan is full without it. */
static bool add_piece(struct rewrite_plan *plan,
                      struct run *run,
                      const struct meta_rewrite_item *note,
                      const struct meta_piece *piece)
{
    bool is_needed = has_other_code(note, &plan->policy, piece);

    if (piece->object.id.session == 0) {
        return true; /* inline data stays in the shard */
    }
    if (!is_needed && !is_fragment(piece)) {
        end_run(plan, run);
        return true;
    }
    if (!has_room(plan, piece)) {
        end_run(plan, run);
    }
    if (!has_room(plan, piece)) {
        return false;
    }
    run->n_ranges += continues(plan, run, piece) ? 0 : 1;
    run->bytes += piece->length;
    run->is_needed = run->is_needed || is_needed;
    plan->pieces[plan->n++] = *piece;
    plan->bytes += piece->length;
    return true;
}

int rewrite_plan_file(struct meta_reader *reader,
                      const struct objio_policy *policy,
                      const struct meta_rewrite_item *note,
                      uint64_t *offset,
                      struct rewrite_plan *ret_plan)
{
    struct meta_piece pieces[PORTION];
    struct run run = { .mean_max = (note->why & META_REWRITE_SWEEP) != 0
                                       ? SWEEP_MEAN_MAX
                                       : META_FRAGMENT_MAX };
    bool is_full = false;
    size_t n = PORTION;
    int rc = 0;

    ret_plan->policy = *policy;
    ret_plan->n = 0;
    ret_plan->bytes = 0;
    while (rc == 0 && n == PORTION && !is_full) {
        uint64_t before = *offset;

        rc = meta_read_skip_unnoted(reader, note, offset);
        if (*offset != before) {
            end_run(ret_plan, &run);
        }
        if (rc == 0) {
            rc = meta_read_pieces(reader, note->ino, *offset, PORTION, pieces,
                                  &n);
        }
        for (size_t i = 0; i < n && rc == 0 && !is_full; i++) {
            is_full = !add_piece(ret_plan, &run, note, &pieces[i]);
            *offset = pieces[i].offset + (is_full ? 0 : pieces[i].length);
        }
    }
    end_run(ret_plan, &run);
    return rc == -ENOENT ? 0 : rc;
}

/* -------------------------------------------------------------- small files */

bool rewrite_plan_is_small(const struct meta_rewrite_item *note)
{
    return (note->why & META_REWRITE_CODING) != 0 &&
           note->size <= META_INLINE_MAX;
}

/* Add those of the file's first pieces that are in objects of another code. */
static int add_small_file(struct meta_reader *reader,
                          const struct meta_rewrite_item *note,
                          struct rewrite_plan *plan)
{
    struct meta_piece pieces[PORTION];
    size_t n = 0;
    int rc = meta_read_pieces(reader, note->ino, 0, PORTION, pieces, &n);

    for (size_t i = 0; i < n && rc == 0; i++) {
        if (pieces[i].object.id.session != 0 && has_room(plan, &pieces[i]) &&
            has_other_code(note, &plan->policy, &pieces[i])) {
            plan->pieces[plan->n++] = pieces[i];
            plan->bytes += pieces[i].length;
        }
    }
    return rc;
}

int rewrite_plan_small_files(struct meta_reader *reader,
                             const struct objio_policy *policy,
                             const struct meta_rewrite_item *note,
                             int64_t now_ns,
                             struct rewrite_plan *ret_plan,
                             uint64_t *ret_last)
{
    bool is_unused = rewrite_plan_is_unused(note, now_ns);
    struct meta_rewrite_item next = *note;
    int rc = 0;

    ret_plan->policy = *policy;
    ret_plan->n = 0;
    ret_plan->bytes = 0;
    for (unsigned i = 0; i < REWRITE_PIECES_MAX && rc == 0; i++) {
        if (rewrite_plan_is_small(&next) && next.size > 0 &&
            rewrite_plan_is_unused(&next, now_ns) == is_unused) {
            if (next.policy != note->policy ||
                ((next.why ^ note->why) & REWRITE_TIERS) != 0 ||
                ino_realm(next.ino) != ino_realm(note->ino)) {
                break;
            }
            rc = add_small_file(reader, &next, ret_plan);
        }
        *ret_last = next.ino;
        if (rc == 0) {
            rc = meta_read_rewrite_item(reader, next.ino, &next);
        }
    }
    return rc == -ENOENT ? 0 : rc;
}
