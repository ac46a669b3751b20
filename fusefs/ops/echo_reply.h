/* Replies to the requests of the process that raises inotify events, without
 * applying them (docs/design/inotify.md). The state belongs to the process.
 * Thread-safe. */
#pragma once

#include "fusefs/ops/ops.h"

#include "client/api/fs_known.h"

/* The node ids of the *phantoms*, which exist only in the kernel. They look
 * like aliases that have ended, so a FORGET of one has no effect. */
constexpr uint64_t ECHO_FILE = UINT64_MAX;
constexpr uint64_t ECHO_DIRECTORY = UINT64_MAX - 1;

/* A directory that no program watches. */
constexpr uint64_t ECHO_HIDDEN = UINT64_MAX - 2;

/* The kernel checks no permissions for an xattr with this prefix. */
#define ECHO_XATTR "system.gabion.echo"

/* The reply to an unexpected request. After any other error of a lookup, the
 * kernel drops its entry and detaches the mounts below that. */
constexpr int ECHO_REFUSED = ENOMEM;

/* The size of the tables of new directories, in which a later one may replace
 * any other. It is a prime, so that numbers of one range do not collide. */
constexpr unsigned ECHO_NEW_MAX = 65521;

/* The longest time that a watcher gets for one new directory. */
constexpr int ECHO_NEW_MS = 10000;

/* The attributes that a lookup returns for a directory. */
enum echo_attributes {
    ECHO_CHEAPEST,
    ECHO_PRESENT, /* without links, it gets IN_DELETE_SELF when it is dropped */
    ECHO_LAST,    /* so it gets no such event */
};

/* The result of one lookup. It is refused if the kernel has the name for
 * another inode than `ino` or `displaces`. */
struct echo_name {
    uint64_t parent TRANSIENT;  /* 0: there is no such lookup */
    const char *name TRANSIENT; /* borrowed */
    uint64_t ino TRANSIENT;     /* a known inode, a phantom, or 0 for ENOENT */
    uint64_t displaces TRANSIENT;
    /* Borrowed: the kernel may move the directory `ino` here, if that still has
     * this name. NULL: it must be here already. */
    const struct fs_known *moves_from TRANSIENT;
    enum echo_attributes attributes TRANSIENT;
    /* Unless it is 0, a change of the name by a program at or after this time
     * of clock_mono_ms() makes the call fail. */
    int64_t checked_ms TRANSIENT;
};

/* The replies during one system call. */
struct echo_script {
    /* The second is the target of a rename. */
    struct echo_name names[2] TRANSIENT;
    bool is_visit TRANSIENT; /* instead, serve lookups as for any program */
    /* The real file that it opens for writing, or 0. */
    uint64_t written TRANSIENT;
};

/* Call before the first request is read. `ops` is borrowed. */
void echo_reply_init(struct ops_context *ops);

/* Apply no request of this process; 0: there is none. Unless `started` is 0, it
 * is not a child, and its id counts only with this process_start_time(). */
void echo_reply_set_caller(pid_t pid, uint64_t started);

/* Whether the process from echo_reply_set_caller() may still make requests. */
bool echo_reply_has_caller(void);

/* Whether the id of a request is that process. */
bool echo_reply_is_caller(uint32_t thread);

/* Whether its present call concerns the directory, and has made no request for
 * some milliseconds, as when it waits for the directory's lock. */
bool echo_reply_is_held_up_in(uint64_t directory);

/* Follow the script, which is borrowed until the end. That returns whether a
 * request of the caller has come. */
void echo_reply_begin(const struct echo_script *script);
bool echo_reply_end(void);

/* Note which thread opens the directory from now on; return that, or 0. */
void echo_reply_expect_lister(uint64_t directory);
uint32_t echo_reply_lister(uint64_t directory);

/* Whether that is still noted for the directory; and end that. */
bool echo_reply_is_new(uint64_t directory);
void echo_reply_end_new(uint64_t directory);

/* The last of those directories to get a lister, or 0. `*ret_ms` is when that
 * thread last opened any directory within ECHO_NEW_MS, by clock_mono_ms(). */
uint64_t echo_reply_last_listed(int64_t *ret_ms);

/* When the thread last made a request, if it is that last lister; otherwise 0.
 * Those after it has opened a file do not count. */
int64_t echo_reply_called_ms(uint32_t thread);

/* Whether it is that lister and has since opened a file, unlike a watcher that
 * is adding watches. */
bool echo_reply_is_working(uint32_t thread);

/* Call before the reply to the OPEN of execve(2). That fails if the echo has
 * the file open for writing, so this waits briefly for the end of its call. */
void echo_reply_admit_program(uint64_t ino);

/* Whether the kernel has the inode at this moment. */
bool echo_reply_probe(uint64_t ino);

/* Whether it is known to have no entry of the inode's name, which then counts
 * as dropped. A watch keeps an inode without one. May wait for the lock of the
 * directory. */
bool echo_reply_lacks_entry(uint64_t ino);

/* For the channel. Returns true if the request has its reply. A request that
 * needs the cluster becomes a GETATTR, for echo_reply_serve(). */
bool echo_reply_intercept(struct fuse_in_header *header);

/* If this GETATTR is such a request, serve it and return true. */
bool echo_reply_serve(fuse_req_t req, uint64_t ino);
