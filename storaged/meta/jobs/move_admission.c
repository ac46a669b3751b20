#include "storaged/meta/jobs/move_admission.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/map/pair.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/thread/lock_guard.h"

/* The headroom is a tenth, within these limits. */
constexpr uint64_t HEADROOM_MIN = UINT64_C(16) << 20;
constexpr uint64_t HEADROOM_MAX = UINT64_C(256) << 30;

/* The part of the default reserve that space_take() grants. */
constexpr unsigned RESERVE_DIVISOR = 400;
constexpr uint64_t RESERVE_MAX = UINT64_C(256) << 20;

/* The nodes of a list fill evenly, so few of its spares are queried. */
constexpr unsigned SAMPLE_MAX = 12;

/* How long a figure is used. A node that has not replied is left alone for a
 * multiple of the time that the query took. */
constexpr int FIGURE_MS = 100;
constexpr int SILENCE_FACTOR = 5;

constexpr int WARNING_MS = 600000;

/* Nodes of the copy's list that are not dead. */
struct sample {
    struct node_space nodes[PLACEMENT_WIDTH_MAX];
    uint32_t n;
    uint32_t n_known;
};

void move_figures_init(struct move_figures *figures)
{
    *figures = (struct move_figures){ 0 };
    (void)pthread_mutex_init(&figures->lock, nullptr);
}

void move_figures_close(struct move_figures *figures)
{
    (void)pthread_mutex_destroy(&figures->lock);
}

static const struct objio_policy *policy_of(
    const struct move_admission *admission)
{
    return &admission->set->ranges.policy;
}

/* --------------------------------------------------------------- the effect */

static double with_parity(uint64_t size, uint32_t k, uint32_t m)
{
    return (double)size * (k + m) / k;
}

/* Whether deleting the source would give its space to the class of the copy.
 * Other shards probably use a borrowed object, unless this one uses little of
 * it. Those that share a narrow object all leave it, but only later. The size
 * of compressed blocks is not known. */
static bool is_freeable(const struct move_admission *admission,
                        const struct move_source *source)
{
    const struct object_info *object = &source->object;
    const struct objio_policy *policy = policy_of(admission);

    return object_id_class(&object->id) == policy->disk_class &&
           (object_id_shard(&object->id) == object_id_shard(&admission->id) ||
            source->live * 2 < object->size) &&
           (!object_is_compressed(object) || policy->is_compressed) &&
           !source->is_held && (!source->is_shared || object->is_narrow);
}

/* Each live byte of a source keeps an equal share of its space. */
static void compute_effect(struct move_admission *admission)
{
    const struct move_set *set = admission->set;
    const struct objio_policy *policy = policy_of(admission);
    double cost = with_parity(set->ranges.bytes, policy->k, policy->m);
    double freed = 0;
    double freed_later = 0;
    bool is_kept = false;

    admission->left = set->ranges.bytes;
    if (set->n_sources == 0) {
        admission->recodes = true;
        freed_later = (double)set->ranges.bytes *
                      (double)admission->map->shards[0].n_replicas;
    }
    for (size_t i = 0; i < set->n_sources; i++) {
        const struct move_source *source = &set->sources[i];
        const struct object_info *object = &source->object;
        double part = source->is_shared
                          ? 1
                          : (double)source->moved /
                                (double)MAX(source->live, source->moved);

        assert(source->moved > 0 && source->copied > 0);
        admission->recodes |= move_set_recodes(set, object);
        admission->leaves_class |=
            object_id_class(&object->id) != policy->disk_class;
        is_kept |= source->is_held || source->is_shared;
        if (is_freeable(admission, source)) {
            double share =
                with_parity(object->size, object->k, object->m) * part;

            freed_later += share;
            freed += admission->empties || part >= 1 ? share : 0;
            admission->left +=
                admission->empties
                    ? (uint64_t)((double)source->copied * (1 / part - 1))
                    : 0;
        }
    }
    /* The factors keep rounding errors from deciding a tie. */
    admission->effect =
        (freed > cost * 1.0001 || admission->is_joint) && !is_kept ? MOVE_FREES
        : freed_later >= cost * 0.9999 && admission->recodes ? MOVE_IS_EVEN
                                                             : MOVE_COSTS;
    if (admission->effect != MOVE_FREES) {
        admission->left = set->ranges.bytes;
    }
}

/* ---------------------------------------------------------------- the nodes */

static const struct cluster_node *find_living(const struct cluster_map *map,
                                              uint32_t id)
{
    const struct cluster_node *node = cluster_map_node(map, id);

    return node != nullptr && !node->is_dead ? node : nullptr;
}

/* Replace `*node`, of which the id is set, by a recent figure if there is one.
 */
static bool recall(struct move_figures *figures, struct node_space *node)
{
    size_t index = node->node % MOVE_FIGURES;

    LOCK_GUARD(&figures->lock);
    if (figures->nodes[index].node != node->node ||
        clock_mono_ms() >= figures->until_ms[index]) {
        return false;
    }
    *node = figures->nodes[index];
    return true;
}

static void query(const struct move_admission *admission,
                  struct cluster_space *nodes)
{
    struct move_figures *figures = admission->figures;
    int64_t begin_ms = clock_mono_ms();
    int rc = cluster_space_refresh(admission->rpc, admission->map, nodes);
    int64_t now_ms = clock_mono_ms();

    (void)rc; /* the nodes stay unknown */
    LOCK_GUARD(&figures->lock);
    for (size_t i = 0; i < nodes->n; i++) {
        const struct node_space *node = &nodes->nodes[i];

        figures->nodes[node->node % MOVE_FIGURES] = *node;
        figures->until_ms[node->node % MOVE_FIGURES] =
            now_ms + FIGURE_MS +
            (node->is_known ? 0 : (now_ms - begin_ms) * SILENCE_FACTOR);
    }
}

/* The assigned nodes of the copy, and the first spares of its class. */
static struct sample take_sample(const struct move_admission *admission)
{
    const struct objio_policy *policy = policy_of(admission);
    const struct placement *placement = admission->map->placement;
    const uint32_t *list = placement_nodes(placement, &admission->id);
    struct node_space stale[PLACEMENT_WIDTH_MAX];
    struct cluster_space queried = { stale, 0 };
    struct sample sample = { .n = 0 };

    for (uint32_t i = 0; i < placement_n_listed(placement, &admission->id);
         i++) {
        const struct cluster_node *node = find_living(admission->map, list[i]);
        struct node_space figure = { .node = list[i] };

        if (node == nullptr || (i >= policy->k + policy->m &&
                                (sample.n + queried.n >= SAMPLE_MAX ||
                                 (policy->disk_class != DISK_CLASS_ANY &&
                                  policy->disk_class != node->disk_class)))) {
            continue;
        }
        if (recall(admission->figures, &figure)) {
            sample.nodes[sample.n++] = figure;
        } else {
            stale[queried.n++] = figure;
        }
    }
    if (queried.n > 0) {
        query(admission, &queried);
    }
    for (size_t i = 0; i < queried.n; i++) {
        sample.nodes[sample.n++] = stale[i];
    }
    for (uint32_t i = 0; i < sample.n; i++) {
        sample.n_known += sample.nodes[i].is_known;
    }
    return sample;
}

/* The nodes of the object's list that are not dead. Unless `sample` is NULL,
 * those that have not replied are left out too. */
static int count_nodes(const struct cluster_map *map,
                       const struct object_id *id,
                       const struct sample *sample)
{
    const uint32_t *list = placement_nodes(map->placement, id);
    int n = 0;

    for (uint32_t i = 0; i < placement_n_listed(map->placement, id); i++) {
        n += find_living(map, list[i]) != nullptr;
        for (uint32_t j = 0; sample != nullptr && j < sample->n; j++) {
            n -= sample->nodes[j].node == list[i] && !sample->nodes[j].is_known;
        }
    }
    return n;
}

/* --------------------------------------------------------------- redundancy */

/* The most blocks beyond k that a source has on the nodes of count_nodes(). */
static uint32_t find_margin(const struct move_admission *admission,
                            const struct sample *sample)
{
    int margin = 0;

    for (size_t i = 0; i < admission->set->n_sources; i++) {
        const struct object_info *object = &admission->set->sources[i].object;
        int n_blocks =
            (int)(object->k + object->m) - __builtin_popcount(object->missing);
        int n_nodes = count_nodes(admission->map, &object->id, sample);

        margin = MAX(margin, MIN(n_blocks, n_nodes) - (int)object->k);
    }
    return (uint32_t)margin;
}

/* The copy survives as many further failures as its sources, if its code can.
 * It gets fewer blocks than a write only if they have no more either, counting
 * those on nodes that may return. */
static uint32_t choose_min_write(const struct move_admission *admission,
                                 const struct sample *sample,
                                 uint32_t n_up)
{
    const struct objio_policy *policy = policy_of(admission);
    bool may_lower = n_up < policy->min_write;
    uint32_t n_least = policy->min_write;

    for (size_t i = 0; i < admission->set->n_sources; i++) {
        may_lower &= admission->set->sources[i].object.k >= policy->k;
    }
    if (may_lower && !admission->needs_all) {
        n_least = MIN(n_least, policy->k + find_margin(admission, nullptr));
    }
    return MAX(n_least,
               policy->k + MIN(policy->m, find_margin(admission, sample)));
}

/* -------------------------------------------------------------------- space */

uint64_t move_admission_headroom(const struct node_space *node)
{
    return MIN(MAX((node->available + node->stored) / 10, HEADROOM_MIN),
               HEADROOM_MAX);
}

bool move_admission_is_hot(const struct cluster_map *map, uint32_t disk_class)
{
    for (size_t i = 0; i < map->n_hot_tiers; i++) {
        if (policy_class(map->hot_tiers[i]) == disk_class) {
            return disk_class != DISK_CLASS_ANY;
        }
    }
    return false;
}

/* Whether the node can take `size` bytes of the move. */
static bool has_room(const struct move_admission *admission,
                     const struct node_space *node,
                     uint64_t size)
{
    const struct rewrite_plan *copy = &admission->set->ranges;
    uint64_t kept = move_admission_headroom(node);

    if (admission->effect == MOVE_FREES) {
        /* `available` omits the reserve and what is set aside, and an older
         * node reports nothing else. On a full node, a move that is complete in
         * itself finds out. */
        return size <= MAX(node->compaction_room,
                           node->available + MIN(node->total / RESERVE_DIVISOR,
                                                 RESERVE_MAX)) ||
               copy->policy.is_compressed ||
               (node->available < CLUSTER_SPACE_FULL_BYTES &&
                admission->left == copy->bytes);
    }
    if (move_admission_is_hot(admission->map, copy->policy.disk_class)) {
        kept *= admission->leaves_class ? 2 : 1;
    } else if (admission->effect == MOVE_IS_EVEN) {
        kept /= 4;
    }
    return node->available >= kept + size;
}

/* The nodes that lack room for the rest of the move. */
static uint32_t count_short(const struct move_admission *admission,
                            const struct sample *sample)
{
    const struct objio_policy *policy = policy_of(admission);
    uint32_t n_short = 0;

    for (uint32_t i = 0; i < sample->n; i++) {
        const struct node_space *node = &sample->nodes[i];
        uint32_t n_blocks = 0; /* of a stripe, on its filesystem */

        for (uint32_t j = 0; j < sample->n; j++) {
            n_blocks += sample->nodes[j].filesystem == node->filesystem &&
                        n_blocks < policy->k + policy->m;
        }
        n_short +=
            node->is_known &&
            !has_room(admission, node, admission->left * n_blocks / policy->k);
    }
    return n_short;
}

static int check_space(const struct move_admission *admission,
                       const struct sample *sample)
{
    static struct log_limit limit;
    const struct objio_policy *policy = policy_of(admission);
    uint32_t n_short = count_short(admission, sample);
    uint64_t n_dropped;

    if (n_short == 0 ||
        (admission->effect == MOVE_FREES
             ? count_nodes(admission->map, &admission->id, sample) >=
                   (int)(admission->min_write + n_short)
             : 3 * n_short < sample->n_known &&
                   sample->n_known - n_short >= policy->k + policy->m)) {
        return 0;
    }
    if (admission->recodes && log_limit_allow(&limit, WARNING_MS, &n_dropped)) {
        log_warn("too little space is free to move data, it stays as it is for "
                 "now class=%s",
                 policy->disk_class != DISK_CLASS_ANY
                     ? disk_class_name(policy->disk_class)
                     : "any");
    }
    return admission->empties && !admission->recodes ? -ENOSPC : -EAGAIN;
}

int move_admission_begin(struct move_admission *admission)
{
    const struct objio_policy *policy = policy_of(admission);
    const struct sample sample = take_sample(admission);
    uint32_t n_up;

    assert(admission->set->ranges.n > 0);
    compute_effect(admission);
    admission->needs_all &= !pair_is_detached(admission->map);
    admission->min_write = policy->min_write;
    if (sample.n_known == 0) {
        return 0; /* the puts decide */
    }
    n_up = (uint32_t)count_nodes(admission->map, &admission->id, &sample);
    admission->min_write = choose_min_write(admission, &sample, n_up);
    assert(admission->min_write >= policy->k &&
           admission->min_write <= policy->k + policy->m);
    if (n_up <
        (admission->needs_all ? policy->k + policy->m : admission->min_write)) {
        return -EAGAIN;
    }
    return admission->is_stored ? 0 : check_space(admission, &sample);
}

int move_admission_take(struct move_admission *admission, uint64_t size)
{
    struct move_figures *figures = admission->figures;
    const struct placement *placement = admission->map->placement;
    const struct objio_policy *policy = policy_of(admission);
    const uint32_t *list = placement_nodes(placement, &admission->id);
    uint32_t n = MIN(policy->k + policy->m,
                     placement_n_listed(placement, &admission->id));
    int rc = 0;

    assert(size <= admission->left);
    if (admission->effect != MOVE_FREES) {
        const struct sample sample = take_sample(admission);

        rc = check_space(admission, &sample);
    }
    admission->left -= size;
    LOCK_GUARD(&figures->lock);
    for (uint32_t i = 0; i < n && rc == 0; i++) {
        struct node_space *node = &figures->nodes[list[i] % MOVE_FIGURES];
        uint64_t taken = MIN(node->available, size / policy->k);

        if (node->node == list[i]) {
            node->available -= taken;
            node->stored += taken;
        }
    }
    return rc;
}
