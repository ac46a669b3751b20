/* The manifests of stored backups and the replies of an S3 server:
 * `fuzz_archive SEED SECONDS`. A manifest is accepted only if it is unchanged.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

#include "transfer/archive/manifest.h"
#include "transfer/store/s3_document.h"

static bool is_accepted(const void *data, size_t size)
{
    struct manifest manifest;
    int rc = manifest_decode(data, size, &manifest);

    manifest_close(&manifest);
    return rc == 0;
}

static bool run_round(void)
{
    struct manifest manifest = { .id = { 2, (uint32_t)fuzz_number() },
                                 .base.number = fuzz_one_in(2),
                                 .origin = fuzz_number(),
                                 .created_ms = (int64_t)fuzz_number() };
    uint8_t copy[4096];
    char *text = nullptr;
    size_t size;
    bool is_right;
    int rc = 0;

    for (size_t i = fuzz_below(NAME_MAX + 1); i-- > 0;) {
        manifest.name[i] = (char)(1 + fuzz_below(255));
    }
    for (size_t i = fuzz_below(8); rc == 0 && i-- > 0;) {
        rc = manifest_add_part(&manifest, (uint32_t)fuzz_below(3), 100);
    }
    rc = rc != 0 ? rc : manifest_encode(&manifest, &text);
    manifest_close(&manifest);
    if (rc != 0) {
        return fuzz_fail("out of memory");
    }
    size = strlen(text);
    memcpy(copy, text, size + 1);
    for (size_t i = fuzz_below(4); i-- > 0;) {
        size = fuzz_mutate(copy, size, sizeof copy, 0);
    }
    is_right = is_accepted(copy, size) ==
               (size == strlen(text) && memcmp(copy, text, size) == 0);
    free(text);
    return is_right || fuzz_fail("a manifest is misjudged");
}

static bool replay_manifest(const struct fuzz_input *input)
{
    return is_accepted(input->data, input->size) || !input->is_sound ||
           fuzz_fail("sound, but refused");
}

static int check_element(void *context, const char *path, const char *text)
{
    const struct store_buffer *document = context;

    return *path == '/' && strlen(text) < 2 * document->size ? 0 : -EFAULT;
}

static bool replay_document(const struct fuzz_input *input)
{
    struct store_buffer document = { .data = input->data, .size = input->size };
    int rc = s3_document_read(&document, check_element, &document);

    return rc == 0 || (rc == -EPROTO && !input->is_sound) ||
           fuzz_fail("error %d", rc);
}

static const struct fuzz_corpus corpora[] = {
    { "archive/*.manifest", replay_manifest },
    { "xml/*", replay_document },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
