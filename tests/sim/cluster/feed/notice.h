/* A *notice* is a line of `gabion watch --json`. It lasts until the run ends.
 */
#pragma once

#include <stdint.h>
#include <sys/queue.h>
#include <sys/types.h>

enum notice_kind {
    NOTICE_CREATE,
    NOTICE_DELETE,
    NOTICE_MOVE,
    NOTICE_MODIFY,
    NOTICE_ATTRIB,
    NOTICE_CLOSE_WRITE,
    NOTICE_GAP, /* from here on, it is about no inode */
    NOTICE_CURSOR,
    NOTICE_READY,
    NOTICE_UNREACHABLE,
    NOTICE_REACHABLE,
    N_NOTICE_KINDS,
};

struct notice_name {
    ino_t parent;
    const char *path; /* from the root of the filesystem, which is "" */
    const char *name;
};

/* Texts are owned, and empty if the line lacks them. */
struct notice {
    const char *line;
    enum notice_kind kind;
    struct notice_name at;
    struct notice_name from;
    ino_t ino;
    ino_t replaced;
    bool is_directory;
    bool is_complete;
    const char *host;
    const char *change;
    const char *cursor;
    int64_t seen_ns; /* it had been printed by then */
    int64_t made_ns; /* its time, rounded up, if the client's clock was right */
    TAILQ_ENTRY(notice) link;
};

TAILQ_HEAD(notices, notice);

/* `root` is the path of the watched directory. Takes `line`. */
struct notice *notice_parse(const char *root, const char *line);
