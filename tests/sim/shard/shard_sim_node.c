/* Life of a node, its databases, and faults. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/validate/validate.h"
#include "storaged/sql/meta_create.h"
#include "tests/sim/shard/shard_sim_world.h"

#define PIECE      4096u /* of a file, gets lost or not */
#define WAL_HEADER 32u
#define WAL_SALT   16u /* in the header */

/* -------------------------------------------------------------------- files
 */

/* The whole content; empty when it is not there. */
static struct buf *read_file(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct stat st = { .st_size = 0 };
    struct buf *data;

    if (fd < 0) {
        return sim_checked(buf_new(0));
    }
    if (fstat(fd, &st) != 0) {
        abort();
    }
    data = sim_checked(buf_new((size_t)st.st_size));
    if (read(fd, data->data, data->size) != (ssize_t)data->size) {
        abort();
    }
    (void)close(fd);
    return data;
}

static void write_file(const char *path, const void *bytes, size_t size)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    if (fd < 0 || write(fd, bytes, size) != (ssize_t)size) {
        abort();
    }
    (void)close(fd);
}

static void wal_path(const struct sim_store *store, char path[160])
{
    (void)snprintf(path, 160, "%s-wal", store->path);
}

/* ------------------------------------------------------------------ durability
 */

struct sim_replica *sim_replica_of_db(const struct meta_db *db)
{
    for (uint32_t i = 1; i <= sim_world->options.n_nodes; i++) {
        for (uint32_t k = 0; k < sim_world->options.n_shards; k++) {
            struct sim_replica *replica = &sim_world->node[i].replicas[k];

            if (replica->shard != NULL && replica->shard->db == db) {
                return replica;
            }
        }
    }
    abort();
}

void sim_store_synced(struct sim_replica *replica)
{
    struct sim_store *store = &replica->store;
    struct stat st;
    char path[160];
    int fd;

    wal_path(store, path);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    store->wal_size = 0;
    if (fd >= 0 && fstat(fd, &st) == 0 && st.st_size >= WAL_HEADER &&
        pread(fd, store->wal_salt, sizeof store->wal_salt, WAL_SALT) ==
            sizeof store->wal_salt) {
        store->wal_size = (size_t)st.st_size;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    store->synced = meta_db_applied(replica->shard->db);
}

static struct sim_replica *replica_of_group(const struct raft_group *group)
{
    for (uint32_t i = 1; i <= sim_world->options.n_nodes; i++) {
        for (uint32_t k = 0; k < sim_world->options.n_shards; k++) {
            struct sim_replica *replica = &sim_world->node[i].replicas[k];

            if (replica->group == group) {
                return replica;
            }
        }
    }
    abort();
}

/* meta_db_sync() and meta_db_checkpoint(), as the shard calls them. */
int __real_meta_db_sync(struct meta_db *db);
int __wrap_meta_db_sync(struct meta_db *db);
int __real_meta_db_checkpoint(struct meta_db *db);
int __wrap_meta_db_checkpoint(struct meta_db *db);

/* Entries are applied meanwhile. */
int __wrap_meta_db_sync(struct meta_db *db)
{
    struct sim_replica *replica = sim_replica_of_db(db);
    int rc;

    sim_host_apply_now(replica);
    rc = __real_meta_db_sync(db);
    if (!sim_node_dies(replica->node) &&
        (sim_world->options.plants & SIM_PLANT_LYING_DB_SYNC) == 0) {
        sim_store_synced(replica);
    }
    sim_host_apply_now(replica);
    return rc;
}

int __real_raft_group_snapshot(struct raft_group *group,
                               uint64_t now_ms,
                               uint64_t index);
int __wrap_raft_group_snapshot(struct raft_group *group,
                               uint64_t now_ms,
                               uint64_t index);

int __wrap_raft_group_snapshot(struct raft_group *group,
                               uint64_t now_ms,
                               uint64_t index)
{
    struct sim_replica *replica = replica_of_group(group);
    int rc;

    if ((sim_world->options.plants & SIM_PLANT_EARLY_COMPACT) != 0) {
        index = shard_applied(replica->shard);
    }
    if (!replica->node->is_dying && index > replica->store.synced) {
        sim_violate(sim_world, "node %u: a snapshot is ahead of its database",
                    replica->node->number);
    }
    rc = __real_raft_group_snapshot(group, now_ms, index);
    if (rc == 0) {
        sim_world->result->n_snapshots++;
    }
    return rc;
}

int __wrap_meta_db_checkpoint(struct meta_db *db)
{
    struct sim_replica *replica = sim_replica_of_db(db);
    int rc = __real_meta_db_checkpoint(db);

    /* What it has moved is durable, and nothing is left. */
    if (rc == 0 && meta_db_wal_pages(db) == 0) {
        sim_store_synced(replica);
    } else {
        sim_violate(sim_world, "node %u: a checkpoint is not complete",
                    replica->node->number);
    }
    return rc;
}

/* The log is as at the last sync, unless it was started over since, which syncs
 * its new header. */
static size_t synced_part(const struct sim_store *store, struct buf *now)
{
    if (store->wal_size > 0 && now->size >= WAL_HEADER &&
        memcmp(store->wal_salt, now->data + WAL_SALT, sizeof store->wal_salt) ==
            0) {
        return store->wal_size;
    }
    return now->size >= WAL_HEADER ? WAL_HEADER : 0;
}

/* Loss of power: pieces behind the synced part get lost, here and there, or all
 * behind one place. */
static void lose_some(struct sim_replica *replica, struct buf *wal)
{
    struct sim_world *world = replica->node->world;
    const struct sim_store *store = &replica->store;
    size_t synced = synced_part(store, wal);
    size_t first = synced / PIECE;
    size_t n = (wal->size + PIECE - 1) / PIECE;
    bool here_and_there = sim_one_in(world, 3);
    size_t kept = first + (size_t)sim_below(world, n - first + 1);

    if (sim_one_in(world, 4)) {
        return; /* only the process has died */
    }
    for (size_t i = first; i < n; i++) {
        size_t from = i * PIECE < synced ? synced : i * PIECE;
        size_t to = (i + 1) * PIECE < wal->size ? (i + 1) * PIECE : wal->size;

        if (here_and_there ? sim_one_in(world, 2) : i >= kept) {
            memset(wal->data + from, 0, to - from);
        }
    }
}

static void new_path(struct sim_replica *replica)
{
    (void)snprintf(replica->store.path, sizeof replica->store.path,
                   "%s/n%u-g%u-%u", replica->node->world->options.folder,
                   replica->node->number, replica->number,
                   replica->store.generation++);
}

/* The database as the next life finds it goes under another name, before this
 * one closes it. */
static void save_store(struct sim_replica *replica, char old_path[128])
{
    struct sim_store *store = &replica->store;
    struct buf *main_file = read_file(store->path);
    struct buf *wal;
    char path[160];

    wal_path(store, path);
    wal = read_file(path);
    lose_some(replica, wal);
    memcpy(old_path, store->path, sizeof store->path);
    new_path(replica);
    write_file(store->path, main_file->data, main_file->size);
    wal_path(store, path);
    write_file(path, wal->data, wal->size);
    buf_unref(main_file);
    buf_unref(wal);
}

/* ---------------------------------------------------------------- life, death
 */

bool sim_leads(const struct sim_replica *replica)
{
    return replica->group != NULL && raft_group_is_leader(replica->group);
}

/* One that believes to be the leader; of several any. */
struct sim_replica *sim_find_leader(struct sim_world *world, uint32_t group)
{
    uint32_t n = world->options.n_nodes;
    uint32_t first = (uint32_t)sim_below(world, n);

    for (uint32_t i = 0; i < n; i++) {
        struct sim_replica *replica =
            &world->node[1 + (first + i) % n].replicas[group];

        if (sim_leads(replica)) {
            return replica;
        }
    }
    return NULL;
}

struct sim_replica *sim_find_source(struct sim_replica *replica,
                                    uint64_t applied)
{
    struct sim_world *world = replica->node->world;
    uint32_t n = world->options.n_nodes;

    for (uint32_t i = 0; i < n; i++) {
        struct sim_node *other =
            &world->node[1 + (replica->node->number + i) % n];

        if (other->is_up && other != replica->node &&
            !world->cut[other->number][replica->node->number] &&
            shard_applied(other->replicas[replica->number].shard) >= applied) {
            return &other->replicas[replica->number];
        }
    }
    return NULL;
}

/* config.fetch: a copy of the database as it is there at the moment. */
static int fetch(void *context,
                 const struct shard_fetch *wanted,
                 struct errmsg *msg)
{
    struct sim_replica *replica = context;
    struct sim_replica *source = sim_find_source(replica, wanted->applied_min);
    const char *path = wanted->path;
    sqlite3 *to = NULL;
    sqlite3_backup *backup;
    int code;

    (void)msg;
    meta_create_remove(path);
    if (source == NULL || meta_db_flush(source->shard->db) != 0 ||
        sqlite3_open(path, &to) != SQLITE_OK) {
        abort();
    }
    backup = sqlite3_backup_init(to, "main", source->shard->db->writer.handle,
                                 "main");
    if (backup == NULL) {
        abort();
    }
    code = sqlite3_backup_step(backup, -1);
    if (code != SQLITE_DONE || sqlite3_backup_finish(backup) != SQLITE_OK ||
        sqlite3_close(to) != SQLITE_OK) {
        abort();
    }
    sim_host_apply_now(replica);
    replica->node->world->result->n_installs++;
    sim_tell(replica->node->world, "node %u installs a copy of node %u",
             replica->node->number, source->node->number);
    return 0;
}

/* As the model deals slots. */
static struct meta_shard_id id_of(const struct sim_replica *replica)
{
    unsigned n = model_slots(sim_check_model(replica->node->world));
    unsigned end = (replica->number + 1) * n;

    return (struct meta_shard_id){
        replica->number, replica->number * n,
        (end < METADATA_SLOTS ? end : METADATA_SLOTS) - 1
    };
}

static void boot_replica(struct sim_replica *replica)
{
    struct sim_node *node = replica->node;
    struct sim_world *world = node->world;
    struct shard_config config = {
        .host = &node->host,
        .cluster = SIM_CLUSTER,
        .id = id_of(replica),
        .created_ns = SIM_CREATED_NS,
        .wal_pages_max = world->wal_pages_max,
        .snapshot_entries = world->snapshot_entries,
        .fetch = fetch,
        .fetch_context = replica,
        .led = sim_txn_led,
        .context = replica,
    };
    struct errmsg msg = { "" };
    int rc;

    if (replica->store.generation == 0) {
        new_path(replica);
    }
    config.path = replica->store.path;
    sim_txn_open(replica);
    rc = shard_new(&config, &replica->shard);
    if (rc == 0) {
        rc = shard_start(replica->shard, NULL, &msg);
    }
    if (rc != 0) {
        sim_violate(world, "node %u cannot start: %d, %s", node->number, rc,
                    msg.text);
        return;
    }
    if (shard_applied(replica->shard) < replica->store.synced) {
        sim_violate(world,
                    "the database of node %u has lost what was synced: %" PRIu64
                    " of %" PRIu64,
                    node->number, shard_applied(replica->shard),
                    replica->store.synced);
    }
    sim_store_synced(replica); /* opening makes a checkpoint */
}

void sim_node_boot(struct sim_node *node)
{
    struct sim_world *world = node->world;

    node->life++;
    node->is_up = true;
    node->is_dying = false;
    node->crash_in = 0;
    node->raft.node = node;
    node->reads.node = node;
    node->appliers = (struct thread_pool){ node, POOL_APPLIERS };
    node->checkpointers = (struct thread_pool){ node, POOL_KEEPERS };
    node->installers = (struct thread_pool){ node, POOL_INSTALLERS };
    node->host = (struct shard_host){ .raft = &node->raft,
                                      .reads = &node->reads,
                                      .appliers = &node->appliers,
                                      .checkpointers = &node->checkpointers,
                                      .installers = &node->installers };
    for (uint32_t k = 0; k < node->world->options.n_shards; k++) {
        boot_replica(&node->replicas[k]);
    }
    if (!world->is_calm && !world->is_cut_up &&
        sim_one_in(world, world->is_harsh ? 2 : 4)) {
        node->crash_in = 1 + sim_below(world, world->is_harsh ? 100 : 600);
    }
}

/* What was in memory is gone: no function of the shard has an effect. */
static void stop(struct sim_node *node)
{
    node->is_dying = true;
    sim_host_end_reads(node);
    for (uint32_t k = 0; k < node->world->options.n_shards; k++) {
        struct sim_replica *replica = &node->replicas[k];

        if (replica->shard != NULL) {
            shard_stop(replica->shard);
            txn_coordinator_free(replica->coordinator);
            replica->coordinator = NULL;
            shard_free(replica->shard);
            replica->shard = NULL;
        }
    }
    node->is_up = false;
    node->life++;
}

void sim_node_crash(struct sim_node *node)
{
    struct sim_world *world = node->world;
    struct sim_event event = { .kind = EV_RESTART, .node = node->number };
    char old_path[SIM_SHARDS_MAX][128];

    world->result->n_crashes++;
    sim_tell(world, "node %u crashes", node->number);
    for (uint32_t k = 0; k < node->world->options.n_shards; k++) {
        save_store(&node->replicas[k], old_path[k]);
    }
    stop(node);
    for (uint32_t k = 0; k < node->world->options.n_shards; k++) {
        meta_create_remove(old_path[k]);
    }
    sim_raft_settle(node, (size_t)sim_below(world, node->n_pending + 1));
    sim_push(world, sim_below(world, world->is_harsh ? 300 : 2500), &event);
}

void sim_node_free(struct sim_node *node)
{
    stop(node);
    sim_raft_settle(node, 0);
    free(node->pending);
    for (uint32_t k = 0; k < node->world->options.n_shards; k++) {
        struct sim_replica *replica = &node->replicas[k];

        meta_create_remove(replica->store.path);
        entry_list_close(&replica->disk.log);
    }
}

/* --------------------------------------------------------------------- faults
 */

/* Cut the nodes, and the clients, in two at random; one way, or both. */
static void split(struct sim_world *world)
{
    uint64_t side = sim_below(world, 1u << (SIM_NODES + 1));
    bool one_way = sim_one_in(world, 3);

    for (uint32_t i = 0; i <= SIM_NODES; i++) {
        for (uint32_t j = 0; j <= SIM_NODES; j++) {
            if ((side >> i & 1) != 0 && (side >> j & 1) == 0) {
                world->cut[i][j] = true;
                world->cut[j][i] = world->cut[j][i] || !one_way;
            }
        }
    }
}

/* From the other nodes; the clients still reach all. */
static void isolate(struct sim_world *world, const struct sim_node *node)
{
    bool one_way = sim_one_in(world, 3);

    sim_tell(world, "node %u is isolated%s", node->number,
             one_way ? ", one way" : "");
    memset(world->cut[0], 0, sizeof world->cut[0]);

    for (uint32_t i = 1; i <= SIM_NODES; i++) {
        world->cut[i][0] = false;
        world->cut[node->number][i] = true;
        world->cut[i][node->number] = !one_way;
    }
}

static void crash_some(struct sim_world *world, bool all)
{
    for (uint32_t i = 1; i <= world->options.n_nodes; i++) {
        struct sim_node *node = &world->node[i];

        if (node->is_up && (all || sim_one_in(world, 3))) {
            sim_node_crash(node);
        }
    }
}

/* A clock that goes back stands still for Raft: a leader believes longer in
 * itself than others wait. */
static void turn_back(struct sim_node *node, uint64_t ms)
{
    node->skew_ms -= ms < node->skew_ms ? ms : node->skew_ms;
}

void sim_nemesis(struct sim_world *world)
{
    uint32_t number = 1 + (uint32_t)sim_below(world, world->options.n_nodes);
    struct sim_node *node = &world->node[number];
    struct sim_replica *leader = sim_find_leader(
        world, (uint32_t)sim_below(world, world->options.n_shards));

    if (world->is_calm) {
        return;
    }
    sim_push(world, 50 + sim_below(world, world->fault_every_ms),
             &(struct sim_event){ .kind = EV_NEMESIS });
    if (world->is_cut_up && sim_one_in(world, 2)) {
        memset(world->cut, 0, sizeof world->cut);
        if (leader != NULL) {
            isolate(world, leader->node);
            turn_back(leader->node, sim_below(world, 2000));
        }
        return;
    }
    if (leader != NULL && sim_one_in(world, 2)) {
        node = leader->node;
    }
    switch (sim_below(world, 10)) {
    case 0:
        split(world);
        break;
    case 1:
    case 2:
        isolate(world, node);
        break;
    case 3:
    case 4:
    case 5:
        memset(world->cut, 0, sizeof world->cut);
        break;
    case 6:
        crash_some(world, sim_one_in(world, 3));
        break;
    case 7:
        node->slow_until = world->now + sim_below(world, 2000);
        break;
    case 8:
        if (sim_one_in(world, 2)) {
            node->skew_ms += sim_below(world, 3000);
        } else {
            turn_back(node, sim_below(world, 3000));
        }
        break;
    default:
        node->crash_in = 1 + sim_below(world, 20);
        break;
    }
}

void sim_heal(struct sim_world *world)
{
    sim_tell(world, "all is mended");
    world->is_calm = true;
    memset(world->cut, 0, sizeof world->cut);
    for (uint32_t i = 1; i <= world->options.n_nodes; i++) {
        struct sim_node *node = &world->node[i];

        node->crash_in = 0;
        node->slow_until = 0;
        if (!node->is_up) {
            sim_node_boot(node);
        }
    }
}
