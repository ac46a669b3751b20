/* The sums of `gabion du`, and quotas (docs/quotas.md). */
#include <inttypes.h>
#include <stdlib.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/features/manifest.h"

constexpr int CHUNK_BYTES = 8192;

/* -------------------------------------------------------------------- usage */

static bool has_usage(struct episode *episode, const struct manifest *tree)
{
    json_t *du = json_loads(
        episode_gabion(episode, 0, "du %s --depth 1 --users --json", tree->top),
        0, nullptr);
    json_int_t size = json_integer_value(json_object_get(du, "bytes"));
    json_int_t n_files = json_integer_value(json_object_get(du, "files"));

    json_decref(du);
    for (size_t i = 1; i < tree->n; i++) {
        const struct stat *stat = &tree->items[i].stat;
        size_t first = 0;

        while (tree->items[first].stat.st_ino != stat->st_ino) {
            first++;
        }
        n_files -= first == i;
        size -= first == i && S_ISREG(stat->st_mode) ? stat->st_size : 0;
    }
    trace(TRACE_STEPS, "du exceeds the walk by %lld bytes and %lld files", size,
          n_files);
    return size == 0 && n_files == 0;
}

static void run_usage(struct episode *episode)
{
    for (unsigned i = 0; i < 2; i++) {
        int64_t since_ns;

        episode->kept =
            manifest_change(episode, episode->path, CHANGES_NO_HOLES);
        since_ns = now_ns();
        while (episode_waits(episode, since_ns, "du stays wrong") &&
               !has_usage(episode, episode->kept)) {
        }
    }
}

/* ------------------------------------------------------------------- quotas */

struct filling {
    int64_t limit; /* in chunks */
    int64_t n_written;
};

/* A user or a group has the quota in some episodes. */
static bool is_by_directory(const struct episode *episode)
{
    return episode->uid % 4 < 2;
}

static const char *subject_of(const struct episode *episode)
{
    return is_by_directory(episode)
               ? episode_path(episode, "limited")
               : sim_format("--%s %u", episode->uid % 2 == 0 ? "user" : "group",
                            episode->uid);
}

static void fill(struct episode *episode, unsigned user, void *context)
{
    struct filling *filling = context;
    struct program *program = episode_writer(episode, user);
    const char *path = episode_path(episode, "limited/%u", user);
    uint8_t *bytes = episode_bytes(episode, CHUNK_BYTES);
    int fd = MUST(episode, sys_open(program, path, O_WRONLY | O_CREAT, 0644));

    MUST(episode, sys_chown(program, path, episode->uid, episode->uid));
    for (int64_t i = 0; i <= filling->limit && !episode->is_abandoned; i++) {
        int rc = sys_pwrite(program, fd, bytes, CHUNK_BYTES, i * CHUNK_BYTES);

        if (rc == -EDQUOT) {
            break;
        }
        (void)episode_check(episode, rc, CHUNK_BYTES, "sys_pwrite");
        filling->n_written++;
    }
    MUST(episode, sys_fsync(program, fd));
    MUST(episode, sys_close(program, fd));
    free(bytes);
}

/* Bring a file of one chunk under the quota. */
static int bring_in(struct episode *episode,
                    struct program *program,
                    bool links)
{
    const char *file = episode_path(episode, "outside/file");
    const char *inside = episode_path(episode, "limited/inside");

    if (!is_by_directory(episode)) {
        return sys_chown(program, file, episode->uid, episode->uid);
    }
    return links ? sys_link(program, file, inside)
                 : sys_rename(program, episode_path(episode, "outside"), inside,
                              0);
}

/* A removed file counts until it is closed. */
static void check_full(struct episode *episode)
{
    struct mount *gateway = episode_gateway(episode);
    struct program *program = episode_writer(episode, 0);
    bool links = rng_one_in(&episode->rng, 2);
    int fds[EPISODE_USERS];
    struct statvfs space;

    MUST(episode,
         sys_statfs(program, episode_path(episode, "limited"), &space));
    if (gateway != nullptr) {
        EXPECT(episode, gateway_run(gateway, "objects_charge", episode),
               -EDQUOT);
    }
    for (unsigned i = 0; i < EPISODE_USERS; i++) {
        const char *path = episode_path(episode, "limited/%u", i);

        fds[i] = MUST(episode, sys_open(program, path, O_RDONLY, 0));
        MUST(episode, sys_unlink(program, path));
    }
    if (!episode->is_abandoned) {
        unsigned user = (unsigned)rng_below(&episode->rng, EPISODE_USERS);
        int rc = bring_in(episode, episode_writer(episode, user), links);

        episode->is_abandoned = rc == 0 && episode_has_faults(episode);
        (void)episode_check(episode, rc, -EDQUOT, "bring_in");
    }
    for (unsigned i = 0; i < EPISODE_USERS; i++) {
        MUST(episode, sys_close(program, fds[i]));
    }
    for (int64_t since_ns = now_ns();
         episode_waits(episode, since_ns, "room does not return");) {
        int rc = bring_in(episode, program, links);

        if (rc != -EDQUOT) {
            (void)episode_check(episode, rc, 0, "bring_in");
            break;
        }
    }
}

static void run_quota(struct episode *episode)
{
    struct filling filling = { .limit = rng_scale(&episode->rng, 2, 60) };
    struct program *program = episode_writer(episode, 0);
    const char *file = episode_path(episode, "outside/file");

    MUST(episode, sys_mkdir(program, episode_path(episode, "limited"), 0755));
    MUST(episode, sys_mkdir(program, episode_path(episode, "outside"), 0755));
    episode_write(episode, program, file, CHUNK_BYTES, 0);
    MUST(episode,
         sys_link(program, file, episode_path(episode, "outside/link")));
    episode_sync(episode);
    episode_gabion(episode, 0, "quota set %s --bytes %" PRId64 " --files 100",
                   subject_of(episode), filling.limit * CHUNK_BYTES);
    episode_share(episode, fill, &filling);
    episode_sync(episode);
    /* "Limits": writes can exceed it during an outage. */
    episode_claim(
        episode,
        filling.n_written == filling.limit ||
            (filling.n_written > filling.limit && episode_has_faults(episode)),
        "wrong amount fits", "%" PRId64 " of %" PRId64 " chunks",
        filling.n_written, filling.limit);
    check_full(episode);
    episode_gabion(episode, 0, "quota list");
}

static void clear_quota(struct episode *episode)
{
    (void)gabion_run(NEVER, "quota remove %s", subject_of(episode));
}

const struct feature feature_usage = { "usage", 20, run_usage, nullptr };
const struct feature feature_quota = { "quota", 25, run_quota, clear_quota };
