#include "client/meta/session_marker.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"

#include "client/meta/session_impl.h"
#include "client/meta/state_dir.h"

/* Timeout for closing all dead sessions, and the polling interval while another
 * mount does so. */
constexpr int CLOSE_MS = 5000;
constexpr int POLL_MS = 20;

/* After this time, the marker of another cluster is dropped. Its session has
 * long been dormant, unless that cluster is down. */
constexpr int AGE_MAX_S = 86400;

/* The boot id, which has 37 bytes, and two numbers in hex. */
constexpr unsigned BOOT_ID_SIZE = 40;
constexpr unsigned STAMP_SIZE = BOOT_ID_SIZE + 36u;

/* CLUSTER-SESSION, both in hex. */
constexpr unsigned NAME_SIZE = 34;

struct session_marker {
    DIR *list REBUILT;  /* owned */
    int folder REBUILT; /* borrowed from `list` */
    int file REBUILT;   /* locked; -1: none */
    uint64_t cluster REBUILT;
    char name[NAME_SIZE] REBUILT;
};

static void name_of(uint64_t cluster, uint64_t number, char ret_name[NAME_SIZE])
{
    (void)snprintf(ret_name, NAME_SIZE, "%016" PRIx64 "-%016" PRIx64, cluster,
                   number);
}

/* -------------------------------------------------------------- the stamp */

/* Name the file as this run of the kernel knows it.
 * Errors: -ENODATA the kernel has no boot id; those of open(2) and fstat(2) */
static int stamp_of(int file, char ret_stamp[STAMP_SIZE])
{
    char boot_id[BOOT_ID_SIZE] = "";
    struct stat attr;
    ssize_t n;
    int source;

    if (fstat(file, &attr) != 0) {
        return -errno;
    }
    source = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (source < 0) {
        return -errno;
    }
    n = read(source, boot_id, sizeof boot_id - 1);
    (void)close(source);
    (void)snprintf(ret_stamp, STAMP_SIZE, "%s%" PRIx64 " %" PRIx64 "\n",
                   boot_id, (uint64_t)attr.st_dev, (uint64_t)attr.st_ino);
    return n > 0 ? 0 : -ENODATA;
}

/* Errors: those of stamp_of() and pwrite(2) */
static int write_stamp(int file)
{
    char stamp[STAMP_SIZE] = "";
    int rc = stamp_of(file, stamp);

    return rc == 0 && pwrite(file, stamp, strlen(stamp), 0) < 0 ? -errno : rc;
}

/* Whether the file is the one that its mount has locked, in this kernel. */
static bool is_original(int file)
{
    char expected[STAMP_SIZE] = "";
    char stamp[STAMP_SIZE] = "";

    return stamp_of(file, expected) == 0 &&
           pread(file, stamp, sizeof stamp - 1, 0) > 0 &&
           strcmp(stamp, expected) == 0;
}

/* ------------------------------------------------------------- the folder */

/* Exclude other mounts that are closing sessions. The timeout protects against
 * one that hangs.
 * Errors: -ETIMEDOUT */
static int lock_folder(int folder)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + INT64_C(2) * CLOSE_MS, POLL_MS);

    while (flock(folder, LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK) {
            return -errno;
        }
        if (backoff_wait(&backoff) != 0) {
            return -ETIMEDOUT;
        }
    }
    return 0;
}

/* ---------------------------------------------------------------- the dead */

static int close_at(struct meta_client *meta,
                    uint32_t shard,
                    uint64_t number,
                    int64_t deadline_ms)
{
    Gabion__CloseSession body = GABION__CLOSE_SESSION__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    int rc;

    op.session = number;
    op.sequence = INT64_MAX; /* after all that it has done */
    rc = session_send_numbered(meta, shard, &op, deadline_ms, &result);
    rc = rc != 0 ? rc : -result.op->error;
    session_result_clear(&result);
    return rc == -ESTALE ? 0 : rc; /* not known there (any more) */
}

/* Whether no shard knows the session any more. The one that numbers sessions is
 * the last to forget it. */
static bool close_session(struct meta_client *meta,
                          uint64_t number,
                          int64_t deadline_ms)
{
    int first_rc = 0;

    for (size_t i = meta_client_n_shards(meta); i-- > 0;) {
        int rc = close_at(meta, (uint32_t)i, number, deadline_ms);

        first_rc = first_rc != 0 ? first_rc : rc;
    }
    if (first_rc != 0) {
        log_warn("cannot close the session of a dead mount, its locks remain "
                 "until it expires session=%" PRIx64 " error=\"%s\"",
                 number, err_text(first_rc));
    } else {
        log_info("closed the session of a dead mount session=%" PRIx64, number);
    }
    return first_rc == 0;
}

void session_close_dead(struct meta_client *meta, uint64_t number)
{
    (void)close_session(meta, number, clock_mono_ms() + CLOSE_MS);
}

static bool is_old(int file)
{
    struct stat attr;

    return fstat(file, &attr) == 0 &&
           clock_local_ns() / 1000000000 - attr.st_mtime > AGE_MAX_S;
}

static bool parse_name(const char *name,
                       uint64_t *ret_cluster,
                       uint64_t *ret_number)
{
    char *end;

    *ret_cluster = strtoull(name, &end, 16);
    if (*end != '-') {
        return false;
    }
    *ret_number = strtoull(end + 1, &end, 16);
    return *end == '\0';
}

/* The lock of an original marker is free once its mount has died. Any other
 * marker proves nothing, and is only removed. */
static void close_dead(struct meta_client *meta, uint64_t cluster, DIR *list)
{
    int64_t deadline_ms = clock_mono_ms() + CLOSE_MS;
    int folder = dirfd(list);
    const struct dirent *entry;

    while ((entry = readdir(list)) != nullptr) { /* NOLINT */
        uint64_t its_cluster;
        uint64_t number;
        int file;

        if (!parse_name(entry->d_name, &its_cluster, &number)) {
            continue;
        }
        file = openat(folder, entry->d_name, O_RDONLY | O_CLOEXEC);
        if (file >= 0 && flock(file, LOCK_EX | LOCK_NB) == 0 &&
            (!is_original(file) ||
             (its_cluster == cluster &&
              close_session(meta, number, deadline_ms)) ||
             is_old(file))) {
            (void)unlinkat(folder, entry->d_name, 0);
        }
        if (file >= 0) {
            (void)close(file);
        }
    }
}

/* --------------------------------------------------------------- the living */

static int make_file(struct session_marker *mark)
{
    mark->file = openat(mark->folder, mark->name,
                        O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return mark->file >= 0 && flock(mark->file, LOCK_SH) == 0
               ? write_stamp(mark->file)
               : -errno;
}

int session_marker_new(uint64_t cluster, struct session_marker **ret_mark)
{
    struct session_marker *mark = calloc(1, sizeof *mark);
    int rc =
        mark != nullptr ? state_dir_open("sessions", &mark->list) : -ENOMEM;

    if (rc != 0) {
        free(mark);
        return rc;
    }
    mark->folder = dirfd(mark->list);
    mark->file = -1;
    mark->cluster = cluster;
    *ret_mark = mark;
    return 0;
}

int session_marker_create(struct session_marker *mark,
                          struct meta_client *meta,
                          uint64_t number)
{
    int rc = lock_folder(mark->folder);

    if (rc == 0) {
        name_of(mark->cluster, number, mark->name);
        close_dead(meta, mark->cluster, mark->list);
        rc = make_file(mark);
        (void)flock(mark->folder, LOCK_UN);
    }
    return rc;
}

int session_marker_fd(const struct session_marker *mark)
{
    return mark != nullptr ? mark->file : -1;
}

void session_marker_set(struct session_marker *mark, uint64_t number)
{
    char name[NAME_SIZE];

    if (mark == nullptr) {
        return;
    }
    name_of(mark->cluster, number, name);
    if (renameat(mark->folder, mark->name, mark->folder, name) == 0) {
        memcpy(mark->name, name, NAME_SIZE);
    }
}

int session_marker_share(struct session_marker *mark, uint64_t number)
{
    if (mark == nullptr) {
        return 0;
    }
    if (mark->file >= 0) {
        (void)unlinkat(mark->folder, mark->name, 0);
        (void)close(mark->file);
    }
    name_of(mark->cluster, number, mark->name);
    mark->file = openat(mark->folder, mark->name, O_RDWR | O_CLOEXEC);
    if (mark->file < 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    if (flock(mark->file, LOCK_SH | LOCK_NB) != 0) {
        return -errno;
    }
    /* The markers of release 0.6.0 are empty. */
    return lseek(mark->file, 0, SEEK_END) == 0 ? write_stamp(mark->file) : 0;
}

void session_marker_free(struct session_marker *mark, bool is_closed)
{
    if (mark == nullptr) {
        return;
    }
    if (mark->file >= 0 && is_closed) {
        (void)unlinkat(mark->folder, mark->name, 0);
    }
    if (mark->file >= 0) {
        (void)close(mark->file);
    }
    (void)closedir(mark->list);
    free(mark);
}
