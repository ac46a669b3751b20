/* The flags of chattr(1) that regular files and directories can have. They have
 * the values of Linux, also in databases and streams. */
#pragma once

#include <stdint.h>

constexpr unsigned FILE_FLAG_IMMUTABLE = 0x10;
constexpr unsigned FILE_FLAG_APPEND = 0x20;
constexpr unsigned FILE_FLAG_NODUMP = 0x40;
constexpr unsigned FILE_FLAG_NOATIME = 0x80;

/* An inode with one of these is *protected*. Only root changes them. */
constexpr unsigned FILE_FLAGS_PROTECTING =
    FILE_FLAG_IMMUTABLE | FILE_FLAG_APPEND;

/* A new inode gets these from its directory, as on ext4. */
constexpr unsigned FILE_FLAGS_INHERITED = FILE_FLAG_NODUMP | FILE_FLAG_NOATIME;

constexpr unsigned FILE_FLAGS_ALL =
    FILE_FLAGS_PROTECTING | FILE_FLAGS_INHERITED;

static inline bool file_flags_protect(uint32_t flags)
{
    return (flags & FILE_FLAGS_PROTECTING) != 0;
}
