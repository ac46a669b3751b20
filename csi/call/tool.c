#include "csi/call/tool.h"

#include <assert.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/failure.h"
#include "common/fd_io.h"
#include "common/thread/spawn.h"

constexpr int WORDS_MAX = 12;

/* Files in memory, because a pipe would end the command if the driver dies. */
struct outputs {
    int out, err;
};

static void release_json(void *json)
{
    json_decref(json);
}

json_t *tool_keep_json(struct call *call, json_t *json)
{
    arena_defer(&call->arena, release_json, json);
    return json;
}

const char *tool_path(struct call *call, const char *path)
{
    return arena_printf(&call->arena, "%s/%s", call->driver->directory, path);
}

/* Returns the wait status, or a negative errno. */
static int run(const char *const *argv, struct outputs outputs, int locks)
{
    const struct spawn_fd fds[] = { { outputs.out, STDOUT_FILENO },
                                    { outputs.err, STDERR_FILENO },
                                    { locks, locks } };

    return spawn_run(&(struct spawn){ argv, .fds = fds, .n_fds = 3,
                                      .flags = POSIX_SPAWN_SETSIGMASK });
}

/* The command's last line is its error. */
static int describe_failure(struct call *call, int status, int errors)
{
    char text[4 * sizeof call->msg.text];
    off_t start = lseek(errors, 0, SEEK_END) - (off_t)sizeof text + 1;
    ssize_t size = fd_pread_all(errors, text, sizeof text - 1, MAX(start, 0));
    const char *line;
    int rc;

    if (!WIFEXITED(status) || size <= 0) {
        return CALL_FAIL(call, -EIO, "gabion has ended with the wait status %d",
                         status);
    }
    text[size - 1] = '\0';
    line = strrchr(text, '\n');
    rc = failure_parse(line != nullptr ? line + 1 : text, &call->msg);
    /* For the services, these would be statements about a volume. */
    if (rc == -ENOENT || rc == -EEXIST) {
        return rc == -ENOENT ? -ENODATA : -EIO;
    }
    return rc == -ERR_TOO_WIDE ? -EINVAL : rc;
}

static int parse_output(struct call *call, int fd, json_t **ret_output)
{
    size_t size = (size_t)MAX(lseek(fd, 0, SEEK_END), 0);
    char *text = arena_reserve(&call->arena, size + 1);
    json_error_t error;

    if (fd_pread_all(fd, text, size, 0) != (ssize_t)size) {
        return CALL_FAIL(call, -EIO, "cannot read the output of gabion");
    }
    *ret_output = tool_keep_json(call, json_loadb(text, size, 0, &error));
    return *ret_output != nullptr
               ? 0
               : CALL_FAIL(call, -EIO, "gabion has printed invalid JSON: %s",
                           error.text);
}

int tool_run(struct call *call, const char *const *words, json_t **ret_output)
{
    const char *argv[WORDS_MAX + 5] = { "gabion" };
    struct outputs outputs;
    size_t n = 1;
    int status;
    int rc;

    assert(call->hosts != nullptr);
    for (; *words != nullptr; words++) {
        assert(n <= WORDS_MAX);
        argv[n++] = *words;
    }
    argv[n++] = "--cluster";
    argv[n++] = call->hosts;
    argv[n] = "--json";
    outputs.out = call_keep(call, memfd_create("stdout", MFD_CLOEXEC));
    outputs.err = call_keep(call, memfd_create("stderr", MFD_CLOEXEC));
    status = outputs.out < 0 || outputs.err < 0
                 ? -errno
                 : run(argv, outputs, call->locks);
    if (status < 0) {
        return call_fail_system(call, -status, "run", argv[0]);
    }
    /* Without the mount, its operands were paths from the cluster's root. That
     * nothing exists there says nothing about the volume. */
    rc = call_check_mounted(call);
    if (rc != 0) {
        return rc;
    }
    if (status != 0) {
        return describe_failure(call, status, outputs.err);
    }
    return ret_output != nullptr ? parse_output(call, outputs.out, ret_output)
                                 : 0;
}
