#include "client/inode/inode_state.h"

#include <assert.h>

#include "client/inode/inode_impl.h"

#define TO STATE_BIT
constexpr uint32_t TO_OWNED = TO(OWN_BY_DIRECTORY) | TO(OWN_BY_FILE_LEASE);
constexpr uint32_t TO_ENDED = TO(OWN_NONE) | TO(OWN_DRAINING);

const struct state_machine inode_attr_machine = {
    "inode_attr",
    { [ATTR_UNKNOWN] = { "unknown", TO(ATTR_CURRENT) },
      [ATTR_CURRENT] = { "current", TO(ATTR_CURRENT) | TO(ATTR_OUTDATED) },
      [ATTR_OUTDATED] = { "outdated", TO(ATTR_CURRENT) } }
};

const struct state_machine inode_own_machine = {
    "inode_own",
    { [OWN_NONE] = { "none", TO_OWNED },
      [OWN_BY_DIRECTORY] = { "by_directory", TO_OWNED | TO_ENDED },
      [OWN_BY_FILE_LEASE] = { "by_file_lease", TO_OWNED | TO_ENDED },
      [OWN_DRAINING] = { "draining", TO(OWN_NONE) } }
};

const struct state_machine inode_link_machine = {
    "inode_link",
    { [LINK_NAMED] = { "named", TO(LINK_DRAFT) | TO(LINK_UNLINKED_HERE) |
                                    TO(LINK_DISCARDABLE) | TO(LINK_RELEASED) },
      [LINK_UNLINKED_HERE] = { "unlinked_here", TO(LINK_NAMED) |
                                                    TO(LINK_DISCARDABLE) |
                                                    TO(LINK_RELEASED) },
      [LINK_DISCARDABLE] = { "discardable",
                             TO(LINK_NAMED) | TO(LINK_RELEASED) },
      [LINK_DRAFT] = { "draft", TO(LINK_NAMED) | TO(LINK_RELEASED) },
      [LINK_RELEASED] = { "released", TO(LINK_NAMED) | TO(LINK_RELEASED) } }
};

const struct state_machine inode_file_machine = {
    "inode_file",
    { [INODE_FILE_NONE] = { "none", TO(INODE_FILE_USED) },
      [INODE_FILE_USED] = { "used", TO(INODE_FILE_IDLE) | TO(INODE_FILE_NONE) },
      [INODE_FILE_IDLE] = { "idle", TO(INODE_FILE_USED) } }
};

const struct state_machine inode_kernel_machine = {
    "inode_kernel",
    { [KERNEL_FORGOTTEN] = { "forgotten", TO(KERNEL_RECENT) },
      [KERNEL_RECENT] = { "recent", TO(KERNEL_AGED) },
      [KERNEL_AGED] = { "aged", TO(KERNEL_RECENT) | TO(KERNEL_FORGOTTEN) } }
};

void inode_check_locked(const struct inode *inode)
{
    assert(inode->n_removing + inode->n_committing <= inode->n_changing);
    assert(inode->n_changing + inode->n_deferred <= inode->refs);
    assert(state_is_in(inode->own_state, TO_OWNED) == (inode->own_epoch != 0));
    assert(inode->own_state == OWN_NONE || inode->attr_state != ATTR_UNKNOWN);
    assert(inode->own_state != OWN_NONE || inode->n_owned_uses == 0);
    assert(inode->own_state != OWN_DRAINING || inode->n_owned_uses > 0);
    assert((inode->file_state == INODE_FILE_NONE) == (inode->file == nullptr));
    assert((inode->kernel_state == KERNEL_FORGOTTEN) == (inode->lookups == 0));
}
