#include "ctl/host/host_service.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/text/path.h"
#include "ctl/host/host_disks.h"
#include "ctl/util/program.h"

#define UNIT "gabion-storaged@%" PRIu32
constexpr int UNIT_NAME_SIZE = 32;
#define DROP_IN_DIR "/etc/systemd/system/" UNIT ".service.d"

static void print_path(const char *path, FILE *file)
{
    (void)fprintf(file,
                  "\n[Unit]\nRequiresMountsFor=%s\n"
                  "[Service]\nReadWritePaths=%s\n",
                  path, path);
    (void)fprintf(file,
                  "# Give a new, empty disk to the node's user.\n"
                  "ExecStartPre=-+/bin/sh -c 'mountpoint -q \"$$0\" && "
                  "! ls -A \"$$0\" | grep -qvxF lost+found && "
                  "chown -h --from=root gabion: \"$$0\"' %s\n",
                  path);
    /* The unit's sandbox hides these directories altogether. */
    if (path_is_within(path, "/home") || path_is_within(path, "/root")) {
        (void)fputs("ProtectHome=read-only\n", file);
    }
    if (path_is_within(path, "/tmp") || path_is_within(path, "/var/tmp")) {
        (void)fputs("PrivateTmp=no\n", file);
    }
}

static int write_drop_in(const char *path,
                         const char *data,
                         const char *metadata)
{
    char *text = nullptr;
    size_t size = 0;
    FILE *file = open_memstream(&text, &size);
    int rc;

    if (file == nullptr) {
        return -ENOMEM;
    }
    (void)fputs("# The node's directories. 'gabion disk replace' rewrites this "
                "file.\n",
                file);
    print_path(data, file);
    if (metadata != nullptr) {
        print_path(metadata, file);
    }
    rc = fclose(file) == 0 ? fd_replace_file(AT_FDCWD, path, text, size)
                           : -ENOMEM;
    free(text);
    return rc;
}

int host_service_allow(uint32_t node,
                       const char *data,
                       const char *metadata,
                       struct errmsg *msg)
{
    char path[128];
    int rc;

    (void)mkdir("/etc/systemd", 0755); /* a minimal system lacks these */
    (void)mkdir("/etc/systemd/system", 0755);
    (void)snprintf(path, sizeof path, DROP_IN_DIR, node);
    rc = mkdir(path, 0755) == 0 || errno == EEXIST ? 0 : -errno;
    if (rc == 0) {
        (void)snprintf(path, sizeof path, DROP_IN_DIR "/disks.conf", node);
        rc = write_drop_in(path, data, metadata);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot write %s: %s", path, err_text(rc));
    }
    return rc;
}

bool host_service_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0; /* see sd_booted(3) */
}

void host_service_report_ready(void)
{
    (void)sd_notify(0, "READY=1");
}

/* Run `systemctl VERB` on the services of `n` nodes. */
static int systemctl(const char *verb,
                     uint32_t first,
                     uint32_t n,
                     struct errmsg *msg)
{
    char words[HOST_DISKS_MAX + 3][UNIT_NAME_SIZE] = { "systemctl", "--quiet" };
    const char *argv[HOST_DISKS_MAX + 4] = { words[0], words[1], words[2] };
    int rc;

    (void)snprintf(words[2], UNIT_NAME_SIZE, "%s", verb);
    for (uint32_t i = 0; i < n && i < HOST_DISKS_MAX; i++) {
        (void)snprintf(words[3 + i], UNIT_NAME_SIZE, UNIT, first + i);
        argv[3 + i] = words[3 + i];
    }
    rc = program_run(argv, -1, msg);
    if (rc == -EIO) {
        errmsg_set(msg,
                   "the nodes are set up, but 'systemctl %s' has failed: see "
                   "journalctl -u 'gabion-storaged@*'",
                   verb);
    }
    return rc;
}

int host_service_stop(uint32_t node, struct errmsg *msg)
{
    return systemctl("stop", node, 1, msg);
}

int host_service_start(uint32_t first, uint32_t n, struct errmsg *msg)
{
    int rc = systemctl("daemon-reload", 0, 0, msg);

    if (rc == 0) {
        rc = systemctl("enable", first, n, msg);
    }
    return rc == 0 ? systemctl("restart", first, n, msg) : rc;
}

void host_service_print_command(const char *verb,
                                uint32_t first,
                                uint32_t n,
                                FILE *file)
{
    (void)fprintf(file, "    systemctl %s", verb);
    for (uint32_t i = 0; i < n; i++) {
        (void)fprintf(file, " " UNIT, first + i);
    }
    (void)fputc('\n', file);
}
