/* The cache of extended attributes, which is tied to the inode's cached
 * attributes. For an owned inode it includes the deferred changes.
 *
 * The cache is a list of entries in the order of their names. If it is
 * *complete*, it has every existing name, though not necessarily the values. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/inode/inode_impl.h"
#include "client/meta/meta_client.h"

/* Limits on the bytes of all values of an inode, and on the number of entries
 * unless they are complete. */
constexpr size_t VALUES_SIZE_MAX = (size_t)3 * INODE_XATTR_VALUE_MAX;
constexpr unsigned ENTRIES_MAX = 16;

enum entry_state {
    ENTRY_ABSENT, /* a cached ENODATA */
    ENTRY_NAME,   /* exists, but its value is not cached */
    ENTRY_VALUE,
};

struct inode_xattr_entry {
    struct inode_xattr_entry *next CACHED; /* owned */
    enum entry_state state CACHED;
    size_t size CACHED;  /* of the value; 0 unless ENTRY_VALUE */
    char bytes[] CACHED; /* the value, then the NUL-terminated name */
};

static const char *name_of(const struct inode_xattr_entry *entry)
{
    return entry->bytes + entry->size;
}

/* The link to the entry of that name, or to the place where it belongs. */
static struct inode_xattr_entry **seek_locked(struct inode *inode,
                                              const char *name)
{
    struct inode_xattr_entry **link = &inode->xattrs;

    while (*link != nullptr && strcmp(name_of(*link), name) < 0) {
        link = &(*link)->next;
    }
    return link;
}

static struct inode_xattr_entry *find_locked(struct inode *inode,
                                             const char *name)
{
    struct inode_xattr_entry *entry = *seek_locked(inode, name);

    return entry != nullptr && strcmp(name_of(entry), name) == 0 ? entry
                                                                 : nullptr;
}

static void remove_locked(struct inode *inode, const char *name)
{
    struct inode_xattr_entry *entry = find_locked(inode, name);

    if (entry != nullptr) {
        *seek_locked(inode, name) = entry->next;
        free(entry);
    }
}

/* The number of entries; `*ret_size` is the size of their values. */
static size_t count_locked(const struct inode *inode, size_t *ret_size)
{
    size_t n = 0;

    *ret_size = 0;
    for (const struct inode_xattr_entry *entry = inode->xattrs;
         entry != nullptr; entry = entry->next) {
        *ret_size += entry->size;
        n++;
    }
    return n;
}

/* Add or replace an entry. Returns false when out of memory. */
static bool put_locked(struct inode *inode,
                       const char *name,
                       enum entry_state state,
                       const uint8_t *value,
                       size_t size)
{
    struct inode_xattr_entry *entry;
    size_t total = 0;

    remove_locked(inode, name);
    if (state == ENTRY_ABSENT && inode->has_all_xattrs) {
        return true;
    }
    if (size > 0) {
        (void)count_locked(inode, &total);
    }
    if (size > INODE_XATTR_VALUE_MAX || total + size > VALUES_SIZE_MAX) {
        state = ENTRY_NAME;
    }
    size = state == ENTRY_VALUE ? size : 0;
    entry = malloc(sizeof *entry + size + strlen(name) + 1);
    if (entry == nullptr) {
        inode_drop_xattrs_locked(inode);
        return false;
    }
    entry->state = state;
    entry->size = size;
    if (value != nullptr) {
        memcpy(entry->bytes, value, size);
    }
    memcpy(entry->bytes + size, name, strlen(name) + 1);
    entry->next = *seek_locked(inode, name);
    *seek_locked(inode, name) = entry;
    return true;
}

void inode_free_xattrs(struct inode *inode)
{
    while (inode->xattrs != nullptr) {
        struct inode_xattr_entry *next = inode->xattrs->next;

        free(inode->xattrs);
        inode->xattrs = next;
    }
    inode->has_all_xattrs = false;
}

void inode_drop_xattrs_locked(struct inode *inode)
{
    inode_free_xattrs(inode);
    inode->xattrs_changed = ++inode->table->clock;
}

/* ------------------------------------------------------------------ queries */

int inode_xattr(struct inode *inode,
                const char *name,
                uint8_t *value,
                size_t *ret_size)
{
    LOCK_GUARD(&inode->table->lock);
    const struct inode_xattr_entry *entry = find_locked(inode, name);

    if (!inode_is_fresh_locked(inode)) {
        return -EAGAIN;
    }
    if (!inode->attr.has_xattrs ||
        (entry != nullptr ? entry->state == ENTRY_ABSENT
                          : inode->has_all_xattrs)) {
        return -ENODATA;
    }
    if (entry != nullptr && entry->state == ENTRY_VALUE) {
        memcpy(value, entry->bytes, entry->size);
        *ret_size = entry->size;
        return 0;
    }
    return -EAGAIN;
}

bool inode_list_xattrs(struct inode *inode,
                       void (*visit)(void *context, const char *name),
                       void *context)
{
    LOCK_GUARD(&inode->table->lock);
    bool is_known = inode_is_fresh_locked(inode) &&
                    (!inode->attr.has_xattrs || inode->has_all_xattrs);
    const struct inode_xattr_entry *entry =
        visit != nullptr && is_known && inode->attr.has_xattrs ? inode->xattrs
                                                               : nullptr;

    for (; entry != nullptr; entry = entry->next) {
        visit(context, name_of(entry));
    }
    return is_known;
}

/* ------------------------------------------------------------------ changes */

/* Whether the reply to the request of `request_stamp` is still valid. Local
 * changes of an owned inode matter only if they change its xattrs. */
static bool may_cache_locked(const struct inode *inode,
                             inode_stamp request_stamp)
{
    return request_stamp >= inode->xattrs_changed &&
           (inode_is_owned_locked(inode)
                ? inode->n_changing == inode->n_committing
                : inode_is_untouched_locked(inode, request_stamp));
}

void inode_cache_xattr(struct inode *inode,
                       inode_stamp request_stamp,
                       const char *name,
                       const uint8_t *value,
                       size_t size)
{
    size_t total;

    LOCK_GUARD(&inode->table->lock);
    if (may_cache_locked(inode, request_stamp)) {
        if (!inode->has_all_xattrs &&
            count_locked(inode, &total) >= ENTRIES_MAX) {
            inode_free_xattrs(inode);
        }
        (void)put_locked(inode, name,
                         value != nullptr ? ENTRY_VALUE : ENTRY_ABSENT, value,
                         size);
    }
}

static void remove_absent_locked(struct inode *inode)
{
    struct inode_xattr_entry **link = &inode->xattrs;

    while (*link != nullptr) {
        struct inode_xattr_entry *entry = *link;

        if (entry->state == ENTRY_ABSENT) {
            *link = entry->next;
            free(entry);
        } else {
            link = &entry->next;
        }
    }
}

bool inode_lacks_xattrs(struct inode *inode)
{
    LOCK_GUARD(&inode->table->lock);
    return inode_is_fresh_locked(inode) && inode->attr.has_xattrs &&
           !inode->has_all_xattrs;
}

void inode_cache_xattrs(struct inode *inode,
                        inode_stamp request_stamp,
                        const ProtobufCBinaryData *names,
                        const ProtobufCBinaryData *values,
                        size_t n)
{
    LOCK_GUARD(&inode->table->lock);
    if (may_cache_locked(inode, request_stamp)) {
        bool is_complete = true;

        (values != nullptr ? inode_free_xattrs : remove_absent_locked)(inode);
        /* The names are sorted, so each then belongs near the list's head. */
        for (size_t i = n; is_complete && i-- > 0;) {
            char name[NAME_LENGTH_MAX + 1] = "";

            if (names[i].len == 0 || names[i].len > NAME_LENGTH_MAX) {
                is_complete = false;
                break;
            }
            memcpy(name, names[i].data, names[i].len);
            if (values != nullptr) {
                is_complete = put_locked(inode, name, ENTRY_VALUE,
                                         values[i].data, values[i].len);
            } else if (find_locked(inode, name) == nullptr) {
                is_complete = put_locked(inode, name, ENTRY_NAME, nullptr, 0);
            }
        }
        inode->has_all_xattrs = is_complete;
    }
}

int inode_fetch_xattr(struct inode *inode,
                      struct meta_client *meta,
                      const char *name,
                      Gabion__GetXattrReply **ret_reply)
{
    inode_stamp stamp = inode_table_now(inode->table);
    Gabion__GetXattrReply *reply = nullptr;
    int rc = CALL_GET_XATTR(meta_to_inode(meta, inode->ino), &reply,
                            .ino = inode->ino,
                            .name = wire_text(name != nullptr ? name : ""));

    if (rc == 0 && name == nullptr) {
        inode_cache_xattrs(inode, stamp, reply->name, nullptr, reply->n_name);
    } else if (rc == 0) {
        const ProtobufCBinaryData *value = &reply->value;

        inode_cache_xattr(inode, stamp, name,
                          value->len > 0 ? value->data : (const uint8_t *)"",
                          value->len);
    } else if (rc == -ENODATA && name != nullptr) {
        inode_cache_xattr(inode, stamp, name, nullptr, 0);
    }
    if (ret_reply != nullptr) {
        *ret_reply = reply;
    } else {
        gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

void inode_edit_xattr(struct inode *inode,
                      const char *name,
                      const uint8_t *value,
                      size_t size)
{
    LOCK_GUARD(&inode->table->lock);
    if (!inode->attr.has_xattrs) {
        inode_free_xattrs(inode);
        inode->has_all_xattrs = true;
    }
    inode->xattrs_changed = ++inode->table->clock;
    if (inode->has_all_xattrs &&
        put_locked(inode, name, value != nullptr ? ENTRY_VALUE : ENTRY_ABSENT,
                   value, size)) {
        inode->attr.has_xattrs = inode->xattrs != nullptr;
    } else {
        inode_drop_xattrs_locked(inode);
        inode_outdate_attr_locked(inode);
    }
}
