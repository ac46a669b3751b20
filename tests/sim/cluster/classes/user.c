#include "tests/sim/cluster/classes/user.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/audit/churn.h"
#include "tests/sim/cluster/audit/copies.h"

constexpr unsigned SMALL_SIZE = 16000;
constexpr int LARGE_SIZE_MIN = 70000;
constexpr int LARGE_SIZE_MAX = 400000;
constexpr int64_t MOUNT_NS = 60 * SECOND;

/* A leader remembers for 5 s that too few replicas had room, and a mount avoids
 * a node that was full or down for a moment. */
constexpr int64_t AFTERMATH_NS = 6 * SECOND;

/* The first ones are those of enum sim_class. */
enum {
    TIERED = N_CLASSES,
    N_DIRECTORIES,
};

struct stored {
    char path[24];
    size_t size;
};

static const char *const directories[] = { "/hdd", "/ssd", "/tiered" };
static struct tier tiers[N_CLASSES];
static struct program *writer;
static struct stored *files; /* owned */
static size_t n_files;
static int64_t refusals_end_ns;

static struct mount *start_mount(const char *name)
{
    struct mount *mount = mount_new(name, MOUNT_PLAIN);

    if (!mount_await(mount, now_ns() + MOUNT_NS)) {
        sim_fail("full class stops the metadata", "a new mount fails: %s",
                 mount->process->last_error);
    }
    return mount;
}

/* ------------------------------------------------------------------ writing */

/* tiers.md, "A full or failed hot tier": new data may spill, except while the
 * cold policy lacks the nodes or the space for a write. */
static enum prospect predict(unsigned directory, size_t size)
{
    enum prospect metadata = room_for_metadata();
    enum prospect blocks = room_for_blocks(&tiers[MIN(directory, CLASS_SSD)]);

    if (directory == TIERED && room_has_full_node(CLASS_HDD)) {
        blocks = MAX(blocks, room_for_code(&tiers[CLASS_HDD]));
    }
    return size <= SMALL_SIZE ? metadata : MAX(metadata, blocks);
}

static int store(const struct stored *file)
{
    static uint8_t bytes[LARGE_SIZE_MAX];
    struct rng content = rng_named(file->path, 0);
    int fd = sys_open(writer, file->path, O_WRONLY | O_CREAT, 0644);
    int rc = fd;

    if (fd < 0) {
        return fd;
    }
    rng_fill(&content, bytes, file->size);
    for (size_t done = 0; rc >= 0 && done < file->size; done += (size_t)rc) {
        rc = sys_pwrite(writer, fd, bytes + done, file->size - done, done);
    }
    rc = rc < 0 ? rc : sys_fsync(writer, fd);
    (void)sys_close(writer, fd);
    return rc;
}

static void remove_file(struct program *program, const char *path, int allowed)
{
    int rc = sys_unlink(program, path);

    if (rc != 0 && rc != allowed) {
        sim_fail("full class stops the metadata", "unlink %s: %s", path,
                 strerrorname_np(-rc));
    }
}

static void check_failure(const struct stored *file,
                          enum prospect prospect,
                          int rc)
{
    if (prospect != PROSPECT_SUCCESS) {
        refusals_end_ns = now_ns() + AFTERMATH_NS;
    }
    if (prospect != PROSPECT_NO_NODES &&
        (rc != -ENOSPC || now_ns() > refusals_end_ns)) {
        sim_fail(room_is_exhausted() ? "full class stops the metadata"
                                     : "write fails in spite of room",
                 "%s with %zu bytes: %s", file->path, file->size,
                 strerrorname_np(-rc));
    }
    report_count("classes.refused");
}

/* Returns whether the file was stored. It is then the last of `files`. */
static bool write_file(unsigned directory, size_t size)
{
    static unsigned n_begun;
    enum prospect before = predict(directory, size);
    struct stored file = { .size = size };
    int rc;

    if (before == PROSPECT_NO_NODES) {
        return false;
    }
    (void)snprintf(file.path, sizeof file.path, "%s/%u", directories[directory],
                   n_begun++);
    rc = store(&file);
    if (rc != 0) {
        enum prospect after = predict(directory, size);

        check_failure(&file, MAX(before, after), rc);
        remove_file(writer, file.path, -ENOENT);
        return false;
    }
    files = grown(files, n_files, sizeof *files);
    files[n_files++] = file;
    return true;
}

static size_t draw_size(struct rng *rng)
{
    return (size_t)rng_scale(rng, LARGE_SIZE_MIN, LARGE_SIZE_MAX);
}

void user_write(struct rng *rng)
{
    unsigned first = (unsigned)rng_below(rng, N_DIRECTORIES);

    for (unsigned i = 0; i < N_DIRECTORIES; i++) {
        (void)write_file((first + i) % N_DIRECTORIES, draw_size(rng));
    }
}

void user_check_tier(bool is_cold, struct rng *rng)
{
    const char *other = is_cold ? "hot_bytes" : "cold_bytes";
    const struct process *command;
    json_t *report;

    if (!write_file(TIERED, LARGE_SIZE_MAX - rng_below(rng, SMALL_SIZE))) {
        return;
    }
    command =
        gabion_require(SETTLE_NS, "tier %s --json", files[n_files - 1].path);
    report = gabion_json(command);
    if (json_integer_value(json_object_get(report, other)) != 0) {
        sim_fail("new data is in the wrong tier", "%s", command->output);
    }
    json_decref(report);
    report_count("classes.new_data_is_%s", is_cold ? "cold" : "hot");
}

void user_write_small(uint64_t size, struct rng *rng)
{
    unsigned directory = (unsigned)rng_below(rng, N_DIRECTORIES);

    while (size >= SMALL_SIZE && write_file(directory, SMALL_SIZE)) {
        size -= SMALL_SIZE;
    }
}

/* --------------------------------------------------------------- new mounts */

static void unmount(struct mount *mount, struct program *program)
{
    int rc;

    program_free(program);
    rc = mount_unmount(mount);
    if (rc != 0) {
        sim_fail("unmount fails", "%s: %s", mount->name, strerrorname_np(-rc));
    }
}

void user_remove(struct rng *rng)
{
    struct mount *mount = start_mount("remover");
    struct program *program = program_new(mount, 0);

    if (n_files > 0) {
        struct stored *file = &files[rng_below(rng, n_files)];

        remove_file(program, file->path, 0);
        *file = files[--n_files];
    }
    unmount(mount, program);
}

void user_verify(void)
{
    struct mount *mount = start_mount("reader");
    struct program *program = program_new(mount, 0);

    for (size_t i = 0; i < n_files; i++) {
        struct rng content = rng_named(files[i].path, 0);
        int rc = churn_verify(program, files[i].path, files[i].size, &content);

        if (rc != 0) {
            sim_fail("synced file is unreadable", "%s: %s", files[i].path,
                     strerrorname_np(-rc));
        }
    }
    unmount(mount, program);
}

/* ----------------------------------------------------------------- policies */

/* Most policies use all nodes of their class. Returns the policy as text. */
static char *choose_tier(enum sim_class class)
{
    struct rng rng = rng_named("tier", class);
    struct tier *tier = &tiers[class];
    unsigned width = room_count_nodes(class);

    width -= width > 2 && rng_one_in(&rng, 4);
    tier->class = class;
    tier->m = 1 + (width > 2 && rng_one_in(&rng, 2));
    tier->k = width - tier->m;
    return sim_format("ec:%u+%u,%s", tier->k, tier->m, class_names[class]);
}

const struct tier *user_tier(enum sim_class class)
{
    return &tiers[class];
}

void user_start(void)
{
    char *policies[] = { choose_tier(CLASS_HDD), choose_tier(CLASS_SSD),
                         nullptr };

    policies[TIERED] = sim_format("%s --cold %s --after 30d",
                                  policies[CLASS_SSD], policies[CLASS_HDD]);
    mounts_set_seeds(sim_cluster.seeds);
    writer = program_new(start_mount("writer"), 0);
    for (unsigned i = 0; i < N_DIRECTORIES; i++) {
        if (sys_mkdir(writer, directories[i], 0755) != 0 ||
            sys_syncfs(writer) != 0) {
            sim_fail("call fails without a fault", "mkdir %s", directories[i]);
        }
        (void)gabion_require(SETTLE_NS, "policy %s %s", directories[i],
                             policies[i]);
        free(policies[i]);
    }
}
