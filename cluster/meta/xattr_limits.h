/* Limits on the extended attributes of one inode, ACLs included. They keep the
 * names within what listxattr(2) can return, and all attributes within one
 * frame of a stream. */
#pragma once

#define XATTRS_MAX 1024u

/* The bytes of all names, with a NUL each. */
#define XATTR_NAMES_SIZE_MAX 65536u

/* A value of more than XATTR_SMALL_MAX bytes is *large*. */
#define XATTR_SMALL_MAX  512u
#define XATTRS_LARGE_MAX 256u
