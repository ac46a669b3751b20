#include "storaged/meta/jobs/tier_scan.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_classes.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/thread/backoff.h"
#include "storaged/meta/jobs/shared_move.h"

constexpr unsigned PORTION = 256; /* objects */
constexpr int64_t SECOND_NS = 1000000000;
constexpr int64_t FUTURE_NS = 60 * SECOND_NS;

/* The pause between passes: this time, plus this multiple of the time
 * that the pass has searched. It is shorter while a class spills, or narrow
 * data waits. */
constexpr int PAUSE_MS = 5000;
constexpr int PAUSE_FACTOR = 100;
constexpr int PAUSE_MS_PER_PIECE = 5;
constexpr int URGENCY_DIVISOR = 10;

constexpr int BACK_OFF_MS_MAX = 120000;
constexpr int WARNING_MS = 600000;

/* Even a full class keeps data that was used more recently. */
constexpr int64_t EVICTION_NS_MIN = 10 * SECOND_NS;

/* The time in which clients report the files in use after a class has filled.
 */
constexpr int REPORT_MS = 6000;

/* In the order of a pass. */
enum tier_kind {
    TIER_HOT,
    TIER_NARROW,
    TIER_SINGLE
};

/* The search for one plan. */
struct search {
    struct tier_scan *scan;        /* borrowed */
    struct rewrite_plan *plan;     /* borrowed */
    const struct cluster_map *map; /* borrowed */
    struct tier_scan_cost *cost;   /* borrowed: that of this kind */
    enum tier_kind kind;
    uint32_t tier; /* as for meta_read_of_tier() */
    int64_t now_ns;
    int64_t age_max_ns; /* of any hot data */
    uint32_t target;    /* the plan's policy */

    /* Of the current object. */
    size_t n_before; /* pieces of earlier objects in the plan */
    bool is_in_use;
    bool has_more; /* for another plan */
};

int64_t tier_scan_age_ns(int64_t time_ns, int64_t now_ns)
{
    return time_ns < 0 || time_ns > now_ns + FUTURE_NS ? INT64_MAX
                                                       : now_ns - time_ns;
}

static bool is_due(struct search *search, const struct meta_use *use)
{
    int64_t *longest_ns = &search->scan->longest_ns[policy_class(search->tier)];
    int64_t period_ns = policy_cold_after_s(use->policy) * SECOND_NS;
    int64_t age_ns = MIN(tier_scan_age_ns(use->atime_ns, search->now_ns),
                         tier_scan_age_ns(use->ctime_ns, search->now_ns));

    if (use->is_deleted || age_ns > search->age_max_ns ||
        (period_ns != 0 && age_ns >= period_ns)) {
        return true;
    }
    *longest_ns = MAX(*longest_ns, age_ns);
    return false;
}

/* Old extents get objects of their own, so deleting their snapshots leaves no
 * dead bytes among live ones. */
static bool fits(const struct search *search,
                 const struct meta_piece *piece,
                 uint32_t target)
{
    const struct rewrite_plan *plan = search->plan;

    if (target != search->target || plan->n == REWRITE_PIECES_MAX ||
        ino_realm(piece->ino) != ino_realm(plan->pieces[0].ino)) {
        return false;
    }
    return (piece->died != 0) == (plan->pieces[0].died != 0) &&
           piece->length <= OBJECT_SIZE_MAX - plan->bytes;
}

/* The policy that narrow data would be written with now, unless it is cold. */
static uint32_t choose_wide(struct search *search, const struct meta_use *use)
{
    const struct cluster_map *map = search->map;

    if (use->policy == 0) {
        return policy_pack(map->policy.k, map->policy.m);
    }
    return is_due(search, use)
               ? policy_cold(use->policy)
               : policy_for_writes(use->policy, cluster_classes_spilling(map));
}

/* The policy with redundancy that a single copy gets, or 0 if it stays.
 *
 * On one disk, `default,zstd` and `default,encrypted` stand for single copies.
 * Adding a mirror replaces those policies, but cannot reach deleted files. */
static uint32_t choose_redundant(struct search *search,
                                 const struct meta_use *use)
{
    const struct cluster_map *map = search->map;
    uint32_t suffixes = use->policy & (POLICY_COMPRESSED | POLICY_ENCRYPTED);
    uint32_t target;

    if (use->piece.died == 0) {
        return 0;
    }
    if (map->shards[0].n_replicas == 2 && suffixes != 0 &&
        use->policy == (search->tier | suffixes)) {
        return policy_pack(map->policy.k, map->policy.m) | suffixes;
    }
    target = choose_wide(search, use);
    return policy_m(target) > 0 ? target : 0;
}

static bool has_cold_tier(const struct search *search,
                          const struct meta_use *use)
{
    return policy_has_tiers(use->policy) &&
           policy_shape(policy_cold(use->policy)) != search->tier;
}

/* The policy to which the piece moves once it is due, or 0 if it stays. */
static uint32_t choose_target(struct search *search, const struct meta_use *use)
{
    switch (search->kind) {
    case TIER_HOT:
        return has_cold_tier(search, use) ? policy_cold(use->policy) : 0;
    case TIER_NARROW:
        return choose_wide(search, use);
    default:
        assert(search->kind == TIER_SINGLE && search->map->policy.m > 0);
        return choose_redundant(search, use);
    }
}

static void visit(void *context, const struct meta_use *use)
{
    struct search *search = context;
    struct rewrite_plan *plan = search->plan;
    const struct meta_piece *piece = &use->piece;
    uint32_t target = choose_target(search, use);

    search->cost->n_pieces++;
    if (target == 0) {
        return;
    }
    /* A snapshot stays encrypted if its file no longer is. */
    target |= object_id_key(&piece->object.id) != 0 ? POLICY_ENCRYPTED : 0;
    if (search->kind == TIER_HOT && !is_due(search, use)) {
        search->is_in_use = true;
    } else if (plan->n > 0 && !fits(search, piece, target)) {
        search->has_more = true;
    } else {
        assert(plan->n < REWRITE_PIECES_MAX);
        assert(plan->n > 0 || plan->bytes == 0);
        search->target = target;
        plan->pieces[plan->n++] = *piece;
        plan->bytes += piece->length;
    }
}

/* Take the current object's pieces out of the plan that share bytes with `use`,
 * if that is in use. */
static void keep_shared(void *context, const struct meta_use *use)
{
    struct search *search = context;
    struct rewrite_plan *plan = search->plan;
    uint64_t start = use->piece.object_offset;
    size_t n = search->n_before;

    if (!has_cold_tier(search, use) || is_due(search, use)) {
        return;
    }
    for (size_t i = n; i < plan->n; i++) {
        const struct meta_piece *piece = &plan->pieces[i];

        if (piece->object_offset < start + use->piece.length &&
            start < piece->object_offset + piece->length) {
            plan->bytes -= piece->length;
        } else {
            plan->pieces[n++] = *piece;
        }
    }
    plan->n = n;
}

/* Whether the last plan has left its first piece where it was, as it does while
 * a transaction locks the file. The next pass tries again. */
static bool is_repeated(const struct search *search)
{
    const struct meta_piece *now = &search->plan->pieces[0];
    const struct meta_piece *last = &search->scan->first;

    return search->plan->n > 0 && now->ino == last->ino &&
           now->offset == last->offset && now->died == last->died &&
           object_id_compare(&now->object.id, &last->object.id) == 0;
}

/* Add the due pieces of an object. Clones stay together, and thus hot while one
 * of them is in use. */
static int add_object(struct meta_reader *reader,
                      struct search *search,
                      const struct object_id *id)
{
    int rc;

    assert(!search->has_more);
    search->n_before = search->plan->n;
    search->is_in_use = false;
    rc = meta_read_uses(reader, id, visit, search);
    if (rc == 0 && search->is_in_use && search->plan->n > search->n_before) {
        rc = meta_read_uses(reader, id, keep_shared, search);
    }
    if (search->plan->n == 0 || is_repeated(search)) {
        search->plan->n = 0;
        search->plan->bytes = 0;
        search->has_more = false;
    }
    if (rc == 0 && !search->has_more) {
        search->scan->after = *id;
    }
    return rc;
}

/* Errors: -ENOENT the tier has no more objects */
static int fill_plan(struct meta_reader *reader, struct search *search)
{
    const struct tier_scan *scan = search->scan;
    bool is_single = object_id_compare(&scan->after, &scan->singly_until) < 0;
    struct object_id ids[PORTION];
    size_t n = 0;
    int rc = meta_read_of_tier(reader, search->tier, &scan->after,
                               is_single ? 1 : PORTION, ids, &n);

    search->plan->n = 0;
    search->plan->bytes = 0;
    for (size_t i = 0; i < n && rc == 0 && !search->has_more; i++) {
        rc = add_object(reader, search, &ids[i]);
    }
    return rc == 0 && n == 0 ? -ENOENT : rc;
}

DEFINE_ORDER(by_position, struct meta_piece, p, p->died, p->ino, p->offset);

/* Status already shows the narrow data and the single copies that wait. */
static void note_refusal(const struct search *search, struct shard *shard)
{
    static struct log_limit limit;
    uint64_t n_dropped;

    if (search->kind == TIER_NARROW) {
        search->scan->has_left_narrow = true;
    } else if (search->kind == TIER_HOT &&
               log_limit_allow(&limit, WARNING_MS, &n_dropped)) {
        log_warn(
            "cannot move data to its cold tier, which lacks nodes or space "
            "shard=%" PRIu32,
            shard_number(shard));
    }
}

/* An object that is unreadable or not admitted must not hold up the others of
 * its plan. `from` is where the search for the plan began. */
static int carry_out(const struct search *search,
                     const struct extent_mover *mover,
                     struct object_id from)
{
    struct tier_scan *scan = search->scan;
    struct rewrite_plan *plan = search->plan;
    const struct object_id last = plan->pieces[plan->n - 1].object.id;
    int rc;

    scan->first = plan->pieces[0];
    SORT(plan->pieces, plan->n, by_position);
    rc = shared_move_run(mover, plan, search->kind == TIER_NARROW);
    if ((rc == -EIO || rc == -EAGAIN || rc == -ENOSPC) &&
        object_id_compare(&scan->first.object.id, &last) != 0) {
        scan->after = from;
        scan->singly_until = last;
        scan->first.ino = 0;
        return 0;
    }
    if (rc == -EAGAIN) {
        note_refusal(search, mover->shard);
    }
    scan->refused_ms = rc == 0 ? 0 : scan->refused_ms;
    return rc == -EIO || rc == -EAGAIN ? 0 : rc;
}

/* A copy with missing blocks could be less safe than narrow data, and no safer
 * than a single copy. It therefore needs all nodes. */
static int move_plan(const struct search *search,
                     const struct extent_mover *mover,
                     struct object_id from)
{
    struct objio_policy *policy = &search->plan->policy;
    struct extent_mover paced = *mover;

    assert(search->plan->n > 0);
    *policy = policy_to_objio(search->target, &search->map->policy);
    paced.can_wait = cluster_classes_spilling(search->map) == 0;
    if (search->kind != TIER_HOT) {
        policy->min_write = policy->k + policy->m;
    }
    return carry_out(search, &paced, from);
}

/* A disk that has stalled once must not postpone a small pass for long. */
static int64_t earned_pause_ms(const struct tier_scan_cost *cost)
{
    return MIN(cost->queries_ns / 1000000 * PAUSE_FACTOR,
               cost->n_pieces * PAUSE_MS_PER_PIECE);
}

static void end_pass(struct tier_scan *scan, const struct cluster_map *map)
{
    int64_t pause_ms =
        PAUSE_MS + earned_pause_ms(&scan->cost) /
                       (scan->has_left_narrow ? URGENCY_DIVISOR : 1);
    struct tier_scan next = { .refused_ms = scan->refused_ms };

    next.singles_due_ms =
        MAX(scan->singles_due_ms,
            clock_mono_ms() + earned_pause_ms(&scan->singles_cost));
    next.due_ms =
        clock_mono_ms() +
        pause_ms / (cluster_classes_spilling(map) != 0 ? URGENCY_DIVISOR : 1);
    for (uint32_t i = 0; i < DISK_CLASSES; i++) {
        if (map->classes[i].spill == GABION__SPILL__SPILL_FULL) {
            next.evicts_ms[i] = scan->evicts_ms[i] != 0
                                    ? scan->evicts_ms[i]
                                    : clock_mono_ms() + REPORT_MS;
        }
    }
    memcpy(next.longest_before_ns, scan->longest_ns, sizeof scan->longest_ns);
    *scan = next;
}

/* While a class is full, each pass evicts the oldest quarter of the ages. */
static int64_t find_age_max(const struct tier_scan *scan,
                            const struct cluster_map *map,
                            uint32_t disk_class)
{
    int64_t longest_ns = scan->longest_before_ns[disk_class];

    return map->classes[disk_class].spill == GABION__SPILL__SPILL_FULL &&
                   longest_ns > 0 && scan->evicts_ms[disk_class] != 0 &&
                   clock_mono_ms() >= scan->evicts_ms[disk_class]
               ? MAX(longest_ns / 4 * 3, EVICTION_NS_MIN)
               : INT64_MAX;
}

/* Policies with different cold tiers can have the same hot one. */
static bool is_listed_earlier(const struct cluster_map *map, size_t index)
{
    for (size_t i = 0; i < index; i++) {
        if (policy_shape(map->hot_tiers[i]) ==
            policy_shape(map->hot_tiers[index])) {
            return true;
        }
    }
    return false;
}

/* Set the kind, tier and cost of the search. Returns false if this pass leaves
 * that tier out. */
static bool choose_tier(struct search *search)
{
    const struct cluster_map *map = search->map;
    struct tier_scan *scan = search->scan;

    search->cost = &scan->cost;
    if (scan->tier_index < map->n_hot_tiers) {
        search->kind = TIER_HOT;
        search->tier = policy_shape(map->hot_tiers[scan->tier_index]);
        return !is_listed_earlier(map, scan->tier_index);
    }
    if (scan->tier_index == map->n_hot_tiers) {
        search->kind = TIER_NARROW;
        search->tier = META_TIER_NARROW;
        return true;
    }
    search->kind = TIER_SINGLE;
    search->tier = policy_pack(1, 0);
    search->cost = &scan->singles_cost;
    return map->policy.m > 0 && clock_mono_ms() >= scan->singles_due_ms;
}

int tier_scan_step(struct tier_scan *scan,
                   const struct cluster_map *map,
                   const struct extent_mover *mover,
                   struct rewrite_plan *plan,
                   int64_t now_ns)
{
    struct search search = {
        .scan = scan, .plan = plan, .map = map, .now_ns = now_ns
    };
    const struct object_id from = scan->after;
    int64_t begin_ns = clock_mono_ns();
    bool is_searched;
    int rc;

    if (clock_mono_ms() < scan->due_ms) {
        return -EALREADY;
    }
    if (scan->tier_index > map->n_hot_tiers + 1) {
        end_pass(scan, map);
        return -EALREADY;
    }
    is_searched = choose_tier(&search);
    search.age_max_ns = find_age_max(scan, map, policy_class(search.tier));
    rc = is_searched ? SHARD_QUERY(mover->shard, fill_plan, &search) : -ENOENT;
    search.cost->queries_ns += clock_mono_ns() - begin_ns;
    if (rc == -ENOENT) {
        scan->tier_index++;
        scan->after = scan->singly_until = (struct object_id){ 0 };
        return 0;
    }
    if (rc == 0 && plan->n > 0) {
        rc = move_plan(&search, mover, from);
    }
    if (rc != 0) {
        scan->refused_ms =
            backoff_next(scan->refused_ms, PAUSE_MS, BACK_OFF_MS_MAX);
        scan->due_ms = clock_mono_ms() + scan->refused_ms;
    }
    return rc;
}
