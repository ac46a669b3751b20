/* The answer to umount.fuse.gabion: see saved.h. The kernel tells FUSE neither
 * of syncfs(2) nor, in time, of umount(2). */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fusefs/ops/ops.h"
#include "fusefs/ops/saved.h"

bool ops_is_saved(const char *name)
{
    return strcmp(name, SAVED_XATTR) == 0;
}

/* The process, and the namespace in which it has this id. */
static void tell_process(struct errmsg *text)
{
    struct stat namespace = { 0 };

    (void)stat("/proc/self/ns/pid", &namespace);
    errmsg_set(text, SAVED_ANSWER, (int)getpid(),
               (unsigned long long)namespace.st_ino);
}

void ops_get_saved(fuse_req_t req, size_t size)
{
    struct errmsg text = { "" };

    if (client_save(ops_begin(req), &text) == 0) {
        tell_process(&text);
    }
    ops_reply_value(req, text.text, strlen(text.text), size);
}
