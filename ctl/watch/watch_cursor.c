#include "ctl/watch/watch_cursor.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config.h"
#include "common/fd_io.h"

/* More than the positions of the most shards need. */
constexpr unsigned FILE_SIZE_MAX = 256u << 10;

static int fail(const struct watch_cursor *cursor,
                const char *verb,
                int rc,
                struct errmsg *msg)
{
    errmsg_set(msg, "cannot %s the cursor file %s: %s", verb, cursor->path,
               rc == -EBUSY ? "another gabion watch uses it" : err_text(rc));
    return rc;
}

int watch_cursor_refuse(const struct watch_cursor *cursor,
                        const char *reason,
                        struct errmsg *msg)
{
    errmsg_set(msg, "%s: %s. To begin at the present, use a new file",
               cursor->path, reason);
    return -EBADMSG;
}

static int parse(struct watch_cursor *cursor, struct errmsg *msg)
{
    char *rest = config_trim_in_place(cursor->line);

    cursor->is_of_file = *rest == 'f';
    cursor->root =
        *rest == 'f' || *rest == 'd' ? strtoull(rest + 1, &rest, 10) : 0;
    if (cursor->root == 0 || cursor->root > INT64_MAX || *rest != '.') {
        return watch_cursor_refuse(cursor, "the cursor is damaged", msg);
    }
    cursor->position = rest + 1;
    return 0;
}

static int lock(struct watch_cursor *cursor)
{
    char *path;
    int rc = 0;

    if (asprintf(&path, "%s.lock", cursor->path) < 0) {
        return -ENOMEM;
    }
    cursor->lock = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (cursor->lock < 0 || flock(cursor->lock, LOCK_EX | LOCK_NB) != 0) {
        rc = errno == EWOULDBLOCK ? -EBUSY : -errno;
    }
    free(path);
    return rc;
}

static int load(struct watch_cursor *cursor, struct errmsg *msg)
{
    int fd = open(cursor->path, O_RDONLY | O_CLOEXEC);
    ssize_t size;

    if (fd < 0) {
        return errno == ENOENT ? 0 : fail(cursor, "read", -errno, msg);
    }
    cursor->line = calloc(1, FILE_SIZE_MAX + 1);
    size = cursor->line != nullptr
               ? fd_read_all(fd, cursor->line, FILE_SIZE_MAX)
               : -ENOMEM;
    (void)close(fd);
    return size < 0 ? fail(cursor, "read", (int)size, msg) : parse(cursor, msg);
}

int watch_cursor_open(const char *path,
                      struct watch_cursor *ret_cursor,
                      struct errmsg *msg)
{
    struct stat st;
    int rc;

    *ret_cursor = (struct watch_cursor){ .path = path, .lock = -1 };
    if (stat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
        return watch_cursor_refuse(ret_cursor, "not a regular file", msg);
    }
    rc = lock(ret_cursor);
    return rc != 0 ? fail(ret_cursor, "lock", rc, msg) : load(ret_cursor, msg);
}

void watch_cursor_close(struct watch_cursor *cursor)
{
    if (cursor->path != nullptr && cursor->lock >= 0) {
        (void)close(cursor->lock);
    }
    free(cursor->line);
}

char *watch_cursor_format(bool is_of_file, uint64_t root, const char *position)
{
    char *line;

    return asprintf(&line, "%c%" PRIu64 ".%s", is_of_file ? 'f' : 'd', root,
                    position) >= 0
               ? line
               : nullptr;
}

int watch_cursor_store(struct watch_cursor *cursor,
                       const char *line,
                       struct errmsg *msg)
{
    char *text;
    int size = asprintf(&text, "%s\n", line);
    int rc;

    if (size < 0) {
        return fail(cursor, "write", -ENOMEM, msg);
    }
    rc = fd_replace_file(AT_FDCWD, cursor->path, text, (size_t)size);
    if (rc != 0) {
        free(text);
        return fail(cursor, "write", rc, msg);
    }
    free(cursor->line);
    cursor->line = text;
    return parse(cursor, msg);
}
