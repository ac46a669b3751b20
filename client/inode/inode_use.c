#include "client/inode/inode_use.h"

#include <sys/param.h>

#include "common/clock.h"

#include "client/inode/inode_impl.h"

constexpr unsigned N_VISITS = 3;

/* Between two visits, at least and at most. */
constexpr unsigned VISIT_S_MIN = 5;
constexpr unsigned VISIT_S_MAX = 3600;

/* Reads that the kernel or several threads send ahead arrive out of order. */
constexpr uint64_t STRIDE_MAX = UINT64_C(64) << 20;

constexpr unsigned HELD_S = 30;
constexpr unsigned RETURN_S = 3600;

/* Never 0. */
static uint32_t now_s(void)
{
    return (uint32_t)(clock_mono_ms() / 1000) + 1;
}

bool inode_use_note_read(struct inode *inode,
                         uint64_t offset,
                         uint64_t size,
                         bool counts)
{
    struct inode_use *use = &inode->use;
    uint32_t now = now_s();

    LOCK_GUARD(&inode->table->lock);
    bool continues = offset > 0 && offset + size > use->end &&
                     offset <= use->end + STRIDE_MAX;
    bool is_late = offset > 0 && offset < use->end &&
                   use->end - offset <= STRIDE_MAX && now - use->passed_s <= 1;

    if (use->visited_s != 0 && now - use->visited_s > VISIT_S_MAX) {
        use->n_visits = 0;
    }
    if (continues || (size == 0 && inode->n_open <= 1)) {
        use->passed_s = now;
    }
    if (counts && !continues && !is_late &&
        (use->n_visits == 0 || now - use->visited_s >= VISIT_S_MIN)) {
        use->n_visits = (uint8_t)MIN(use->n_visits + 1u, N_VISITS);
        use->visited_s = now;
    }
    if (!is_late) {
        use->end = offset + size;
    }
    return counts && use->n_visits == N_VISITS;
}

bool inode_use_is_held(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return now_s() - inode->use.passed_s >= HELD_S;
}

bool inode_use_claim_return(struct inode *inode, uint32_t era)
{
    struct inode_use *use = &inode->use;

    LOCK_GUARD(&inode->table->lock);
    if (use->returned_s != 0 && use->era == (uint8_t)era &&
        now_s() - use->returned_s < RETURN_S) {
        return false;
    }
    use->returned_s = now_s();
    use->era = (uint8_t)era;
    return true;
}
