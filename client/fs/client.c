/* Connecting and disconnecting: creates the components of a client, and wires
 * their callbacks to each other. */
#include "client/fs/client.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/thread/cpu_load.h"
#include "common/thread/thread_pool.h"

#include "client/api/fs_outage.h"
#include "client/api/fs_whole.h"
#include "client/api/mount_overlap.h"
#include "client/cluster/restrictions.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_bucket.h"
#include "client/inode/inode_handover.h"
#include "client/inode/inode_pages.h"
#include "client/name/inspect_cache.h"
#include "client/quota/quotas.h"

/* How long to wait for the first node, which may still be booting. */
constexpr int CONNECT_MS = 10000;

/* A block that takes longer to read is also reconstructed from the others. */
constexpr int HEDGE_MS = 500;

/* Closed files keep their extents and inline data cached. One such file is kept
 * per this many bytes of cache_size: four times its maximum inline size. */
constexpr uint64_t CACHE_PER_IDLE_FILE = 4 * (uint64_t)FILE_INLINE_MAX;

/* Cached names, layouts and results of Inspect may use these fractions of
 * cache_size, in addition to it. */
constexpr int NAMES_PART = 4;
constexpr unsigned LAYOUTS_PART = 16;
constexpr unsigned INSPECTED_PART = 8;

static int open_rpc(struct client *client, struct errmsg *msg)
{
    const Gabion__SavedMount *saved = client->config.predecessor;
    int rc = mount_identity_load(
        client->config.identity, saved != nullptr ? saved->identity : nullptr,
        client_inheritance(client) != nullptr, &client->identity, msg);

    rc = rc != 0 ? rc : rpc_client_new(true, &client->rpc);
    return rc != 0 ? rc
                   : rpc_client_set_identity(client->rpc, client->identity);
}

static int load_map(struct client *client,
                    const Gabion__SavedNodes *saved,
                    struct errmsg *msg)
{
    struct arena arena = { 0 };
    const Gabion__ClusterMap *map =
        arena_unpack(&arena, &gabion__cluster_map__descriptor, saved->map.data,
                     saved->map.len);
    int rc =
        map != nullptr ? cluster_map_decode(map, &client->map, msg) : -EBADMSG;

    arena_close(&arena);
    return rc;
}

static int find_cluster(struct client *client, struct errmsg *msg)
{
    const struct client_config *settings = &client->config;
    int64_t wait_ms =
        settings->timeout_ms < CONNECT_MS ? settings->timeout_ms : CONNECT_MS;
    struct cluster_query query = {
        .seeds = (const char *const *)settings->seeds,
        .n_seeds = settings->n_seeds,
        .deadline_ms = settings->hard && !settings->repeats_connect
                           ? INT64_MAX
                           : clock_mono_ms() + wait_ms,
    };
    const Gabion__SavedMount *saved = client_inheritance(client);
    int rc = open_rpc(client, msg);

    if (rc != 0) {
        return rc;
    }
    return saved != nullptr
               ? load_map(client, saved->nodes, msg)
               : cluster_client_get_map(client->rpc, &query, &client->map, msg);
}

/* objio_config.find_newest, mount_keys_config.find_newest. The watch exists
 * before the first read. */
static void find_newest(void *context)
{
    struct client *client = context;

    map_watch_sync(client->watch);
}

/* lease_renewer_config.recall */
static void recall(void *client, uint32_t shard, uint64_t ino, uint32_t turn_ms)
{
    leases_recall(((struct client *)client)->leases, shard, ino, turn_ms);
}

/* lease_renewer_config.has_exclusive */
static bool has_exclusive(void *client, uint32_t shard)
{
    return leases_any_from(((struct client *)client)->leases, shard);
}

static int open_metadata(struct client *client)
{
    const struct client_config *settings = &client->config;
    struct meta_client_config config = {
        .rpc = client->rpc,
        .map = client->map,
        .timeout_ms = settings->timeout_ms,
        .hard = settings->hard,
        .is_interrupted = client->is_interrupted,
    };
    int rc = meta_client_new(&config, &client->meta);

    if (rc == 0) {
        const struct name_cache_config names = {
            .inodes = client->inodes,
            .meta = client->meta,
            .size_max = (size_t)client->config.cache_size / NAMES_PART,
            .flush = client_flush_deferred,
            .context = client,
        };

        rc = name_cache_new(&names, &client->names);
    }
    if (rc == 0 && settings->whole_files_only) {
        rc = inspect_cache_new(client->inodes,
                               (size_t)settings->cache_size / INSPECTED_PART,
                               &client->inspected);
    }
    if (rc == 0) {
        rc = thread_pool_new("listings", 1, &client->listings);
    }
    if (rc == 0) {
        inspect_queue_init(&client->inspections, client->meta);
        rc = lease_renewer_new(
            &(struct lease_renewer_config){ client->meta, client->inodes,
                                            recall, has_exclusive, client },
            &client->renewer);
    }
    if (rc == 0) {
        rc = mount_keys_new(
            &(struct mount_keys_config){ .rpc = client->rpc,
                                         .map = client->map,
                                         .patience_ms =
                                             client->config.whole_files_only
                                                 ? client->config.timeout_ms
                                                 : 0,
                                         .find_newest = find_newest,
                                         .context = client },
            &client->keys);
    }
    return rc;
}

static int open_data(struct client *client)
{
    struct objio_config objio = {
        .placement = client->map->placement,
        .layout = cluster_map_layout(client->map),
        .timeout_ms = client->config.timeout_ms,
        .is_hard = client->config.hard,
        .hedge_ms = HEDGE_MS,
        .is_cpu_bound = cpu_load_is_saturated,
        .find_newest = find_newest,
        .context = client,
        .keys = mount_keys_ring(client->keys),
    };
    int rc = block_client_new(client->rpc, client->map, &client->blocks);

    if (rc != 0) {
        return rc;
    }
    objio.io = block_client_io(client->blocks);
    return objio_new(&objio, &client->objio);
}

/* Record the session, so that the next client on this machine can close it if
 * this one crashes. The successor of a crashed client only shares the marker
 * that exists: the session would expire while it waited for a busy local disk.
 */
static void mark_session(struct client *client)
{
    int rc = session_marker_new(client->map->id, &client->mark);

    if (rc == 0 && client->config.session == 0) {
        rc = session_marker_create(client->mark, client->meta,
                                   session_number(client->session));
    }
    if (rc != 0) {
        session_marker_free(client->mark, true);
        client->mark = nullptr;
        log_info("cannot record the session: if this mount is killed, its "
                 "locks are held until the session times out error=\"%s\"",
                 err_text(rc));
    }
}

/* layout_cache_config.near */
static size_t list_near(void *names,
                        uint64_t ino,
                        size_t max,
                        uint64_t *ret_inos)
{
    return name_cache_near(names, ino, NAME_NEAR_DATA, max, ret_inos);
}

/* layout_cache_config.note_read */
static bool note_read(void *names, uint64_t ino)
{
    return name_cache_note_read(names, ino);
}

/* file_store_config.dirtied */
static void dirtied(void *announcer)
{
    announcer_note_change(announcer);
}

static int open_files(struct client *client)
{
    struct file_store_config config = {
        .objio = client->objio,
        .meta = &client->file_meta.base,
        .session = client->session,
        .newest_policy = &client->default_policy,
        .spilling = &client->spilling,
        .orphan_after_s = &client->orphan_after_s,
        .policy = client->map->policy,
        .cache_size = client->config.cache_size,
        .writeback_ms = client->config.writeback_ms,
        .is_interrupted = client->is_interrupted,
        .dirtied = dirtied,
        .context = &client->announcer,
    };
    int rc;

    client->file_meta.base = file_meta_rpc_calls;
    client->file_meta.base.create_conflict = client_create_conflict;
    client->file_meta.base.measure_room = client_measure_room;
    client->file_meta.base.reclaim = client_reclaim;
    client->file_meta.base.unsaved = &client->unsaved;
    client->file_meta.base.ledger = client->config.ledger;
    client->file_meta.meta = client->meta;
    client->file_meta.session = client->session;
    client->file_meta.inodes = client->inodes;
    client->file_meta.keys = mount_keys_ring(client->keys);
    rc = file_store_new(&config, &client->files);
    if (rc == 0) {
        const struct layout_cache_config layouts = {
            .inodes = client->inodes,
            .names = client->names,
            .meta = client->meta,
            .size_max = (size_t)client->config.cache_size / LAYOUTS_PART,
            .near = list_near,
            .note_read = note_read,
            .files = client->files,
        };

        inode_table_set_store(client->inodes, client->files);
        rc = layout_cache_new(&layouts, &client->file_meta.ahead);
    }
    return rc;
}

static int find_root(struct client *client, struct errmsg *msg)
{
    bool has_annotation = false; /* a directory on the path */
    struct restrictions restrictions;
    int rc = restrictions_find(&client->config, client->identity, client->map,
                               &restrictions, msg);
    char *path = rc == 0 ? strdup(restrictions.rest) : nullptr;
    char *rest = path;
    uint64_t ino = restrictions.ino;

    if (path == nullptr) {
        return rc != 0 ? rc : -ENOMEM;
    }
    client->is_read_only = restrictions.is_read_only;
    client->is_squashed = restrictions.squash != GABION__SQUASH__SQUASH_NONE;
    client->squash = restrictions.squash;
    client->root_depth = restrictions.depth;
    rc = fs_snapshots_init(client, ino, path, msg);
    while (rc == 0 && client->snapshot_root == 0 && rest != nullptr &&
           *rest != '\0') {
        const char *name = strsep(&rest, "/");
        Gabion__Attr attr = { .ino = client->config.root, .mode = S_IFDIR };

        if (attr.ino == 0) {
            rc = meta_client_lookup(client->meta, ino, name, &attr);
        }
        if (rc == 0 && !S_ISDIR(attr.mode)) {
            rc = -ENOTDIR;
        }
        ino = rc == 0 ? attr.ino : ino;
        has_annotation |= attr.has_annotation;
        client->root_depth++;
    }
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "cannot mount directory '/%s' of the filesystem: %s",
                   client->config.subdir, err_text(rc));
    }
    if (client->config.serves_top || client->config.root == restrictions.ino) {
        ino = restrictions.ino;
        client->root_depth = restrictions.depth;
    }
    client->root = ino;
    free(path);
    rc = rc != 0 ? rc : inode_get(client->inodes, ino, &client->root_inode);
    if (rc == 0 && has_annotation && ino != restrictions.ino) {
        inode_bucket_expect_above(client->root_inode);
    }
    return rc;
}

static int load_root(struct client *client, const Gabion__SavedRoot *saved)
{
    int rc =
        inode_get(client->inodes, client->config.root, &client->root_inode);

    client->root = client->config.root;
    client->root_depth = saved->depth;
    client->is_read_only = saved->is_read_only;
    client->squash = (Gabion__Squash)saved->squash;
    client->is_squashed = client->squash != GABION__SQUASH__SQUASH_NONE;
    client->snapshot_root = saved->snapshot_root;
    if (rc == 0 && saved->attr != nullptr) {
        inode_load_attr(client->root_inode, saved->attr);
    }
    if (saved->space != nullptr) {
        client_load_space(client, saved->space);
    }
    return rc != 0 ? rc : fs_snapshots_init(client, 0, nullptr, nullptr);
}

static int open_locks(struct client *client)
{
    const struct file_locks_config config = { .meta = client->meta,
                                              .session = client->session,
                                              .leases = client->leases,
                                              .ledger = client->config.ledger,
                                              .files = client->files,
                                              .inodes = client->inodes };

    return file_locks_new(&config, &client->locks);
}

/* leases_config.recalled: sends the leased file locks to the shard. */
static int recalled(void *context, uint64_t ino)
{
    struct client *client = context;

    return client->locks != nullptr ? file_locks_recalled(client->locks, ino)
                                    : 0;
}

static int open_leases(struct client *client)
{
    const struct leases_config config = { .meta = client->meta,
                                          .session = client->session,
                                          .inodes = client->inodes,
                                          .ledger = client->config.ledger,
                                          .files = client->files,
                                          .names = client->names,
                                          .root = client->root,
                                          .writeback_ms =
                                              client->config.writeback_ms,
                                          .is_for_writes_only =
                                              !client_has_leases(client),
                                          .recalled = recalled,
                                          .context = client };
    bool buffers_writes =
        !client->config.sync_data && !client->config.whole_files_only;

    return client_has_leases(client) || buffers_writes
               ? leases_new(&config, &client->leases)
               : 0;
}

static int open_quotas(struct client *client)
{
    struct quotas_config config = { .meta = client->meta,
                                    .session = client->session,
                                    .inodes = client->inodes,
                                    .files = client->files,
                                    .leases = client->leases,
                                    .squash = client->squash,
                                    .is_read_only = client->is_read_only,
                                    .get_attr = fs_attr_pending,
                                    .client = client };
    struct quotas *quotas = nullptr;
    int rc = quotas_new(&config, &quotas);

    /* The heartbeats have begun already. */
    __atomic_store_n(&client->quotas, quotas, __ATOMIC_RELEASE);
    return rc;
}

/* atime_writer_config.examine_tier. A file may take half of the free space. */
static enum hot_tier_state examine_tier(void *context,
                                        uint32_t policy,
                                        uint64_t size)
{
    struct client *client = context;
    struct cluster_map *map = map_watch_newest(client->watch);
    Gabion__Spill spill = map->classes[policy_class(policy)].spill;
    struct statvfs space;

    cluster_map_unref(map);
    if (spill == GABION__SPILL__SPILL_FULL) {
        return HOT_TIER_FULL;
    }
    return spill == GABION__SPILL__SPILL_NONE && size > 0 &&
                   statfs_cache_get(&client->statfs, policy_hot(policy),
                                    &space) == 0 &&
                   size <= (uint64_t)space.f_bavail * space.f_frsize / 2
               ? HOT_TIER_HAS_ROOM
               : HOT_TIER_TOO_SMALL;
}

static int open_read_times(struct client *client)
{
    const struct client_config *settings = &client->config;
    const struct atime_writer_config config = {
        .meta = client->meta,
        .session = client->session,
        .inodes = client->inodes,
        .examine_tier = examine_tier,
        .context = client,
        .is_strict = settings->atime == ATIME_STRICT,
        .no_directories = settings->nodiratime,
        .tiers_only = settings->read_only || settings->atime == ATIME_NONE,
    };

    return !client->is_read_only ? atime_writer_new(&config, &client->atimes)
                                 : 0;
}

static int connect_all(struct client *client, struct errmsg *msg)
{
    int rc = find_cluster(client, msg);

    if (rc == 0 && client->config.cluster != 0 &&
        client->config.cluster != client->map->id) {
        errmsg_set(msg, "the nodes now belong to another cluster");
        rc = -EXDEV;
    }
    if (rc == 0) {
        rc = open_metadata(client);
    }
    if (rc == 0) {
        rc = open_data(client);
    }
    if (rc == 0) {
        rc = client_watch_map(client);
    }
    if (rc == 0) {
        agreed_time_refresh(map_watch_time(client->watch));
        rc = client_open_session(client, msg);
    }
    if (rc == 0) {
        lease_renewer_set_session(client->renewer, client->session);
        mark_session(client);
        rc = client_inheritance(client) != nullptr
                 ? load_root(client, client->config.predecessor->root)
                 : find_root(client, msg);
    }
    if (rc == 0) {
        client_record_root(client);
        dir_placement_init(&client->placement, client->meta, client->session);
        rc = open_files(client);
    }
    if (rc == 0) {
        rc = open_leases(client);
    }
    if (rc == 0) {
        rc = open_quotas(client);
    }
    if (rc == 0) {
        rc = open_locks(client);
    }
    if (rc == 0) {
        rc = fs_appends_new(client, &client->appends);
    }
    if (rc == 0) {
        rc = open_read_times(client);
    }
    if (rc == 0 && !client->config.whole_files_only) {
        rc = announcer_start(&client->announcer, client->session,
                             client->leases, client->files);
    }
    if (rc == 0) {
        rc = worker_start(&client->drainer, "drain", client_drain, client, 0);
    }
    return rc;
}

int fs_expiry_time(struct client *client, int64_t *ret_ns)
{
    struct agreed_time *time = map_watch_time(client->watch);

    agreed_time_refresh(time);
    *ret_ns = agreed_time_get_expiry(time).due_ms * 1000000;
    return *ret_ns != 0 ? 0 : -EAGAIN;
}

int fs_agreed_time_cached(struct client *client, int64_t *ret_ns)
{
    struct agreed_time *time = map_watch_time(client->watch);

    if (agreed_time_get(time, ret_ns) == 0) {
        return 0;
    }
    agreed_time_refresh(time);
    return agreed_time_get(time, ret_ns);
}

int fs_connect(const struct client_config *config,
               bool (*is_interrupted)(void),
               struct client **ret_client,
               struct errmsg *msg)
{
    struct client *client = calloc(1, sizeof *client);
    int rc;

    if (client == nullptr) {
        return -ENOMEM;
    }
    client->config = *config;
    (void)pthread_mutex_init(&client->known_root.lock, nullptr);
    unsaved_init(&client->unsaved, config->ledger);
    client->removals.ledger = config->ledger;
    client->is_interrupted = is_interrupted;
    /* The session's heartbeat thread uses the inode table. */
    rc = inode_table_new(config->attr_ms,
                         (size_t)config->cache_size / CACHE_PER_IDLE_FILE,
                         &client->inodes);
    if (rc == 0) {
        inode_table_set_ledger(client->inodes, config->ledger);
        rc = rename_guard_new(client->inodes, &client->renames);
    }
    if (rc == 0) {
        rc = lost_creates_new(client->inodes, &client->lost_creates);
    }
    if (rc == 0) {
        rc = connect_all(client, msg);
    }
    if (rc != 0) {
        if (msg->text[0] == '\0') {
            errmsg_set(msg, "cannot set up the mount: %s", err_text(rc));
        }
        (void)fs_disconnect(client);
        return rc;
    }
    client->config.predecessor = nullptr;
    *ret_client = client;
    return 0;
}

uint64_t fs_root(const struct client *client)
{
    return client->snapshot_root != 0 ? client->snapshot_root : client->root;
}

bool fs_is_read_only(const struct client *client)
{
    return client->is_read_only;
}

struct fs_scope fs_scope(const struct client *client)
{
    struct fs_scope scope = { .cluster = client->map->id,
                              .root_depth = client->root_depth,
                              .is_evicted =
                                  session_is_evicted(client->session) };
    struct cluster_map *map = map_watch_newest(client->watch);

    if (map->n_nodes > 0) {
        (void)snprintf(scope.node, sizeof scope.node, "%s",
                       map->nodes[0].address);
    }
    cluster_map_unref(map);
    if (client->identity != nullptr) {
        role_print(identity_role(client->identity), scope.role);
    }
    return scope;
}

bool fs_has_node(const struct client *client, const char *address)
{
    struct cluster_map *map = map_watch_newest(client->watch);
    bool has = false;

    for (size_t i = 0; i < map->n_nodes && !has; i++) {
        has = strcmp(map->nodes[i].address, address) == 0;
    }
    cluster_map_unref(map);
    return has;
}

bool fs_is_cluster_of(const struct client *client, const char *source)
{
    return mount_overlap_is_cluster(&client->config, client->map, source);
}

void fs_gain_writable_mount(struct client *client)
{
    if (client->config.atime != ATIME_NONE) {
        atime_writer_record_all(client->atimes);
    }
}

void fs_cancel_waits(struct client *client)
{
    fs_appends_stop(client->appends);
    file_locks_stop(client->locks);
}

static int flush_at_end(struct client *client)
{
    struct errmsg why;
    int rc;

    if (client->files == nullptr) {
        return 0;
    }
    rc = fs_syncfs(client, &why);
    if (!fs_outage_leave_unsaved(client) && rc != 0) {
        log_error("unmounted with data loss reason=\"%s\"", why.text);
        fs_outage_log_unsaved(client);
    }
    return rc;
}

static int finish(struct client *client, bool awaits_writeback)
{
    int rc;
    int close_rc;

    if (client == nullptr) {
        return 0;
    }
    fs_cancel_waits(client);
    worker_stop(&client->drainer);
    rc = flush_at_end(client);
    if (client->meta != nullptr) {
        meta_client_stop_retrying(client->meta);
    }
    /* Until now, a hard mount would retry the return of a lease for ever. */
    leases_stop(client->leases);
    announcer_stop(&client->announcer, rc == 0);
    if (awaits_writeback) {
        file_store_stop(client->files);
    }
    inode_pages_join(client->inodes);
    layout_cache_stop(client->file_meta.ahead);
    thread_pool_free(client->listings);
    fs_snapshots_stop(client->snapshots);
    quotas_stop(client->quotas);
    atime_writer_free(client->atimes);
    if (client->renewer != nullptr) {
        lease_renewer_set_session(client->renewer, nullptr);
    }
    close_rc = session_end(client->session);
    if (close_rc != 0) {
        log_warn("cannot close the session; it will time out error=%s",
                 err_text(close_rc));
    }
    session_marker_free(client->mark, close_rc == 0);
    return rc;
}

/* In the reverse order of connect_all(). The session has ended, so the ops that
 * waited for dropped data are not sent (W2). */
void fs_free(struct client *client)
{
    if (client == nullptr) {
        return;
    }
    file_store_abandon(client->files);
    session_free(client->session);
    quotas_free(client->quotas);
    lease_renewer_free(client->renewer);
    map_watch_free(client->watch);
    leases_free(client->leases);
    fs_appends_free(client->appends);
    file_locks_free(client->locks);
    inode_table_free(client->inodes);
    file_store_free(client->files);
    fs_snapshots_free(client->snapshots);
    objio_free(client->objio);
    block_client_free(client->blocks);
    statfs_cache_close(&client->statfs);
    mount_keys_free(client->keys);
    meta_client_free(client->meta);
    cluster_map_unref(client->map);
    rpc_client_free(client->rpc);
    identity_unref(client->identity);
    lost_creates_free(client->lost_creates);
    rename_guard_free(client->renames);
    inspect_cache_free(client->inspected);
    name_cache_free(client->names);
    layout_cache_free(client->file_meta.ahead);
    unsaved_close(&client->unsaved);
    (void)pthread_mutex_destroy(&client->known_root.lock);
    free(client);
}

int fs_disconnect(struct client *client)
{
    int rc = finish(client, true);

    fs_free(client);
    return rc;
}

int fs_finish(struct client *client)
{
    return finish(client, false);
}
