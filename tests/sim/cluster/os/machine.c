#include "tests/sim/cluster/os/machine.h"

#include <assert.h>
#include <poll.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "tests/sim/cluster/disk/hooks.h"
#include "tests/sim/cluster/mount/hooks.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/run/report.h"

#define PREFIX "127.1."
constexpr unsigned PER_SUBNET = 250;
constexpr unsigned MACHINES_MAX = 8192;

/* The monotonic clock when a machine is ready to start programs. */
constexpr int64_t BOOT_NS = 20 * SECOND;

/* Reading a clock takes this long, so that a loop which polls one ends. */
constexpr int READ_NS = 25;

REPLACE(clock_gettime);
REPLACE(gettimeofday);
REPLACE(time);
REPLACE(localtime_r);
REPLACE(nanosleep);
REPLACE(usleep);
REPLACE(sleep);
REPLACE(sched_yield);

/* The C library's declaration wrongly marks the array as write-only. */
int sim_poll(struct pollfd *fds, nfds_t n, int ms) __asm__("__wrap_poll");

static struct machine *machines[MACHINES_MAX]; /* by number */
static unsigned n_machines;

struct machine *machine_new(const char *name)
{
    struct machine *machine = sim_alloc(sizeof *machine);

    machine->number = ++n_machines;
    assert(machine->number < MACHINES_MAX);
    (void)snprintf(machine->name, sizeof machine->name, "%s", name);
    (void)snprintf(machine->address, sizeof machine->address, PREFIX "%u.%u",
                   (uint8_t)(n_machines / PER_SUBNET), n_machines % PER_SUBNET);
    machines[machine->number] = machine;
    machine_boot(machine);
    return machine;
}

struct machine *machine_at(const char *text)
{
    unsigned long number;
    char *end;

    if (strncmp(text, PREFIX, strlen(PREFIX)) != 0) {
        return nullptr;
    }
    number = strtoul(text + strlen(PREFIX), &end, 10) * PER_SUBNET;
    number += strtoul(end + 1, nullptr, 10);
    return number <= n_machines ? machines[number] : nullptr;
}

void machine_cut_power(struct machine *machine)
{
    assert(machine->is_on);
    machine->is_on = false;
    processes_kill_on(machine);
    files_cut_power(machine);
}

void machine_boot(struct machine *machine)
{
    assert(!machine->is_on);
    machine->is_on = true;
    machine->n_boots++;
    machine->booted_ns = now_ns();
}

/* No two machines have the same monotonic clock. */
int64_t machine_clock_ns(const struct machine *machine, clockid_t clock)
{
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) {
        return EPOCH_NS + now_ns() + machine->wall_error_ns;
    }
    return now_ns() - machine->booted_ns + BOOT_NS +
           machine->number * INT64_C(7654321987);
}

int64_t machine_deadline_ns(clockid_t clock, const struct timespec *time)
{
    if (time->tv_sec > INT64_MAX / SECOND / 2) {
        return NEVER;
    }
    if (time->tv_sec < 0) {
        return 0;
    }
    return now_ns() + time->tv_sec * SECOND + time->tv_nsec -
           machine_clock_ns(process_self()->machine, clock);
}

int sim_clock_gettime(clockid_t clock, struct timespec *ret_now)
{
    int64_t ns = machine_clock_ns(process_self()->machine, clock);

    time_spend(READ_NS);
    *ret_now = (struct timespec){ ns / SECOND, ns % SECOND };
    return 0;
}

int sim_gettimeofday(struct timeval *ret_now, void *)
{
    int64_t ns = machine_clock_ns(process_self()->machine, CLOCK_REALTIME);

    *ret_now = (struct timeval){ ns / SECOND, ns % SECOND / MICROSECOND };
    return 0;
}

time_t sim_time(time_t *ret_now)
{
    int64_t ns = machine_clock_ns(process_self()->machine, CLOCK_REALTIME);

    if (ret_now != nullptr) {
        *ret_now = ns / SECOND;
    }
    return ns / SECOND;
}

struct tm *sim_localtime_r(const time_t *time, struct tm *ret_parts)
{
    return gmtime_r(time, ret_parts);
}

int sim_nanosleep(const struct timespec *time, struct timespec *)
{
    thread_sleep(time->tv_sec * SECOND + time->tv_nsec);
    return 0;
}

int sim_usleep(useconds_t us)
{
    thread_sleep(us * MICROSECOND);
    return 0;
}

unsigned sim_sleep(unsigned seconds)
{
    thread_sleep(seconds * SECOND);
    return 0;
}

int sim_poll(struct pollfd *fds, nfds_t n, int ms)
{
    if (n > 0 && fds[0].fd >= SOCKET_FD_MIN) {
        return sockets_poll(fds, n, ms);
    }
    assert(n <= 1 && ms >= 0);
    if (n == 1) {
        return fusefs_poll(fds, ms);
    }
    thread_sleep(ms * MILLISECOND);
    return 0;
}

int sim_sched_yield(void)
{
    thread_sleep(10 * MICROSECOND);
    return 0;
}
