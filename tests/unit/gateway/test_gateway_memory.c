#include <check.h>

#include "tests/run_suite.h"

#include "gateway/auth/users.h"
#include "gateway/http/server.h"
#include "gateway/memory.h"

START_TEST(the_shares_leave_room_for_the_program)
{
    for (uint64_t total = MEMORY_MIN; total <= MEMORY_MAX; total *= 2) {
        struct memory_shares shares = memory_divide(total);

        ck_assert_uint_ge(shares.connections_max, 32);
        ck_assert_uint_le(shares.file_data_size + shares.documents_size +
                              (uint64_t)shares.connections_max *
                                  HTTP_CONNECTION_MEMORY,
                          total - (64u << 20));
    }
}
END_TEST

static const struct user ann = { .id = 1 }, bob = { .id = 2 };

static enum s3_error reserve_as(const struct user *user,
                                struct memory_pool *pool,
                                struct arena *arena,
                                enum s3_operation operation)
{
    struct http_request http = { .body_size = HTTP_SIZE_UNKNOWN };
    struct s3_request request = {
        .http = &http, .arena = arena, .user = user, .operation = operation
    };

    return memory_reserve(pool, &request);
}

static enum s3_error reserve(struct memory_pool *pool,
                             struct arena *arena,
                             enum s3_operation operation)
{
    return reserve_as(&ann, pool, arena, operation);
}

START_TEST(a_full_pool_refuses_documents_but_not_uploads)
{
    struct memory_pool pool;
    struct arena first = { 0 };
    struct arena others = { 0 };

    memory_pool_init(&pool, 8u << 20, 10);
    ck_assert_int_eq(reserve(&pool, &first, S3_OP_DELETE_OBJECTS), S3_OK);
    ck_assert_int_eq(reserve(&pool, &others, S3_OP_LIST_OBJECTS), S3_OK);
    ck_assert_int_eq(reserve(&pool, &others, S3_OP_LIST_OBJECTS), S3_SLOW_DOWN);
    ck_assert_int_eq(reserve(&pool, &others, S3_OP_UPLOAD_PART), S3_OK);
    arena_close(&first);
    ck_assert_int_eq(reserve(&pool, &others, S3_OP_LIST_OBJECTS), S3_OK);
    arena_close(&others);
    memory_pool_close(&pool);
}
END_TEST

START_TEST(stalled_bodies_leave_room_for_a_listing)
{
    static const uint64_t totals[] = { MEMORY_MIN, 512u << 20 };
    struct memory_pool pool;
    struct arena arena = { 0 };
    unsigned n_bodies = 0;

    memory_pool_init(&pool, memory_divide(totals[_i]).documents_size, 10);
    while (reserve(&pool, &arena, S3_OP_DELETE_OBJECTS) == S3_OK) {
        n_bodies++;
    }
    ck_assert_uint_gt(n_bodies, 0);
    ck_assert_int_eq(reserve(&pool, &arena, S3_OP_LIST_OBJECTS), S3_OK);
    arena_close(&arena);
    memory_pool_close(&pool);
}
END_TEST

START_TEST(no_user_gets_the_whole_pool)
{
    static const enum s3_operation operations[] = { S3_OP_DELETE_OBJECTS,
                                                    S3_OP_LIST_OBJECTS };
    struct memory_pool pool;
    struct arena arena = { 0 };

    memory_pool_init(&pool, 64u << 20, 0);
    for (size_t i = 0; i < 2; i++) {
        while (reserve_as(nullptr, &pool, &arena, operations[i]) == S3_OK) {
            ck_assert_uint_le(pool.documents.used, 16u << 20);
        }
        ck_assert_uint_gt(pool.documents.used, 0);
        arena_close(&arena);
        while (reserve_as(&ann, &pool, &arena, operations[i]) == S3_OK) {
            ck_assert_uint_le(pool.documents.used, 56u << 20);
        }
        ck_assert_int_eq(reserve_as(&bob, &pool, &arena, operations[i]), S3_OK);
        arena_close(&arena);
    }
    memory_pool_close(&pool);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("gateway_memory");
    TCase *tcase = tcase_create("gateway_memory");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, the_shares_leave_room_for_the_program);
    tcase_add_test(tcase, a_full_pool_refuses_documents_but_not_uploads);
    tcase_add_loop_test(tcase, stalled_bodies_leave_room_for_a_listing, 0, 2);
    tcase_add_test(tcase, no_user_gets_the_whole_pool);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
