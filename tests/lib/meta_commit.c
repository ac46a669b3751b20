#include "tests/lib/meta_commit.h"

#include <stdio.h>

#include <check.h>

#include "common/object_id.h"

void meta_commit_init(struct meta_commit *c,
                      struct meta_fixture *f,
                      size_t n_objects)
{
    c->f = f;
    gabion__commit_writes__init(&c->body);
    for (size_t i = 0; i < n_objects; i++) {
        c->infos[i] = meta_fixture_object(f, 10000, c->ids[i]);
        c->info_pointers[i] = &c->infos[i];
    }
    c->body.n_object = n_objects;
    c->body.object = c->info_pointers;
    c->body.file = c->file_pointers;
}

void meta_commit_add(struct meta_commit *c,
                     uint64_t ino,
                     const struct commit_piece *pieces,
                     size_t n,
                     uint64_t end)
{
    static uint8_t letters[] = "abcdefghijklmnopqrstuvwxyz";
    size_t file = c->body.n_file++;

    gabion__file_write__init(&c->files[file]);
    for (size_t i = 0; i < n; i++) {
        Gabion__Extent *extent = &c->extents[file][i];

        gabion__extent__init(extent);
        extent->offset = pieces[i].offset;
        extent->length = pieces[i].length;
        extent->object = pieces[i].object;
        extent->object_offset = pieces[i].object_offset;
        if (extent->object == 0) {
            extent->data = (ProtobufCBinaryData){ pieces[i].length, letters };
        }
        c->extent_pointers[file][i] = extent;
    }
    c->files[file].ino = ino;
    c->files[file].n_extent = n;
    c->files[file].extent = c->extent_pointers[file];
    c->files[file].end = end;
    c->file_pointers[file] = &c->files[file];
}

int meta_commit_run(struct meta_commit *c)
{
    return meta_fixture_run(c->f, GABION__OP__BODY_COMMIT_WRITES, &c->body)
        ->error;
}

int meta_commit_pieces(struct meta_fixture *f,
                       uint64_t ino,
                       const struct commit_piece *pieces,
                       size_t n)
{
    struct meta_commit c;

    meta_commit_init(&c, f, 1);
    meta_commit_add(&c, ino, pieces, n, 0);
    return meta_commit_run(&c);
}

const char *meta_commit_layout(struct meta_fixture *f, uint64_t ino)
{
    static char text[4096];
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    Gabion__GetLayoutReply *reply;
    size_t used = 0;

    request.ino = ino;
    request.limit = 8192;
    ck_assert_int_eq(meta_read_layout(f->reader, &request, &reply), 0);
    ck_assert_int_eq(reply->error, 0);
    ck_assert(reply->end);
    text[0] = '\0';
    for (size_t i = 0; i < reply->n_extent; i++) {
        const Gabion__Extent *extent = reply->extent[i];
        struct object_id id;

        used += (size_t)snprintf(text + used, sizeof text - used, "%s%d+%d",
                                 i > 0 ? " " : "", (int)extent->offset,
                                 (int)extent->length);
        if (extent->object == 0) {
            used += (size_t)snprintf(text + used, sizeof text - used, "=%.*s",
                                     (int)extent->data.len,
                                     (const char *)extent->data.data);
            if (extent->stream != 0) {
                used += (size_t)snprintf(text + used, sizeof text - used, "~%d",
                                         (int)extent->object_offset);
            }
            continue;
        }
        ck_assert_uint_le(extent->object, reply->n_object);
        object_id_decode(reply->object[extent->object - 1]->id.data, &id);
        used += (size_t)snprintf(text + used, sizeof text - used, "@%d:%d",
                                 (int)id.serial, (int)extent->object_offset);
    }
    gabion__get_layout_reply__free_unpacked(reply, NULL);
    return text;
}

int64_t meta_commit_live(struct meta_fixture *f, uint64_t serial)
{
    char sql[64];

    (void)snprintf(sql, sizeof sql, "SELECT live FROM object WHERE serial=%d",
                   (int)serial);
    return meta_fixture_query(f, sql);
}
