/* client/api/fs_handover.h: state that no program sees until a rare moment.
 * tests/mount/mounting/handover.sh covers the rest. `_i` is 1 for a crash. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cluster/usage/quota.h"
#include "common/clock.h"
#include "proto/stubs.pb-c.h"
#include "tests/lib/fs_fixture.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

#include "client/api/fs_handover.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_impl.h"
#include "client/inode/inode_name.h"
#include "client/meta/session_handover.h"
#include "client/meta/session_promise.h"

static struct process {
    struct client *client;
    struct ledger *ledger;
    int fd;
} processes[3];
static size_t n_processes;

static _Atomic bool is_full;
static struct file_meta real_meta;

static int commit_unless_full(struct file_meta *meta,
                              const struct file_commit *commit,
                              struct file_attr *ret_attrs)
{
    return is_full ? -ENOSPC : real_meta.commit(meta, commit, ret_attrs);
}

static _Atomic bool refuses_links;

typeof(meta_client_submit) __real_meta_client_submit, __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    return refuses_links &&
                   submission->ops[0]->body_case == GABION__OP__BODY_LINK
               ? -ENOSPC
               : __real_meta_client_submit(client, submission, ret_reply);
}

/* Connect a new client, as `a`. */
static void start_process(void)
{
    struct process *process = &processes[n_processes++];
    struct client_config config = config_of(false);

    process->fd = memfd_create("ledger", MFD_CLOEXEC);
    OK(ledger_create(process->fd, &process->ledger));
    config.ledger = process->ledger;
    config.snapdir = ".snapshots";
    a.client = process->client = connect_with(config);
    if (is_full) {
        real_meta = a.client->file_meta.base;
        a.client->file_meta.base.commit = commit_unless_full;
    }
}

static void set_up(void)
{
    (void)begin(0);
    start_process();
}

static void tear_down(void)
{
    is_full = false;
    while (n_processes > 0) {
        const struct process *process = &processes[--n_processes];

        OK(fs_disconnect(process->client));
        ledger_close(process->ledger);
        OK(close(process->fd));
    }
}

static Gabion__SavedMount *save(const struct fs_handle *handle,
                                struct arena *arena)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    for (;;) {
        Gabion__SavedMount *saved = SAVED_NEW(arena, saved_mount);
        int rc = fs_save(a.client, handle, handle != nullptr, arena, saved);

        if (rc != -EAGAIN || clock_mono_ms() > deadline_ms) {
            OK(rc);
            fs_thaw(a.client);
            return saved;
        }
        (void)usleep(1000);
    }
}

/* Replace `a`, and the directory of `handle` unless that is NULL. Each client
 * keeps its own session, so that all can disconnect. */
static void hand_over(bool is_crash, struct fs_handle *handle)
{
    struct arena arena = { 0 };
    struct errmsg msg = { "" };
    Gabion__SavedMount *saved;

    if (handle != nullptr) {
        fs_handle_record(a.client, handle);
    }
    if (is_crash) {
        saved = ledger_read(a.client->config.ledger, &arena);
        fs_recover(&arena, saved);
    } else {
        saved = save(handle, &arena);
    }
    if (handle != nullptr) {
        fs_closedir(handle->object);
    }
    saved->session = nullptr;
    start_process();
    for (size_t i = 0; i < saved->n_piece;
         i++) { /* a real successor has the same ledger */
        const Gabion__SavedPiece *piece = saved->piece[i];

        ledger_put(a.client->config.ledger,
                   LEDGER_KEY(LEDGER_PIECES, piece->ino, piece->index),
                   &piece->base);
    }
    saved->piece = ledger_read(a.client->config.ledger, &arena)->piece;
    OK(fs_load(a.client, saved, handle, &msg));
    OK(fs_resume(a.client, saved));
    arena_close(&arena);
}

static struct fs_handle open_dir(uint64_t ino)
{
    struct fs_dir *opened;

    OK(fs_opendir(a.client, ino, &opened));
    return (struct fs_handle){ 1, ino, true, opened };
}

/* If another client takes such a file away, this one protects its originals. */
START_TEST(a_closed_file_still_counts_as_written)
{
    uint64_t ino = make_file("copy", "data");

    OK(fs_sync(a.client));
    hand_over(_i, nullptr);
    hand_over(true, nullptr);
    ck_assert(inode_info_of(a.client->inodes, ino).was_written);
}
END_TEST

/* Returns what a successor that gets `left_ms` would hand over in turn. */
static uint32_t resave_protection(Gabion__SavedSession *saved,
                                  uint32_t left_ms,
                                  struct arena *arena)
{
    Gabion__SavedMount *mount = SAVED_NEW(arena, saved_mount);

    saved->protect_left_ms = left_ms;
    OK(session_load(a.client->session, saved));
    (void)!session_save(a.client->session, arena, mount);
    return mount->session->protect_left_ms;
}

START_TEST(a_successor_keeps_the_rest_of_the_protection_of_originals)
{
    struct session *session = a.client->session;
    struct arena arena = { 0 };
    Gabion__SavedMount *mount = SAVED_NEW(&arena, saved_mount);
    Gabion__SavedSession *saved;

    OK(fs_sync(a.client));
    session_promise_broken(session, UINT64_MAX, -EIO, false);
    saved = save(nullptr, &arena)->session;
    (void)!session_save(session, &arena, mount); /* which freezes it */
    saved->n_shard = 0;
    OK(session_load(session, saved));
    FAILS(session_check_destroy(session), EIO);
    ck_assert_uint_eq(resave_protection(saved, 1234, &arena), 1234);
    saved->protect_error = 0;
    ck_assert_uint_eq(resave_protection(saved, 0, &arena), 0);
    OK(session_check_destroy(session));
    session_thaw(session);
    arena_close(&arena);
}
END_TEST

/* With another generation, the kernel would fail all calls on its inode. */
START_TEST(a_restored_directory_keeps_its_generation)
{
    struct fs_handle handle = open_dir(make_dir(dir, "restored"));
    struct inode_table *table = a.client->inodes;
    struct inode *inode = inode_find(table, handle.ino);
    Gabion__Attr attr;

    (void)pthread_mutex_lock(&table->lock);
    attr = inode->attr;
    inode->link_state = LINK_UNLINKED_HERE;
    (void)pthread_mutex_unlock(&table->lock);
    inode_put(inode);
    inode_table_cache_attr(table, inode_table_now(table), &attr);
    hand_over(_i, &handle);
    hand_over(true, &handle);
    ck_assert_uint_eq(inode_info_of(a.client->inodes, handle.ino).generation,
                      1);
    fs_closedir(handle.object);
}
END_TEST

/* Only the earlier process has seen the lookups of this rename. */
START_TEST(an_inherited_rename_moves_the_directory)
{
    uint64_t target = make_dir(dir, "target");
    uint64_t ino = make_dir(dir, "moved");
    struct inode *inode;

    OK(fs_sync(a.client));
    hand_over(_i, nullptr);
    OK(fs_rename(&a, dir, "moved", target, "moved", RENAME_NOREPLACE));
    inode = inode_find(a.client->inodes, ino);
    ck_assert(inode_name_must_move(inode, dir));
    inode_put(inode);
}
END_TEST

static bool note_snapdir(void *context, const struct fs_dirent *dirent)
{
    *(bool *)context |= strcmp(dirent->name, ".snapshots") == 0;
    return true;
}

START_TEST(a_search_for_a_name_still_finds_the_snapshots)
{
    struct fs_handle handle = open_dir(dir);
    bool is_listed = false;

    fs_cache_show_snapdir(handle.object);
    hand_over(_i, &handle);
    OK(fs_readdir(handle.object, 0, false, note_snapdir, &is_listed));
    fs_closedir(handle.object);
    ck_assert(is_listed);
}
END_TEST

START_TEST(a_lost_create_leaves_no_reference)
{
    uint64_t ino = make_file("taken", "");
    struct fs_created created;

    FAILS(fs_cache_create(&a, dir, "taken", 0644, O_WRONLY, &created), ESTALE);
    hand_over(_i, nullptr);
    fs_forget(a.client, ino, 1);
    ck_assert(!inode_info_of(a.client->inodes, ino).is_referenced);
}
END_TEST

/* The kernel repeats a call only once. */
START_TEST(a_create_that_loses_again_in_a_successor_succeeds)
{
    uint64_t ino = make_file("taken", "");
    struct fs_created created;

    FAILS(fs_cache_create(&a, dir, "taken", 0644, O_WRONLY, &created), ESTALE);
    hand_over(_i, nullptr);
    OK(fs_cache_create(&a, dir, "taken", 0644, O_WRONLY, &created));
    ck_assert_uint_eq(created.entry.ino, ino);
    OK(fs_close(created.file, nullptr, nullptr));
}
END_TEST

/* The crash comes before the reply, so the kernel does not have the file. */
START_TEST(a_repeated_call_keeps_its_draft)
{
    struct fs_created first;
    struct fs_created again;
    uint64_t ino;

    fs_record_session(a.client);
    call_begin(2);
    OK(fs_create(&a, dir, nullptr, 0644, O_RDWR | O_TMPFILE, &first));
    call_begin(0);
    ino = first.entry.ino;
    fs_forget(a.client, ino, 1);
    hand_over(true, nullptr);
    ck_assert(inode_orphaned(a.client->inodes, ino)); /* as at a heartbeat */

    call_begin(2);
    OK(fs_create(&a, dir, nullptr, 0644, O_RDWR | O_TMPFILE, &again));
    call_begin(0);
    ck_assert_uint_eq(again.entry.ino, ino);
    ck_assert(inode_info_of(a.client->inodes, ino).is_draft);
    OK(fs_close(again.file, nullptr, nullptr));
    fs_forget(a.client, ino, 1);
    ck_assert(!inode_orphaned(a.client->inodes, ino));
    OK(fs_close(first.file, nullptr, nullptr));
}
END_TEST

START_TEST(a_call_that_a_full_shard_has_refused_is_repeated)
{
    uint64_t ino = make_file("old", "");
    struct fs_entry entry;

    fs_record_session(a.client);
    refuses_links = true;
    call_begin(2);
    FAILS(fs_link(a.client, ino, dir, "new", &entry), ENOSPC);
    call_begin(0);
    refuses_links = false;
    hand_over(true, nullptr);
    call_begin(2);
    OK(fs_link(a.client, ino, dir, "new", &entry));
    call_begin(0);
    fs_forget(a.client, ino, 1);
}
END_TEST

/* To its shard, an unused number is like that of a freed inode. In the first
 * case the client has released it, and in the second it has lost its session.
 */
START_TEST(a_freed_file_cannot_be_synced)
{
    uint64_t ino = make_file("other", "") + 1;
    struct fs_file *file;
    struct inode *inode;

    ck_assert(_i == 1 || !inode_orphaned(a.client->inodes, ino));
    OK(inode_get(a.client->inodes, ino, &inode));
    OK(fs_new_handle(a.client, inode, O_RDWR, &file));
    inode_put(inode);
    (void)__atomic_add_fetch(&a.client->n_lost, (uint64_t)_i, __ATOMIC_RELAXED);
    FAILS(fs_fsync(file), EIO);
    FAILS(fs_fsync(file), EIO);
    fs_free_handle(file);
}
END_TEST

/* The old process may just have got a lock from a shard. */
START_TEST(the_next_leased_locks_refresh_mappings)
{
    int64_t before_ms = clock_mono_ms();

    hand_over(_i, nullptr);
    ck_assert(a.client->refresh_until_ms > before_ms);
}
END_TEST

static void set_quota(uint64_t bytes_max)
{
    Gabion__ChangeUsage op = GABION__CHANGE_USAGE__INIT;
    Gabion__Quota quota = GABION__QUOTA__INIT;
    Gabion__ChangeUsageReply *reply;

    quota.kind = GABION__QUOTA_KIND__QUOTA_DIRECTORY;
    quota.id = dir;
    quota.bytes_max = bytes_max;
    op.action = GABION__USAGE_ACTION__USAGE_SET_QUOTA;
    op.quota = &quota;
    OK(CALL_SET_QUOTA(meta_to_shard(b.client->meta, 0), &reply, .op = &op));
    gabion__change_usage_reply__free_unpacked(reply, nullptr);
}

/* Whether `b` gets this much of the quota, in place of what it had. */
static bool is_granted(uint64_t bytes)
{
    Gabion__AllowanceClaim claim = GABION__ALLOWANCE_CLAIM__INIT;
    Gabion__AllowanceClaim *claims[] = { &claim };
    Gabion__AllowanceReply *reply;
    uint64_t granted;

    claim.key = quota_key(GABION__QUOTA_KIND__QUOTA_DIRECTORY, dir);
    claim.needed_bytes = bytes;
    OK(CALL_ALLOWANCE(meta_to_inode(b.client->meta, 0), &reply, .claim = claims,
                      .n_claim = 1));
    granted = reply->allowance[0]->bytes;
    gabion__allowance_reply__free_unpacked(reply, nullptr);
    return granted == bytes;
}

static void await_room(uint64_t bytes)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    while (!is_granted(bytes) || is_granted(bytes + 1)) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)usleep(10000);
    }
}

/* The query sends a heartbeat at once, which may time out. */
static void await_heartbeat(void)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    while (!session_has_quotas(a.client->session)) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)usleep(10000);
    }
}

/* Both cases are crashes; in the second, the file has an origin. The old client
 * lives on, so it writes past the quotas, and reserves nothing. */
START_TEST(inherited_data_keeps_its_room_in_a_quota)
{
    static const uint8_t data[300] = { 1 };
    uint64_t ino = make_file("waiting", "");
    struct file *file;

    OK(fs_sync(a.client));
    set_quota(1000);
    await_room(1000);
    is_full = true;
    start_process(); /* without a lease, whose end would commit the data */
    worker_stop(&a.client->drainer);
    file_store_stop(a.client->files);
    OK(file_get(a.client->files, ino, &file));
    OK(file_write(file, 0, 100, data, false));
    if (_i == 1) {
        file_set_origin(file, &(struct file_origin){ .parent = dir });
    }
    OK(file_write(file, 0, sizeof data, data, false));
    file_put(file);
    hand_over(true, nullptr);
    await_heartbeat();
    await_room(1000 - sizeof data);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_closed_file_still_counts_as_written,
        a_successor_keeps_the_rest_of_the_protection_of_originals,
        a_restored_directory_keeps_its_generation,
        an_inherited_rename_moves_the_directory,
        a_search_for_a_name_still_finds_the_snapshots,
        a_lost_create_leaves_no_reference,
        a_create_that_loses_again_in_a_successor_succeeds,
        a_repeated_call_keeps_its_draft,
        a_call_that_a_full_shard_has_refused_is_repeated,
        a_freed_file_cannot_be_synced,
        the_next_leased_locks_refresh_mappings,
        inherited_data_keeps_its_room_in_a_quota,
        nullptr,
    };
    Suite *suite = suite_create("fs_handover");

    tcase_add_checked_fixture(add_fs_tests(suite, tests), set_up, tear_down);
    return run_suite(suite);
}
