/* gabion-fusefs: mounts a Gabion filesystem. */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/log.h"
#include "fusefs/daemon.h"
#include "fusefs/guard.h"
#include "fusefs/mount.h"
#include "fusefs/mountpoint.h"
#include "fusefs/options.h"
#include "fusefs/respawn.h"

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
}

static int print_error(const struct errmsg *msg, int code)
{
    (void)fprintf(stderr, "gabion-fusefs: %s\n", msg->text);
    return code;
}

static int run_in_background(const struct options *options,
                             const char *mountpoint)
{
    struct daemon daemon;
    struct errmsg msg = { "" };
    bool is_quiet;
    int code;

    block_signals();
    if (daemon_start(&daemon, options->foreground, &msg) != 0) {
        return print_error(&msg, DAEMON_EXIT_MOUNT);
    }
    if (daemon_open_log(options->log_file, &msg) != 0 ||
        daemon_write_pid(&daemon, options->pid_file, &msg) != 0 ||
        (options->respawn &&
         respawn_start(&daemon, mountpoint, options->log_file != NULL, &msg) !=
             0)) {
        daemon_failed(&daemon, DAEMON_EXIT_MOUNT, msg.text);
        return DAEMON_EXIT_MOUNT;
    }
    /* A successful mount command prints nothing. */
    is_quiet = !options->foreground && options->log_file == NULL &&
               options->log_level == LOG_INFO;
    log_set_level(is_quiet ? LOG_WARN : options->log_level);
    code = mount_run(options, mountpoint, GABION_VERSION, &daemon);
    daemon_remove_pid(&daemon);
    return code;
}

/* Only kernel flags can be changed, which mount(8) does without a helper.
 * Returns only if mount(8) cannot be run. */
static int remount(const struct options *options)
{
    struct errmsg msg = { "out of memory" };
    char *flags;

    if (asprintf(&flags, "remount,%s%s%s",
                 options->client.read_only ? "ro" : "rw",
                 options->mount_flags[0] != '\0' ? "," : "",
                 options->mount_flags) >= 0) {
        /* libmount repeats the current options, such as user_id. FUSE ignores
         * them in mount(2), but refuses them in fsconfig(2), which libmount
         * prefers from 2.39 on. */
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
        (void)setenv("LIBMOUNT_FORCE_MOUNT2", "always", 1);
        (void)execlp("mount", "mount", "--internal-only", "-o", flags, "--",
                     options->mountpoint, NULL);
        errmsg_set(&msg, "cannot run mount(8): %s", err_text(errno));
        free(flags);
    }
    return print_error(&msg, DAEMON_EXIT_MOUNT);
}

static int run(const struct options *options)
{
    char *mountpoint = NULL;
    struct errmsg msg = { "" };
    int code = EXIT_SUCCESS;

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
    if (mountpoint_check(options->mountpoint, options->nonempty, &mountpoint,
                         &msg) != 0) {
        return print_error(&msg, DAEMON_EXIT_MOUNT);
    }
    if (!options->fake) {
        code = run_in_background(options, mountpoint);
    }
    free(mountpoint);
    return code;
}

int main(int argc, char **argv)
{
    struct options options;
    struct errmsg msg = { "" };
    int code;

    if (argc == 1 && strcmp(argv[0], GUARD_NAME) == 0) {
        guard_run();
    }
    /* For ps(1) and top(1), also when mount(8) has called it mount.gabion. */
    (void)pthread_setname_np(pthread_self(), "gabion-fusefs");
    buf_tune_malloc();
    if (options_parse(&options, argc, argv, &msg) == 0) {
        code = run(&options);
    } else {
        code = print_error(&msg, DAEMON_EXIT_USAGE);
    }
    options_clear(&options);
    return code;
}
