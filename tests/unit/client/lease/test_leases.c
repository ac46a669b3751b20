/* What a mount does by itself in leased directories, against a service that
 * grants every lease, recalls them and forgets sessions. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/meta_fake.h"
#include "tests/run_suite.h"

#include "client/lease/leases.h"

#define DIR   70u
#define OTHER 71u
#define SUB   501u

static struct meta_fake fake;
static struct cluster_map *map;
static struct rpc_client *rpc;
static struct meta_client *meta;
static struct session *session;
static struct inode_table *inodes;
static struct dir_cache *listings;
static struct leases *leases;
static void (*when_committing)(void); /* may be NULL */
static void (*when_listing)(void);    /* likewise */
static unsigned n_commits;            /* of bytes; atomic */
static uint32_t committed;            /* of which shard, the last time */
static uint64_t exposed;              /* file whose bytes others may see now */
static bool lacks_nodes;              /* bytes cannot be stored */
static int64_t timeout_ms = 5000;     /* of calls */
static size_t n_shards = 1;
static int listing_error;

/* ----------------------------------------------------------- in their place */

int __wrap_file_store_commit(struct file_store *store, uint32_t shard);
int __wrap_file_store_commit_closed(struct file_store *store, uint64_t ino);
bool __wrap_file_store_has_closed(struct file_store *store);
bool __wrap_file_store_lacks_nodes(struct file_store *store);
void __wrap_file_store_discard(struct file_store *store, uint64_t ino);
int __wrap_meta_client_read_dir(struct meta_client *client,
                                const Gabion__ReadDirRequest *query,
                                Gabion__ReadDirReply **ret_reply);

int __wrap_file_store_commit(struct file_store *store, uint32_t shard)
{
    (void)store;
    committed = shard;
    (void)__atomic_add_fetch(&n_commits, 1, __ATOMIC_SEQ_CST);
    if (when_committing != NULL) {
        when_committing();
    }
    return 0;
}

int __wrap_file_store_commit_closed(struct file_store *store, uint64_t ino)
{
    (void)store;
    exposed = ino;
    return 0;
}

bool __wrap_file_store_has_closed(struct file_store *store)
{
    (void)store;
    return false;
}

bool __wrap_file_store_lacks_nodes(struct file_store *store)
{
    (void)store;
    return lacks_nodes;
}

void __wrap_file_store_discard(struct file_store *store, uint64_t ino)
{
    (void)store;
    (void)ino;
}

/* The directory has a file, "old", and a directory, "sub". */
int __wrap_meta_client_read_dir(struct meta_client *client,
                                const Gabion__ReadDirRequest *query,
                                Gabion__ReadDirReply **ret_reply)
{
    static uint8_t names[2][3] = { { 'o', 'l', 'd' }, { 's', 'u', 'b' } };
    Gabion__ReadDirReply reply;
    Gabion__DirEntry entries[2];
    Gabion__DirEntry *list[2] = { &entries[0], &entries[1] };
    uint8_t packed[128];
    size_t size;

    (void)client;
    (void)query;
    if (when_listing != NULL) {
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
    *ret_reply = gabion__read_dir_reply__unpack(NULL, size, packed);
    return *ret_reply != NULL ? 0 : -ENOMEM;
}

/* ----------------------------------------------------------------- fixture */

static bool is_open(void *context, uint64_t ino)
{
    (void)context;
    (void)ino;
    return false;
}

static void alive(void *context, int64_t until_ms)
{
    (void)context;
    (void)until_ms; /* the fake's sessions live for milliseconds */
}

static void refused(void *context, const Gabion__Op *op, int rc)
{
    (void)context;
    leases_op_rejected(leases, op, rc);
}

static void arrived(void *context, const uint64_t *inos, size_t n)
{
    (void)context;
    inode_deferred_done(inodes, inos, n);
}

static void lost(void *context, uint64_t number)
{
    (void)context;
    (void)number;
    leases_session_lost(leases);
}

static int flush_deferred(void *context, uint64_t ino)
{
    (void)context;
    (void)ino;
    return leases_flush(leases);
}

static void set_up(void)
{
    struct meta_client_config config = { .timeout_ms = timeout_ms };
    struct session_config session_config = { .host = "test",
                                             .is_open = is_open,
                                             .refused = refused,
                                             .arrived = arrived,
                                             .flush_deferred = flush_deferred,
                                             .alive = alive,
                                             .lost = lost };
    struct leases_config leases_config = { .root = 1, .writeback_ms = 1000 };
    struct errmsg msg = { "" };

    when_committing = NULL;
    when_listing = NULL;
    lacks_nodes = false;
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
    ck_assert_int_eq(dir_cache_new(inodes, SIZE_MAX, &listings), 0);
    leases_config.listings = listings;
    ck_assert_int_eq(leases_new(&leases_config, &leases), 0);
}

static void tear_down(void)
{
    leases_stop(leases);
    meta_client_stop_retrying(meta);
    (void)session_close(session);
    leases_free(leases);
    dir_cache_free(listings);
    inode_table_free(inodes);
    meta_client_free(meta);
    rpc_client_free(rpc);
    cluster_map_unref(map);
    meta_fake_close(&fake);
}

/* Change names in the directory until it is worth a lease. */
static void work_in(uint64_t directory)
{
    leases_note_change(leases, directory);
    leases_note_change(leases, directory);
}

static int create(uint64_t parent, const char *name, uint64_t ino)
{
    Gabion__Create body = GABION__CREATE__INIT;
    Gabion__Attr attr;

    body.parent = parent;
    body.ino = ino;
    body.mode = S_IFREG | 0644;
    return leases_create(leases, &body, name, &attr);
}

static int find(uint64_t parent, const char *name)
{
    uint64_t ino;

    return leases_find(leases, parent, name, &ino);
}

static bool is_own(uint64_t ino)
{
    struct inode *inode = inode_find(inodes, ino);
    bool is_own = inode != NULL && inode_is_owned(inode);

    inode_put(inode);
    return is_own;
}

static void lose_session(void)
{
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[0].lost_session = session_number(session);
    (void)pthread_mutex_unlock(&fake.lock);
}

/* The inode is used, as by a kernel that knows it. */
static void know(uint64_t ino)
{
    struct inode *inode;

    ck_assert_int_eq(inode_get(inodes, ino, &inode), 0);
    inode_lookup_add(inode);
    inode_put(inode);
}

/* ------------------------------------------------------------------- tests */

START_TEST(a_directory_that_is_worked_in_is_leased)
{
    fake.leased_size = 2;
    know(DIR);
    leases_note_change(leases, DIR);
    ck_assert(!leases_has(leases, DIR));
    leases_note_change(leases, DIR);
    ck_assert(leases_has(leases, DIR));
    ck_assert(is_own(DIR));
    ck_assert_int_eq(find(DIR, "old"), 0);
    ck_assert_int_eq(find(DIR, "new"), -ENOENT);
    ck_assert_int_eq(create(DIR, "old", 900), -EEXIST);
    ck_assert_int_eq(create(DIR, "new", 901), 0);
    ck_assert_int_eq(find(DIR, "new"), 0);
    work_in(1);
    ck_assert_msg(!leases_has(leases, 1), "the root of the mount");
}
END_TEST

START_TEST(the_next_directory_is_leased_ahead_until_one_makes_trouble)
{
    struct inode *inode;
    struct file *none;

    know(DIR);
    ck_assert(!leases_acquire_early(leases, DIR + 1));
    work_in(DIR);
    ck_assert_msg(!leases_acquire_early(leases, DIR), "it is leased already");
    ck_assert_msg(!leases_acquire_early(leases, 1), "the root of the mount");
    ck_assert(leases_acquire_early(leases, DIR + 1));
    ck_assert(leases_has(leases, DIR + 1));
    fake.leased_size = 2;
    listing_error = -EIO;
    ck_assert(!leases_acquire_early(leases, DIR + 2));
    listing_error = 0;
    fake.leased_size = 0;
    ck_assert(!leases_acquire_early(leases, DIR + 3));
    ck_assert_int_eq(inode_get(inodes, DIR + 3, &inode), 0);
    ck_assert_int_eq(inode_open(inode, false, &none), 0);
    ck_assert_msg(leases_acquire_early(leases, DIR + 3), "as for rm -r");
}
END_TEST

/* How often the lease of SUB has been taken or given. */
static unsigned n_exchanges(void)
{
    unsigned n = 0;

    (void)pthread_mutex_lock(&fake.lock);
    for (size_t i = 0; i < fake.shards[0].n_ops; i++) {
        n += fake.shards[0].ops[i].ino == SUB;
    }
    (void)pthread_mutex_unlock(&fake.lock);
    return n;
}

static void get_spare(void)
{
    Gabion__ReadDirRequest query = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *reply;
    struct dir_page *page;

    ck_assert_int_eq(__wrap_meta_client_read_dir(meta, &query, &reply), 0);
    ck_assert_int_eq(dir_page_new(&query, reply, 0, &page), 0);
    dir_cache_put(listings, DIR, page);
    dir_page_unref(page);
    work_in(OTHER);
    leases_note_rmdir(leases);
    work_in(DIR);
    ck_assert_uint_eq(n_exchanges(), 1);
    ck_assert(!leases_has(leases, SUB));
}

START_TEST(a_spare_lease_serves_unless_its_directory_has_changed)
{
    struct inode_change change;

    get_spare();
    if (_i == 1) {
        inode_change_begin(inodes, SUB, &change);
        inode_change_end(&change, NULL);
    }
    ck_assert(leases_acquire_early(leases, SUB));
    ck_assert_uint_eq(n_exchanges(), _i == 1 ? 2 : 1);
}
END_TEST

START_TEST(a_spare_lease_goes_back_and_is_none_then)
{
    int64_t end_ms = clock_mono_ms() + 20000;

    get_spare();
    while (!leases_has(leases, SUB)) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
        if (n_exchanges() > 1) {
            work_in(SUB);
        }
    }
    ck_assert_uint_eq(n_exchanges(), 3);
}
END_TEST

/* Each handle is told, and one that is opened later if nobody was. */
START_TEST(fsync_tells_what_was_lost)
{
    uint64_t first = leases_error_seq(leases);
    uint64_t second = first;
    uint64_t later;

    know(DIR);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_sync(leases, &first), 0);
    ck_assert_int_eq(create(DIR, "b", 901), 0);
    lose_session();
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = EEXIST; /* somebody else was there */
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(leases_flush(leases), 0);
    later = leases_error_seq(leases);
    ck_assert_int_eq(leases_sync(leases, &first), -EIO);
    ck_assert_int_eq(leases_sync(leases, &first), 0);
    ck_assert_int_eq(leases_sync(leases, &second), -EIO);
    ck_assert_int_eq(leases_sync(leases, &later), -EIO);
    later = leases_error_seq(leases);
    ck_assert_int_eq(leases_sync(leases, &later), 0);
    ck_assert(!leases_has(leases, DIR));
}
END_TEST

/* The session is lost, and that is found out. */
static void end_session(void)
{
    uint64_t old = session_number(session);
    uint64_t ino;

    lose_session();
    ck_assert_int_eq(session_new_ino(session, 0, &ino), 0);
    ck_assert_uint_ne(session_number(session), old);
}

/* The shard grants a lease; before its names are here the session is gone. */
START_TEST(a_lease_of_a_lost_session_is_none)
{
    fake.leased_size = 2;
    know(DIR);
    when_listing = end_session;
    work_in(DIR);
    ck_assert(!leases_has(leases, DIR));
    ck_assert(!is_own(DIR));
}
END_TEST

static void work_in_dir(void)
{
    work_in(DIR);
}

static void wait_idle(void)
{
    /* Only what has been idle for a second is given back along with others. */
    (void)nanosleep(&(struct timespec){ .tv_sec = 1, .tv_nsec = 100000000 },
                    NULL);
}

/* Programs go on working in a directory whose lease is on its way back. */
START_TEST(what_is_given_back_is_not_taken_meanwhile)
{
    int64_t end_ms = clock_mono_ms() + 20000;

    know(DIR);
    know(OTHER);
    work_in(OTHER);
    work_in(DIR);
    ck_assert(leases_has(leases, DIR) && leases_has(leases, OTHER));
    wait_idle();
    when_committing = work_in_dir;
    (void)pthread_mutex_lock(&fake.lock);
    fake.recalled = OTHER;
    (void)pthread_mutex_unlock(&fake.lock);
    for (bool is_given = false; !is_given;) {
        const struct meta_fake_shard *shard = &fake.shards[0];

        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)pthread_mutex_lock(&fake.lock);
        is_given =
            shard->ops[shard->n_ops - 1].ino == OTHER && shard->n_ops > 2;
        (void)pthread_mutex_unlock(&fake.lock);
    }
    ck_assert(!leases_has(leases, OTHER));
    ck_assert(!leases_has(leases, DIR));
}
END_TEST

/* Whatever way its name came there. */
START_TEST(inodes_are_not_own_without_the_lease)
{
    know(DIR);
    know(OTHER);
    know(900);
    work_in(DIR);
    work_in(OTHER);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert(is_own(900));
    /* A shard has moved it. */
    leases_note_name(leases, OTHER, "b", 900, S_IFREG);
    leases_note_name(leases, DIR, "a", 0, 0);
    ck_assert(is_own(900));
    leases_invalidate(leases, OTHER, 0);
    ck_assert(!is_own(900));
    ck_assert_int_eq(find(OTHER, "b"), -EREMOTE);

    ck_assert_int_eq(create(DIR, "c", 900), 0);
    ck_assert(is_own(900));
    leases_note_name(leases, OTHER, "c", 900, S_IFREG);
    ck_assert(!is_own(900));
}
END_TEST

START_TEST(a_refused_change_leaves_the_directory_to_its_shard)
{
    uint64_t told = leases_error_seq(leases);

    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = EEXIST;
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(leases_sync(leases, &told), -EIO);
    ck_assert(!leases_has(leases, DIR));
    ck_assert(!is_own(DIR) && !is_own(900));
    work_in(DIR);
    ck_assert(!leases_has(leases, DIR));
}
END_TEST

static void refuse_all(int error)
{
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = error;
    (void)pthread_mutex_unlock(&fake.lock);
}

/* Neither directory has the name that it seemed to have. */
START_TEST(a_refused_rename_leaves_both_directories_to_their_shards)
{
    know(DIR);
    know(OTHER);
    know(900);
    work_in(DIR);
    work_in(OTHER);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_int_eq(leases_rename(leases, DIR, "a", OTHER, "b"), 0);
    refuse_all(ENOENT);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_int_eq(find(DIR, "a"), -EREMOTE);
    ck_assert_int_eq(find(OTHER, "b"), -EREMOTE);
    ck_assert(!is_own(900));
}
END_TEST

/* It has its name, so what is known here of its links is wrong. */
START_TEST(a_file_that_was_not_removed_is_asked_for)
{
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_int_eq(leases_remove(leases, DIR, "a", false), 0);
    refuse_all(EPERM);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert(!is_own(900));
}
END_TEST

/* Whoever has leased it may be waiting for one of ours. */
START_TEST(a_directory_that_others_may_have_is_renamed_by_its_shard)
{
    Gabion__Attr attr = { .ino = 500, .mode = S_IFREG, .nlink = 1 };
    struct inode *old;

    fake.leased_size = 2;
    know(DIR);
    work_in(DIR);
    ck_assert_int_eq(leases_rename(leases, DIR, "sub", DIR, "new"), -EREMOTE);
    ck_assert_msg(leases_rename(leases, DIR, "old", DIR, "new") == -EREMOTE,
                  "it may have other names");
    ck_assert_int_eq(inode_get(inodes, attr.ino, &old), 0);
    ck_assert(inode_cache_attr(old, inode_table_now(inodes), &attr));
    ck_assert_int_eq(leases_rename(leases, DIR, "old", DIR, "new"), 0);
    inode_put(old);
}
END_TEST

/* As when the kernel is short of memory. */
START_TEST(a_lease_of_a_forgotten_inode_is_taken_again)
{
    know(DIR);
    work_in(DIR);
    inode_forget(inodes, DIR, 1);
    know(DIR);
    ck_assert(!is_own(DIR));
    work_in(DIR);
    ck_assert(is_own(DIR));
    ck_assert_int_eq(create(DIR, "a", 900), 0);
}
END_TEST

/* Of files that only this mount knows bytes are not committed at close. */
START_TEST(a_file_that_others_come_to_know_brings_its_bytes)
{
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    exposed = 0;
    ck_assert_int_eq(leases_expose(leases, 900, DIR), 0);
    ck_assert(is_own(900) && exposed == 0);
    ck_assert_int_eq(leases_expose(leases, 900, OTHER), 0);
    ck_assert(!is_own(900) && exposed == 900);
}
END_TEST

static void wait_for_nodes(void)
{
    while (__atomic_load_n(&lacks_nodes, __ATOMIC_SEQ_CST)) {
        (void)usleep(1000);
    }
}

/* One program's large file does not hold up what others do. */
START_TEST(names_do_not_wait_for_bytes_that_lack_nodes)
{
    know(DIR);
    know(900);
    work_in(DIR);
    lacks_nodes = true;
    when_committing = wait_for_nodes;
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert(lacks_nodes);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    __atomic_store_n(&lacks_nodes, false, __ATOMIC_SEQ_CST);
}
END_TEST

/* Shards that have lost their majority do not hold up changes at others. Calls
 * to them end long after this test has been given up. */
START_TEST(changes_do_not_wait_for_a_shard_without_a_leader)
{
    tear_down();
    timeout_ms = 600000;
    set_up();
    timeout_ms = 5000;
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    meta_fake_lead(&fake, 0, 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 1);
    meta_fake_lead(&fake, 0, 1);
    while (session_n_deferred(session) > 0) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, NULL);
    }
}
END_TEST

/* Bytes of the second shard, which has no leader. */
static void wait_for_leader(void)
{
    bool has_leader = false;

    when_committing = NULL;
    while (!has_leader) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, NULL);
        (void)pthread_mutex_lock(&fake.lock);
        has_leader = fake.shards[1].leader != 0;
        (void)pthread_mutex_unlock(&fake.lock);
    }
}

/* Something is to be brought to the first shard, while the second, which the
 * session is known at, loses its leader and has bytes coming. */
static void lose_second_shard(void)
{
    uint64_t ino;

    tear_down();
    n_shards = 2;
    set_up();
    n_shards = 1;
    ck_assert_int_eq(session_new_ino(session, METADATA_SLOTS - 1, &ino), 0);
    ck_assert_uint_eq(meta_client_shard(meta, ino), 1);
    know(DIR);
    know(900);
    work_in(DIR);
    meta_fake_lead(&fake, 1, 0);
    when_committing = wait_for_leader;
    ck_assert_int_eq(create(DIR, "a", 900), 0);
}

START_TEST(changes_do_not_wait_for_bytes_of_a_shard_without_a_leader)
{
    lose_second_shard();
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    meta_fake_lead(&fake, 1, 1);
}
END_TEST

/* The thread that usually brings them stands still there. */
START_TEST(a_shard_without_a_leader_keeps_no_bytes_from_others)
{
    lose_second_shard();
    while (session_n_deferred(session) > 0) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, NULL);
    }
    ck_assert_uint_eq(committed, 0);
    meta_fake_lead(&fake, 1, 1);
}
END_TEST

/* Others may stand still. */
START_TEST(a_question_waits_for_its_own_shard)
{
    know(DIR);
    know(900);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    ck_assert_int_eq(leases_flush_inode(leases, 900), 0);
    ck_assert_uint_eq(committed, 0);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    ck_assert_int_eq(create(DIR, "b", 901), 0);
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(committed, UINT32_MAX);
}
END_TEST

static void work_elsewhere(void)
{
    when_committing = NULL;
    ck_assert_int_eq(create(DIR, "late", 901), 0);
}

/* The answer says nothing of the lease, but the shard may have given it. */
START_TEST(a_lease_that_may_have_been_taken_can_be_recalled)
{
    const struct meta_fake_shard *shard = &fake.shards[0];
    int64_t end_ms = clock_mono_ms() + 10000;
    bool is_given = false;
    size_t n_before;

    know(DIR);
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = EIO;
    (void)pthread_mutex_unlock(&fake.lock);
    work_in(DIR);
    ck_assert(!leases_has(leases, DIR));
    (void)pthread_mutex_lock(&fake.lock);
    fake.op_error = 0;
    fake.recalled = DIR;
    n_before = shard->n_ops;
    (void)pthread_mutex_unlock(&fake.lock);
    while (!is_given) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)nanosleep(&(struct timespec){ .tv_nsec = 10000000 }, NULL);
        (void)pthread_mutex_lock(&fake.lock);
        is_given =
            shard->n_ops > n_before && shard->ops[shard->n_ops - 1].ino == DIR;
        (void)pthread_mutex_unlock(&fake.lock);
    }
}
END_TEST

/* What is made while bytes are committed has its own later. */
START_TEST(names_do_not_go_ahead_of_their_bytes)
{
    know(DIR);
    know(OTHER);
    work_in(DIR);
    ck_assert_int_eq(create(DIR, "a", 900), 0);
    when_committing = work_elsewhere;
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 1);
    n_commits = 0;
    ck_assert_int_eq(leases_flush(leases), 0);
    ck_assert_uint_eq(session_n_deferred(session), 0);
    ck_assert_uint_eq(n_commits, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leases");
    TCase *tcase = tcase_create("leases");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, a_directory_that_is_worked_in_is_leased);
    tcase_add_test(tcase,
                   the_next_directory_is_leased_ahead_until_one_makes_trouble);
    tcase_add_loop_test(
        tcase, a_spare_lease_serves_unless_its_directory_has_changed, 0, 2);
    tcase_add_test(tcase, a_spare_lease_goes_back_and_is_none_then);
    tcase_add_test(tcase, fsync_tells_what_was_lost);
    tcase_add_test(tcase, a_lease_of_a_lost_session_is_none);
    tcase_add_test(tcase, what_is_given_back_is_not_taken_meanwhile);
    tcase_add_test(tcase, inodes_are_not_own_without_the_lease);
    tcase_add_test(tcase, a_refused_change_leaves_the_directory_to_its_shard);
    tcase_add_test(tcase,
                   a_refused_rename_leaves_both_directories_to_their_shards);
    tcase_add_test(tcase, a_file_that_was_not_removed_is_asked_for);
    tcase_add_test(tcase,
                   a_directory_that_others_may_have_is_renamed_by_its_shard);
    tcase_add_test(tcase, a_lease_of_a_forgotten_inode_is_taken_again);
    tcase_add_test(tcase, a_file_that_others_come_to_know_brings_its_bytes);
    tcase_add_test(tcase, names_do_not_wait_for_bytes_that_lack_nodes);
    tcase_add_test(tcase, changes_do_not_wait_for_a_shard_without_a_leader);
    tcase_add_test(tcase,
                   changes_do_not_wait_for_bytes_of_a_shard_without_a_leader);
    tcase_add_test(tcase, a_shard_without_a_leader_keeps_no_bytes_from_others);
    tcase_add_test(tcase, a_question_waits_for_its_own_shard);
    tcase_add_test(tcase, a_lease_that_may_have_been_taken_can_be_recalled);
    tcase_add_test(tcase, names_do_not_go_ahead_of_their_bytes);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
