/* ListMultipartUploads.
 *
 * The directories of uploads are in the order of their keys, except among long
 * keys that have the same stem (see upload_name.h). The handler therefore keeps
 * the lowest items that it has seen in a sorted array, and reads on until the
 * array is full and no later name can precede its last item. */
#include <errno.h>
#include <string.h>

#include "gateway/bucket/dir_scan.h"
#include "gateway/bucket/page.h"
#include "gateway/bucket/upload_dirs.h"
#include "gateway/http/text.h"
#include "gateway/multipart/handlers.h"
#include "gateway/multipart/upload.h"
#include "gateway/protocol/reply.h"

struct item {
    const char *key;
    char id[UPLOAD_ID_TEXT_SIZE]; /* "" for a common prefix */
    const struct upload *upload;  /* NULL for a common prefix */
};

/* Everything is in the request's arena. */
struct upload_page {
    struct s3_request *request;
    struct page_query query;
    const char *from;     /* the lowest key to list */
    const char *after_id; /* of that key, list only ids above this */
    /* Ascending. One item beyond the limit shows that the page is truncated. */
    struct item *items;
    size_t n_items;
};

static bool is_full(const struct upload_page *page)
{
    return page->n_items > page->query.n_items_max;
}

static int compare_item(const struct item *item,
                        const char *key,
                        const char *id)
{
    int order = strcmp(item->key, key);

    return order != 0 ? order : strcmp(item->id, id);
}

/* Insert an item unless it is present or too high. In a full page it displaces
 * the highest one. */
static void insert(struct upload_page *page, const struct item *item)
{
    size_t index = page->n_items;
    int order = 1;

    while (index > 0 && (order = compare_item(&page->items[index - 1],
                                              item->key, item->id)) > 0) {
        index--;
    }
    if (order == 0 || index > page->query.n_items_max) {
        return;
    }
    if (!is_full(page)) {
        page->n_items++;
    }
    memmove(&page->items[index + 1], &page->items[index],
            (page->n_items - index - 1) * sizeof *item);
    page->items[index] = *item;
}

/* Add an open upload or its common prefix, if it belongs to the page. */
static void consider(struct upload_page *page,
                     struct dir_scan *scan,
                     const struct upload *upload)
{
    struct arena *arena = page->request->arena;
    const char *prefix = page->query.prefix;
    const char *key = upload->record->key;
    size_t common_size = page_common_size(&page->query, key);
    struct item item = { .key = key, .upload = upload };

    upload_id_format(upload->id, item.id);
    if (!text_starts_with(key, prefix) || !page_can_list(&page->query, key) ||
        compare_item(&item, page->from, page->after_id) <= 0) {
        return;
    }
    if (common_size > 0) {
        const char *after = page_after_prefix(arena, key, common_size);
        struct upload_name next = upload_name_stem(after);

        item = (struct item){ .key = arena_copy(arena, key, common_size) };
        dir_scan_seek(scan, next.text);
    }
    insert(page, &item);
}

static int visit(struct upload_page *page,
                 struct dir_scan *scan,
                 const struct fs_list_entry *entry)
{
    struct arena *arena = page->request->arena;
    struct upload *upload = ARENA_NEW(arena, struct upload, 1);
    int rc = upload_from_entry(arena, scan->directory, entry, upload);

    if (rc == 0 && upload->record != nullptr) {
        consider(page, scan, upload);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Whether the uploads from this name on come after a full page. */
static bool is_beyond(const struct upload_page *page, const char *name)
{
    const char *last;

    if (!is_full(page)) {
        return false;
    }
    last = page->items[page->n_items - 1].key;
    return strlen(last) < UPLOAD_STEM_SIZE_MAX ||
           upload_name_is_above(name, last);
}

static int fill(struct upload_page *page)
{
    struct s3_request *request = page->request;
    struct upload_name prefix = upload_name_stem(page->query.prefix);
    struct upload_name from = upload_name_stem(page->from);
    struct dir_scan scan = {
        .client = request->store->client,
        .prefix = prefix.text,
        .describes_directories = true,
    };
    const struct fs_list_entry *entry;
    struct upload_id id;
    int rc = bucket_find_reserved(request->store, request->bucket->info.ino,
                                  UPLOAD_DIRS_NAME, &scan.directory);

    if (strlen(page->from) < UPLOAD_STEM_SIZE_MAX &&
        upload_id_parse(page->after_id, &id)) {
        from = upload_name_of(page->from, id);
    }
    dir_scan_seek(&scan, from.text);
    while (rc == 0 && (entry = dir_scan_next(&scan)) != nullptr &&
           !is_beyond(page, entry->name)) {
        rc = visit(page, &scan, entry);
    }
    rc = dir_scan_close(&scan, rc);
    return rc == -ENOENT ? 0 : rc;
}

static void add_items(struct xml_writer *xml, const struct upload_page *page)
{
    const struct item *end = page->items + page->n_items;

    if (is_full(page)) {
        end--;
    }
    xml_add_bool(xml, "IsTruncated", is_full(page));
    if (end > page->items) {
        page_add_key(xml, &page->query, "NextKeyMarker", end[-1].key);
        xml_add(xml, "NextUploadIdMarker", end[-1].id);
    }
    for (const struct item *item = page->items; item < end; item++) {
        if (item->upload != nullptr) {
            xml_open(xml, "Upload");
            page_add_key(xml, &page->query, "Key", item->key);
            xml_add(xml, "UploadId", item->id);
            xml_add_date(xml, "Initiated", item->upload->record->initiated_ns);
            upload_add_xml(xml, page->request, item->upload);
            xml_close(xml);
        }
    }
    for (const struct item *item = page->items; item < end; item++) {
        if (item->upload == nullptr) {
            page_add_common_prefix(xml, &page->query, item->key);
        }
    }
}

enum s3_error handle_list_multipart_uploads(struct s3_request *request)
{
    const char *key = page_param(request, "key-marker");
    const char *id = page_param(request, "upload-id-marker");
    struct upload_page page = { .request = request,
                                .from = key,
                                .after_id = id };
    struct xml_writer xml;
    enum s3_error error = page_parse_query(request, "max-uploads", &page.query);
    int rc;

    if (error != S3_OK) {
        return error;
    }
    if (id[0] == '\0' || page_common_size(&page.query, key) > 0) {
        page.from = page_after_marker(request->arena, &page.query, key);
        page.after_id = "";
    }
    page.items =
        ARENA_NEW(request->arena, struct item, page.query.n_items_max + 1);
    rc = page.query.n_items_max > 0 ? fill(&page) : 0;
    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }

    xml_begin(&xml, request->arena, "ListMultipartUploadsResult");
    xml_add(&xml, "Bucket", request->bucket->name);
    page_add_key(&xml, &page.query, "Prefix", page.query.prefix);
    page_add_key(&xml, &page.query, "KeyMarker", key);
    xml_add(&xml, "UploadIdMarker", id);
    page_add_query(&xml, &page.query, "MaxUploads");
    add_items(&xml, &page);
    return s3_reply_xml(request, &xml);
}
