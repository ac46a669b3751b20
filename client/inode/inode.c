#include "client/inode/inode.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/attr_copy.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/mix64.h"

#include "client/inode/inode_impl.h"

struct inode *inode_find_locked(struct inode_table *table, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&table->inodes, hash_u64(ino)),
                      struct inode, link);
}

/* Files that were created together get different slots. Otherwise removing some
 * of them would outdate the listed attributes of the next ones. */
struct inode_trace *inode_trace_locked(struct inode_table *table, uint64_t ino)
{
    uint64_t first = mix64(ino - ino_sequence(ino));

    return &table->traces[(first + ino) % INODE_HISTORY_SLOTS];
}

struct inode_history inode_history_locked(struct inode_table *table,
                                          uint64_t ino)
{
    const struct inode_trace *trace = inode_trace_locked(table, ino);

    return trace->ino == ino ? trace->own : trace->others;
}

static struct inode_history later_of(struct inode_history a,
                                     struct inode_history b)
{
    return (struct inode_history){ .touched = MAX(a.touched, b.touched),
                                   .recalled = MAX(a.recalled, b.recalled) };
}

void inode_record_locked(struct inode_table *table,
                         uint64_t ino,
                         struct inode_history added)
{
    struct inode_trace *trace = inode_trace_locked(table, ino);
    struct inode_history before = inode_history_locked(table, ino);

    if (trace->ino != ino) {
        trace->others = later_of(trace->others, trace->own);
        trace->ino = ino;
    }
    trace->own = later_of(before, added);
}

static struct inode *add_locked(struct inode_table *table, uint64_t ino)
{
    struct inode *inode = calloc(1, sizeof *inode);

    if (inode == nullptr) {
        return nullptr;
    }
    inode->table = table;
    inode->ino = ino;
    /* The inode may have changed while it was last in the table. */
    inode->touched = inode_history_locked(table, ino).touched;
    inode->recalled = inode_history_locked(table, ino).recalled;
    if (inode_trace_locked(table, ino)->released_ino == ino) {
        state_move(&inode_link_machine, &inode->link_state, LINK_RELEASED);
    }
    hash_table_insert(&table->inodes, &inode->link, hash_u64(ino));
    return inode;
}

/* ------------------------------------------------------------------- life */

int inode_table_new(int64_t attr_ms,
                    size_t n_idle_files,
                    struct inode_table **ret_table)
{
    struct inode_table *table = calloc(1, sizeof *table);

    if (table == nullptr) {
        return -ENOMEM;
    }
    TAILQ_INIT(&table->idle);
    TAILQ_INIT(&table->recent);
    table->recent_max = SIZE_MAX;
    table->attr_ms = attr_ms;
    table->idle_max = n_idle_files;
    table->clock = 1;
    table->own_epoch = 1;
    (void)pthread_mutex_init(&table->kernel_lock, nullptr);
    (void)pthread_mutex_init(&table->prune_lock, nullptr);
    (void)pthread_mutex_init(&table->lock, nullptr);
    clock_cond_init(&table->removed);
    *ret_table = table;
    return 0;
}

void inode_table_set_store(struct inode_table *table, struct file_store *store)
{
    table->store = store;
}

void inode_table_free(struct inode_table *table)
{
    if (table == nullptr) {
        return;
    }
    HASH_TABLE_FOR_EACH (link, &table->inodes) {
        struct inode *inode = HASH_ENTRY(link, struct inode, link);

        file_put(inode->file);
        inode_free_xattrs(inode);
        free(inode->name.text);
        free(inode);
    }
    (void)pthread_cond_destroy(&table->removed);
    (void)pthread_mutex_destroy(&table->kernel_lock);
    (void)pthread_mutex_destroy(&table->prune_lock);
    (void)pthread_mutex_destroy(&table->lock);
    hash_table_close(&table->inodes);
    hash_table_close(&table->names);
    free(table->programs);
    free(table);
}

inode_stamp inode_table_now(struct inode_table *table)
{
    LOCK_GUARD(&table->lock);
    return ++table->clock;
}

int inode_get(struct inode_table *table, uint64_t ino, struct inode **ret_inode)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);

    if (inode == nullptr) {
        inode = add_locked(table, ino);
    }
    if (inode != nullptr) {
        inode->refs++;
    }
    *ret_inode = inode;
    return inode != nullptr ? 0 : -ENOMEM;
}

struct inode *inode_find(struct inode_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    struct inode *inode = inode_find_locked(table, ino);

    if (inode != nullptr) {
        inode->refs++;
    }
    return inode;
}

static void leave_trace_locked(const struct inode *inode)
{
    struct inode_history last = {
        .touched = MAX(inode->touched, inode->arrived),
        .recalled = inode->recalled,
    };

    if (inode->read_ns != 0) { /* listings have an older access time */
        last.recalled = ++inode->table->clock;
    }
    inode_record_locked(inode->table, inode->ino, last);
}

void inode_release_and_unlock(struct inode *inode, struct file *file)
{
    struct inode_table *table = inode->table;
    struct file *last = nullptr;
    bool is_free =
        inode->refs == 0 && inode->lookups == 0 && inode->n_open == 0;

    inode_disown_removed_locked(inode);
    inode_pages_rouse_locked(inode);
    inode_check_locked(inode);
    if (is_free) {
        assert(inode->n_owned_uses == 0);
        last = inode_take_file_locked(inode);
        hash_table_remove(&table->inodes, &inode->link);
        inode_name_unindex_locked(inode);
        leave_trace_locked(inode);
    }
    (void)pthread_mutex_unlock(&table->lock);
    file_put(file);
    file_put(last);
    if (is_free) {
        inode_free_xattrs(inode);
        free(inode->name.text);
        free(inode);
    }
}

void inode_put(struct inode *inode)
{
    if (inode == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&inode->table->lock);
    assert(inode->refs > 0);
    inode->refs--;
    inode_release_and_unlock(inode, nullptr);
}

uint64_t inode_number(const struct inode *inode)
{
    return inode->ino;
}

static struct inode_info describe_locked(const struct inode *inode)
{
    return (struct inode_info){
        .parent = inode->attr.parent,
        .data_version = inode->attr.data_version,
        .attr_version = inode->attr.attr_version,
        .mode = inode->attr.mode,
        .file_flags = inode->attr.file_flags,
        .n_links = inode->attr.nlink,
        .has_xattrs = inode->attr.has_xattrs,
        .is_owned = inode_is_owned_locked(inode),
        .has_file_lease = inode->own_state == OWN_BY_FILE_LEASE &&
                          inode->own_epoch == inode->table->own_epoch,
        .is_referenced = inode_is_referenced_locked(inode),
        .was_opened = inode->pages.was_opened,
        .may_open_orphan = inode->link_state != LINK_RELEASED,
        .is_unlinked_here = inode_is_unlinked_here_locked(inode),
        .is_draft = inode->link_state == LINK_DRAFT,
        .was_written = inode->was_written,
        .may_be_replaced =
            inode->attr.replaced != GABION__REPLACED__REPLACED_NOT,
        .is_wal_index = inode->name.is_wal_index,
        .n_open = inode->n_open,
        .generation = inode->generation,
        .found_in = inode->found_in,
        .name_hash = inode->name.hash,
        .append_end = inode->pages.append_end,
        .edited_ns = inode->edited_ns,
        .read_ns = inode->read_ns,
    };
}

struct inode_info inode_info_of(struct inode_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, ino);

    return inode != nullptr ? describe_locked(inode) : (struct inode_info){ 0 };
}

struct inode_info inode_info(struct inode *inode)
{
    return inode_info_of(inode->table, inode->ino);
}

void inode_forget(struct inode_table *table, uint64_t ino, uint64_t n)
{
    struct inode *inode;
    bool must_discard;

    (void)pthread_mutex_lock(&table->lock);
    inode = inode_find_locked(table, ino);
    if (inode == nullptr) {
        (void)pthread_mutex_unlock(&table->lock);
        return;
    }
    inode_lookups_drop_locked(inode, n);
    must_discard = (inode->link_state == LINK_DISCARDABLE ||
                    inode->link_state == LINK_DRAFT) &&
                   !inode_is_referenced_locked(inode);
    inode_release_and_unlock(inode, nullptr);
    if (must_discard) {
        file_store_discard(table->store, ino);
    }
}

/* -------------------------------------------------------------- attributes */

/* Other mounts may see a change by this mount before its reply arrives, so
 * attributes are not fresh during a change. Commits are exempt: their data is
 * already visible here. */
bool inode_is_fresh_locked(const struct inode *inode)
{
    return inode->attr_state == ATTR_CURRENT &&
           (inode_is_owned_locked(inode) ||
            (inode->attr.is_shared &&
             inode->n_changing == inode->n_committing &&
             inode_has_lease_locked(inode, inode->attr_stamp)));
}

bool inode_attr(struct inode *inode, Gabion__Attr *ret_attr)
{
    LOCK_GUARD(&inode->table->lock);
    if (!inode_is_fresh_locked(inode)) {
        return false;
    }
    *ret_attr = inode->attr;
    return true;
}

Gabion__Attr inode_last_attr(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode->attr;
}

bool inode_needs_attr(struct inode_table *table, uint64_t ino)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, ino);

    return inode == nullptr || (!inode_is_fresh_locked(inode) &&
                                inode_is_untouched_locked(inode, table->clock));
}

void inode_later_attr(struct inode *inode, Gabion__Attr *attr)
{
    LOCK_GUARD(&inode->table->lock);
    if (inode->attr_state != ATTR_UNKNOWN &&
        inode->attr.data_version > attr->data_version) {
        const Gabion__Attr given = *attr;

        *attr = inode->attr;
        if (given.ctime_ns > attr->ctime_ns) { /* the commit overtook an op */
            attr->mode = given.mode;
            attr->uid = given.uid;
            attr->gid = given.gid;
            attr->nlink = given.nlink;
            attr->atime_ns = given.atime_ns;
            attr->ctime_ns = given.ctime_ns;
        }
    }
}

void inode_set_attr_locked(struct inode *inode, const Gabion__Attr *attr)
{
    if (!inode_is_owned_locked(inode) &&
        (inode->attr_state == ATTR_UNKNOWN ||
         inode->attr.ctime_ns != attr->ctime_ns)) {
        inode_drop_xattrs_locked(inode);
    }
    inode->attr = attr_copy(attr);
    state_move(&inode_attr_machine, &inode->attr_state, ATTR_CURRENT);
    inode_pages_rouse_locked(inode);
}

void inode_outdate_attr_locked(struct inode *inode)
{
    if (inode->attr_state == ATTR_CURRENT) {
        state_move(&inode_attr_machine, &inode->attr_state, ATTR_OUTDATED);
    }
    inode_pages_rouse_locked(inode);
}

bool inode_is_untouched_locked(const struct inode *inode,
                               inode_stamp request_stamp)
{
    return inode->n_changing == 0 && inode->n_deferred == 0 &&
           inode->touched <= request_stamp && inode->arrived <= request_stamp;
}

bool inode_cache_attr(struct inode *inode,
                      inode_stamp request_stamp,
                      const Gabion__Attr *attr)
{
    LOCK_GUARD(&inode->table->lock);
    if (!inode_is_untouched_locked(inode, request_stamp) ||
        inode->attr_stamp > request_stamp) {
        return false;
    }
    inode->attr_stamp = request_stamp;
    inode_set_attr_locked(inode, attr);
    if (attr->nlink > 0) {
        inode_note_named_locked(inode, request_stamp);
    }
    return true;
}

void inode_table_cache_attr(struct inode_table *table,
                            inode_stamp request_stamp,
                            const Gabion__Attr *attr)
{
    struct inode *inode =
        attr != nullptr ? inode_find(table, attr->ino) : nullptr;

    if (inode != nullptr && !inode_info(inode).is_owned) {
        (void)inode_cache_attr(inode, request_stamp, attr);
    }
    inode_put(inode);
}

bool inode_is_untouched(struct inode_table *table,
                        uint64_t ino,
                        inode_stamp request_stamp)
{
    LOCK_GUARD(&table->lock);
    const struct inode *inode = inode_find_locked(table, ino);

    return inode != nullptr
               ? inode_is_untouched_locked(inode, request_stamp)
               : inode_history_locked(table, ino).touched <= request_stamp;
}

/* The caller has set the kind of the change. */
static void begin_change(struct inode_table *table,
                         uint64_t ino,
                         uint64_t last,
                         struct inode_change *change)
{
    struct inode *inode;

    if (inode_get(table, ino, &inode) != 0) {
        return;
    }
    LOCK_GUARD(&table->lock);
    change->inode = inode;
    change->previous = inode->n_changing == 0 && inode->n_deferred == 0
                           ? MAX(inode->touched, inode->arrived)
                           : UINT64_MAX;
    change->is_overtaken = inode->last_deferred > last;
    change->began = inode->touched = ++table->clock;
    inode->n_changing++;
    inode->n_committing += change->is_commit;
    inode->n_removing += change->is_removal;
    inode_pages_rouse_locked(inode);
}

void inode_change_begin(struct inode_table *table,
                        uint64_t ino,
                        struct inode_change *ret_change)
{
    *ret_change = (struct inode_change){ 0 };
    begin_change(table, ino, UINT64_MAX, ret_change);
}

void inode_change_begin_before(struct inode_table *table,
                               uint64_t ino,
                               uint64_t last,
                               struct inode_change *ret_change)
{
    *ret_change = (struct inode_change){ .is_commit = true };
    begin_change(table, ino, last, ret_change);
}

void inode_removal_begin(struct inode_table *table,
                         uint64_t ino,
                         struct inode_change *ret_change)
{
    *ret_change = (struct inode_change){ .is_removal = true };
    begin_change(table, ino, UINT64_MAX, ret_change);
}

void inode_change_end(struct inode_change *change, const Gabion__Attr *attr)
{
    struct inode *inode = change->inode;
    struct file *file = nullptr;
    bool is_alone;

    if (inode == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&inode->table->lock);
    assert(inode->n_changing > 0);
    inode->n_changing--;
    inode->n_committing -= change->is_commit;
    if (change->is_removal) {
        inode->n_removing--;
        if (attr != nullptr && attr->nlink == 0 &&
            inode->link_state == LINK_NAMED) {
            state_move(&inode_link_machine, &inode->link_state,
                       LINK_UNLINKED_HERE);
        }
        (void)pthread_cond_broadcast(&inode->table->removed);
    }
    is_alone = inode->n_changing == 0 && inode->touched == change->began &&
               !change->is_overtaken;
    inode->touched = ++inode->table->clock;
    change->ended = is_alone ? inode->touched : 0;
    if (!change->is_commit || !inode_is_owned_locked(inode)) {
        inode_drop_xattrs_locked(inode);
    }
    if (attr != nullptr) {
        inode->attr_stamp = change->began;
        inode_set_attr_locked(inode, attr);
        if (change->has_extents && !inode->was_written) {
            inode->was_written = true;
            inode_update_ledger_locked(inode);
        }
        inode_pages_changed_locked(inode, change);
        file = attr->nlink == 0 ? inode_retire_file_locked(inode) : nullptr;
    }
    if (attr == nullptr || !is_alone) {
        inode_outdate_attr_locked(inode);
    }
    inode->refs--;
    inode_release_and_unlock(inode, file);
    change->inode = nullptr;
}
