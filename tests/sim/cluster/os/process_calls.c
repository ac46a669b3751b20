/* What a process asks of the system about itself: its end, signals, identity,
 * limits and random numbers. */
#include <assert.h>
#include <errno.h>
#include <grp.h>
#include <malloc.h>
#include <openssl/rand.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/run/report.h"

REPLACE(_exit);
REPLACE(__assert_fail);
REPLACE(execve);
REPLACE(sigtimedwait);
REPLACE(sigaction);
REPLACE(signal);
REPLACE(pthread_sigmask);
REPLACE(setenv);
REPLACE(unsetenv);
REPLACE(getpid);
REPLACE(geteuid);
REPLACE(getegid);
REPLACE(getpwuid_r);
REPLACE(getgrgid_r);
REPLACE(gethostname);
REPLACE(isatty);
REPLACE(prctl);
REPLACE(sysconf);
REPLACE(getrlimit64);
REPLACE(setrlimit64);
REPLACE(mallopt);
REPLACE(malloc_trim);
REPLACE(getrandom);
REPLACE(getentropy);
REPLACE(RAND_bytes);
REPLACE(sd_notify);
REPLACE(sd_watchdog_enabled);

void sim__exit(int status)
{
    process_exit(status);
}

void sim___assert_fail(const char *assertion,
                       const char *file,
                       unsigned line,
                       const char *function)
{
    report_stack();
    sim_fail(sim_format("assertion in %s", function), "%s:%u: %s", file, line,
             assertion);
}

int sim_execve(const char *path, char *const *, char *const *environment)
{
    assert(strcmp(path, "/proc/self/exe") == 0);
    for (char *const *variable = environment; *variable != nullptr;
         variable++) {
        process_set_variable(process_self(), *variable);
    }
    process_exit(PROCESS_EXECUTES);
}

int sim_sigtimedwait(const sigset_t *signals,
                     siginfo_t *ret_info,
                     const struct timespec *time)
{
    struct process *process = process_self();

    assert(ret_info == nullptr && sigismember(signals, SIGTERM));
    if (process->signal == 0) {
        (void)thread_wait(&process->signalled,
                          now_ns() + time->tv_sec * SECOND + time->tv_nsec);
    }
    errno = EAGAIN;
    return process->signal != 0 ? process->signal : -1;
}

int sim_sigaction(int, const struct sigaction *, struct sigaction *)
{
    return 0;
}

sighandler_t sim_signal(int, sighandler_t)
{
    return SIG_DFL;
}

int sim_pthread_sigmask(int, const sigset_t *, sigset_t *)
{
    return 0;
}

int sim_setenv(const char *name, const char *value, int replaces)
{
    if (replaces || getenv(name) == nullptr) {
        char *text = sim_format("%s=%s", name, value);

        process_set_variable(process_self(), text);
        free(text);
    }
    return 0;
}

int sim_unsetenv(const char *name)
{
    process_set_variable(process_self(), name);
    return 0;
}

pid_t sim_getpid(void)
{
    return process_self()->pid;
}

uid_t sim_geteuid(void)
{
    return 0;
}

gid_t sim_getegid(void)
{
    return 0;
}

/* NOLINTBEGIN(readability-non-const-parameter): the types are given */
int sim_getpwuid_r(uid_t,
                   struct passwd *,
                   char *,
                   size_t,
                   struct passwd **ret_entry)
{
    *ret_entry = nullptr;
    return 0;
}

int sim_getgrgid_r(gid_t,
                   struct group *,
                   char *,
                   size_t,
                   struct group **ret_entry)
{
    *ret_entry = nullptr;
    return 0;
}

int sim_sd_watchdog_enabled(int, uint64_t *)
{
    return 0;
}
/* NOLINTEND(readability-non-const-parameter) */

int sim_sd_notify(int, const char *state)
{
    if (strncmp(state, "READY=1", strlen("READY=1")) == 0) {
        process_self()->is_ready = true;
        thread_wake_all(&process_self()->changed);
    }
    return 0;
}

int sim_gethostname(char *ret_name, size_t size)
{
    (void)snprintf(ret_name, size, "%s", process_self()->machine->name);
    return 0;
}

int sim_isatty(int)
{
    errno = ENOTTY;
    return 0;
}

int sim_prctl(int option, ...)
{
    assert(option == PR_SET_NAME);
    return 0;
}

long sim_sysconf(int name)
{
    if (name == _SC_NPROCESSORS_ONLN) {
        return choose_scale("cpu.cores", 1, 16);
    }
    if (name == _SC_PHYS_PAGES) {
        return 1 << 20;
    }
    assert(name == _SC_PAGESIZE);
    return sysconf(name);
}

int sim_getrlimit64(__rlimit_resource_t resource, struct rlimit64 *ret_limit)
{
    assert(resource == RLIMIT_NOFILE || resource == RLIMIT_AS ||
           resource == RLIMIT_FSIZE);
    ret_limit->rlim_cur =
        resource == RLIMIT_NOFILE
            ? (rlim64_t)choose_scale("limit.open_files", 64, 4096)
            : RLIM64_INFINITY;
    ret_limit->rlim_max = ret_limit->rlim_cur;
    return 0;
}

int sim_setrlimit64(__rlimit_resource_t, const struct rlimit64 *)
{
    return 0;
}

int sim_mallopt(int, int)
{
    return 1;
}

int sim_malloc_trim(size_t)
{
    return 0;
}

ssize_t sim_getrandom(void *ret_bytes, size_t size, unsigned)
{
    rng_fill(&process_self()->rng, ret_bytes, size);
    return (ssize_t)size;
}

int sim_getentropy(void *ret_bytes, size_t size)
{
    rng_fill(&process_self()->rng, ret_bytes, size);
    return 0;
}

int sim_RAND_bytes(unsigned char *ret_bytes, int size)
{
    rng_fill(&process_self()->rng, ret_bytes, (size_t)size);
    return 1;
}
