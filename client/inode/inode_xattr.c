/* The cache of short extended attributes, which is tied to the inode's cached
 * attributes. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/inode/inode_impl.h"

#define XATTRS_MAX      8u
#define XATTR_NAME_ROOM 64u

struct inode_xattr_entry {
    char name[XATTR_NAME_ROOM];           /* NUL-terminated */
    uint8_t value[INODE_XATTR_VALUE_MAX]; /* `size` bytes */
    uint16_t size;                        /* of the value */
    bool exists;                          /* false: a cached ENODATA */
};

static struct inode_xattr_entry *find_xattr_locked(struct inode *inode,
                                                   const char *name)
{
    for (uint32_t i = 0; i < inode->n_xattrs; i++) {
        if (strcmp(inode->xattrs[i].name, name) == 0) {
            return &inode->xattrs[i];
        }
    }
    return NULL;
}

void inode_drop_xattrs_locked(struct inode *inode)
{
    inode->n_xattrs = 0;
    inode->xattrs_dropped = ++inode->table->clock;
}

int inode_xattr(struct inode *inode,
                const char *name,
                uint8_t *value,
                size_t *ret_size)
{
    const struct inode_xattr_entry *entry;
    int rc = -EAGAIN;

    (void)pthread_mutex_lock(&inode->table->lock);
    if (!inode_is_fresh_locked(inode)) {
        goto out;
    }
    if (!inode->attr.has_xattrs) {
        rc = -ENODATA;
        goto out;
    }
    entry = find_xattr_locked(inode, name);
    if (entry != NULL && entry->exists) {
        memcpy(value, entry->value, entry->size);
        *ret_size = entry->size;
        rc = 0;
    } else if (entry != NULL) {
        rc = -ENODATA;
    }
out:
    (void)pthread_mutex_unlock(&inode->table->lock);
    return rc;
}

void inode_cache_xattr(struct inode *inode,
                       inode_stamp request_stamp,
                       const char *name,
                       const uint8_t *value,
                       size_t size)
{
    struct inode_xattr_entry *entry;

    if (strlen(name) >= XATTR_NAME_ROOM || size > INODE_XATTR_VALUE_MAX) {
        return;
    }
    (void)pthread_mutex_lock(&inode->table->lock);
    if (inode->xattrs == NULL) {
        inode->xattrs = calloc(XATTRS_MAX, sizeof *inode->xattrs);
    }
    if (inode->xattrs == NULL ||
        !inode_is_untouched_locked(inode, request_stamp) ||
        request_stamp < inode->xattrs_dropped) {
        goto out;
    }
    entry = find_xattr_locked(inode, name);
    if (entry == NULL) {
        if (inode->n_xattrs == XATTRS_MAX) {
            inode->n_xattrs = 0;
        }
        entry = &inode->xattrs[inode->n_xattrs++];
    }
    memset(entry, 0, sizeof *entry);
    memcpy(entry->name, name, strlen(name));
    entry->exists = value != NULL;
    if (value != NULL) {
        memcpy(entry->value, value, size);
        entry->size = (uint16_t)size;
    }
out:
    (void)pthread_mutex_unlock(&inode->table->lock);
}
