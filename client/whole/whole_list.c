/* Listing a directory by name. */
#include <stdlib.h>
#include <string.h>

#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/whole/whole_impl.h"

static bool needs_query(const Gabion__InodeInfo *entry)
{
    return entry->error == 0 && whole_is_partial(entry) &&
           !S_ISDIR(entry->attr->mode);
}

/* Move the result of a query into the entry, or mark the entry with ENOENT. */
static int take_result(Gabion__InodeInfo *entry, Gabion__InodeInfo *result)
{
    const Gabion__InodeInfo partial = *entry;

    if (result->error == ENOENT) {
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
    result->attr = partial.attr;
    result->annotation = partial.annotation;
    return 0;
}

/* Query the first of `n` entries, and later ones in the same shard. The shard
 * may leave some of them partial. */
static int query_group(struct client *client,
                       Gabion__InodeInfo **entries,
                       size_t n)
{
    uint32_t shard = meta_client_shard(client->meta, entries[0]->attr->ino);
    Gabion__InodeInfo *queried[INSPECT_QUERIES_MAX];
    Gabion__InodeQuery queries[INSPECT_QUERIES_MAX];
    Gabion__InodeQuery *list[INSPECT_QUERIES_MAX] = { NULL };
    size_t n_queries = 0;
    Gabion__InspectReply *reply;
    int rc;

    for (size_t i = 0; i < n && n_queries < INSPECT_QUERIES_MAX; i++) {
        uint64_t ino = entries[i]->attr->ino;

        if (needs_query(entries[i]) &&
            meta_client_shard(client->meta, ino) == shard) {
            gabion__inode_query__init(&queries[n_queries]);
            queries[n_queries].ino = ino;
            list[n_queries] = &queries[n_queries];
            queried[n_queries++] = entries[i];
        }
    }
    rc = meta_client_inspect(client->meta, list, n_queries, &reply);
    if (rc != 0) {
        return rc == -ERR_SLOT_MOVED ? 0 : rc;
    }
    for (size_t i = 0; rc == 0 && i < n_queries; i++) {
        rc = take_result(queried[i], reply->info[i]);
    }
    gabion__inspect_reply__free_unpacked(reply, NULL);
    return rc;
}

/* The entry's inode is gone, but its name may refer to another one by now. */
static int query_name(struct client *client,
                      uint64_t directory,
                      Gabion__InodeInfo *entry)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeInfo *info;
    int rc;

    query.ino = directory;
    query.name = entry->name;
    rc = whole_inspect(client, &query, &info);
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = take_result(entry, info);
    gabion__inode_info__free_unpacked(info, NULL);
    return rc;
}

/* Fetch what the directory's shard does not know about its files. Entries that
 * have been removed meanwhile are left with an error. */
static int complete_entries(struct client *client,
                            uint64_t directory,
                            const Gabion__ListByNameReply *reply)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < reply->n_entry; i++) {
        Gabion__InodeInfo **entry = &reply->entry[i];

        if (needs_query(*entry)) {
            rc = query_group(client, entry, reply->n_entry - i);
        }
        if (rc == 0 && needs_query(*entry)) {
            rc = query_group(client, entry, 1);
        }
        if (rc == 0 && (*entry)->error == ENOENT) {
            rc = query_name(client, directory, *entry);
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

/* Copy the page into a single allocation. */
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
    if (ret_listing->entries == NULL) {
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
    ret_listing->is_end = reply->end;
    return 0;
}

/* Read a page. `request->from` then points to `next`, which receives the lowest
 * string above the page's names. */
static int read_page(struct client *client,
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
    rc = complete_entries(client, request->ino, reply);
    if (rc == 0) {
        rc = copy_page(client, reply, request->annotation_max, ret_listing);
    }
    if (reply->n_entry > 0) {
        ProtobufCBinaryData last = reply->entry[reply->n_entry - 1]->name;

        memcpy(next, last.data, last.len);
        next[last.len] = '\0';
        request->from = wire_bytes(next, last.len + 1);
    }
    gabion__list_by_name_reply__free_unpacked(reply, NULL);
    return rc;
}

/* A string that is longer than any name compares like its start. */
static ProtobufCBinaryData encode_bound(const char *text)
{
    return wire_bytes(text,
                      text != NULL ? strnlen(text, LIST_BOUND_SIZE_MAX) : 0);
}

int fs_whole_list(struct client *client,
                  const struct fs_list_query *query,
                  struct fs_listing *ret_listing)
{
    Gabion__ListByNameRequest request;
    char next[LIST_BOUND_SIZE_MAX];
    int rc;

    memset(ret_listing, 0, sizeof *ret_listing);
    if (query->limit == 0 || query->limit > FS_LIST_LIMIT_MAX) {
        return -EINVAL;
    }
    request = LIST_BY_NAME_REQUEST(.ino = query->directory,
                                   .from = encode_bound(query->from),
                                   .prefix = encode_bound(query->prefix),
                                   .limit = query->limit,
                                   .annotation_max = query->annotation_max);
    do {
        fs_listing_clear(ret_listing);
        rc = read_page(client, &request, next, ret_listing);
    } while (rc == 0 && ret_listing->n_entries == 0 && !ret_listing->is_end);
    return rc;
}

void fs_listing_clear(struct fs_listing *listing)
{
    free(listing->entries);
    memset(listing, 0, sizeof *listing);
}
