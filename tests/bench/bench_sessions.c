/* A load generator: many clients in one process, each with a session and
 * connections of its own, for a cluster on this machine. See sessions.sh.
 *
 *   bench_sessions ADDRESS N_CLIENTS NAME [IDENTITY]
 *
 * Each client makes a directory, writes and reads small files and a large one
 * in it, and looks up the directories of some other clients, which lie in other
 * shards. The program then prints "ready", and keeps the clients idle until its
 * standard input ends. It fails if a client has lost its session or its files
 * meanwhile. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/log.h"
#include "common/thread/cpu_load.h"
#include "tests/lib/fs_calls.h"

#include "client/api/fs.h"
#include "client/fs/client.h"

constexpr unsigned N_SMALL_FILES = 8;
constexpr unsigned LARGE_SIZE = 64u << 10;
constexpr unsigned N_NEIGHBORS = 8;

/* See await_spare_cpu(). */
constexpr int LOOK_MS = 100;
constexpr int LOOKS_MAX = 2;

struct user {
    struct fs_caller caller;
    uint64_t directory;
};

static char content[LARGE_SIZE];

/* Replaces libc's function for gRPC. A node limits the connections from one
 * address, so each process uses a loopback address of its own. */
int connect(int fd, __CONST_SOCKADDR_ARG addr, socklen_t len)
{
    const struct sockaddr_in own = {
        .sin_family = AF_INET,
        .sin_addr.s_addr = htonl(0x7f400000u | (uint32_t)getpid()),
    };
    struct sockaddr_in6 mapped = { .sin6_family = AF_INET6 };

    mapped.sin6_addr.s6_addr32[2] = htonl(0xffff);
    mapped.sin6_addr.s6_addr32[3] = own.sin_addr.s_addr;
    if (addr.__sockaddr__->sa_family == AF_INET) {
        (void)syscall(SYS_bind, fd, &own, sizeof own);
    } else if (addr.__sockaddr__->sa_family == AF_INET6) {
        (void)syscall(SYS_bind, fd, &mapped, sizeof mapped);
    }
    return (int)syscall(SYS_connect, fd, addr.__sockaddr__, len);
}

static void require(int rc, const char *what)
{
    if (rc != 0) {
        (void)fprintf(stderr, "bench_sessions: %s: %s\n", what, err_text(rc));
        _Exit(1);
    }
}

static void write_file(const struct user *user, const char *name, size_t size)
{
    struct fs_created created;

    require(fs_create(&user->caller, user->directory, name, 0644, O_WRONLY,
                      &created),
            "create");
    require(fs_write(&user->caller, created.file, 0, content, size), "write");
    require(fs_close(created.file, nullptr, nullptr), "close");
}

static void read_file(const struct user *user, const char *name, size_t size)
{
    static char data[LARGE_SIZE];
    struct fs_entry entry;
    struct fs_file *file;
    size_t length;

    require(fs_lookup(user->caller.client, user->directory, name, &entry),
            "lookup");
    require(fs_open(&user->caller, entry.ino, O_RDONLY, &file), "open");
    require(fs_read(file, 0, data, sizeof data, &length), "read");
    require(length == size && memcmp(data, content, size) == 0 ? 0 : -EIO,
            "compare");
    require(fs_close(file, nullptr, nullptr), "close");
}

/* Make a directory in the root, or look it up. */
static uint64_t get_directory(const struct user *user,
                              const char *prefix,
                              size_t index,
                              bool is_new)
{
    struct client *client = user->caller.client;
    struct fs_entry entry;
    char name[64];

    (void)snprintf(name, sizeof name, "%s-%zu", prefix, index);
    require(is_new
                ? fs_mkdir(&user->caller, fs_root(client), name, 0755, &entry)
                : fs_lookup(client, fs_root(client), name, &entry),
            name);
    return entry.ino;
}

static void work(struct user *user, const char *prefix, size_t index)
{
    struct errmsg msg = { "" };
    char name[16];

    user->directory = get_directory(user, prefix, index, true);
    for (unsigned i = 0; i < N_SMALL_FILES; i++) {
        (void)snprintf(name, sizeof name, "small-%u", i);
        write_file(user, name, 1000);
        read_file(user, name, 1000);
    }
    write_file(user, "large", LARGE_SIZE);
    require(fs_syncfs(user->caller.client, &msg), "sync");
    for (size_t i = 0; i < N_NEIGHBORS && i < index; i++) {
        (void)get_directory(user, prefix, i, false);
    }
}

static void connect_user(const struct client_config *config, struct user *user)
{
    struct errmsg msg = { "" };
    int rc = fs_connect(config, nullptr, &user->caller.client, &msg);

    require(rc, msg.text);
}

/* A client that has just worked renews leases for ten more seconds, so clients
 * that start at full speed overload a small machine until sessions expire. */
static void await_spare_cpu(void)
{
    for (int i = 0; i < LOOKS_MAX && cpu_load_is_saturated(); i++) {
        (void)usleep(LOOK_MS * 1000);
    }
}

int main(int argc, char **argv)
{
    const struct client_config config = { .seeds = argv + 1,
                                          .n_seeds = 1,
                                          .subdir = "",
                                          .identity =
                                              argc > 4 ? argv[4] : nullptr,
                                          .timeout_ms = 60000,
                                          .leases = true,
                                          .writeback_ms = 1000,
                                          .cache_size = 64u << 20,
                                          .dir_placement =
                                              DIR_PLACEMENT_SPREAD };
    size_t n = argc == 4 || argc == 5 ? strtoul(argv[2], nullptr, 10) : 0;
    struct user *users = n > 0 ? calloc(n, sizeof *users) : nullptr;

    if (users == nullptr) {
        (void)fputs("usage: bench_sessions ADDRESS N_CLIENTS NAME [IDENTITY]\n",
                    stderr);
        return 2;
    }
    buf_tune_malloc();
    memset(content, 'x', sizeof content);
    for (size_t i = 0; i < n; i++) {
        await_spare_cpu();
        connect_user(&config, &users[i]);
        work(&users[i], argv[3], i);
    }
    (void)puts("ready");
    (void)fflush(stdout);
    while (getchar() != EOF) {
    }
    for (size_t i = 0; i < n; i++) {
        require(__atomic_load_n(&users[i].caller.client->n_lost,
                                __ATOMIC_RELAXED) == 0
                    ? 0
                    : -ESTALE,
                "a session has expired");
    }
    for (size_t i = 0; i < n; i++) {
        read_file(&users[i], "large", LARGE_SIZE);
    }
    _Exit(0); /* the sessions expire */
}
