/* gabion-fusefs from mount_run() down, on a descriptor that the simulation has
 * mounted. This replaces what needs other processes, /proc or real threads. */
#define FUSE_USE_VERSION 312

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/status/status_journals.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/inner_mounts.h"
#include "fusefs/process/guard.h"
#include "fusefs/process/respawn.h"
#include "fusefs/sleep/sleep_watch.h"
#include "fusefs/system/bdi.h"
#include "fusefs/system/manager.h"
#include "fusefs/system/netdev.h"
#include "fusefs/system/scope.h"
#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/os/replace.h"

constexpr unsigned IDLE_WORKERS_MAX = 4;

int fusefs_main(int argc, char **argv);

REPLACE(succession_spawn);
REPLACE(respawn_announce);
REPLACE(guard_start);
REPLACE(mount_signals_start);
REPLACE(mount_signals_stop);
REPLACE(mount_journal_require);
REPLACE(mount_journal_begin);
REPLACE(mount_journal_check);
REPLACE(status_journals_print);
REPLACE(scope_is_own);
REPLACE(scope_is_service);
REPLACE(manager_has_thread);
REPLACE(manager_is_stopping);
REPLACE(netdev_mark);
REPLACE(sleep_watch_new);
REPLACE(mount_locate);
REPLACE(bdi_open);
REPLACE(bdi_set_readahead);
REPLACE(caller_state);
REPLACE(caller_system_call);
REPLACE(inner_mounts_find);
REPLACE(fuse_req_getgroups);
REPLACE(fuse_set_log_func);
REPLACE(fuse_session_destroy);
REPLACE(fuse_session_loop_mt);

/* ---------------------------------------------------------------- processes */

int fusefs_main(int argc, char **argv)
{
    const struct fusefs_fds fds = fusefs_inherited();
    struct succession succession = {
        .fds = { [SUCCESSION_DEVICE] = fds.device,
                 [SUCCESSION_ORIGIN] = fds.origin,
                 [SUCCESSION_LEDGER] = fds.ledger,
                 [SUCCESSION_PARENT] = -1,
                 [SUCCESSION_PEER] = fds.peer,
                 [SUCCESSION_STATE] = fds.state },
        .is_successor = fds.origin >= 0,
    };
    struct daemon daemon = { .report_fd = fds.peer, .foreground = true };
    struct options options;
    struct errmsg msg = { "" };
    int status;

    if (options_parse(&options, argc, argv, &msg) != 0) {
        log_error("%s", msg.text);
        return DAEMON_EXIT_USAGE;
    }
    if (succession.is_successor) {
        succession.origin = succession_read(
            fds.origin, &gabion__mount_origin__descriptor, &succession.arena);
    } else {
        succession.origin = SAVED_NEW(&succession.arena, mount_origin);
        succession.origin->mountpoint = options.mountpoint;
        succession.origin->is_by_descriptor = true;
    }
    log_set_level(options.log_level);
    status = mount_run(&options, &succession, "simulated", &daemon);
    options_clear(&options);
    arena_close(&succession.arena);
    return status;
}

static struct fusefs_fds fds_of(const struct succession *succession)
{
    const int *fds = succession->fds;

    return (struct fusefs_fds){ .device = fds[SUCCESSION_DEVICE],
                                .origin = fds[SUCCESSION_ORIGIN],
                                .ledger = fds[SUCCESSION_LEDGER],
                                .peer = fds[SUCCESSION_PEER],
                                .state = fds[SUCCESSION_STATE] };
}

int sim_succession_spawn(const struct succession *succession,
                         const char *,
                         pid_t *ret_pid)
{
    *ret_pid = fusefs_spawn(fds_of(succession));
    return 0;
}

int sim_respawn_announce(const struct succession *succession, pid_t pid)
{
    fusefs_announce(fds_of(succession), pid);
    return 0;
}

int sim_guard_start(const struct mountpoint_line *,
                    int,
                    int,
                    int session_fd,
                    pid_t *ret_guard)
{
    fusefs_guard(session_fd);
    *ret_guard = 0;
    return 0;
}

int sim_mount_signals_start(struct mount *)
{
    return 0;
}

void sim_mount_signals_stop(struct mount *)
{
}

/* ------------------------------------ the journal's files, which it maps */

void sim_mount_journal_require(struct mount *)
{
}

void sim_mount_journal_begin(struct mount *)
{
}

void sim_mount_journal_check(struct mount *)
{
}

void sim_status_journals_print(FILE *)
{
}

/* ---------------------- the machine, which has no systemd and never sleeps */

int sim_netdev_mark(const char *)
{
    return 0;
}

bool sim_scope_is_own(void)
{
    return false;
}

bool sim_scope_is_service(void)
{
    return false;
}

bool sim_manager_has_thread(uint32_t)
{
    return false;
}

bool sim_manager_is_stopping(void)
{
    return false;
}

int sim_sleep_watch_new(struct inflight *, struct sleep_watch **)
{
    return -EOPNOTSUPP;
}

/* -------------------------------------------------------------------- /proc */

int sim_mount_locate(struct mount *)
{
    return -ENOENT;
}

int sim_bdi_open(dev_t)
{
    return -1;
}

void sim_bdi_set_readahead(int, unsigned)
{
}

enum caller_state sim_caller_state(uint32_t tid)
{
    return tid != 0 ? CALLER_RUNNING : CALLER_UNKNOWN;
}

struct system_call sim_caller_system_call(uint32_t thread)
{
    return program_call_of(thread);
}

void sim_inner_mounts_find(dev_t, const char *, struct inner_mounts *ret_mounts)
{
    *ret_mounts = (struct inner_mounts){ .is_found = false };
}

int sim_fuse_req_getgroups(fuse_req_t req, int size, gid_t ret_groups[])
{
    assert(size > 0);
    ret_groups[0] = fuse_req_ctx(req)->gid;
    return 1;
}

/* ------------------------------------------------------------------ libfuse */

/* All processes share the real library, and its global variables. */
void sim_fuse_set_log_func(fuse_log_func_t)
{
}

/* It would close a real descriptor. */
void sim_fuse_session_destroy(struct fuse_session *)
{
}

static struct {
    unsigned n;
    unsigned n_idle;
    struct wait_queue ended;
} workers;

static void work(void *session);

static void add_worker(void *session)
{
    workers.n++;
    workers.n_idle++;
    (void)thread_start(process_self(), "fuse", work, session);
}

static void work(void *session)
{
    struct fuse_buf buffer = { 0 };

    while (!fuse_session_exited(session) &&
           workers.n_idle <= IDLE_WORKERS_MAX) {
        if (fuse_session_receive_buf(session, &buffer) > 0) {
            if (--workers.n_idle == 0) {
                add_worker(session);
            }
            fuse_session_process_buf(session, &buffer);
            workers.n_idle++;
        }
    }
    free(buffer.mem);
    workers.n_idle--;
    posix_thread_finish(); /* before the main thread frees what it uses */
    workers.n--;
    thread_wake_all(&workers.ended);
}

int sim_fuse_session_loop_mt(struct fuse_session *session,
                             struct fuse_loop_config *)
{
    add_worker(session);
    while (workers.n > 0) {
        (void)thread_wait(&workers.ended, NEVER);
    }
    return 0;
}
