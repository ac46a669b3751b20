/* Faults of disks. Stored data is destroyed whenever the audit finds that the
 * other disks have just enough to rebuild it. */
#include <inttypes.h>
#include <stdlib.h>

#include "tests/sim/cluster/admin/faults.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/audit.h"
#include "tests/sim/cluster/disk/disk.h"

constexpr int LOSS_EVENTS = EVENT_DAMAGE | EVENT_NODE_POWER;

/* Writes may lack a node for this long, until the administrator adds one. */
constexpr int64_t SHORTAGE_NS = 15 * SECOND;

static struct disk *pick_disk(const struct sim_node *node, struct rng *rng)
{
    return rng_one_in(rng, 2) && node->ssd != nullptr ? node->ssd : node->disk;
}

static const char *path_of(const struct sim_node *node, const struct disk *disk)
{
    return disk == node->disk ? node->data : node->metadata;
}

/* ---------------------------------------------------------- passing faults */

static bool impair(enum disk_fault fault,
                   const char *state,
                   unsigned kinds,
                   struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);
    struct disk *disk = pick_disk(node, rng);

    if (!permit_node(node, kinds)) {
        return false;
    }
    if (fault_catch(node->process, rng)) {
        process_resume(node->process);
    }
    trace(TRACE_STEPS, "fault: %s is %s", path_of(node, disk), state);
    disk_begin_fault(disk, fault, rng);
    fault_last_on(kinds, node, rng);
    trace(TRACE_STEPS, "fault ends: %s is %s", path_of(node, disk), state);
    disk_end_fault(disk, fault);
    return true;
}

static bool fill(struct rng *rng)
{
    return impair(DISK_FULL, "full", EVENT_DISK_FULL, rng);
}

static bool slow_down(struct rng *rng)
{
    return impair(DISK_SLOW, "slow", EVENT_DISK_SLOW, rng);
}

static bool hang(struct rng *rng)
{
    return impair(DISK_HUNG, "hung", EVENT_DISK_SLOW, rng);
}

static bool fail_writes(struct rng *rng)
{
    return impair(DISK_FLAKY, "flaky", EVENT_DISK_FAILING | EVENT_NODE_POWER,
                  rng);
}

static bool fail_all(struct rng *rng)
{
    return impair(DISK_DEAD, "dead", EVENT_DISK_FAILING | EVENT_NODE_POWER,
                  rng);
}

/* A starting node decides which of its files are damaged or lost. */
static bool fail_during_start(struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);
    struct disk *disk = pick_disk(node, rng);
    struct process *process;
    struct event *event;

    if (!service_is_up(node) || !permit_node(node, EVENT_DISK_FAILING)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: node %u is killed", node->id);
    process_kill(node->process);
    action_sleep(50 * MICROSECOND);
    process = node->process;
    if (fault_catch(process, rng)) {
        process_resume(process);
    }
    trace(TRACE_STEPS, "fault: %s is dead for a moment", path_of(node, disk));
    event = event_begin_on(EVENT_DISK_FAILING | EVENT_NODE_POWER, node);
    disk_begin_fault(disk, DISK_DEAD, rng);
    action_sleep(rng_scale(rng, 10 * MICROSECOND, 50 * MILLISECOND));
    disk_end_fault(disk, DISK_DEAD);
    event_end(event);
    return true;
}

/* All disks are left with about the same space. */
static bool fill_cluster(struct rng *rng)
{
    const struct rng shared = { rng_next(rng) };
    unsigned n_nodes = sim_cluster.n_nodes;
    struct disk *disks[NODES_MAX];
    struct event *event;

    if (run_is_tolerant()) {
        return false;
    }
    event = event_begin(EVENT_DISK_FULL, nullptr);
    trace(TRACE_STEPS, "fault: all nodes are full");
    for (unsigned i = 0; i < n_nodes; i++) {
        struct rng same = shared;

        disks[i] = pick_disk(&sim_cluster.nodes[i], &same);
        disk_begin_fault(disks[i], DISK_FULL, &same);
    }
    action_sleep(rng_scale(rng, SECOND, 20 * SECOND));
    trace(TRACE_STEPS, "fault ends: all nodes are full");
    for (unsigned i = 0; i < n_nodes; i++) {
        disk_end_fault(disks[i], DISK_FULL);
    }
    event_end(event);
    return true;
}

static bool drop_cache(struct rng *rng)
{
    disk_drop_cache(pick_disk(cluster_pick(rng), rng));
    return true;
}

/* ------------------------------------------------------------------- damage */

static void note_file(void *context, const struct file_info *)
{
    *(bool *)context = true;
}

static bool has_file(const struct sim_node *node, const char *name)
{
    char *path = sim_format("%s/%s", node->data, name);
    bool has = false;

    files_list(node->machine, path, note_file, &has);
    free(path);
    return has;
}

/* failures.md, "Damaged metadata": a node needs one of the files that identify
 * its cluster. */
static unsigned spare_identity(const struct sim_node *node, unsigned kinds)
{
    if (!has_file(node, "formation") && !has_file(node, "map") &&
        (has_file(node, "founded") || has_file(node, "meta/raft.db"))) {
        return kinds & ~(unsigned)FILE_IDENTITY;
    }
    for (const struct damage *old = disk_damages(node->disk); old != nullptr;
         old = old->next) {
        if (old->kind == FILE_IDENTITY && old->gone_ns == NEVER) {
            return kinds & ~(unsigned)FILE_IDENTITY;
        }
    }
    return kinds;
}

static bool destroy(enum damage_type type, unsigned kinds, struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);
    struct disk *disk =
        kinds == FILE_SEGMENT ? node->disk : pick_disk(node, rng);
    bool is_survived = permit_node(node, EVENT_DAMAGE) &&
                       (kinds == FILE_SEGMENT ? audit_permits_block_loss(node)
                                              : audit_permits_loss(node));
    const struct damage *damage =
        is_survived ? disk_damage(disk, type, spare_identity(node, kinds), rng)
                    : nullptr;
    struct event *event;

    if (damage == nullptr) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s in %s at %" PRIu64,
          type == DAMAGE_ROT ? "flipped bit" : "bad sector", damage->path,
          damage->offset);
    event = event_begin_on(EVENT_DAMAGE, node);
    while (damage->gone_ns == NEVER && actions_left_ns() > 0) {
        action_sleep(SECOND);
    }
    event_end(event);
    return true;
}

static bool rot_block(struct rng *rng)
{
    return destroy(DAMAGE_ROT, FILE_SEGMENT, rng);
}

static bool break_block(struct rng *rng)
{
    return destroy(DAMAGE_SECTOR, FILE_SEGMENT, rng);
}

static bool rot_metadata(struct rng *rng)
{
    return destroy(DAMAGE_ROT, FILE_ANY & ~FILE_SEGMENT, rng);
}

static bool break_metadata(struct rng *rng)
{
    return destroy(DAMAGE_SECTOR, FILE_ANY & ~FILE_SEGMENT, rng);
}

/* ------------------------------------------------------------- whole disks */

static bool replace(struct rng *rng)
{
    const struct sim_node *node = fault_pick_node(rng);
    struct disk *disk = pick_disk(node, rng);

    if (node->process == nullptr || !permit_node(node, LOSS_EVENTS) ||
        !audit_permits_loss(node)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: %s is replaced", path_of(node, disk));
    service_hold(node);
    process_kill(node->process);
    disk_replace(disk);
    fault_last_on(LOSS_EVENTS, node, rng);
    service_release(node);
    return true;
}

static bool lose_node(struct rng *rng)
{
    struct sim_node *node = fault_pick_node(rng);
    struct event *event;

    if (!service_is_up(node) || cluster_size() < sim_cluster.n_nodes ||
        (!run_is_tolerant() && cluster_size() <= sim_cluster.n_needed &&
         actions_left_ns() > SHORTAGE_NS) ||
        !permit_node(node, LOSS_EVENTS) || !audit_permits_loss(node)) {
        return false;
    }
    trace(TRACE_STEPS, "fault: node %u is lost", node->id);
    node->is_lost = true;
    process_kill(node->process);
    cluster_wipe(node);
    event_end(event_begin_on(LOSS_EVENTS, node));
    event = event_begin_on(EVENT_NODE_DOWN, node);
    fault_await_last_end();
    event_end(event);
    return true;
}

const struct action disk_faults[] = {
    { "fault.disk_full", 35, 40, fill },
    { "fault.cluster_full", 20, 3, fill_cluster },
    { "fault.disk_slow", 65, 100, slow_down },
    { "fault.disk_hung", 65, 70, hang },
    { "fault.disk_flaky", 30, 10, fail_writes },
    { "fault.disk_dead", 30, 10, fail_all },
    { "fault.disk_dead_at_start", 25, 15, fail_during_start },
    { "fault.block_rot", 50, 30, rot_block },
    { "fault.block_sector", 50, 30, break_block },
    { "fault.metadata_rot", 30, 8, rot_metadata },
    { "fault.metadata_sector", 30, 8, break_metadata },
    { "fault.disk_replace", 35, 5, replace },
    { "fault.node_loss", 20, 4, lose_node },
    { "admin.drop_node_caches", 50, 20, drop_cache },
    { 0 },
};
