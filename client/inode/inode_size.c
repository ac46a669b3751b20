/* The kernel does not report its size, so an inode keeps two bounds. The kernel
 * has at least `sure_size`. Its pages have no false zeros below `kernel_size`,
 * and it has no larger size unless the file has shrunk. A reply raises only the
 * second, because the kernel may discard it.
 *
 * A `kernel_size` that is too low would be given to the kernel, which would cut
 * off the pages of mappings. It is therefore lowered only by a size that was
 * determined after it was last raised.
 *
 * After the file has shrunk, the kernel may keep a size of up to
 * `longest_size`, and after a crash any. A short READ lowers that to its own
 * end, unless anything has *crossed* it: a write, an invalidation, or another
 * short READ. The kernel fills the rest of the READ's pages with zeros either
 * way. So the front end lowers the size before a program reads, if a request
 * announces that (fusefs/ops/shrink.h). For the other cases, such READs take
 * turns:
 *
 * 1. The one with the lowest end is answered first, which puts the others
 *    beyond the kernel's size. It waits for lower ones unless it ends where the
 *    file does.
 * 2. A readahead that may have been crossed is refused. The kernel then reads
 *    each page that a program needs again. After a crash any READ may be old.
 * 3. A page beyond the end is refused once in any case, because its first READ
 *    is a readahead too. Its second is known to have come after that.
 * 4. Any other READ of a single page must not fail. If anything may have
 *    crossed it, its page counts as stale, and a later READ lowers the size. */
#include "client/inode/inode_size.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"

#include "client/inode/inode_pages_impl.h"

/* A cut waits this long for a raise that is on its way to the kernel. One that
 * takes longer has set the size, and waits for a page. */
constexpr int RAISE_MS = 100;

constexpr uint64_t UNKNOWN = UINT64_MAX;

/* How long a READ is taken to be on its way from the kernel, at most. */
constexpr int TRANSIT_MS = 20;

/* The longest wait for the turn of another READ. */
constexpr int TURN_MS = 1000;

/* The longest delay of a write by inode_size_await_lowering(). The kernel may
 * be waiting for the page of that write. */
constexpr int LOWERING_MS = 20;

static const struct state_machine turn_machine = {
    .name = "short_read",
    .states = {
        [TURN_NONE] = { "none", STATE_BIT(TURN_OFFERED) },
        [TURN_OFFERED] = {
            "offered",
            STATE_BIT(TURN_NONE) | STATE_BIT(TURN_OFFERED) |
                STATE_BIT(TURN_TAKEN) | STATE_BIT(TURN_LAST),
        },
        [TURN_TAKEN] = { "taken", STATE_BIT(TURN_NONE) },
        [TURN_LAST] = { "last", STATE_BIT(TURN_NONE) },
    },
};

uint32_t inode_size_stamp(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->pages.n_raises;
}

void inode_size_raise_locked(struct inode_pages *pages, uint64_t size)
{
    if (pages->kernel_size == UNKNOWN || size > pages->kernel_size) {
        pages->kernel_size = size;
        pages->n_raises++;
    }
}

/* The lock may be released meanwhile. */
static void cut_locked(struct inode *inode, uint64_t size)
{
    struct inode_pages *pages = &inode->pages;
    int64_t until_ms = clock_mono_ms() + RAISE_MS;

    if (pages->kernel_size != UNKNOWN) {
        pages->longest_size = MAX(pages->longest_size, pages->kernel_size);
    }
    pages->kernel_size = size;
    pages->sure_size = MIN(pages->sure_size, size);
    inode_pages_rouse_locked(inode);
    if (pages->raised_size > size) {
        pages->raised_size = size;
        while (pages->refresh == REFRESH_RAISING &&
               inode_pages_wait_locked(inode, until_ms)) {
        }
    }
}

static bool has_pages_in_use_locked(const struct inode *inode)
{
    return inode->n_open > 0 && (inode->pages.cached_end > 0 ||
                                 inode_pages_are_being_dropped(&inode->pages));
}

uint64_t inode_size_export(struct inode *inode, uint64_t size, uint32_t stamp)
{
    struct inode_pages *pages = &inode->pages;
    bool must_overtake = false;

    (void)pthread_mutex_lock(&inode->table->lock);
    pages->least_end = MIN(pages->least_end, size);
    if (!pages->was_exported &&
        pages->n_raises == 0) { /* the kernel's inode begins with it */
        inode_size_raise_locked(pages, size);
        pages->sure_size = size;
    } else if (pages->kernel_size == UNKNOWN) { /* after a crash */
        must_overtake = has_pages_in_use_locked(inode);
        pages->is_short |= must_overtake;
        pages->kernel_size = must_overtake ? UNKNOWN : size;
        pages->sure_size = 0;
    } else if (size > pages->kernel_size && has_pages_in_use_locked(inode)) {
        pages->is_short = true;
        size = pages->kernel_size;
    } else if (size >= pages->kernel_size) {
        inode_size_raise_locked(pages, size);
    } else if (stamp == pages->n_raises) {
        pages->append_end = size;
        cut_locked(inode, size);
    } else if (inode->n_open == 0) {
        pages->sure_size = MIN(pages->sure_size, size);
    }
    pages->was_exported = true;
    inode_pages_rouse_locked(inode);
    assert(pages->sure_size <= pages->kernel_size);
    (void)pthread_mutex_unlock(&inode->table->lock);
    if (must_overtake) {
        inode_overtake_kernel_attr(inode->table, inode->ino);
    }
    return size;
}

/* ------------------------------------------------------------- short READs */

static bool is_crossed_locked(const struct inode_pages *pages, int64_t came_ms)
{
    return inode_pages_are_being_dropped(pages) ||
           MAX(pages->crossed_ms, pages->written_ms) >= came_ms - TRANSIT_MS;
}

/* Only a readahead has a page that is wholly beyond its end, and one before. */
static bool is_readahead(const struct short_read *read)
{
    uint64_t page_size = (unsigned)getpagesize();

    return read->size > page_size &&
           read->offset + read->size > roundup(read->end, page_size);
}

static bool must_refuse_locked(const struct inode_pages *pages,
                               const struct short_read *read)
{
    if (is_readahead(read)) {
        return pages->kernel_size == UNKNOWN ||
               is_crossed_locked(pages, read->came_ms);
    }
    return read->end == read->offset && (read->offset < pages->refused_from ||
                                         read->offset >= pages->refused_end);
}

/* Errors: -EAGAIN the READ must fail */
static int refuse_locked(struct inode *inode, const struct short_read *read)
{
    struct inode_pages *pages = &inode->pages;

    if (!must_refuse_locked(pages, read)) {
        return 0;
    }
    pages->refused_from = pages->refused_end != 0
                              ? MIN(pages->refused_from, read->offset)
                              : read->offset;
    pages->refused_end = MAX(pages->refused_end, read->offset + read->size);
    pages->refused_ms = clock_mono_ms();
    inode_update_ledger_locked(inode);
    return -EAGAIN;
}

/* The invalidation has waited for the READs of the pages that it has dropped.
 * A page that was refused meanwhile may still be there. */
void inode_size_forget_refusals_locked(struct inode *inode, int64_t began_ms)
{
    if (inode->pages.refused_end != 0 && inode->pages.refused_ms < began_ms) {
        inode->pages.refused_end = 0;
        inode_update_ledger_locked(inode);
    }
}

static void end_turn_locked(struct inode *inode, bool was_answered)
{
    struct inode_pages *pages = &inode->pages;

    state_move(&turn_machine, &pages->turn, TURN_NONE);
    pages->n_turns += was_answered;
    inode_pages_wake_locked(inode);
}

/* Returns whether the READ has its turn, or else may follow one that has had
 * it. The lock is released meanwhile. */
static bool await_turn_locked(struct inode *inode,
                              const struct short_read *read)
{
    struct inode_pages *pages = &inode->pages;
    int64_t now_ms = clock_mono_ms();
    int64_t first_ms = read->is_at_end ? now_ms : now_ms + TRANSIT_MS;
    int64_t last_ms = now_ms + TURN_MS;
    uint32_t n_turns = pages->n_turns;

    for (;;) {
        if (pages->n_turns != n_turns && pages->lowest_end <= read->end) {
            return false;
        }
        if (pages->turn == TURN_NONE ||
            (pages->turn == TURN_OFFERED && read->end < pages->lowest_end)) {
            state_move(&turn_machine, &pages->turn, TURN_OFFERED);
            pages->lowest_end = read->end;
            n_turns = pages->n_turns;
        }
        bool is_next =
            pages->turn == TURN_OFFERED && pages->lowest_end == read->end;

        if (is_next && clock_mono_ms() >= first_ms) {
            return true;
        }
        if (!inode_pages_wait_locked(inode, is_next ? first_ms : last_ms) &&
            !is_next) {
            return false;
        }
    }
}

int inode_size_end_read(struct inode *inode, const struct short_read *read)
{
    struct inode_pages *pages = &inode->pages;
    bool has_turn;

    LOCK_GUARD(&inode->table->lock);
    if (inode->table->pages_worker == nullptr) {
        return 0;
    }
    pages->least_end = MIN(pages->least_end, read->end);
    if (read->stamp != pages->n_raises) { /* the file may have grown since */
        return read->end < pages->longest_size ? refuse_locked(inode, read) : 0;
    }
    if (read->end < pages->kernel_size && pages->kernel_size != UNKNOWN) {
        pages->append_end = read->end;
        cut_locked(inode, read->end);
    }
    if (read->end >= pages->longest_size &&
        !(pages->kernel_size == UNKNOWN &&
          (is_readahead(read) || !read->is_at_end))) {
        return 0;
    }
    has_turn = await_turn_locked(inode, read);
    if (refuse_locked(inode, read) != 0) {
        if (has_turn) {
            end_turn_locked(inode, false);
        }
        return -EAGAIN;
    }
    if (has_turn) {
        state_move(&turn_machine, &pages->turn,
                   read->is_at_end ? TURN_LAST : TURN_TAKEN);
        pages->turn_ms = read->came_ms;
        inode->refs++;
    }
    return has_turn;
}

void inode_size_end_turn(struct inode *inode)
{
    struct inode_pages *pages = &inode->pages;

    (void)pthread_mutex_lock(&inode->table->lock);
    assert(pages->turn == TURN_TAKEN || pages->turn == TURN_LAST);
    if (is_crossed_locked(pages, pages->turn_ms)) {
        mark_locked(inode, pages->lowest_end);
    } else {
        pages->longest_size = MIN(pages->longest_size, pages->lowest_end);
    }
    if (pages->turn != TURN_LAST) {
        pages->crossed_ms = clock_mono_ms();
    }
    end_turn_locked(inode, true);
    (void)pthread_mutex_unlock(&inode->table->lock);
    inode_put(inode);
}

void inode_size_note_crossing(struct inode_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);

    if (inode != nullptr) {
        inode->pages.crossed_ms = clock_mono_ms();
    }
}

/* ------------------------------------------------------------ other changes */

void inode_size_truncated(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.longest_size = 0;
}

bool inode_size_require(struct inode *inode, uint64_t size)
{
    LOCK_GUARD(&inode->table->lock);
    bool is_short = inode->n_open > 0 && size > inode->pages.sure_size;

    inode->pages.is_short |= is_short;
    inode_pages_rouse_locked(inode);
    return is_short;
}

bool inode_size_has_shrunk(struct inode *inode, uint64_t size)
{
    LOCK_GUARD(&inode->table->lock);
    return size < inode->pages.kernel_size &&
           inode->pages.kernel_size != UNKNOWN;
}

bool inode_size_was_larger(struct inode *inode, uint64_t size)
{
    LOCK_GUARD(&inode->table->lock);
    return size < inode->pages.longest_size;
}

void inode_size_begin_lowering(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.n_lowerings++;
}

void inode_size_end_lowering(struct inode *inode, uint64_t size, uint32_t stamp)
{
    struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    assert(pages->n_lowerings > 0);
    pages->n_lowerings--;
    if (stamp == pages->n_raises) {
        pages->longest_size = MIN(pages->longest_size, size);
    }
    inode_pages_wake_locked(inode);
}

/* A write from the last page on must not wait: see fusefs/ops/shrink.h. */
void inode_size_await_lowering(struct inode *inode, uint64_t end)
{
    uint64_t page_size = (unsigned)getpagesize();
    int64_t until_ms;

    LOCK_GUARD(&inode->table->lock);
    if (inode->pages.n_lowerings == 0 ||
        inode->table->pages_worker == nullptr ||
        end > inode->attr.size / page_size * page_size) {
        return;
    }
    until_ms = clock_mono_ms() + LOWERING_MS;
    while (inode->pages.n_lowerings > 0 &&
           inode_pages_wait_locked(inode, until_ms)) {
    }
}

/* After another mount's cut, a write can extend the file although it ends below
 * `kernel_size`. That outdates the sizes from before it too. */
void inode_size_extended(struct inode *inode, uint64_t end)
{
    struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    if (pages->kernel_size != UNKNOWN) {
        pages->n_raises += end >= inode->attr.size && end <= pages->kernel_size;
        inode_size_raise_locked(pages, end);
    }
    pages->sure_size = MAX(pages->sure_size, end);
    pages->least_end = MAX(pages->least_end, end);
}

void inode_size_emptied(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.append_end = inode->pages.least_end = 0;
    cut_locked(inode, 0);
    inode->pages.longest_size = 0;
}

void inode_size_appended(struct inode *inode, uint64_t end)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.append_end = end;
}

/* ------------------------------------------------------ the end for appends */

/* No write is on its way while the file has no other handle. */
void inode_size_opened(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->n_open == 1) {
        inode->pages.least_end = inode->pages.sure_size;
    }
}

void inode_size_missed_write(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    inode->pages.least_end = 0;
}

struct kernel_end inode_size_kernel_end(struct inode *inode)
{
    const struct inode_pages *pages = &inode->pages;

    LOCK_GUARD(&inode->table->lock);
    return (struct kernel_end){
        .least = pages->least_end,
        .most = MAX(pages->kernel_size, pages->longest_size),
    };
}
