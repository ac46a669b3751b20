/* What a mount of type fuseblk needs. Linux 6.18 and later pass sync(2) and
 * syncfs(2) to such a mount even if they lack FUSE_HAS_SYNCFS. It is also the
 * only FUSE mount whose device number can be chosen.
 *
 * Its block device is an empty loop device, which the kernel frees together
 * with the filesystem, also after a crash of the client. The kernel shows the
 * path of the device as the mount's source. mount(8) and the gabion command
 * expect the cluster there, so that path is a symbolic link with the relative
 * name HOSTS:/SUBDIR, or HOSTS: for the root, in a private directory. */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "common/err.h"

struct fuseblk {
    char source[PATH_MAX]; /* the path of the device, for mount(2) */
    int device_fd;
    int old_cwd_fd;
};

/* Whether a kernel with this minor version of the protocol is one of those. */
bool fuseblk_gets_syncfs(uint32_t minor);

/* Find out whether only a fuseblk mount receives FUSE_SYNCFS on this kernel.
 * Errors, described in `msg`: no mount of this process would receive it */
MUST_CHECK int fuseblk_is_needed(bool *ret_is_needed, struct errmsg *msg);

/* The number of the loop device for the option `stable_device`. It is the same
 * on every machine and in every release. */
unsigned fuseblk_stable_number(uint64_t cluster, const char *mountpoint);

/* Whether a filesystem has that device. Waits for one that is ending. */
bool fuseblk_stays_busy(unsigned number);

/* Remove that device unless it stays in use, so that the kernel does not give
 * it to another program as a free one. */
void fuseblk_remove(unsigned number);

/* Create the loop device `number`, or any if that is 0, for `source` and
 * `subdir` of struct options. The process has another working directory until
 * fuseblk_close().
 *
 * Errors: described in `msg` */
MUST_CHECK int fuseblk_init(struct fuseblk *blk,
                            unsigned number,
                            const char *source,
                            const char *subdir,
                            struct errmsg *msg);

/* The number of the loop device with that device number. Errors: -ENODEV */
MUST_CHECK int fuseblk_find_number(unsigned major,
                                   unsigned minor,
                                   unsigned *ret_number);

/* As fuseblk_init(), for another mount of the filesystem that has the device.
 * Errors: -ENAMETOOLONG; those of mountpoint_open_private() */
MUST_CHECK int fuseblk_init_again(struct fuseblk *blk,
                                  unsigned number,
                                  const char *source,
                                  const char *subdir);

/* Call after the attempt to mount. */
void fuseblk_close(struct fuseblk *blk);

/* Call in any other process that has the FUSE device of such a mount open.
 * Errors: those of open(2) */
int fuseblk_pin_namespace(void);
