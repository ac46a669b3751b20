/* A listener to the feed of changes below one directory (docs/design/feed.md).
 *
 * The changes of one directory's entries arrive in their order, and so do those
 * of one inode. Others are ordered by the clocks of their clients. A listener
 * sees nothing under the temporary names of commands. It
 * takes no lease, so it never delays a writer. The nodes confine it to its
 * client's directory, but do not check modes or ACLs.
 *
 * One thread opens, uses and closes a feed. Neither that nor any call here
 * needs the front end's caches or waits for another mount. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"

struct client;
struct feed;
struct light_client;

constexpr unsigned FEED_KEEP_S_MAX = 7u * 86400;

enum feed_kind {
    FEED_CREATE,
    FEED_DELETE,
    FEED_MOVE,
    FEED_MODIFY,
    FEED_ATTRIB, /* mode, owner, times, flags, xattrs or annotation */
    /* The file has been changed and closed, and no client that has changed it
     * has it open. This does not come if its writer crashes. */
    FEED_CLOSE_WRITE,
    /* Changes may be missing, so scan the tree. No other member is set. */
    FEED_GAP
};

/* A name as it was at the time of the change. For the watched directory itself,
 * `parent` is 0 and both texts are empty. */
struct feed_name {
    uint64_t parent;  /* the directory's inode, as in fs_entry.ino */
    const char *name; /* the last part of `path` */
    const char *path; /* from the watched directory; may exceed PATH_MAX */
};

/* It is valid during the callback only. */
struct feed_event {
    enum feed_kind kind;
    mode_t type; /* the type bits */
    uint64_t ino;
    struct feed_name at;
    struct feed_name from; /* FEED_MOVE: the old name */

    /* FEED_CREATE, FEED_MOVE: the inode that had the name before, or 0. */
    uint64_t replaced;
    mode_t replaced_type;

    /* FEED_CREATE: the inode may have content, which no other event reports. It
     * was uploaded, linked, restored or moved here. */
    bool is_complete;
    /* FEED_CREATE, FEED_DELETE: this is half of a rename or of an exchange. A
     * directory then arrives or leaves with all that it contains. */
    bool is_moved;
    /* FEED_CREATE, FEED_MOVE: by a Publish, as of S3. False if the file is in
     * another shard than its directory. */
    bool is_published;
    /* FEED_CREATE, FEED_MOVE: the file is being written, so FEED_CLOSE_WRITE is
     * still to come. */
    bool is_open;
    bool is_of_command; /* so a file is unfinished until its close */
    /* FEED_CREATE: the directory is a copy of `replaced`, which a conversion
     * has made. */
    bool is_copy;
    /* Only with feed_config.wants_internal. FEED_ATTRIB: a conversion has
     * sealed the directory. FEED_DELETE: a command has vacated the name,
     * and a FEED_CREATE or FEED_MOVE will give it to another inode. */
    bool is_internal;
    uint64_t size; /* with `is_published`, and from FEED_MODIFY on */
    const uint8_t
        *annotation; /* with `is_published`, if it has at most 1 KiB */
    size_t annotation_size;

    int64_t time_ns;  /* by the client's clock */
    uint64_t client;  /* the mount's id, or one of its later sessions */
    const char *host; /* as in `gabion mounts`, or empty; not verified */

    /* Within one shard, `position` rises from change to change. Both are the
     * same when an event is read again. */
    uint64_t position;
    uint32_t shard;
};

struct feed_config {
    uint64_t root; /* the directory; it stays watched when it is moved */
    /* Borrowed during the call: from feed_cursor(), also of a feed with another
     * root. NULL: begin now. */
    const char *cursor;
    /* How long the shards go on recording after this listener's last request,
     * so that it can continue: at least a minute, at most FEED_KEEP_S_MAX. */
    uint32_t keep_s;
    bool skips_own;      /* omit the changes of this client */
    bool wants_internal; /* see feed_event.is_internal */
    /* Wait for all records of a transaction, even if a shard is slow or down.
     * The removal of a directory then follows the last changes in it. */
    bool awaits_transactions;
    /* Whether a change of the inode or its entry in `parent` is of interest.
     * This saves finding its path. NULL: all are. */
    bool (*is_wanted)(void *context, uint64_t parent, uint64_t ino);
    /* Called for each directory that a change has given this ctime, after its
     * events, even if it had none. May be NULL. */
    void (*passed)(void *context, uint64_t directory, int64_t ctime_ns);
    void *context;
};

/* Open a feed, without waiting for the cluster. Close it before its client.
 * Errors, described in `msg`: -EINVAL the cursor is damaged, or is of another
 * cluster; -ENOMEM */
MUST_CHECK int fs_open_feed(struct client *client,
                            const struct feed_config *config,
                            struct feed **ret_feed,
                            struct errmsg *msg);
MUST_CHECK int light_client_open_feed(struct light_client *light,
                                      const struct feed_config *config,
                                      struct feed **ret_feed,
                                      struct errmsg *msg);
void feed_close(struct feed *feed); /* NULL is allowed */

/* Returns 0 to accept the event, or a negative errno. */
typedef int feed_event_cb(void *context, const struct feed_event *event);

/* Pass the next events to `visit`, or wait for some until `deadline_ms`
 * (clock_mono_ms()). It may return earlier without any, and a few seconds later
 * if a shard stalls. Short deadlines cost nothing. Shards that are down are
 * tried again in later calls, which may also follow an error.
 *
 * If `visit` fails, the next call repeats the events of that change.
 * Errors: those of `visit`; -EACCES; -ESTALE the nodes belong to another
 * cluster; -EPROTO; -ENOMEM */
MUST_CHECK int feed_read(struct feed *feed,
                         int64_t deadline_ms,
                         feed_event_cb *visit,
                         void *context);

/* Whether all later changes will be reported. Without a cursor, that needs a
 * reply from each shard, in feed_read(). If one takes over five seconds, its
 * events begin with FEED_GAP. */
bool feed_is_started(const struct feed *feed);

/* Whether all has been passed on that the shards had at their latest replies,
 * and each has replied. */
bool feed_is_drained(const struct feed *feed);

/* As feed_is_drained(), but changes after `time_ms` (clock_mono_ms()) may be
 * left. While several shards are busy, a feed is never drained. */
bool feed_has_reached(const struct feed *feed, int64_t time_ms);

/* Whether the file has been changed and not closed, as far as the events so far
 * have shown. */
bool feed_is_open(const struct feed *feed, uint64_t ino);

/* The number of shards that have failed to reply for five seconds. */
size_t feed_n_unreachable(const struct feed *feed);

/* The place after all accepted events, as a text of letters, digits, "-" and
 * "_", which the caller frees. Within `visit`, it is the place before that
 * change. NULL when out of memory. */
MUST_CHECK char *feed_cursor(const struct feed *feed);

/* Within `visit`: whether the event is known to precede a cursor of any feed.
 * False for a cursor of another recording, or a damaged one. */
bool feed_is_before(const struct feed *feed,
                    const struct feed_event *event,
                    const char *cursor);

/* Whether feed_is_before() is false for all events that are still to come. */
bool feed_has_passed(const struct feed *feed, const char *cursor);
