/* The metadata shards, the blocks, and the keys that files need. */
#include <inttypes.h>

#include "cluster/conditions/finders.h"
#include "cluster/health/disk_status.h"
#include "cluster/health/key_status.h"
#include "cluster/health/node_set.h"
#include "cluster/health/repair_status.h"
#include "cluster/map/cluster_slots.h"
#include "common/object/policy.h"
#include "common/text/size_text.h"

/* Replicas that are missing although their node is up. */
static void check_replicas(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    const struct replica_status *first = nullptr;
    size_t n = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        for (size_t j = 0; j < status->shards[i].n_replicas; j++) {
            const struct replica_status *replica =
                &status->shards[i].replicas[j];

            if (!replica->up && status_node(status, replica->node)->up) {
                first = first != nullptr ? first : replica;
                n++;
            }
        }
    }
    if (first != nullptr) {
        findings_add(
            findings, CONDITION_REPLICA_DOWN,
            "%zu metadata replica%s not in service (node %" PRIu32 ": %s)", n,
            n == 1 ? " is" : "s are", first->node, first->failure.text);
    }
}

void find_shards(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    size_t n_stopped = status_disks_count_stopped_shards(status);
    size_t n_leaderless = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        n_leaderless += status->shards[i].leader == nullptr;
    }
    if (n_stopped > 0) {
        findings_add(findings, CONDITION_NO_QUORUM,
                     "no quorum in %zu of %zu metadata shards", n_stopped,
                     status->n_shards);
        if (!status_disks_is_pair(status->map) ||
            !findings->observer.has_server) {
            findings_suggest(findings, "only if their disks are destroyed",
                             "gabion recover --help");
        }
    }
    if (n_leaderless > 0) {
        findings_add(findings, CONDITION_NO_LEADER,
                     "%sfiles cannot be created or written: their shards have "
                     "no leader",
                     n_leaderless < status->n_shards ? "some " : "");
    }
    check_replicas(findings);
}

void find_balance(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    const struct shard_status *largest = nullptr;
    uint64_t mean = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        if (shard->leader == nullptr) {
            return;
        }
        mean += shard->leader->n_inodes / status->n_shards;
        if (largest == nullptr ||
            shard->leader->n_inodes > largest->leader->n_inodes) {
            largest = shard;
        }
    }
    if (largest != nullptr && cluster_slots_count_pending(status->map) == 0 &&
        largest->leader->n_inodes > 2 * mean + SLOT_BALANCE_EXCESS) {
        findings_add(findings, CONDITION_SHARDS_UNBALANCED,
                     "the metadata is unbalanced: shard %" PRIu32
                     " has %" PRIu64 " inodes, and the mean is %" PRIu64,
                     largest->id, largest->leader->n_inodes, mean);
    }
}

/* Objects that only move to other nodes are no problem. */
static void check_repair(struct findings *findings)
{
    static const char *const outlooks[] = {
        [OBSTACLE_NONE] = "the cluster is rebuilding the missing blocks",
        [OBSTACLE_TOO_FEW_NODES] = "the repair waits for the missing nodes",
        [OBSTACLE_NODES_DOWN] = "the repair waits for the missing nodes",
        [OBSTACLE_SPACE] = "the repair waits for free space",
    };
    const struct cluster_status *status = findings->status;
    const struct repair_status *repair = &status->repair;
    enum repair_obstacle obstacle = status_find_obstacle(repair);
    bool is_endangered = repair->n_endangered > repair->n_lost &&
                         status->redundancy != HEALTH_GOOD;
    uint64_t n = repair->n_objects - repair->n_lost;

    if (repair->n_objects <= repair->n_lost ||
        (repair->margin >= repair->margin_max && !is_endangered)) {
        return;
    }
    findings_add(findings,
                 is_endangered ? CONDITION_OBJECTS_ENDANGERED
                               : CONDITION_OBJECTS_DEGRADED,
                 "%" PRIu64 " object%s reduced redundancy", n,
                 n == 1 ? " has" : "s have");
    findings_advise(findings, "%s. Stop no other node until it has ended",
                    outlooks[obstacle]);
    findings_suggest(findings, "wait for the end", "gabion repair");
    if (obstacle == OBSTACLE_NONE && status->map->repair_bytes_per_s != 0) {
        findings_suggest(findings, "to finish sooner, lift the bandwidth limit",
                         "gabion config set repair_limit 0");
    }
}

void find_blocks(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    const struct repair_status *repair = &status->repair;

    if (repair->n_lost > 0) {
        findings_add(findings, CONDITION_OBJECTS_LOST,
                     "%" PRIu64 " object%s lost too many blocks to be read",
                     repair->n_lost, repair->n_lost == 1 ? " has" : "s have");
        findings_suggest(findings, "list the files", "gabion fsck");
    }
    check_repair(findings);
    if (repair->n_unverified > 0 || (repair->n_unchecked_shards > 0 &&
                                     status->shards[0].leader != nullptr)) {
        findings_add_plain(findings, CONDITION_BLOCKS_UNCHECKED);
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        if (status->nodes[i].n_held_orphans > 0) {
            findings_add(findings, CONDITION_MASS_DELETION,
                         "node %" PRIu32 ": mass-deletion alarm: the metadata "
                         "has no record of %" PRIu64
                         " of its blocks, and they are kept",
                         status->nodes[i].id, status->nodes[i].n_held_orphans);
        }
    }
}

void find_coding(struct findings *findings)
{
    const struct repair_status *repair = &findings->status->repair;
    char policy[POLICY_TEXT_SIZE];

    if (repair->n_narrow > 0) {
        findings_add(findings, CONDITION_NARROW_DATA,
                     "%s awaits conversion to the code of its policy",
                     size_text(repair->narrow_size).text);
        if (repair->n_absent > 0 || repair->n_nodes_needed > 0) {
            findings_advise(findings, "%s, once enough nodes are up",
                            condition_table[CONDITION_NARROW_DATA].advice);
        }
    }
    if (repair->outdated_policy != 0) {
        policy_print_full(repair->outdated_policy, policy);
        findings_add(
            findings, CONDITION_CODING_OUTDATED,
            "some files are stored as %s, which is weaker than their policy",
            policy);
    }
    if (repair->margin_max == 0) {
        findings_add_plain(findings, CONDITION_NO_REDUNDANCY);
    }
}

/* One finding is enough, because the remedy is the same for all keys. */
void find_keys(struct findings *findings)
{
    const struct cluster_status *status = findings->status;
    struct node_set lacking = { 0 };

    for (size_t j = 0; j < status->map->n_keys && lacking.n == 0; j++) {
        for (size_t i = 0; i < status->map->n_nodes; i++) {
            if (key_status_of(&status->nodes[i], j) == KEY_MISSING) {
                node_set_add(&lacking, status->nodes[i].id);
            }
        }
        if (lacking.n > 0) {
            findings_add(findings, CONDITION_KEY_MISSING,
                         "%s %s data key %" PRIu32,
                         node_set_text(&lacking).text,
                         node_set_choose(&lacking, "lacks", "lack"),
                         status->map->keys[j].number);
        }
    }
    if (findings->observer.reminder != nullptr) {
        findings_add(findings, CONDITION_KEYS_EXPOSED, "%s",
                     findings->observer.reminder);
        findings_advise(findings, "%s", "");
    }
}
