/* Identity policies: their parser, and random users, buckets and requests in
 * which a narrowed or temporary key must never gain a right. The JSON in this
 * file has single quotes for double ones. */
#include <string.h>

#include <check.h>

#include "common/mix64.h"
#include "tests/run_suite.h"

#include "gateway/access/access.h"
#include "gateway/access/action.h"
#include "gateway/access/decision.h"
#include "gateway/access/grants.h"
#include "gateway/auth/users.h"

#define N_ITEMS(array) (sizeof(array) / sizeof((array)[0]))
#define PICK(array)    ((array)[below(N_ITEMS(array))])

constexpr int N_SEEDS = 3;
constexpr int N_WORLDS = 3000;

constexpr unsigned ANN = 1;
constexpr unsigned BOB = 2;

static struct arena arena;
static uint64_t state;

const struct user *__wrap_users_find_id(struct s3_request *request,
                                        uint64_t id);

const struct user *__wrap_users_find_id(struct s3_request *request, uint64_t id)
{
    struct user *user = ARENA_NEW(request->arena, struct user, 1);

    user->id = id;
    return user;
}

static void tear_down(void)
{
    arena_close(&arena);
}

static size_t below(size_t n)
{
    return mix64(++state) % n;
}

static char *policy_of(const char *statements)
{
    char *json = arena_printf(
        &arena, "{'Version':'2012-10-17','Statement':[%s]}", statements);

    for (char *c = json; (c = strchr(c, '\'')) != nullptr;) {
        *c = '"';
    }
    return json;
}

/* ----------------------------------------------------------------- parsing */

static const struct {
    const char *members;
    const char *message; /* a part of it; NULL: it is accepted */
} statements[] = {
    { "'Action':'s3:*','Resource':['arn:aws:s3:::a','arn:aws:s3:::b/*']",
      nullptr },
    { "'Action':'s3:*','Resource':'arn:aws:s3:::${aws:username}-*'", nullptr },
    { "'Action':'kms:*','Resource':'arn:aws:kms:r:1:key/k',"
      "'Condition':{'Null':{'kms:ViaService':'true'}}",
      nullptr },
    { "'Action':['kms:*','s3:*'],'Resource':'*',"
      "'Condition':{'Null':{'kms:ViaService':'true'}}",
      "kms:ViaService" },
    { "'NotAction':'kms:*','Resource':'*',"
      "'Condition':{'Null':{'kms:ViaService':'true'}}",
      "kms:ViaService" },
    { "'Action':['s3:Describe*','s3:ListAccessPoints','s3:ListJobs',"
      "'s3:GetAccountPublicAccessBlock','s3-object-lambda:Get*'],"
      "'Resource':'arn:aws:s3:us-east-1:1:accesspoint/a'",
      nullptr },
    { "'Action':'s3:GetObjet','Resource':'*'", "s3:GetObjet" },
    { "'Action':'S3:GetObjet','Resource':'*'", "S3:GetObjet" },
    { "'Action':'GetObject','Resource':'*'", "GetObject" },
    { "'Action':'s3:*','Resource':'b/*'", "b/*" },
    { "'Action':'s3:*','Resource':'arn:aws:s3::b/*'", "s3::b" },
    { "'Action':'s3:*','Resource':'arn:aws:s3:::/*'", "resource" },
    { "'Action':'s3:*','Resource':'arn:aws:s3:::${jwt:sub}'", "jwt:sub" },
    { "'Action':'s3:*','Resource':'arn:aws:s3:::{{ bucket }}/*'", "{{ b" },
    { "'Action':'s3:*','NotResource':'arn:aws:s3:::logs-$STAGE'", "$STAGE" },
    { "'Action':'s3:*','Resource':'arn:aws:s3:::<no value>/*'", "<no" },
    { "'Action':'s3:*','Resource':'arn:aws:s3:::My_Photos 2/{a}/$b'", nullptr },
    { "'Action':'s3:*'", "Resource" },
    { "'Action':'s3:*','Resource':'*','NotPrincipal':'*'", "Principal" },
};

START_TEST(only_what_is_honoured_or_foreign_is_accepted)
{
    const char *text = policy_of(
        arena_printf(&arena, "{'Effect':'Deny', %s}", statements[_i].members));
    struct errmsg msg = { "" };
    const char *compact = bucket_policy_compact_identity(&arena, text, &msg);

    if (statements[_i].message == nullptr) {
        ck_assert_msg(compact != nullptr, "%s", msg.text);
        ck_assert_uint_eq(strlen(compact), strlen(text) - 1);
    } else {
        ck_assert_ptr_null(compact);
        ck_assert_msg(strstr(msg.text, statements[_i].message) != nullptr, "%s",
                      msg.text);
    }
}
END_TEST

START_TEST(a_stored_policy_may_name_any_bucket)
{
    const char *text = policy_of(
        "{'Effect':'Deny','Action':'*','Resource':'arn:aws:s3:::{a}/*'}");

    ck_assert_ptr_nonnull(bucket_policy_parse_stored(&arena, text, nullptr));
}
END_TEST

/* ------------------------------------------------------------ random worlds */

static const char *random_statement(const char *principal)
{
    static const char *const actions[] = {
        "*",           "s3:*",         "s3:Get*",
        "s3:Put*",     "s3:PutObject", "s3:GetObject",
        "s3:List*",    "s3:Delete*",   "s3:AbortMultipartUpload",
        "s3:*Bucket*", "s3:*Version*", "s3:GetObjectAttributes",
    };
    static const char *const resources[] = { "*",     "b",       "b*",   "b/*",
                                             "b/x/*", "b/ann/*", "b/?/k" };
    static const char *const conditions[] = {
        "",
        "",
        "",
        "'Bool':{'aws:SecureTransport':'true'}",
        "'NotIpAddress':{'aws:SourceIp':'10.0.0.0/8'}",
        "'StringLike':{'s3:prefix':'x/*'}",
        "'StringEquals':{'s3:ExistingObjectTag/color':'red'}",
    };

    return arena_printf(&arena,
                        "{'Effect':'%s',%s'%sAction':'%s',"
                        "'%sResource':'arn:aws:s3:::%s','Condition':{%s}}",
                        below(4) == 0 ? "Deny" : "Allow", principal,
                        below(8) == 0 ? "Not" : "", PICK(actions),
                        below(8) == 0 ? "Not" : "", PICK(resources),
                        PICK(conditions));
}

static char *random_policy(const char *principal)
{
    const char *list = random_statement(principal);

    for (size_t n = below(4); n > 0; n--) {
        list = arena_printf(&arena, "%s,%s", list, random_statement(principal));
    }
    return policy_of(list);
}

static void randomize_acl(Gabion__S3__Acl *acl)
{
    static const enum grantee groups[] = { GRANTEE_USER, GRANTEE_ALL_USERS,
                                           GRANTEE_AUTHENTICATED_USERS };

    acl->owner = below(2) == 0 ? ANN : BOB;
    acl->n_grant = below(2);
    acl->grant = ARENA_NEW(&arena, Gabion__S3__Grant *, 1);
    acl->grant[0] = ARENA_NEW(&arena, Gabion__S3__Grant, 1);
    acl->grant[0]->group = PICK(groups);
    acl->grant[0]->user = ANN;
    acl->grant[0]->permission = 1u << below(4);
}

struct world {
    struct user user;
    struct bucket bucket;
    Gabion__S3__Object *object;
    struct s3_param params[2];
    struct s3_request request;
};

static void make_request(struct world *world)
{
    static char root[] = "buckets";
    static struct store store = { .path = root };
    static struct http_request http;
    static const char *const keys[] = { "x/k", "ann/k", "k" };
    enum s3_operation operation;

    /* DeleteObjects decides each key as DeleteObject does. */
    do {
        operation = S3_OP_LIST_BUCKETS +
                    below(S3_OP_LIST_PARTS + 1 - S3_OP_LIST_BUCKETS);
    } while (operation == S3_OP_DELETE_OBJECTS);
    world->params[0] = (struct s3_param){ "prefix", PICK(keys) };
    world->params[1] = (struct s3_param){ "versionId", "null" };
    world->request = (struct s3_request){
        .http = &http,
        .arena = &arena,
        .store = &store,
        .client_address = below(2) == 0 ? "10.1.1.1" : "11.1.1.1",
        .is_secure = below(2) == 0,
        .admin = below(8) == 0 ? "ann" : nullptr,
        .operation = operation,
        .bucket_name = "b",
        .key = action_of(operation, false)->scope >= ACTION_ON_KEY ? PICK(keys)
                                                                   : nullptr,
        .params = world->params,
        .n_params = below(3),
        .bucket = &world->bucket,
    };
}

static void make_world(struct world *world)
{
    static const char *const paths[] = { "", "", "", "/buckets/b/x" };

    world->user = (struct user){ .id = ANN,
                                 .name = "ann",
                                 .path = PICK(paths),
                                 .is_read_only = below(10) == 0 };
    if (below(2) == 0) {
        world->user.policies[USER_POLICY] = random_policy("");
    }
    world->bucket =
        (struct bucket){ .name = "b",
                         .settings = annotation_new_bucket(&arena) };
    randomize_acl(world->bucket.settings->acl);
    if (below(2) == 0) {
        world->bucket.settings->policy = random_policy("'Principal':'*',");
    }
    world->object = annotation_new_object(&arena);
    randomize_acl(world->object->acl);
    world->object->n_tags = below(2);
    world->object->tags = ARENA_NEW(&arena, Gabion__S3__Pair *, 1);
    world->object->tags[0] = annotation_new_pair(&arena, "color", "red");
}

/* Whether the request is allowed with these policies, which may be NULL. */
static bool is_allowed(const struct world *world,
                       const char *of_key,
                       const char *of_session)
{
    struct s3_request request = world->request;
    struct user user = world->user;
    bool is_on_object =
        action_of(request.operation, false)->scope == ACTION_ON_OBJECT;

    user.policies[USER_KEY_POLICY] = of_key;
    user.policies[USER_SESSION_POLICY] = of_session;
    request.user = &user;
    if (access_explain(&request, is_on_object ? world->object : nullptr) ==
        S3_OK) {
        return true;
    }
    ck_assert_ptr_nonnull(request.refusal.rule);
    return false;
}

/* Whether the policy would allow the request if nothing else mattered. */
static bool allows_alone(const struct world *world, const char *policy)
{
    struct world bare = *world;

    bare.user = (struct user){ .id = ANN, .name = "ann", .path = "" };
    bare.user.policies[USER_POLICY] = policy;
    bare.bucket.settings = annotation_new_bucket(&arena);
    bare.bucket.settings->acl->owner = BOB;
    bare.object = annotation_new_object(&arena);
    bare.object->tags = world->object->tags;
    bare.object->n_tags = world->object->n_tags;
    bare.request.bucket = &bare.bucket;
    return is_allowed(&bare, nullptr, nullptr);
}

START_TEST(a_narrowed_or_temporary_key_never_gains_a_right)
{
    unsigned n_kept = 0, n_lost = 0, n_withheld = 0;

    state = (uint64_t)_i << 32;
    for (int i = 0; i < N_WORLDS; i++) {
        const char *all =
            policy_of("{'Effect':'Allow','Action':'*','Resource':'*'}");
        const char *key = random_policy(""), *session = random_policy("");
        struct world world;

        make_world(&world);
        for (int j = 0; j < 4; j++) {
            bool by_user, by_key, by_session;

            make_request(&world);
            by_user = is_allowed(&world, nullptr, nullptr);
            by_key = is_allowed(&world, key, nullptr);
            by_session = is_allowed(&world, key, session);
            ck_assert_msg(by_key <= by_user && by_session <= by_key &&
                              is_allowed(&world, nullptr, session) <= by_user &&
                              is_allowed(&world, all, all) == by_user &&
                              by_key <= allows_alone(&world, key) &&
                              by_session <= allows_alone(&world, session),
                          "seed %d, world %d: %s with %s and %s", _i, i,
                          s3_operation_name(world.request.operation), key,
                          session);
            n_kept += by_session;
            n_lost += by_user && !by_key;
            n_withheld += !by_user && allows_alone(&world, key);
        }
        arena_close(&arena);
    }
    /* Each side of the intersection has mattered. */
    ck_assert_uint_gt(n_kept, 50);
    ck_assert_uint_gt(n_lost, 50);
    ck_assert_uint_gt(n_withheld, 50);
}
END_TEST

START_TEST(a_stored_policy_that_cannot_be_parsed_denies_everything)
{
    struct world world;

    make_world(&world);
    make_request(&world);
    world.user = (struct user){ .id = ANN, .name = "ann", .path = "" };
    world.request.operation = S3_OP_CREATE_BUCKET;
    world.request.key = nullptr;
    ck_assert(is_allowed(&world, nullptr, nullptr));
    ck_assert(!is_allowed(&world, "{", nullptr));
    world.user.policies[USER_POLICY] = "{";
    ck_assert(!is_allowed(&world, nullptr, nullptr));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("identity_policy");
    TCase *tcase = tcase_create("identity_policy");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, nullptr, tear_down);
    tcase_add_loop_test(tcase, only_what_is_honoured_or_foreign_is_accepted, 0,
                        (int)N_ITEMS(statements));
    tcase_add_loop_test(tcase, a_narrowed_or_temporary_key_never_gains_a_right,
                        0, N_SEEDS);
    tcase_add_test(tcase,
                   a_stored_policy_that_cannot_be_parsed_denies_everything);
    tcase_add_test(tcase, a_stored_policy_may_name_any_bucket);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
