#include "client/inode/inode_handover.h"

#include <assert.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/attr_copy.h"
#include "common/clock.h"
#include "common/clock_pause.h"

#include "client/inode/inode_impl.h"

static Gabion__SavedContent *save_content_locked(const struct inode *inode,
                                                 struct arena *arena,
                                                 int64_t now_ms)
{
    Gabion__SavedContent *saved = SAVED_NEW(arena, saved_content);
    const struct inode_pages *pages = &inode->pages;

    saved->attr = SAVED_NEW(arena, attr);
    *saved->attr = inode->attr;
    saved->attr->base.descriptor = &gabion__attr__descriptor; /* if unknown */
    saved->has_pages = pages->is_cached || inode_pages_are_being_dropped(pages);
    saved->has_stale_pages =
        pages->is_marked || inode_pages_are_being_dropped(pages);
    saved->pages_version = S_ISDIR(inode->attr.mode) ? 0 : pages->version;
    saved->append_end = pages->append_end;
    saved->generation = inode->generation;
    saved->was_written = inode->was_written;
    saved->is_moving = inode->name.is_moving;
    saved->names_ms = MAX(inode->names_until_ms - now_ms, 0);
    return saved;
}

static void save_locked(const struct inode *inode,
                        struct arena *arena,
                        int64_t now_ms,
                        Gabion__SavedInode *saved)
{
    saved->ino = inode->ino;
    saved->lookups = MAX(inode->lookups, inode->n_open > 0);
    saved->mode = inode->attr.mode;
    saved->allocated = inode->attr.allocated;
    saved->kernel_size = inode->pages.longest_size > inode->pages.kernel_size &&
                                 inode->n_open > 0
                             ? UINT64_MAX
                             : inode->pages.kernel_size;
    saved->refused_from = inode->pages.refused_from;
    saved->refused_end = inode->pages.refused_end;
    saved->found_in = inode->found_in;
    if (inode->name.text != nullptr) {
        saved->name = arena_strdup(arena, inode->name.text);
        saved->has_lost_name = inode_name_is_lost_locked(inode);
    }
    if (inode->name.used_until_ms != 0) {
        saved->name_used_ms = (inode->name.used_until_ms - now_ms) | 1;
    }
    if (inode->attr_exported_ms != 0) {
        saved->attr_ms =
            MAX(inode->attr_expires_ms - now_ms - clock_skipped_ms(), 0);
    }
    saved->was_owned = inode->owned != 0;
    saved->is_unlinked_here = inode_is_unlinked_here_locked(inode);
    saved->is_released = inode->link_state == LINK_RELEASED;
    if (inode->n_open > 0 || inode->pages.is_cached || inode->was_written ||
        S_ISDIR(inode->attr.mode)) {
        saved->content = save_content_locked(inode, arena, now_ms);
    }
}

void inode_table_save(struct inode_table *table,
                      struct arena *arena,
                      Gabion__SavedMount *saved)
{
    int64_t now_ms = clock_mono_ms();

    LOCK_GUARD(&table->lock);
    HASH_TABLE_FOR_EACH (link, &table->inodes) {
        const struct inode *inode = HASH_ENTRY(link, struct inode, link);

        save_locked(inode, arena, now_ms,
                    SAVED_ADD(arena, saved, inode, saved_inode));
    }
}

static void load_content_locked(struct inode *inode,
                                const Gabion__SavedContent *saved,
                                int64_t now_ms)
{
    struct inode_pages *pages = &inode->pages;

    if (saved->attr != nullptr) {
        inode->attr = attr_copy(saved->attr);
        inode->attr.is_shared = false;
    }
    pages->was_opened = saved->has_pages && !S_ISDIR(inode->attr.mode);
    pages->is_cached = pages->was_read = saved->has_pages;
    pages->cached_end = saved->has_pages ? UINT64_MAX : 0;
    pages->is_marked = saved->has_stale_pages;
    pages->version = saved->pages_version;
    pages->append_end = saved->append_end;
    inode->generation = MAX(inode->generation, saved->generation);
    inode->was_written |= saved->was_written;
    inode->names_until_ms = saved->names_ms > 0 ? now_ms + saved->names_ms : 0;
}

static void load_locked(struct inode *inode, const Gabion__SavedInode *saved)
{
    int64_t now_ms = clock_mono_ms();

    inode_outdate_attr_locked(inode);
    inode->attr.mode = (saved->mode & ~S_IFMT) != 0 || inode->attr.mode == 0
                           ? saved->mode
                           : inode->attr.mode;
    inode->attr.allocated = saved->allocated;
    inode->pages.kernel_size = saved->kernel_size;
    inode->pages.longest_size =
        saved->kernel_size == UINT64_MAX ? UINT64_MAX : 0;
    if (saved->refused_end != 0) {
        inode->pages.refused_from = saved->refused_from;
        inode->pages.refused_end = saved->refused_end;
    }
    inode->pages.refused_ms = now_ms;
    inode->pages.was_exported = true;
    if (saved->content != nullptr && saved->content->is_moving) {
        inode->name.is_moving = true;
        inode->name.inherited_ms = now_ms;
    }
    if (saved->name_used_ms != 0) {
        inode->named_until_ms = now_ms + saved->name_used_ms;
    }
    /* A rename that is between its two lookups holds even an uncached name. */
    inode->name.used_until_ms = now_ms + MAX(saved->name_used_ms, 0);
    inode->name.loaded_ms = now_ms;
    if (saved->attr_ms > 0) {
        inode->attr_exported_ms = now_ms - KERNEL_LATE_MS;
        inode->attr_expires_ms = now_ms + clock_skipped_ms() + saved->attr_ms;
    }
    /* This process's first session has released the orphans that it saw. */
    inode->link_state = saved->is_released        ? LINK_RELEASED
                        : saved->is_unlinked_here ? LINK_UNLINKED_HERE
                                                  : LINK_NAMED;
    if (saved->content != nullptr) {
        load_content_locked(inode, saved->content, now_ms);
    }
    if (saved->lookups > inode->lookups) { /* last, because it is recorded */
        inode_lookups_add_locked(inode, saved->lookups - inode->lookups);
    }
}

int inode_load(struct inode_table *table, const Gabion__SavedInode *saved)
{
    struct inode *inode;
    int rc = inode_get(table, saved->ino, &inode);

    if (rc != 0) {
        return rc;
    }
    /* A later entry, for an open file, may have an older name. */
    if (saved->name[0] != '\0' && inode_info(inode).name_hash == 0) {
        inode_name_restore(inode, saved->found_in, saved->name,
                           saved->has_lost_name);
    }
    (void)pthread_mutex_lock(&table->lock);
    load_locked(inode, saved);
    assert(!inode_is_fresh_locked(inode)); /* H4 */
    inode->refs--;
    inode_release_and_unlock(inode, nullptr);
    return 0;
}

void inode_load_attr(struct inode *inode, const Gabion__Attr *attr)
{
    LOCK_GUARD(&inode->table->lock);
    assert(!inode_is_fresh_locked(inode));
    inode->attr = attr_copy(attr);
    inode->attr.is_shared = false;
}

int inode_load_creation(struct inode_table *table, uint64_t ino)
{
    struct inode *inode;
    int rc = inode_hold(table, ino, nullptr, &inode);

    if (rc != 0) {
        return rc;
    }
    LOCK_GUARD(&table->lock);
    /* Only this process's first session can have released it. */
    if (inode->link_state == LINK_RELEASED) {
        state_move(&inode_link_machine, &inode->link_state, LINK_NAMED);
    }
    return 0;
}

void inode_end_creation(struct inode_table *table, uint64_t ino)
{
    struct inode *inode = inode_find(table, ino);

    assert(inode != nullptr);
    inode_close(inode);
    inode_put(inode);
}

int64_t inode_loaded_ms(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->name.loaded_ms;
}

int64_t inode_inherited_move_ms(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->name.inherited_ms;
}

void inode_adopt(struct inode_table *table, uint64_t ino)
{
    struct inode *inode;

    if (inode_get(table, ino, &inode) == 0) {
        (void)pthread_mutex_lock(&table->lock);
        if (inode->lookups == 0) {
            inode_lookups_add_locked(inode, 1);
        }
        inode->refs--;
        inode_release_and_unlock(inode, nullptr);
    }
}

void inode_table_set_ledger(struct inode_table *table, struct ledger *ledger)
{
    table->ledger = ledger;
}
