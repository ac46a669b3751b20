/* Limits on the extended attributes of one inode, ACLs included. They keep the
 * names within what listxattr(2) can return, and all attributes within one
 * frame of a stream. */
#pragma once

constexpr unsigned XATTRS_MAX = 1024;

/* The bytes of all names, with a NUL each. */
constexpr unsigned XATTR_NAMES_SIZE_MAX = 65536;

/* A value of more than XATTR_SMALL_MAX bytes is *large*. */
constexpr unsigned XATTR_SMALL_MAX = 512;
constexpr unsigned XATTRS_LARGE_MAX = 256;
