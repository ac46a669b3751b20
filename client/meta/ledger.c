#include "client/meta/ledger.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/array.h"
#include "common/thread/lock_guard.h"

/* The file is sparse, so only the records that have been used take memory. */
static const struct {
    size_t size;
    size_t n_max;
} shapes[LEDGER_N_TABLES] = {
    [LEDGER_REQUESTS] = { LEDGER_REQUEST_SIZE, 1u << 20 },
    [LEDGER_UNSAVED] = { sizeof(uint64_t), 1u << 24 },
    [LEDGER_HANDLES] = { sizeof(struct ledger_handle), 1u << 22 },
};

struct shared_table {
    uint64_t n_used;
    uint8_t records[];
};

struct table {
    pthread_mutex_t lock;
    struct shared_table *shared; /* in the mapping */
    void **unused;               /* owned array of free records */
    size_t n_unused;
    size_t capacity;
};

struct ledger {
    uint8_t *mapping; /* owned */
    struct table tables[LEDGER_N_TABLES];
};

static size_t offset_of(size_t table)
{
    size_t offset = 0;

    for (size_t i = 0; i < table; i++) {
        offset +=
            sizeof(struct shared_table) + shapes[i].size * shapes[i].n_max;
    }
    return offset;
}

int ledger_open(int fd, struct ledger **ret_ledger)
{
    size_t size = offset_of(LEDGER_N_TABLES);
    uint8_t *mapping =
        ftruncate(fd, (off_t)size) == 0
            ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
            : MAP_FAILED;
    struct ledger *ledger;

    if (mapping == MAP_FAILED) {
        return -errno;
    }
    ledger = calloc(1, sizeof *ledger);
    if (ledger == NULL) {
        (void)munmap(mapping, size);
        return -ENOMEM;
    }
    (void)madvise(mapping, size,
                  MADV_DONTDUMP); /* a dump would fill the holes */
    ledger->mapping = mapping;
    for (size_t i = 0; i < LEDGER_N_TABLES; i++) {
        (void)pthread_mutex_init(&ledger->tables[i].lock, NULL);
        ledger->tables[i].shared = (void *)(mapping + offset_of(i));
    }
    *ret_ledger = ledger;
    return 0;
}

void ledger_close(struct ledger *ledger)
{
    if (ledger == NULL) {
        return;
    }
    for (size_t i = 0; i < LEDGER_N_TABLES; i++) {
        (void)pthread_mutex_destroy(&ledger->tables[i].lock);
        free(ledger->tables[i].unused);
    }
    (void)munmap(ledger->mapping, offset_of(LEDGER_N_TABLES));
    free(ledger);
}

void *ledger_take(struct ledger *ledger, enum ledger_table table)
{
    struct table *own = &ledger->tables[table];

    LOCK_GUARD(&own->lock);
    if (own->n_unused > 0) {
        return own->unused[--own->n_unused];
    }
    return own->shared->n_used < shapes[table].n_max
               ? own->shared->records +
                     own->shared->n_used++ * shapes[table].size
               : NULL;
}

/* Out of memory, the record is never used again. */
void ledger_give(struct ledger *ledger, enum ledger_table table, void *record)
{
    struct table *own;

    if (record == NULL) {
        return;
    }
    own = &ledger->tables[table];
    atomic_store((_Atomic uint64_t *)record, 0);
    LOCK_GUARD(&own->lock);
    memset(record, 0, shapes[table].size);
    if (ARRAY_RESERVE(&own->unused, &own->capacity, own->n_unused + 1) == 0) {
        own->unused[own->n_unused++] = record;
    }
}

void *ledger_records(struct ledger *ledger,
                     enum ledger_table table,
                     size_t *ret_n)
{
    struct table *own = &ledger->tables[table];

    LOCK_GUARD(&own->lock);
    *ret_n = own->shared->n_used;
    return own->shared->records;
}
