/* Signatures, payloads and forms. The signed requests are the examples in the
 * Amazon S3 API reference. */
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/crypto/digest.h"
#include "common/encoding.h"
#include "tests/lib/auth_fixture.h"
#include "tests/run_suite.h"

#include "gateway/http/text.h"

#define COUNT(array) ((int)(sizeof(array) / sizeof *(array)))

#define V4_HEADERS                           \
    "Host: examplebucket.s3.amazonaws.com\n" \
    "x-amz-date: 20130524T000000Z\n"
#define V4_AUTHORIZATION                                           \
    "Authorization: AWS4-HMAC-SHA256 Credential=" AUTH_FIXTURE_KEY \
    "/20130524/us-east-1/s3/aws4_request,SignedHeaders="
#define NO_BODY              \
    "x-amz-content-sha256: " \
    "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855\n"

constexpr int V2_TIME_S = 1175024202; /* 2007-03-27T19:36:42Z */
constexpr int V2_EXPIRY_S = 1175139620;

/* clang-format off */
static const char v4_get[] =
    "GET /test.txt\n" V4_HEADERS NO_BODY
    "Range: bytes=0-9\n"
    V4_AUTHORIZATION "host;range;x-amz-content-sha256;x-amz-date,Signature="
    "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41\n\n";

static const char v4_put[] =
    "PUT /test$file.text\n" V4_HEADERS
    "Date: Fri, 24 May 2013 00:00:00 GMT\n"
    "x-amz-storage-class: REDUCED_REDUNDANCY\n"
    "x-amz-content-sha256: "
    "44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072\n"
    V4_AUTHORIZATION "date;host;x-amz-content-sha256;x-amz-date;"
    "x-amz-storage-class,Signature="
    "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd\n\n"
    "Welcome to Amazon S3.";

static const char v4_list[] =
    "GET /?prefix=J&max-keys=2\n" V4_HEADERS NO_BODY
    V4_AUTHORIZATION "host;x-amz-content-sha256;x-amz-date,Signature="
    "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7\n\n";

static const char v4_presigned[] =
    "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential="
    AUTH_FIXTURE_KEY "%2F20130524%2Fus-east-1%2Fs3%2Faws4_request"
    "&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400"
    "&X-Amz-SignedHeaders=host&X-Amz-Signature="
    "aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404\n"
    "Host: examplebucket.s3.amazonaws.com\n\n";

/* In these two, @ stands for 1,024 times the letter a, and # for 64 times @. */
static const char v4_chunks[] =
    "PUT /examplebucket/chunkObject.txt\n"
    "Host: s3.amazonaws.com\n"
    "x-amz-date: 20130524T000000Z\n"
    "x-amz-storage-class: REDUCED_REDUNDANCY\n"
    "x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD\n"
    "Content-Encoding: aws-chunked\n"
    "x-amz-decoded-content-length: 66560\n"
    "Content-Length: 66824\n"
    V4_AUTHORIZATION "content-encoding;content-length;host;"
    "x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;"
    "x-amz-storage-class,Signature="
    "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9\n\n"
    "10000;chunk-signature="
    "ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648\r\n#\r\n"
    "400;chunk-signature="
    "0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497\r\n@\r\n"
    "0;chunk-signature="
    "b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9\r\n\r\n";

static const char v4_trailer[] =
    "PUT /examplebucket/chunkObject.txt\n"
    "Host: s3.amazonaws.com\n"
    "x-amz-date: 20130524T000000Z\n"
    "x-amz-storage-class: REDUCED_REDUNDANCY\n"
    "x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER\n"
    "Content-Encoding: aws-chunked\n"
    "x-amz-decoded-content-length: 66560\n"
    "x-amz-trailer: x-amz-checksum-crc32c\n"
    V4_AUTHORIZATION "content-encoding;host;x-amz-content-sha256;x-amz-date;"
    "x-amz-decoded-content-length;x-amz-storage-class;x-amz-trailer,Signature="
    "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e\n\n"
    "10000;chunk-signature="
    "b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2\r\n#\r\n"
    "400;chunk-signature="
    "1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7\r\n@\r\n"
    "0;chunk-signature="
    "2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992\r\n"
    "x-amz-checksum-crc32c:sOO8/Q==\r\n"
    "x-amz-trailer-signature:"
    "d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n";

static const char v2_get[] =
    "GET /photos/puppy.jpg\n"
    "Host: johnsmith.s3.amazonaws.com\n"
    "Date: Tue, 27 Mar 2007 19:36:42 +0000\n"
    "Authorization: AWS " AUTH_FIXTURE_KEY ":bWq2s1WEIj+Ydj0vQ697zp+IXMU=\n\n";

static const char v2_acl[] =
    "GET /?acl\n"
    "Host: johnsmith.s3.amazonaws.com\n"
    "Date: Tue, 27 Mar 2007 19:44:46 +0000\n"
    "Authorization: AWS " AUTH_FIXTURE_KEY ":c2WLPFtWHVgbEmeEG93a4cG37dM=\n\n";

static const char v2_presigned[] =
    "GET /photos/puppy.jpg?AWSAccessKeyId=" AUTH_FIXTURE_KEY
    "&Signature=NpgCjnDzrM%2BWFzoENXmpNDUsSn8%3D&Expires=1175139620\n"
    "Host: johnsmith.s3.amazonaws.com\n\n";

/* The rest are anonymous. */
static const char plain[] = "PUT /b/k\nHost: h\n\n123456789";

static const char chunks[] =
    "PUT /b/k\n"
    "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\n"
    "x-amz-decoded-content-length: 9\n"
    "x-amz-trailer: x-amz-checksum-crc32\n\n"
    "4\r\n1234\r\n5\r\n56789\r\n0\r\nx-amz-checksum-crc32:y/Q5Jg==\r\n\r\n";

#define FIELD(name, value) \
    "--B\r\nContent-Disposition: form-data; name=\"" name "\"\r\n\r\n" value "\r\n"
#define FORM_START \
    "POST /b\nContent-Type: multipart/form-data; boundary=B\n\n" \
    FIELD("Key", "ann/${filename}") FIELD("content-type", "image/png")
#define FORM_END \
    "--B\r\ncontent-disposition: form-data; filename=\"C:\\x\\a;b.png\"; name=file\r\n" \
    "Content-Type: text/plain\r\n\r\n12\r\n--\r\n9\r\n" FIELD("submit", "ignored") "--B--\r\n"

static const char form[] = FORM_START FORM_END;

/* A request, with the first occurrence of `from` replaced by `to`. */
static const struct {
    const char *request;
    const char *from, *to;
    enum s3_error error;
} variants[] = {
    { v4_get, "bytes=0-9", "bytes=0-8", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_get, "test.txt", "test.txt?versionId=1", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_get, "db41\n", "db4\n", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_get, "Range", "x-amz-acl: private\nRange", S3_ACCESS_DENIED },
    { v4_get, "Range", "User-Agent: any\nRange", S3_OK },
    { v4_get, ",Signature", ", Signature", S3_OK },
    { v4_get, "=host;", "=", S3_ACCESS_DENIED },
    { v4_get, "AKIA", "BKIA", S3_INVALID_ACCESS_KEY_ID },
    { v4_get, "/s3/", "/sts/", S3_AUTHORIZATION_HEADER_MALFORMED },
    { v4_get, "/20130524/", "/20130523/", S3_AUTHORIZATION_HEADER_MALFORMED },
    { v4_get, ",Signature=", ",S=", S3_AUTHORIZATION_HEADER_MALFORMED },
    { v4_get, "T000000Z", "T001501Z", S3_REQUEST_TIME_TOO_SKEWED },
    { v4_get, "T000000Z", "", S3_ACCESS_DENIED },
    { v4_get, "AWS4-HMAC-SHA256", "Basic", S3_INVALID_ARGUMENT },
    { v4_get, "test.txt", "test.txt?Signature=1", S3_INVALID_ARGUMENT },
    { v4_put, "$", "%24", S3_OK },
    { v4_put, "Welcome", "welcome", S3_X_AMZ_CONTENT_SHA256_MISMATCH },
    { v4_put, "x-amz-content-sha256:", "other:", S3_INVALID_REQUEST },
    { v4_presigned, "=86400", "=86401", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_presigned, "=86400", "=0", S3_ACCESS_DENIED },
    { v4_presigned, "=86400", "=-7", S3_ACCESS_DENIED },
    { v4_presigned, "=86400", "=604801", S3_ACCESS_DENIED },
    { v4_presigned, "&X-Amz-Expires=86400", "", S3_AUTHORIZATION_QUERY_PARAMETERS },
    { v4_presigned, "Host", "x-amz-acl: private\nHost", S3_ACCESS_DENIED },
    { v4_chunks, "\r\n@", "\r\nb@", S3_INCOMPLETE_BODY },
    { v4_chunks, "=0055", "=1055", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_chunks, "=b6c6", "=a6c6", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_chunks, "400;chunk-", "400;other-", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_trailer, "sOO8", "tOO8", S3_SIGNATURE_DOES_NOT_MATCH },
    { v4_trailer, "Q==\r\n", "Q==\n\r\n", S3_OK },
    { v4_trailer, "x-amz-checksum-crc32c:sOO8/Q==\r\n", "", S3_MALFORMED_TRAILER },
    { plain, "Host", "Content-MD5: JfnnlDI7RTiF9RgfG2JNCw==\nHost", S3_OK },
    { plain, "Host", "Content-MD5: KfnnlDI7RTiF9RgfG2JNCw==\nHost", S3_BAD_DIGEST },
    { plain, "Host", "Content-MD5: YWJj\nHost", S3_INVALID_DIGEST },
    { plain, "Host", "x-amz-checksum-crc32c: 4waSgw==\nHost", S3_OK },
    { plain, "Host", "x-amz-checksum-crc64nvme: rosUhgp5mIg=\nHost", S3_OK },
    { plain, "Host", "x-amz-checksum-sha1: 98O8HYCOBHMq32eZZczDTKeuNEE=\nHost", S3_OK },
    { plain, "Host", "x-amz-checksum-crc32: AAAAAA==\nHost", S3_BAD_DIGEST },
    { plain, "/k", "/k?x-amz-checksum-crc32=AAAAAA%3D%3D", S3_OK },
    { plain, "/k", "/k?x-amz-checksum-crc32=BAAAAA%3D%3D", S3_BAD_DIGEST },
    { plain, "Host", "x-amz-checksum-md4: AAAAAA==\nHost", S3_INVALID_REQUEST },
    { plain, "Host", "x-amz-checksum-crc32: y/Q5Jg==\n"
                     "x-amz-checksum-crc32c: 4waSgw==\nHost", S3_INVALID_REQUEST },
    { plain, "Host", "x-amz-trailer: x-amz-checksum-crc32\nHost", S3_MALFORMED_TRAILER },
    { plain, "Host", "x-amz-content-sha256: 00\nHost", S3_INVALID_ARGUMENT },
    { plain, "Host", "Content-Encoding: aws-chunked\nHost", S3_OK },
    { plain, "123456789", "", S3_MISSING_CONTENT_LENGTH },
    { chunks, "x-amz-content-sha256: ", "Content-Encoding: aws-chunked\nx: ", S3_OK },
    { chunks, "UNSIGNED", "AWS4-HMAC-SHA256", S3_INVALID_REQUEST },
    { chunks, "1234", "1235", S3_BAD_DIGEST },
    { chunks, "length: 9", "length: 8", S3_INCOMPLETE_BODY },
    { chunks, "length: 9", "length: 10", S3_INCOMPLETE_BODY },
    { chunks, "length: 9", "length: 9999999", S3_ENTITY_TOO_LARGE },
    { chunks, "5\r\n5", "ffffffffffffffff\r\n5", S3_INCOMPLETE_BODY },
    { chunks, "5\r\n5", "-5\r\n5", S3_INCOMPLETE_BODY },
    { chunks, "crc32:y", "crc32c:y", S3_MALFORMED_TRAILER },
    { form, "multipart/form-data", "text/plain", S3_PRECONDITION_FAILED },
    { form, "boundary=B", "boundary=C", S3_MALFORMED_POST_REQUEST },
    { form, "boundary=B", "boundary=\"B\"; x", S3_OK },
    { form, "9\r\n--B", "9\r\n--Bx", S3_MALFORMED_POST_REQUEST },
    { form, "\"Key\"", "other", S3_INVALID_ARGUMENT },
    { form, "\"content-type\"", "key", S3_INVALID_ARGUMENT },
    { form, "\"content-type\"", "signature", S3_INVALID_ARGUMENT },
    { form, "name=file", "name=data", S3_INVALID_ARGUMENT },
    { form, "ann/", "\xff", S3_INVALID_ARGUMENT },
    { form, "ann/", "@", S3_KEY_TOO_LONG },
    { form, "image/png", "#", S3_MAX_POST_PRE_DATA_LENGTH_EXCEEDED },
};

static const struct {
    const char *request;
    int64_t time_s;
    enum s3_error error;
} times[] = {
    { v4_get, AUTH_FIXTURE_TIME_S - 900, S3_OK },
    { v4_get, AUTH_FIXTURE_TIME_S + 901, S3_REQUEST_TIME_TOO_SKEWED },
    { v4_presigned, AUTH_FIXTURE_TIME_S - 901, S3_ACCESS_DENIED },
    { v4_presigned, AUTH_FIXTURE_TIME_S + 86399, S3_OK },
    { v4_presigned, AUTH_FIXTURE_TIME_S + 86400, S3_ACCESS_DENIED },
    { v2_get, V2_TIME_S, S3_OK },
    { v2_get, V2_TIME_S + 901, S3_REQUEST_TIME_TOO_SKEWED },
    { v2_acl, V2_TIME_S, S3_OK },
    { v2_presigned, V2_EXPIRY_S - 1, S3_OK },
    { v2_presigned, V2_EXPIRY_S, S3_ACCESS_DENIED },
};

/* Parameters that change what a request does. */
static const char *const additions[] = {
    "acl&", "tagging&", "attributes&", "versionId=1&", "x-amz-acl=public-read&",
    "response-content-type=text/html&",
};

/* Conditions for `form`, whose file has 9 bytes. ' stands for ". */
#define BUCKET "{'bucket': 'b'}, "
#define KEY    "['starts-with', '$key', 'ann/'], "
#define TYPE   "['STARTS-WITH', '$Content-Type', 'image/']"

static const struct {
    const char *conditions;
    enum s3_error error;
} policies[] = {
    { BUCKET KEY TYPE, S3_OK },
    { BUCKET "{'key': 'ann/a;b.png'}, " TYPE, S3_OK },
    { BUCKET KEY TYPE ", ['starts-with', '$absent', '']", S3_OK },
    { BUCKET KEY TYPE ", ['content-length-range', 9, '9']", S3_OK },
    { BUCKET KEY TYPE ", ['content-length-range', 0, 8]", S3_ENTITY_TOO_LARGE },
    { BUCKET KEY TYPE ", ['content-length-range', 10, 20]", S3_ENTITY_TOO_SMALL },
    { BUCKET KEY TYPE ", ['content-length-range', -1, 9]", S3_INVALID_POLICY_DOCUMENT },
    { BUCKET KEY TYPE ", ['eq', '$absent', 'x']", S3_ACCESS_DENIED },
    { BUCKET KEY TYPE ", ['ne', '$key', 'x']", S3_INVALID_POLICY_DOCUMENT },
    { BUCKET KEY TYPE ", {}", S3_INVALID_POLICY_DOCUMENT },
    { BUCKET KEY TYPE "]", S3_INVALID_POLICY_DOCUMENT },
    { BUCKET "['starts-with', '$key', 'bob/'], " TYPE, S3_ACCESS_DENIED },
    { "{'bucket': 'c'}, " KEY TYPE, S3_ACCESS_DENIED },
    { KEY TYPE, S3_ACCESS_DENIED },
    { BUCKET TYPE, S3_ACCESS_DENIED },
};
/* clang-format on */

static const char *const examples[] = { v4_get,       v4_put,    v4_list,
                                        v4_presigned, v4_chunks, v4_trailer };

static struct arena arena;

static void tear_down(void)
{
    arena_close(&arena);
}

static const char *replace(const char *text, const char *from, const char *to)
{
    const char *at = strstr(text, from);

    ck_assert_ptr_nonnull(at);
    return arena_printf(&arena, "%.*s%s%s", (int)(at - text), text, to,
                        at + strlen(from));
}

/* Expand @ and # in the request, and run it. */
static struct auth_outcome run(struct auth_trial trial)
{
    struct text text = { .arena = &arena };

    for (const char *c = trial.bytes; *c != '\0'; c++) {
        if (*c != '@' && *c != '#') {
            text_add_char(&text, *c);
            continue;
        }
        for (size_t i = 0; i < (*c == '@' ? 1024u : 65536u); i++) {
            text_add_char(&text, 'a');
        }
    }
    trial.bytes = text_get(&text);
    return auth_fixture_run(&arena, trial);
}

static void expect(struct auth_trial trial, enum s3_error error)
{
    enum s3_error actual = run(trial).error;

    ck_assert_msg(actual == error, "got %s",
                  actual == S3_OK ? "success" : s3_error_info(actual)->code);
}

START_TEST(example_authenticates_in_pieces_of_any_size)
{
    static const size_t sizes[] = { 0, 1, 7, 4096 };

    for (int i = 0; i < COUNT(sizes); i++) {
        struct auth_outcome outcome = run((struct auth_trial){
            .bytes = examples[_i], .piece_size = sizes[i] });

        ck_assert_int_eq(outcome.error, S3_OK);
        ck_assert_ptr_nonnull(outcome.request->user);
    }
}
END_TEST

START_TEST(variant_has_the_right_result)
{
    const char *bytes =
        replace(variants[_i].request, variants[_i].from, variants[_i].to);

    expect((struct auth_trial){ .bytes = variants[_i].request }, S3_OK);
    expect((struct auth_trial){ .bytes = bytes }, variants[_i].error);
    expect((struct auth_trial){ .bytes = bytes, .piece_size = 1 },
           variants[_i].error);
}
END_TEST

START_TEST(signature_is_valid_only_for_a_time)
{
    expect((struct auth_trial){ .bytes = times[_i].request,
                                .time_s = times[_i].time_s },
           times[_i].error);
}
END_TEST

START_TEST(v2_url_cannot_be_extended)
{
    const char *bytes = replace(v2_presigned, "AWS",
                                arena_printf(&arena, "%sAWS", additions[_i]));

    expect((struct auth_trial){ .bytes = bytes, .time_s = V2_TIME_S },
           S3_SIGNATURE_DOES_NOT_MATCH);
}
END_TEST

START_TEST(configured_region_is_enforced)
{
    expect((struct auth_trial){ .bytes = v4_get, .region = "us-east-1" },
           S3_OK);
    expect((struct auth_trial){ .bytes = v4_get, .region = "us-east" },
           S3_AUTHORIZATION_HEADER_MALFORMED);
}
END_TEST

START_TEST(chunks_decode_to_their_bytes)
{
    struct auth_outcome outcome = run((struct auth_trial){ .bytes = chunks });
    char text[S3_CHECKSUM_TEXT_SIZE];

    ck_assert_ptr_null(outcome.request->user);
    ck_assert_str_eq(outcome.data, "123456789");
    encoding_to_hex(outcome.summary.md5, DIGEST_MD5_SIZE, text);
    ck_assert_str_eq(text, "25f9e794323b453885f5181f1b624d0b");
    s3_checksum_format(&outcome.summary.checksum, text);
    ck_assert_str_eq(text, "y/Q5Jg==");
}
END_TEST

START_TEST(form_yields_key_fields_and_file)
{
    struct auth_outcome outcome = run((struct auth_trial){
        .bytes = FORM_START FIELD("acl", "private") FORM_END,
        .piece_size = _i });

    ck_assert_int_eq(outcome.error, S3_OK);
    ck_assert_str_eq(outcome.request->key, "ann/a;b.png");
    ck_assert_str_eq(s3_header(outcome.request, "content-type"), "image/png");
    ck_assert_str_eq(s3_header(outcome.request, "x-amz-acl"), "private");
    ck_assert_str_eq(outcome.data, "12\r\n--\r\n9");
}
END_TEST

START_TEST(truncated_body_is_never_accepted)
{
    const char *bytes = _i == 0 ? chunks : form;
    const char *end = strstr(
        bytes,
        _i == 0 ? "=\r\n" : "\nContent-Disposition: form-data; name=\"submit");

    for (const char *cut = strstr(bytes, "\n\n") + 2; cut <= end; cut++) {
        struct auth_trial trial = { .bytes = bytes,
                                    .size = (size_t)(cut - bytes) };

        ck_assert_int_ne(auth_fixture_run(&arena, trial).error, S3_OK);
    }
}
END_TEST

/* `form` with a policy that expires a second after AUTH_FIXTURE_TIME_S. */
static const char *form_with_policy(const char *conditions)
{
    char *json = arena_printf(
        &arena,
        "{'expiration': '2013-05-24T00:00:01.000Z', 'conditions': [%s]}",
        conditions);
    char *base64 = arena_alloc(&arena, ENCODING_BASE64_SIZE(strlen(json)));

    for (char *c = strchr(json, '\''); c != nullptr; c = strchr(c, '\'')) {
        *c = '"';
    }
    encoding_to_base64(json, strlen(json), base64);
    return replace(FORM_START FIELD("policy", "POLICY") FORM_END, "POLICY",
                   base64);
}

START_TEST(policy_has_the_right_result)
{
    expect((struct auth_trial){ .bytes =
                                    form_with_policy(policies[_i].conditions) },
           policies[_i].error);
}
END_TEST

START_TEST(policy_expires_and_covers_every_content_type)
{
    const char *bytes = form_with_policy(BUCKET KEY TYPE);

    expect((struct auth_trial){ .bytes = bytes,
                                .time_s = AUTH_FIXTURE_TIME_S + 1 },
           S3_ACCESS_DENIED);
    expect((struct auth_trial){ .bytes = replace(bytes, "image/png",
                                                 "image/png,text/html") },
           S3_ACCESS_DENIED);
}
END_TEST

/* -------------------------------------------------------------- long bodies */

static thread_local size_t n_hashed_here;

typeof(digest_update) __real_digest_update, __wrap_digest_update;
typeof(sysconf) __real_sysconf, __wrap_sysconf;

void __wrap_digest_update(struct digest *digest, const void *data, size_t size)
{
    n_hashed_here += size;
    __real_digest_update(digest, data, size);
}

long __wrap_sysconf(int name)
{
    return name == _SC_NPROCESSORS_ONLN ? 2 : __real_sysconf(name);
}

/* Upload `size` bytes after `head`, and check their MD5 if that succeeds. */
static enum s3_error upload(const char *head, size_t size, size_t piece_size)
{
    char *bytes = arena_reserve(&arena, strlen(head) + size + 1);
    char *body = stpcpy(bytes, head);
    uint8_t md5[DIGEST_MD5_SIZE];
    struct auth_outcome outcome;

    for (size_t i = 0; i < size; i++) {
        body[i] = (char)(i * 7 + i / 251);
    }
    ck_assert_int_eq(digest_compute(DIGEST_MD5, body, size, md5), 0);
    n_hashed_here = 0;
    outcome = auth_fixture_run(&arena,
                               (struct auth_trial){ .bytes = bytes,
                                                    .size = strlen(head) + size,
                                                    .piece_size = piece_size,
                                                    .size_max = 16u << 20 });
    if (outcome.error == S3_OK) {
        ck_assert_mem_eq(outcome.summary.md5, md5, sizeof md5);
    }
    return outcome.error;
}

#define PLAIN_PUT "PUT /bucket/key\nContent-Length: 1\n"

START_TEST(another_thread_computes_the_md5_of_a_long_body)
{
    static const size_t sizes[] = { 4u << 20, (7u << 20) + 4321 };
    static const size_t piece_sizes[] = { 1000, 65536, 2500000 };

    ck_assert_int_eq(upload(PLAIN_PUT "\n", sizes[_i % 2], piece_sizes[_i / 2]),
                     S3_OK);
    ck_assert_uint_lt(n_hashed_here, 256u << 10);
    ck_assert_int_eq(upload(PLAIN_PUT "\n", 1000000, piece_sizes[_i / 2]),
                     S3_OK);
    ck_assert_uint_eq(n_hashed_here, 1000000);
}
END_TEST

/* The second body ends within its only chunk. */
START_TEST(a_failed_upload_leaves_that_thread_to_the_next)
{
    ck_assert_int_eq(upload(PLAIN_PUT
                            "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==\n\n",
                            3u << 20, 65536),
                     S3_BAD_DIGEST);
    ck_assert_uint_eq(n_hashed_here, 0);
    ck_assert_int_eq(
        upload(PLAIN_PUT
               "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\n"
               "x-amz-decoded-content-length: 8388608\n\n800000\r\n",
               3u << 20, 65536),
        S3_INCOMPLETE_BODY);
    ck_assert_uint_eq(n_hashed_here, 0);
    /* That request still has the only lane. */
    ck_assert_int_eq(upload(PLAIN_PUT "\n", 3u << 20, 65536), S3_OK);
    ck_assert_uint_eq(n_hashed_here, 3u << 20);
    arena_close(&arena);
    ck_assert_int_eq(upload(PLAIN_PUT "\n", 3u << 20, 65536), S3_OK);
    ck_assert_uint_eq(n_hashed_here, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("auth");
    TCase *tcase = tcase_create("auth");

    tcase_add_checked_fixture(tcase, nullptr, tear_down);
    tcase_add_loop_test(tcase, example_authenticates_in_pieces_of_any_size, 0,
                        COUNT(examples));
    tcase_add_loop_test(tcase, variant_has_the_right_result, 0,
                        COUNT(variants));
    tcase_add_loop_test(tcase, signature_is_valid_only_for_a_time, 0,
                        COUNT(times));
    tcase_add_loop_test(tcase, v2_url_cannot_be_extended, 0, COUNT(additions));
    tcase_add_test(tcase, configured_region_is_enforced);
    tcase_add_test(tcase, chunks_decode_to_their_bytes);
    tcase_add_loop_test(tcase, form_yields_key_fields_and_file, 0, 9);
    tcase_add_loop_test(tcase, truncated_body_is_never_accepted, 0, 2);
    tcase_add_loop_test(tcase, policy_has_the_right_result, 0, COUNT(policies));
    tcase_add_test(tcase, policy_expires_and_covers_every_content_type);
    tcase_add_loop_test(tcase, another_thread_computes_the_md5_of_a_long_body,
                        0, 6);
    tcase_add_test(tcase, a_failed_upload_leaves_that_thread_to_the_next);
    tcase_set_timeout(tcase, 60);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
