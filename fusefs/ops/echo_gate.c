#include "fusefs/ops/echo_gate.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/checksum.h"
#include "common/clock.h"
#include "common/mix64.h"
#include "common/thread/lock_guard.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/echo_reply.h"

#include "client/api/fs_outage.h"

/* An older change has been echoed, or the echo is too late to wait for. */
constexpr int64_t RECENT_NS = 10 * INT64_C(1000000000);

/* A wait ends if the feed brings nothing for so long: not every change of a
 * ctime has a record. */
constexpr int IDLE_MS = 300;

/* After a wait of this length the echo is far behind, so the gate then stays
 * open for a while. */
constexpr int WAIT_MS = 1000;
constexpr int OPEN_MS = 4000;

/* A call that changes nothing can only delay events. Such calls wait for a
 * tenth of the time at most, after a first 500 ms. */
constexpr int READER_SHARE = 10;
constexpr int READER_CREDIT_MS = 5000;

/* Directories and names share the entries of these tables, by their hashes. */
constexpr unsigned DIRECTORIES_MAX = 16384;
constexpr unsigned NAMES_MAX = 32768;

static struct {
    struct client *_Atomic client
        REBUILT; /* borrowed; NULL: the echo does not run */
    _Atomic uint64_t pending TRANSIENT; /* an st_ino */
    _Atomic int64_t passed_ms HINT;     /* when the echo last made progress */
    _Atomic int64_t open_until_ms HINT;
    _Atomic int64_t readers_until_ms HINT; /* their waits, times the share */
    _Atomic int64_t own_ms[NAMES_MAX] HINT;
    pthread_mutex_t lock; /* guards what follows */
    struct {
        uint64_t st_ino HINT;
        int64_t passed_ns HINT;
    } directories[DIRECTORIES_MAX] HINT;
} gate REBUILT = { .lock = PTHREAD_MUTEX_INITIALIZER };

static uint64_t st_ino_of(uint64_t ino)
{
    const struct client *client = gate.client;

    return client != nullptr && ino != 0 ? fs_known_st_ino(client, ino) : 0;
}

static void pass(uint64_t ino, int64_t ctime_ns)
{
    const uint64_t directory = st_ino_of(ino);
    const size_t i = mix64(directory) % DIRECTORIES_MAX;

    LOCK_GUARD(&gate.lock);
    if (gate.directories[i].st_ino != directory ||
        gate.directories[i].passed_ns < ctime_ns) {
        gate.directories[i].st_ino = directory;
        gate.directories[i].passed_ns = ctime_ns;
    }
}

static int64_t ctime_of(const struct stat *stat)
{
    return stat->st_ctim.tv_sec * INT64_C(1000000000) + stat->st_ctim.tv_nsec;
}

static bool is_closed(void)
{
    return gate.client != nullptr && clock_mono_ms() >= gate.open_until_ms;
}

static bool is_ahead(const struct stat *stat)
{
    const uint64_t ino = stat->st_ino;
    const size_t i = mix64(ino) % DIRECTORIES_MAX;

    if (!S_ISDIR(stat->st_mode) || !is_closed() ||
        llabs(clock_real_ns() - ctime_of(stat)) > RECENT_NS) {
        return false;
    }
    LOCK_GUARD(&gate.lock);
    return gate.pending == ino || gate.directories[i].st_ino != ino ||
           gate.directories[i].passed_ns < ctime_of(stat);
}

int64_t echo_gate_cache_ms(const struct fs_attr *attr)
{
    return is_ahead(&attr->stat) ? 0 : attr->cache_ms;
}

/* The kernel checks the permissions again once it has locked the directory.
 * That request must not wait for a call of the echo that needs the same lock.
 */
static void await_echo(uint64_t ino, const struct stat *stat)
{
    const int64_t begin_ms = clock_mono_ms();

    while (is_ahead(stat) && !echo_reply_is_held_up_in(ino)) {
        const int64_t now_ms = clock_mono_ms();

        if (now_ms >= begin_ms + WAIT_MS) {
            gate.open_until_ms = now_ms + OPEN_MS;
        } else if (now_ms >= MAX(begin_ms, gate.passed_ms) + IDLE_MS) {
            pass(ino, ctime_of(stat));
            return;
        }
        (void)poll(nullptr, 0, 1);
    }
}

/* Whether the path seems to lead on through a subdirectory that the kernel has
 * already. The depth of `directory` in the path is unknown. */
static bool passes_through(struct client *client,
                           uint64_t directory,
                           char *path)
{
    for (char *slash; (slash = strchr(path, '/')) != nullptr;
         path = slash + 1) {
        *slash = '\0';
        if (slash[1] != '\0' && fs_known_at(client, directory, path) != 0) {
            return true;
        }
    }
    return false;
}

static void hold_up(struct client *client,
                    uint32_t thread,
                    uint64_t ino,
                    const struct stat *stat)
{
    struct caller_walk walk;
    const bool is_known = caller_walk(thread, &walk);
    const int64_t begin_ms = clock_mono_ms();
    const int64_t until_ms = MAX(gate.readers_until_ms, begin_ms);

    if (is_known && passes_through(client, ino, walk.paths[0]) &&
        (walk.n_paths == 1 || passes_through(client, ino, walk.paths[1]))) {
        return;
    }
    if (is_known && walk.changes) {
        await_echo(ino, stat);
    } else if (until_ms < begin_ms + READER_CREDIT_MS) {
        await_echo(ino, stat);
        gate.readers_until_ms =
            until_ms + (clock_mono_ms() - begin_ms) * READER_SHARE;
    }
}

/* The request itself reports an error, and handles an outage. */
void echo_gate_wait(struct client *client, uint32_t thread, uint64_t ino)
{
    char path[PATH_MAX];
    struct fs_known known;
    struct fs_attr attr;
    int rc;

    if (!is_closed() || echo_reply_is_caller(thread) ||
        !fs_known_get(client, ino, &known) || !S_ISDIR(known.stat.st_mode) ||
        fs_outage_covers(client, ino, path)) {
        return;
    }
    ops_set_deadline(clock_mono_ms() + WAIT_MS);
    rc = fs_getattr(client, ino, &attr);
    ops_set_deadline(0);
    if (rc != 0 || !is_ahead(&attr.stat)) {
        return;
    }
    /* The echo holds back the events of a new directory for its watchers. */
    if (echo_reply_is_new(ino) && caller_uses_entry(thread)) {
        echo_reply_end_new(ino);
    }
    hold_up(client, thread, ino, &attr.stat);
}

static _Atomic int64_t *own_ms_of(uint64_t directory, const char *name)
{
    return &gate.own_ms[mix64(directory ^ checksum_crc32c(name, strlen(name))) %
                        NAMES_MAX];
}

void echo_gate_note_own(uint64_t directory, const char *name)
{
    if (gate.client == nullptr) {
        return;
    }
    pass(directory, clock_real_ns());
    if (name != nullptr) {
        *own_ms_of(directory, name) = clock_mono_ms();
    }
}

bool echo_gate_is_own_since(uint64_t directory,
                            const char *name,
                            int64_t since_ms)
{
    return directory != 0 && *own_ms_of(directory, name) > MAX(since_ms, 0);
}

void echo_gate_set_running(struct client *client)
{
    gate.client = client;
}

void echo_gate_pass(uint64_t directory, int64_t ctime_ns)
{
    pass(directory, ctime_ns);
    gate.passed_ms = clock_mono_ms();
}

void echo_gate_set_pending(uint64_t directory)
{
    gate.pending = st_ino_of(directory);
}
