/* The part list of CompleteMultipartUpload against the parts that exist. */
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/multipart/manifest.h"

/* The MD5 of part N is the byte N and zeros. */
#define MD5(n) "0" #n "000000000000000000000000000000"

#define ENTRY(number, etag, more)                                         \
    "<Part><PartNumber>" number "</PartNumber><ETag>" etag "</ETag>" more \
    "</Part>"
#define PART(n)    ENTRY(#n, MD5(n), "")
#define CRC32(crc) "<ChecksumCRC32>" crc "</ChecksumCRC32>"

/* Parts 1, 2 and 5 have the minimum size, and part 4 has one byte less. */
static const struct {
    const char *parts;
    enum s3_error error;
    const char *selected;
} cases[] = {
    { PART(1) PART(2) PART(4), S3_OK, "124" },
    { PART(2) PART(5), S3_OK, "25" },
    { ENTRY(" 4\n", "\n&quot;" MD5(4) "\" ", CRC32("AAAAAA==")), S3_OK, "4" },
    { ENTRY("1", MD5(9), "") PART(1), S3_OK, "1" },
    { "", S3_MALFORMED_XML, nullptr },
    { "<Part><PartNumber>1</PartNumber></Part>", S3_MALFORMED_XML, nullptr },
    { ENTRY("-1", MD5(1), ""), S3_MALFORMED_XML, nullptr },
    { PART(2) PART(1), S3_INVALID_PART_ORDER, nullptr },
    { PART(1) PART(1), S3_INVALID_PART_ORDER, nullptr },
    { PART(1) PART(3), S3_INVALID_PART, nullptr },
    { PART(5) PART(6), S3_INVALID_PART, nullptr },
    { ENTRY("1", MD5(2), ""), S3_INVALID_PART, nullptr },
    { ENTRY("1", MD5(1) "0", ""), S3_INVALID_PART, nullptr },
    { ENTRY("1", MD5(1), CRC32("AAAAAQ==")), S3_INVALID_PART, nullptr },
    { ENTRY("1", MD5(1), CRC32("bad")), S3_INVALID_PART, nullptr },
    { PART(4) PART(5), S3_ENTITY_TOO_SMALL, nullptr },
};

static struct part part_of(uint8_t number)
{
    return (struct part){
        .number = number,
        .size = number == 4 ? PART_SIZE_MIN - 1 : PART_SIZE_MIN,
        .md5 = { number },
        .checksum.algorithm = S3_CHECKSUM_CRC32,
    };
}

START_TEST(a_manifest_selects_its_parts_or_is_refused)
{
    struct arena arena = { 0 };
    struct s3_request request = { .arena = &arena };
    struct part parts[] = { part_of(1), part_of(2), part_of(4), part_of(5) };
    struct part_list list = { parts, sizeof parts / sizeof parts[0] };
    const char *xml = arena_printf(&arena, "<Root>%s</Root>", cases[_i].parts);
    struct manifest manifest;
    enum s3_error error = manifest_parse(
        &request, xml_parse(&arena, xml, strlen(xml), "Root"), &manifest);

    if (error == S3_OK) {
        error = manifest_select(&request, &manifest, &list);
    }
    ck_assert_int_eq(error, cases[_i].error);
    if (error == S3_OK) {
        ck_assert_uint_eq(list.n_parts, strlen(cases[_i].selected));
        for (size_t i = 0; i < list.n_parts; i++) {
            ck_assert_int_eq('0' + list.parts[i].number, cases[_i].selected[i]);
        }
    }
    arena_close(&arena);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("manifest");
    TCase *tcase = tcase_create("all");

    tcase_add_loop_test(tcase, a_manifest_selects_its_parts_or_is_refused, 0,
                        sizeof cases / sizeof cases[0]);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
