/* A file of a SQLite VFS that wraps a file of the VFS below it, and the methods
 * of sqlite3_io_methods that only forward a call to that file. */
#pragma once

#include <sqlite3.h>

/* The first member of a wrapping file. */
struct vfs_shim {
    sqlite3_file base;  /* what SQLite sees */
    sqlite3_file *disk; /* the wrapped file; stored behind the wrapping one */
};

static inline sqlite3_file *vfs_shim_disk(sqlite3_file *base)
{
    return ((struct vfs_shim *)base)->disk;
}

static inline int vfs_shim_file_size(sqlite3_file *base,
                                     sqlite3_int64 *ret_size)
{
    return vfs_shim_disk(base)->pMethods->xFileSize(vfs_shim_disk(base),
                                                    ret_size);
}

static inline int vfs_shim_lock(sqlite3_file *base, int level)
{
    return vfs_shim_disk(base)->pMethods->xLock(vfs_shim_disk(base), level);
}

static inline int vfs_shim_unlock(sqlite3_file *base, int level)
{
    return vfs_shim_disk(base)->pMethods->xUnlock(vfs_shim_disk(base), level);
}

static inline int vfs_shim_check_reserved_lock(sqlite3_file *base,
                                               int *ret_is_held)
{
    return vfs_shim_disk(base)->pMethods->xCheckReservedLock(
        vfs_shim_disk(base), ret_is_held);
}

static inline int vfs_shim_file_control(sqlite3_file *base,
                                        int op,
                                        void *argument)
{
    return vfs_shim_disk(base)->pMethods->xFileControl(vfs_shim_disk(base), op,
                                                       argument);
}

static inline int vfs_shim_sector_size(sqlite3_file *base)
{
    return vfs_shim_disk(base)->pMethods->xSectorSize(vfs_shim_disk(base));
}

static inline int vfs_shim_characteristics(sqlite3_file *base)
{
    return vfs_shim_disk(base)->pMethods->xDeviceCharacteristics(
        vfs_shim_disk(base));
}
