/* The encoding of records in frames (docs/design/stream-format.md). Private to
 * this folder. */
#pragma once

#include "transfer/stream/stream_token.h"
#include "transfer/stream/stream_writer.h"

/* The birth time precedes the xattrs as one with this name, because readers of
 * all releases drop the names of tokens. */
#define RECORD_BIRTH_XATTR STREAM_TOKEN_XATTR "-birth"

/* The flags of chattr(1) share a number with the permissions. */
constexpr int RECORD_FILE_FLAGS_SHIFT = 16;

constexpr unsigned RECORD_PLAN_HAS_ENCRYPTED = 1;
constexpr unsigned RECORD_PLAN_HAS_MANY_XATTRS = 2; /* ignored */

/* The values are stored. */
enum record_tag {
    RECORD_NODE = 1,
    RECORD_NAME = 2,
    RECORD_PLAN_END = 3,
    RECORD_INODE = 4,
    RECORD_DATA = 5,
    RECORD_HOLE = 6,
    RECORD_LOST = 7,
    RECORD_CARRIED = 8, /* a prefix of RECORD_INODE */
};

enum {
    RECORD_NODE_IS_NEW = 1,
    RECORD_NODE_HAS_CONTENTS = 2,
    RECORD_NODE_IS_ENCRYPTED = 4,
    RECORD_NODE_IS_WHOLE = 8,
    RECORD_NODE_IS_VOLUME = 16,
    RECORD_NODE_FLAGS = 31,
};

/* Bit 0 and bit 1: the name has a place on that side. */
enum {
    RECORD_NAME_IS_REPLACED = 4,
    RECORD_NAME_STAYS = 8, /* it has only the place in the base */
    RECORD_NAME_FLAGS = 15,
};

constexpr int RECORD_TYPE_SHIFT = 12; /* of S_IFMT */

/* ------------------------------------------------------------ record_put.c */

/* Append bytes to a frame, which leaves room for its head. With NULL, they stay
 * unset. */
void record_put_raw(struct stream_frame *frame, const void *data, size_t size);

void record_put_header(struct stream_frame *frame,
                       const struct stream_header *header);
void record_put_node(struct stream_frame *frame,
                     const struct stream_node *node);
void record_put_name(struct stream_frame *frame,
                     const struct stream_name *name);
void record_put_plan_end(struct stream_frame *frame,
                         const struct stream_plan *plan);

/* ------------------------------------------------------------ record_get.c */

/* The unread part of a frame. The functions check each record in itself, and
 * their results are meaningless once there is a `fault`. */
struct record_input {
    const uint8_t *next; /* borrowed */
    size_t size;
    const char *fault; /* static: the first one */
};

void record_get_header(struct record_input *input,
                       struct stream_header *ret_header);

/* Add a record to the plan. Errors: -ENOMEM */
MUST_CHECK int record_get_plan(struct record_input *input,
                               struct stream_plan *plan,
                               bool *ret_is_complete);

/* The result borrows from the frame and from `xattrs`. */
void record_get_contents(struct record_input *input,
                         struct stream_xattr xattrs[STREAM_XATTRS_MAX],
                         struct stream_record *ret_record);
