/* Validates the replies of shards, before the caches or the kernel use them. */
#include <string.h>
#include <sys/stat.h>

#include "client/meta/meta_client_internal.h"

static bool is_attr_sane(const Gabion__Attr *attr)
{
    switch (attr->mode & S_IFMT) {
    case S_IFREG:
    case S_IFDIR:
    case S_IFLNK:
    case S_IFIFO:
    case S_IFSOCK:
    case S_IFCHR:
    case S_IFBLK:
        return attr->ino != 0 && attr->size <= INT64_MAX;
    default:
        return false;
    }
}

/* Sane attributes of requested inodes only, in the order of the request. */
static bool are_attrs_sane(const Gabion__AttrReply *reply,
                           const Gabion__GetAttrRequest *request)
{
    size_t n = 0;

    for (size_t i = 0; i < request->n_also && n < reply->n_also; i++) {
        n += reply->also[n]->ino == request->also[i] &&
             is_attr_sane(reply->also[n]);
    }
    return request->awaits_turn ||
           (n == reply->n_also && reply->attr != nullptr &&
            is_attr_sane(reply->attr) && reply->attr->ino == request->ino);
}

/* Whether the kernel can take the entry. Drops the attributes of an inode in
 * another shard, which are not authoritative. */
static bool accept_entry(const struct meta_client *client,
                         uint32_t shard,
                         Gabion__DirEntry *entry)
{
    if (entry->attr != nullptr &&
        (!is_attr_sane(entry->attr) || entry->attr->ino != entry->ino)) {
        return false;
    }
    if (entry->attr != nullptr &&
        meta_client_shard(client, entry->ino) != shard) {
        gabion__attr__free_unpacked(entry->attr, nullptr);
        entry->attr = nullptr;
    }
    return entry->cookie <= INT64_MAX - 2 &&
           (entry->ino == 0) == (entry->cookie == 0) &&
           validate_name(&entry->name, nullptr) == 0;
}

/* accept_entry() for a page, whose cookies must ascend from `after`. */
static bool accept_page(const struct meta_client *client,
                        uint32_t shard,
                        uint64_t after,
                        Gabion__ReadDirReply *page)
{
    bool is_sane = (page->n_entry > 0 || page->end) &&
                   (page->attr == nullptr || is_attr_sane(page->attr));

    for (size_t i = 0; is_sane && i < page->n_entry; i++) {
        is_sane = page->entry[i]->cookie > after &&
                  accept_entry(client, shard, page->entry[i]);
        after = page->entry[i]->cookie;
    }
    for (size_t i = 0; is_sane && i < page->n_changed; i++) {
        is_sane = accept_entry(client, shard, page->changed[i]);
    }
    return is_sane;
}

static bool accept_dir_reply(const struct meta_client *client,
                             const Gabion__ReadDirRequest *request,
                             Gabion__ReadDirReply *reply)
{
    bool is_sane =
        reply->n_entry <= request->limit &&
        (reply->attr == nullptr || reply->attr->ino == request->ino) &&
        accept_page(client, request->shard, request->after, reply);

    for (size_t i = 0; is_sane && i < reply->n_subtree; i++) {
        is_sane = reply->subtree[i]->attr != nullptr &&
                  accept_page(client, request->shard, 0, reply->subtree[i]);
    }
    return is_sane;
}

static bool is_link_sane(const Gabion__ReadLinkReply *reply)
{
    return reply->target.len > 0 && reply->target.len <= SYMLINK_LENGTH_MAX &&
           memchr(reply->target.data, '\0', reply->target.len) == nullptr;
}

static bool is_lock_sane(const Gabion__FindLockReply *reply)
{
    return reply->lock == nullptr || validate_lock(reply->lock, nullptr) == 0;
}

static bool are_xattr_names_sane(const ProtobufCBinaryData *names, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (names[i].len == 0 || names[i].len > NAME_LENGTH_MAX ||
            memchr(names[i].data, '\0', names[i].len) != nullptr) {
            return false;
        }
    }
    return true;
}

static bool is_xattr_sane(const Gabion__GetXattrReply *reply)
{
    for (size_t i = 0; i < reply->n_also; i++) {
        const Gabion__InodeXattrs *all = reply->also[i];

        if (all->n_value != all->n_name ||
            !are_xattr_names_sane(all->name, all->n_name)) {
            return false;
        }
    }
    return are_xattr_names_sane(reply->name, reply->n_name) &&
           reply->value.len <= XATTR_VALUE_MAX;
}

static bool is_layout_sane(const Gabion__GetLayoutReply *reply,
                           const Gabion__GetLayoutRequest *request)
{
    return validate_layout_reply(reply, nullptr) == 0 &&
           is_attr_sane(reply->attr) && reply->n_extent <= request->limit;
}

static bool is_result_sane(const Gabion__OpResult *result)
{
    if (result->error < 0 || result->error >= 4096) {
        return false;
    }
    for (size_t i = 0; i < result->n_attr; i++) {
        /* All zeros: the inode is gone. */
        if (result->attr[i]->ino != 0 && !is_attr_sane(result->attr[i])) {
            return false;
        }
    }
    return true;
}

static bool is_submit_reply_sane(const Gabion__SubmitReply *reply,
                                 const Gabion__SubmitRequest *request)
{
    bool is_sane = reply->n_result == request->n_op;

    for (size_t i = 0; is_sane && i < reply->n_result; i++) {
        is_sane = is_result_sane(reply->result[i]);
    }
    return is_sane;
}

static bool is_bound_sane(const ProtobufCBinaryData *bound)
{
    return bound->len == 0 || (bound->len <= NAME_LENGTH_MAX &&
                               memchr(bound->data, 0, bound->len) == nullptr);
}

static bool is_lookup_sane(const Gabion__AttrReply *reply,
                           const Gabion__LookupRequest *request)
{
    return reply->attr != nullptr
               ? is_attr_sane(reply->attr) && reply->cookie <= INT64_MAX
               : request->wants_next && is_bound_sane(&reply->first_name) &&
                     is_bound_sane(&reply->next_name);
}

bool meta_reply_accept(const struct meta_client *client,
                       const void *request,
                       void *reply)
{
    const ProtobufCMessageDescriptor *type =
        ((const ProtobufCMessage *)request)->descriptor;

    if (type == &gabion__submit_request__descriptor) {
        return is_submit_reply_sane(reply, request);
    }
    if (type == &gabion__lookup_request__descriptor) {
        return is_lookup_sane(reply, request);
    }
    if (type == &gabion__get_attr_request__descriptor) {
        return are_attrs_sane(reply, request);
    }
    if (type == &gabion__get_layout_request__descriptor) {
        return is_layout_sane(reply, request);
    }
    if (type == &gabion__read_dir_request__descriptor) {
        return accept_dir_reply(client, request, reply);
    }
    if (type == &gabion__inspect_request__descriptor) {
        return validate_inspect_reply(request, reply, nullptr) == 0;
    }
    if (type == &gabion__list_by_name_request__descriptor) {
        return validate_list_by_name_reply(request, reply, nullptr) == 0;
    }
    if (type == &gabion__read_link_request__descriptor) {
        return is_link_sane(reply);
    }
    if (type == &gabion__get_xattr_request__descriptor) {
        return is_xattr_sane(reply);
    }
    return type != &gabion__find_lock_request__descriptor ||
           is_lock_sane(reply);
}
