#include "tests/sim/cluster/os/branch.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/report.h"

/* Both processes have it in shared memory. */
struct result {
    char outcome[64];
    uint64_t hash;
};

static void await_branch(pid_t pid)
{
    int status = 0;

    if (pid < 0 || waitpid(pid, &status, 0) != pid || !WIFEXITED(status)) {
        sim_fail("branch is lost", "process %d, status %#x", pid,
                 (unsigned)status);
    }
    if (WEXITSTATUS(status) != EXIT_SUCCESS) {
        _Exit(WEXITSTATUS(status)); /* the branch has printed the report */
    }
}

void branch_run(const char *name,
                const char *const *spared,
                const char *(*run)(void *context),
                void *context)
{
    struct result *result =
        mmap(nullptr, sizeof *result, PROT_READ | PROT_WRITE,
             MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t pid;

    assert(result != MAP_FAILED && process_self() == nullptr);
    trace(TRACE_STEPS, "branch: %s", name);
    (void)fflush(stdout);
    pid = fork();
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        threads_freeze(spared);
        processes_resume();
        (void)snprintf(result->outcome, sizeof result->outcome, "%s",
                       run(context));
        result->hash = report_hash_value();
        trace(TRACE_STEPS, "branch ends: %s", result->outcome);
        (void)fflush(stdout);
        _Exit(EXIT_SUCCESS);
    }
    await_branch(pid);
    report_count("%s.%s", name, result->outcome);
    report_hash(result->hash);
    (void)munmap(result, sizeof *result);
}
