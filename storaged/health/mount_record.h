/* Remembers on which mounted filesystem a data directory is. Without that
 * filesystem the directory looks like a wiped disk, and the node would rebuild
 * all its data on the filesystem below the mount point.
 *
 * The record is a text file outside the data directory:
 *
 *   data = /srv/disk1/gabion     as in storaged.conf
 *   mount_point = /srv/disk1
 *
 * A mount point is a directory on another device than its parent. Bind mounts
 * within a filesystem, as systemd makes them for a sandbox, do not count. */
#pragma once

#include "common/err.h"

/* Check the data directory `data` against the file `record`, if that exists and
 * describes this directory. If the disk is mounted and empty, create `data`.
 * Errors, described in `msg` with the remedy: -ENODEV the disk is not mounted;
 * -EINVAL, -EIO, -EACCES the record is unreadable */
MUST_CHECK int mount_record_check(const char *record,
                                  const char *data,
                                  struct errmsg *msg);

/* Bring the file `record` up to date, durably. It is removed if `data` is on
 * the root filesystem or on that of the record. Errors, described in `msg`:
 * those of the filesystem */
MUST_CHECK int mount_record_update(const char *record,
                                   const char *data,
                                   struct errmsg *msg);
