/* Chooses how a mount notices syncfs(2) (docs/design/sync.md). */
#include <errno.h>

#include "common/log.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/sync_gate.h"

/* A sleep_notice_cb. */
static void suspend_gate(void *gate, bool is_imminent)
{
    sync_gate_suspend(gate, is_imminent);
}

static bool gets_requests(const struct mount *mount)
{
    const struct channel *channel = &mount->ops.channel;

    return channel->has_syncfs || (mount->own.device_major != 0 &&
                                   fuseblk_gets_syncfs(channel->minor));
}

static int start_gate(struct mount *mount, void (*done)(void *mount))
{
    struct sync_gate *gate = mount->ops.channel.gate;
    const struct sync_gate_config config = {
        .device = mount_device(mount),
        .is_lazy = mount_is_read_only(mount) && !mount->share.is_shared &&
                   !mount->succession->is_successor,
        .is_needed = mount->succession->is_successor,
        .tested = done,
        .context = mount,
    };
    int rc = config.device != 0
                 ? sleep_notice_new(suspend_gate, gate, &mount->sleep_notice)
                 : -ENOENT;

    return rc == 0 || rc == -EOPNOTSUPP ? sync_gate_start(gate, &config) : rc;
}

void mount_sync_start(struct mount *mount, void (*done)(void *mount))
{
    if (mount->options->syncfs != OPTION_NO && !gets_requests(mount) &&
        !mount->ops.channel.refuses_changes) {
        int rc = start_gate(mount, done);

        if (rc == 0) {
            return;
        }
        log_debug("syncfs does not wait for this mount error=\"%s\"",
                  err_text(rc));
        saver_set_eager(&mount->ops.saver, true);
    }
    if (done != nullptr) {
        done(mount);
    }
}

void mount_sync_end(struct mount *mount)
{
    sync_gate_stop(mount->ops.channel.gate);
    sleep_notice_free(mount->sleep_notice);
    mount->sleep_notice = nullptr;
    sync_gate_free(mount->ops.channel.gate);
    mount->ops.channel.gate = nullptr;
}
