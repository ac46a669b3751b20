/* The child process that makes the system calls of the echo. It reads each call
 * from a socket, and replies with an int: a result or a negative errno. */
#pragma once

#include <limits.h>
#include <sys/types.h>

/* It is this program, executed with this name as its only argument. */
#define ECHO_NAME "gabion-inotify"

/* A *slot* is a directory that the process has open. Slot 0 is the root. */
constexpr int ECHO_SLOTS = 32;

/* Events, in the order in which one change raises them. */
enum {
    ECHO_LEAVE = 1 << 0,  /* IN_DELETE or IN_MOVED_FROM */
    ECHO_ARRIVE = 1 << 1, /* IN_CREATE or IN_MOVED_TO */
    ECHO_MODIFY = 1 << 2,
    ECHO_ATTRIB = 1 << 3,
    ECHO_CLOSE = 1 << 4, /* IN_CLOSE_WRITE */
    ECHO_CONTENT = ECHO_MODIFY | ECHO_ATTRIB | ECHO_CLOSE,
};

enum echo_verb {
    /* Open `path` as the root, if it is on `device`, and send it a request.
     * Without a path, the root is a top of fusefs/system/subtree.h, which
     * follows in a companion_message. Returns 1 if that is a private copy of
     * the mount. */
    ECHO_ATTACH,
    ECHO_RELEASE, /* close all slots from the first of `slots` on */
    ECHO_SHRINK,  /* remount the root without any change */
    ECHO_VISIT,   /* look up `path`, from the root */
    /* The rest concerns the first name, in the first slot. */
    ECHO_ENTER,  /* open it as the second slot */
    ECHO_TOUCH,  /* look it up, unless it is empty, and raise `events` */
    ECHO_CREATE, /* `events` are none, or include ECHO_CLOSE */
    ECHO_MKDIR,
    ECHO_UNLINK,
    ECHO_RMDIR,
    ECHO_RENAME,
};

struct echo_call {
    enum echo_verb verb;
    unsigned events;
    dev_t device;
    int top; /* only in the client: that descriptor */
    int slots[2];
    char names[2][NAME_MAX + 1];
    char path[PATH_MAX]; /* the message ends with its terminator */
};

/* The main function of the process. */
[[noreturn]] void echo_call_run(void);
