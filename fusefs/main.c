/* gabion-fusefs: mounts a Gabion filesystem. */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/log.h"
#include "common/memory/group_limit.h"
#include "fusefs/echo/echo_call.h"
#include "fusefs/handover/upgrade_command.h"
#include "fusefs/mount/mount.h"
#include "fusefs/ops/shrink.h"
#include "fusefs/options/options.h"
#include "fusefs/options/remount.h"
#include "fusefs/process/auto_unmount.h"
#include "fusefs/process/daemon.h"
#include "fusefs/process/guard.h"
#include "fusefs/process/respawn.h"
#include "fusefs/process/syslog_forwarder.h"
#include "fusefs/system/mountpoint.h"
#include "fusefs/system/scope.h"

/* All later threads inherit the mask, so only the signal thread receives these
 * signals. */
static void block_signals(void)
{
    const struct sigaction ignore = { .sa_handler = SIG_IGN };
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGHUP);
    (void)sigaddset(&set, SIGUSR2);
    (void)pthread_sigmask(SIG_BLOCK, &set, NULL);
    (void)sigaction(SIGPIPE, &ignore, NULL);
    (void)sigaction(SIGXFSZ, &ignore, NULL); /* the log may reach `ulimit -f` */
    /* An inherited SIG_IGN would discard the status of children. */
    (void)sigaction(SIGCHLD, &(struct sigaction){ .sa_handler = SIG_DFL },
                    NULL);
}

static int print_error(const struct errmsg *msg, int code)
{
    (void)fprintf(stderr, "gabion-fusefs: %s\n", msg->text);
    return code;
}

static void log_under_mount_unit(const struct succession *succession)
{
    if (scope_is_own()) {
        syslog_forwarder_set_mountpoint(succession->origin->mountpoint);
    }
}

/* With version 1 of control groups, reclaim waits for the write-back of the
 * group's pages. Since Linux 6.16 those of a mapping wait for this process. The
 * flag needs CAP_SYS_RESOURCE, and successors inherit it. */
static void stay_out_of_writeback(void)
{
    if (access("/sys/fs/cgroup/memory/memory.limit_in_bytes", F_OK) == 0 &&
        group_memory_limit("") < UINT64_C(1) << 62) {
        (void)prctl(PR_SET_IO_FLUSHER, 1L, 0L, 0L, 0L);
    }
}

static int run_in_background(const struct options *options,
                             struct succession *succession)
{
    struct daemon daemon;
    struct errmsg msg = { "" };
    bool is_quiet;
    int code;

    block_signals();
    stay_out_of_writeback();
    if (daemon_start(&daemon, options->foreground,
                     succession->fds[SUCCESSION_DEVICE], &msg) != 0) {
        return print_error(&msg, DAEMON_EXIT_MOUNT);
    }
    if (!options->foreground &&
        scope_enter(succession->origin->mountpoint, &msg) != 0) {
        log_warn("the mount will end with this session or service error=\"%s\"",
                 msg.text);
    }
    log_under_mount_unit(succession);
    if (daemon_open_log(options->log_file, &msg) != 0 ||
        daemon_write_pid(&daemon, options->pid_file, &msg) != 0 ||
        (options->auto_unmount && auto_unmount_start(&msg) != 0) ||
        (options->respawn &&
         respawn_start(&daemon, succession, options->log_file != NULL, &msg) !=
             0)) {
        daemon_failed(&daemon, DAEMON_EXIT_MOUNT, msg.text);
        return DAEMON_EXIT_MOUNT;
    }
    /* A successful mount command prints nothing. */
    is_quiet = !options->foreground && options->log_file == NULL &&
               options->log_level == LOG_INFO;
    log_set_level(is_quiet ? LOG_WARN : options->log_level);
    code = mount_run(options, succession, GABION_VERSION, &daemon);
    daemon_end(&daemon);
    return code;
}

/* In an upgrade, the pid file stays the old process's until the end. After an
 * unmount, it may be that of a new mount. */
static int run_as_successor(const struct options *options,
                            struct succession *succession)
{
    int peer = succession->fds[SUCCESSION_PEER];
    struct daemon daemon;
    struct errmsg msg = { "" };
    int code;

    block_signals();
    log_under_mount_unit(succession);
    daemon_resume(&daemon, peer,
                  !options->foreground && options->log_file == NULL);
    if (daemon_open_log(options->log_file, &msg) != 0 ||
        (peer < 0 && succession_is_connected(succession) &&
         daemon_write_pid(&daemon, options->pid_file, &msg) != 0)) {
        log_warn("%s", msg.text);
    }
    log_set_level(options->log_level);
    code = mount_run(options, succession, GABION_VERSION, &daemon);
    daemon_end(&daemon);
    return code;
}

static int find_mountpoint(const struct options *options,
                           struct succession *succession,
                           struct errmsg *msg)
{
    Gabion__MountOrigin *origin = succession->origin;
    int rc = mountpoint_take_descriptor(
        options->mountpoint, &succession->fds[SUCCESSION_DEVICE], msg);
    char *path = NULL;

    origin->is_by_descriptor = succession->fds[SUCCESSION_DEVICE] >= 0;
    /* The thread ids of such a mount may be those of another pid namespace. */
    if (rc == 0 && origin->is_by_descriptor &&
        options->allow_idmap == OPTION_YES) {
        errmsg_set(msg, "allow_idmap does not work with a mount by descriptor");
        rc = -EINVAL;
    }
    if (rc == 0 && origin->is_by_descriptor && options->inotify) {
        errmsg_set(msg, "inotify does not work with a mount by descriptor");
        rc = -EINVAL;
    }
    if (rc == 0 && !origin->is_by_descriptor) {
        rc = mountpoint_check(options->mountpoint, &path, msg);
    }
    origin->mountpoint = arena_strdup(
        &succession->arena, path != NULL ? path : options->mountpoint);
    free(path);
    return rc;
}

static int run(const struct options *options, struct succession *succession)
{
    struct errmsg msg = { "" };

    if (succession->is_successor) {
        return run_as_successor(options, succession);
    }
    if (options->wants_help) {
        options_print_usage(stdout);
        return EXIT_SUCCESS;
    }
    if (options->wants_version) {
        (void)puts("gabion-fusefs " GABION_VERSION);
        return EXIT_SUCCESS;
    }
    if (options->remount && !options->fake) {
        remount_run(options, &msg);
        return print_error(&msg, DAEMON_EXIT_MOUNT);
    }
    if (find_mountpoint(options, succession, &msg) != 0) {
        return print_error(&msg, DAEMON_EXIT_MOUNT);
    }
    return options->fake ? EXIT_SUCCESS
                         : run_in_background(options, succession);
}

/* The configuration file may have changed since the first process read it. */
static int refuse_arguments(const struct succession *succession,
                            const struct errmsg *msg)
{
    struct daemon daemon;

    if (succession->fds[SUCCESSION_PEER] < 0) {
        return print_error(msg, DAEMON_EXIT_USAGE);
    }
    daemon_resume(&daemon, succession->fds[SUCCESSION_PEER], false);
    daemon_failed(&daemon, DAEMON_EXIT_USAGE, msg->text);
    return DAEMON_EXIT_USAGE;
}

int main(int argc, char **argv)
{
    struct options options = { .source = NULL };
    struct succession succession;
    struct errmsg msg = { "" };
    int code;

    if (argc == 1 && strcmp(argv[0], GUARD_NAME) == 0) {
        guard_run();
    }
    if (argc == 1 && strcmp(argv[0], ECHO_NAME) == 0) {
        echo_call_run();
    }
    if (argc == 1 && strcmp(argv[0], SHRINK_NAME) == 0) {
        shrink_run();
    }
    if (argc == 1 && strcmp(argv[0], AUTO_UNMOUNT_NAME) == 0) {
        auto_unmount_run();
    }
    if (argc == 1 && strcmp(argv[0], RESPAWN_WAITER_NAME) == 0) {
        respawn_run_waiter();
    }
    if (argc > 1 && strcmp(argv[1], "--upgrade") == 0) {
        return upgrade_command_run(argv + 2);
    }
    /* For ps(1) and top(1), also when mount(8) has called it mount.gabion. */
    (void)pthread_setname_np(pthread_self(), "gabion-fusefs");
    buf_tune_malloc();
    if (succession_init(&succession, argc, argv, &msg) == 0 &&
        succession_parse_options(&succession, &options, &msg) == 0) {
        code = run(&options, &succession);
    } else {
        code = refuse_arguments(&succession, &msg);
    }
    options_clear(&options);
    arena_close(&succession.arena);
    return code;
}
