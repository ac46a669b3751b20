/* Mutated bodies of CompleteMultipartUpload: `fuzz_manifest SEED SECONDS`.
 *
 * A body that is accepted must select existing parts in ascending order, each
 * with the ETag that the body states and all but the last with the minimum
 * size. */
#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

#include "gateway/multipart/manifest.h"

#define ROOT "CompleteMultipartUpload"
constexpr unsigned N_PARTS = 8;
constexpr unsigned TEXT_SIZE = 2048;

/* The MD5 of part N is the byte N and zeros. Only part 8 is small. */
static struct part_list existing_parts(struct arena *arena)
{
    struct part_list list = { ARENA_NEW(arena, struct part, N_PARTS), N_PARTS };

    for (uint8_t number = 1; number <= N_PARTS; number++) {
        list.parts[number - 1] = (struct part){
            .number = number,
            .size = number < N_PARTS ? PART_SIZE_MIN : 1,
            .md5 = { number },
            .checksum.algorithm = S3_CHECKSUM_CRC32,
        };
    }
    return list;
}

static bool is_selection_right(const struct manifest *manifest,
                               const struct part_list *list)
{
    if (list->n_parts == 0 || list->n_parts != manifest->n_entries) {
        return false;
    }
    for (size_t i = 0; i < list->n_parts; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];
        const struct part *part = &list->parts[i];

        if (part->number != entry->number ||
            memcmp(part->md5, entry->md5, sizeof part->md5) != 0 ||
            (i > 0 && (part[-1].number >= part->number ||
                       part[-1].size < PART_SIZE_MIN))) {
            return false;
        }
    }
    return true;
}

static bool check(const void *body, size_t size, bool is_sound)
{
    struct arena arena = { 0 };
    struct s3_request request = { .arena = &arena };
    const struct xml_node *root = xml_parse(&arena, body, size, ROOT);
    struct part_list list = existing_parts(&arena);
    struct manifest manifest;
    bool is_right = !is_sound;

    if (root != nullptr && manifest_parse(&request, root, &manifest) == S3_OK &&
        manifest_select(&request, &manifest, &list) == S3_OK) {
        is_right = is_selection_right(&manifest, &list);
    }
    arena_close(&arena);
    return is_right ||
           fuzz_fail("wrong result for %.*s", (int)size, (const char *)body);
}

static bool run_round(void)
{
    static const char *const words[] = {
        "1",
        "8",
        "10000",
        "\"",
        "&quot;",
        " ",
        "<Part/>",
        "<PartNumber>2</PartNumber>",
        "<ETag/>",
        "<ChecksumCRC32>AAAAAA==</ChecksumCRC32>",
        "<ChecksumSHA1>-1</ChecksumSHA1>",
    };
    size_t n_mutations = fuzz_below(4);
    char text[TEXT_SIZE];
    char *end = stpcpy(text, "<" ROOT ">");

    for (size_t number = 1 + fuzz_below(N_PARTS); number <= N_PARTS;
         number += 1 + fuzz_below(3)) {
        end += sprintf(
            end,
            "<Part><PartNumber>%zu</PartNumber><ETag>%02zx%030d</ETag></Part>",
            number, number, 0);
    }
    stpcpy(end, "</" ROOT ">");
    for (size_t i = 0; i < n_mutations; i++) {
        fuzz_mutate_text(text, sizeof text, words,
                         sizeof words / sizeof words[0]);
    }
    return check(text, strlen(text), n_mutations == 0);
}

static bool replay(const struct fuzz_input *input)
{
    return check(input->data, input->size, input->is_sound);
}

static const struct fuzz_corpus corpora[] = {
    { "manifest/*", replay },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
