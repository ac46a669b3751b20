#include "transfer/mirror/mirror_freeze.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>

#include "cli/admin/mount_list.h"
#include "cluster/map/id_list.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"

constexpr int DRAIN_MS = 60000;
constexpr int POLL_MS = 200;

/* A mount that is idle for longer is about to time out. If its session then
 * ends, it looks like one that has sent its changes and has been unmounted. */
constexpr int IDLE_MS_MAX = 10000;

/* Get the version of a map in which the volume is draining. */
static int find_version(const struct site *site,
                        uint64_t *ret_version,
                        struct errmsg *msg)
{
    struct site now;
    int rc = site_open(&now, &site->address, site->root, msg);

    if (rc == 0 && now.map->is_draining[ino_realm(site->root)]) {
        *ret_version = now.map->version;
    } else if (rc == 0) {
        errmsg_set(msg, "a node of the source has an outdated cluster map");
        rc = -EAGAIN;
    }
    site_close(&now);
    return rc;
}

/* A new leader lets every silent session become dormant, also that of a dead
 * gateway or command. Only its leases tell whether it is a mount's. */
static bool is_unknown(const Gabion__MountInfo *mount)
{
    return mount->is_dormant && !mount->evicted && mount->report->pid == 0;
}

static void describe(const Gabion__MountInfo *mount, struct errmsg *msg)
{
    errmsg_set(
        msg, "the %smount %" PRIu64 " on %s has not sent its cached changes",
        mount->is_dormant ? "dormant " : "", mount->report->id, mount->host);
}

/* A gateway replies only after its change is committed. Without a pid, there is
 * no report yet. */
static bool may_have_changes(const Gabion__MountInfo *mount, uint64_t version)
{
    const Gabion__MountReport *report = mount->report;

    return !mount->evicted && report->drained_version < version &&
           (report->kind == GABION__MOUNT_KIND__MOUNT_FUSE || report->pid == 0);
}

static bool is_unresponsive(const Gabion__MountInfo *mount)
{
    return mount->is_dormant ||
           (mount->report->pid != 0 && mount->idle_ms > IDLE_MS_MAX);
}

/* With `is_forced`, only a dormant mount is not waited for.
 * Errors: also -EAGAIN a mount has yet to confirm; -EBUSY it is unresponsive */
static int check_mounts(const struct site *site,
                        uint64_t version,
                        bool is_forced,
                        struct errmsg *msg)
{
    Gabion__ListMountsReply *list;
    int rc = mount_list_fetch_all(site->cluster.rpc, site->map,
                                  clock_mono_ms() + DRAIN_MS, &list, msg);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < list->n_mount; i++) {
        const Gabion__MountInfo *mount = list->mount[i];
        bool is_awaited =
            is_forced ? !mount->is_dormant : !is_unresponsive(mount);

        if (!may_have_changes(mount, version) || is_unknown(mount)) {
            continue;
        }
        describe(mount, msg);
        rc = is_awaited ? -EAGAIN : -EBUSY;
        if (is_awaited == is_forced) {
            break; /* no other mount can change the result */
        }
    }
    gabion__list_mounts_reply__free_unpacked(list, nullptr);
    return rc;
}

static int await_mounts(const struct site *site,
                        bool is_forced,
                        struct errmsg *msg)
{
    int64_t deadline_ms = clock_mono_ms() + DRAIN_MS;
    uint64_t version = 0;
    int rc;

    do {
        (void)poll(nullptr, 0, POLL_MS);
        if (site->address.is_interrupted()) {
            errmsg_set(msg, "interrupted");
            return -EINTR;
        }
        rc = version == 0 ? find_version(site, &version, msg) : 0;
        if (rc == 0) {
            rc = check_mounts(site, version, is_forced, msg);
        }
    } while (rc == -EAGAIN && clock_mono_ms() < deadline_ms);
    return rc == -EAGAIN && version != 0 ? -EBUSY : rc;
}

/* Turn the result of a check, which `why` describes, into the caller's. */
static int conclude(int rc,
                    bool is_forced,
                    const struct errmsg *why,
                    struct errmsg *msg)
{
    if (rc == -EBUSY && is_forced) {
        (void)fprintf(stderr, "gabion: warning: %s\n", why->text);
        return 0;
    }
    if (rc != 0) {
        errmsg_set(
            msg, "%s%s", why->text,
            rc == -EBUSY
                ? ": wake, unmount or upgrade it. If its machine is gone, use "
                  "gabion mounts evict at the source, or --force"
                : "");
    }
    return rc;
}

int mirror_freeze(const struct site *site, bool is_forced, struct errmsg *msg)
{
    struct errmsg why = { "" };
    uint32_t realm = ino_realm(site->root);
    int rc;

    if (site->map->is_mirrored[realm] && !site->map->is_draining[realm]) {
        return site_set_access(site, SITE_MIRRORED, msg); /* a repetition */
    }
    rc = site_set_access(site, SITE_DRAINING, msg);
    if (rc != 0) {
        return rc;
    }
    rc = await_mounts(site, is_forced, &why);
    rc = conclude(rc, is_forced, &why, msg);
    return rc != 0 ? rc : site_set_access(site, SITE_MIRRORED, msg);
}

int mirror_freeze_confirm(const struct site *site,
                          const Gabion__Snapshot *snapshot,
                          bool is_forced,
                          struct errmsg *msg)
{
    struct errmsg why = { "" };
    Gabion__ListMountsReply *list;
    int rc;

    if (snapshot->n_late_session == 0) {
        return 0;
    }
    rc = mount_list_fetch_all(site->cluster.rpc, site->map,
                              clock_mono_ms() + DRAIN_MS, &list, msg);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; rc == 0 && i < list->n_mount; i++) {
        const Gabion__MountInfo *mount = list->mount[i];

        if (is_unknown(mount) &&
            id_list_has64(snapshot->late_session, snapshot->n_late_session,
                          mount->session)) {
            describe(mount, &why);
            rc = -EBUSY;
        }
    }
    gabion__list_mounts_reply__free_unpacked(list, nullptr);
    return conclude(rc, is_forced, &why, msg);
}
