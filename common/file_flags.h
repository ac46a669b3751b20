/* The flags of chattr(1) that regular files and directories can have. They have
 * the values of Linux, also in databases and streams. */
#pragma once

#include <stdint.h>

#define FILE_FLAG_IMMUTABLE 0x10u
#define FILE_FLAG_APPEND    0x20u
#define FILE_FLAG_NODUMP    0x40u
#define FILE_FLAG_NOATIME   0x80u

/* An inode with one of these is *protected*. Only root changes them. */
#define FILE_FLAGS_PROTECTING (FILE_FLAG_IMMUTABLE | FILE_FLAG_APPEND)

/* A new inode gets these from its directory, as on ext4. */
#define FILE_FLAGS_INHERITED (FILE_FLAG_NODUMP | FILE_FLAG_NOATIME)

#define FILE_FLAGS_ALL (FILE_FLAGS_PROTECTING | FILE_FLAGS_INHERITED)

static inline bool file_flags_protect(uint32_t flags)
{
    return (flags & FILE_FLAGS_PROTECTING) != 0;
}
