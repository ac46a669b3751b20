/* What a confined client may not create: device nodes, file capabilities, and
 * files that are set-ID to an id that it was not given. Another mount of the
 * filesystem might honour them. */
#pragma once

#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

#include "proto/cluster.pb-c.h"

#define ROOT_ONLY_XATTR "security.capability"

/* The user or group that nodes store when such a client names `owner`. */
static inline uint32_t root_only_squash(Gabion__Squash squash, uint32_t owner)
{
    const uint32_t nobody = 65534;

    return squash == GABION__SQUASH__SQUASH_ALL ||
                   (squash == GABION__SQUASH__SQUASH_ROOT && owner == 0)
               ? nobody
               : owner;
}

/* The set-ID bits of an inode of this type. Those of a directory give no
 * privilege. */
static inline uint32_t root_only_bits(uint32_t type)
{
    return S_ISDIR(type) ? 0 : S_ISUID | S_ISGID;
}

/* Whether `mode` and `rdev` describe a device node. The character device 0:0
 * does not count, because overlayfs uses it as a whiteout. */
static inline bool root_only_node(uint32_t mode, uint64_t rdev)
{
    return S_ISBLK(mode) || (S_ISCHR(mode) && rdev != 0);
}

/* Whether `name` is the xattr of file capabilities. `name` need not be
 * NUL-terminated. */
static inline bool root_only_xattr(const void *name, size_t length)
{
    static const char capability[] = ROOT_ONLY_XATTR;

    return length == sizeof capability - 1 &&
           memcmp(name, capability, length) == 0;
}
