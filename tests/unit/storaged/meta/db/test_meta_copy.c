/* Copies of a database, from a file to another node. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <check.h>
#include <sqlite3.h>

#include "common/checksum.h"
#include "common/clock.h"
#include "proto/raft.pb-c.h"
#include "storaged/meta/db/meta_copy.h"
#include "storaged/meta/shard/copy_fetch.h"
#include "storaged/meta/shard/copy_source.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_replace.h"
#include "tests/lib/copy_liar.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

#define N(array) (sizeof(array) / sizeof((array)[0]))

/* Of the database; more by COPY_TEST_MIB, to measure: CK_RUN_CASE=whole. */
#define MIB_DEFAULT 4u

#define DEADLINE_MS 20000

static struct meta_fixture f;
static char dir[96];
static char install[96];
static struct errmsg msg;
static struct copy_source *source;
static struct rpc_server *server;
static struct rpc_client *client;
static struct rpc_peer *peer;
static atomic_bool cancel;

/* ---------------------------------------------------------------- the world */

static unsigned mib(void)
{
    const char *text = getenv("COPY_TEST_MIB");

    return text != NULL ? (unsigned)strtoul(text, NULL, 10) : MIB_DEFAULT;
}

/* Blow the database up by attributes of inodes that are not there. */
static void fill(void)
{
    char *sql = sqlite3_mprintf(
        "WITH RECURSIVE c(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM c"
        " WHERE i < %u) INSERT INTO xattr SELECT 1000000 + i, 'n',"
        " randomblob(3000) FROM c",
        mib() * 256);

    ck_assert_int_eq(sqlite3_exec(f.sqlite, sql, NULL, NULL, NULL), SQLITE_OK);
    sqlite3_free(sql);
}

static void open_source(int64_t idle_ms, uint64_t reserve)
{
    struct copy_source_config config = {
        .dir = dir,
        .cluster = FIXTURE_CLUSTER,
        .reserve = reserve,
        .idle_ms = idle_ms,
    };

    ck_assert_msg(copy_source_new(&config, &source, &msg) == 0, "%s", msg.text);
    ck_assert_int_eq(copy_source_start(source), 0);
}

static void close_source(void)
{
    copy_source_stop(source);
    copy_source_remove(source, 0);
    copy_source_remove(source, 3);
    copy_source_free(source);
    source = NULL;
}

static struct rpc_server *serve(const struct rpc_binding *method, int port)
{
    struct rpc_server *started;
    char listen[32];
    int rc;

    (void)snprintf(listen, sizeof listen, "127.0.0.1:%d", port);
    rc = rpc_server_new(&(struct rpc_guard){ .listen = listen }, method, 1, 1,
                        &started, &msg);
    ck_assert_msg(rc == 0, "%s", msg.text);
    ck_assert_int_eq(rpc_server_start(started), 0);
    return started;
}

static struct rpc_peer *peer_of(const struct rpc_server *of)
{
    struct rpc_peer *found;
    char address[32];

    (void)snprintf(address, sizeof address, "127.0.0.1:%d",
                   rpc_server_port(of));
    ck_assert_int_eq(rpc_client_peer(client, address, &found), 0);
    return found;
}

static void open_server(int port)
{
    struct rpc_bindings bindings = { .n = 0 };

    copy_source_bind(source, &bindings);
    server = serve(bindings.items, port);
}

static void close_server(void)
{
    rpc_server_stop(server, 0);
    rpc_server_free(server);
    server = NULL;
}

static void setup(void)
{
    msg = (struct errmsg){ "" };
    atomic_store(&cancel, false);
    meta_fixture_open(&f);
    (void)snprintf(dir, sizeof dir, "%s/copies", f.directory);
    (void)snprintf(install, sizeof install, "%s/shard.install", f.directory);
    (void)meta_fixture_file(&f, META_ROOT_INO, "file");
    fill();
    open_source(0, 0);
    ck_assert_int_eq(copy_source_add(source, 0, f.db), 0);
    ck_assert_int_eq(rpc_client_new(true, &client), 0);
    open_server(0);
    peer = peer_of(server);
}

static void teardown(void)
{
    close_source();
    if (server != NULL) {
        close_server();
    }
    rpc_client_free(client);
    meta_create_remove(install);
    ck_assert_int_eq(rmdir(dir), 0);
    meta_fixture_close(&f);
}

static size_t n_copies(void)
{
    DIR *directory = opendir(dir);
    const struct dirent *entry;
    size_t n = 0;

    ck_assert_ptr_nonnull(directory);
    while ((entry = readdir(directory)) != NULL) {
        n += entry->d_name[0] != '.';
    }
    (void)closedir(directory);
    return n;
}

static bool exists(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0;
}

/* Path of the only copy there is. */
static void find_copy(char path[256])
{
    DIR *directory = opendir(dir);
    const struct dirent *entry;

    path[0] = '\0';
    while ((entry = readdir(directory)) != NULL) {
        if (entry->d_name[0] != '.') {
            (void)snprintf(path, 256, "%s/%.100s", dir, entry->d_name);
        }
    }
    (void)closedir(directory);
    ck_assert_str_ne(path, "");
}

static struct copy_fetch default_fetch(void)
{
    return (struct copy_fetch){
        .path = install,
        .cluster = FIXTURE_CLUSTER,
        .id = meta_fixture_id,
        .rpc = client,
        .peers = &peer,
        .n_peers = 1,
        .cancel = &cancel,
    };
}

/* Whether what was fetched has all tables as the fixture had them. */
static void check_installed(const char *expected)
{
    struct meta_fixture other = f;
    char *dump;

    ck_assert_int_eq(sqlite3_open(install, &other.sqlite), SQLITE_OK);
    dump = meta_fixture_dump(&other);
    ck_assert_int_eq(strcmp(dump, expected), 0);
    free(dump);
    (void)sqlite3_close(other.sqlite);
}

/* --------------------------------------------------------------- meta_copy */

static void finish(struct meta_copy *copy, struct meta_copy_state *ret_state)
{
    meta_copy_get_state(copy, ret_state);
    while (!ret_state->is_ready) {
        ck_assert_int_eq(meta_copy_step(copy), 0);
        meta_copy_get_state(copy, ret_state);
    }
}

START_TEST(copy_is_of_one_moment_while_the_writer_goes_on)
{
    struct meta_copy_state state = { 0 };
    struct meta_copy *copy;
    uint64_t applied = f.index;
    char *before = meta_fixture_dump(&f);
    char name[24];

    ck_assert_int_eq(meta_copy_begin(f.db, install, 0, 0, &copy), 0);
    for (int i = 0; !state.is_ready; i++) {
        (void)snprintf(name, sizeof name, "f%d", i);
        (void)meta_fixture_file(&f, META_ROOT_INO, name);
        if (i == 2) {
            ck_assert_int_eq(meta_db_checkpoint(f.db), 0);
        }
        ck_assert_int_eq(meta_copy_step(copy), 0);
        meta_copy_get_state(copy, &state);
    }
    ck_assert_uint_eq(state.applied, applied);
    ck_assert_uint_eq(state.made, state.size);
    check_installed(before);
    meta_copy_free(copy);
    ck_assert(!exists(install));
    free(before);
}
END_TEST

START_TEST(copy_is_refused_without_room_or_progress)
{
    struct meta_copy *copy;

    ck_assert_int_eq(meta_copy_begin(f.db, install, 0, INT64_MAX, &copy),
                     -ENOSPC);
    ck_assert_int_eq(meta_copy_begin(f.db, install, f.index + 1, 0, &copy),
                     -EREMCHG);
    ck_assert(!exists(install));
    ck_assert_int_eq(
        meta_copy_begin(f.db, "/tmp/gabion-no-such-dir/c", 0, 0, &copy), -EIO);
    ck_assert_int_eq(meta_copy_begin(f.db, install, f.index, 0, &copy), 0);
    meta_copy_free(copy);
}
END_TEST

/* Spoil what the file has in its second chunk. */
static void spoil(const char *path)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);

    ck_assert_int_eq(pwrite(fd, "spoilt", 6, META_COPY_CHUNK + 77), 6);
    (void)close(fd);
}

static void cut(const char *path)
{
    ck_assert_int_eq(truncate(path, META_COPY_CHUNK + 77), 0);
}

static void (*const damages[])(const char *path) = { spoil, cut };

START_TEST(damaged_copy_is_noticed_when_read)
{
    static uint8_t data[META_COPY_CHUNK];
    struct meta_copy_state state;
    struct meta_copy *copy;
    uint32_t checksum;
    size_t size;

    ck_assert_int_eq(meta_copy_begin(f.db, install, 0, 0, &copy), 0);
    finish(copy, &state);
    damages[_i](install);
    ck_assert_int_eq(meta_copy_read(copy, 0, data, &size, &checksum), 0);
    ck_assert_uint_eq(size, META_COPY_CHUNK);
    ck_assert_uint_eq(checksum, checksum_crc32c(data, size));
    ck_assert_int_eq(
        meta_copy_read(copy, META_COPY_CHUNK, data, &size, &checksum),
        -EBADMSG);
    meta_copy_free(copy);
}
END_TEST

/* -------------------------------------------------------- source and taker */

static void note_arrival(void *context, uint64_t done, uint64_t size)
{
    int64_t *arrived_ms = context;

    if (done == size) {
        *arrived_ms = clock_mono_ms();
    }
}

static void tell_figures(int64_t began_ms, int64_t arrived_ms)
{
    struct stat st;

    if (getenv("COPY_TEST_MIB") != NULL && stat(install, &st) == 0) {
        (void)fprintf(stderr, "%lld bytes: arrived %lld ms, checked %lld ms\n",
                      (long long)st.st_size, (long long)(arrived_ms - began_ms),
                      (long long)(clock_mono_ms() - arrived_ms));
    }
}

START_TEST(fetched_copy_is_the_database)
{
    struct copy_fetch fetch = default_fetch();
    char *before = meta_fixture_dump(&f);
    int64_t arrived_ms = 0;
    uint64_t applied;

    fetch.progress = note_arrival;
    fetch.context = &arrived_ms;
    for (int i = 0; i < 2; i++) { /* the second finds the copy ready */
        int64_t began_ms = clock_mono_ms();

        ck_assert_msg(copy_fetch_run(&fetch, &applied, &msg) == 0, "%s",
                      msg.text);
        tell_figures(began_ms, arrived_ms);
        ck_assert_uint_eq(applied, f.index);
        check_installed(before);
        ck_assert_uint_eq(n_copies(), 1);
    }
    free(before);
}
END_TEST

START_TEST(fetched_copy_can_be_put_in_place)
{
    struct copy_fetch fetch = default_fetch();
    uint64_t applied;

    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), 0);
    (void)meta_fixture_file(&f, META_ROOT_INO, "later");
    copy_source_remove(source, 0);
    (void)sqlite3_close(f.sqlite);
    meta_reader_close(f.reader);
    meta_db_close(f.db);
    ck_assert_msg(meta_replace(f.path, install, NULL, &msg) == 0, "%s",
                  msg.text);
    ck_assert_int_eq(
        meta_db_open(f.path, FIXTURE_CLUSTER, &meta_fixture_id, &f.db, &msg),
        0);
    ck_assert_int_eq(meta_reader_open(f.db, &f.reader), 0);
    ck_assert_int_eq(sqlite3_open(f.path, &f.sqlite), SQLITE_OK);
    ck_assert_uint_eq(meta_db_applied(f.db), applied);
    ck_assert_uint_ne(meta_fixture_resolve(&f, "file"), 0);
    ck_assert_uint_eq(meta_fixture_resolve(&f, "later"), 0);
}
END_TEST

/* A copy serves until somebody needs a newer one. */
START_TEST(newer_copy_is_made_when_it_is_needed)
{
    struct copy_fetch fetch = default_fetch();
    uint64_t first = f.index;
    uint64_t applied;

    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), 0);
    (void)meta_fixture_file(&f, META_ROOT_INO, "later");
    fetch.applied_min = first;
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), 0);
    ck_assert_uint_eq(applied, first);
    fetch.applied_min = f.index + 1;
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), -EREMCHG);
    ck_assert_uint_eq(n_copies(), 1);
    fetch.applied_min = f.index;
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), 0);
    ck_assert_uint_eq(applied, f.index);
    ck_assert_uint_eq(n_copies(), 1);
}
END_TEST

static const struct {
    const char *what;
    uint64_t cluster;
    struct meta_shard_id id;
    uint64_t reserve;
    int rc;
} refusals[] = {
    { "no replica of the shard", FIXTURE_CLUSTER, { 5, 0, 63 }, 0, -ENOENT },
    { "another cluster", 7, { 0, 0, 63 }, 0, -ESTALE },
    { "another shard's database", FIXTURE_CLUSTER, { 3, 0, 63 }, 0, -ESTALE },
    { "other slots", FIXTURE_CLUSTER, { 0, 0, 64 }, 0, -ESTALE },
    { "no room here", FIXTURE_CLUSTER, { 0, 0, 63 }, INT64_MAX, -ENOSPC },
};

START_TEST(what_is_not_wanted_is_refused_and_leaves_nothing)
{
    struct copy_fetch fetch = default_fetch();
    uint64_t applied;

    ck_assert_int_eq(copy_source_add(source, 3, f.db), 0);
    fetch.cluster = refusals[_i].cluster;
    fetch.id = refusals[_i].id;
    fetch.reserve = refusals[_i].reserve;
    ck_assert_msg(copy_fetch_run(&fetch, &applied, &msg) == refusals[_i].rc,
                  "%s: %s", refusals[_i].what, msg.text);
    ck_assert_str_ne(msg.text, "");
    ck_assert(!exists(install));
}
END_TEST

START_TEST(source_without_room_makes_no_copy)
{
    struct copy_fetch fetch = default_fetch();
    int port = rpc_server_port(server);
    uint64_t applied;

    close_source();
    close_server();
    open_source(0, INT64_MAX);
    ck_assert_int_eq(copy_source_add(source, 0, f.db), 0);
    ck_assert_int_eq(copy_source_add(source, 0, f.db), -EEXIST);
    open_server(port);
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), -ENOSPC);
    ck_assert_uint_eq(n_copies(), 0);
}
END_TEST

static void await_no_copies(void)
{
    const struct timespec pause = { .tv_nsec = 1000000 };
    int64_t deadline_ms = clock_mono_ms() + DEADLINE_MS;

    while (n_copies() > 0) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)nanosleep(&pause, NULL);
    }
}

START_TEST(copies_that_nobody_wants_go_away)
{
    struct copy_fetch fetch = default_fetch();
    int port = rpc_server_port(server);
    uint64_t applied;

    close_source();
    close_server();
    open_source(500, 0);
    ck_assert_int_eq(copy_source_add(source, 0, f.db), 0);
    open_server(port);
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), 0);
    await_no_copies();
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), 0);
}
END_TEST

/* The wait is shorter than the default for an idle copy. */
START_TEST(a_delivered_copy_returns_its_space)
{
    struct copy_fetch fetch = default_fetch();
    uint64_t applied;

    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), 0);
    await_no_copies();
}
END_TEST

START_TEST(leftovers_go_at_the_start)
{
    char name[128];
    int fd;

    close_source();
    close_server();
    (void)snprintf(name, sizeof name, "%s/shard-9-12.copy", dir);
    fd = open(name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    (void)close(fd);
    open_source(0, 0);
    ck_assert_uint_eq(n_copies(), 0);
}
END_TEST

/* ------------------------------------------------------- a source in trouble
 */

/* What happens after the second piece, once. */
static struct {
    void (*happens)(void);
    uint64_t last; /* `done` as last told */
    unsigned n_back;
} trouble;

static void progress(void *context, uint64_t done, uint64_t size)
{
    (void)context;
    ck_assert_uint_le(done, size);
    trouble.n_back += done < trouble.last;
    trouble.last = done;
    if (done == 2 * META_COPY_CHUNK && trouble.happens != NULL) {
        void (*happens)(void) = trouble.happens;

        trouble.happens = NULL;
        happens();
    }
}

static void break_connection(void)
{
    int port = rpc_server_port(server);

    close_server();
    open_server(port);
}

static void restart_source(void)
{
    int port = rpc_server_port(server);

    close_source();
    close_server();
    open_source(0, 0);
    ck_assert_int_eq(copy_source_add(source, 0, f.db), 0);
    open_server(port);
}

static void spoil_copy(void)
{
    char path[256];

    find_copy(path);
    cut(path);
}

static void take_out_and_in(void)
{
    copy_source_remove(source, 0);
    ck_assert_uint_eq(n_copies(), 0);
    ck_assert_int_eq(copy_source_add(source, 0, f.db), 0);
}

/* Another one needs a newer copy, which takes the place of this one. */
static void make_newer(void)
{
    struct copy_fetch fetch = default_fetch();
    char other[128];
    uint64_t applied;

    (void)meta_fixture_file(&f, META_ROOT_INO, "later");
    (void)snprintf(other, sizeof other, "%s.other", install);
    fetch.path = other;
    fetch.applied_min = f.index;
    ck_assert_msg(copy_fetch_run(&fetch, &applied, &msg) == 0, "%s", msg.text);
    meta_create_remove(other);
}

static const struct {
    void (*happens)(void);
    unsigned n_back; /* how often the copy begins over */
} troubles[] = {
    { break_connection, 0 }, { restart_source, 1 }, { spoil_copy, 1 },
    { take_out_and_in, 1 },  { make_newer, 1 },
};

START_TEST(fetch_survives_trouble_at_the_source)
{
    struct copy_fetch fetch = default_fetch();
    uint64_t applied;
    char *after;

    memset(&trouble, 0, sizeof trouble);
    trouble.happens = troubles[_i].happens;
    fetch.progress = progress;
    ck_assert_msg(copy_fetch_run(&fetch, &applied, &msg) == 0, "%s", msg.text);
    ck_assert(trouble.happens == NULL);
    ck_assert_uint_eq(trouble.n_back, troubles[_i].n_back);
    ck_assert_uint_eq(applied, f.index);
    after = meta_fixture_dump(&f);
    check_installed(after);
    free(after);
}
END_TEST

/* Like progress(), but shorten the timeout of the fetch `context` once the
 * trouble has happened. */
static void progress_then_hurry(void *context, uint64_t done, uint64_t size)
{
    struct copy_fetch *fetch = context;

    progress(NULL, done, size);
    if (trouble.happens == NULL) {
        fetch->stall_timeout_ms = 300;
    }
}

START_TEST(source_that_is_gone_for_good_is_left)
{
    struct copy_fetch fetch = default_fetch();
    uint64_t applied;
    int rc;

    memset(&trouble, 0, sizeof trouble);
    trouble.happens = close_server;
    fetch.progress = progress_then_hurry;
    fetch.context = &fetch;
    rc = copy_fetch_run(&fetch, &applied, &msg);
    ck_assert(trouble.happens == NULL);
    /* After a stall, the last RPC times out before it is refused. */
    ck_assert_msg(rc == -EHOSTUNREACH || rc == -ETIMEDOUT, "%d %s", rc,
                  msg.text);
    ck_assert(!exists(install));
    fetch.stall_timeout_ms = DEADLINE_MS;
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), -EHOSTUNREACH);
    fetch.n_peers = 0;
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), -EINVAL);
}
END_TEST

static void give_up(void)
{
    atomic_store(&cancel, true);
}

START_TEST(fetch_can_be_given_up)
{
    struct copy_fetch fetch = default_fetch();
    uint64_t applied;

    memset(&trouble, 0, sizeof trouble);
    trouble.happens = give_up;
    fetch.progress = progress;
    ck_assert_int_eq(copy_fetch_run(&fetch, &applied, &msg), -ECANCELED);
    ck_assert_uint_eq(trouble.last, 2 * META_COPY_CHUNK);
    ck_assert(!exists(install));
}
END_TEST

/* ----------------------------------------------------------- a lying source */

/* A good copy, as the source would make it. */
static uint8_t *good_copy(struct meta_copy_state *ret_state)
{
    struct meta_copy *copy;
    uint32_t checksum;
    uint8_t *data;
    size_t size;

    ck_assert_int_eq(meta_copy_begin(f.db, install, 0, 0, &copy), 0);
    finish(copy, ret_state);
    data = malloc(ret_state->size + META_COPY_CHUNK);
    for (uint64_t at = 0; at < ret_state->size; at += size) {
        ck_assert_int_eq(meta_copy_read(copy, at, data + at, &size, &checksum),
                         0);
    }
    meta_copy_free(copy);
    return data;
}

static const struct {
    enum lie lie;
    int rc;
} lies[] = {
    { LIE_NONE, 0 },
    { LIE_PIECE_ONCE, 0 },
    { LIE_PIECE, -EBADMSG },
    { LIE_TOTAL, -EBADMSG },
    { LIE_SHORT, -EPROTO },
    { LIE_SIZE, -EPROTO },
    { LIE_GONE, -ENOENT },
    { LIE_NEVER_READY, -ETIMEDOUT },
    { LIE_SILENT, -ETIMEDOUT },
    { LIE_OLD, -EREMCHG },
    { LIE_APPLIED, -EBADMSG },
    { LIE_CONTENT, -EBADMSG },
    { LIE_ERROR, -EPROTO },
    { LIE_EMPTY, -EPROTO },
};

/* Nothing bad is taken for good; the next node is asked then. */
START_TEST(lies_are_found_out)
{
    struct copy_fetch fetch = default_fetch();
    const struct rpc_binding method = copy_liar_method();
    struct rpc_server *liar;
    struct rpc_peer *peers[2];
    struct meta_copy_state state;
    uint8_t *copy = good_copy(&state);
    char *before = meta_fixture_dump(&f);
    uint64_t applied;
    int rc;

    copy_liar_begin(lies[_i].lie, copy, state.size, state.applied);
    liar = serve(&method, 0);
    if (lies[_i].lie == LIE_OLD) {
        (void)meta_fixture_file(&f, META_ROOT_INO, "later");
        fetch.applied_min = f.index;
        free(before);
        before = meta_fixture_dump(&f);
    }
    peers[0] = peer_of(liar);
    peers[1] = peer;
    fetch.peers = peers;
    fetch.stall_timeout_ms = lies[_i].rc == -ETIMEDOUT ? 2000 : DEADLINE_MS;
    rc = copy_fetch_run(&fetch, &applied, &msg);
    ck_assert_msg(rc == lies[_i].rc, "lie %d: %d %s", (int)lies[_i].lie, rc,
                  msg.text);
    ck_assert(exists(install) == (rc == 0));
    fetch.n_peers = 2;
    if (lies[_i].lie == LIE_SILENT) { /* it ignores only one request */
        fetch.stall_timeout_ms = DEADLINE_MS;
    }
    ck_assert_msg(copy_fetch_run(&fetch, &applied, &msg) == 0, "%s", msg.text);
    check_installed(before);
    copy_liar_end();
    rpc_server_stop(liar, 0);
    rpc_server_free(liar);
    free(copy);
    free(before);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_copy");
    TCase *whole = tcase_create("whole");
    TCase *tcase = tcase_create("meta_copy");

    tcase_set_timeout(tcase, 110);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, copy_is_of_one_moment_while_the_writer_goes_on);
    tcase_add_test(tcase, copy_is_refused_without_room_or_progress);
    tcase_add_loop_test(tcase, damaged_copy_is_noticed_when_read, 0,
                        N(damages));
    tcase_set_timeout(whole, 110);
    tcase_add_checked_fixture(whole, setup, teardown);
    tcase_add_test(whole, fetched_copy_is_the_database);
    tcase_add_test(tcase, fetched_copy_can_be_put_in_place);
    tcase_add_test(tcase, newer_copy_is_made_when_it_is_needed);
    tcase_add_loop_test(tcase, what_is_not_wanted_is_refused_and_leaves_nothing,
                        0, N(refusals));
    tcase_add_test(tcase, source_without_room_makes_no_copy);
    tcase_add_test(tcase, copies_that_nobody_wants_go_away);
    tcase_add_test(tcase, a_delivered_copy_returns_its_space);
    tcase_add_test(tcase, leftovers_go_at_the_start);
    tcase_add_loop_test(tcase, fetch_survives_trouble_at_the_source, 0,
                        N(troubles));
    tcase_add_test(tcase, source_that_is_gone_for_good_is_left);
    tcase_add_test(tcase, fetch_can_be_given_up);
    tcase_add_loop_test(tcase, lies_are_found_out, 0, N(lies));
    suite_add_tcase(suite, whole);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
