/* Access times of files and directories, which the kernel leaves to the
 * filesystem.
 *
 * As with relatime and lazytime in mount(8), a read updates the access time if
 * the previous read was before the inode's last change or more than a day ago.
 * The new time is visible on this mount immediately, and is sent to the shards
 * in a batch a minute later.
 *
 * The mount does not see reads served from the page cache. So when a file that
 * has cached pages is opened, it *expects* a read: the kernel may cache no
 * attributes, and requests them before the first read(2). The open itself must
 * not count, because a backup program restores the time that fstat(2) shows.
 *
 * The access time keeps a file with tiers hot. Reads of such a file therefore
 * count at least four times in its period, and even with `tiers_only`. So does
 * being open or mapped. While its hot tier is full, a file that is open or
 * often read (inode_use.h) gets a new time every few seconds. Otherwise a file
 * in use is sent back to that tier. Thread-safe. */
#pragma once

#include "common/err.h"

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

struct atime_writer;

/* The state of the hot tier of a policy, for a file. */
enum hot_tier_state {
    HOT_TIER_HAS_ROOM,
    HOT_TIER_TOO_SMALL, /* or it has failed, or its room is not known */
    HOT_TIER_FULL,
};

struct atime_writer_config {
    struct meta_client *meta; /* borrowed, like all pointers here */
    struct session *session;
    struct inode_table *inodes;
    /* With a `size` of 0, only HOT_TIER_FULL matters, and it must not block. */
    enum hot_tier_state (*examine_tier)(void *context,
                                        uint32_t policy,
                                        uint64_t size);
    void *context;
    bool is_strict;      /* every read updates the access time */
    bool tiers_only;     /* noatime */
    bool no_directories; /* do not update directories */
};

/* Errors: -ENOMEM, -EAGAIN no thread */
MUST_CHECK int atime_writer_new(const struct atime_writer_config *config,
                                struct atime_writer **ret_times);

/* Clear `tiers_only`. `times` may be NULL. */
void atime_writer_record_all(struct atime_writer *times);

/* Make one attempt to send the unsaved access times, then stop and free. No
 * inode may be read afterwards. NULL is allowed. */
void atime_writer_free(struct atime_writer *times);

/* Record a read of the inode. Returns whether its access time changed. If
 * `times` is NULL, access times are not updated. */
bool atime_writer_record(struct atime_writer *times, struct inode *inode);

/* Whether a read would now change the access time. */
bool atime_writer_is_due(struct atime_writer *times, struct inode *inode);

/* Expect a read if it is due. Returns whether it is, and the caller must then
 * invalidate the kernel's attributes. */
bool atime_writer_expect_read(struct atime_writer *times, struct inode *inode);

/* The kernel is about to read from its cache. Record that if it is expected. */
void atime_writer_confirm_read(struct atime_writer *times, struct inode *inode);

/* A reader closes the file. If a read is still expected, a mapping or splice(2)
 * may have made it, so record one at the time of the open. Returns whether the
 * access time has changed. */
bool atime_writer_assume_read(struct atime_writer *times, struct inode *inode);

/* A read of a regular file, or an open as a read of no bytes. */
struct file_access {
    uint64_t offset TRANSIENT, size TRANSIENT;
    bool counts TRANSIENT; /* it is not to leave the access time alone */
};

/* Follow the use of a file, if it has tiers. */
void atime_writer_follow(struct atime_writer *times,
                         struct inode *inode,
                         struct file_access access);

/* Record and follow a read of a file with tiers, whose attributes the inode may
 * not have. */
void atime_writer_record_use(struct atime_writer *times,
                             struct inode *inode,
                             const Gabion__Attr *attr,
                             struct file_access access);

/* Start to send the unsaved access times. NULL is allowed. */
void atime_writer_wake(struct atime_writer *times);
