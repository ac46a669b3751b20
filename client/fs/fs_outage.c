#include "client/api/fs_outage.h"

#include <inttypes.h>
#include <string.h>

#include "cluster/map/topology.h"
#include "cluster/validate/validate.h"
#include "common/object/write_outage.h"
#include "common/thread/lock_guard.h"

#include "client/api/fs_snapshot.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"
#include "client/ledger/ledger_journal.h"
#include "client/quota/quotas.h"

/* How many files, and how many inodes of deferred ops, the log names. */
constexpr unsigned NAMED_MAX = 100;

/* ---------------------------------------------------------- what is missing */

/* The addresses, separated by commas, as far as they fit. */
static struct errmsg list_addresses(const struct cluster_map *map,
                                    const uint32_t *ids,
                                    size_t n)
{
    struct errmsg list = { "" };

    for (size_t i = 0; i < n; i++) {
        const struct cluster_node *node = cluster_map_node(map, ids[i]);
        size_t length = strlen(list.text);

        if (node != nullptr) {
            (void)snprintf(list.text + length, sizeof list.text - length,
                           "%s%s", length > 0 ? ", " : "", node->address);
        }
    }
    return list;
}

/* A clause on the first of the nodes whose certificate is rejected, or "". */
static struct errmsg name_untrusted(const struct client *client,
                                    const struct cluster_map *map,
                                    const uint32_t *ids,
                                    size_t n)
{
    struct errmsg clause = { "" };

    for (size_t i = 0; i < n && clause.text[0] == '\0'; i++) {
        const struct cluster_node *node = cluster_map_node(map, ids[i]);
        struct rpc_peer *peer;

        if (node != nullptr &&
            rpc_client_node(client->rpc, node->id, node->address, &peer) == 0 &&
            rpc_peer_is_untrusted(peer)) {
            errmsg_set(&clause,
                       "; TLS verification failed: %s belongs to another "
                       "cluster, or its certificate has expired",
                       node->address);
        }
    }
    return clause;
}

static bool find_shard(const struct client *client,
                       const struct cluster_map *map,
                       struct errmsg *msg)
{
    for (uint32_t i = 0; i < map->n_shards; i++) {
        const struct cluster_shard *shard = &map->shards[i];

        if (session_is_down(client->session, i)) {
            errmsg_set(
                msg, "a quorum of metadata shard %" PRIu32 " on %s%s", i,
                list_addresses(map, shard->replicas, shard->n_replicas).text,
                name_untrusted(client, map, shard->replicas, shard->n_replicas)
                    .text);
            return true;
        }
    }
    return false;
}

/* The end of an outage is noticed only while there is something to write. */
static bool find_nodes(const struct client *client,
                       const struct cluster_map *map,
                       struct errmsg *msg)
{
    uint32_t ids[PLACEMENT_WIDTH_MAX];
    size_t n = file_store_has_unsaved(client->files)
                   ? write_outage_list_awaited(client->objio, ids)
                   : 0;

    if (n > 0) {
        errmsg_set(msg, "enough nodes to write data; unreachable are %s%s",
                   list_addresses(map, ids, n).text,
                   name_untrusted(client, map, ids, n).text);
    }
    return n > 0;
}

bool fs_outage_find(struct client *client, struct errmsg *msg)
{
    struct cluster_map *map = map_watch_newest(client->watch);
    bool is_found =
        find_shard(client, map, msg) || find_nodes(client, map, msg);

    cluster_map_unref(map);
    return is_found;
}

bool fs_outage_is_refused(struct client *client, struct errmsg *msg)
{
    return map_watch_is_refused(client->watch, msg);
}

bool fs_outage_has_bad_identity(struct client *client)
{
    return map_watch_has_bad_identity(client->watch);
}

/* -------------------------------------------------------- what is not saved */

struct unsaved_files {
    const struct client *client; /* borrowed */
    size_t n;
};

static void find_path(const struct client *client,
                      uint64_t ino,
                      char ret_path[PATH_MAX])
{
    if (ino == client->root) {
        memcpy(ret_path, ".", sizeof ".");
    } else {
        inode_name_path(client->inodes, ino, ret_path, PATH_MAX);
    }
}

/* A file_unsaved_cb. */
static void log_file(void *context, uint64_t ino, uint64_t n_bytes)
{
    struct unsaved_files *files = context;
    char path[PATH_MAX];

    if (files->n++ < NAMED_MAX) {
        find_path(files->client, ino, path);
        log_error("data is not saved bytes=%" PRIu64 " inode=%ju path=\"%s\"",
                  n_bytes, (uintmax_t)fs_st_ino(files->client, ino), path);
    }
}

void fs_outage_log_unsaved(struct client *client)
{
    struct unsaved_files files = { client, 0 };
    uint64_t inos[NAMED_MAX];
    size_t n_inos = session_list_deferred(client->session, inos, NAMED_MAX);
    size_t n_ops = session_n_deferred(client->session);
    char path[PATH_MAX];

    file_store_visit_unsaved(client->files, log_file, &files);
    for (size_t i = 0; i < n_inos; i++) {
        find_path(client, inos[i], path);
        log_error("a change is not saved inode=%ju path=\"%s\"",
                  (uintmax_t)fs_st_ino(client, inos[i]), path);
    }
    if (files.n > NAMED_MAX || n_inos == NAMED_MAX) {
        log_error("that list is incomplete files=%zu changes=%zu", files.n,
                  n_ops);
    }
}

bool fs_outage_leave_unsaved(struct client *client)
{
    struct ledger *ledger = client->config.ledger;
    bool is_left = ledger_end_journal(ledger);

    if (is_left) {
        log_warn("the unsaved changes wait for the next mount journal=%s",
                 ledger_journal_about(ledger)->path);
    }
    return is_left;
}

/* ----------------------------------------------------------------- the root */

/* The root of a snapshot never changes. */
static int get_snapshot_root(struct client *client, struct fs_attr *ret_attr)
{
    struct known_root *known = &client->known_root;
    struct fs_attr last;
    int rc;

    (void)pthread_mutex_lock(&known->lock);
    last = known->snapshot_attr;
    (void)pthread_mutex_unlock(&known->lock);
    fs_cut_off_begin(last.stat.st_mode != 0 ? client : nullptr, client->root);
    rc = fs_outage_ends_wait()
             ? -EINTR
             : fs_snapshot_getattr(client, client->snapshot_root, ret_attr);
    if (rc == 0) {
        LOCK_GUARD(&known->lock);
        known->snapshot_attr = *ret_attr;
    } else if (fs_outage_ends_wait()) {
        *ret_attr = last;
        rc = 0;
    }
    fs_cut_off_end();
    return rc;
}

struct stat_result {
    struct client *client; /* borrowed */
    struct inode *inode;   /* borrowed */
    Gabion__Attr attr;
    fs_attr_cb *done;
    void *context;
};

static void finish_stat(const void *argument)
{
    const struct stat_result *result = argument;
    struct fs_attr attr;

    fs_fill_attr(result->client, result->inode, &result->attr, ATTR_FOR_STAT,
                 &attr);
    result->done(result->context, 0, &attr);
}

static void reply_stat(const struct stat_result *result)
{
    if (inode_info(result->inode).n_open > 0) {
        inode_pages_sync(result->inode, finish_stat, result, sizeof *result);
    } else {
        finish_stat(result);
    }
}

/* With `space`, that becomes the last result of statfs(2). */
static void record_root(struct client *client, const struct statvfs *space)
{
    Gabion__SavedRoot saved = GABION__SAVED_ROOT__INIT;
    Gabion__SavedSpace saved_space = GABION__SAVED_SPACE__INIT;
    struct known_root *known = &client->known_root;
    Gabion__Attr attr = inode_last_attr(client->root_inode);

    attr.base.descriptor = &gabion__attr__descriptor; /* if it is unknown */
    saved.depth = client->root_depth;
    saved.is_read_only = client->is_read_only;
    saved.squash = client->squash;
    saved.snapshot_root = client->snapshot_root;
    saved.attr = attr.mode != 0 ? &attr : nullptr;
    LOCK_GUARD(&known->lock);
    if (space != nullptr) {
        known->space = *space;
    }
    saved_space.block_size = (uint32_t)known->space.f_bsize;
    saved_space.n_blocks = known->space.f_blocks;
    saved_space.n_free_blocks = known->space.f_bfree;
    saved_space.n_inodes = known->space.f_files;
    saved_space.n_free_inodes = known->space.f_ffree;
    saved.space = saved_space.block_size != 0 ? &saved_space : nullptr;
    if (space != nullptr || attr.mode == 0 || client->snapshot_root != 0 ||
        attr.ctime_ns != known->recorded_ctime_ns) {
        known->recorded_ctime_ns = attr.ctime_ns;
        ledger_put(client->config.ledger, LEDGER_KEY(LEDGER_ROOT, 0, 0),
                   &saved.base);
    }
}

void client_record_root(struct client *client)
{
    if (client->config.ledger != nullptr) {
        record_root(client, nullptr);
    }
}

void client_load_space(struct client *client, const Gabion__SavedSpace *saved)
{
    LOCK_GUARD(&client->known_root.lock);
    client->known_root.space =
        (struct statvfs){ .f_bsize = saved->block_size,
                          .f_frsize = saved->block_size,
                          .f_blocks = saved->n_blocks,
                          .f_bfree = saved->n_free_blocks,
                          .f_bavail = saved->n_free_blocks,
                          .f_files = saved->n_inodes,
                          .f_ffree = saved->n_free_inodes,
                          .f_favail = saved->n_free_inodes,
                          .f_namemax = NAME_LENGTH_MAX };
}

static int get_live_root(struct client *client, Gabion__Attr *ret_attr)
{
    int rc = fs_mounted_attr_get(client, client->root_inode, ret_attr);

    if (rc == 0) {
        client_record_root(client);
    }
    return rc;
}

void fs_outage_stat_root(struct client *client,
                         uint32_t thread,
                         fs_attr_cb *done,
                         void *context)
{
    struct stat_result result = { .client = client,
                                  .inode = client->root_inode,
                                  .done = done,
                                  .context = context };
    int rc;

    if (client->snapshot_root != 0) {
        struct fs_attr attr;

        done(context, get_snapshot_root(client, &attr), &attr);
        return;
    }
    fs_cache_note_use(client, thread, client->root);
    rc = get_live_root(client, &result.attr);
    if (rc == -ENOENT) { /* the error depends on the caller */
        fs_cache_stat(client, thread, client->root, done, context);
    } else if (rc != 0) {
        done(context, rc, nullptr);
    } else {
        reply_stat(&result);
    }
}

void fs_outage_learn_root(struct client *client)
{
    struct fs_attr of_snapshot;
    Gabion__Attr attr;
    int rc = client->snapshot_root != 0
                 ? get_snapshot_root(client, &of_snapshot)
                 : get_live_root(client, &attr);

    if (rc != 0) {
        log_debug("cannot get the root's attributes error=%s", err_text(rc));
    }
}

/* Errors: -ETIMEDOUT */
static int get_known_space(struct client *client, struct statvfs *ret_stat)
{
    LOCK_GUARD(&client->known_root.lock);
    *ret_stat = client->known_root.space;
    return ret_stat->f_bsize != 0 ? 0 : -ETIMEDOUT;
}

/* The last result has the root's quotas, which the figures of the nodes lack.
 */
static int get_last_space(struct client *client, struct statvfs *ret_stat)
{
    return get_known_space(client, ret_stat) == 0
               ? 0
               : fs_outage_statfs_last(client, client->root, ret_stat);
}

void fs_outage_learn_space(struct client *client)
{
    struct statvfs space;

    if (client->map->n_nodes <= TOPOLOGY_SMALL_MAX) {
        statfs_cache_prime(&client->statfs);
    }
    if (get_last_space(client, &space) == 0) {
        record_root(client, &space);
    }
}

int fs_outage_statfs_root(struct client *client, struct statvfs *ret_stat)
{
    uint64_t ino = client->snapshot_root != 0 ? 0 : client->root;
    int rc;

    fs_cut_off_begin(client, client->root);
    rc = fs_is_cut_off(client, client->root) ? -EINTR
                                             : fs_statfs(client, ino, ret_stat);
    fs_cut_off_end();
    if (rc == 0) {
        record_root(client, ret_stat);
    }
    /* A successor's first query fails before it counts as cut off. */
    return rc == -ETIMEDOUT || rc == -EHOSTUNREACH ||
                   (rc != 0 && fs_is_cut_off(client, client->root))
               ? get_last_space(client, ret_stat)
               : rc;
}

/* The quotas are in shard 0, as is the root of the filesystem. */
void fs_outage_limit_statfs(const struct fs_caller *caller,
                            struct statvfs *stat)
{
    struct client *client = caller->client;
    struct statvfs limited = *stat;
    struct fs_caller known;

    if (client->snapshot_root != 0 || !session_has_quotas(client->session) ||
        fs_is_cut_off(client, client->root) ||
        fs_is_cut_off(client, FILESYSTEM_ROOT)) {
        return;
    }
    known = fs_identify(caller);
    fs_cut_off_begin(client, FILESYSTEM_ROOT);
    if (quotas_limit_statfs_of_owner(client->quotas, known.uid, known.gid,
                                     &limited) == 0) {
        *stat = limited;
    }
    fs_cut_off_end();
}

/* -------------------------------------------------------- other directories */

/* Zeros if there are none. */
static Gabion__Attr find_last_attr(struct client *client, uint64_t ino)
{
    struct inode *inode = inode_find(client->inodes, ino);
    Gabion__Attr attr = GABION__ATTR__INIT;

    if (inode != nullptr) {
        attr = inode_last_attr(inode);
        inode_put(inode);
    }
    return attr;
}

bool fs_outage_covers(struct client *client,
                      uint64_t ino,
                      char ret_path[PATH_MAX])
{
    if (fs_is_snapshot(ino) ||
        !session_is_down(client->session,
                         meta_client_shard(client->meta, ino)) ||
        !S_ISDIR(find_last_attr(client, ino).mode)) {
        return false;
    }
    find_path(client, ino, ret_path);
    return true;
}

bool fs_outage_try_stat(struct client *client,
                        uint32_t thread,
                        uint64_t ino,
                        fs_attr_cb *done,
                        void *context)
{
    bool is_done;

    if (S_ISDIR(find_last_attr(client, ino).mode)) {
        fs_cut_off_begin(client, ino);
    }
    is_done = fs_cache_try_stat(client, thread, ino, done, context);
    fs_cut_off_end();
    return is_done;
}

void fs_outage_stat_last(struct client *client,
                         uint64_t ino,
                         fs_attr_cb *done,
                         void *context)
{
    struct stat_result result = { .client = client,
                                  .done = done,
                                  .context = context };
    int rc = inode_get(client->inodes, ino, &result.inode);

    if (rc != 0) {
        done(context, rc, nullptr);
        return;
    }
    result.attr = fs_take_last_attr(result.inode);
    if (S_ISDIR(result.attr.mode)) {
        reply_stat(&result);
    } else { /* they have been dropped meanwhile */
        done(context, -ETIMEDOUT, nullptr);
    }
    inode_put(result.inode);
}

int fs_outage_statfs_last(struct client *client,
                          uint64_t ino,
                          struct statvfs *ret_stat)
{
    uint32_t policy = statfs_cache_has_classes(&client->statfs)
                          ? find_last_attr(client, ino).policy
                          : 0;

    /* A successor that has reached no node knows only the root's figures. */
    return statfs_cache_get_last(&client->statfs, policy, ret_stat) == 0
               ? 0
               : get_known_space(client, ret_stat);
}
