#include "storaged/meta/snapshot/rows/name_log.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mix64.h"
#include "common/thread/lock_guard.h"

constexpr unsigned LOST_SLOTS = 1024;

struct name_record {
    uint64_t parent;
    char *name; /* owned; NULL: unused */
};

struct name_ring {
    struct name_record records[NAME_LOG_RECORDS]; /* by position */
    /* By hash of the directory: the version after its last overwritten record.
     * A busy directory thus does not outdate the versions of quiet ones. */
    uint64_t lost[LOST_SLOTS];
};

void name_log_init(struct name_log *log)
{
    uint64_t first = mix64((uint64_t)clock_real_ns());

    /* The time remains if the kernel has no entropy yet. */
    (void)TEMP_FAILURE_RETRY(getrandom(&first, sizeof first, GRND_NONBLOCK));
    first = first / 2 + NAME_LOG_RECORDS;
    *log =
        (struct name_log){ .first = first, .committed = first, .next = first };
    (void)pthread_mutex_init(&log->lock, nullptr);
}

void name_log_close(struct name_log *log)
{
    for (size_t i = 0; log->ring != nullptr && i < NAME_LOG_RECORDS; i++) {
        free(log->ring->records[i].name);
    }
    free(log->ring);
    (void)pthread_mutex_destroy(&log->lock);
}

void name_log_add(struct name_log *log,
                  uint64_t parent,
                  const ProtobufCBinaryData *name)
{
    struct name_record *record = nullptr;

    LOCK_GUARD(&log->lock);
    if (log->ring != nullptr) {
        record = &log->ring->records[log->next % NAME_LOG_RECORDS];
        log->ring->lost[mix64(record->parent) % LOST_SLOTS] =
            log->next + 1 - NAME_LOG_RECORDS;
        free(record->name);
        record->parent = parent;
        record->name = strndup((const char *)name->data, name->len);
    }
    log->next++;
    if (record == nullptr || record->name == nullptr) {
        log->first = log->next;
    }
}

void name_log_add_all(struct name_log *log)
{
    LOCK_GUARD(&log->lock);
    log->first = ++log->next;
}

void name_log_commit(struct name_log *log)
{
    LOCK_GUARD(&log->lock);
    log->committed = log->next;
}

uint64_t name_log_version(struct name_log *log)
{
    LOCK_GUARD(&log->lock);
    if (log->ring == nullptr) {
        log->ring = calloc(1, sizeof *log->ring);
    }
    return log->committed;
}

int name_log_read(struct name_log *log,
                  uint64_t parent,
                  uint64_t since,
                  int (*visit)(void *context, const char *name),
                  void *context)
{
    int rc = 0;

    LOCK_GUARD(&log->lock);
    if (log->ring == nullptr || since < log->first || since > log->committed ||
        since < log->ring->lost[mix64(parent) % LOST_SLOTS]) {
        rc = -ERANGE;
    }
    for (uint64_t i = MAX(since, log->next - NAME_LOG_RECORDS);
         rc == 0 && i < log->next; i++) {
        const struct name_record *record =
            &log->ring->records[i % NAME_LOG_RECORDS];

        assert(record->name != nullptr);
        if (record->parent == parent) {
            rc = visit(context, record->name);
        }
    }
    return rc;
}
