/* `gabion s3 convert`: see transfer/minio/conversion.h. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/fd_io.h"

#include "transfer/command/command.h"
#include "transfer/minio/conversion.h"
#include "transfer/minio/export.h"
#include "transfer/s3/document.h"

/* The file has secret keys, and an existing one may have been edited. */
static int write_new(const char *path,
                     const struct text *text,
                     struct errmsg *msg)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int rc = fd < 0 ? -errno : fd_write_all(fd, text->data, text->size);

    if (fd >= 0 && close(fd) != 0 && rc == 0) {
        rc = -errno;
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot create %s: %s", path, err_text(rc));
    }
    if (rc != 0 && fd >= 0) {
        (void)unlink(path);
    }
    return rc;
}

/* Reading the result shows whether it is within the limits of such a file. */
static int report(const char *path, const struct conversion *conversion)
{
    struct s3_file file = { .path = path, .msg = conversion->msg };
    size_t counts[S3_KIND_BUCKET + 1] = { 0 };
    int rc = s3_file_read(&file);

    for (const struct s3_section *section = file.sections; section != nullptr;
         section = section->next) {
        counts[section->kind]++;
    }
    arena_close(&file.arena);
    if (rc == 0) {
        (void)printf("Wrote %s. Users: %zu, keys: %zu, policies: %zu, buckets: "
                     "%zu.\n\nWhat differs from MinIO:\n%s",
                     path, counts[S3_KIND_USER], counts[S3_KIND_KEY],
                     counts[S3_KIND_POLICY], counts[S3_KIND_BUCKET],
                     text_get(&conversion->notes));
    }
    return rc;
}

int command_s3_convert(const struct command_run *run)
{
    const struct tree_call *call = run->call;
    const char *path = tree_call_option(call, "output");
    struct arena arena = { 0 };
    struct conversion conversion = { .arena = &arena,
                                     .files =
                                         document_keep(&arena, json_object()),
                                     .root = tree_call_option(call, "root"),
                                     .msg = run->msg };
    int rc = 0;

    for (size_t i = 0; i < call->n_operands && rc == 0; i++) {
        rc = export_read(call->operands[i], conversion.files, run->msg);
    }
    rc = rc != 0 ? rc : conversion_run(&conversion);
    rc = rc != 0 ? rc : write_new(path, &conversion.text, run->msg);
    rc = rc != 0 ? rc : report(path, &conversion);
    arena_close(&arena);
    return rc;
}
