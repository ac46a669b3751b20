#include "tests/lib/fs_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/fs_calls.h"
#include "tests/lib/node_world.h"

struct fs_caller a;
struct fs_caller b;
uint64_t dir;
bool interrupted;
thread_local void *bound_wait;

static struct node_world world;
static struct client *clients[2][2]; /* by use of leases, then a and b */

static bool is_interrupted(void)
{
    return bound_wait != nullptr &&
           __atomic_load_n(&interrupted, __ATOMIC_SEQ_CST);
}

struct client_config config_of(bool leases)
{
    static char *const seeds[] = { world.addresses[1] };

    return (struct client_config){ .seeds = seeds,
                                   .n_seeds = 1,
                                   .subdir = "",
                                   .timeout_ms = NODE_WORLD_PATIENCE_MS,
                                   .leases = leases,
                                   .dir_placement = DIR_PLACEMENT_SPREAD,
                                   .cache_size = 64u << 20,
                                   .negative_ms = 7 };
}

struct client *connect_with(struct client_config config)
{
    struct errmsg msg = { "" };
    struct client *client = nullptr;
    int rc = fs_connect(&config, is_interrupted, &client, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
    return client;
}

static void start_cluster(void)
{
    node_world_init(&world, 3, 2, "");
    for (int i = 0; i < 4; i++) {
        clients[i / 2][i % 2] = connect_with(config_of(i / 2 == 1));
    }
}

static void stop_cluster(void)
{
    for (int i = 0; i < 4; i++) {
        OK(fs_disconnect(clients[i / 2][i % 2]));
    }
    node_world_close(&world);
}

TCase *add_fs_tests(Suite *suite, const TTest *const *tests)
{
    TCase *calls = tcase_create("calls");

    /* All tests share the nodes, whose threads would not survive a fork. */
    (void)setenv("CK_FORK", "no", 1); /* NOLINT(concurrency-mt-unsafe) */
    tcase_add_unchecked_fixture(calls, start_cluster, stop_cluster);
    for (; *tests != nullptr; tests++) {
        tcase_add_loop_test(calls, *tests, 0, 2);
    }
    suite_add_tcase(suite, calls);
    return calls;
}

uint64_t make_dir(uint64_t parent, const char *name)
{
    struct fs_entry entry;

    OK(fs_mkdir(&a, parent, name, 0777, &entry));
    return entry.ino;
}

const char *begin(int leases)
{
    static unsigned n_tests;
    static char name[16];

    a = (struct fs_caller){ .client = clients[leases][0], .pid = 1 };
    b = (struct fs_caller){ .client = clients[leases][1], .pid = 2 };
    (void)snprintf(name, sizeof name, "test%u", n_tests++);
    dir = make_dir(fs_root(a.client), name);
    return name;
}

/* ----------------------------------------------------------------- helpers */

uint64_t make_file(const char *name, const char *text)
{
    struct fs_created created;

    OK(fs_create(&a, dir, name, 0644, O_WRONLY, &created));
    OK(fs_write(&a, created.file, 0, text, strlen(text)));
    OK(fs_close(created.file, nullptr, nullptr));
    return created.entry.ino;
}

struct fs_file *open_file(const struct fs_caller *caller,
                          uint64_t ino,
                          int flags)
{
    struct fs_file *file = nullptr;

    OK(fs_open(caller, ino, flags, &file));
    return file;
}

uint64_t find(const struct fs_caller *caller, const char *name)
{
    struct fs_entry entry;
    int rc = fs_lookup(caller->client, dir, name, &entry);

    if (rc == -ENOENT) {
        return 0;
    }
    OK(rc);
    fs_forget(caller->client, entry.ino, 1);
    return entry.ino;
}

struct stat stat_of(const struct fs_caller *caller, uint64_t ino)
{
    struct fs_attr attr;

    OK(fs_getattr(caller->client, ino, &attr));
    return attr.stat;
}

void expect_text(struct fs_file *file, const char *text)
{
    char data[64] = "";
    size_t length;

    OK(fs_read(file, 0, data, sizeof data - 1, &length));
    ck_assert_uint_eq(length, strlen(text));
    ck_assert_str_eq(data, text);
}

void expect_file(const struct fs_caller *caller,
                 const char *name,
                 const char *text)
{
    struct fs_file *file = open_file(caller, find(caller, name), O_RDONLY);

    expect_text(file, text);
    OK(fs_close(file, nullptr, nullptr));
}

void store_result(void *context, int rc)
{
    __atomic_store_n((int *)context, rc, __ATOMIC_SEQ_CST);
}

int await_result(const int *result)
{
    int64_t deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS;

    while (__atomic_load_n(result, __ATOMIC_SEQ_CST) == PENDING) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)usleep(1000);
    }
    return *result;
}
