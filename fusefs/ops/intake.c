#include "fusefs/ops/intake.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/queue.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "common/thread/lock_guard.h"

/* A signal that comes just before read(2) has no effect, so it is repeated. */
#define SIGNAL_PAUSE_NS 1000000

enum reader_state {
    READER_BUSY,
    READER_READING,
    READER_PAUSED
};

struct reader {
    LIST_ENTRY(reader) link;
    struct intake *intake; /* borrowed; NULL: the thread is not listed */
    pthread_t thread;
    _Atomic enum reader_state state;
    void *record; /* owned: in the ledger, for the next read; or NULL */
};

struct parked {
    STAILQ_ENTRY(parked) link;
    void *record; /* owned: in the ledger; or NULL */
    size_t size;
    uint8_t request[];
};

struct intake {
    struct ledger *ledger; /* borrowed */
    pthread_key_t key;     /* unlists a thread that libfuse ends */
    pthread_mutex_t lock;  /* held to change what follows */
    pthread_cond_t resumed;
    LIST_HEAD(, reader) readers;  /* borrowed */
    STAILQ_HEAD(, parked) parked; /* owned, oldest first */
    _Atomic size_t n_parked;
    _Atomic bool is_paused;
};

static _Thread_local struct reader self;

static void unlist(void *context)
{
    struct reader *reader = context;

    intake_end(reader->intake, reader->record);
    LOCK_GUARD(&reader->intake->lock);
    LIST_REMOVE(reader, link);
}

int intake_new(struct ledger *ledger, struct intake **ret_intake)
{
    struct intake *intake = calloc(1, sizeof *intake);
    int rc =
        intake != NULL ? -pthread_key_create(&intake->key, unlist) : -ENOMEM;

    if (rc != 0) {
        free(intake);
        return rc;
    }
    intake->ledger = ledger;
    (void)pthread_mutex_init(&intake->lock, NULL);
    (void)pthread_cond_init(&intake->resumed, NULL);
    STAILQ_INIT(&intake->parked);
    *ret_intake = intake;
    return 0;
}

static struct parked *unpark_locked(struct intake *intake)
{
    struct parked *first = STAILQ_FIRST(&intake->parked);

    if (first != NULL) {
        STAILQ_REMOVE_HEAD(&intake->parked, link);
        intake->n_parked--;
    }
    return first;
}

void intake_free(struct intake *intake)
{
    if (intake == NULL) {
        return;
    }
    while (intake->n_parked > 0) {
        free(unpark_locked(intake));
    }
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
    (void)pthread_setcancelstate(cancel_state, NULL);
    parked = unpark_locked(intake);
    if (parked == NULL) {
        return 0;
    }
    assert(parked->size <= size);
    size = parked->size;
    memcpy(buf, parked->request, size);
    intake_end(intake, self.record);
    self.record = parked->record;
    free(parked);
    return size;
}

static void *take_record(struct intake *intake)
{
    return intake->ledger != NULL ? ledger_take(intake->ledger, LEDGER_REQUESTS)
                                  : NULL;
}

static ssize_t read_recorded(int fd, uint8_t *buf, size_t size)
{
    const struct iovec parts[] = { { self.record, LEDGER_REQUEST_SIZE },
                                   { buf + LEDGER_REQUEST_SIZE,
                                     size - LEDGER_REQUEST_SIZE } };
    ssize_t n = readv(fd, parts, 2);

    memcpy(buf, self.record, LEDGER_REQUEST_SIZE);
    return n;
}

ssize_t intake_read(struct intake *intake, int fd, void *buf, size_t size)
{
    ssize_t n = 0;

    if (intake == NULL) {
        return read(fd, buf, size);
    }
    if (self.intake == NULL) {
        LOCK_GUARD(&intake->lock);
        errno = pthread_setspecific(intake->key, &self);
        if (errno != 0) {
            return -1;
        }
        self.intake = intake;
        self.thread = pthread_self();
        LIST_INSERT_HEAD(&intake->readers, &self, link);
    }
    if (intake->is_paused || intake->n_parked > 0) {
        n = (ssize_t)await_turn(intake, buf, size);
    }
    if (n == 0) {
        self.record = self.record != NULL ? self.record : take_record(intake);
        self.state = READER_READING;
        n = self.record != NULL ? read_recorded(fd, buf, size)
                                : read(fd, buf, size);
        self.state = READER_BUSY;
    }
    return n;
}

void *intake_keep(struct intake *intake)
{
    void *record = self.record;

    assert(self.intake == intake);
    self.record = NULL;
    return record;
}

void intake_end(struct intake *intake, void *record)
{
    if (record != NULL) {
        ledger_give(intake->ledger, LEDGER_REQUESTS, record);
    }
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
        (void)nanosleep(&(struct timespec){ .tv_nsec = SIGNAL_PAUSE_NS }, NULL);
    }
}

int intake_park(struct intake *intake, const void *request, size_t size)
{
    struct parked *parked = malloc(sizeof *parked + size);

    assert(size >= LEDGER_REQUEST_SIZE);
    if (parked == NULL) {
        return -ENOMEM;
    }
    parked->size = size;
    memcpy(parked->request, request, size);
    parked->record = take_record(intake);
    if (parked->record != NULL) {
        memcpy(parked->record, request, LEDGER_REQUEST_SIZE);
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
    saved->lock_wait = ARENA_NEW(arena, ProtobufCBinaryData, intake->n_parked);
    STAILQ_FOREACH (parked, &intake->parked, link) {
        saved->lock_wait[saved->n_lock_wait++] =
            (ProtobufCBinaryData){ parked->size, parked->request };
    }
}
