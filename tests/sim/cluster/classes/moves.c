/* A cluster has three SSDs and three hard disks. In each round a user stores an
 * image and many clones of it, perhaps while two nodes are down, and perhaps
 * takes a snapshot or a backup. Another program then takes nearly all of the
 * free space, the nodes return, and the data is told to move. Nodes fail while
 * it does (mishaps.h).
 *
 * No write of the user may fail meanwhile, because the user needs far less than
 * is left. The clones must stay shared. */
#include "tests/sim/cluster/classes/moves.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/backups.h"
#include "tests/sim/cluster/admin/scenario.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/churn.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/classes/mishaps.h"

constexpr unsigned PERCENT = 4;

constexpr uint64_t MIB = UINT64_C(1) << 20;
constexpr unsigned N_NODES = 6;
constexpr uint64_t CAPACITY = 400 * MIB;
constexpr uint64_t RESERVE = CAPACITY / 100;

/* Above the reserve. Moves that cost space stop at 16 or 32 MiB. */
constexpr uint64_t ROOM_MIN = 8 * MIB;
constexpr uint64_t ROOM_MAX = 40 * MIB;

constexpr unsigned N_ROUNDS = 2;
constexpr unsigned N_CLONES = 24;
constexpr uint64_t IMAGE_SIZE = 2 * MIB;
constexpr unsigned PIECE_SIZE = 32768;
constexpr unsigned N_DIRECTORIES = 8;
constexpr unsigned LETTER_SIZE = 100000;
constexpr unsigned N_LETTERS = 12; /* in a round */

#define TIERS "copies:3,ssd --cold ec:2+1,hdd --after 30d"

static struct program *user;
static bool has_backup;
static unsigned n_snapshots;

static void require(int rc, const char *what)
{
    if (rc < 0) {
        sim_fail("call fails without a fault", "%s: %s", what,
                 strerrorname_np(-rc));
    }
}

static struct program *start_user(const char *name)
{
    struct mount *mount = mount_new(name, MOUNT_PLAIN);

    if (!mount_await(mount, now_ns() + SETTLE_NS)) {
        sim_fail("mount fails", "%s", mount->process->last_error);
    }
    return program_new(mount, 0);
}

/* -------------------------------------------------------------------- files */

/* File 0 of a round is its image. The clones are in several directories, and
 * thus perhaps in several shards. The result lasts until the next call. */
static const char *path_of(unsigned round, unsigned file)
{
    static char path[24];

    (void)snprintf(path, sizeof path, "/%u/%u/%u", round, file % N_DIRECTORIES,
                   file);
    return path;
}

/* Write the first `n` pieces of a scattered order, always the same bytes. */
static void write_image(unsigned round, unsigned n)
{
    static uint8_t bytes[IMAGE_SIZE];
    struct rng content = rng_named("image", round);
    int fd = sys_open(user, path_of(round, 0), O_WRONLY | O_CREAT, 0644);

    require(fd, "open");
    rng_fill(&content, bytes, sizeof bytes);
    for (unsigned i = 0; i < n; i++) {
        size_t offset = (size_t)i * 27 * PIECE_SIZE % IMAGE_SIZE;

        require(sys_pwrite(user, fd, bytes + offset, PIECE_SIZE, offset),
                "write");
    }
    require(sys_fsync(user, fd), "fsync");
    require(sys_close(user, fd), "close");
}

static void clone_image(unsigned round)
{
    int from = sys_open(user, path_of(round, 0), O_RDONLY, 0);

    require(from, "open");
    for (unsigned i = 1; i <= N_CLONES; i++) {
        int to = sys_open(user, path_of(round, i), O_WRONLY | O_CREAT, 0644);

        require(to, "open");
        require(sys_copy_range(user, from, 0, to, 0, IMAGE_SIZE), "clone");
        require(sys_close(user, to), "close");
    }
    require(sys_close(user, from), "close");
    require(sys_syncfs(user), "syncfs");
}

static void verify_files(struct rng *rng)
{
    struct program *reader = start_user("reader");

    for (unsigned i = 0; i < 2 * N_ROUNDS; i++) {
        struct rng content = rng_named("image", i / 2);
        const char *path =
            path_of(i / 2, i % 2 * (1 + (unsigned)rng_below(rng, N_CLONES)));

        if (churn_verify(reader, path, IMAGE_SIZE, &content) != 0) {
            sim_fail("synced file is unreadable", "%s", path);
        }
    }
}

/* ------------------------------------------------------------------- checks */

static void write_letters(struct rng *rng)
{
    mishaps_release();
    mishaps_begin_work();
    for (unsigned i = 0; i < N_LETTERS; i++) {
        if (!churn_store(user, "/letter", LETTER_SIZE, rng)) {
            sim_fail("background move makes a write fail", "letter %u", i);
        }
        thread_sleep(rng_scale(rng, SECOND, 4 * SECOND));
    }
    mishaps_end_work();
    mishaps_hold();
}

/* verdict_condition. An image has two codings while some clones lack the room
 * to move. A backup may keep a third, and a snapshot the overwritten pieces.
 * The letters are smaller than one more image. */
static char *are_shared(const struct claim *,
                        const struct sim_census *census,
                        void *context)
{
    unsigned n_images = *(const unsigned *)context;
    uint64_t size = 0;

    for (size_t i = 0; i < census->n_objects; i++) {
        const struct counted *object = &census->objects[i];

        for (size_t j = 0; j < object->n_copies; j++) {
            size += object->state == COUNTED_LIVE
                        ? object->copies[j].size * object->k /
                              (object->k + object->m)
                        : 0;
        }
    }
    return size <= (n_images * (2 + has_backup) + n_snapshots + 1) * IMAGE_SIZE
               ? nullptr
               : sim_format("%u images take %zu bytes", n_images, (size_t)size);
}

/* The loans of a source end some time after its move. */
static void check_sharing(unsigned n_images)
{
    verdict_await("background move unshares clones", SETTLE_NS, are_shared,
                  &n_images);
}

/* verdict_condition */
static char *is_converted(const struct claim *claim,
                          const struct sim_census *,
                          void *)
{
    return claim->n_narrow == 0
               ? nullptr
               : sim_format("%d objects are narrow", (int)claim->n_narrow);
}

/* ------------------------------------------------------------------- rounds */

static void leave_room(uint64_t size)
{
    trace(TRACE_STEPS, "the disks have %u MiB left", (unsigned)(size / MIB));
    for (unsigned i = 0; i < N_NODES; i++) {
        disk_leave(sim_cluster.nodes[i].disk, RESERVE + size);
    }
}

/* Kill two nodes that every shard can do without, and return their set. */
static unsigned begin_outage(struct rng *rng)
{
    unsigned first = (unsigned)rng_below(rng, N_NODES);
    unsigned other = 1 + (unsigned)rng_below(rng, N_NODES - 1);
    unsigned down = 1u << first | 1u << (first + other) % N_NODES;
    struct claim claim;

    (void)gabion_require(SETTLE_NS, "rebalance");
    sim_census_free(verdict_check(&claim));
    for (unsigned i = 0; i < claim.n_shards; i++) {
        unsigned replicas = claim.shards[i].replicas;

        if (2 * __builtin_popcount(replicas & down) >=
            __builtin_popcount(replicas)) {
            return 0;
        }
    }
    for (unsigned i = 0; i < N_NODES; i++) {
        if ((down & 1u << i) != 0) {
            service_hold(&sim_cluster.nodes[i]);
            process_kill(sim_cluster.nodes[i].process);
        }
    }
    report_count("fault.moves_outage");
    return down;
}

static void end_outage(unsigned down)
{
    for (unsigned i = 0; i < N_NODES; i++) {
        if ((down & 1u << i) != 0) {
            service_release(&sim_cluster.nodes[i]);
        }
    }
    services_await();
}

static void store_files(unsigned round, struct rng *rng)
{
    for (unsigned i = 0; i < N_DIRECTORIES; i++) {
        char *directory = sim_format("/%u/%u", round, i);

        require(sys_mkdir(user, directory, 0755), "mkdir");
        free(directory);
    }
    write_image(round, IMAGE_SIZE / PIECE_SIZE);
    clone_image(round);
    if (rng_one_in(rng, 2)) {
        (void)gabion_require(SETTLE_NS, "snapshot create / s%u", round);
        n_snapshots++;
        write_image(round, (unsigned)rng_below(rng, IMAGE_SIZE / PIECE_SIZE));
    }
    if (!has_backup && rng_one_in(rng, 3)) {
        has_backup = true;
        (void)backups_attempt(rng);
    }
}

static void order_move(unsigned round, bool has_tiers, struct rng *rng)
{
    static const char *const policies[] = { "copies:3", "ec:5+1", "ec:2+2",
                                            "ec:2+1,hdd", TIERS };

    if (has_tiers) {
        (void)gabion_require(SETTLE_NS, "tier /%u --hot", round);
    } else {
        (void)gabion_require(SETTLE_NS, "policy /%u %s -R", round,
                             PICK(rng, policies));
    }
}

static void run_round(unsigned round, struct rng *rng)
{
    bool has_tiers = rng_one_in(rng, 3);
    bool has_outage =
        !has_tiers && !sim_cluster.is_strict && !rng_one_in(rng, 3);
    char *directory = sim_format("/%u", round);
    unsigned down;

    require(sys_mkdir(user, directory, 0755), "mkdir");
    require(sys_syncfs(user), "syncfs");
    (void)gabion_require(SETTLE_NS, "policy %s %s", directory,
                         has_tiers ? TIERS : "ec:4+2");
    down = has_outage ? begin_outage(rng) : 0;
    store_files(round, rng);
    if (has_tiers) {
        (void)gabion_require(SETTLE_NS, "tier %s --cold --wait", directory);
    }
    leave_room((uint64_t)rng_scale(rng, ROOM_MIN, ROOM_MAX));
    end_outage(down);
    if (down == 0 || rng_one_in(rng, 3)) {
        order_move(round, has_tiers, rng);
    }
    write_letters(rng);
    check_sharing(round + 1);
    leave_room(CAPACITY);
    verdict_await("narrow data is not converted", SETTLE_NS, is_converted,
                  nullptr);
    free(directory);
}

bool moves_are_chosen(void)
{
    return choose_flag("run.moves",
                       scenario_is_requested() || choices_are_overridden("run.")
                           ? 0
                           : PERCENT);
}

void moves_scenario_run(void)
{
    struct rng rng = rng_named("moves", 0);

    mishaps_spare_time();
    cluster_form_plain(N_NODES, CAPACITY);
    (void)gabion_require(SETTLE_NS, "config set dead_after 1h");
    (void)gabion_require(SETTLE_NS, "node class 1 2 3 ssd");
    (void)gabion_require(SETTLE_NS, "node class 4 5 6 hdd");
    mounts_set_seeds(sim_cluster.seeds);
    user = start_user("user");
    mishaps_start();
    for (unsigned i = 0; i < N_ROUNDS; i++) {
        run_round(i, &rng);
    }
    write_letters(&rng);
    check_sharing(N_ROUNDS);
    verify_files(&rng);
}
