#include "tests/sim/cluster/audit/steady.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/churn.h"
#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/net/network.h"

constexpr unsigned N_FILES = 6;
constexpr unsigned WOUNDS_MAX = 60;
constexpr unsigned N_HOPS = 8;
constexpr int FILE_MIN = 20000;
constexpr int FILE_SMALL = 32000;
constexpr int FILE_MAX = 2 << 20;

/* failures.md promises "within seconds". */
constexpr int64_t PROGRESS_NS = 40 * SECOND;
constexpr int64_t SETUP_NS = 150 * SECOND;

/* What comes upon the damage. */
enum finder {
    FINDER_FSCK,
    FINDER_SCRUB,
    FINDER_READER
};

struct sample {
    char path[32];
    size_t size;
    struct object_name object; /* its first; zeros: it is inline */
    bool is_removed;
};

struct wound {
    struct copy copy;
    const struct damage *damage; /* borrowed */
};

struct steady {
    struct rng rng;
    struct sample files[N_FILES];
    unsigned shard; /* of the files */
    struct wound wounds[WOUNDS_MAX];
    unsigned n_wounds;
    enum finder finder;
    unsigned n_readers;

    const struct sim_node *down; /* borrowed, or NULL */
    const struct sim_node *slow; /* borrowed, or NULL */
    struct link_fault links[HOSTS_MAX * N_HOPS];
    unsigned n_links;
    unsigned sound;         /* the nodes that are neither down nor slow */
    struct event *slowness; /* borrowed */
};

/* -------------------------------------------------------------------- files */

/* The stripes keep their width, but get more parity than the default. */
static void strengthen_policy(struct program *program)
{
    char *policy = sim_format("ec:%u+%u", sim_cluster.k - 1, sim_cluster.m + 1);

    if (sys_setxattr(program, CHURN_DIRECTORY, "gabion.policy", policy,
                     strlen(policy), 0) != 0) {
        sim_fail("call fails without a fault", "cannot set %s", policy);
    }
    free(policy);
}

static void store_files(struct steady *steady, struct program *program)
{
    int64_t size_max = MIN(
        3 * (int64_t)sim_cluster.k * sim_cluster.unit + FILE_SMALL, FILE_MAX);

    for (unsigned i = 0; i < N_FILES; i++) {
        struct sample *file = &steady->files[i];
        struct rng content;

        (void)snprintf(file->path, sizeof file->path,
                       CHURN_DIRECTORY "/sample-%u", i);
        content = rng_named(file->path, 0);
        file->size =
            (size_t)(i % 2 == 0
                         ? rng_scale(&steady->rng, FILE_MIN, FILE_SMALL)
                         : rng_scale(&steady->rng, size_max / 2, size_max));
        if (!churn_store(program, file->path, file->size, &content)) {
            sim_fail("call fails without a fault", "cannot store %s",
                     file->path);
        }
    }
}

static int64_t of_first_extent(sqlite3 *database,
                               const struct sample *file,
                               const char *column)
{
    char *query = sim_format("SELECT %s FROM dentry JOIN extent USING (ino) "
                             "WHERE CAST(name AS TEXT) = '%s' AND offset = 0",
                             column, strrchr(file->path, '/') + 1);
    int64_t value = database_number(database, query);

    free(query);
    return value;
}

/* verdict_condition: finds the object of each file. */
static char *is_stored(const struct claim *claim,
                       const struct sim_census *,
                       void *context)
{
    struct steady *steady = context;
    unsigned n_found = 0;

    for (unsigned shard = 0; shard < claim->n_shards; shard++) {
        sqlite3 *database = database_of_shard(
            &sim_cluster.nodes[claim->shards[shard].newest], shard);

        for (unsigned i = 0; database != nullptr && i < N_FILES; i++) {
            struct sample *file = &steady->files[i];
            int64_t session = of_first_extent(database, file, "session");

            if (session >= 0) {
                file->object.session = (uint64_t)session;
                file->object.serial =
                    (uint64_t)of_first_extent(database, file, "serial");
                steady->shard = shard;
                n_found++;
            }
        }
        (void)sqlite3_close(database);
    }
    return n_found < N_FILES || !claim->is_settled
               ? sim_format("%u new files are stored, or blocks still move",
                            n_found)
               : nullptr;
}

/* --------------------------------------------------------------- conditions */

/* Whether the shard of the files keeps its leader and a sound majority. */
static bool can_spare(const struct steady *steady, const struct sim_node *node)
{
    const struct claimed_shard *shard = &claim_latest()->shards[steady->shard];
    unsigned left = steady->sound & ~node_bit(node);

    return left != steady->sound && node->id != shard->leader &&
           __builtin_popcount(shard->replicas & left) >
               __builtin_popcount(shard->replicas) / 2;
}

/* It is mostly one whose condition leaves the writers at their full speed. */
static const struct sim_node *take_node(struct steady *steady)
{
    const struct sim_node *node;

    do {
        node = cluster_pick(&steady->rng);
    } while (!can_spare(steady, node) && !rng_one_in(&steady->rng, 20));
    steady->sound &= ~node_bit(node);
    return node;
}

/* Clients are close to all nodes, but one host is far from the others. The sum
 * of several random delays is nearly constant. */
static void delay_links(struct steady *steady)
{
    const struct machine *far = take_node(steady)->machine;
    int64_t delay_ns = choose("steady.hop_ms", 40, 100) * MILLISECOND;

    for (; steady->n_links < sim_cluster.n_hosts * N_HOPS; steady->n_links++) {
        struct link_fault *link = &steady->links[steady->n_links];

        *link = (struct link_fault){
            .from = far,
            .to = sim_cluster.hosts[steady->n_links / N_HOPS],
            .delay_ns = delay_ns
        };
        network_add_fault(link);
    }
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        steady->sound &=
            sim_cluster.nodes[i].machine == far ? ~(1u << i) : ALL_NODES;
    }
    report_count("fault.steady.delay");
    trace(TRACE_STEPS, "steady: the links of %s are slow", far->name);
}

static void begin_conditions(struct steady *steady)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        steady->sound |= cluster_has(&sim_cluster.nodes[i]) ? 1u << i : 0;
    }
    if (choose_flag("steady.down", 60) &&
        claim_latest()->n_losable[DOMAIN_NODE] > 0) {
        steady->down = take_node(steady);
        report_count("fault.steady.down");
        trace(TRACE_STEPS, "steady: node %u is down", steady->down->id);
        if (choose_flag("steady.maintenance", 75)) {
            (void)gabion_require(SETUP_NS, "node maintenance %u",
                                 steady->down->id);
        }
        service_stop(steady->down);
    }
    if (choose_flag("steady.slow", 25)) {
        steady->slow = take_node(steady);
        report_count("fault.steady.slow");
        trace(TRACE_STEPS, "steady: the disk of node %u is slow",
              steady->slow->id);
        steady->slowness = event_begin(EVENT_DISK_SLOW, steady->slow->machine);
        disk_begin_fault(steady->slow->disk, DISK_SLOW, &steady->rng);
    } else if (choose_flag("steady.delay", 70)) {
        delay_links(steady);
    }
    if (choose_flag("steady.churn", 70)) {
        churn_start(choose("steady.gap_ms", 80, 160) * MILLISECOND);
        thread_sleep(4 * SECOND);
    }
}

static void end_conditions(struct steady *steady)
{
    for (unsigned i = 0; i < steady->n_links; i++) {
        network_remove_fault(&steady->links[i]);
    }
    if (steady->slow != nullptr) {
        disk_end_fault(steady->slow->disk, DISK_SLOW);
        event_end(steady->slowness);
    }
    if (steady->down != nullptr) {
        service_release(steady->down);
    }
    churn_stop();
    services_await();
}

/* ------------------------------------------------------------------- damage */

/* A node finds bad sectors and damaged headers itself, and then scrubs. That
 * would hide whether readers report, so half of the seeds have only rot. */
static void wound_copy(struct steady *steady, const struct copy *copy)
{
    bool is_silent = choose_flag("steady.silent", 50);
    enum damage_type type =
        is_silent || rng_one_in(&steady->rng, 5) ? DAMAGE_ROT : DAMAGE_SECTOR;
    uint64_t offset =
        copy->offset +
        (is_silent ? rng_below(&steady->rng, copy->size)
                   : (uint64_t)rng_scale(&steady->rng, 1, copy->size - 1));
    const struct damage *damage =
        disk_damage_at(copy->node->machine, copy->path, offset, type);

    if (damage != nullptr) {
        steady->wounds[steady->n_wounds++] = (struct wound){ *copy, damage };
        report_count("fault.steady.%s", type == DAMAGE_ROT ? "rot" : "sector");
        trace(TRACE_STEPS,
              "steady: %s in block %u of stripe %u of %jx-%jx on node %u",
              type == DAMAGE_ROT ? "rot" : "a bad sector", copy->index,
              copy->stripe, (uintmax_t)copy->object.session,
              (uintmax_t)copy->object.serial, copy->node->id);
    }
}

/* Most stripes lose few blocks or none, and some nearly all. */
static void wound_stripe(struct steady *steady,
                         const struct counted *object,
                         unsigned stripe)
{
    uint64_t percent = rng_one_in(&steady->rng, 6) ? 90 : 20;

    if (choose_flag("steady.mild", 25)) {
        percent = 5;
    }

    for (size_t i = 0; i < object->n_copies && steady->n_wounds < WOUNDS_MAX;
         i++) {
        const struct copy *copy = &object->copies[i];

        if (copy->stripe == stripe &&
            (steady->sound & node_bit(copy->node)) != 0 &&
            rng_below(&steady->rng, 100) < percent) {
            wound_copy(steady, copy);
        }
    }
}

static void wound_files(struct steady *steady)
{
    struct sim_census *census = sim_census_take();

    for (unsigned i = 0; i < N_FILES; i++) {
        const struct counted *object =
            sim_census_find(census, steady->files[i].object);

        for (unsigned j = 0; object != nullptr && j < object->n_stripes; j++) {
            wound_stripe(steady, object, j);
        }
    }
    sim_census_free(census);
}

static uint64_t find_reachable(const struct steady *steady,
                               const struct counted *object,
                               unsigned stripe)
{
    struct spread spread = spread_of(object, stripe, COPY_INTACT);

    return spread_on(&spread, steady->down != nullptr ? ~node_bit(steady->down)
                                                      : ALL_NODES);
}

static bool is_readable(const struct steady *steady,
                        const struct counted *object,
                        unsigned stripe)
{
    return (unsigned)__builtin_popcountll(
               find_reachable(steady, object, stripe)) >= object->k;
}

static bool is_whole(const struct steady *steady, const struct counted *object)
{
    for (unsigned i = 0; object != nullptr && i < object->n_stripes; i++) {
        if (!is_readable(steady, object, i)) {
            return false;
        }
    }
    return true;
}

static void read_file(struct program *program, const struct sample *file)
{
    struct rng content = rng_named(file->path, 0);
    int rc = churn_verify(program, file->path, file->size, &content);

    if (rc != 0) {
        sim_fail("damage spoils a read",
                 "%s has enough blocks, but reading its %zu bytes gives %s",
                 file->path, file->size, strerrorname_np(-rc));
    }
}

/* A new mount has nothing cached. */
static void read_files(struct steady *steady)
{
    struct mount *mount =
        mount_new(sim_format("reader%u", ++steady->n_readers), MOUNT_PLAIN);
    struct sim_census *census = sim_census_take();
    struct program *program;

    (void)mount_await(mount, now_ns() + SETUP_NS);
    program = program_new(mount, 0);
    for (unsigned i = 0; i < N_FILES; i++) {
        const struct sample *file = &steady->files[i];

        if (!file->is_removed &&
            is_whole(steady, sim_census_find(census, file->object))) {
            read_file(program, file);
        }
    }
    program_free(program);
    (void)mount_unmount(mount);
    sim_census_free(census);
}

/* ----------------------------------------------------------------- progress */

/* A reader needs no parity, and is given only whole files. */
static bool is_found(const struct steady *steady,
                     const struct wound *wound,
                     const struct counted *object)
{
    return steady->finder != FINDER_READER ||
           (wound->damage->read_ns != NEVER && wound->copy.index < object->k &&
            is_whole(steady, object));
}

/* verdict_condition */
static char *is_rebuilt(const struct claim *,
                        const struct sim_census *census,
                        void *context)
{
    const struct steady *steady = context;

    for (unsigned i = 0; i < steady->n_wounds; i++) {
        const struct copy *copy = &steady->wounds[i].copy;
        const struct counted *object = sim_census_find(census, copy->object);

        if (object != nullptr && object->state == COUNTED_LIVE &&
            is_found(steady, &steady->wounds[i], object) &&
            is_readable(steady, object, copy->stripe) &&
            (find_reachable(steady, object, copy->stripe) >> copy->index & 1) ==
                0) {
            return counted_describe(object, copy->stripe);
        }
    }
    return nullptr;
}

/* verdict_condition. The row of an object stays while a node is down. */
static char *is_deleted(const struct claim *,
                        const struct sim_census *census,
                        void *context)
{
    const struct steady *steady = context;

    for (unsigned i = 0; i < N_FILES; i++) {
        const struct counted *object =
            sim_census_find(census, steady->files[i].object);

        if (steady->files[i].is_removed && object != nullptr) {
            struct spread spread = spread_of(object, 0, COPY_INTACT);

            if (spread_on(&spread, steady->sound) != 0 ||
                (object->state != COUNTED_UNKNOWN && steady->down == nullptr)) {
                return counted_describe(object, 0);
            }
        }
    }
    return nullptr;
}

void steady_check(void)
{
    struct steady steady = { .rng = rng_named("steady", 0),
                             .finder = (enum finder)choose(
                                 "steady.finder", FINDER_FSCK, FINDER_READER) };
    struct program *program = churn_prepare();

    if (sim_cluster.k > 1 && choose_flag("steady.policy", 30)) {
        strengthen_policy(program);
    }
    store_files(&steady, program);
    verdict_await("redundancy does not return", SETUP_NS, is_stored, &steady);
    begin_conditions(&steady);
    wound_files(&steady);
    /* An unlinked file would stay for the grace period of a lost session. */
    for (unsigned i = 0; i < N_FILES; i++) {
        struct sample *file = &steady.files[i];

        file->is_removed = rng_one_in(&steady.rng, 3) &&
                           sys_truncate(program, file->path, 0) == 0;
    }
    if (steady.finder == FINDER_READER) {
        read_files(&steady);
    } else {
        (void)gabion_run(SETUP_NS,
                         steady.finder == FINDER_FSCK ? "fsck" : "scrub --now");
    }
    verdict_await("known damage stays", PROGRESS_NS, is_rebuilt, &steady);
    verdict_await("garbage stays", PROGRESS_NS, is_deleted, &steady);
    end_conditions(&steady);
    churn_remove(program);
}
