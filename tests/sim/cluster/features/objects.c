/* Episodes of gateways (client/api/fs_whole.h). They do nothing in a run that
 * has no gateway. */
#include "tests/sim/cluster/features/image_objects.h"
#include "tests/sim/cluster/features/manifest.h"

#include "client/api/fs_whole.h"

#define PORTABLE_XATTR "trusted.gabion.s3"

/* A mount can copy the annotation, as `cp -a` does. */
static void run_objects(struct episode *episode)
{
    struct mount *gateway = episode_gateway(episode);
    const char *copy = episode_path(episode, "copy");
    struct program *program = episode_reader(episode);
    char value[4096];
    int size;

    if (gateway == nullptr) {
        return;
    }
    MUST(episode, gateway_run(gateway, "objects_assemble", episode));
    size = MUST(episode, sys_getxattr(program, episode_path(episode, "whole"),
                                      PORTABLE_XATTR, value, sizeof value));
    program = episode_writer(episode, 0);
    episode_write(episode, program, copy, 100, 0);
    MUST(episode, sys_setxattr(program, copy, PORTABLE_XATTR, value, size, 0));
    episode_sync(episode);
    MUST(episode, sys_getxattr(episode_reader(episode), copy, PORTABLE_XATTR,
                               value, sizeof value));
    episode->kept = manifest_read(episode, program, episode->path);
}

static void run_prefixes(struct episode *episode)
{
    struct mount *gateway = episode_gateway(episode);

    if (gateway != nullptr) {
        MUST(episode, gateway_run(gateway, "objects_spread", episode));
        episode->kept =
            manifest_read(episode, episode_reader(episode), episode->path);
    }
}

/* This goes on after errors, whose outcome is unknown. */
static void count(struct episode *episode, unsigned user, void *counter)
{
    for (unsigned i = 0; i < 8 + user; i++) {
        int rc =
            gateway_run(episode_gateway(episode), "objects_count", counter);
        /* A mutex ends with its session, and a failed change may be late. */
        bool is_overtaken =
            rc == FS_CONDITION_FAILED && episode_has_faults(episode);

        if (!is_overtaken && !episode_allows_error(episode, rc)) {
            (void)episode_check(episode, rc, 0, "objects_count");
        }
        thread_sleep(rng_scale(&episode->rng, MICROSECOND, SECOND));
    }
}

static void run_counter(struct episode *episode)
{
    struct counter counter = { .episode = episode };

    counter.is_annotation = rng_one_in(&episode->rng, 2);
    counter.takes_mutex = rng_one_in(&episode->rng, 2);
    if (episode_gateway(episode) != nullptr) {
        episode_share(episode, count, &counter);
    }
}

/* docs/s3-retention.md */
static void run_retention(struct episode *episode)
{
    struct mount *gateway = episode_gateway(episode);
    const char *locked = episode_path(episode, "locked");
    const char *file = episode_path(episode, "locked/file");
    const char *moved = episode_path(episode, "moved");
    struct program *program = episode_writer(episode, 0);
    int rc = -EPERM;

    if (gateway == nullptr) {
        return;
    }
    MUST(episode, sys_mkdir(program, locked, 0755));
    MUST(episode, gateway_run(gateway, "objects_retain", episode));
    EXPECT(episode, sys_unlink(program, file), -EPERM);
    EXPECT(episode, sys_truncate(program, file, 0), -EPERM);
    EXPECT(episode, sys_rename(program, locked, moved, 0), -EPERM);
    MUST(episode, gateway_run(gateway, "objects_release", episode));
    for (int64_t since_ns = now_ns();
         rc == -EPERM &&
         episode_waits(episode, since_ns, "period does not end");) {
        rc = sys_unlink(program, file);
    }
    (void)episode_check(episode, rc, 0, "sys_unlink");
    MUST(episode, gateway_run(gateway, "objects_unpin", episode));
    MUST(episode, sys_rename(program, locked, moved, 0));
}

static void clear_retention(struct episode *episode)
{
    struct mount *gateway = episode_gateway(episode);

    if (gateway != nullptr && episode->is_abandoned) {
        (void)gateway_run(gateway, "objects_release", episode);
    }
}

const struct feature feature_objects = { "objects", 30, run_objects, nullptr };
const struct feature feature_prefixes = { "prefixes", 40, run_prefixes,
                                          nullptr };
const struct feature feature_counter = { "counter", 25, run_counter, nullptr };
const struct feature feature_retention = { "retention", 20, run_retention,
                                           clear_retention };
