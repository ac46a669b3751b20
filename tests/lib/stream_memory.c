#include "tests/lib/stream_memory.h"

#include <assert.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "proto/wire.h"

static void must(int rc)
{
    assert(rc == 0);
}

static int append(void *context,
                  const void *data,
                  size_t size,
                  const struct stream_mark *mark,
                  struct errmsg *)
{
    struct stream_memory *memory = context;

    assert(size <= sizeof memory->bytes - memory->size);
    assert(memory->n_ends < sizeof memory->ends / sizeof *memory->ends);
    memcpy(memory->bytes + memory->size, data, size);
    memory->size += size;
    if (mark != nullptr) {
        memory->marks[memory->n_ends] = *mark;
    }
    memory->ends[memory->n_ends++] = memory->size;
    return 0;
}

static int take(void *context,
                void *data,
                size_t size,
                size_t *ret_size,
                struct errmsg *)
{
    struct stream_memory *memory = context;

    *ret_size = MIN(MIN(size, 50), memory->size - memory->offset);
    memcpy(data, memory->bytes + memory->offset, *ret_size);
    memory->offset += *ret_size;
    return 0;
}

struct stream_sink stream_memory_sink(struct stream_memory *memory)
{
    return (struct stream_sink){ append, memory };
}

struct stream_source stream_memory_source(struct stream_memory *memory)
{
    memory->offset = 0;
    return (struct stream_source){ take, memory };
}

static void make_plan(struct stream_plan *plan)
{
    static const struct stream_node nodes[] = {
        { .type = S_IFDIR, .has_contents = true },
        { .type = S_IFDIR },
        { .type = S_IFDIR, .is_new = true, .has_contents = true, .slot = 7 },
        { .type = S_IFLNK,
          .is_new = true,
          .has_contents = true,
          .target = ".." },
        { .type = S_IFDIR },
        { .type = S_IFREG, .has_contents = true },
    };
    static const struct stream_name names[] = {
        { .text = { "a", "b" }, .parent = { 0, EXAMPLE_DIRECTORY } },
        { .text = { nullptr, "d" } },
        { .text = { nullptr, "s" } },
        { .text = { "r", nullptr } },
        { .text = { "f", "f" },
          .parent = { EXAMPLE_MOVED, EXAMPLE_MOVED },
          .stays = true },
        { .text = { nullptr, "g" } },
    };

    must(stream_plan_add_node(plan, nodes[EXAMPLE_ROOT]));
    for (size_t i = 1; i <= EXAMPLE_FILE; i++) {
        must(stream_plan_add_node(plan, nodes[i]));
        must(stream_plan_add_name(plan, names[i - 1]));
    }
    must(stream_plan_add_name(plan, names[EXAMPLE_FILE]));
}

void stream_example_init(struct stream_example *example)
{
    static const uint8_t data[300] = "confidential";
    static struct stream_xattr xattr;
    struct stream_record *records = example->records;

    xattr = (struct stream_xattr){ wire_text("user.a"), wire_text("value") };
    *example = (struct stream_example){
        .header = { .origin = 2, .base_origin = 1, .name = "two" },
        .plan.numbering = 77,
        .n_records = 6,
    };
    make_plan(&example->plan);
    records[1].node = EXAMPLE_DIRECTORY;
    records[2].node = EXAMPLE_SYMLINK;
    records[3].node = EXAMPLE_FILE;
    records[3].inode = (struct stream_inode){ .mode = 04755,
                                              .size = 1000,
                                              .mtime_ns = -1,
                                              .xattrs = &xattr,
                                              .n_xattrs = 1 };
    records[4] =
        (struct stream_record){ STREAM_DATA, EXAMPLE_FILE, .offset = 100,
                                .length = sizeof data, .data = data };
    records[5] = (struct stream_record){ STREAM_HOLE, EXAMPLE_FILE,
                                         .offset = 400, .length = 600 };
}

void stream_example_finish(const struct stream_example *example,
                           size_t first,
                           struct stream_writer *writer)
{
    for (size_t i = first; i < example->n_records; i++) {
        const struct stream_record *record = &example->records[i];
        const struct stream_position next = { record->node,
                                              record->offset + record->length };
        struct stream_frame frame = { 0 };

        stream_frame_add(&frame, record);
        must(stream_writer_put(writer, &frame,
                               next.offset > 0 ? &next : nullptr));
    }
    must(stream_writer_end(writer));
}

void stream_example_write(const struct stream_example *example,
                          const struct stream_key *key,
                          struct stream_memory *memory)
{
    struct stream_writer *writer;

    memory->size = 0;
    memory->n_ends = 0;
    must(stream_writer_new(stream_memory_sink(memory), key, &writer, nullptr));
    must(stream_writer_header(writer, &example->header));
    must(stream_writer_plan(writer, &example->plan));
    stream_example_finish(example, 0, writer);
    stream_writer_free(writer);
}
