/* What the files that implement client/api/fs_whole.h share. Not for front
 * ends. */
#pragma once

#include "client/api/fs_whole.h"
#include "client/file/short_object.h"
#include "client/fs/fs_impl.h"

/* NOLINTNEXTLINE(misc-redundant-expression) */
static_assert(FS_ANNOTATION_MAX == ANNOTATION_SIZE_MAX, "the shard's limit");

/* A draft begins in memory. When it outgrows that, or shares extents, it is
 * *staged*: it gets an inode without a name, which is written like any file.
 * The shard frees that inode unless the client holds it open or publishes it.
 */
struct fs_draft {
    struct client *client; /* borrowed */
    uint64_t directory;    /* determines the realm */
    unsigned slot;         /* of the inode, if the draft is staged */
    uint64_t size;
    uint64_t expected_size;     /* 0: unknown */
    struct short_object memory; /* all data, until the draft is staged */
    struct object_info stored;  /* a copy of `memory`; size 0: there is none */
    struct inode *inode;        /* held, once the draft is staged */
    struct file *file;          /* borrowed from `inode` */
    bool has_own_policy;        /* see fs_draft_set_policy() */
    bool is_complete;           /* publishing has been attempted */
    int error; /* not 0: the result of all further calls, except freeing */
};

/* ---------------------------------------------------------- whole_lookup.c */

/* Run one query, and follow a name to the shard of its inode. The caller frees
 * the result. */
MUST_CHECK int whole_inspect(struct client *client,
                             const Gabion__InodeQuery *query,
                             Gabion__InodeInfo **ret_info);

/* As whole_inspect(), but the result for a file's name may come from the cache.
 * Its layout may then have more extents than requested. */
MUST_CHECK int whole_inspect_cached(struct client *client,
                                    const Gabion__InodeQuery *query,
                                    Gabion__InodeInfo **ret_info);

/* Get a directory's attributes, from the cache if possible. */
MUST_CHECK int whole_directory_attr(struct client *client,
                                    uint64_t ino,
                                    Gabion__Attr *ret_attr);

/* Whether a shard knew only the number and type of the inode. */
bool whole_is_partial(const Gabion__InodeInfo *info);

/* Convert an inode's description. The result borrows the annotation. */
struct fs_info whole_info(const struct client *client,
                          const Gabion__InodeInfo *from);

/* ---------------------------------------------------------- whole_submit.c */

/* Allocate an inode number in the slot, and in the realm of `directory`. */
MUST_CHECK int whole_new_ino(struct client *client,
                             uint64_t directory,
                             unsigned slot,
                             uint64_t *ret_ino);

/* fs_submit(), after all local changes. `attr`, unless NULL, has the number of
 * an inode, and receives its attributes if the result has them. */
MUST_CHECK int whole_submit(struct client *client,
                            struct fs_effect effect,
                            Gabion__Op *op,
                            Gabion__Attr *attr);

/* The effect of an op on a name, and on the existing inode `ino` (0: none) that
 * gains or loses it. */
static inline struct fs_effect on_name(struct fs_name name, uint64_t ino)
{
    return (struct fs_effect){ .parent = name.parent,
                               .name = name.name,
                               .ino = ino };
}

static inline struct fs_effect on_inode(uint64_t ino)
{
    return (struct fs_effect){ .ino = ino };
}

/* As whole_submit(), for an op that creates the inode `created`. `ret_info`,
 * unless NULL, receives its attributes on success. */
MUST_CHECK int whole_submit_creation(struct client *client,
                                     struct fs_name name,
                                     Gabion__Op *op,
                                     uint64_t created,
                                     struct fs_info *ret_info);

constexpr unsigned WHOLE_BATCH_MAX = 255;

/* Ops that are sent in one message, and succeed or fail independently. */
struct whole_batch {
    size_t n_ops; /* added; after submission, those that were sent */
    Gabion__Op ops[1 + WHOLE_BATCH_MAX]; /* private */
    struct session_result result;        /* private */
};

/* Add an op, which the caller initializes. The batch starts zeroed. */
Gabion__Op *whole_batch_add(struct whole_batch *batch);

/* Send as many of the ops as the session has room for. They all change the
 * inode or the directory of `effect`.
 * Errors: those of session_submit() for the message as a whole */
MUST_CHECK int whole_batch_submit(struct client *client,
                                  struct fs_effect effect,
                                  struct whole_batch *batch);

/* The result of an op that was sent. Borrowed until the batch is cleared. */
const Gabion__OpResult *whole_batch_result(const struct whole_batch *batch,
                                           size_t index);
void whole_batch_clear(struct whole_batch *batch);

/* ---------------------------------------------------------- whole_change.c */

Gabion__Condition whole_encode_condition(struct fs_condition condition);
Gabion__Retention whole_encode_retention(const struct fs_retention *retention);

/* ---------------------------------------------------------- whole_reader.c */

/* fs_reader_open() in the directory `ino`; if `name` is "", of `ino` itself. */
MUST_CHECK int whole_reader_open(struct client *client,
                                 uint64_t ino,
                                 const char *name,
                                 struct fs_span expected,
                                 struct fs_reader **ret_reader);

/* ----------------------------------------------------------- whole_draft.c */

/* Check that `size` more bytes may be appended. Errors: the draft's; -EFBIG;
 * -EINVAL it is complete */
MUST_CHECK int whole_draft_check(const struct fs_draft *draft, uint64_t size);

/* Stage the draft, unless it is staged. */
MUST_CHECK int whole_draft_stage(struct fs_draft *draft);
