/* The numbers in ops that metadata.proto defines without an enum. */
#pragma once

/* SetAttr.valid */
constexpr unsigned SET_ATTR_MODE = 1;
constexpr unsigned SET_ATTR_UID = 2;
constexpr unsigned SET_ATTR_GID = 4;
constexpr unsigned SET_ATTR_SIZE = 8;
constexpr unsigned SET_ATTR_ATIME = 16;
constexpr unsigned SET_ATTR_MTIME = 32;
constexpr unsigned SET_ATTR_POLICY = 64;
constexpr unsigned SET_ATTR_ALL = 127;

/* Rename.flags */
constexpr unsigned RENAME_FLAG_NOREPLACE = 1;
constexpr unsigned RENAME_FLAG_EXCHANGE = 2;

/* Allocate.how */
enum allocate_how {
    ALLOCATE_EXTEND = 1,      /* the size, if needed */
    ALLOCATE_PUNCH = 2,       /* keeping the size */
    ALLOCATE_ZERO = 3,        /* keeping the size */
    ALLOCATE_ZERO_EXTEND = 4, /* the size, if needed */
    ALLOCATE_KEEP = 5,        /* the size and the data */
};
