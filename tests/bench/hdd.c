/* A hard disk in memory, as a FUSE filesystem with the files "disk" and
 * "control". hdd.sh builds and starts it, and describes the settings.
 *
 *   hdd MOUNT-POINT BYTES
 *
 * One head serves one request at a time: the cheapest that waits, unless the
 * oldest has waited too long. A request costs a seek and its transfer. A short
 * gap ahead costs only the time to pass over it. The drive keeps what it has
 * just passed, and reads ahead while it is idle. A flush costs nothing if
 * nothing was written. The head runs on a clock of its own, so a late wake-up
 * of this process delays a reply but not the requests behind it.
 *
 * A bad sector fails every read that includes it, until it is written. The
 * write cache is volatile: when the power fails, each sector that was written
 * since the last flush is kept or lost at random. */
#define FUSE_USE_VERSION 35
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <time.h>

#include <fuse_lowlevel.h>

constexpr int CACHE_BYTES = 2 << 20; /* behind the head, and ahead of it */
constexpr int WAIT_MS_MAX = 100;
constexpr int QUEUE_MAX = 256;
constexpr int SECTOR = 4096;

enum {
    DISK = 2,
    CONTROL
};
enum kind {
    READ,
    WRITE,
    FLUSH
};

struct request {
    fuse_req_t fuse;
    enum kind kind;
    off_t offset;
    size_t size;
    double arrival_ms;
};

struct sector {
    bool is_bad;
    bool is_volatile; /* has a struct undo */
};

/* What a sector held at the last flush. */
struct undo {
    struct undo *next; /* owned */
    size_t index;
    char bytes[SECTOR];
};

static double seek_ms = 8, flush_ms = 10, rate = 200, slow = 1;
static double hung_until_ms, free_at_ms, busy_ms;
static size_t counts[3], bytes[3], n_seeks, n_queued, n_lost_sectors;
static struct request queue[QUEUE_MAX], current;
static off_t disk_size, head, cached_from;
static bool is_dirty, is_off;
static char *platter;
static struct sector *sectors;
static struct undo *undos;
static struct undo *spare_undos; /* reused, which avoids page faults */

static double now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static double transfer_ms(off_t size)
{
    return (double)size / rate / 1e3;
}

static bool is_cached(const struct request *request)
{
    return request->kind == READ && request->offset <= head &&
           request->offset >= MAX(cached_from, head - CACHE_BYTES);
}

/* The time before the transfer can begin. */
static double approach_ms(const struct request *request)
{
    if (request->kind == FLUSH) {
        return is_dirty ? flush_ms : 0;
    }
    if (request->offset < head) {
        return is_cached(request) ? 0 : seek_ms;
    }
    return MIN(transfer_ms(request->offset - head), seek_ms);
}

static void take_next(void)
{
    double at_ms = MAX(free_at_ms, queue[0].arrival_ms);
    bool is_overdue = at_ms - queue[0].arrival_ms > WAIT_MS_MAX * slow;
    size_t best = 0;

    for (size_t i = 1; i < n_queued && !is_overdue; i++) {
        if (queue[i].arrival_ms <= at_ms &&
            approach_ms(&queue[i]) < approach_ms(&queue[best])) {
            best = i;
        }
    }
    current = queue[best];
    memmove(&queue[best], &queue[best + 1],
            (--n_queued - best) * sizeof *queue);
}

/* Move the head for the current request, and set the time of its reply. */
static void charge(void)
{
    double cost_ms = approach_ms(&current);
    double start_ms = MAX(current.arrival_ms, hung_until_ms);
    off_t end = current.offset + (off_t)current.size;
    bool seeks = current.kind != FLUSH && cost_ms == seek_ms;

    if (is_cached(&current)) {
        cost_ms += transfer_ms(MAX(end - head, 0));
        head = MAX(end, head);
    } else if (current.kind != FLUSH) {
        cost_ms += transfer_ms((off_t)current.size);
        head = end;
    }
    if (seeks) {
        cached_from = current.offset;
    } else if (current.kind == READ) {
        start_ms -= transfer_ms(CACHE_BYTES) * slow;
    }
    is_dirty = current.kind == READ ? is_dirty : current.kind == WRITE;
    free_at_ms = MAX(free_at_ms, start_ms) + cost_ms * slow;
    busy_ms += cost_ms;
    n_seeks += seeks;
    counts[current.kind]++;
    bytes[current.kind] += current.size;
}

static struct undo *take_undo(void)
{
    struct undo *undo = spare_undos;

    if (undo != nullptr) {
        spare_undos = undo->next;
    } else if ((undo = malloc(sizeof *undo)) == nullptr) {
        abort();
    }
    return undo;
}

static void store(const char *data, size_t size, size_t offset)
{
    for (size_t i = offset / SECTOR; i * SECTOR < offset + size; i++) {
        if (!sectors[i].is_volatile) {
            struct undo *undo = take_undo();

            undo->next = undos;
            undo->index = i;
            memcpy(undo->bytes, platter + i * SECTOR, SECTOR);
            undos = undo;
        }
        sectors[i] = (struct sector){ .is_volatile = true };
    }
    memcpy(platter + offset, data, size);
}

/* Empty the write cache. Each sector is kept with this probability. */
static void drain(double percent)
{
    static unsigned short seed[3];

    while (undos != nullptr) {
        struct undo *undo = undos;

        /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
        if (erand48(seed) * 100 >= percent) {
            memcpy(platter + undo->index * SECTOR, undo->bytes, SECTOR);
            n_lost_sectors++;
        }
        sectors[undo->index].is_volatile = false;
        undos = undo->next;
        undo->next = spare_undos;
        spare_undos = undo;
    }
}

static bool is_readable(size_t offset, size_t size)
{
    for (size_t i = offset / SECTOR; i * SECTOR < offset + size; i++) {
        if (sectors[i].is_bad) {
            return false;
        }
    }
    return true;
}

static void reply(void)
{
    if (is_off || (current.kind == READ &&
                   !is_readable((size_t)current.offset, current.size))) {
        fuse_reply_err(current.fuse, EIO);
    } else if (current.kind == READ) {
        fuse_reply_buf(current.fuse, platter + current.offset, current.size);
    } else if (current.kind == WRITE) {
        fuse_reply_write(current.fuse, current.size);
    } else {
        drain(100);
        fuse_reply_err(current.fuse, 0);
    }
    current.fuse = nullptr;
}

/* Send the replies that are due. Returns the time until the next one. */
static double run_head(void)
{
    while (current.fuse != nullptr || n_queued > 0) {
        double left_ms = MAX(free_at_ms, hung_until_ms) - now_ms();

        if (left_ms > 0) {
            return MIN(left_ms, 999);
        }
        if (current.fuse == nullptr) {
            take_next();
            charge();
            continue;
        }
        reply();
    }
    return 999;
}

static bool enqueue(fuse_req_t req, enum kind kind, off_t offset, size_t size)
{
    if (is_off || n_queued == QUEUE_MAX || offset + (off_t)size > disk_size) {
        fuse_reply_err(req, EIO);
        return false;
    }
    queue[n_queued++] = (struct request){ req, kind, offset, size, now_ms() };
    return true;
}

static bool parse_setting(const char *text, const char *key, double *ret_value)
{
    char *end;

    if (strncmp(text, key, strlen(key)) != 0) {
        return false;
    }
    *ret_value = strtod(text + strlen(key), &end);
    return end > text + strlen(key);
}

static bool apply_setting(const char *text)
{
    double value;

    if (parse_setting(text, "hang=", &value)) {
        hung_until_ms = now_ms() + value * 1e3;
        return true;
    }
    if ((parse_setting(text, "bad=", &value) ||
         parse_setting(text, "good=", &value)) &&
        value >= 0 && value < (double)disk_size) {
        sectors[(size_t)value / SECTOR].is_bad = text[0] == 'b';
        return true;
    }
    if (parse_setting(text, "cut=", &value)) {
        drain(value);
        is_off = true;
        return true;
    }
    if (parse_setting(text, "power=", &value)) {
        is_off = value < 1;
        return true;
    }
    return parse_setting(text, "slow=", &slow) ||
           parse_setting(text, "seek=", &seek_ms) ||
           parse_setting(text, "flush=", &flush_ms) ||
           parse_setting(text, "rate=", &rate);
}

static struct stat attributes(fuse_ino_t ino)
{
    return (struct stat){ .st_ino = ino,
                          .st_nlink = 1,
                          .st_mode =
                              ino < DISK ? S_IFDIR | 0700 : S_IFREG | 0600,
                          .st_size = ino == DISK ? disk_size : 0 };
}

static void on_init(void *, struct fuse_conn_info *connection)
{
    connection->max_background = connection->congestion_threshold = 128;
}

static void on_lookup(fuse_req_t req, fuse_ino_t, const char *name)
{
    fuse_ino_t ino = strcmp(name, "disk") == 0      ? DISK
                     : strcmp(name, "control") == 0 ? CONTROL
                                                    : 0;

    fuse_reply_entry(
        req, &(struct fuse_entry_param){ ino, 0, attributes(ino), 1e6, 1e6 });
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *)
{
    struct stat status = attributes(ino);

    fuse_reply_attr(req, &status, 1e6);
}

static void on_open(fuse_req_t req, fuse_ino_t, struct fuse_file_info *file)
{
    file->direct_io = 1;
    fuse_reply_open(req, file);
}

static void on_read(fuse_req_t req,
                    fuse_ino_t ino,
                    size_t size,
                    off_t offset,
                    struct fuse_file_info *)
{
    char text[256];

    if (ino == DISK) {
        enqueue(req, READ, offset, size);
        return;
    }
    (void)snprintf(text, sizeof text,
                   "reads=%zu writes=%zu flushes=%zu seeks=%zu read_bytes=%zu "
                   "written_bytes=%zu lost_sectors=%zu busy_ms=%.0f\n",
                   counts[READ], counts[WRITE], counts[FLUSH], n_seeks,
                   bytes[READ], bytes[WRITE], n_lost_sectors, busy_ms);
    fuse_reply_buf(req, text, offset == 0 ? MIN(strlen(text), size) : 0);
}

static void on_write(fuse_req_t req,
                     fuse_ino_t ino,
                     const char *data,
                     size_t size,
                     off_t offset,
                     struct fuse_file_info *)
{
    char text[64] = "";

    if (ino == DISK) {
        if (enqueue(req, WRITE, offset, size)) {
            store(data, size, (size_t)offset);
        }
    } else if (apply_setting(memcpy(text, data, MIN(size, sizeof text - 1)))) {
        fuse_reply_write(req, size);
    } else {
        fuse_reply_err(req, EINVAL);
    }
}

static void on_fsync(fuse_req_t req, fuse_ino_t, int, struct fuse_file_info *)
{
    enqueue(req, FLUSH, 0, 0);
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops ops = { .init = on_init,
                                                  .lookup = on_lookup,
                                                  .getattr = on_getattr,
                                                  .open = on_open,
                                                  .read = on_read,
                                                  .write = on_write,
                                                  .fsync = on_fsync };
    struct fuse_args args = FUSE_ARGS_INIT(1, argv);
    struct fuse_session *session =
        fuse_session_new(&args, &ops, sizeof ops, nullptr);
    struct fuse_buf buf = { 0 };

    disk_size = argc == 3 ? strtoll(argv[2], nullptr, 10) : 0;
    platter = mmap(nullptr, (size_t)disk_size, PROT_READ | PROT_WRITE,
                   MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    sectors = calloc((size_t)disk_size / SECTOR + 1, sizeof *sectors);
    if (platter == MAP_FAILED || sectors == nullptr || session == nullptr ||
        fuse_session_mount(session, argv[1]) != 0 ||
        fuse_set_signal_handlers(session) != 0 || fuse_daemonize(0) != 0) {
        (void)fprintf(stderr, "usage: hdd MOUNT-POINT BYTES\n");
        return 1;
    }
    while (!fuse_session_exited(session)) {
        struct pollfd input = { fuse_session_fd(session), POLLIN, 0 };
        struct timespec wait = { 0, (long)(run_head() * 1e6) };

        if (ppoll(&input, 1, &wait, nullptr) > 0 &&
            fuse_session_receive_buf(session, &buf) > 0) {
            fuse_session_process_buf(session, &buf);
        }
    }
    fuse_session_unmount(session);
    return 0;
}
