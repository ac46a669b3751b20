/* The limits on the memory and the disk space of all groups' entries.
 *
 * Entries that have been applied and stored are kept only for followers that
 * are behind. Above config.memory the groups release their data, the largest
 * first, and a leader reads it from the log again when it needs it.
 *
 * A follower that catches up receives entries faster than it applies them.
 * While those that wait exceed config.memory, it does not acknowledge further
 * ones, so the leader sees a slow disk and stops sending.
 *
 * A busy group trims its log at snapshots. A quiet one is reported to its state
 * machine, which can then trim all that every member has. */
#include <sys/param.h>

#include "common/clock.h"
#include "storaged/raft/raft_node_internal.h"

/* A follower needs old entries only if it becomes the leader. */
constexpr unsigned LEADER_WEIGHT = 8;

/* How long the raft thread waits for the log thread, to read an entry. */
constexpr int LOAD_WAIT_MS = 20;

/* A group is quiet if it commits less than this in a period. An entry counts at
 * least as a page, as it does in the state machine's database. */
constexpr unsigned QUIET_BYTES = 256u << 10;
constexpr unsigned ENTRY_BYTES = 4096;

/* A smaller log is not worth a snapshot. */
constexpr unsigned TRIM_BYTES_MIN = 64u << 10;
constexpr unsigned TRIM_ENTRIES_MIN = 512;

/* ---------------------------------------------------------- applied entries */

/* Let each leader keep `bytes`. Returns what all groups keep. */
static uint64_t release_to(struct raft_node *node, uint64_t bytes)
{
    uint64_t total = 0;

    for (size_t i = 0; i < node->n_replicas; i++) {
        struct node_replica *replica = node->replicas[i];

        if (replica->state == REPLICA_RUNNING) {
            total += raft_group_release(replica->raft,
                                        raft_group_is_leader(replica->raft)
                                            ? bytes
                                            : bytes / LEADER_WEIGHT);
        }
    }
    return total;
}

void node_release_entries(struct raft_node *node)
{
    uint64_t bytes = node->config.memory;

    while (release_to(node, bytes) > node->config.memory && bytes > 0) {
        bytes /= 2;
    }
}

/* The messages of a turn stay in memory until it ends, and all groups wait for
 * the turn. So it reads a limited amount, and waits for the log at most once.
 */
struct buf *replica_load(void *context, const struct log_entry *entry)
{
    struct node_replica *replica = context;
    struct raft_node *node = replica->node;
    struct buf *data = nullptr;
    int rc = 0;

    if (node->loaded_bytes > node->config.memory / 2 ||
        !clock_mutex_lock(&node->log_lock, clock_mono_ms() + LOAD_WAIT_MS)) {
        node->loaded_bytes = UINT64_MAX;
        return nullptr;
    }
    if (node->log != nullptr) {
        rc = raft_log_read(node->log, replica->group, entry, &data);
    }
    (void)pthread_mutex_unlock(&node->log_lock);
    if (rc != 0 && replica->broken == 0) {
        replica->broken = rc;
    }
    node->loaded_bytes += entry->size;
    return data;
}

/* -------------------------------------------------------- unapplied entries */

static uint64_t backlog_of(const struct node_replica *replica)
{
    return replica->state == REPLICA_RUNNING &&
                   replica->machine->backlog != nullptr
               ? replica->machine->backlog(replica->context)
               : 0;
}

bool replica_is_overloaded(const struct node_replica *replica)
{
    const struct raft_node *node = replica->node;
    uint64_t total = 0;

    if (raft_group_is_leader(replica->raft) ||
        backlog_of(replica) <= node->config.memory / node->n_replicas) {
        return false;
    }
    for (size_t i = 0; i < node->n_replicas; i++) {
        total += backlog_of(node->replicas[i]);
    }
    return total > node->config.memory;
}

/* ------------------------------------------------------------- quiet groups */

void replica_count_commit(struct node_replica *replica,
                          const struct log_entry *entry)
{
    replica->period_bytes += ENTRY_BYTES + entry->size;
}

/* The index up to which trimming the log harms no member and is worthwhile, or
 * 0. */
static uint64_t trim_index(const struct node_replica *replica)
{
    struct raft_group_status status;

    raft_group_get_status(replica->raft, &status);
    if (status.log_bytes < TRIM_BYTES_MIN &&
        status.last + 1 - status.first < TRIM_ENTRIES_MIN) {
        return 0;
    }
    if (status.members.n == 1) {
        return status.commit;
    }
    return replica->paused_at >= status.first
               ? MIN(replica->paused_at, status.commit)
               : 0;
}

/* A group pauses only while every member has all entries. A later entry must
 * not prevent the trim: the leader admits ops by its own free space, so all
 * members have to return the same space. */
static void note_pause(struct node_replica *replica)
{
    struct raft_group_status status;

    if (raft_idle_has_paused(&replica->idle)) {
        raft_group_get_status(replica->raft, &status);
        replica->paused_at = status.commit;
    }
}

void replica_report_quiet(struct node_replica *replica)
{
    const struct raft_node *node = replica->node;

    note_pause(replica);
    if (node->now_ms < replica->period_begin_ms + node->config.quiet_ms) {
        return;
    }
    if (replica->period_bytes < QUIET_BYTES &&
        replica->machine->quiet != nullptr) {
        replica->machine->quiet(replica->context, trim_index(replica));
    }
    replica->period_begin_ms = node->now_ms;
    replica->period_bytes = 0;
}
