#include "cluster/health/object_accounts.h"

#include <assert.h>
#include <sys/param.h>

struct spans {
    const struct object_span *items; /* borrowed */
    size_t n;
    uint32_t size; /* of the object */
};

/* The bytes that at least one of the holders refers to. */
static uint64_t cover(const struct spans *spans, uint32_t holders)
{
    uint64_t size = 0;
    uint32_t end = 0;

    for (size_t i = 0; i < spans->n; i++) {
        const struct object_span *span = &spans->items[i];
        uint32_t from = MAX(span->from, end);
        uint32_t to = MIN(span->to, spans->size);

        assert(i == 0 || span[-1].from <= span->from);
        if ((span->holders & holders) != 0 && from < to) {
            size += to - from;
            end = to;
        }
    }
    return size;
}

/* The space that `size` bytes of the object take in its stored blocks. */
static uint64_t on_disk(const Gabion__ObjectUse *use, uint64_t size)
{
    uint32_t n_missing = (uint32_t)__builtin_popcount(use->missing);
    uint64_t n_blocks = (uint64_t)use->k + use->m - MIN(n_missing, use->m);
    uint64_t block_size =
        roundup(howmany(use->size, (uint64_t)use->k), EC_BLOCK_ALIGN);

    return size * block_size / use->size * n_blocks;
}

static void add_live(const Gabion__ObjectUse *use,
                     uint64_t size,
                     const struct objio_policy *usual,
                     uint64_t sizes[ACCOUNTS])
{
    uint64_t stored = on_disk(use, size);
    uint64_t data = MIN(size, stored);
    uint64_t parity = stored - data;

    if (use->is_narrow) {
        parity = MIN(parity, size * usual->m / usual->k);
    }
    sizes[ACCOUNT_DATA] += data;
    sizes[ACCOUNT_PARITY] += parity;
    sizes[ACCOUNT_NARROW] += stored - data - parity;
}

void object_accounts_add(const Gabion__ObjectUse *use,
                         const struct object_span *spans,
                         size_t n_spans,
                         const struct objio_policy *usual,
                         uint64_t sizes[ACCOUNTS])
{
    const struct spans all = { spans, n_spans, use->size };
    const uint32_t in_use = HOLDER_FILE | HOLDER_REMOVED;
    uint64_t files = cover(&all, HOLDER_FILE);
    uint64_t used = cover(&all, in_use);
    uint64_t held = cover(&all, in_use | HOLDER_TRASH | HOLDER_SNAPSHOT);
    uint64_t snapshots = held - cover(&all, in_use | HOLDER_TRASH);
    uint64_t trash = held - cover(&all, in_use | HOLDER_SNAPSHOT);

    if (use->size == 0 || use->k == 0) { /* a damaged row */
        return;
    }
    assert(usual->k > 0 && used + snapshots + trash <= held);
    if (use->is_kept) {
        snapshots = trash = 0;
    }
    add_live(use, files, usual, sizes);
    sizes[ACCOUNT_REMOVED] += on_disk(use, used - files);
    sizes[ACCOUNT_SNAPSHOTS] += on_disk(use, snapshots);
    sizes[ACCOUNT_TRASH] += on_disk(use, trash);
    sizes[ACCOUNT_SEVERAL] += on_disk(use, held - used - snapshots - trash);
    sizes[use->is_kept ? ACCOUNT_BACKUP : ACCOUNT_DEAD] +=
        on_disk(use, use->size - held);
    sizes[ACCOUNT_DELETABLE] +=
        on_disk(use, cover(&all, HOLDER_FILE | HOLDER_SNAPSHOT) -
                         cover(&all, HOLDER_SNAPSHOT));
}
