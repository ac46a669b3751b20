/* Clients that do nothing: what they send, and what still holds for them. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "tests/lib/fs_fixture.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

#include "client/fs/client.h"

constexpr unsigned N_NODES = 3;
constexpr unsigned N_SHARDS = 8;

/* Twice the time between heartbeats. */
constexpr int WINDOW_MS = 6000;

/* Heartbeats are 3 s apart, and 5 s if the client is at rest. */
constexpr int REST_PAUSE_MS = 4500;

static struct node_world world;

static void keep_waiting(int64_t since_ms, const char *what)
{
    ck_assert_msg(clock_mono_ms() - since_ms <
                      INT64_C(2) * NODE_WORLD_PATIENCE_MS,
                  "timed out waiting for %s", what);
    (void)usleep(20000);
}

static struct fs_caller connect_caller(void)
{
    static char *const seeds[] = { world.addresses[1] };
    struct client_config config = config_of(true);

    config.seeds = seeds;
    return (struct fs_caller){ .client = connect_with(config), .pid = 1 };
}

static void setup(void)
{
    node_world_init(&world, N_NODES, N_SHARDS, "");
    a = connect_caller();
    b = connect_caller();
    dir = fs_root(a.client);
}

static void teardown(void)
{
    OK(fs_disconnect(a.client));
    OK(fs_disconnect(b.client));
    node_world_close(&world);
}

static uint64_t count_calls(const struct fs_caller *caller, const char *method)
{
    uint64_t sum_ns;
    uint64_t n;

    metric_table_sum(rpc_client_calls(caller->client->rpc), method, &n,
                     &sum_ns);
    return n;
}

static uint64_t count_polls(const struct fs_caller *caller)
{
    return count_calls(caller, "RenewShares") + count_calls(caller, "GetMap");
}

static uint64_t count_heartbeats(const struct fs_caller *caller)
{
    return count_calls(caller, "Heartbeat") +
           count_calls(caller, "NodeHeartbeat");
}

/* Wait for a period in which the client sends one heartbeat per node and round,
 * and no other request completes. An election only delays that. */
static void await_idle(const struct fs_caller *caller)
{
    int64_t since_ms = clock_mono_ms();
    int64_t quiet_since_ms = since_ms;
    uint64_t n_polls = 0;
    uint64_t n_heartbeats = 0;

    do {
        keep_waiting(since_ms, "an idle period");
        if (!lease_renewer_is_idle(caller->client->renewer) ||
            count_polls(caller) != n_polls ||
            count_heartbeats(caller) > n_heartbeats + UINT64_C(3) * N_NODES) {
            n_polls = count_polls(caller);
            n_heartbeats = count_heartbeats(caller);
            quiet_since_ms = clock_mono_ms();
        }
    } while (clock_mono_ms() - quiet_since_ms < WINDOW_MS);
}

/* One long pause is enough. An election or a late reply causes additional
 * heartbeats, and a busy machine may have one in every longer period. */
static void await_fewer_heartbeats(const struct fs_caller *caller)
{
    int64_t since_ms = clock_mono_ms();
    int64_t last_ms = since_ms;
    uint64_t n = count_heartbeats(caller);

    do {
        keep_waiting(since_ms, "a long pause between heartbeats");
        if (count_heartbeats(caller) != n) {
            n = count_heartbeats(caller);
            last_ms = clock_mono_ms();
        }
    } while (clock_mono_ms() - last_ms < REST_PAUSE_MS);
}

static void await_freed(uint64_t ino)
{
    int64_t since_ms = clock_mono_ms();
    Gabion__Attr attr;

    while (meta_client_get_attr(a.client->meta, ino, &attr) != -ENOENT) {
        keep_waiting(since_ms, "the end of an orphan");
    }
}

static void await_cached(const struct fs_caller *caller, uint64_t ino)
{
    int64_t since_ms = clock_mono_ms();
    uint64_t n;

    do {
        keep_waiting(since_ms, "cached attributes");
        n = count_calls(caller, "GetAttr");
        (void)stat_of(caller, ino);
    } while (count_calls(caller, "GetAttr") != n);
}

/* Make the client use all shards, and lease a directory in most. */
static void use_all_shards(const struct fs_caller *caller)
{
    for (unsigned i = 0; i < 4 * N_SHARDS; i++) {
        struct fs_entry entry;
        char name[16];

        (void)snprintf(name, sizeof name, "dir%u", i);
        OK(fs_mkdir(caller, dir, name, 0777, &entry));
        OK(fs_mknod(caller, entry.ino, "f", S_IFREG | 0644, 0, &entry));
    }
}

/* One test, because each wait for idleness is long. */
START_TEST(an_idle_client_sends_only_heartbeats_and_stays_consistent)
{
    uint64_t changed = make_file("changed", "old");
    uint64_t kept = make_file("kept", "kept");
    uint64_t held = make_file("held", "held");
    struct fs_file *file;
    struct fs_entry entry;
    uint64_t unknown;

    use_all_shards(&b);
    expect_file(&b, "changed", "old");
    expect_file(&b, "kept", "kept");
    file = open_file(&b, find(&b, "held"), O_RDONLY);
    await_idle(&b);
    ck_assert_uint_eq(name_cache_n_leased(b.client->names), 0);
    await_fewer_heartbeats(&b);

    unknown = make_file("unknown", "unknown");
    OK(fs_unlink(a.client, dir, "held"));
    OK(fs_unlink(a.client, dir, "unknown"));
    fs_forget(a.client, held, 1);
    fs_forget(a.client, unknown, 1);
    await_freed(unknown);
    OK(fs_link(a.client, changed, dir, "link", &entry));
    OK(fs_lookup(a.client, find(&a, "dir0"), "f", &entry));

    ck_assert_uint_eq(stat_of(&b, changed).st_nlink, 2);
    expect_text(file, "held");
    await_cached(&b, kept);
    await_cached(&b, changed);
    OK(fs_unlink(a.client, dir, "link"));
    ck_assert_uint_eq(stat_of(&b, changed).st_nlink, 1);
    OK(fs_close(file, nullptr, nullptr));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fs_idle");
    TCase *tcase = tcase_create("fs_idle");

    tcase_set_timeout(tcase, 280);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase,
                   an_idle_client_sends_only_heartbeats_and_stays_consistent);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
