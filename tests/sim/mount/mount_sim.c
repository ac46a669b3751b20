#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include "tests/sim/mount/mount_sim.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/map/cluster_space.h"
#include "cluster/map/link_faults.h"
#include "common/feature.h"
#include "common/hash_table.h"
#include "fusefs/ops/ops.h"
#include "tests/lib/file_nodes.h"
#include "tests/lib/mount_sim_request.h"
#include "tests/sim/mount/thread_sim.h"

#define LOCKS 64u  /* of directories, by hash */
#define HELD  128u /* inodes that the kernel remembers */
#define PIECE 4096u

struct mount_sim {
    struct ops_context context;
    struct client_config options;
    pthread_mutex_t renaming; /* between directories: one at a time */
    pthread_mutex_t locks[LOCKS];
    fuse_ino_t held[HELD]; /* each looked up once */
    size_t n_holds;
    bool forgets_oldest;
    fuse_ino_t current; /* see mount_sim_chdir() */
};

/* -------------------------------------------------- in the place of libfuse */

/* A name with its cookie is all that the kernel of this simulation reads. */
struct listed {
    uint64_t cookie;
    char name[56];
};

size_t fuse_add_direntry(fuse_req_t req,
                         char *data,
                         size_t size,
                         const char *name,
                         const struct stat *stat,
                         off_t offset)
{
    struct listed listed = { .cookie = (uint64_t)offset };

    (void)req;
    (void)stat;
    (void)snprintf(listed.name, sizeof listed.name, "%s", name);
    if (size >= sizeof listed) {
        memcpy(data, &listed, sizeof listed);
    }
    return sizeof listed;
}

/* --------------------------------------------- in the place of all the nodes
 */

__typeof__(rpc_client_new) __wrap_rpc_client_new;
__typeof__(rpc_client_set_identity) __wrap_rpc_client_set_identity;
__typeof__(cluster_client_get_map) __wrap_cluster_client_get_map;
__typeof__(cluster_space_query) __wrap_cluster_space_query;
__typeof__(cluster_space_query_within) __wrap_cluster_space_query_within;
__typeof__(rpc_client_free) __wrap_rpc_client_free;
__typeof__(link_faults_get) __wrap_link_faults_get;
__typeof__(block_client_new) __wrap_block_client_new;
__typeof__(block_client_free) __wrap_block_client_free;
__typeof__(block_client_io) __wrap_block_client_io;
__typeof__(map_watch_new) __wrap_map_watch_new;
__typeof__(map_watch_newest) __wrap_map_watch_newest;
__typeof__(map_watch_set_seeds) __wrap_map_watch_set_seeds;
__typeof__(map_watch_time) __wrap_map_watch_time;
__typeof__(map_watch_expiry) __wrap_map_watch_expiry;
__typeof__(map_watch_announce) __wrap_map_watch_announce;
__typeof__(rpc_client_thread_queue) __wrap_rpc_client_thread_queue;

static uint32_t shards_of_map;
static struct file_nodes *nodes; /* of all mounts */
static unsigned n_mounts;

int __wrap_rpc_client_new(bool polls, struct rpc_client **ret_rpc)
{
    (void)polls;
    *ret_rpc = NULL;
    return 0;
}

int __wrap_rpc_client_set_identity(struct rpc_client *rpc,
                                   struct identity *identity)
{
    (void)rpc;
    (void)identity;
    return 0;
}

int __wrap_cluster_client_get_map(struct rpc_client *rpc,
                                  const struct cluster_query *query,
                                  struct cluster_map **ret_map,
                                  struct errmsg *msg)
{
    struct placement_node list[FAKE_FILE_NODES];
    struct cluster_map *map = calloc(1, sizeof *map);
    int rc;

    (void)rpc;
    (void)query;
    (void)msg;
    assert(map != NULL);
    map->id = 1;
    map->version = 1;
    map->feature_level = FEATURE_LEVEL_MAX;
    map->strict_policy = true;
    map->policy =
        (struct objio_policy){ .k = 4, .m = 2, .unit = 262144, .min_write = 5 };
    map->n_assigned = 6;
    map->n_shards = shards_of_map;
    map->refs = 1;
    for (uint32_t i = 0; i < FAKE_FILE_NODES; i++) {
        list[i] = (struct placement_node){ .id = i + 1, .weight = 100 };
    }
    rc = placement_new(list, FAKE_FILE_NODES, FAKE_FILE_NODES, &map->placement);
    assert(rc == 0);
    *ret_map = map;
    return 0;
}

int __wrap_cluster_space_query(struct rpc_client *rpc,
                               const struct cluster_map *map,
                               struct cluster_space *space)
{
    (void)rpc;
    (void)map;
    (void)space;
    return -EHOSTUNREACH;
}

int __wrap_cluster_space_query_within(struct rpc_client *rpc,
                                      const struct cluster_map *map,
                                      int64_t timeout_ms,
                                      struct cluster_space *space)
{
    (void)timeout_ms;
    return __wrap_cluster_space_query(rpc, map, space);
}

void __wrap_rpc_client_free(struct rpc_client *rpc)
{
    (void)rpc;
}

void __wrap_link_faults_get(struct rpc_client *rpc,
                            size_t n_max,
                            struct link_faults *ret_faults)
{
    (void)rpc;
    (void)n_max;
    ret_faults->n = 0;
}

int __wrap_block_client_new(struct rpc_client *rpc,
                            struct cluster_map *map,
                            struct block_client **ret_client)
{
    (void)rpc;
    (void)map;
    *ret_client = NULL;
    return 0;
}

void __wrap_block_client_free(struct block_client *client)
{
    (void)client;
}

struct block_io *__wrap_block_client_io(struct block_client *client)
{
    (void)client;
    return file_nodes_io(nodes);
}

int __wrap_map_watch_new(struct rpc_client *rpc,
                         struct cluster_map *map,
                         struct identity_origin identity,
                         map_watch_follow follow,
                         void *context,
                         struct map_watch **ret_watch)
{
    (void)rpc;
    (void)map;
    (void)identity;
    (void)follow;
    (void)context;
    *ret_watch = NULL;
    return 0;
}

void __wrap_map_watch_set_seeds(struct map_watch *watch,
                                char *const *seeds,
                                size_t n)
{
    (void)watch;
    (void)seeds;
    (void)n;
}

const struct expiry *__wrap_map_watch_expiry(const struct map_watch *watch)
{
    static const struct expiry none;

    (void)watch;
    return &none;
}

void __wrap_map_watch_announce(struct map_watch *watch, uint64_t version)
{
    (void)watch;
    (void)version;
}

/* Without a queue, each heartbeat goes through meta_call_scatter(). */
struct rpc_queue *__wrap_rpc_client_thread_queue(struct rpc_client *rpc)
{
    (void)rpc;
    return NULL;
}

struct agreed_time *__wrap_map_watch_time(const struct map_watch *watch)
{
    (void)watch;
    return NULL;
}

struct cluster_map *__wrap_map_watch_newest(struct map_watch *watch)
{
    static struct cluster_map *map; /* a placement takes long to compute */

    (void)watch;
    if (map == NULL || map->n_shards != shards_of_map) {
        int rc;

        cluster_map_unref(map);
        rc = __wrap_cluster_client_get_map(NULL, NULL, &map, NULL);
        assert(rc == 0);
    }
    return cluster_map_ref(map);
}

/* ------------------------------------------------------------------ requests
 */

struct fuse_req mount_sim_begin(struct mount_sim *mount)
{
    return (struct fuse_req){ .context = &mount->context, .caller.pid = 1 };
}

int mount_sim_end(struct fuse_req *req)
{
    assert(req->is_replied);
    free(req->data);
    req->data = NULL;
    return -req->error;
}

void mount_sim_forget_oldest(struct mount_sim *mount)
{
    mount->forgets_oldest = true;
}

/* The kernel remembers the inode, and forgets another one. */
static void hold(struct mount_sim *mount, fuse_ino_t node)
{
    fuse_ino_t *place =
        &mount->held[mount->forgets_oldest ? mount->n_holds++ % HELD
                                           : thread_sim_random(HELD)];
    fuse_ino_t old = *place;

    *place = node;
    if (old != 0) {
        inode_forget(mount->context.client->inodes,
                     ops_ino(mount->context.client, old), 1);
    }
}

/* The kernel forgets an inode whose name has been removed. */
static void evict(struct mount_sim *mount, fuse_ino_t node)
{
    for (size_t i = 0; node != 0 && i < HELD; i++) {
        if (mount->held[i] == node) {
            mount->held[i] = 0;
            inode_forget(mount->context.client->inodes,
                         ops_ino(mount->context.client, node), 1);
        }
    }
}

static int look_up(struct mount_sim *mount,
                   fuse_ino_t parent,
                   const char *name,
                   fuse_ino_t *ret_node)
{
    struct fuse_req req = mount_sim_begin(mount);
    int rc;

    ops_table.lookup(&req, parent, name);
    rc = mount_sim_end(&req);
    if (rc == 0) {
        *ret_node = req.entry.ino;
        hold(mount, *ret_node);
    }
    return rc;
}

/* The directory that the path's last name, `*ret_name`, is in. */
static int walk(struct mount_sim *mount,
                const char *path,
                fuse_ino_t *ret_parent,
                const char **ret_name)
{
    const char *slash;
    int rc = 0;

    *ret_parent = *path == '/' ? FUSE_ROOT_ID : mount->current;
    path += *path == '/';
    while (rc == 0 && (slash = strchr(path, '/')) != NULL) {
        char name[64];

        (void)snprintf(name, sizeof name, "%.*s", (int)(slash - path), path);
        rc = look_up(mount, *ret_parent, name, ret_parent);
        path = slash + 1;
    }
    *ret_name = path;
    return rc;
}

static int find(struct mount_sim *mount, const char *path, fuse_ino_t *ret_node)
{
    const char *name;
    int rc = walk(mount, path, ret_node, &name);

    return rc != 0 || *name == '\0' ? rc
                                    : look_up(mount, *ret_node, name, ret_node);
}

int mount_sim_find(struct mount_sim *mount, const char *path, uint64_t *ret_ino)
{
    return find(mount, path, ret_ino); /* the root is mounted */
}

int mount_sim_chdir(struct mount_sim *mount, const char *path)
{
    fuse_ino_t node;
    int rc = find(mount, path, &node);

    if (rc != 0) {
        return rc;
    }
    mount->current = node;
    for (size_t i = 0; i < HELD; i++) {
        if (mount->held[i] == node) {
            mount->held[i] = 0; /* it is never forgotten */
        }
    }
    return 0;
}

static pthread_mutex_t *lock_of(struct mount_sim *mount, fuse_ino_t directory)
{
    return &mount->locks[hash_u64(directory) % LOCKS];
}

/* The kernel looks a path up again when something is stale. */
#define AGAIN_IF_STALE(call)                            \
    do {                                                \
        int first_rc = (call);                          \
        return first_rc == -ESTALE ? (call) : first_rc; \
    } while (0)

/* -------------------------------------------------------------- open files */

static int create(struct mount_sim *mount,
                  const char *path,
                  struct fuse_file_info *ret_file)
{
    struct fuse_req req = mount_sim_begin(mount);
    fuse_ino_t parent;
    fuse_ino_t node;
    const char *name;
    int rc = walk(mount, path, &parent, &name);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(lock_of(mount, parent));
    rc = look_up(mount, parent, name, &node);
    if (rc == -ENOENT) {
        req.file.flags = O_CREAT | O_EXCL | O_WRONLY;
        ops_table.create(&req, parent, name, S_IFREG | 0644, &req.file);
        rc = mount_sim_end(&req);
    } else if (rc == 0) {
        rc = -EEXIST;
    }
    (void)pthread_mutex_unlock(lock_of(mount, parent));
    if (rc == 0) {
        hold(mount, req.entry.ino);
        *ret_file = req.file;
    }
    return rc;
}

static int open_once(struct mount_sim *mount,
                     const char *path,
                     int flags,
                     struct fuse_file_info *ret_file)
{
    struct fuse_req req = mount_sim_begin(mount);
    fuse_ino_t node;
    int rc = find(mount, path, &node);

    if (rc == 0) {
        req.file.flags = flags;
        ops_table.open(&req, node, &req.file);
        rc = mount_sim_end(&req);
        *ret_file = req.file;
    }
    return rc;
}

int mount_sim_open(struct mount_sim *mount,
                   const char *path,
                   int flags,
                   struct fuse_file_info *ret_file)
{
    AGAIN_IF_STALE(open_once(mount, path, flags, ret_file));
}

int mount_sim_close(struct mount_sim *mount, struct fuse_file_info *file)
{
    struct fuse_req flush = mount_sim_begin(mount);
    struct fuse_req release = mount_sim_begin(mount);

    ops_table.flush(&flush, 0, file);
    (void)mount_sim_end(&flush);
    ops_table.release(&release, 0, file);
    (void)mount_sim_end(&release);
    return -flush.error;
}

int mount_sim_write(struct mount_sim *mount,
                    const char *path,
                    bool is_new,
                    bool sync,
                    const uint8_t *data,
                    size_t size)
{
    struct fuse_file_info file;
    int close_rc;
    int rc = is_new ? create(mount, path, &file)
                    : mount_sim_open(mount, path, O_TRUNC | O_WRONLY, &file);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; rc == 0 && i < size; i += PIECE) {
        struct fuse_req req = mount_sim_begin(mount);
        size_t length = size - i < PIECE ? size - i : PIECE;

        ops_table.write(&req, 0, (const char *)data + i, length, (off_t)i,
                        &file);
        rc = mount_sim_end(&req);
    }
    if (rc == 0 && sync) {
        struct fuse_req req = mount_sim_begin(mount);

        ops_table.fsync(&req, 0, 0, &file);
        rc = mount_sim_end(&req);
    }
    close_rc = mount_sim_close(mount, &file);
    return rc != 0 ? rc : close_rc;
}

static int get_attr(struct mount_sim *mount,
                    fuse_ino_t node,
                    struct stat *ret_stat)
{
    struct fuse_req req = mount_sim_begin(mount);

    ops_table.getattr(&req, node, NULL);
    *ret_stat = req.stat;
    return mount_sim_end(&req);
}

int mount_sim_read(struct mount_sim *mount,
                   const char *path,
                   uint8_t *data,
                   size_t *size,
                   struct stat *ret_stat)
{
    struct fuse_file_info file;
    struct fuse_req req = mount_sim_begin(mount);
    int rc = mount_sim_open(mount, path, O_RDONLY, &file);

    if (rc != 0) {
        return rc;
    }
    ops_table.read(&req, 0, *size, 0, &file);
    if (req.error == 0) {
        memcpy(data, req.data, req.size);
        *size = req.size;
    }
    rc = mount_sim_end(&req);
    if (rc == 0) {
        const struct fs_file *handle = ops_handle(&file);

        rc = get_attr(
            mount, ops_node(mount->context.client, inode_number(handle->inode)),
            ret_stat);
    }
    (void)mount_sim_close(mount, &file);
    return rc;
}

/* -------------------------------------------------------------------- names */

static int mkdir_once(struct mount_sim *mount, const char *path)
{
    struct fuse_req req = mount_sim_begin(mount);
    fuse_ino_t parent;
    const char *name;
    int rc = walk(mount, path, &parent, &name);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(lock_of(mount, parent));
    ops_table.mkdir(&req, parent, name, 0755);
    rc = mount_sim_end(&req);
    (void)pthread_mutex_unlock(lock_of(mount, parent));
    if (rc == 0) {
        hold(mount, req.entry.ino);
    }
    return rc;
}

int mount_sim_mkdir(struct mount_sim *mount, const char *path)
{
    AGAIN_IF_STALE(mkdir_once(mount, path));
}

static int link_once(struct mount_sim *mount,
                     const char *path,
                     const char *new_path)
{
    struct fuse_req req = mount_sim_begin(mount);
    fuse_ino_t node;
    fuse_ino_t parent = 0;
    const char *name = NULL;
    int rc = find(mount, path, &node);

    if (rc == 0) {
        rc = walk(mount, new_path, &parent, &name);
    }
    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(lock_of(mount, parent));
    ops_table.link(&req, node, parent, name);
    rc = mount_sim_end(&req);
    (void)pthread_mutex_unlock(lock_of(mount, parent));
    if (rc == 0) {
        hold(mount, req.entry.ino);
    }
    return rc;
}

int mount_sim_link(struct mount_sim *mount,
                   const char *path,
                   const char *new_path)
{
    AGAIN_IF_STALE(link_once(mount, path, new_path));
}

static int remove_once(struct mount_sim *mount,
                       const char *path,
                       bool is_directory)
{
    struct fuse_req req = mount_sim_begin(mount);
    fuse_ino_t parent;
    const char *name;
    uint64_t victim;
    int rc = walk(mount, path, &parent, &name);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(lock_of(mount, parent));
    victim = name_cache_hint(mount->context.client->names,
                             ops_ino(mount->context.client, parent), name);
    (is_directory ? ops_table.rmdir : ops_table.unlink)(&req, parent, name);
    rc = mount_sim_end(&req);
    (void)pthread_mutex_unlock(lock_of(mount, parent));
    if (rc == 0) {
        evict(mount, victim);
    }
    return rc;
}

int mount_sim_remove(struct mount_sim *mount,
                     const char *path,
                     bool is_directory)
{
    AGAIN_IF_STALE(remove_once(mount, path, is_directory));
}

static int rename_once(struct mount_sim *mount,
                       const char *path,
                       const char *new_path)
{
    struct fuse_req req = mount_sim_begin(mount);
    fuse_ino_t parents[2];
    const char *names[2];
    pthread_mutex_t *first;
    pthread_mutex_t *second;
    int rc = walk(mount, path, &parents[0], &names[0]);

    if (rc == 0) {
        rc = walk(mount, new_path, &parents[1], &names[1]);
    }
    if (rc != 0) {
        return rc;
    }
    first = lock_of(mount, parents[0]);
    second = lock_of(mount, parents[1]);
    (void)pthread_mutex_lock(&mount->renaming);
    (void)pthread_mutex_lock(first < second ? first : second);
    if (first != second) {
        (void)pthread_mutex_lock(first < second ? second : first);
    }
    ops_table.rename(&req, parents[0], names[0], parents[1], names[1], 0);
    rc = mount_sim_end(&req);
    if (first != second) {
        (void)pthread_mutex_unlock(second);
    }
    (void)pthread_mutex_unlock(first);
    (void)pthread_mutex_unlock(&mount->renaming);
    return rc;
}

int mount_sim_rename(struct mount_sim *mount,
                     const char *path,
                     const char *new_path)
{
    AGAIN_IF_STALE(rename_once(mount, path, new_path));
}

static int chmod_once(struct mount_sim *mount, const char *path, mode_t mode)
{
    struct fuse_req req = mount_sim_begin(mount);
    struct stat stat = { .st_mode = mode };
    fuse_ino_t node;
    int rc = find(mount, path, &node);

    if (rc == 0) {
        ops_table.setattr(&req, node, &stat, FUSE_SET_ATTR_MODE, NULL);
        rc = mount_sim_end(&req);
    }
    return rc;
}

int mount_sim_chmod(struct mount_sim *mount, const char *path, mode_t mode)
{
    AGAIN_IF_STALE(chmod_once(mount, path, mode));
}

static int stat_once(struct mount_sim *mount,
                     const char *path,
                     struct stat *ret_stat)
{
    fuse_ino_t node;
    int rc = find(mount, path, &node);

    return rc != 0 ? rc : get_attr(mount, node, ret_stat);
}

int mount_sim_stat(struct mount_sim *mount,
                   const char *path,
                   struct stat *ret_stat)
{
    AGAIN_IF_STALE(stat_once(mount, path, ret_stat));
}

static int list_page(struct mount_sim *mount,
                     struct fuse_file_info *file,
                     uint64_t *cookie,
                     bool *ret_end,
                     void (*entry)(void *context, const char *name),
                     void *context)
{
    struct fuse_req req = mount_sim_begin(mount);
    const struct listed *listed;

    ops_table.readdir(&req, 0, 4096, (off_t)*cookie, file);
    listed = req.data;
    *ret_end = req.error != 0 || req.size == 0;
    for (size_t i = 0; !*ret_end && i < req.size / sizeof *listed; i++) {
        *cookie = listed[i].cookie;
        if (strcmp(listed[i].name, ".") != 0 &&
            strcmp(listed[i].name, "..") != 0) {
            entry(context, listed[i].name);
        }
    }
    return mount_sim_end(&req);
}

static int open_dir(struct mount_sim *mount,
                    const char *path,
                    struct fuse_file_info *ret_file)
{
    struct fuse_req req = mount_sim_begin(mount);
    fuse_ino_t node;
    int rc = find(mount, path, &node);

    if (rc == 0) {
        ops_table.opendir(&req, node, &req.file);
        rc = mount_sim_end(&req);
        *ret_file = req.file;
    }
    return rc;
}

static int open_dir_again(struct mount_sim *mount,
                          const char *path,
                          struct fuse_file_info *ret_file)
{
    AGAIN_IF_STALE(open_dir(mount, path, ret_file));
}

int mount_sim_list(struct mount_sim *mount,
                   const char *path,
                   void (*entry)(void *context, const char *name),
                   void *context)
{
    struct fuse_file_info file;
    struct fuse_req release = mount_sim_begin(mount);
    uint64_t cookie = 0;
    bool is_end = false;
    int rc = open_dir_again(mount, path, &file);

    if (rc != 0) {
        return rc;
    }
    while (rc == 0 && !is_end) {
        rc = list_page(mount, &file, &cookie, &is_end, entry, context);
    }
    ops_table.releasedir(&release, 0, &file);
    (void)mount_sim_end(&release);
    return rc;
}

/* -------------------------------------------------------------------- life */

struct mount_sim *mount_sim_new(bool leases, uint32_t n_shards)
{
    struct mount_sim *mount = calloc(1, sizeof *mount);
    struct errmsg msg = { "" };

    assert(mount != NULL);
    mount->current = FUSE_ROOT_ID;
    shards_of_map = n_shards;
    if (n_mounts++ == 0) {
        nodes = file_nodes_new(false);
    }
    mount->options = (struct client_config){
        .subdir = (char[]){ "" },
        .timeout_ms = 30000,
        .leases = leases,
        .dir_placement = DIR_PLACEMENT_SPREAD,
        .cache_size = 64u << 20,
        .attr_ms = 1000,
        .entry_ms = 1000,
    };
    (void)pthread_mutex_init(&mount->renaming, NULL);
    for (size_t i = 0; i < LOCKS; i++) {
        (void)pthread_mutex_init(&mount->locks[i], NULL);
    }
    if (fs_connect(&mount->options, ops_is_interrupted, &mount->context.client,
                   &msg) != 0) {
        (void)fprintf(stderr, "cannot mount: %s\n", msg.text);
        abort();
    }
    return mount;
}

int mount_sim_free(struct mount_sim *mount)
{
    int rc = fs_disconnect(mount->context.client);

    free(mount);
    if (--n_mounts == 0) {
        file_nodes_free(nodes);
    }
    return rc;
}

struct file_nodes *mount_sim_nodes(void)
{
    return nodes;
}
