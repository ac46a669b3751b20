#include "tests/lib/leases_fixture.h"

#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "proto/wire.h"

struct meta_fake fake;
static struct cluster_map *map;
static struct rpc_client *rpc;
struct meta_client *meta;
struct session *session;
struct inode_table *inodes;
struct name_cache *name_cache;
struct leases *leases;
void (*when_committing)(void);
void (*when_listing)(void);
unsigned n_commits;
uint32_t committed;
uint64_t exposed;
int64_t timeout_ms = 30000;
int64_t writeback_ms = 1000;
size_t n_shards = 1;
int listing_error;

/* ----------------------------------------------------------- in their place */

int __wrap_file_store_commit(struct file_store *store, uint32_t shard);
int __wrap_file_store_commit_before(struct file_store *store,
                                    uint64_t op_position);
int __wrap_file_store_commit_closed(struct file_store *store, uint64_t ino);
bool __wrap_file_store_has_buffered(struct file_store *store, uint64_t ino);
bool __wrap_file_store_has_closed(struct file_store *store);
int __wrap_file_store_hand_over(struct file_store *store, uint64_t flushed);
int __wrap_file_store_refusal(struct file_store *store);
void __wrap_file_store_disowned(struct file_store *store, uint64_t ino);
void __wrap_file_store_discard(struct file_store *store, uint64_t ino);
void __wrap_file_store_note_removal(struct file_store *store, uint64_t ino);
int __wrap_meta_client_read_dir(struct meta_client *client,
                                const Gabion__ReadDirRequest *query,
                                Gabion__ReadDirReply **ret_reply);

int __wrap_file_store_commit(struct file_store *, uint32_t shard)
{
    committed = shard;
    (void)__atomic_add_fetch(&n_commits, 1, __ATOMIC_SEQ_CST);
    if (when_committing != nullptr) {
        when_committing();
    }
    return 0;
}

int __wrap_file_store_commit_before(struct file_store *store, uint64_t)
{
    return __wrap_file_store_commit(store, UINT32_MAX);
}

int __wrap_file_store_commit_closed(struct file_store *, uint64_t ino)
{
    exposed = ino;
    return 0;
}

bool __wrap_file_store_has_buffered(struct file_store *, uint64_t)
{
    return false;
}

bool __wrap_file_store_has_closed(struct file_store *)
{
    return false;
}

int __wrap_file_store_hand_over(struct file_store *, uint64_t)
{
    return 0;
}

int __wrap_file_store_refusal(struct file_store *)
{
    return 0;
}

void __wrap_file_store_disowned(struct file_store *, uint64_t)
{
}

void __wrap_file_store_discard(struct file_store *, uint64_t)
{
}

void __wrap_file_store_note_removal(struct file_store *, uint64_t)
{
}

/* The directory has a file, "old", and a directory, "sub". */
int __wrap_meta_client_read_dir(struct meta_client *,
                                const Gabion__ReadDirRequest *,
                                Gabion__ReadDirReply **ret_reply)
{
    static uint8_t names[2][3] = { { 'o', 'l', 'd' }, { 's', 'u', 'b' } };
    Gabion__ReadDirReply reply;
    Gabion__DirEntry entries[2];
    Gabion__DirEntry *list[2] = { &entries[0], &entries[1] };
    uint8_t packed[128];
    size_t size;

    if (when_listing != nullptr) {
        when_listing();
    }
    if (listing_error != 0) {
        return listing_error;
    }
    gabion__read_dir_reply__init(&reply);
    for (unsigned i = 0; i < 2; i++) {
        gabion__dir_entry__init(&entries[i]);
        entries[i].name.data = names[i];
        entries[i].name.len = sizeof names[i];
        entries[i].ino = i == 0 ? 500 : SUB;
        entries[i].mode = i == 0 ? S_IFREG : S_IFDIR;
        entries[i].cookie = i + 1;
    }
    reply.entry = list;
    reply.n_entry = 2;
    reply.end = true;
    reply.is_shared = true;
    size = gabion__read_dir_reply__pack(&reply, packed);
    *ret_reply = gabion__read_dir_reply__unpack(nullptr, size, packed);
    return *ret_reply != nullptr ? 0 : -ENOMEM;
}

/* ----------------------------------------------------------------- fixture */

static bool is_open(void *, uint64_t)
{
    return false;
}

static void alive(void *, int64_t until_ms)
{
    (void)until_ms; /* the fake's sessions live for milliseconds */
}

static void deferred(void *, size_t n_queued)
{
    leases_op_deferred(leases, n_queued);
}

static void refused(void *, const Gabion__Op *op, int rc)
{
    leases_op_rejected(leases, op, rc);
}

static void arrived(void *, const uint64_t *inos, size_t n)
{
    inode_deferred_done(inodes, inos, n);
}

static void lost(void *, uint64_t)
{
    leases_session_lost(leases);
}

static int flush_deferred(void *, uint64_t ino)
{
    return leases_flush_inode(leases, ino);
}

void set_up(void)
{
    struct meta_client_config config = { .timeout_ms = timeout_ms };
    struct session_config session_config = { .host = "test",
                                             .is_open = is_open,
                                             .deferred = deferred,
                                             .refused = refused,
                                             .arrived = arrived,
                                             .flush_deferred = flush_deferred,
                                             .alive = alive,
                                             .lost = lost };
    struct leases_config leases_config = { .root = 1,
                                           .writeback_ms = writeback_ms };
    struct name_cache_config names = { .flush = flush_deferred };
    struct errmsg msg = { "" };

    when_committing = nullptr;
    when_listing = nullptr;
    n_commits = 0;
    meta_fake_init(&fake, 1, n_shards);
    map = meta_fake_map(&fake);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    config.rpc = rpc;
    config.map = map;
    ck_assert_int_eq(meta_client_new(&config, &meta), 0);
    ck_assert_int_eq(inode_table_new(60000, 4, &inodes), 0);
    inode_table_extend_ownership(inodes, INT64_MAX);
    session_config.meta = meta;
    ck_assert_msg(session_open(&session_config, &session, &msg) == 0, "%s",
                  msg.text);
    leases_config.meta = meta;
    leases_config.session = session;
    leases_config.inodes = inodes;
    names.inodes = inodes;
    names.meta = meta;
    ck_assert_int_eq(name_cache_new(&names, &name_cache), 0);
    leases_config.names = name_cache;
    ck_assert_int_eq(leases_new(&leases_config, &leases), 0);
}

void tear_down(void)
{
    leases_stop(leases);
    meta_client_stop_retrying(meta);
    (void)session_end(session);
    session_free(session);
    leases_free(leases);
    name_cache_free(name_cache);
    inode_table_free(inodes);
    meta_client_free(meta);
    rpc_client_free(rpc);
    cluster_map_unref(map);
    meta_fake_close(&fake);
}

void work_in(uint64_t directory)
{
    leases_note_change(leases, directory);
    leases_note_change(leases, directory);
}

int create(uint64_t parent, const char *name, uint64_t ino)
{
    Gabion__Create body = GABION__CREATE__INIT;
    Gabion__Attr attr;

    body.parent = parent;
    body.ino = ino;
    body.mode = S_IFREG | 0644;
    body.name = wire_text(name);
    return leases_apply(leases, session_op(&body.base), &attr);
}

int find(uint64_t parent, const char *name)
{
    uint64_t ino;

    return leases_find(leases, parent, name, &ino);
}

bool is_own(uint64_t ino)
{
    struct inode *inode = inode_find(inodes, ino);
    bool is_own = inode != nullptr && inode_info(inode).is_owned;

    inode_put(inode);
    return is_own;
}

void lose_session(void)
{
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[0].lost_session = session_number(session);
    (void)pthread_mutex_unlock(&fake.lock);
}

void know(uint64_t ino)
{
    struct inode *inode;

    ck_assert_int_eq(inode_get(inodes, ino, &inode), 0);
    inode_lookup_add(inode);
    inode_put(inode);
}
