#include "client/fs/fs_encryption.h"

#include "common/object/policy.h"

#include "client/api/plaintext_search.h"
#include "client/fs/fs_impl.h"

/* Bounds a walk along cached parents, which concurrent renames may outdate. */
constexpr unsigned DEPTH_MAX = 4096;

static int get_policy(struct client *client,
                      uint64_t directory,
                      uint32_t *ret_policy)
{
    Gabion__Attr attr;
    int rc = fs_attr_pending(client, directory, &attr);

    *ret_policy = rc == 0 && policy_is_encrypted(attr.policy) ? attr.policy : 0;
    return rc;
}

int fs_encryption_check_link(struct client *client,
                             uint64_t ino,
                             uint64_t directory,
                             uint32_t *ret_policy)
{
    Gabion__Attr attr;
    int rc = get_policy(client, directory, ret_policy);

    if (rc != 0 || *ret_policy == 0) {
        return rc;
    }
    rc = fs_attr_pending(client, ino, &attr);
    return rc == 0 && plaintext_search_matches(&attr) ? -EXDEV : rc;
}

/* The highest of the encrypted directories that lead down to `directory`
 * without a gap, as far as the client can read them; 0 if it is not encrypted.
 */
static uint64_t find_top(struct client *client, uint64_t directory)
{
    uint64_t top = 0;
    Gabion__Attr attr;

    for (unsigned depth = 0;
         depth < DEPTH_MAX && top != inode_number(client->root_inode) &&
         fs_attr_pending(client, directory, &attr) == 0 &&
         policy_is_encrypted(attr.policy);
         depth++) {
        top = directory;
        directory = attr.parent;
    }
    return top;
}

/* A plaintext_search_cb. */
static int refuse(void *, const Gabion__Attr *)
{
    return -EXDEV;
}

/* A directory may have been encrypted without its contents. A move within one
 * encrypted tree brings nothing into that tree, and needs no search. */
static int check_contents(struct client *client,
                          const Gabion__Attr *moved,
                          uint64_t parent,
                          uint64_t directory)
{
    uint64_t top = find_top(client, parent);
    int rc;

    if (top != 0 && top == find_top(client, directory)) {
        return 0;
    }
    rc = leases_flush(client->leases);
    return rc != 0 ? rc
                   : plaintext_search(client->meta, moved, refuse, nullptr);
}

/* A file from before its directory was encrypted can still change its name. */
int fs_encryption_check_rename(struct client *client,
                               struct fs_name from,
                               uint64_t directory,
                               uint32_t *ret_policy)
{
    struct fs_lookup lookup;
    int rc;

    *ret_policy = 0;
    rc = from.parent != directory ? get_policy(client, directory, ret_policy)
                                  : 0;
    if (rc != 0 || *ret_policy == 0) {
        return rc;
    }
    rc = fs_lookup_begin(client, from.parent, from.name, &lookup);
    if (rc != 0) {
        return rc;
    }
    if (plaintext_search_matches(&lookup.attr)) {
        rc = -EXDEV;
    } else if (S_ISDIR(lookup.attr.mode)) {
        rc = check_contents(client, &lookup.attr, from.parent, directory);
    }
    inode_put(lookup.inode);
    return rc;
}
