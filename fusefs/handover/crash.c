/* What a successor does with the ledger of a crashed client before it loads it
 * (docs/design/handover.md): it decides whether to continue from it, and which
 * of the kernel's requests to repeat. */
#include <assert.h>
#include <errno.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/intake.h"

/* A request or a record may be the cause of the crash. After so many faults in
 * a row, the requests fail instead of being repeated; the records are given up.
 * A process that has lived for FAULT_SERIES_MS begins a new series. */
constexpr unsigned FAULTS_TO_FAIL_REQUESTS = 2;
constexpr unsigned FAULTS_TO_GIVE_UP = 5;
constexpr int FAULT_SERIES_MS = 60000;

/* ------------------------------------------------------------------- faults */

static const int fault_signals[] = { SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV };

static struct {
    struct ledger *_Atomic ledger REBUILT; /* borrowed, or NULL */
    int64_t series_until_ms REBUILT;
    struct sigaction earlier[NSIG] REBUILT;
} faults REBUILT;

/* A signal from another process says nothing about this one's state. */
static void count_fault(int number, siginfo_t *info, void *)
{
    struct ledger *ledger = atomic_exchange(&faults.ledger, nullptr);

    if (ledger != nullptr && (info->si_code > 0 || info->si_pid == getpid())) {
        bool is_series = clock_boot_ms() < faults.series_until_ms;

        ledger_set_faults(ledger, is_series ? ledger_n_faults(ledger) + 1 : 1);
    }
    (void)sigaction(number, &faults.earlier[number], nullptr);
    if (info->si_code <= 0) { /* otherwise the instruction faults again */
        (void)raise(number);
    }
}

void crash_count_faults(struct ledger *ledger)
{
    const struct sigaction action = { .sa_sigaction = count_fault,
                                      .sa_flags = SA_SIGINFO };

    faults.ledger = ledger;
    if (ledger == nullptr || faults.series_until_ms != 0) {
        return;
    }
    faults.series_until_ms = clock_boot_ms() + FAULT_SERIES_MS;
    for (size_t i = 0; i < sizeof fault_signals / sizeof *fault_signals; i++) {
        (void)sigaction(fault_signals[i], &action,
                        &faults.earlier[fault_signals[i]]);
    }
}

void crash_note_recovered(struct mount *mount)
{
    if (ledger_n_faults(mount->ledger) >= FAULTS_TO_FAIL_REQUESTS) {
        ledger_set_faults(mount->ledger, 0);
    }
}

/* ----------------------------------------------------------------- requests */

static int device_of(const struct mount *mount)
{
    return mount->succession->fds[SUCCESSION_DEVICE];
}

static const struct fuse_in_header *header_of(const Gabion__SavedMount *saved,
                                              size_t index)
{
    return (const void *)saved->request[index].data;
}

static bool is_release(const struct fuse_in_header *header)
{
    return header->opcode == FUSE_RELEASE || header->opcode == FUSE_RELEASEDIR;
}

/* A RELEASE stays in the ledger, because its handle must still be closed. */
static void fail_request(const struct mount *mount,
                         const struct fuse_in_header *header,
                         int rc)
{
    /* After EIO, the kernel would detach the mounts below a name. */
    channel_reply(device_of(mount), header->unique,
                  header->opcode == FUSE_LOOKUP && rc == -EIO ? -ENOMEM : rc);
    if (!is_release(header)) {
        intake_erase(mount->ledger, header->unique);
    }
}

static void fail_requests(const struct mount *mount, int rc)
{
    Gabion__SavedMount *saved = mount->saved;
    size_t n = 0;

    for (size_t i = 0; i < saved->n_request; i++) {
        bool stays = is_release(header_of(saved, i));

        fail_request(mount, header_of(saved, i), rc);
        if (stays) {
            saved->request[n++] = saved->request[i];
        }
    }
    saved->n_request = n;
}

/* The crash may have come between a reply and the end of its record. Repeating
 * that request could undo a later one. A request without an opcode stands for
 * the command of an interrupted upgrade. */
static void drop_ended_requests(const struct mount *mount)
{
    Gabion__SavedMount *saved = mount->saved;
    size_t n = 0;

    for (size_t i = 0; i < saved->n_request; i++) {
        const struct fuse_in_header *header = header_of(saved, i);

        if (is_release(header) ||
            (header->opcode != 0 &&
             channel_is_awaited(device_of(mount), header->unique))) {
            saved->request[n++] = saved->request[i];
        } else {
            fail_request(mount, header, -EIO);
        }
    }
    saved->n_request = n;
}

static int compare_request(const void *key, const void *element)
{
    const struct fuse_in_header *header =
        (const void *)((const ProtobufCBinaryData *)element)->data;
    uint64_t unique = *(const uint64_t *)key;

    return (unique > header->unique) - (unique < header->unique);
}

static bool is_repeated(const Gabion__SavedMount *saved, uint64_t call)
{
    return saved->n_request > 0 &&
           bsearch(&call, saved->request, saved->n_request,
                   sizeof *saved->request, compare_request) != nullptr;
}

/* Record the requests that the kernel had just passed to the process. */
static void take_buffers(const struct mount *mount)
{
    struct ledger_buffer *buffer;

    while ((buffer = ledger_inherit_buffer(mount->ledger)) != nullptr) {
        const struct fuse_in_header *header = (void *)buffer->bytes;

        if (header->len >= sizeof *header && header->len <= buffer->capacity &&
            header->opcode != FUSE_INTERRUPT &&
            channel_is_awaited(device_of(mount), header->unique)) {
            ledger_seal_buffer(mount->ledger, buffer,
                               LEDGER_KEY(LEDGER_REQUESTS, header->unique, 0),
                               header->len);
        } else {
            ledger_free_buffer(mount->ledger, buffer);
        }
    }
}

void crash_stop_if_unmounted(const struct mount *mount)
{
    if (!succession_is_connected(mount->succession)) {
        (void)kill(getpid(), SIGTERM);
    }
}

/* The device does not block meanwhile, because a killed caller withdraws its
 * request. */
void crash_refuse_requests(struct mount *mount, int64_t duration_ms)
{
    struct pollfd device = { device_of(mount), POLLIN, 0 };
    size_t size = mount->succession->origin->max_write + FUSE_MIN_READ_BUFFER;
    struct fuse_in_header *header = malloc(size);
    int64_t end_ms = clock_mono_ms() + duration_ms;

    assert(mount->saved->damage != nullptr); /* H7 */
    fail_requests(mount, -ENOTCONN);
    (void)fcntl(device.fd, F_SETFL, O_NONBLOCK);
    while (header != nullptr && duration_ms > 0 &&
           poll(&device, 1, (int)duration_ms) > 0 && device.revents == POLLIN) {
        if (intake_receive(mount->ledger, device.fd, header, size) > 0) {
            fail_request(mount, header, -ENOTCONN);
        }
        duration_ms = end_ms - clock_mono_ms();
    }
    free(header);
    mount->has_refused = true;
    crash_stop_if_unmounted(mount);
    (void)poll(nullptr, 0, (int)MAX(end_ms - clock_mono_ms(), 0));
}

/* --------------------------------------------------------------- the ledger */

/* The old ledger stays with the parent until the new one has been filled. */
static int give_up_changes(struct mount *mount, const char *reason)
{
    Gabion__SavedMount *saved = mount->saved;
    struct ledger *old = mount->ledger;

    saved->damage = SAVED_NEW(&mount->inherited, saved_damage);
    saved->damage->reason = arena_strdup(&mount->inherited, reason);
    fs_drop_changes(&mount->inherited, saved);
    mount->ledger = nullptr; /* nothing is erased in it */
    if (channel_resend(device_of(mount)) != 0) {
        fail_requests(mount, -EIO);
        mount->ops.has_unknown_requests = true;
    }
    saved->n_request = 0;
    ledger_close(old);
    succession_close_fd(mount->succession, SUCCESSION_LEDGER);
    return succession_new_file(mount->succession, SUCCESSION_LEDGER);
}

int crash_open_ledger(struct mount *mount)
{
    int rc =
        ledger_open(mount->succession->fds[SUCCESSION_LEDGER], &mount->ledger);

    log_error("the client has died, taking over its mount mountpoint=%s",
              mount->mountpoint);
    if (rc != 0) {
        return rc;
    }
    if (ledger_damage(mount->ledger) == nullptr) {
        take_buffers(mount);
    }
    mount->saved = ledger_read(mount->ledger, &mount->inherited);
    if (ledger_damage(mount->ledger) != nullptr) {
        return give_up_changes(
            mount, arena_printf(&mount->inherited,
                                "the memory with its unsaved changes is "
                                "damaged: %s",
                                ledger_damage(mount->ledger)));
    }
    if (ledger_n_faults(mount->ledger) >= FAULTS_TO_GIVE_UP) {
        return give_up_changes(
            mount, "each successor has failed to load its unsaved changes");
    }
    ledger_trim(mount->ledger);
    if (ledger_n_faults(mount->ledger) >= FAULTS_TO_FAIL_REQUESTS) {
        log_error("the calls in progress fail, because they may have caused "
                  "the last crashes calls=%zu",
                  mount->saved->n_request);
        fail_requests(mount, -EIO);
    }
    return 0;
}

void crash_prepare_load(struct mount *mount)
{
    Gabion__SavedMount *saved = mount->saved;

    if (mount->has_refused) {
        const Gabion__SavedMount *now =
            ledger_read(mount->ledger, &mount->inherited);

        saved->request = now->request;
        saved->n_request = now->n_request;
    }
    drop_ended_requests(mount);
    fs_recover_calls(mount->ledger, saved, is_repeated);
    fs_recover(&mount->inherited, saved);
}

/* Only an error that may not pass counts as this process's fault. */
[[noreturn]] void crash_leave_to_next(int rc, const struct errmsg *msg)
{
    log_error("cannot continue the mount error=\"%s\"", msg->text);
    if (rc == -ESTALE || rc == -ENOMEM || rc == -EAGAIN || rc == -EMFILE ||
        rc == -ENFILE || rc == -ETIMEDOUT || rc == -EHOSTUNREACH) {
        (void)raise(SIGKILL);
    }
    abort();
}
