#include "storaged/meta/jobs/inline_copy.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/ino.h"
#include "common/crypto/inline_cipher.h"
#include "common/object/policy.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/query/meta_read.h"

/* Extents that are read at a time. */
constexpr unsigned PORTION = 256;

static bool is_wrong(const struct meta_rewrite_item *note,
                     const Gabion__Extent *extent)
{
    return extent->object == 0 &&
           (extent->stream != 0) != policy_is_encrypted(note->policy);
}

/* Encrypt the bytes, or decrypt them. */
static int change(struct key_ring *keys, uint64_t ino, Gabion__Extent *extent)
{
    struct inline_position place = { extent->stream, extent->object_offset };
    uint8_t *data = extent->data.data;
    int rc;

    if (extent->stream == 0) {
        rc = inline_encrypt(keys, ino_realm(ino), data, extent->data.len, data,
                            &place);
    } else {
        rc = inline_decrypt(keys, ino_realm(ino), &place, data,
                            extent->data.len, data);
        place = (struct inline_position){ 0 };
    }
    extent->stream = place.stream;
    extent->object_offset = place.position;
    return rc;
}

/* An empty commit for one file, on the heap. NULL: out of memory. */
static Gabion__CommitWrites *new_commit(size_t n_extents)
{
    Gabion__CommitWrites *commit = malloc(sizeof *commit);
    Gabion__FileWrite **files = malloc(sizeof(Gabion__FileWrite *));
    Gabion__FileWrite *file = malloc(sizeof *file);
    Gabion__Extent **extents = calloc(n_extents + 1, sizeof(Gabion__Extent *));

    if (commit == nullptr || files == nullptr || file == nullptr ||
        extents == nullptr) {
        free(commit);
        free(files);
        free(file);
        free(extents);
        return nullptr;
    }
    gabion__commit_writes__init(commit);
    gabion__file_write__init(file);
    file->extent = extents;
    files[0] = file;
    commit->file = files;
    commit->n_file = 1;
    return commit;
}

/* Move the extents that are wrong from the layout to the commit. */
static int take_extents(const struct meta_rewrite_item *note,
                        struct key_ring *keys,
                        Gabion__GetLayoutReply *layout,
                        Gabion__FileWrite *file)
{
    size_t n_left = 0;
    int rc = 0;

    for (size_t i = 0; i < layout->n_extent; i++) {
        Gabion__Extent *extent = layout->extent[i];

        if (is_wrong(note, extent)) {
            file->extent[file->n_extent++] = extent;
            rc = rc == 0 ? change(keys, note->ino, extent) : rc;
        } else {
            layout->extent[n_left++] = extent;
        }
    }
    layout->n_extent = n_left;
    return rc;
}

/* The next portion of the layout that has extents which are wrong. */
static int find_layout(struct meta_reader *reader,
                       const struct meta_rewrite_item *note,
                       uint64_t *offset,
                       Gabion__GetLayoutReply **ret_layout)
{
    Gabion__GetLayoutRequest request =
        GET_LAYOUT_REQUEST(.ino = note->ino, .limit = PORTION);
    bool is_end = false;

    while (!is_end) {
        Gabion__GetLayoutReply *layout;
        bool has_wrong = false;
        int rc;

        request.offset = *offset;
        rc = meta_read_layout(reader, &request, &layout);
        if (rc != 0) {
            return rc;
        }
        for (size_t i = 0; i < layout->n_extent; i++) {
            *offset = layout->extent[i]->offset + layout->extent[i]->length;
            has_wrong = has_wrong || is_wrong(note, layout->extent[i]);
        }
        if (has_wrong) {
            *ret_layout = layout;
            return 0;
        }
        is_end = layout->end || layout->n_extent == 0;
        gabion__get_layout_reply__free_unpacked(layout, nullptr);
    }
    return -ENOENT;
}

int inline_copy_make(struct meta_reader *reader,
                     const struct meta_rewrite_item *note,
                     struct key_ring *keys,
                     uint64_t *offset,
                     Gabion__CommitWrites **ret_commit)
{
    Gabion__GetLayoutReply *layout = nullptr;
    Gabion__CommitWrites *commit;
    int rc = find_layout(reader, note, offset, &layout);

    if (rc != 0) {
        return rc;
    }
    commit = new_commit(layout->n_extent);
    if (commit != nullptr) {
        commit->file[0]->ino = note->ino;
        commit->file[0]->is_copy = true;
        commit->file[0]->known_version = layout->attr->data_version;
        rc = take_extents(note, keys, layout, commit->file[0]);
    }
    gabion__get_layout_reply__free_unpacked(layout, nullptr);
    if (commit == nullptr || rc != 0) {
        gabion__commit_writes__free_unpacked(commit, nullptr);
        return rc != 0 ? rc : -ENOMEM;
    }
    *ret_commit = commit;
    return 0;
}
