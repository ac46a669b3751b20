/* The system call for which the kernel sends a request. */
#pragma once

#include <stdint.h>

enum system_call_kind {
    SYSTEM_CALL_UNKNOWN,
    SYSTEM_CALL_RENAME,
    SYSTEM_CALL_CREATE, /* mkdir, mknod, symlink, link, bind; not open */
    SYSTEM_CALL_SYNC,   /* sync(2), but not syncfs(2) */
    SYSTEM_CALL_SEEK,
    SYSTEM_CALL_CHOWN,
    SYSTEM_CALL_WRITE,     /* write(2) and the like, without the next two */
    SYSTEM_CALL_APPEND,    /* pwritev2(2) with RWF_APPEND */
    SYSTEM_CALL_OVERWRITE, /* pwritev2(2) with RWF_NOAPPEND */
    SYSTEM_CALL_OTHER,
};

struct system_call {
    enum system_call_kind kind;
    uint64_t hash; /* of its number and arguments; 0 if it is unknown */
};

/* Describe the call in which the thread waits for a reply. May block briefly.
 */
typedef struct system_call system_call_probe(uint32_t thread);
