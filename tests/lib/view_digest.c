#include "tests/lib/view_digest.h"

#include <errno.h>
#include <sys/stat.h>

#include <check.h>

#include "common/mix64.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_whole.h"

constexpr unsigned PAGE = 3;

/* Each passed assertion of Check costs a system call. */
#define READ(function, view, request, reply)                       \
    do {                                                           \
        (request).snapshot = (view)->snapshot;                     \
        if (function((view)->reader, &(request), &(reply)) != 0 || \
            (reply)->error != 0) {                                 \
            ck_abort_msg(#function " fails in snapshot %d",        \
                         (int)(view)->snapshot);                   \
        }                                                          \
    } while (0)

static void add(uint64_t *digest, uint64_t value)
{
    *digest = mix64(*digest + value + 1);
}

static void add_bytes(uint64_t *digest, const ProtobufCBinaryData *bytes)
{
    add(digest, bytes->len);
    for (size_t i = 0; i < bytes->len; i++) {
        add(digest, bytes->data[i]);
    }
}

static void add_attr(uint64_t *digest, Gabion__Attr *attr)
{
    uint8_t packed[512];

    if (attr != nullptr) {
        attr->atime_ns = 0;
        attr->is_retained = false;
        add_bytes(digest, &(ProtobufCBinaryData){
                              gabion__attr__pack(attr, packed), packed });
    }
}

static void add_info(uint64_t *digest, Gabion__InodeInfo *info)
{
    add_attr(digest, info->attr);
    add(digest, info->content_version);
    add_bytes(digest, &info->name);
    add_bytes(digest, &info->annotation);
}

static void add_inspect(const struct digest_view *view,
                        uint64_t ino,
                        uint64_t *digest)
{
    Gabion__InspectRequest request = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries = &query;
    Gabion__InspectReply *reply;

    query.ino = ino;
    request.query = &queries;
    request.n_query = 1;
    READ(meta_read_inspect, view, request, reply);
    add_info(digest, reply->info[0]);
    gabion__inspect_reply__free_unpacked(reply, nullptr);
}

static void add_xattrs(const struct digest_view *view,
                       uint64_t ino,
                       uint64_t *digest)
{
    Gabion__GetXattrRequest request = GABION__GET_XATTR_REQUEST__INIT;
    Gabion__GetXattrReply *names;

    request.ino = ino;
    READ(meta_read_xattr, view, request, names);
    for (size_t i = 0; i < names->n_name; i++) {
        Gabion__GetXattrReply *reply;

        request.name = names->name[i];
        READ(meta_read_xattr, view, request, reply);
        add_bytes(digest, &request.name);
        add_bytes(digest, &reply->value);
        gabion__get_xattr_reply__free_unpacked(reply, nullptr);
    }
    gabion__get_xattr_reply__free_unpacked(names, nullptr);
}

static void add_listing(const struct digest_view *view,
                        uint64_t ino,
                        bool plus,
                        uint64_t *digest)
{
    Gabion__ReadDirRequest request = GABION__READ_DIR_REQUEST__INIT;

    request.ino = ino;
    request.limit = PAGE;
    request.plus = plus;
    for (bool end = false; !end;) {
        Gabion__ReadDirReply *reply;

        READ(meta_read_dir, view, request, reply);
        for (size_t i = 0; i < reply->n_entry; i++) {
            request.after = reply->entry[i]->cookie;
            add(digest, request.after);
            add(digest, reply->entry[i]->ino);
            add_bytes(digest, &reply->entry[i]->name);
            add_attr(digest, reply->entry[i]->attr);
        }
        end = reply->end;
        gabion__read_dir_reply__free_unpacked(reply, nullptr);
    }
}

static void add_names(const struct digest_view *view,
                      uint64_t ino,
                      uint64_t *digest)
{
    Gabion__ListByNameRequest request = GABION__LIST_BY_NAME_REQUEST__INIT;
    Gabion__LookupRequest lookup = GABION__LOOKUP_REQUEST__INIT;
    Gabion__ListByNameReply *list;

    lookup.parent = request.ino = ino;
    request.limit = 4096;
    READ(meta_read_list_by_name, view, request, list);
    for (size_t i = 0; i < list->n_entry; i++) {
        Gabion__AttrReply *reply;

        add_info(digest, list->entry[i]);
        lookup.name = list->entry[i]->name;
        READ(meta_read_lookup, view, lookup, reply);
        add_attr(digest, reply->attr);
        gabion__attr_reply__free_unpacked(reply, nullptr);
    }
    gabion__list_by_name_reply__free_unpacked(list, nullptr);
}

static void add_extent(const struct digest_view *view,
                       const Gabion__GetLayoutReply *reply,
                       const Gabion__Extent *extent,
                       uint64_t *digest)
{
    struct object_id id = { 0 };

    if (extent->object != 0) {
        object_id_decode(reply->object[extent->object - 1]->id.data, &id);
    }
    for (uint64_t i = 0; i < extent->length; i++) {
        uint64_t at = extent->object_offset + i;

        add(digest, extent->offset + i);
        if (extent->object == 0) {
            add(digest, extent->data.data[i]);
        } else {
            add(digest, view->byte != nullptr ? view->byte(&id, at)
                                              : mix64(id.serial) + at);
        }
    }
}

static void add_data(const struct digest_view *view,
                     uint64_t ino,
                     uint64_t *digest)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;

    request.ino = ino;
    request.limit = PAGE;
    for (bool end = false; !end;) {
        Gabion__GetLayoutReply *reply;

        READ(meta_read_layout, view, request, reply);
        for (size_t i = 0; i < reply->n_extent; i++) {
            add_extent(view, reply, reply->extent[i], digest);
            request.offset =
                reply->extent[i]->offset + reply->extent[i]->length;
        }
        end = reply->end;
        gabion__get_layout_reply__free_unpacked(reply, nullptr);
    }
}

static void add_target(const struct digest_view *view,
                       uint64_t ino,
                       uint64_t *digest)
{
    Gabion__ReadLinkRequest request = GABION__READ_LINK_REQUEST__INIT;
    Gabion__ReadLinkReply *reply;

    request.ino = ino;
    READ(meta_read_link, view, request, reply);
    add_bytes(digest, &reply->target);
    gabion__read_link_reply__free_unpacked(reply, nullptr);
}

static void add_inode(const struct digest_view *view,
                      Gabion__Attr *attr,
                      uint64_t *digest)
{
    add_attr(digest, attr);
    add_inspect(view, attr->ino, digest);
    add_xattrs(view, attr->ino, digest);
    if (S_ISDIR(attr->mode)) {
        add_listing(view, attr->ino, false, digest);
        add_listing(view, attr->ino, true, digest);
        add_names(view, attr->ino, digest);
    } else if (S_ISREG(attr->mode)) {
        add_data(view, attr->ino, digest);
    } else if (S_ISLNK(attr->mode)) {
        add_target(view, attr->ino, digest);
    }
}

uint64_t view_digest(const struct digest_view *view, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    uint64_t digest = 0;
    int rc;

    request.ino = ino;
    request.snapshot = view->snapshot;
    rc = meta_read_attr(view->reader, &request, &reply);
    if (rc != 0) {
        return (uint64_t)-rc;
    }
    if (reply->error == 0 && (reply->attr->nlink > 0 || view->snapshot != 0)) {
        add_inode(view, reply->attr, &digest);
    } else if (reply->error != ENOENT) {
        digest = (uint64_t)reply->error;
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    return digest;
}
