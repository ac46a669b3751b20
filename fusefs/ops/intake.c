#include "fusefs/ops/intake.h"

#include <assert.h>
#include <errno.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/request_budget.h"

#include "client/api/call_step.h"

/* A signal that comes just before read(2) has no effect, so it is repeated. */
constexpr int SIGNAL_PAUSE_NS = 1000000;

/* The pause while other threads read, and how many of them pass before a
 * missing request counts as one that the kernel has withdrawn. */
constexpr int NAP_NS = 50000;
constexpr int GAP_NAPS = 40;

constexpr unsigned MISSING_MAX = 64;

/* The kernel numbers its requests in the order of its queue, in these steps.
 * An INTERRUPT has an odd number, and a request that it sends again this bit.
 */
constexpr int UNIQUE_STEP = 2;
constexpr uint64_t RESENT_BIT = UINT64_C(1) << 63;

/* The data of a WRITE, which follows these, stays in the buffer of the ledger.
 */
constexpr size_t WRITE_HEAD_SIZE =
    sizeof(struct fuse_in_header) + sizeof(struct fuse_write_in);

/* Other requests wait this long in the kernel for WRITEs that make no progress.
 */
constexpr int STALL_MS = 1000;

/* A WRITE or READ of up to this size needs little memory beside its thread. */
constexpr unsigned SMALL_SIZE = 16u << 10;

/* How often a request that waits for room checks whether it is abandoned. */
constexpr int ROOM_POLL_MS = 250;

constexpr int LOG_PERIOD_MS = 60000;

enum reader_state {
    READER_BUSY,
    READER_READING,
    READER_PAUSED
};

struct reader {
    LIST_ENTRY(reader) link;
    /* Borrowed; NULL: the thread is not listed. */
    struct intake *intake TRANSIENT;
    pthread_t thread;
    _Atomic enum reader_state state TRANSIENT;
    /* `n_sweeps` when it began to get a request that it has not noted; or 0. */
    _Atomic uint64_t since TRANSIENT;
    struct ledger_buffer *buffer TRANSIENT; /* owned, during a read; or NULL */
    const void *write_data TRANSIENT;       /* in the ledger; or NULL */
    struct request_share share TRANSIENT;
    /* See intake_admit(). The request is borrowed from libfuse. */
    const struct fuse_in_header *admitted TRANSIENT;
    size_t capacity TRANSIENT;
    uint64_t place TRANSIENT; /* in the spill, if `write_data` is missing */
};

struct parked {
    STAILQ_ENTRY(parked) link;
    const void *write_data
        TRANSIENT; /* in the ledger; NULL: none is left there */
    size_t size SAVED_AS(request) RECOVERED;
    uint8_t request[] SAVED_AS(request) RECOVERED;
};

struct intake {
    struct ledger *ledger REBUILT;         /* borrowed */
    struct request_budget *budget REBUILT; /* owned; NULL: no limit */
    struct spill *spill REBUILT;           /* owned, with `budget` */
    struct log_limit spill_errors HINT;
    pthread_key_t key;    /* unlists a thread that libfuse ends */
    pthread_mutex_t lock; /* held to change what follows */
    pthread_cond_t resumed;
    LIST_HEAD(, reader) readers REBUILT;            /* borrowed */
    STAILQ_HEAD(, parked) parked SAVED_AS(request); /* owned, oldest first */
    _Atomic size_t n_parked REBUILT;
    _Atomic bool is_paused TRANSIENT;

    /* A *sweep* waits until all that the threads are reading has been noted. */
    _Atomic uint64_t n_sweeps REBUILT; /* that have begun, plus 1 */
    unsigned n_sweeping TRANSIENT;

    /* The numbers of requests. */
    uint64_t newest REBUILT;               /* that has been noted */
    uint64_t missing[MISSING_MAX] REBUILT; /* below that, and not noted */
    size_t n_missing REBUILT;
    uint64_t unlisted REBUILT; /* more may be missing below this */
    uint64_t awaited REBUILT;  /* the newest of intake_await_earlier() */
    uint64_t swept REBUILT;    /* all up to this are noted, or never come */
};

static thread_local struct reader self;

static void unlist(void *context)
{
    struct reader *reader = context;

    if (reader->buffer != nullptr) {
        ledger_free_buffer(reader->intake->ledger, reader->buffer);
    }
    if (reader->intake->budget != nullptr) {
        request_budget_return(reader->intake->budget, &reader->share);
    }
    LOCK_GUARD(&reader->intake->lock);
    LIST_REMOVE(reader, link);
}

int intake_new(struct ledger *ledger, struct intake **ret_intake)
{
    struct intake *intake = calloc(1, sizeof *intake);
    int rc =
        intake != nullptr ? -pthread_key_create(&intake->key, unlist) : -ENOMEM;

    if (rc != 0) {
        free(intake);
        return rc;
    }
    intake->ledger = ledger;
    intake->n_sweeps = 1;
    (void)pthread_mutex_init(&intake->lock, nullptr);
    (void)pthread_cond_init(&intake->resumed, nullptr);
    STAILQ_INIT(&intake->parked);
    *ret_intake = intake;
    return 0;
}

int intake_limit(struct intake *intake,
                 uint64_t limit,
                 spill_opener *open_file,
                 void *context)
{
    int rc = spill_new(open_file, context, &intake->spill);

    assert(intake->ledger != nullptr && LIST_EMPTY(&intake->readers));
    return rc != 0 ? rc : request_budget_new(limit, STALL_MS, &intake->budget);
}

static struct parked *unpark_locked(struct intake *intake)
{
    struct parked *first = STAILQ_FIRST(&intake->parked);

    if (first != nullptr) {
        STAILQ_REMOVE_HEAD(&intake->parked, link);
        intake->n_parked--;
    }
    return first;
}

void intake_free(struct intake *intake)
{
    if (intake == nullptr) {
        return;
    }
    while (intake->n_parked > 0) {
        free(unpark_locked(intake));
    }
    request_budget_free(intake->budget);
    spill_free(intake->spill);
    (void)pthread_key_delete(intake->key);
    (void)pthread_cond_destroy(&intake->resumed);
    (void)pthread_mutex_destroy(&intake->lock);
    free(intake);
}

/* ----------------------------------------------------------------- reading */

/* Wait for the end of a pause. Returns the size of a parked request, or 0. */
static size_t await_turn(struct intake *intake, void *buf, size_t size)
{
    struct parked *parked;
    int cancel_state;

    LOCK_GUARD(&intake->lock);
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    self.state = READER_PAUSED;
    while (intake->is_paused) {
        (void)pthread_cond_wait(&intake->resumed, &intake->lock);
    }
    self.state = READER_BUSY;
    (void)pthread_setcancelstate(cancel_state, nullptr);
    self.since = intake->n_sweeps;
    parked = unpark_locked(intake);
    if (parked == nullptr) {
        return 0;
    }
    assert(parked->size <= size);
    size = parked->size;
    memcpy(buf, parked->request,
           parked->write_data != nullptr ? WRITE_HEAD_SIZE : size);
    self.write_data = parked->write_data;
    free(parked);
    return size;
}

void intake_record(struct ledger *ledger, const struct fuse_in_header *header)
{
    const struct ledger_record record = { .key = { LEDGER_REQUESTS,
                                                   header->unique, 0 },
                                          .bytes = header,
                                          .size = header->len };

    if (header->opcode != FUSE_FORGET && header->opcode != FUSE_BATCH_FORGET &&
        header->opcode != FUSE_INTERRUPT) {
        ledger_put_all(ledger, &record, 1);
    }
}

void intake_erase(struct ledger *ledger, uint64_t unique)
{
    ledger_erase(ledger, LEDGER_KEY(LEDGER_REQUESTS, unique, 0));
    call_end(ledger, unique);
}

/* The buffer's pages must be mapped. The kernel handles no page fault for a
 * process that has been killed, and would fail the request with EIO. */
ssize_t intake_receive(struct ledger *ledger, int fd, void *buf, size_t size)
{
    struct ledger_buffer *buffer = ledger_take_buffer(ledger, size);
    const struct fuse_in_header *header = (void *)buffer->bytes;
    ssize_t n;
    int error;

    self.buffer = buffer; /* in case libfuse cancels the thread */
    n = read(fd, buffer->bytes, size);
    error = errno;
    self.buffer = nullptr;
    if (n > (ssize_t)WRITE_HEAD_SIZE && header->opcode == FUSE_WRITE) {
        ledger_seal_buffer(ledger, buffer,
                           LEDGER_KEY(LEDGER_REQUESTS, header->unique, 0),
                           (size_t)n);
        memcpy(buf, header, WRITE_HEAD_SIZE);
        self.write_data = buffer->bytes + WRITE_HEAD_SIZE;
        return n;
    }
    if (n > 0) {
        memcpy(buf, header, (size_t)n);
        intake_record(ledger, buf);
    }
    ledger_free_buffer(ledger, buffer);
    errno = error;
    return n;
}

ssize_t intake_read(struct intake *intake, int fd, void *buf, size_t size)
{
    ssize_t n = 0;

    if (intake == nullptr) {
        return read(fd, buf, size);
    }
    if (self.intake == nullptr) {
        LOCK_GUARD(&intake->lock);
        errno = pthread_setspecific(intake->key, &self);
        if (errno != 0) {
            return -1;
        }
        self.intake = intake;
        self.thread = pthread_self();
        LIST_INSERT_HEAD(&intake->readers, &self, link);
    }
    self.write_data = nullptr;
    self.since = 0;
    if (intake->budget != nullptr) {
        request_budget_await_reading(intake->budget, &self.share, size);
    }
    if (intake->is_paused || intake->n_parked > 0) {
        n = (ssize_t)await_turn(intake, buf, size);
    }
    if (n == 0) {
        self.since = intake->n_sweeps;
        self.state = READER_READING;
        n = intake->ledger != nullptr
                ? intake_receive(intake->ledger, fd, buf, size)
                : read(fd, buf, size);
        self.state = READER_BUSY;
    }
    if (n <= 0) {
        self.since = 0;
    }
    if (n > 0 && intake->ledger != nullptr) {
        call_begin(((const struct fuse_in_header *)buf)->unique);
    }
    return n;
}

const void *intake_write_data(const void *data)
{
    return self.write_data != nullptr ? self.write_data : data;
}

void intake_end(struct intake *intake, uint64_t unique)
{
    if (intake != nullptr) {
        intake_erase(intake->ledger, unique);
    }
}

/* ------------------------------------------------------------------- memory */

/* Free the buffer of a small WRITE. A copy of the request takes its place. */
static void compact_write(struct intake *intake, struct fuse_in_header *header)
{
    memcpy((char *)header + WRITE_HEAD_SIZE, self.write_data,
           header->len - WRITE_HEAD_SIZE);
    self.write_data = nullptr;
    intake_record(intake->ledger, header);
}

/* Free the buffer of a large one. A successor fails a request that has no
 * opcode. */
static void set_aside(struct intake *intake,
                      const struct fuse_in_header *header)
{
    int rc = spill_put(intake->spill, self.write_data,
                       header->len - WRITE_HEAD_SIZE, &self.place);
    uint64_t n_dropped;

    if (rc == 0) {
        self.write_data = nullptr;
        intake_record(intake->ledger,
                      &(struct fuse_in_header){ .len = sizeof *header,
                                                .unique = header->unique });
        request_budget_set_aside(intake->budget, &self.share);
    } else if (log_limit_allow(&intake->spill_errors, LOG_PERIOD_MS,
                               &n_dropped)) {
        log_warn("all calls wait behind stalled writes, which have no room in "
                 "memory or in a temporary file error=\"%s\"",
                 err_text(rc));
    }
}

/* Other requests may wait for the write-back of pages, and the kernel limits
 * how many of those it sends. */
static bool must_fit(const struct fuse_write_in *write)
{
    return (write->write_flags & FUSE_WRITE_CACHE) == 0;
}

void intake_admit(struct intake *intake, void *buf, size_t size)
{
    struct fuse_in_header *header = buf;
    const struct fuse_write_in *write = (const void *)(header + 1);

    if (intake == nullptr || intake->budget == nullptr) {
        return;
    }
    self.admitted = header;
    self.capacity = size;
    if (self.write_data != nullptr && self.share.is_over &&
        write->size <= SMALL_SIZE) {
        compact_write(intake, header);
    }
    if (self.write_data == nullptr) {
        request_budget_take_small(intake->budget, &self.share);
    } else if (!request_budget_take_write(intake->budget, &self.share, size,
                                          must_fit(write))) {
        set_aside(intake, header);
    }
}

/* Errors: those of spill_get() */
static int take_back(struct intake *intake, const struct fuse_in_header *header)
{
    struct ledger_buffer *buffer =
        ledger_take_buffer(intake->ledger, self.capacity);
    uint8_t *data = buffer->bytes + WRITE_HEAD_SIZE;
    int rc = spill_get(intake->spill, self.place, header->len - WRITE_HEAD_SIZE,
                       data);

    if (rc != 0) {
        ledger_free_buffer(intake->ledger, buffer);
        return rc;
    }
    memcpy(buffer->bytes, header, WRITE_HEAD_SIZE);
    ledger_seal_buffer(intake->ledger, buffer,
                       LEDGER_KEY(LEDGER_REQUESTS, header->unique, 0),
                       header->len);
    self.write_data = data;
    return 0;
}

static int wait_in_queue(struct intake *intake, struct inflight *inflight)
{
    const struct fuse_in_header *header = self.admitted;
    int rc = 0;

    while (rc == 0 && !request_budget_await_write(
                          intake->budget, &self.share, self.capacity,
                          clock_mono_ms() + ROOM_POLL_MS)) {
        rc = inflight_is_abandoned(inflight, header->unique) ? -EINTR : 0;
    }
    if (self.write_data == nullptr) {
        rc = rc != 0 ? rc : take_back(intake, header);
        spill_drop(intake->spill, self.place, header->len - WRITE_HEAD_SIZE);
    }
    return rc;
}

/* Only a direct READ has a lock owner. The kernel limits its readahead. */
static size_t size_of_direct_read(const struct fuse_in_header *header)
{
    const struct fuse_read_in *read = (const void *)(header + 1);

    return header->opcode == FUSE_READ &&
                   header->len >= sizeof *header + sizeof *read &&
                   (read->read_flags & FUSE_READ_LOCKOWNER) != 0
               ? read->size
               : 0;
}

int intake_await_room(struct intake *intake, struct inflight *inflight)
{
    size_t read_size;

    if (intake == nullptr || intake->budget == nullptr) {
        return 0;
    }
    if (self.share.is_queued) {
        return wait_in_queue(intake, inflight);
    }
    read_size = size_of_direct_read(self.admitted);
    while (read_size > SMALL_SIZE &&
           !request_budget_await_read(intake->budget, &self.share, read_size,
                                      clock_mono_ms() + ROOM_POLL_MS)) {
        if (inflight_is_abandoned(inflight, self.admitted->unique)) {
            return -EINTR;
        }
    }
    return 0;
}

/* ---------------------------------------------------------------- ordering */

static void drop_missing_locked(struct intake *intake,
                                uint64_t first,
                                uint64_t last)
{
    size_t n = 0;

    for (size_t i = 0; i < intake->n_missing; i++) {
        if (intake->missing[i] < first || intake->missing[i] > last) {
            intake->missing[n++] = intake->missing[i];
        }
    }
    intake->n_missing = n;
}

void intake_noted(struct intake *intake, uint64_t unique)
{
    unique &= ~RESENT_BIT;
    LOCK_GUARD(&intake->lock);
    self.since = 0;
    if (unique % UNIQUE_STEP != 0) {
        return;
    }
    if (unique <= intake->newest) {
        drop_missing_locked(intake, unique, unique);
    } else if ((unique - intake->newest) / UNIQUE_STEP - 1 >
               MISSING_MAX - intake->n_missing) {
        intake->newest = intake->unlisted = unique;
    } else {
        while ((intake->newest += UNIQUE_STEP) < unique) {
            assert(intake->n_missing < MISSING_MAX);
            intake->missing[intake->n_missing++] = intake->newest;
        }
    }
}

/* The lock is released meanwhile. */
static void nap_locked(struct intake *intake)
{
    (void)pthread_mutex_unlock(&intake->lock);
    (void)nanosleep(&(struct timespec){ .tv_nsec = NAP_NS }, nullptr);
    (void)pthread_mutex_lock(&intake->lock);
}

/* Only a signal tells a thread that waits in read(2) from one that is about to
 * return with a request. The lock is released meanwhile. */
static void sweep_locked(struct intake *intake)
{
    uint64_t began = intake->n_sweeps++;
    uint64_t awaited = intake->awaited;
    bool is_waiting;

    intake->n_sweeping++;
    do {
        const struct reader *reader;

        is_waiting = false;
        LIST_FOREACH (reader, &intake->readers, link) {
            uint64_t since = reader->since;
            bool is_earlier = since != 0 && since <= began;

            is_waiting |= is_earlier;
            if (is_earlier && reader->state == READER_READING) {
                (void)pthread_kill(reader->thread, SIGUSR1);
            }
        }
        if (is_waiting) {
            nap_locked(intake);
        }
    } while (is_waiting);
    intake->n_sweeping--;
    intake->swept = MAX(intake->swept, awaited);
    drop_missing_locked(intake, 0, intake->swept);
}

/* `missing` is in ascending order. */
static bool are_noted_locked(const struct intake *intake, uint64_t unique)
{
    return unique <= intake->swept ||
           (intake->unlisted <= intake->swept &&
            (intake->n_missing == 0 || intake->missing[0] > unique));
}

/* A sweep does not cover all up to `newest`. That may be a FORGET, which gets
 * its number when it is read, and overtakes other requests. */
void intake_await_earlier(struct intake *intake, uint64_t unique)
{
    unique &= ~RESENT_BIT;
    LOCK_GUARD(&intake->lock);
    assert(self.since == 0);
    intake->awaited = MAX(intake->awaited, unique);
    for (int n_naps = 0; !are_noted_locked(intake, unique); n_naps++) {
        if (intake->n_sweeping == 0 &&
            (n_naps >= GAP_NAPS || intake->unlisted > intake->swept)) {
            sweep_locked(intake);
        } else {
            nap_locked(intake);
        }
    }
}

bool intake_drain(struct intake *intake, int fd)
{
    struct pollfd polled = { .fd = fd, .events = POLLIN };
    bool is_empty = intake->n_parked == 0 && poll(&polled, 1, 0) >= 0 &&
                    polled.revents != POLLIN;

    LOCK_GUARD(&intake->lock);
    if (is_empty) {
        sweep_locked(intake);
    } else {
        nap_locked(intake);
    }
    return is_empty;
}

/* ----------------------------------------------------------------- pausing */

/* Returns whether any other thread is not paused. */
static bool interrupt_readers(struct intake *intake)
{
    const struct reader *reader;
    bool is_active = false;

    LOCK_GUARD(&intake->lock);
    LIST_FOREACH (reader, &intake->readers, link) {
        is_active |= reader != &self && reader->state != READER_PAUSED;
        if (reader->state == READER_READING) {
            (void)pthread_kill(reader->thread, SIGUSR1);
        }
    }
    return is_active;
}

/* Wait until the parked requests have been read, or threads are about to do so.
 */
static void deliver_parked(struct intake *intake)
{
    while (intake->n_parked > 0 && !intake->is_paused &&
           interrupt_readers(intake)) {
        (void)nanosleep(&(struct timespec){ .tv_nsec = SIGNAL_PAUSE_NS },
                        nullptr);
    }
}

int intake_park(struct intake *intake, const void *request, size_t size)
{
    const struct fuse_in_header *header = request;
    bool is_write = size > WRITE_HEAD_SIZE && header->opcode == FUSE_WRITE;
    struct parked *parked =
        malloc(sizeof *parked + (is_write ? WRITE_HEAD_SIZE : size));

    assert(size >= sizeof(struct fuse_in_header));
    if (parked == nullptr) {
        return -ENOMEM;
    }
    parked->size = size;
    parked->write_data =
        is_write ? (const char *)request + WRITE_HEAD_SIZE : nullptr;
    memcpy(parked->request, request, is_write ? WRITE_HEAD_SIZE : size);
    if (!is_write) {
        intake_record(intake->ledger, (void *)parked->request);
    }
    (void)pthread_mutex_lock(&intake->lock);
    STAILQ_INSERT_TAIL(&intake->parked, parked, link);
    intake->n_parked++;
    (void)pthread_mutex_unlock(&intake->lock);
    deliver_parked(intake);
    return 0;
}

static void set_paused(struct intake *intake, bool is_paused)
{
    LOCK_GUARD(&intake->lock);
    intake->is_paused = is_paused;
}

bool intake_pause(struct intake *intake)
{
    set_paused(intake, true);
    if (intake->budget != nullptr) {
        request_budget_release_readers(intake->budget);
    }
    return !interrupt_readers(intake);
}

void intake_resume(struct intake *intake)
{
    set_paused(intake, false);
    (void)pthread_cond_broadcast(&intake->resumed);
    deliver_parked(intake);
}

void intake_save(struct intake *intake,
                 struct arena *arena,
                 Gabion__SavedMount *saved)
{
    struct parked *parked;

    LOCK_GUARD(&intake->lock);
    assert(intake->is_paused);
    saved->request = ARENA_NEW(arena, ProtobufCBinaryData, intake->n_parked);
    STAILQ_FOREACH (parked, &intake->parked, link) {
        assert(parked->write_data == nullptr);
        saved->request[saved->n_request++] =
            (ProtobufCBinaryData){ parked->size, parked->request };
    }
}
