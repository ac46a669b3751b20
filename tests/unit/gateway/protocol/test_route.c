#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/http/head.h"
#include "gateway/protocol/route.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct arena arena;
static struct http_header header;
static struct http_request http;
static struct s3_request request;

static void teardown(void)
{
    arena_close(&arena);
}

/* Route a request that has one header. */
static enum s3_error route(const char *method,
                           const char *target,
                           const char *name,
                           const char *value)
{
    header = head_make_header(&arena, name, value);
    http = (struct http_request){
        .arena = &arena, .method = method, .headers = &header, .n_headers = 1
    };
    request = (struct s3_request){ .arena = &arena, .http = &http };
    head_set_target(&http, target);
    head_check(&http);
    return s3_route(&request, "s3.test");
}

static const struct {
    const char *method, *target;
    enum s3_operation operation;
} operations[] = {
    { "GET", "/", S3_OP_LIST_BUCKETS },
    { "GET", "/b/?prefix=&delimiter=&allow-unordered=true",
      S3_OP_LIST_OBJECTS },
    { "GET", "/b?list-type=2&start-after", S3_OP_LIST_OBJECTS_V2 },
    { "GET", "/b?uploads&prefix=a", S3_OP_LIST_MULTIPART_UPLOADS },
    { "GET", "/b/k?12345", S3_OP_GET_OBJECT },
    { "GET", "/b/k?acl&acl=", S3_OP_GET_OBJECT_ACL },
    { "PUT", "/b/k?x-id=PutObject&x-amz-meta-a=", S3_OP_PUT_OBJECT },
    { "PUT", "/b/k?x-amz-copy-source=b%2Fa", S3_OP_COPY_OBJECT },
    { "PUT", "/b/k?partNumber=1&uploadId=u", S3_OP_UPLOAD_PART },
    { "PUT", "/b/k?uploadId=u&X-Amz-Copy-Source=b/a", S3_OP_UPLOAD_PART_COPY },
    { "DELETE", "/b/k?uploadId=", S3_OP_ABORT_MULTIPART_UPLOAD },
    { "DELETE", "/b?%70olicy", S3_OP_DELETE_BUCKET_POLICY },
    { "DELETE", "/b?lifecycle", S3_OP_DELETE_BUCKET_LIFECYCLE },
    { "PUT", "/b/k?retention&versionId=1", S3_OP_PUT_OBJECT_RETENTION },
    { "OPTIONS", "/b/k?lifecycle", S3_OP_PREFLIGHT },
};

START_TEST(a_request_selects_its_operation)
{
    ck_assert_int_eq(
        route(operations[_i].method, operations[_i].target, "Host", "s3.test"),
        S3_OK);
    ck_assert_str_eq(s3_operation_name(request.operation),
                     s3_operation_name(operations[_i].operation));
}
END_TEST

static const struct {
    const char *method, *target;
    enum s3_error error;
} refusals[] = {
    { "DELETE", "/b?replication", S3_NOT_IMPLEMENTED },
    { "DELETE", "/b?acl", S3_NOT_IMPLEMENTED },
    { "DELETE", "/b?futureFeature", S3_NOT_IMPLEMENTED },
    { "DELETE", "/b?tagging&policy", S3_NOT_IMPLEMENTED },
    { "GET", "/b?metadataTable", S3_NOT_IMPLEMENTED },
    { "GET", "/b/k?torrent", S3_NOT_IMPLEMENTED },
    { "POST", "/b/k?select&versionId=1", S3_NOT_IMPLEMENTED },
    { "PUT", "/b/k?policy", S3_NOT_IMPLEMENTED },
    { "POST", "/b/k", S3_NOT_IMPLEMENTED },
    { "PATCH", "/b/k", S3_NOT_IMPLEMENTED },
    { "PUT", "/b/k?partNumber=1", S3_INVALID_ARGUMENT },
    { "PUT", "/b/k?versionId=1", S3_INVALID_ARGUMENT },
    { "DELETE", "/b/k?partNumber=1", S3_INVALID_ARGUMENT },
    { "PUT", "/b/k?x-amz-meta-a%0Ab=1", S3_INVALID_ARGUMENT },
    { "GET", "/b/k%00", S3_INVALID_URI },
    { "GET", "/b/%c0%ae", S3_INVALID_URI },
    { "GET", "/b?prefix=%", S3_INVALID_URI },
    { "GET", "//k", S3_INVALID_URI },
    { "GET", "b/k", S3_INVALID_URI },
    { "GET", "/a%2Fb/k", S3_INVALID_BUCKET_NAME },
};

START_TEST(nothing_falls_through_to_another_operation)
{
    ck_assert_int_eq(
        route(refusals[_i].method, refusals[_i].target, "Host", "s3.test"),
        refusals[_i].error);
}
END_TEST

static const struct {
    const char *host, *target, *bucket, *key;
} addresses[] = {
    { "127.0.0.1:9000", "/b/a+%20//%252e", "b", "a+ //%2e" },
    { "s3.test", "/b/", "b", nullptr },
    { "s3.test", "http://s3.test/b//", "b", "/" },
    { "xs3.test", "/b/k", "b", "k" },
    { "My.B.S3.test:9000", "/b/k", "my.b", "b/k" },
    { "b.s3.test", "/", "b", nullptr },
};

START_TEST(the_host_or_the_path_names_the_bucket)
{
    ck_assert_int_eq(
        route("GET", addresses[_i].target, "Host", addresses[_i].host), S3_OK);
    ck_assert_pstr_eq(request.bucket_name, addresses[_i].bucket);
    ck_assert_pstr_eq(request.key, addresses[_i].key);
}
END_TEST

START_TEST(a_key_has_at_most_1024_bytes)
{
    ck_assert_int_eq(
        route("GET", arena_printf(&arena, "/b/%01024d", 0), "a", ""), S3_OK);
    ck_assert_int_eq(
        route("GET", arena_printf(&arena, "/b/%01025d", 0), "a", ""),
        S3_KEY_TOO_LONG);
}
END_TEST

static const struct {
    const char *target, *name, *value;
    enum s3_error error;
} protections[] = {
    { "/b/k", "X-Amz-Server-Side-Encryption", "aws:kms", S3_NOT_IMPLEMENTED },
    { "/b/k?tagging", "x-amz-server-side-encryption", "AES256",
      S3_INVALID_ARGUMENT },
    { "/b/k", "x-amz-server-side-encryption-customer-key", "",
      S3_INVALID_ARGUMENT },
    { "/b/k", "x-amz-server-side-encryption-customer-algorithm", "AES256",
      S3_NOT_IMPLEMENTED },
    { "/b/k?X-Amz-Mfa=1", "a", "", S3_NOT_IMPLEMENTED },
    { "/b/k", "x-amz-meta-x-amz-mfa", "1", S3_OK },
};

START_TEST(missing_protections_are_refused)
{
    ck_assert_int_eq(route("PUT", protections[_i].target, protections[_i].name,
                           protections[_i].value),
                     S3_OK);
    ck_assert_int_eq(s3_refuse_unsupported(&request), protections[_i].error);
}
END_TEST

START_TEST(a_message_belongs_to_its_error)
{
    ck_assert_int_eq(route("GET", "/b?website", "a", ""), S3_NOT_IMPLEMENTED);
    ck_assert_ptr_nonnull(
        strstr(s3_error_message(&request, S3_NOT_IMPLEMENTED), "GET ?website"));
    ck_assert_str_eq(s3_error_message(&request, S3_ACCESS_DENIED),
                     "Access Denied");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("route");
    TCase *tcase = tcase_create("route");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_loop_test(tcase, a_request_selects_its_operation, 0,
                        COUNT(operations));
    tcase_add_loop_test(tcase, nothing_falls_through_to_another_operation, 0,
                        COUNT(refusals));
    tcase_add_loop_test(tcase, the_host_or_the_path_names_the_bucket, 0,
                        COUNT(addresses));
    tcase_add_test(tcase, a_key_has_at_most_1024_bytes);
    tcase_add_loop_test(tcase, missing_protections_are_refused, 0,
                        COUNT(protections));
    tcase_add_test(tcase, a_message_belongs_to_its_error);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
