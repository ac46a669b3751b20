/* A small database in memory commits, checkpoints and restarts its log. Its VFS
 * records each call of interest as a letter, without repetitions:
 *
 *   w, s   the log is written, or synced
 *   W, S   the main file is written, or synced
 *   C      SQLITE_FCNTL_COMMIT_PHASETWO
 *   K      SQLITE_FCNTL_CKPT_START
 *   L      a lock that page_shm.c refuses while another process reads */
#include "storaged/sql/sql_self_check.h"

#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include <sqlite3.h>

#include "storaged/sql/page_shm.h"

#define NAME "gabion-self-check"

/* Enough for the index of the log too. */
constexpr int FILE_SIZE_MAX = 32768;

struct file {
    sqlite3_file base;
    char write_letter; /* 0: its calls are not recorded */
    char sync_letter;
    sqlite3_int64 size;
    uint8_t bytes[FILE_SIZE_MAX];
    uint64_t index[FILE_SIZE_MAX / sizeof(uint64_t)];
};

static const struct step {
    const char *what;
    const char *sql;
    const char *calls; /* NULL: any */
} steps[] = {
    { "a new database",
      "PRAGMA page_size = 512; PRAGMA journal_mode = WAL; PRAGMA synchronous = "
      "FULL; CREATE TABLE t(x)",
      nullptr },
    { "a commit", "INSERT INTO t VALUES (1)", "wsC" },
    { "a checkpoint", "PRAGMA wal_checkpoint", "LsKWS" },
    { "a restart of the log", "INSERT INTO t VALUES (2)", "LwswsC" },
};

static char calls[64];

static void record(char letter)
{
    size_t n = strlen(calls);

    if (letter != 0 && n + 1 < sizeof calls &&
        (n == 0 || calls[n - 1] != letter)) {
        calls[n] = letter;
    }
}

/* -------------------------------------------------------------------- files */

static int read_file(sqlite3_file *base, void *to, int n, sqlite3_int64 offset)
{
    const struct file *file = (struct file *)base;

    if (offset + n > FILE_SIZE_MAX) {
        return SQLITE_IOERR_READ;
    }
    memcpy(to, file->bytes + offset, (size_t)n);
    return offset + n <= file->size ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

static int write_file(sqlite3_file *base,
                      const void *bytes,
                      int n,
                      sqlite3_int64 offset)
{
    struct file *file = (struct file *)base;

    if (offset + n > FILE_SIZE_MAX) {
        return SQLITE_FULL;
    }
    record(file->write_letter);
    memcpy(file->bytes + offset, bytes, (size_t)n);
    file->size = MAX(file->size, offset + n);
    return SQLITE_OK;
}

static int truncate_file(sqlite3_file *base, sqlite3_int64 size)
{
    ((struct file *)base)->size = size;
    return SQLITE_OK;
}

static int sync_file(sqlite3_file *base, int)
{
    record(((struct file *)base)->sync_letter);
    return SQLITE_OK;
}

static int get_size(sqlite3_file *base, sqlite3_int64 *ret_size)
{
    *ret_size = ((struct file *)base)->size;
    return SQLITE_OK;
}

static int control_file(sqlite3_file *, int op, void *)
{
    if (op == SQLITE_FCNTL_COMMIT_PHASETWO || op == SQLITE_FCNTL_CKPT_START) {
        record(op == SQLITE_FCNTL_CKPT_START ? 'K' : 'C');
    }
    return SQLITE_NOTFOUND;
}

static int map_index(sqlite3_file *base,
                     int region,
                     int size,
                     int,
                     void volatile **ret_memory)
{
    *ret_memory = ((struct file *)base)->index;
    return region == 0 && size <= FILE_SIZE_MAX ? SQLITE_OK
                                                : SQLITE_IOERR_SHMMAP;
}

static int lock_index(sqlite3_file *, int first, int n, int flags)
{
    if (page_shm_precedes_overwrite(first, n, flags)) {
        record('L');
    }
    return SQLITE_OK;
}

/* For the methods that need only return 0, which is SQLITE_OK. */
static int return_zero(sqlite3_file *)
{
    return 0;
}

static int ignore_number(sqlite3_file *, int)
{
    return SQLITE_OK;
}

static int find_no_lock(sqlite3_file *, int *ret_is_held)
{
    *ret_is_held = 0;
    return SQLITE_OK;
}

static int get_characteristics(sqlite3_file *)
{
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

static void order_nothing(sqlite3_file *)
{
}

/* ------------------------------------------------------------------ the VFS */

static int open_file(sqlite3_vfs *,
                     const char *,
                     sqlite3_file *base,
                     int flags,
                     int *ret_flags)
{
    static const sqlite3_io_methods methods = {
        .iVersion = 2,
        .xClose = return_zero,
        .xRead = read_file,
        .xWrite = write_file,
        .xTruncate = truncate_file,
        .xSync = sync_file,
        .xFileSize = get_size,
        .xLock = ignore_number,
        .xUnlock = ignore_number,
        .xCheckReservedLock = find_no_lock,
        .xFileControl = control_file,
        .xSectorSize = return_zero,
        .xDeviceCharacteristics = get_characteristics,
        .xShmMap = map_index,
        .xShmLock = lock_index,
        .xShmBarrier = order_nothing,
        .xShmUnmap = ignore_number,
    };
    struct file *file = (struct file *)base;

    memset(file, 0, sizeof *file);
    base->pMethods = &methods;
    if ((flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL)) != 0) {
        file->write_letter = (flags & SQLITE_OPEN_WAL) != 0 ? 'w' : 'W';
        file->sync_letter = (flags & SQLITE_OPEN_WAL) != 0 ? 's' : 'S';
    }
    if (ret_flags != nullptr) {
        *ret_flags = flags;
    }
    return SQLITE_OK;
}

static int delete_nothing(sqlite3_vfs *, const char *, int)
{
    return SQLITE_OK;
}

static int find_no_file(sqlite3_vfs *, const char *, int, int *ret_exists)
{
    *ret_exists = 0;
    return SQLITE_OK;
}

static int copy_name(sqlite3_vfs *, const char *name, int size, char *ret_path)
{
    (void)sqlite3_snprintf(size, ret_path, "%s", name);
    return SQLITE_OK;
}

/* ---------------------------------------------------------------- the check */

static int run_steps(sqlite3 *handle, struct errmsg *msg)
{
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        int code;

        memset(calls, 0, sizeof calls);
        code = sqlite3_exec(handle, steps[i].sql, nullptr, nullptr, nullptr);
        if (code != SQLITE_OK ||
            (steps[i].calls != nullptr && strcmp(steps[i].calls, calls) != 0)) {
            errmsg_set(
                msg,
                "SQLite %s is installed, which handles %s in an unknown way "
                "(%s), so metadata could be lost: install an earlier version",
                sqlite3_libversion(), steps[i].what,
                code != SQLITE_OK ? sqlite3_errstr(code) : calls);
            return -ENOTSUP;
        }
    }
    return 0;
}

int sql_self_check(struct errmsg *msg)
{
    const sqlite3_vfs *usual = sqlite3_vfs_find(nullptr);
    sqlite3 *handle = nullptr;
    sqlite3_vfs vfs;
    int rc;

    if (usual == nullptr) {
        errmsg_set(msg, "SQLite cannot be initialised");
        return -ENOTSUP;
    }
    vfs = (sqlite3_vfs){ .iVersion = 1,
                         .szOsFile = sizeof(struct file),
                         .mxPathname = sizeof NAME + 16,
                         .zName = NAME,
                         .xOpen = open_file,
                         .xDelete = delete_nothing,
                         .xAccess = find_no_file,
                         .xFullPathname = copy_name,
                         .xRandomness = usual->xRandomness,
                         .xSleep = usual->xSleep,
                         .xCurrentTime = usual->xCurrentTime };
    (void)sqlite3_vfs_register(&vfs, 0);
    (void)sqlite3_open_v2(NAME, &handle,
                          SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, NAME);
    rc = run_steps(handle, msg);
    (void)sqlite3_close(handle);
    (void)sqlite3_vfs_unregister(&vfs);
    return rc;
}
