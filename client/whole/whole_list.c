/* Listing a directory by name. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/name/inspect_cache.h"
#include "client/whole/whole_impl.h"

static bool needs_query(const struct fs_list_query *query,
                        const Gabion__InodeInfo *entry)
{
    char name[NAME_LENGTH_MAX + 1];

    if (entry->error != 0 || !whole_is_partial(entry)) {
        return false;
    }
    if (query->needs_info == nullptr) {
        return !S_ISDIR(entry->attr->mode);
    }
    memcpy(name, entry->name.data, entry->name.len);
    name[entry->name.len] = '\0';
    return query->needs_info(query->context, name, entry->attr->mode);
}

/* Move the result of a query into the entry, or mark the entry with ENOENT. */
static int take_result(Gabion__InodeInfo *entry, Gabion__InodeInfo *result)
{
    const Gabion__InodeInfo partial = *entry;

    if (result->error == ENOENT ||
        (result->error == 0 && S_ISDIR(result->attr->mode) &&
         result->attr->nlink == 0)) {
        entry->error = ENOENT;
        return 0;
    }
    if (result->error != 0) {
        return result->error == EAGAIN ? 0 : -result->error;
    }
    entry->error = 0;
    entry->attr = result->attr;
    entry->content_version = result->content_version;
    entry->annotation = result->annotation;
    entry->retention = result->retention;
    result->attr = partial.attr;
    result->retention = partial.retention;
    result->annotation = partial.annotation;
    return 0;
}

/* Complete the entry from the cache, or else prepare its query. */
static bool take_cached(struct client *client,
                        Gabion__InodeInfo *entry,
                        Gabion__InodeQuery *ret_query)
{
    Gabion__InodeInfo *cached = nullptr;
    bool is_taken;

    gabion__inode_query__init(ret_query);
    ret_query->ino = entry->attr->ino;
    if (client->inspected != nullptr && S_ISDIR(entry->attr->mode)) {
        ret_query->name = wire_text(INSPECT_CACHE_SELF);
        cached = inspect_cache_find(client->inspected, ret_query);
    }
    ret_query->declines_lease = !ret_query->wants_lease;
    is_taken = cached != nullptr && take_result(entry, cached) == 0;
    gabion__inode_info__free_unpacked(cached, nullptr);
    return is_taken;
}

/* Query the `n` entries that need it. Their shards may leave some partial. */
static int query_numbers(struct client *client,
                         const struct fs_list_query *query,
                         Gabion__InodeInfo *const *entries,
                         size_t n)
{
    Gabion__InodeQuery *queries = calloc(n, sizeof *queries);
    Gabion__InodeInfo **results = calloc(n, sizeof(Gabion__InodeInfo *));
    Gabion__InodeInfo **queried = calloc(n, sizeof(Gabion__InodeInfo *));
    int rc = queries != nullptr && results != nullptr && queried != nullptr
                 ? 0
                 : -ENOMEM;
    inode_stamp stamp = inode_table_now(client->inodes);
    size_t n_queries = 0;

    for (; rc == 0 && n > 0; entries++) {
        if (!needs_query(query, *entries)) {
            continue;
        }
        n--;
        if (!take_cached(client, *entries, &queries[n_queries])) {
            queried[n_queries++] = *entries;
        }
    }
    if (n_queries > 0) {
        rc = meta_client_inspect_all(client->meta, queries, n_queries, results);
    }
    for (size_t i = 0; i < n_queries; i++) {
        if (rc == 0 && results[i] != nullptr) {
            if (queries[i].wants_lease && results[i]->error == 0) {
                inspect_cache_put(client->inspected, &queries[i], results[i],
                                  stamp);
            }
            rc = take_result(queried[i], results[i]);
        }
        gabion__inode_info__free_unpacked(results[i], nullptr);
    }
    free(queried);
    free(results);
    free(queries);
    return rc;
}

/* Query the entry alone, which waits for leases and moves: by its number, or
 * by its name in `directory` unless that is 0. */
static int query_alone(struct client *client,
                       uint64_t directory,
                       Gabion__InodeInfo *entry)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeInfo *info;
    int rc;

    query.ino = directory != 0 ? directory : entry->attr->ino;
    query.name = directory != 0 ? entry->name : wire_text("");
    rc = whole_inspect(client, &query, &info);
    if (rc != 0) {
        entry->error = ENOENT;
        return rc == -ENOENT ? 0 : rc;
    }
    rc = take_result(entry, info);
    gabion__inode_info__free_unpacked(info, nullptr);
    return rc;
}

/* Fetch what the directory's shard does not know about its entries. Those that
 * have been removed meanwhile are left with an error. */
static int complete_entries(struct client *client,
                            const struct fs_list_query *query,
                            const Gabion__ListByNameReply *reply)
{
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < reply->n_entry; i++) {
        n += needs_query(query, reply->entry[i]);
    }
    rc = n > 0 ? query_numbers(client, query, reply->entry, n) : 0;
    for (size_t i = 0; rc == 0 && i < reply->n_entry; i++) {
        Gabion__InodeInfo *entry = reply->entry[i];

        if (needs_query(query, entry)) {
            rc = query_alone(client, 0, entry);
        }
        /* The inode is gone, but its name may refer to another one by now. */
        if (rc == 0 && entry->error == ENOENT) {
            rc = query_alone(client, query->directory, entry);
        }
    }
    return rc;
}

static size_t annotation_size(const Gabion__InodeInfo *entry, uint32_t max)
{
    return max != 0 && entry->annotation.len > max ? max
                                                   : entry->annotation.len;
}

/* Append a copy of the entry, with its bytes at `space`. Returns their end. */
static char *add_entry(const struct client *client,
                       const Gabion__InodeInfo *from,
                       size_t size,
                       char *space,
                       struct fs_listing *listing)
{
    struct fs_list_entry *to = &listing->entries[listing->n_entries++];

    to->name = space;
    space = mempcpy(space, from->name.data, from->name.len);
    *space++ = '\0';
    to->info = whole_info(client, from);
    to->info.annotation = (struct fs_annotation){ (uint8_t *)space, size };
    to->is_annotation_cut =
        from->is_annotation_cut || size < from->annotation.len;
    return size > 0 ? mempcpy(space, from->annotation.data, size) : space;
}

/* Copy the entries into a single allocation, and take over the directory's
 * annotation. */
static int copy_page(const struct client *client,
                     const Gabion__ListByNameReply *reply,
                     uint32_t annotation_max,
                     struct fs_listing *ret_listing)
{
    size_t size = (reply->n_entry + 1) * sizeof(struct fs_list_entry);
    char *space;

    for (size_t i = 0; i < reply->n_entry; i++) {
        size += reply->entry[i]->name.len + 1 +
                annotation_size(reply->entry[i], annotation_max);
    }
    ret_listing->entries = malloc(size);
    if (ret_listing->entries == nullptr) {
        return -ENOMEM;
    }
    space = (char *)&ret_listing->entries[reply->n_entry];
    for (size_t i = 0; i < reply->n_entry; i++) {
        const Gabion__InodeInfo *entry = reply->entry[i];

        if (entry->error == 0) {
            space =
                add_entry(client, entry, annotation_size(entry, annotation_max),
                          space, ret_listing);
        }
    }
    if (reply->directory != nullptr) {
        ret_listing->directory = whole_info(client, reply->directory);
        reply->directory->annotation = (ProtobufCBinaryData){ 0 };
    }
    ret_listing->is_end = reply->end;
    return 0;
}

/* Read a page. `request->from` then points to `next`, which receives the lowest
 * string above the page's names. */
static int read_page(struct client *client,
                     const struct fs_list_query *query,
                     Gabion__ListByNameRequest *request,
                     char next[LIST_BOUND_SIZE_MAX],
                     struct fs_listing *ret_listing)
{
    Gabion__ListByNameReply *reply;
    int rc = leases_flush(client->leases);

    if (rc == 0) {
        rc = call_list_by_name(meta_to_inode(client->meta, request->ino),
                               request, &reply);
    }
    if (rc != 0) {
        return rc;
    }
    rc = complete_entries(client, query, reply);
    if (rc == 0) {
        rc = copy_page(client, reply, request->annotation_max, ret_listing);
    }
    if (reply->n_entry > 0) {
        ProtobufCBinaryData last = reply->entry[reply->n_entry - 1]->name;

        memcpy(next, last.data, last.len);
        next[last.len] = '\0';
        request->from = wire_bytes(next, last.len + 1);
    }
    gabion__list_by_name_reply__free_unpacked(reply, nullptr);
    return rc;
}

/* A string that is longer than any name compares like its start. */
static ProtobufCBinaryData encode_bound(const char *text)
{
    return wire_bytes(text,
                      text != nullptr ? strnlen(text, LIST_BOUND_SIZE_MAX) : 0);
}

static Gabion__ListByNameRequest encode_query(const struct fs_list_query *query)
{
    return LIST_BY_NAME_REQUEST(.ino = query->directory,
                                .from = encode_bound(query->from),
                                .prefix = encode_bound(query->prefix),
                                .limit = query->limit,
                                .wants_directory = query->wants_directory,
                                .annotation_max = query->annotation_max);
}

int fs_whole_list(struct client *client,
                  const struct fs_list_query *query,
                  struct fs_listing *ret_listing)
{
    Gabion__ListByNameRequest request = encode_query(query);
    char next[LIST_BOUND_SIZE_MAX];
    int rc;

    memset(ret_listing, 0, sizeof *ret_listing);
    if (query->limit == 0 || query->limit > FS_LIST_LIMIT_MAX) {
        return -EINVAL;
    }
    do {
        fs_listing_clear(ret_listing);
        rc = read_page(client, query, &request, next, ret_listing);
    } while (rc == 0 && ret_listing->n_entries == 0 && !ret_listing->is_end);
    return rc;
}

void fs_whole_list_ahead(struct client *client,
                         const struct fs_list_query *query,
                         const uint64_t *directories,
                         size_t n,
                         struct fs_listing *ret_listings)
{
    Gabion__ListByNameRequest requests[FS_LIST_AHEAD_MAX];
    Gabion__ListByNameReply *replies[FS_LIST_AHEAD_MAX] = { nullptr };
    struct fs_list_query each = *query;
    int rc = leases_flush(client->leases);

    assert(n > 0 && n <= FS_LIST_AHEAD_MAX);
    memset(ret_listings, 0, n * sizeof *ret_listings);
    for (size_t i = 0; i < n; i++) {
        each.directory = directories[i];
        requests[i] = encode_query(&each);
    }
    if (rc == 0) {
        meta_client_list_all(client->meta, requests, n, replies);
    }
    for (size_t i = 0; i < n; i++) {
        struct fs_listing *page = &ret_listings[i];

        each.directory = directories[i];
        if (rc == 0 && replies[i] != nullptr) {
            rc = complete_entries(client, &each, replies[i]);
            rc = rc != 0
                     ? rc
                     : copy_page(client, replies[i], each.annotation_max, page);
        }
        if (page->n_entries == 0 && !page->is_end) {
            fs_listing_clear(page);
        }
        gabion__list_by_name_reply__free_unpacked(replies[i], nullptr);
    }
}

void fs_listing_clear(struct fs_listing *listing)
{
    fs_info_clear(&listing->directory);
    free(listing->entries);
    memset(listing, 0, sizeof *listing);
}
