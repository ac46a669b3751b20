#include "tests/sim/cluster/features/features.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/features/manifest.h"
#include "tests/sim/cluster/run/lane.h"

constexpr unsigned FIRST_UID = 70000;
constexpr int64_t CLEAR_NS = 120 * SECOND;
constexpr int64_t RETRY_NS = 5 * SECOND;

static const struct feature *const features[] = {
    &feature_locks,    &feature_diff,       &feature_restore,
    &feature_rollback, &feature_backup,     &feature_convert,
    &feature_usage,    &feature_quota,      &feature_trash,
    &feature_expiry,   &feature_schedule,   &feature_objects,
    &feature_counter,  &feature_retention,  &feature_policy,
    &feature_access,   &feature_directory,  &feature_stream,
    &feature_prefixes, &feature_stat,       &feature_replace,
    &feature_calls,    &feature_wrong_date,
};

constexpr size_t N_FEATURES = sizeof features / sizeof(void *);

static const struct feature *chosen[N_FEATURES];
static unsigned n_chosen;
static struct episode *newest;
static bool is_running;
static struct wait_queue ended;

static bool has_periods(const struct feature *feature)
{
    return feature == &feature_trash || feature == &feature_expiry ||
           feature == &feature_schedule || feature == &feature_retention ||
           feature == &feature_wrong_date;
}

/* It is a volume, so that its snapshots keep no other data. */
void features_prepare(void)
{
    bool has_features = choose_flag("op.features", 50);

    for (size_t i = 0; i < N_FEATURES && has_features; i++) {
        char *flag = sim_format("op.feature.%s", features[i]->name);

        /* A lock that begins under the wrong date would last a month. */
        if (choose_flag(flag, features[i]->percent) &&
            (features[i] != &feature_wrong_date ||
             !sim_cluster.needs_right_time)) {
            chosen[n_chosen++] = features[i];
            sim_cluster.needs_right_time |= has_periods(features[i]);
        }
        free(flag);
    }
    if (n_chosen > 0) {
        (void)gabion_require(CLEAR_NS, "volume create " FEATURES_DIRECTORY);
    }
}

/* ----------------------------------------------------------------- episodes */

static void add_users(struct episode *episode,
                      struct mount *first,
                      struct mount *second)
{
    episode->users[0] =
        (struct episode_user){ program_new(first, 0), first, NEVER };
    episode->users[1] =
        (struct episode_user){ program_new(second, 0), second, NEVER };
}

static void remove_users(struct episode *episode)
{
    program_free(episode->users[0].program);
    program_free(episode->users[1].program);
}

static void run_episode(struct rng rng)
{
    struct episode *episode = sim_alloc(sizeof *episode);
    unsigned n_mounts = EPISODE_USERS;
    unsigned first;

    while (n_mounts < mounts_count() &&
           mounts_get(n_mounts)->kind != MOUNT_GATEWAY) {
        n_mounts++;
    }
    first = (unsigned)rng_below(&rng, n_mounts);
    episode->feature = chosen[rng_below(&rng, n_chosen)];
    episode->uid = FIRST_UID + (uid_t)rng_below(&rng, 1000000000);
    episode->path = sim_format(FEATURES_DIRECTORY "/%s-%u",
                               episode->feature->name, episode->uid);
    episode->rng = rng;
    episode->began_ns = now_ns();
    episode->next = newest;
    newest = episode;

    add_users(episode, mounts_get(first), mounts_get((first + 1) % n_mounts));
    MUST(episode, sys_mkdir(episode_writer(episode, 0), episode->path, 0755));
    episode_sync(episode);
    episode->feature->run(episode);
    episode_sync(episode);
    remove_users(episode);
    report_count("feature.%s.%s", episode->feature->name,
                 episode->is_abandoned ? "abandoned" : "done");
}

static void run_lane(void *lane)
{
    struct rng rng;

    while (lane_next(lane, &rng)) {
        run_episode(rng);
    }
    is_running = false;
    thread_wake_all(&ended);
}

void features_start(int64_t end_ns)
{
    is_running = n_chosen > 0;
    if (is_running) {
        int64_t gap_ns = choose_scale("features.gap_s", 5, 15) * SECOND;

        (void)thread_start(nullptr, "features", run_lane,
                           lane_new("features", gap_ns, end_ns));
    }
}

/* ----------------------------------------------------------------- clearing */

static bool delete_snapshot(const json_t *snapshot)
{
    const json_t *holds = json_object_get(snapshot, "holds");
    char *name =
        sim_format("--number %lld %s@%s",
                   json_integer_value(json_object_get(snapshot, "number")),
                   json_string_value(json_object_get(snapshot, "path")),
                   json_string_value(json_object_get(snapshot, "name")));
    int status;

    for (size_t i = 0; i < json_array_size(holds); i++) {
        (void)gabion_run(CLEAR_NS, "snapshot release %s %s", name,
                         json_string_value(json_array_get(holds, i)));
    }
    status = gabion_run(CLEAR_NS, "snapshot delete %s", name)->status;
    free(name);
    return status == 0;
}

/* Locks and retention periods may still have to end. */
static void await_retry(int64_t began_ns, const char *check, const char *detail)
{
    if (now_ns() - began_ns > CLEAR_NS) {
        sim_fail(check, "%s", detail);
    }
    thread_sleep(RETRY_NS);
}

static void delete_snapshots(void)
{
    for (int64_t began_ns = now_ns();;) {
        const struct process *command = gabion_require(
            CLEAR_NS, "snapshot list " FEATURES_DIRECTORY " --json");
        json_t *list = gabion_json(command);
        const json_t *snapshots = json_object_get(list, "snapshots");
        bool is_done = true;

        for (size_t i = 0; i < json_array_size(snapshots); i++) {
            is_done &= delete_snapshot(json_array_get(snapshots, i));
        }
        json_decref(list);
        if (is_done) {
            return;
        }
        await_retry(began_ns, "snapshot cannot be deleted", command->output);
    }
}

/* chattr -R =. Errors show in the removal.
 * NOLINTNEXTLINE(misc-no-recursion): as deep as the tree */
static void clear_flags(struct program *program, const char *path)
{
    int fd = sys_open(program, path, O_RDONLY, 0);
    struct sys_entry *entries;
    int n = sys_list(program, path, &entries);

    if (fd >= 0) {
        (void)sys_set_flags(program, fd, 0);
        (void)sys_close(program, fd);
    }
    for (int i = 0; i < n; i++) {
        char *below = sim_format("%s/%s", path, entries[i].name);

        clear_flags(program, below);
        free(below);
    }
    free(entries);
}

static void remove_all(struct mount *mount, const char *path)
{
    struct program *program = program_new(mount, 0);
    int64_t began_ns = now_ns();

    for (const struct episode *episode = newest; episode != nullptr;
         episode = episode->next) {
        if (episode->feature == &feature_calls) {
            clear_flags(program, episode->path);
        }
    }
    while (remove_tree(program, path) != 0) {
        await_retry(began_ns, "tree cannot be removed", path);
    }
    (void)sys_fsync(program, sys_open(program, "/", O_RDONLY, 0));
    program_free(program);
}

void features_finish(void)
{
    while (is_running) {
        (void)thread_wait(&ended, NEVER);
    }
    for (struct episode *episode = newest; episode != nullptr;
         episode = episode->next) {
        if (episode->feature->clear != nullptr) {
            episode->feature->clear(episode);
        }
    }
    if (newest != nullptr) {
        delete_snapshots();
    }
}

void features_verify(struct mount *mount)
{
    for (struct episode *episode = newest; episode != nullptr;
         episode = episode->next) {
        if (episode->verify != nullptr) {
            struct program *program = program_new(mount, 0);

            episode->verify(episode, program);
            program_free(program);
        }
        if (episode->is_abandoned || episode->kept == nullptr) {
            continue;
        }
        add_users(episode, mount, mount);
        (void)manifest_expect(episode, episode->kept, episode->kept->top);
        remove_users(episode);
        if (episode->is_abandoned) {
            sim_fail("synced tree is unreadable", "%s", episode->kept->top);
        }
    }
}

void features_remove(struct mount *mount)
{
    if (n_chosen > 0) {
        remove_all(mount, FEATURES_DIRECTORY);
        (void)gabion_run(CLEAR_NS, "trash empty " FEATURES_DIRECTORY);
    }
}
