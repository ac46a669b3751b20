#include "transfer/mirror/mirror_freeze.h"

#include <errno.h>
#include <poll.h>

#include "cli/admin/mount_list.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"

constexpr int DRAIN_MS = 60000;
constexpr int POLL_MS = 200;

/* A mount that is idle for longer is about to lose its session. It would then
 * look like one that has sent its changes and has been unmounted. */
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

/* A gateway replies only after its change is committed.
 * Errors: also -EAGAIN a mount has yet to confirm; -EBUSY it is unresponsive */
static int check_mounts(const struct site *site,
                        uint64_t version,
                        struct errmsg *msg)
{
    Gabion__ListMountsReply *list;
    int rc = mount_list_fetch(site->cluster.rpc, site->map,
                              clock_mono_ms() + DRAIN_MS, &list, msg);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; rc != -EBUSY && i < list->n_mount; i++) {
        const Gabion__MountInfo *mount = list->mount[i];
        const Gabion__MountReport *report = mount->report;
        bool is_mount = report->kind == GABION__MOUNT_KIND__MOUNT_FUSE;

        /* Without a pid, there is no report yet. */
        if (!mount->evicted && (is_mount || report->pid == 0) &&
            report->drained_version < version) {
            errmsg_set(msg,
                       "the mount %s on %s has not sent its cached changes",
                       report->location, mount->host);
            rc = is_mount && mount->idle_ms > IDLE_MS_MAX ? -EBUSY : -EAGAIN;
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
            rc = check_mounts(site, version, msg);
        }
    } while ((rc == -EAGAIN || (rc == -EBUSY && is_forced)) &&
             clock_mono_ms() < deadline_ms);
    return rc == -EAGAIN && version != 0 ? -EBUSY : rc;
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
    if (rc == -EBUSY && is_forced) {
        (void)fprintf(stderr, "gabion: warning: %s\n", why.text);
    } else if (rc != 0) {
        errmsg_set(msg, "%s%s", why.text,
                   rc == -EBUSY
                       ? ": unmount or upgrade it, or risk them with --force"
                       : "");
        return rc;
    }
    return site_set_access(site, SITE_MIRRORED, msg);
}
