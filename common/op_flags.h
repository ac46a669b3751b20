/* The numbers in ops that metadata.proto defines without an enum. */
#pragma once

/* SetAttr.valid */
#define SET_ATTR_MODE   1u
#define SET_ATTR_UID    2u
#define SET_ATTR_GID    4u
#define SET_ATTR_SIZE   8u
#define SET_ATTR_ATIME  16u
#define SET_ATTR_MTIME  32u
#define SET_ATTR_POLICY 64u
#define SET_ATTR_ALL    127u

/* Rename.flags */
#define RENAME_FLAG_NOREPLACE 1u
#define RENAME_FLAG_EXCHANGE  2u

/* Allocate.how */
enum allocate_how {
    ALLOCATE_EXTEND = 1,      /* the size, if needed */
    ALLOCATE_PUNCH = 2,       /* keeping the size */
    ALLOCATE_ZERO = 3,        /* keeping the size */
    ALLOCATE_ZERO_EXTEND = 4, /* the size, if needed */
    ALLOCATE_KEEP = 5,        /* the size and the data */
};
