/* The attempts of a mount to connect to its cluster. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/memory/group_limit.h"
#include "common/rpc/express/express_budget.h"
#include "fusefs/mount/cache_size.h"
#include "fusefs/mount/mount_impl.h"

#include "client/api/fs_outage.h"

/* The pause between two attempts. */
constexpr int RETRY_PAUSE_MS = 1000;

/* Beside timeout=, an attempt has this long to find a node. */
constexpr int SEARCH_MS = 11000;

static bool is_interrupted(void)
{
    return ops_is_interrupted() || fs_outage_ends_wait();
}

/* The filesystems of Gabion that this process sees, and its own if that is yet
 * to be mounted. */
static size_t count_clients(const struct mount *mount)
{
    struct mountpoint_line *lines = nullptr;
    size_t n_lines = 0;
    size_t n = 0;

    if (mountpoint_list(nullptr, &lines, &n_lines) != 0) {
        log_debug("cannot count the other mounts");
    }
    for (size_t i = 0; i < n_lines; i++) {
        size_t first = 0;

        while (!mountpoint_is_same_filesystem(&lines[first], &lines[i])) {
            first++;
        }
        n += first == i;
    }
    free(lines);
    return mount->succession->is_successor ? MAX(n, 1) : n + 1;
}

static uint64_t fit_cache_size(const struct mount *mount)
{
    uint64_t wanted = mount->options->client.cache_size;
    struct cache_size_limits limits = { .group = group_memory_limit(""),
                                        .n_clients = 1 };
    uint64_t size;

    if (wanted == 0) {
        limits.machine =
            (uint64_t)sysconf(_SC_PHYS_PAGES) * (unsigned)getpagesize();
        limits.n_clients = count_clients(mount);
    }
    size = cache_size_choose(wanted, limits);
    if (size < (wanted != 0 ? wanted : CACHE_SIZE_AUTO_MIN)) {
        log_info("cache_size is lowered to fit the control group's memory "
                 "limit cache_size=%" PRIu64 "M limit=%" PRIu64 "M",
                 size >> 20, limits.group >> 20);
    }
    return size;
}

static int connect_once(struct mount *mount,
                        uint64_t cache_size,
                        struct errmsg *msg)
{
    struct client_config config = options_client_config(mount->options);
    int rc;

    express_budget_enable(mount->options->express);
    config.cache_size = cache_size;
    config.ledger = mount->ledger;
    config.serves_top =
        mount->share.is_shared && !mount->succession->is_successor;
    config.repeats_connect = true; /* so that `hard` logs its reason too */
    if (mount->succession->is_successor) {
        takeover_configure(mount, &config);
    }
    config.description =
        (struct client_description){ .load = &mount->ops.channel.load,
                                     .version = mount->version,
                                     .location = mount->mountpoint };
    msg->text[0] = '\0';
    /* A hard mount would wait for the shard of its directory without end. */
    ops_set_deadline(mount->succession->is_successor
                         ? 0
                         : clock_mono_ms() + SEARCH_MS + config.timeout_ms);
    rc = fs_connect(&config, is_interrupted, &mount->ops.client, msg);
    ops_set_deadline(0);
    if (rc == -EINTR && !mount->succession->is_successor) {
        rc = -ETIMEDOUT;
        errmsg_set(msg, "cannot mount directory '/%s' of the filesystem: %s",
                   config.subdir, err_text(rc));
    }
    return rc;
}

/* Whether the error may only mean that the nodes are not up or have no quorum,
 * or that the clock is not set yet. */
static bool is_transient(int rc)
{
    return rc == -EHOSTUNREACH || rc == -ETIMEDOUT || rc == -EAGAIN ||
           rc == -ERR_NOT_YET_VALID;
}

/* A respawned client keeps trying until the signal thread ends it. */
static bool may_retry(const struct mount *mount, int64_t start_ms)
{
    return mount->succession->is_successor
               ? mount_follows_crash(mount)
               : (mount->options->client.hard && mount->options->names_hard) ||
                     clock_mono_ms() - start_ms < mount->options->retry_ms;
}

/* The mount command keeps running between the attempts. If it exited, as with
 * NFS's `bg`, systemd would fail the mount unit and kill this process. */
int mount_connect(struct mount *mount, struct errmsg *msg)
{
    int64_t start_ms = clock_mono_ms();
    uint64_t cache_size = fit_cache_size(mount);
    struct errmsg logged = { "" };
    int rc = connect_once(mount, cache_size, msg);

    while (is_transient(rc) && may_retry(mount, start_ms)) {
        if (strcmp(msg->text, logged.text) != 0) {
            logged = *msg;
            log_warn("cannot mount yet, retrying mountpoint=%s error=\"%s\"",
                     mount->mountpoint, msg->text);
        }
        if (mount_follows_crash(mount) && mount->saved->damage != nullptr &&
            !mount->options->client.hard) {
            crash_refuse_requests(mount, RETRY_PAUSE_MS);
        } else {
            (void)poll(nullptr, 0, RETRY_PAUSE_MS);
        }
        rc = connect_once(mount, cache_size, msg);
    }
    return rc == 0 && !mount->succession->is_successor
               ? mount_share_decide(mount, msg)
               : rc;
}
