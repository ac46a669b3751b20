/* Fills a frame, usually in two round trips: one for the attributes and layouts
 * of all its files, and one for their data, which is read straight into it. */
#include <errno.h>
#include <sys/param.h>

#include "common/array.h"

#include "client/bulk/gather.h"
#include "transfer/apply/properties.h"
#include "transfer/send/send_impl.h"

constexpr unsigned FIRST_PAGE_EXTENTS = 8;
constexpr unsigned USUAL_RECORDS_SIZE = 256; /* of a part, without its data */
constexpr unsigned NEXT_PAGE_EXTENTS = 256;

/* A frame of this size takes no further node. */
constexpr size_t FULL_SIZE = (size_t)4 << 20;

/* The cluster may move data repeatedly while it is being read. */
constexpr unsigned ATTEMPTS_MAX = 5;

struct filling {
    const struct sender *sender;  /* borrowed */
    struct stream_frame *frame;   /* borrowed */
    Gabion__GetLayoutReply *page; /* owned: of the current node, or NULL */
    size_t extent;                /* those before it have been passed */
    struct gather data;
};

/* ----------------------------------------------------------------- layouts */

static uint64_t end_of(const Gabion__Extent *extent)
{
    return extent->offset + extent->length;
}

static int take_page(struct filling *filling, Gabion__InodeInfo *info)
{
    gabion__get_layout_reply__free_unpacked(filling->page, nullptr);
    filling->page = info->layout;
    filling->extent = 0;
    info->layout = nullptr;
    return -info->error;
}

/* Pass the extents before `offset`. Returns whether the page describes it. */
static bool seek_page(struct filling *filling, uint64_t offset)
{
    const Gabion__GetLayoutReply *page = filling->page;

    if (page == nullptr) {
        return false;
    }
    while (filling->extent < page->n_extent &&
           end_of(page->extent[filling->extent]) <= offset) {
        filling->extent++;
    }
    return filling->extent < page->n_extent || page->end;
}

static int fetch_page(struct filling *filling, uint32_t node, uint64_t offset)
{
    const struct send_config *config = filling->sender->config;
    struct inspection one = { .snapshot = config->snapshot->number,
                              .n_extents = NEXT_PAGE_EXTENTS,
                              .n = 1,
                              .inos = { filling->sender->inodes[node].ino },
                              .offsets = { offset } };
    int rc = inspect_all(bulk_meta(config->client), &one);

    if (rc == 0) {
        rc = take_page(filling, one.infos[0]);
    }
    inspect_clear(&one);
    return rc == 0 && !seek_page(filling, offset) ? -EPROTO : rc;
}

/* The hole or the contiguous data with which a range begins in the page. */
static struct send_range first_run(const struct filling *filling,
                                   struct send_range range)
{
    const Gabion__GetLayoutReply *page = filling->page;
    uint64_t end = range.start;
    size_t i = filling->extent;

    while (i < page->n_extent && page->extent[i]->offset <= end &&
           end < range.end) {
        end = end_of(page->extent[i++]);
    }
    range.is_hole = end == range.start;
    if (range.is_hole) {
        end = i < page->n_extent ? page->extent[i]->offset : UINT64_MAX;
    }
    range.end = MIN(range.end, end);
    return range;
}

/* ----------------------------------------------------------------- records */

static int add_run(struct filling *filling,
                   uint32_t node,
                   struct send_range run)
{
    const Gabion__GetLayoutReply *page = filling->page;
    const struct stream_record record = {
        .kind = run.is_hole ? STREAM_HOLE : STREAM_DATA,
        .node = node,
        .offset = run.start,
        .length = run.end - run.start,
    };
    int rc;

    if (!run.is_hole || !filling->sender->plan.nodes[node].is_new) {
        stream_frame_add(filling->frame, &record);
    }
    rc = filling->frame->has_failed ? -ENOMEM : 0;
    for (size_t i = filling->extent;
         rc == 0 && !run.is_hole && i < page->n_extent &&
         page->extent[i]->offset < run.end;
         i++) {
        const struct gather_range range = {
            run.start, run.end, filling->frame->size - record.length
        };

        rc = gather_add(&filling->data, page, page->extent[i], range);
    }
    return rc;
}

static int add_range(struct filling *filling,
                     uint32_t node,
                     struct send_range range)
{
    int rc = 0;

    if (range.is_hole) {
        return add_run(filling, node, range);
    }
    while (rc == 0 && range.start < range.end) {
        if (seek_page(filling, range.start)) {
            struct send_range run = first_run(filling, range);

            rc = add_run(filling, node, run);
            range.start = run.end;
        } else {
            rc = fetch_page(filling, node, range.start);
        }
    }
    return rc;
}

/* Begin with the first part of a node, which is the result `index`. */
static int begin_node(struct filling *filling,
                      struct inspect_reader *reader,
                      size_t index,
                      const struct send_part *part)
{
    struct properties properties = { 0 };
    int rc = take_page(filling, reader->inspection->infos[index]);

    if (rc == 0 && part->has_properties &&
        (rc = properties_read(reader, index, &properties)) == 0 &&
        (rc = send_carried(filling->sender, reader->inspection->infos[index],
                           &properties.inode.carried)) == 0) {
        stream_frame_add(filling->frame,
                         &(struct stream_record){ .kind = STREAM_INODE,
                                                  .node = part->node,
                                                  .inode = properties.inode });
    }
    properties_clear(&properties);
    return rc;
}

static bool begins_node(const struct send_part *parts, size_t index)
{
    return index == 0 || parts[index].node != parts[index - 1].node;
}

static int add_parts(struct filling *filling,
                     const struct send_part *parts,
                     size_t n,
                     size_t *ret_n)
{
    const struct sender *sender = filling->sender;
    struct inspection all = { .snapshot = sender->config->snapshot->number };
    struct inspect_reader reader = { .meta = bulk_meta(sender->config->client),
                                     .inspection = &all };
    size_t n_begun = 0;
    size_t room = 0;
    int rc;

    for (size_t i = 0; i < n; i++) {
        if (begins_node(parts, i)) {
            all.offsets[all.n] = parts[i].range.start;
            all.inos[all.n++] = sender->inodes[parts[i].node].ino;
        }
        if (parts[i].range.end > 0 && !parts[i].range.is_hole) {
            room += parts[i].range.end - parts[i].range.start;
            all.n_extents = FIRST_PAGE_EXTENTS;
        }
    }
    rc = ARRAY_RESERVE(&filling->frame->bytes, &filling->frame->capacity,
                       room + n * USUAL_RECORDS_SIZE);
    if (rc == 0) {
        rc = inspect_all(reader.meta, &all);
    }
    for (size_t i = 0; rc == 0 && i < n; *ret_n = ++i) {
        if (begins_node(parts, i)) {
            if (filling->frame->size >= FULL_SIZE) {
                break;
            }
            rc = begin_node(filling, &reader, n_begun++, &parts[i]);
        }
        if (rc == 0) {
            rc = add_range(filling, parts[i].node, parts[i].range);
        }
    }
    gabion__get_layout_reply__free_unpacked(filling->page, nullptr);
    inspect_reader_close(&reader);
    inspect_clear(&all);
    return rc;
}

int send_frame(const struct sender *sender,
               const struct send_part *parts,
               size_t n,
               struct stream_frame *frame,
               size_t *ret_n)
{
    int rc = -EIO;

    for (unsigned i = 1; rc == -EIO && i <= ATTEMPTS_MAX; i++) {
        struct filling filling = {
            .sender = sender,
            .frame = frame,
            .data = { .client = sender->config->client,
                      .buffer = &frame->bytes,
                      .will_retry = i < ATTEMPTS_MAX },
        };

        rc = add_parts(&filling, parts, n, ret_n);
        if (rc == 0) {
            rc = gather_read(&filling.data);
        }
        (rc == 0 ? stream_frame_pack : stream_frame_clear)(frame);
        gather_close(&filling.data);
    }
    return rc;
}
