#include "tests/lib/archive_fixture.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <check.h>

#include "transfer/archive/part_writer.h"
#include "transfer/stream/stream_plan.h"
#include "transfer/stream/stream_writer.h"

constexpr int PART_SIZE = 128;

struct archive archive;
struct errmsg msg;

static char folder[64];
static int previous_folder;
static struct store *store;

void archive_fixture_setup(void)
{
    const struct store_config config = { .location = "store", .creates = true };

    (void)snprintf(folder, sizeof folder, "/tmp/gabion-archive.XXXXXX");
    previous_folder = open(".", O_PATH);
    ck_assert(mkdtemp(folder) != nullptr && chdir(folder) == 0);
    ck_assert_int_eq(store_connect(&config, &store, &msg), 0);
    archive_fixture_reload();
}

void archive_fixture_teardown(void)
{
    char command[sizeof folder + 8];

    archive_close(&archive);
    store_disconnect(store);
    ck_assert(fchdir(previous_folder) == 0 && close(previous_folder) == 0);
    (void)snprintf(command, sizeof command, "rm -r %s", folder);
    ck_assert_int_eq(system(command), 0); // NOLINT(concurrency-mt-unsafe)
}

void archive_fixture_reload(void)
{
    archive_close(&archive);
    ck_assert_msg(archive_init(&archive, store, &msg) == 0, "%s", msg.text);
}

static void add_node(const struct sample_node *sample,
                     struct stream_plan *plan,
                     struct stream_frame *frame)
{
    bool is_root = plan->n_nodes == 0;
    size_t size = S_ISREG(sample->type) && sample->text != nullptr
                      ? strlen(sample->text)
                      : 0;
    const struct stream_node node = {
        .type = sample->type,
        .target = S_ISLNK(sample->type) ? sample->text : nullptr,
        .is_new = !is_root && sample->base == nullptr,
        .has_contents = is_root || sample->goal != nullptr
    };
    const struct stream_name name = { .text = { sample->base, sample->goal },
                                      .parent = { sample->parent,
                                                  sample->parent } };
    struct stream_record record = {
        .kind = STREAM_INODE,
        .node = (uint32_t)plan->n_nodes,
        .inode = { .mode = 0751,
                   .uid = geteuid(),
                   .gid = getegid(),
                   .size = size,
                   .mtime_ns = 1000000000 },
        .length = size,
        .data = (const uint8_t *)sample->text,
    };

    ck_assert_int_eq(stream_plan_add_node(plan, node), 0);
    ck_assert(is_root || stream_plan_add_name(plan, name) == 0);
    if (node.has_contents) {
        stream_frame_add(frame, &record);
    }
    if (size > 0) {
        record.kind = STREAM_DATA;
        stream_frame_add(frame, &record);
    }
}

static int write_stream(struct stream_sink sink,
                        const struct stream_header *header,
                        const struct sample_node *nodes)
{
    struct stream_frame frame = { 0 };
    struct stream_plan plan = { .numbering = 1 };
    struct stream_position end = { 0 };
    struct stream_writer *writer;
    int rc;

    add_node(&(struct sample_node){ .type = S_IFDIR }, &plan, &frame);
    for (; nodes->type != 0; nodes++) {
        add_node(nodes, &plan, &frame);
    }
    end.node = (uint32_t)plan.n_nodes;
    ck_assert_int_eq(stream_writer_new(sink, nullptr, &writer, &msg), 0);
    rc = stream_writer_header(writer, header);
    rc = rc != 0 ? rc : stream_writer_plan(writer, &plan);
    rc = rc != 0 ? rc : stream_writer_put(writer, &frame, &end);
    rc = rc != 0 ? rc : stream_writer_end(writer);
    stream_writer_free(writer);
    stream_frame_clear(&frame);
    stream_plan_close(&plan);
    return rc;
}

int archive_fixture_add(bool is_full, const struct sample_node *nodes)
{
    struct backup backup = {
        .manifest = { .id = { 1, 7 }, .name = "s", .path = "/top" }
    };
    struct stream_header header = { .name = "s", .path = "/top" };
    struct part_writer *writer;
    int rc;

    if (archive.n_backups > 0) {
        backup.manifest.id.number +=
            archive.backups[archive.n_backups - 1].manifest.id.number;
    }
    header.origin = backup.manifest.origin = backup.manifest.id.number;
    if (!is_full) {
        ck_assert_int_eq(archive_find(&archive, nullptr, &backup.base, &msg),
                         0);
        backup.manifest.base = backup.base->manifest.id;
        header.base_origin = backup.base->manifest.origin;
        header.base_name[0] = 's';
    }
    ck_assert_int_eq(part_writer_new(&archive, &backup, PART_SIZE, &writer), 0);
    rc = write_stream(part_writer_sink(writer), &header, nodes);
    rc = rc != 0 ? rc : part_writer_finish(writer, &msg);
    part_writer_free(writer);
    manifest_close(&backup.manifest);
    archive_fixture_reload();
    return rc;
}
