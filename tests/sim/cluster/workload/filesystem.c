#include "tests/sim/cluster/workload/filesystem.h"

#include <errno.h>

#include "tests/sim/cluster/workload/errors.h"
#include "tests/sim/cluster/workload/redundancy.h"
#include "tests/sim/cluster/workload/tree.h"

void filesystem_stat(struct actor *actor)
{
    const char *path = tree_pick_top(actor)->directory.path;
    struct call *call = actor_begin(actor, "statfs %s", path);
    struct statvfs stat;
    int rc = sys_statfs(actor->program, path, &stat);

    /* mount.md: this call times out even with `hard`. */
    if (rc == -ETIMEDOUT && redundancy_may_lack_nodes(call->begin_ns)) {
        actor_fail(actor, call, nullptr, rc);
    } else if (actor_end(actor, call, nullptr, rc) &&
               (stat.f_bavail > stat.f_bfree || stat.f_bfree > stat.f_blocks ||
                stat.f_ffree > stat.f_files || stat.f_ffree == 0 ||
                stat.f_frsize == 0 || stat.f_namemax != NAME_MAX)) {
        sim_fail(
            "wrong statfs",
            "%s: %lu blocks, %lu free, %lu available; %lu inodes, %lu free",
            actor->mount->name, stat.f_blocks, stat.f_bfree, stat.f_bavail,
            stat.f_files, stat.f_ffree);
    }
}

/* It also reports what the mount has lost at any earlier time, of any file. */
void filesystem_sync(struct actor *actor)
{
    const struct call all = { .mount = actor->mount,
                              .is_change = true,
                              .has_own_files = true };
    struct call *call = actor_begin(actor, "syncfs");
    int rc = sys_syncfs(actor->program);

    if (error_is_allowed(&all, nullptr, rc) ||
        (rc == -EIO && calls_were_at_risk())) {
        actor_fail(actor, call, nullptr, rc);
    } else if (actor_end(actor, call, nullptr, rc)) {
        calls_sync_mount(call);
    }
}
