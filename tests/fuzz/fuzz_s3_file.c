/* The file of `gabion s3 apply`, and the exports of MinIO that become one.
 *
 * A file that is refused is refused with a line. Whatever an export has, its
 * conversion is a file that is accepted. Applying the settings of a bucket
 * twice changes nothing the second time. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/feature.h"
#include "tests/fuzz/fuzz.h"

#include "gateway/store/bucket.h"
#include "transfer/minio/conversion.h"
#include "transfer/minio/export.h"
#include "transfer/s3/apply.h"
#include "transfer/s3/bucket_settings.h"
#include "transfer/s3/document.h"

static const char *const words[] = {
    "{",           "}",    "\"", "\\n",     "\n",
    "#",           "<",    "/>", "</Rule>", "<!--",
    "]\n[user x]", "null", "[]", "*",       "${aws:username}",
    "Not",         "Deny",
};

static struct arena arena;
static struct errmsg msg;

/* There is no cluster in which to look up the path of a user. */
int __wrap_client_check_path(struct rpc_client *rpc,
                             const struct cluster_map *map,
                             const char *path,
                             struct errmsg *why);

int __wrap_client_check_path(struct rpc_client *,
                             const struct cluster_map *,
                             const char *,
                             struct errmsg *)
{
    return 0;
}

static void close_fd(void *fd)
{
    (void)close(*(int *)fd);
}

static const char *store(const void *data, size_t size)
{
    int *fd = ARENA_NEW(&arena, int, 1);

    *fd = memfd_create("input", MFD_CLOEXEC);
    if (*fd < 0 || fd_write_all(*fd, data, size) != 0) {
        abort();
    }
    arena_defer(&arena, close_fd, fd);
    return arena_printf(&arena, "/proc/self/fd/%d", *fd);
}

/* Returns 1 if the second edit changes something. */
static int edit_twice(struct s3_file *file, const struct s3_section *section)
{
    struct store unconnected = { 0 };
    struct bucket bucket = { .name = section->name,
                             .settings = annotation_new_bucket(&arena) };
    struct s3_request request = { .arena = &arena,
                                  .store = &unconnected,
                                  .bucket = &bucket };
    struct text first = { .arena = &arena }, second = { .arena = &arena };
    int rc = bucket_settings_edit(&request, file, section, &first);

    if (rc == 0 &&
        (bucket_settings_edit(&request, file, section, &second) != 0 ||
         second.size > 0)) {
        errmsg_set(&msg, "repeated: %s", text_get(&second));
        return 1;
    }
    return rc;
}

/* A value can name any file, which must not be one of this machine's. */
static bool names_file(const struct s3_section *section)
{
    static const char *const keys[] = { "document", "policy", "lifecycle",
                                        "cors",     "tags",   "secret_key_file",
                                        nullptr };

    for (const struct s3_value *value = section->values; value != nullptr;
         value = value->next) {
        if (text_is_among(value->key, keys) &&
            (strcmp(value->key, "secret_key_file") == 0 ||
             !document_is_inline(value->text)) &&
            strchr(value->text, '/') != nullptr) {
            return true;
        }
    }
    return false;
}

static int check_section(struct s3_file *file, const struct s3_section *section)
{
    static struct cluster_map map = { .feature_level = FEATURE_LEVEL_MAX };
    struct apply apply = { .file = file, .call.map = &map };
    struct text changes = { .arena = &arena };

    if (section->kind == S3_KIND_POLICY) {
        return apply_check_policy(file, section, &arena);
    }
    return section->kind == S3_KIND_BUCKET
               ? edit_twice(file, section)
               : apply_user(&apply, section, &changes);
}

static bool check_text(const void *data, size_t size, bool is_sound)
{
    struct s3_file file = { .path = store(data, size), .msg = &msg };
    int rc = s3_file_read(&file);
    bool is_closed = true;

    for (const struct s3_section *section = file.sections; section != nullptr;
         section = section->next) {
        is_closed = is_closed && !names_file(section);
    }
    for (const struct s3_section *section = file.sections;
         section != nullptr && is_closed && rc == 0; section = section->next) {
        rc = check_section(&file, section);
    }
    arena_close(&file.arena);
    if (rc > 0 || (rc != 0 && (is_sound || !text_starts_with(
                                               msg.text, "/proc/self/fd/")))) {
        return fuzz_fail("%s", msg.text);
    }
    return true;
}

static bool check_file(const struct fuzz_input *input)
{
    bool is_ok = check_text(input->data, input->size, input->is_sound);

    arena_close(&arena);
    return is_ok;
}

/* Mutations of an archive rarely pass its checksums, so change a file in it. */
static void mutate_member(json_t *files)
{
    void *member = json_object_iter(files);
    char text[8192];

    for (size_t i = fuzz_below(json_object_size(files)); i > 0; i--) {
        member = json_object_iter_next(files, member);
    }
    (void)snprintf(text, sizeof text, "%s",
                   json_string_value(json_object_iter_value(member)));
    fuzz_mutate_text(text, sizeof text, words, sizeof words / sizeof *words);
    (void)json_object_iter_set_new(files, member, json_string_nocheck(text));
}

static bool convert(json_t *files, bool is_sound)
{
    struct conversion conversion = { .arena = &arena,
                                     .files = files,
                                     .msg = &msg };

    if (conversion_run(&conversion) != 0) {
        return !is_sound || fuzz_fail("%s", msg.text);
    }
    return check_text(conversion.text.data, conversion.text.size, true);
}

/* The last archive that was sound. */
static json_t *sample;

static bool check_export(const struct fuzz_input *input)
{
    json_t *files = document_keep(&arena, json_object());
    bool is_ok = export_read(store(input->data, input->size), files, &msg) == 0;

    if (is_ok && input->is_sound) {
        json_decref(sample);
        sample = json_copy(files);
    }
    is_ok = is_ok ? convert(files, input->is_sound)
                  : !input->is_sound || fuzz_fail("%s", msg.text);
    arena_close(&arena);
    return is_ok;
}

static bool run_round(void)
{
    bool is_ok = true;

    if (sample != nullptr) {
        json_t *files = document_keep(&arena, json_copy(sample));

        mutate_member(files);
        is_ok = convert(files, false);
    }
    arena_close(&arena);
    return is_ok;
}

static const struct fuzz_corpus corpora[] = {
    { "s3_file/*.conf", check_file },
    { "s3_file/*.zip", check_export },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
