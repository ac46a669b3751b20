#include "ctl/server/server_keys.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "cli/node_files.h"
#include "common/crypto/key_file.h"
#include "ctl/host/host_container.h"
#include "ctl/host/host_control.h"
#include "ctl/host/host_mounts.h"
#include "ctl/server/key_links.h"
#include "ctl/server/server_address.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"

/* It makes the nodes refuse to set encryption. */
#define MARKER NODE_FILES_KEYS KEY_FILE_EXPOSED

/* In the server's directory and in each `config`: a start with --dir has erased
 * a recovery key that the owner has saved. */
#define RECONFIRM "reconfirm"

static const char exposed_reminder[] =
    "each disk has the server's keys, so encryption cannot be set: save what "
    "'gabion keys show' prints, and run 'gabion keys confirm'";

static const char reconfirm_reminder[] =
    "the recovery key has changed since the server ran with --dir: save what "
    "'gabion keys show' prints, and run 'gabion keys confirm'";

/* The disks at hand, in the order of the store's `configs`. */
struct survey {
    struct server_disks *disks; /* borrowed */
    struct key_store store;
    const struct server_disk *list[HOST_DISKS_MAX]; /* borrowed */
    const char *configs[HOST_DISKS_MAX];            /* borrowed */
    uint32_t nodes[HOST_DISKS_MAX];

    /* Also the absent ones. */
    uint32_t *members; /* in the store's arena */
    size_t n_members;
    bool has_policy;    /* the current one is known */
    uint32_t n_losable; /* disks, by that policy */
};

static bool has_store(const struct server_disks *disks)
{
    return disks->config == nullptr && disks->record_lock >= 0;
}

/* The caller closes the store's arena. */
static void list_disks(struct survey *survey,
                       struct server_disks *disks,
                       enum disk_state state)
{
    *survey = (struct survey){
        .disks = disks,
        .store = { .dir = disks->config != nullptr ? disks->config
                                                   : disks->record->dir,
                   .configs = survey->configs,
                   .is_idle = state == DISK_OPEN },
    };
    for (size_t i = 0; i < disks->n; i++) {
        const struct server_disk *disk = &disks->list[i];
        char *address;

        if (disk->state == state && disk->node != 0 &&
            (state == DISK_ACTIVE ||
             server_address_read(disks, disk, &address,
                                 &(struct errmsg){ "" }) == 0)) {
            survey->list[survey->store.n] = disk;
            survey->nodes[survey->store.n] = disk->node;
            survey->configs[survey->store.n++] = disk->config;
        }
    }
}

/* The number of disks that have a file of that name, and not only a link. */
static size_t count_files(struct survey *survey, const char *name)
{
    size_t n = 0;

    for (size_t i = 0; i < survey->store.n; i++) {
        n += key_links_is_file(
            key_store_path(&survey->store, survey->configs[i], name));
    }
    return n;
}

/* The data disk that also stores the file `path`, or NULL. Directories that are
 * all on one disk, as in a trial, do not count as data disks. */
static const struct server_disk *find_holder(const struct survey *survey,
                                             const char *path)
{
    const struct server_disk *holder = nullptr;
    bool has_other = false;

    for (size_t i = 0; i < survey->store.n; i++) {
        if (host_mounts_share_disk(survey->list[i]->path, path)) {
            holder = survey->list[i];
        } else {
            has_other = true;
        }
    }
    return has_other ? holder : nullptr;
}

/* Errors: -EXDEV */
static int check_apart(struct survey *survey, struct errmsg *msg)
{
    struct key_store *store = &survey->store;

    if (survey->disks->config == nullptr && !survey->disks->is_sealed) {
        return 0;
    }
    for (size_t i = 0; i < VAULT_CONFIRMED; i++) {
        const struct server_disk *holder = find_holder(
            survey, key_store_path(store, store->dir, key_store_names[i]));

        if (holder != nullptr) {
            errmsg_set(msg,
                       "the disk of %s alone yields the server's keys, because "
                       "it also has %s: %s to a disk without data, and name "
                       "the new place with --dir",
                       holder->path, store->dir,
                       survey->disks->config != nullptr
                           ? "move that directory"
                           : "copy authority.pem, admin.pem and data.key");
            return -EXDEV;
        }
    }
    return 0;
}

int server_keys_check_apart(struct server_disks *disks, struct errmsg *msg)
{
    struct survey survey;
    int rc;

    list_disks(&survey, disks, DISK_ACTIVE);
    rc = check_apart(&survey, msg);
    arena_close(&survey.store.arena);
    return rc;
}

/* ------------------------------------------------------------ the decision */

/* The members are the nodes of `conf` on the host of the disks, and the disks
 * that it lacks. `conf` may be NULL. */
static void list_members(struct survey *survey, const struct cluster_map *conf)
{
    size_t n_nodes = conf != nullptr ? conf->n_nodes : 0;
    uint64_t host = 0;

    survey->members =
        ARENA_NEW(&survey->store.arena, uint32_t, n_nodes + survey->store.n);
    for (size_t i = 0; i < survey->store.n; i++) {
        const struct cluster_node *node =
            conf != nullptr ? cluster_map_node(conf, survey->nodes[i])
                            : nullptr;

        host = node != nullptr ? rpc_address_host_key(node->address) : host;
    }
    for (size_t i = 0; i < n_nodes; i++) {
        if (rpc_address_host_key(conf->nodes[i].address) == host) {
            survey->members[survey->n_members++] = conf->nodes[i].id;
        }
    }
    for (size_t i = 0; i < survey->store.n; i++) {
        size_t j = 0;

        while (j < survey->n_members &&
               survey->members[j] != survey->nodes[i]) {
            j++;
        }
        survey->members[j] = survey->nodes[i];
        survey->n_members += j == survey->n_members;
    }
}

/* Changes whenever the policy's tolerance or the set of nodes does. */
static uint64_t shape_of(const struct cluster_map *conf)
{
    uint64_t shape = conf->policy.m;

    for (size_t i = 0; i < conf->n_nodes; i++) {
        shape = shape * 65599 + conf->nodes[i].id;
    }
    return shape;
}

/* cluster.conf has the first policy, which is current until a node has run. */
static void read_cluster(struct survey *survey)
{
    struct key_store *store = &survey->store;
    struct cluster_map *conf = nullptr;
    struct errmsg why = { "" };
    bool has_run = false;

    for (size_t i = 0; i < store->n; i++) {
        has_run |= !server_files_is_missing(arena_printf(
            &store->arena, "%s/" SERVER_NODE_PREFIX "%" PRIu32 "/map",
            survey->list[i]->path, survey->nodes[i]));
    }
    survey->has_policy =
        has_run &&
        server_copies_load_current(survey->list, store->n, &conf, &why) == 0;
    if (conf == nullptr &&
        cluster_map_load(key_store_path(store, survey->configs[0], SERVER_CONF),
                         &conf, &why) == 0) {
        survey->has_policy = !has_run;
    }
    if (survey->has_policy) {
        survey->n_losable = conf->policy.m;
        survey->disks->shape = shape_of(conf);
    }
    list_members(survey, conf);
    cluster_map_unref(conf);
}

/* One of two disks continues alone under any policy. */
static bool may_leave_one(size_t n_disks, uint32_t n_losable)
{
    return n_disks <= 2 || n_disks < n_losable + 2;
}

static bool is_in_memory(int fd)
{
    struct statfs status;

    return fstatfs(fd, &status) == 0 &&
           (status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC);
}

/* Whether the server's directory may vanish while `disk` stays. */
static bool may_forget(const struct server_disks *disks,
                       const struct server_disk *disk)
{
    return getenv("GABION_CONTAINER") != nullptr || /* NOLINT: one thread */
           fnmatch("@(/tmp|/dev/shm)/gabion-server-+([0-9])/*",
                   disks->record->dir, FNM_EXTMATCH) == 0 ||
           (is_in_memory(disks->record_lock) && !is_in_memory(disk->lock));
}

/* Keys leave only if enough disks are present, but the failure of a disk does
 * not bring them back. Disks keep their vaults when the keys return. */
static bool should_seal(struct survey *survey)
{
    const struct server_disks *disks = survey->disks;
    bool have_left =
        disks->is_sealed && count_files(survey, MARKER) < survey->store.n;

    if (survey->store.is_confirmed || !survey->has_policy) {
        return survey->store.is_confirmed || have_left;
    }
    return have_left ? !may_leave_one(survey->n_members, survey->n_losable)
                     : !may_leave_one(survey->store.n, survey->n_losable) &&
                           !may_forget(disks, survey->list[0]);
}

const char *server_keys_plan(struct server_disks *disks,
                             const struct cluster_map *conf)
{
    disks->is_sealed = has_store(disks) &&
                       !may_leave_one(disks->n, conf->policy.m) &&
                       !may_forget(disks, &disks->list[0]);
    return disks->is_sealed ? disks->record->dir : disks->list[0].config;
}

/* --------------------------------------------------------------- the start */

int server_keys_open(struct server_disks *disks, struct errmsg *msg)
{
    struct survey survey;
    struct key_store *store = &survey.store;
    int rc = 0;

    if (!has_store(disks)) {
        return 0;
    }
    list_disks(&survey, disks, DISK_OPEN);
    store->offered = disks->options->recovery_key;
    /* A new cluster has no vaults yet. */
    disks->is_sealed =
        count_files(&survey, KEY_STORE_VAULT) > 0 ||
        (count_files(&survey, NODE_FILES_KEYS) == 0 &&
         key_links_is_file(key_store_path(store, store->dir, NODE_FILES_KEYS)));
    if (disks->is_sealed) {
        rc = key_store_unlock(store, msg);
        rc = rc != 0 ? rc : key_store_gather(store, msg);
        rc = rc != 0 ? rc : key_store_save_recovery(store, msg);
    }
    arena_close(&store->arena);
    return rc;
}

int server_keys_furnish(struct server_disks *disks,
                        const struct server_disk *disk,
                        struct errmsg *msg)
{
    struct key_store store = { .dir = disks->record->dir };
    const char *name =
        arena_printf(&store.arena, "node-%" PRIu32 ".pem", disk->node);
    int rc = 0;

    if (disks->is_sealed) {
        if (!key_links_is_file(key_store_path(&store, disk->config, name))) {
            rc = server_files_issue(
                disks, store.dir,
                (struct role){ .kind = ROLE_NODE, .id = disk->node },
                key_store_path(&store, store.dir, name), msg);
        }
        rc = rc != 0 ? rc : server_files_make_dir(disk->config, msg);
        rc = rc != 0 ? rc : key_links_add(&store, disk, msg);
    } else if (has_store(disks)) {
        rc = key_links_move_in(&store, disk, msg);
    }
    arena_close(&store.arena);
    return rc;
}

/* ---------------------------------------------------------------- updating */

/* The first error counts. `why` describes `step`. */
static void note(int step,
                 const struct errmsg *why,
                 int *rc,
                 struct errmsg *msg)
{
    if (*rc == 0 && step != 0) {
        *rc = step;
        *msg = *why;
    }
}

static bool is_current(const struct key_store *store, const struct vault *vault)
{
    for (size_t i = 0; i < VAULT_N_ITEMS; i++) {
        if (!vault_is_open(vault) ||
            strcmp(vault->items[i], store->items[i]) != 0) {
            return false;
        }
    }
    return true;
}

/* Store `vault` on the disk `index`, and only then take its keys away. */
static int seal_disk(struct survey *survey,
                     size_t index,
                     const struct vault *vault,
                     struct errmsg *msg)
{
    struct key_store *store = &survey->store;
    const char *config = survey->configs[index];
    int rc = 0;

    /* It may be for another recovery key. If it is unreadable, so be it. */
    if (!vault_is_open(&store->vaults[index]) &&
        store->vaults[index].text != nullptr) {
        rc = key_store_set_aside(store,
                                 key_store_path(store, config, KEY_STORE_VAULT),
                                 KEY_STORE_VAULT, msg);
    }
    if (rc == 0 && !is_current(store, vault)) {
        rc = key_links_put_vault(store, config, vault, msg);
    }
    return rc == 0 ? key_links_move_out(store, survey->list[index], msg) : rc;
}

/* A disk that fails does not hold up the others. */
static int seal(struct survey *survey, struct errmsg *msg)
{
    struct key_store *store = &survey->store;
    const struct vault_set set = { store->vaults, survey->nodes, store->n,
                                   survey->members, survey->n_members };
    size_t n_lasting = SIZE_MAX;
    struct vault *vaults =
        vault_needs_deal(&set, &store->recovery)
            ? vault_deal(&set, &store->recovery, &store->arena, &n_lasting)
            : store->vaults;
    struct errmsg why = { "" };
    int rc = 0;

    for (size_t i = 0; i < store->n; i++) {
        note(seal_disk(survey, i, &vaults[i], &why), &why, &rc, msg);
    }
    /* K1: the bridges last until each disk has its new share. */
    for (size_t i = 0; i < store->n && rc == 0; i++) {
        if (vaults[i].n_bridges > n_lasting) {
            vaults[i].n_bridges = n_lasting;
            rc =
                key_links_put_vault(store, survey->configs[i], &vaults[i], msg);
        }
    }
    return rc;
}

static int expose(struct survey *survey, struct errmsg *msg)
{
    struct key_store *store = &survey->store;
    struct errmsg why = { "" };
    int rc = 0;

    for (size_t i = 0; i < store->n; i++) {
        const char *config = survey->configs[i];
        const char *marker = key_store_path(store, config, MARKER);

        if (has_store(survey->disks)) {
            note(key_links_move_in(store, survey->list[i], &why), &why, &rc,
                 msg);
        }
        if (key_links_is_file(key_store_path(store, config, NODE_FILES_KEYS)) &&
            server_files_is_missing(marker)) {
            note(node_files_put(marker, "", &why), &why, &rc, msg);
        }
    }
    return rc;
}

static int update(struct survey *survey, bool confirms, struct errmsg *msg)
{
    struct server_disks *disks = survey->disks;
    struct key_store *store = &survey->store;
    struct errmsg why = { "" };
    int rc = key_store_unlock(store, msg);
    bool seals;

    store->is_confirmed |= confirms;
    read_cluster(survey);
    seals = should_seal(survey);
    if (rc == 0 && (seals || disks->is_sealed)) {
        rc = key_store_gather(store, msg);
    }
    if (rc == 0) {
        rc = key_store_save_recovery(store, msg);
    }
    if (rc == 0) {
        disks->is_sealed = seals;
    }
    if (!disks->is_sealed) {
        note(expose(survey, &why), &why, &rc, msg);
        return rc;
    }
    return rc == 0 ? seal(survey, msg) : rc;
}

/* Check that the keys in --dir outlast a reboot and the loss of any disk.
 * Errors: -EXDEV */
static int check_lasting(struct survey *survey, struct errmsg *msg)
{
    struct key_store *store = &survey->store;
    const struct server_disks *disks = survey->disks;
    bool lasts = true;

    for (size_t i = 0; i < VAULT_CONFIRMED; i++) {
        const char *path = local_path_canonical(
            key_store_path(store, store->dir, key_store_names[i]),
            &store->arena);
        const char *const places[] = { path, survey->list[0]->path };
        int fd = open(path, O_RDONLY | O_CLOEXEC);

        lasts &= (!is_in_memory(fd) || is_in_memory(survey->list[0]->lock)) &&
                 find_holder(survey, path) == nullptr &&
                 host_container_check(places, 2, stderr, msg) == 0;
        for (size_t j = 0; j < disks->n; j++) {
            lasts &=
                host_disks_check_apart(disks->list[j].path, path, msg) == 0;
        }
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    errmsg_set(msg,
               "the former copies stay, because those in %s are on a data "
               "disk, in memory or in the container",
               store->dir);
    return lasts ? 0 : -EXDEV;
}

static bool record_has(struct survey *survey, const char *name)
{
    const char *dir = survey->disks->record->dir;

    return dir != nullptr &&
           key_links_is_file(key_store_path(&survey->store, dir, name));
}

/* Erase the keys in a place that the server has used without --dir. */
static int vacate(struct survey *survey, const char *dir, struct errmsg *msg)
{
    int rc = check_lasting(survey, msg);

    if (rc == 0 && (record_has(survey, KEY_STORE_CONFIRMED) ||
                    record_has(survey, RECONFIRM))) {
        rc = node_files_put(key_store_path(&survey->store, dir, RECONFIRM), "",
                            msg);
    }
    return rc == 0 ? key_links_erase(&survey->store, dir, true, msg) : rc;
}

static int vacate_disk(struct survey *survey,
                       const struct server_disk *disk,
                       struct errmsg *msg)
{
    struct key_store *store = &survey->store;
    const struct server_disk own = {
        .path = disk->path,
        .node = disk->node,
        .config = key_store_path(store, disk->path, SERVER_CONFIG),
    };
    const char *conf = key_store_path(store, own.config, SERVER_CONF);
    char *address;
    int rc;

    if (server_files_is_missing(conf) || strcmp(own.config, store->dir) == 0) {
        return 0;
    }
    rc = server_address_read(survey->disks, &own, &address, msg);
    if (rc == 0) {
        rc = vacate(survey, own.config, msg);
    }
    return rc == 0 ? key_links_retire(store, &own, msg) : rc;
}

/* The owner may have filled --dir with all that a `config` had. */
static int update_dir(struct survey *survey, struct errmsg *msg)
{
    struct key_store *store = &survey->store;
    struct key_store former = { .dir = survey->disks->record->dir };
    int rc =
        server_files_remove(key_store_path(store, store->dir, MARKER), msg);

    for (size_t i = 0; i < store->n && rc == 0; i++) {
        if (former.dir != nullptr) {
            rc = key_links_resolve(&former, survey->list[i], msg);
        }
        if (rc == 0) {
            rc = key_links_move_renewed(store, survey->list[i], msg);
        }
    }
    /* First, because only its files show what the vaults have. */
    if (rc == 0 && record_has(survey, KEY_STORE_RECOVERY)) {
        rc = vacate(survey, former.dir, msg);
    }
    for (size_t i = 0; i < store->n && rc == 0; i++) {
        rc = vacate_disk(survey, survey->list[i], msg);
    }
    arena_close(&former.arena);
    return rc;
}

/* What the owner has to do after an update, or NULL. It may be in `msg`. */
static const char *find_reminder(struct survey *survey, struct errmsg *msg)
{
    if (has_store(survey->disks) && !survey->disks->is_sealed) {
        return exposed_reminder;
    }
    if (has_store(survey->disks) && !survey->store.is_confirmed &&
        (record_has(survey, RECONFIRM) || count_files(survey, RECONFIRM) > 0)) {
        return reconfirm_reminder;
    }
    return check_apart(survey, msg) != 0 ? msg->text : nullptr;
}

/* `text` may be NULL. */
static void remind(struct key_store *store, const char *text)
{
    const char *path = key_store_path(store, store->dir, HOST_REMINDER);

    if (text == nullptr || node_files_put(path, text, nullptr) != 0) {
        (void)unlink(path);
    }
}

static int update_active(struct server_disks *disks,
                         bool confirms,
                         struct errmsg *msg)
{
    struct errmsg why = { "no disk of the server works" };
    struct survey survey;
    struct key_store *store = &survey.store;
    int rc = 0;

    list_disks(&survey, disks, DISK_ACTIVE);
    if (store->n == 0) {
        rc = confirms ? -ENODEV : 0;
    } else if (disks->config != nullptr) {
        rc = update_dir(&survey, &why);
    } else {
        rc = has_store(disks) ? update(&survey, confirms, &why)
                              : expose(&survey, &why);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot update the keys on the disks: %s", why.text);
    }
    if (disks->record_lock >= 0 && store->n > 0) {
        const char *text = rc != 0 ? msg->text : find_reminder(&survey, &why);

        store->dir = disks->record->dir;
        remind(store, text);
    }
    arena_close(&store->arena);
    return rc;
}

void server_keys_update(struct server_disks *disks)
{
    struct errmsg msg = { "" };

    if (update_active(disks, false, &msg) != 0) {
        (void)fprintf(stderr, "warning: %s\n", msg.text);
    }
}

void server_keys_follow_map(struct server_disks *disks,
                            const struct server_disk *disk)
{
    struct key_store store = { .dir = disks->record->dir };
    struct cluster_map *conf = nullptr;
    struct errmsg why = { "" };
    size_t n_before = 0;

    assert(has_store(disks) && disk->state == DISK_ACTIVE);
    if (disks->is_sealed && key_links_move_renewed(&store, disk, &why) != 0) {
        (void)fprintf(stderr, "warning: %s\n", why.text);
    }
    for (const struct server_disk *at = disks->list; at < disk; at++) {
        n_before += at->state == DISK_ACTIVE;
    }
    /* All nodes save the same map, and reading one takes a process. */
    if (n_before < 2 &&
        server_copies_load_current(&disk, 1, &conf, &why) == 0 &&
        shape_of(conf) != disks->shape) {
        server_keys_update(disks);
    }
    cluster_map_unref(conf);
    arena_close(&store.arena);
}

int server_keys_confirm(struct server_disks *disks, struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc;

    if (disks->config != nullptr) {
        errmsg_set(msg, "a server with --dir has no recovery key: back up %s",
                   disks->config);
        return -EINVAL;
    }
    rc = update_active(disks, true, msg);
    if (rc == 0 && server_keys_check_apart(disks, &why) != 0) {
        errmsg_set(msg, "The recovery key is confirmed, but %s.", why.text);
    } else if (rc == 0) {
        errmsg_set(msg,
                   "One of these disks alone now yields no key. Erase any disk "
                   "that has left earlier. Without %s, a start needs "
                   "two disks or --recovery-key.",
                   disks->record->dir);
    }
    return rc;
}
