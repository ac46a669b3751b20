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
#include "common/thread/signal_set.h"
#include "fusefs/echo/echo_call.h"
#include "fusefs/handover/replay.h"
#include "fusefs/handover/upgrade_command.h"
#include "fusefs/mount/mount.h"
#include "fusefs/ops/stat_child.h"
#include "fusefs/ops/sync_gate_call.h"
#include "fusefs/options/options.h"
#include "fusefs/options/remount.h"
#include "fusefs/process/auto_unmount.h"
#include "fusefs/process/daemon.h"
#include "fusefs/process/guard.h"
#include "fusefs/process/respawn.h"
#include "fusefs/process/syslog_forwarder.h"
#include "fusefs/system/gate_process.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/manager_unit.h"
#include "fusefs/system/mountpoint.h"
#include "fusefs/system/scope.h"
#include "fusefs/system/seal.h"
#include "fusefs/unit/barrier.h"
#include "fusefs/unit/cover.h"

/* All later threads inherit the mask, so only the signal thread receives these
 * signals. */
static void block_signals(void)
{
    const struct sigaction ignore = { .sa_handler = SIG_IGN };

    (void)SIGNAL_SET_BLOCKED(SIGTERM, SIGINT, SIGHUP, SIGUSR2);
    (void)sigaction(SIGPIPE, &ignore, nullptr);
    (void)sigaction(SIGXFSZ, &ignore,
                    nullptr); /* the log may reach `ulimit -f` */
    /* An inherited SIG_IGN would discard the status of children. */
    (void)sigaction(SIGCHLD, &(struct sigaction){ .sa_handler = SIG_DFL },
                    nullptr);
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

static void prepare_user_unit(const char *mountpoint)
{
    int rc;

    seal_apply(mountpoint);
    rc = manager_unit_end_with_user(mountpoint);
    if (rc != 0) {
        log_warn("a logout will leave this mount dead error=\"%s\"",
                 err_text(rc));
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
    cover_run_if_needed(succession, options->source);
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
    if (manager_unit_is_of_user(succession->origin->mountpoint)) {
        prepare_user_unit(succession->origin->mountpoint);
    }
    log_under_mount_unit(succession);
    if (daemon_open_log(options->log_file, &msg) != 0 ||
        daemon_write_pid(&daemon, options->pid_file, &msg) != 0 ||
        (options->auto_unmount && auto_unmount_start(&msg) != 0) ||
        respawn_start(&daemon, succession, options->log_file != nullptr,
                      &msg) != 0) {
        daemon_failed(&daemon, DAEMON_EXIT_MOUNT, msg.text);
        return DAEMON_EXIT_MOUNT;
    }
    /* A successful mount command prints nothing. */
    is_quiet = !options->foreground && options->log_file == nullptr &&
               options->log_level == LOG_INFO;
    log_set_level(is_quiet ? LOG_WARN : options->log_level);
    code = mount_run(options, succession, GABION_VERSION, &daemon);
    daemon_end(&daemon);
    return code;
}

/* A path that leads through the mount would wait for this very process. */
static const char *unless_in_mount(const struct succession *succession,
                                   const char *path)
{
    return succession_would_wait(succession, path) ? nullptr : path;
}

/* In an upgrade, the pid file stays the old process's until the end. After an
 * unmount, it may be that of a new mount. A mount of 0.6.0 may have neither a
 * ledger nor a parent. */
static int run_as_successor(const struct options *options,
                            struct succession *succession)
{
    int peer = succession->fds[SUCCESSION_PEER];
    struct daemon daemon;
    struct errmsg msg = { "" };
    int code;

    block_signals();
    if (succession->fds[SUCCESSION_LEDGER] < 0) {
        daemon_resume(&daemon, peer, false);
        if (respawn_start(&daemon, succession, options->log_file != nullptr,
                          &msg) != 0) {
            daemon_failed(&daemon, DAEMON_EXIT_MOUNT, msg.text);
            return DAEMON_EXIT_MOUNT;
        }
    }
    log_under_mount_unit(succession);
    daemon_resume(&daemon, peer,
                  !options->foreground && options->log_file == nullptr);
    if (daemon_open_log(unless_in_mount(succession, options->log_file), &msg) !=
            0 ||
        (peer < 0 && succession_is_connected(succession) &&
         daemon_write_pid(&daemon,
                          unless_in_mount(succession, options->pid_file),
                          &msg) != 0)) {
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
    char *path = nullptr;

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
        &succession->arena, path != nullptr ? path : options->mountpoint);
    free(path);
    return rc;
}

static int remount(const struct options *options)
{
    bool is_reload = manager_is_in_mount_unit() ||
                     manager_unit_is_of_user(options->mountpoint);
    struct errmsg msg = { "the mount is not connected; restart its unit" };

    return mountpoint_is_covered(options->mountpoint) ||
                   remount_run(options, is_reload, &msg) != 0
               ? print_error(&msg, DAEMON_EXIT_MOUNT)
               : EXIT_SUCCESS;
}

static int run(const struct options *options, struct succession *succession)
{
    struct errmsg msg = { "" };
    int rc;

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
        return remount(options);
    }
    rc = find_mountpoint(options, succession, &msg);
    if (rc != 0) {
        return rc == -EBUSY && mountpoint_is_helper() &&
                       mount_is_in_place(options)
                   ? EXIT_SUCCESS
                   : print_error(&msg, DAEMON_EXIT_MOUNT);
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
    struct options options = { .source = nullptr };
    struct succession succession;
    struct errmsg msg = { "" };
    int code;

    if (argc == 1 && strcmp(argv[0], GUARD_NAME) == 0) {
        guard_run();
    }
    if (argc == 1 && strcmp(argv[0], ECHO_NAME) == 0) {
        echo_call_run();
    }
    if (argc == 1 && strcmp(argv[0], GATE_NAME) == 0) {
        gate_process_run();
    }
    if (argc == 1 && strcmp(argv[0], STAT_CHILD_NAME) == 0) {
        stat_child_run();
    }
    if (argc == 1 && strcmp(argv[0], AUTO_UNMOUNT_NAME) == 0) {
        auto_unmount_run();
    }
    if (argc == 1 && strcmp(argv[0], RESPAWN_WAITER_NAME) == 0) {
        respawn_run_waiter();
    }
    if (argc > 0 && strcmp(argv[0], REPLAY_NAME) == 0) {
        replay_run(argc, argv);
    }
    if (argc > 1 && strcmp(argv[1], "--upgrade") == 0) {
        return upgrade_command_run(argv + 2);
    }
    if (argc == 3 && strcmp(argv[1], BARRIER_OPTION) == 0) {
        return barrier_run(argv[2]);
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
