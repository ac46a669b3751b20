/* What a confined client gets, by every request that a mount can make. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/session_number.h"
#include "common/feature.h"
#include "common/file_flags.h"
#include "proto/usage.pb-c.h"
#include "storaged/access/authorize.h"
#include "tests/lib/method_of.h"
#include "tests/lib/valid_op.h"
#include "tests/run_suite.h"

/* Client 1 has /a, client 2 /a/b, client 3 /c. */
enum {
    REST,
    A,
    B,
    C,
    REALMS
};

#define CLIENT 1u
#define ROOT   ino_in_realm(ino_make(5, 100), A)

static struct cluster_map map;
static struct cluster_restrictions confines;
static struct authorizer authorizer;
static struct valid_op f;
static uint8_t object[OBJECT_ID_SIZE];

static void set_up(void)
{
    static char path[] = "/a";

    memset(&map, 0, sizeof map);
    map.realm_parent[B] = A;
    confines = (struct cluster_restrictions){ .number = CLIENT,
                                              .path = path,
                                              .root = ROOT };
    authorizer = (struct authorizer){ &map, &confines };
}

static int check(const ProtobufCMessage *request, const char *words)
{
    struct errmsg why = { "" };
    int rc = authorize_request(&authorizer, method_of(request), request, &why);

    ck_assert(rc == 0 || rc == -EACCES);
    ck_assert_msg(rc == 0 || strstr(why.text, words) != NULL, "%s", why.text);
    return rc;
}

static uint64_t ino_of(uint32_t realm)
{
    return ino_in_realm(ino_make(700, 4711), realm);
}

static uint64_t own_session(void)
{
    return session_number_from(77, CLIENT);
}

/* An id for a new object of that realm, of the session. */
static ProtobufCBinaryData object_of(uint32_t realm, uint64_t session)
{
    struct object_id id = { session, object_serial(3, 9) };

    object_id_set_realm(&id, realm);
    object_id_encode(&id, object);
    return data_of(object, sizeof object);
}

static int submit(const char *words)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    Gabion__Op *op = &f.op;

    f.op.session = own_session();
    request.shard = 7;
    request.op = &op;
    request.n_op = 1;
    return check(&request.base, words);
}

/* Have the op be about nothing but inodes of the realm. */
static void move_to(uint32_t realm)
{
    uint64_t ino = ino_of(realm);

    f.create.parent = f.create.ino = ino;
    f.link.ino = f.link.parent = ino;
    f.unlink.parent = ino;
    f.rename.parent = f.rename.new_parent = ino;
    f.set_attr.ino = f.set_xattr.ino = f.remove_xattr.ino = ino;
    f.file.ino = f.file_set.ino = ino;
    f.object[0].id = f.object[1].id = object_of(realm, own_session());
    f.allocate.ino = f.clone.source = f.clone.ino = ino;
    f.inodes[0] = f.inodes[1] = ino;
    f.take.ino = f.lock.ino = ino;
}

static const Gabion__Op__BodyCase changes[] = {
    GABION__OP__BODY_CREATE,       GABION__OP__BODY_LINK,
    GABION__OP__BODY_UNLINK,       GABION__OP__BODY_RENAME,
    GABION__OP__BODY_SET_ATTR,     GABION__OP__BODY_SET_XATTR,
    GABION__OP__BODY_REMOVE_XATTR, GABION__OP__BODY_COMMIT_WRITES,
    GABION__OP__BODY_ALLOCATE,     GABION__OP__BODY_CLONE,
    GABION__OP__BODY_NOTE_READS,
};

static const Gabion__Op__BodyCase locks[] = {
    GABION__OP__BODY_TAKE_LEASE,
    GABION__OP__BODY_GIVE_LEASES,
    GABION__OP__BODY_LOCK_FILE,
};

#define N_CHANGES (sizeof changes / sizeof *changes)
#define N_LOCKS   (sizeof locks / sizeof *locks)

START_TEST(only_what_is_below_is_changed_or_locked)
{
    size_t i = (size_t)_i;

    for (uint32_t realm = REST; realm < REALMS; realm++) {
        valid_op_init(&f, i < N_CHANGES ? changes[i] : locks[i - N_CHANGES]);
        move_to(realm);
        ck_assert_int_eq(submit("/a") == 0, realm == A || realm == B);
    }
}
END_TEST

START_TEST(only_what_is_below_is_read)
{
    for (uint32_t realm = REST; realm < REALMS; realm++) {
        Gabion__LookupRequest lookup = GABION__LOOKUP_REQUEST__INIT;
        Gabion__GetAttrRequest attr = GABION__GET_ATTR_REQUEST__INIT;
        Gabion__ReadDirRequest dir = GABION__READ_DIR_REQUEST__INIT;
        Gabion__ReadLinkRequest link = GABION__READ_LINK_REQUEST__INIT;
        Gabion__GetXattrRequest xattr = GABION__GET_XATTR_REQUEST__INIT;
        Gabion__GetLayoutRequest layout = GABION__GET_LAYOUT_REQUEST__INIT;
        Gabion__FindLockRequest lock = GABION__FIND_LOCK_REQUEST__INIT;
        Gabion__LockFile body = GABION__LOCK_FILE__INIT;
        Gabion__HeartbeatRequest beat = GABION__HEARTBEAT_REQUEST__INIT;
        Gabion__NodeHeartbeatRequest beats =
            GABION__NODE_HEARTBEAT_REQUEST__INIT;
        Gabion__HeartbeatRequest harmless = GABION__HEARTBEAT_REQUEST__INIT;
        Gabion__HeartbeatRequest *both[] = { &harmless, &beat };
        const ProtobufCMessage *requests[] = {
            &lookup.base, &attr.base, &dir.base,  &link.base, &xattr.base,
            &layout.base, &lock.base, &beat.base, &beats.base
        };
        uint64_t ino = ino_of(realm);

        lookup.name = text("..");
        lookup.parent = attr.ino = dir.ino = link.ino = ino;
        xattr.ino = layout.ino = body.ino = ino;
        lock.lock = &body;
        beat.held = &ino;
        beat.n_held = 1;
        beats.shard = both;
        beats.n_shard = 2;
        for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
            ck_assert_int_eq(check(requests[i], "is not in /a") == 0,
                             realm == A || realm == B);
        }
    }
}
END_TEST

START_TEST(further_inodes_of_a_query_are_checked)
{
    for (uint32_t realm = REST; realm < REALMS; realm++) {
        Gabion__GetAttrRequest attr = GABION__GET_ATTR_REQUEST__INIT;
        Gabion__ReadDirRequest tree = GABION__READ_DIR_REQUEST__INIT;

        tree.ino = attr.ino = ino_of(A);
        tree.also = attr.also = (uint64_t[]){ ino_of(A), ino_of(realm) };
        tree.n_also = attr.n_also = 2;
        ck_assert_int_eq(check(&tree.base, "is not in /a") == 0,
                         realm == A || realm == B);
        ck_assert_int_eq(check(&attr.base, "is not in /a") == 0,
                         realm == A || realm == B);
    }
}
END_TEST

START_TEST(no_way_leads_up)
{
    Gabion__LookupRequest lookup = GABION__LOOKUP_REQUEST__INIT;

    lookup.parent = ROOT;
    lookup.name = text("x");
    ck_assert_int_eq(check(&lookup.base, ""), 0);
    lookup.name = text("..");
    ck_assert_int_eq(check(&lookup.base, "parent of /a"), -EACCES);
}
END_TEST

START_TEST(the_trash_rules_of_others_are_not_read)
{
    Gabion__ReadTrashRequest read = GABION__READ_TRASH_REQUEST__INIT;

    ck_assert_int_eq(check(&read.base, ""), 0);
    read.directory = confines.root;
    ck_assert_int_eq(check(&read.base, ""), 0);
    read.directory = FILESYSTEM_ROOT;
    ck_assert_int_eq(check(&read.base, "is not in /a"), -EACCES);
    read.directory = 0;
    read.undo = 1;
    ck_assert_int_eq(check(&read.base, "records of restores"), -EACCES);
}
END_TEST

START_TEST(every_range_of_a_get_is_checked)
{
    Gabion__GetBlockRequest get = GABION__GET_BLOCK_REQUEST__INIT;
    Gabion__BlockRange range = GABION__BLOCK_RANGE__INIT;
    Gabion__BlockRange *more = &range;
    Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;

    get.n_more = 1;
    get.more = &more;
    range.key = &key;
    key.object = object_of(A, own_session());
    ck_assert_int_eq(check(&get.base, ""), 0);
    key.object = object_of(REST, own_session());
    ck_assert_int_eq(check(&get.base, "is not in /a"), -EACCES);
}
END_TEST

START_TEST(blocks_of_others_are_neither_read_nor_written)
{
    for (uint32_t realm = REST; realm < REALMS; realm++) {
        Gabion__GetBlockRequest get = GABION__GET_BLOCK_REQUEST__INIT;
        Gabion__PutBlockRequest put = GABION__PUT_BLOCK_REQUEST__INIT;
        Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;
        Gabion__GetKeyRequest secret = GABION__GET_KEY_REQUEST__INIT;
        bool is_own = realm == A || realm == B;

        get.key = put.key = &key;
        key.object = object_of(realm, own_session());
        secret.realm = realm;
        ck_assert_int_eq(check(&secret.base, "confined to /a") == 0, is_own);
        /* The keys of the realm's former and future tenants are not its own. */
        map.n_reuses[realm] = 1;
        for (uint32_t generation = 0; generation <= 2; generation++) {
            secret.number = generation << KEY_NUMBER_BITS | 1;
            ck_assert_int_eq(check(&secret.base, "confined to /a") == 0,
                             is_own && generation == 1);
        }
        ck_assert_int_eq(check(&get.base, "is not in /a") == 0, is_own);
        ck_assert_int_eq(check(&put.base, "is not in /a") == 0, is_own);
        /* What others have written there is its own to read. */
        key.object = object_of(realm, 5);
        ck_assert_int_eq(check(&get.base, "is not in /a") == 0, is_own);
        ck_assert_int_eq(check(&put.base, ""), -EACCES);
        key.object = object_of(realm, OBJECT_SESSION_SHARD);
        ck_assert_int_eq(check(&get.base, "is not in /a") == 0, is_own);
        ck_assert_int_eq(check(&put.base, ""), -EACCES);
        put.makes_room = true;
        key.object = object_of(realm, own_session());
        ck_assert_int_eq(check(&put.base, ""), -EACCES);
    }
}
END_TEST

/* Naming an object that no file has would have its blocks deleted. */
START_TEST(nobody_elses_object_is_committed)
{
    valid_op_init(&f, GABION__OP__BODY_COMMIT_WRITES);
    move_to(A);
    f.commit.n_file = 0;
    ck_assert_int_eq(submit(""), 0);
    f.object[1].id = object_of(REST, 5);
    ck_assert_int_eq(submit("is not in /a"), -EACCES);
    f.object[1].id = object_of(A, 5);
    ck_assert_int_eq(submit("another client"), -EACCES);
}
END_TEST

START_TEST(a_client_commits_no_object_of_its_predecessor)
{
    valid_op_init(&f, GABION__OP__BODY_COMMIT_WRITES);
    move_to(A);
    ck_assert_int_eq(submit(""), 0);
    map.first_sessions[CLIENT] = own_session() + 1;
    ck_assert_int_eq(submit("an earlier client"), -EACCES);
    f.object[0].id = f.object[1].id =
        object_of(A, session_number_from(own_session() + 1, CLIENT));
    ck_assert_int_eq(submit(""), 0);
}
END_TEST

START_TEST(only_objects_from_below_are_lent)
{
    Gabion__LendObjects lend = GABION__LEND_OBJECTS__INIT;
    ProtobufCBinaryData id = object_of(A, 5);

    valid_op_init(&f, GABION__OP__BODY_CLONE);
    f.op.body_case = GABION__OP__BODY_LEND_OBJECTS;
    f.op.lend_objects = &lend;
    lend.id = &id;
    lend.n_id = 1;
    ck_assert_int_eq(submit(""), 0);
    id = object_of(REST, 5);
    ck_assert_int_eq(submit("is not in /a"), -EACCES);
}
END_TEST

START_TEST(sessions_of_others_are_out_of_reach)
{
    Gabion__RenewSharesRequest renew = GABION__RENEW_SHARES_REQUEST__INIT;
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    Gabion__Op *op = &f.op;
    const uint64_t others[] = { 1, 77, session_number_from(77, CLIENT + 1) };

    valid_op_init(&f, GABION__OP__BODY_CLOSE_SESSION);
    request.op = &op;
    request.n_op = 1;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        f.op.session = renew.session = others[i];
        ck_assert_int_eq(check(&request.base, "another client"), -EACCES);
        ck_assert_int_eq(check(&renew.base, "another client"), -EACCES);
    }
    f.op.session = renew.session = own_session();
    ck_assert_int_eq(check(&request.base, ""), 0);
    ck_assert_int_eq(check(&renew.base, ""), 0);

    /* At shard 0 it gets a new one; elsewhere it must have had one there. */
    valid_op_init(&f, GABION__OP__BODY_OPEN_SESSION);
    f.op.session = 77;
    ck_assert_int_eq(check(&request.base, ""), 0);
    ck_assert_uint_eq(f.open.client, CLIENT);
    request.shard = 1;
    ck_assert_int_eq(check(&request.base, "another client"), -EACCES);
}
END_TEST

START_TEST(shares_and_further_layouts_are_its_own)
{
    Gabion__RenewSharesRequest renew = GABION__RENEW_SHARES_REQUEST__INIT;
    Gabion__GetLayoutRequest layout = GABION__GET_LAYOUT_REQUEST__INIT;
    uint64_t also = layout.ino = confines.root;

    layout.also = &also;
    layout.n_also = 1;
    renew.session = layout.session = 77;
    ck_assert_int_eq(check(&renew.base, "another client"), -EACCES);
    ck_assert_int_eq(check(&layout.base, "another client"), -EACCES);
    renew.session = layout.session = own_session();
    ck_assert_int_eq(check(&renew.base, ""), 0);
    ck_assert_int_eq(check(&layout.base, ""), 0);
    also = 2;
    ck_assert_int_eq(check(&layout.base, "is not in"), -EACCES);
}
END_TEST

START_TEST(readers_change_nothing)
{
    Gabion__PutBlockRequest put = GABION__PUT_BLOCK_REQUEST__INIT;
    Gabion__AdmitPolicyRequest admit = GABION__ADMIT_POLICY_REQUEST__INIT;
    size_t i = (size_t)_i;

    confines.is_read_only = true;
    valid_op_init(&f, i < N_CHANGES ? changes[i] : locks[i - N_CHANGES]);
    move_to(A);
    ck_assert_int_eq(submit("the client is read-only") == 0, i >= N_CHANGES);
    ck_assert_int_eq(check(&put.base, "the client is read-only"), -EACCES);
    ck_assert_int_eq(check(&admit.base, "the client is read-only"), -EACCES);
}
END_TEST

static const struct {
    Gabion__Squash squash;
    uint32_t owner;
    uint32_t result;
} squashes[] = {
    { GABION__SQUASH__SQUASH_NONE, 0, 0 },
    { GABION__SQUASH__SQUASH_ROOT, 0, 65534 },
    { GABION__SQUASH__SQUASH_ROOT, 1000, 1000 },
    { GABION__SQUASH__SQUASH_ALL, 1000, 65534 },
};

START_TEST(owners_are_squashed)
{
    uint32_t owner = squashes[_i].owner;
    uint32_t result = squashes[_i].result;
    uint32_t mode =
        squashes[_i].squash == GABION__SQUASH__SQUASH_NONE ? 07777 : 03777;

    confines.squash = squashes[_i].squash;
    valid_op_init(&f, GABION__OP__BODY_CREATE);
    move_to(A);
    f.create.mode = S_IFREG | 07777;
    f.create.uid = f.create.gid = owner;
    ck_assert_int_eq(submit(""), 0);
    ck_assert_uint_eq(f.create.uid, result);
    ck_assert_uint_eq(f.create.gid, result);
    ck_assert_uint_eq(f.create.mode, S_IFREG | mode);

    valid_op_init(&f, GABION__OP__BODY_SET_ATTR);
    move_to(A);
    f.set_attr.uid = f.set_attr.gid = owner;
    ck_assert_int_eq(submit(""), 0);
    ck_assert_uint_eq(f.set_attr.uid, result);
    ck_assert_uint_eq(f.set_attr.gid, result);
    ck_assert_uint_eq(f.set_attr.mode, mode);

    valid_op_init(&f, GABION__OP__BODY_COMMIT_WRITES);
    move_to(A);
    f.file_set.uid = f.file_set.gid = owner;
    ck_assert_int_eq(submit(""), 0);
    ck_assert_uint_eq(f.file_set.uid, result);
    ck_assert_uint_eq(f.file_set.gid, result);
}
END_TEST

static const struct {
    uint32_t mode;
    uint64_t rdev;
    bool is_root_only;
} nodes[] = {
    { S_IFBLK, 0x800, true }, { S_IFBLK, 0, true },
    { S_IFCHR, 0x103, true }, { S_IFCHR, 0, false }, /* a whiteout */
    { S_IFIFO, 0, false },    { S_IFREG, 0, false },
};

START_TEST(squashed_clients_make_no_devices)
{
    for (int squash = GABION__SQUASH__SQUASH_NONE;
         squash <= GABION__SQUASH__SQUASH_ALL; squash++) {
        confines.squash = (Gabion__Squash)squash;
        valid_op_init(&f, GABION__OP__BODY_CREATE);
        move_to(A);
        f.create.mode = nodes[_i].mode | 0666;
        f.create.rdev = nodes[_i].rdev;
        ck_assert_int_eq(submit("device files") != 0,
                         nodes[_i].is_root_only &&
                             squash != GABION__SQUASH__SQUASH_NONE);
    }
}
END_TEST

START_TEST(squashed_clients_give_programs_no_capabilities)
{
    for (int squash = GABION__SQUASH__SQUASH_NONE;
         squash <= GABION__SQUASH__SQUASH_ALL; squash++) {
        confines.squash = (Gabion__Squash)squash;
        valid_op_init(&f, GABION__OP__BODY_SET_XATTR);
        move_to(A);
        f.set_xattr.name = text("security.capability");
        ck_assert_int_eq(submit("file capabilities") != 0,
                         squash != GABION__SQUASH__SQUASH_NONE);
        f.set_xattr.name = text("security.selinux");
        ck_assert_int_eq(submit(""), 0);
    }
}
END_TEST

START_TEST(squashed_clients_neither_change_nor_ignore_protection)
{
    for (int squash = GABION__SQUASH__SQUASH_NONE;
         squash <= GABION__SQUASH__SQUASH_ALL; squash++) {
        bool is_root = squash == GABION__SQUASH__SQUASH_NONE;

        confines.squash = (Gabion__Squash)squash;
        valid_op_init(&f, GABION__OP__BODY_SET_ATTR);
        move_to(A);
        f.op.ignores_flags = true;
        f.set_attr.valid = 0;
        f.set_attr.flags_mask = FILE_FLAGS_ALL;
        ck_assert_int_eq(submit(""), 0);
        ck_assert_int_eq(f.op.ignores_flags, is_root);
        ck_assert_int_eq(file_flags_protect(f.set_attr.flags_mask), is_root);
    }
}
END_TEST

START_TEST(the_node_states_the_ids_that_a_client_was_given)
{
    static const struct {
        uint32_t level;
        Gabion__Squash squash;
        uint32_t owner, uid, gid;
    } rows[] = {
        { FEATURE_LEVEL_DORMANCY, GABION__SQUASH__SQUASH_NONE, 0, 0, 0 },
        { FEATURE_LEVEL_DORMANCY, GABION__SQUASH__SQUASH_NONE, 7, 7, 7 },
        { FEATURE_LEVEL_DORMANCY, GABION__SQUASH__SQUASH_ROOT, 7, 0, 7 },
        { FEATURE_LEVEL_DORMANCY, GABION__SQUASH__SQUASH_ALL, 7, 0, 65534 },
        { FEATURE_LEVEL_NARROW, GABION__SQUASH__SQUASH_ALL, 7, 0, 0 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        map.feature_level = rows[i].level;
        confines.squash = rows[i].squash;
        confines.owner_uid = confines.owner_gid = rows[i].owner;
        valid_op_init(&f, GABION__OP__BODY_SET_ATTR);
        move_to(A);
        f.op.given_uid = f.op.given_gid = 99;
        ck_assert_int_eq(submit(""), 0);
        ck_assert_uint_eq(f.op.given_uid, rows[i].uid);
        ck_assert_uint_eq(f.op.given_gid, rows[i].gid);
    }
}
END_TEST

START_TEST(without_a_directory_there_is_nothing_or_all)
{
    static char everywhere[] = "";

    valid_op_init(&f, GABION__OP__BODY_UNLINK);
    confines.root = 0; /* to be made */
    for (uint32_t realm = REST; realm < REALMS; realm++) {
        move_to(realm);
        ck_assert_int_eq(submit("is not in /a"), -EACCES);
    }
    confines.path = everywhere;
    for (uint32_t realm = REST; realm < REALMS; realm++) {
        move_to(realm);
        ck_assert_int_eq(submit(""), 0);
    }
}
END_TEST

/* A whole-file op on `ino`, and the parts that the tests change. */
static struct {
    Gabion__CreateDraft draft;
    Gabion__Publish publish;
    Gabion__FileProperties properties;
    Gabion__Remove remove;
    Gabion__Annotate annotate;
    Gabion__SetAttr set;
} whole;

static void init_whole(Gabion__Op__BodyCase which, uint64_t ino)
{
    void *const bodies[] = { &whole.draft, &whole.publish, &whole.remove,
                             &whole.annotate };

    valid_op_init(&f, GABION__OP__BODY_COMMIT_WRITES);
    move_to(ino_realm(ino));
    gabion__create_draft__init(&whole.draft);
    gabion__publish__init(&whole.publish);
    gabion__file_properties__init(&whole.properties);
    gabion__remove__init(&whole.remove);
    gabion__annotate__init(&whole.annotate);
    gabion__set_attr__init(&whole.set);
    whole.draft.ino = whole.annotate.ino = whole.set.ino = ino;
    whole.publish.parent = whole.remove.parent = ino;
    whole.publish.name = whole.remove.name = text("x");
    whole.publish.ino = f.file.ino;
    whole.publish.properties = &whole.properties;
    whole.publish.content = f.op.commit_writes;
    whole.annotate.set = &whole.set;
    f.op.body_case = which;
    f.op.create = bodies[which - GABION__OP__BODY_CREATE_DRAFT];
}

START_TEST(whole_files_are_changed_only_below_and_by_writers)
{
    for (uint32_t realm = REST; realm < REALMS; realm++) {
        init_whole((Gabion__Op__BodyCase)_i, ino_of(realm));
        ck_assert_int_eq(submit("/a") == 0, realm == A || realm == B);
    }
    confines.is_read_only = true;
    init_whole((Gabion__Op__BodyCase)_i, ino_of(A));
    ck_assert_int_eq(submit("read-only"), -EACCES);
}
END_TEST

START_TEST(nothing_of_others_is_published)
{
    init_whole(GABION__OP__BODY_PUBLISH, ino_of(A));
    f.object[0].id = object_of(A, session_number_from(77, CLIENT + 1));
    ck_assert_int_eq(submit("another client"), -EACCES);
    init_whole(GABION__OP__BODY_PUBLISH, ino_of(A));
    whole.publish.content = NULL;
    whole.publish.source = GABION__PUBLISH_SOURCE__PUBLISH_LINKED;
    whole.publish.from_name = text("y");
    whole.publish.from_parent = ino_of(A);
    ck_assert_int_eq(submit(""), 0);
    whole.publish.from_parent = ino_of(C);
    ck_assert_int_eq(submit("realm"), -EACCES);
}
END_TEST

START_TEST(owners_of_whole_files_are_squashed)
{
    confines.squash = GABION__SQUASH__SQUASH_ROOT;
    init_whole(GABION__OP__BODY_PUBLISH, ino_of(A));
    whole.properties.mode = 04755;
    ck_assert_int_eq(submit(""), 0);
    ck_assert_uint_eq(whole.properties.uid, 65534);
    ck_assert_uint_eq(whole.properties.gid, 65534);
    ck_assert_uint_eq(whole.properties.mode, 0755);
    init_whole(GABION__OP__BODY_ANNOTATE, ino_of(A));
    whole.set.valid = 2;
    ck_assert_int_eq(submit(""), 0);
    ck_assert_uint_eq(whole.set.uid, 65534);
    whole.annotate.annotation = text("forged");
    ck_assert_int_eq(submit("S3 metadata"), -EACCES);
    init_whole(GABION__OP__BODY_PUBLISH, ino_of(A));
    whole.properties.annotation = text("forged");
    ck_assert_int_eq(submit("S3 metadata"), -EACCES);
}
END_TEST

START_TEST(whole_files_are_read_only_below_and_never_the_root)
{
    static char everything[] = "";
    Gabion__ListByNameRequest list = GABION__LIST_BY_NAME_REQUEST__INIT;
    Gabion__InspectRequest inspect = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery own = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries[] = { &own, &query };

    own.ino = ino_of(A);
    inspect.query = queries;
    inspect.n_query = 2;
    for (uint32_t realm = REST; realm < REALMS; realm++) {
        bool is_below = realm == A || realm == B;

        list.ino = query.ino = ino_of(realm);
        ck_assert_int_eq(check(&list.base, "/a") == 0, is_below);
        ck_assert_int_eq(check(&inspect.base, "/a") == 0, is_below);
    }
    confines.path = everything;
    query.ino = 1;
    ck_assert_int_eq(check(&inspect.base, "annotation"), -EACCES);
    query.name = text("x");
    ck_assert_int_eq(check(&inspect.base, ""), 0);
    init_whole(GABION__OP__BODY_ANNOTATE, 1);
    ck_assert_int_eq(submit("annotation"), -EACCES);
}
END_TEST

START_TEST(usage_is_read_only_below_and_quotas_apply_also_above)
{
    Gabion__AllowanceRequest allowance = GABION__ALLOWANCE_REQUEST__INIT;
    Gabion__AncestorsRequest ancestors = GABION__ANCESTORS_REQUEST__INIT;
    Gabion__AllowanceClaim claim = GABION__ALLOWANCE_CLAIM__INIT;
    Gabion__UsageRequest usage = GABION__USAGE_REQUEST__INIT;

    allowance.session = own_session();
    allowance.claim = &(Gabion__AllowanceClaim *){ &claim };
    allowance.n_claim = usage.n_directory = 1;
    usage.directory = &ancestors.ino;
    claim.needed_bytes = 1;
    for (uint32_t realm = 0; realm < REALMS; realm++) {
        claim.key = ancestors.ino = ino_of(realm);
        ck_assert((check(&usage.base, "") == 0) == (realm == A || realm == B));
        ck_assert((check(&ancestors.base, "") == 0) == (realm != C));
        ck_assert((check(&allowance.base, "") == 0) == (realm != C));
    }
    claim.key = ino_of(A);
    confines.is_read_only = true;
    ck_assert_int_eq(check(&allowance.base, "allowance"), -EACCES);
    claim.needed_bytes = 0;
    ck_assert_int_eq(check(&allowance.base, ""), 0);
    allowance.session = session_number_from(77, CLIENT + 1);
    ck_assert_int_eq(check(&allowance.base, "allowance"), -EACCES);
}
END_TEST

START_TEST(nobody_makes_a_realm_for_itself)
{
    valid_op_init(&f, GABION__OP__BODY_CREATE);
    move_to(A);
    f.create.mode = S_IFDIR | 0755;
    f.create.ino = ino_of(C);
    ck_assert_int_eq(submit("may create client directories"), -EACCES);
}
END_TEST

START_TEST(what_is_no_mounts_business_is_refused)
{
    Gabion__DeleteObjectsRequest request = GABION__DELETE_OBJECTS_REQUEST__INIT;

    ck_assert_int_eq(check(&request.base, "not allowed"), -EACCES);
    valid_op_init(&f, GABION__OP__BODY_REAP_ORPHANS);
    move_to(A);
    ck_assert_int_eq(submit("only nodes"), -EACCES);
}
END_TEST

/* ------------------------------------------------------------------ numbers */

START_TEST(session_numbers_grow_and_name_their_client)
{
    static const uint32_t clients[] = { 0, 0, 1, 0, 2048, 2048, 0, 1, 0 };
    uint64_t next = 0x7ffe;

    for (size_t i = 0; i < sizeof clients / sizeof *clients; i++) {
        uint64_t number = session_number_from(next, clients[i]);

        ck_assert_uint_ge(number, next);
        ck_assert_uint_eq(session_number_client(number), clients[i]);
        next = number + 1;
    }
}
END_TEST

START_TEST(object_ids_keep_realm_and_session_apart)
{
    static const uint64_t sessions[] = { 1, OBJECT_SESSION_MAX - 1,
                                         OBJECT_SESSION_SHARD };

    for (size_t i = 0; i < 3; i++) {
        for (uint32_t realm = 0; realm <= MAP_CLIENTS_MAX; realm += 1024) {
            struct object_id id = { sessions[i], object_serial(63, 1) };

            object_id_set_realm(&id, realm);
            ck_assert_uint_eq(object_id_realm(&id), realm);
            ck_assert_uint_eq(object_id_session(&id), sessions[i]);
            ck_assert_uint_eq(object_id_pool(&id), object_pool(63, realm));
            ck_assert_uint_le(id.session, INT64_MAX);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fence");
    TCase *tc = tcase_create("fence");

    tcase_add_checked_fixture(tc, set_up, NULL);
    tcase_add_loop_test(tc, only_what_is_below_is_changed_or_locked, 0,
                        N_CHANGES + N_LOCKS);
    tcase_add_test(tc, only_what_is_below_is_read);
    tcase_add_test(tc, usage_is_read_only_below_and_quotas_apply_also_above);
    tcase_add_test(tc, further_inodes_of_a_query_are_checked);
    tcase_add_test(tc, no_way_leads_up);
    tcase_add_test(tc, every_range_of_a_get_is_checked);
    tcase_add_test(tc, the_trash_rules_of_others_are_not_read);
    tcase_add_test(tc, blocks_of_others_are_neither_read_nor_written);
    tcase_add_test(tc, nobody_elses_object_is_committed);
    tcase_add_test(tc, a_client_commits_no_object_of_its_predecessor);
    tcase_add_test(tc, only_objects_from_below_are_lent);
    tcase_add_test(tc, sessions_of_others_are_out_of_reach);
    tcase_add_test(tc, shares_and_further_layouts_are_its_own);
    tcase_add_loop_test(tc, readers_change_nothing, 0, N_CHANGES + N_LOCKS);
    tcase_add_loop_test(tc, owners_are_squashed, 0,
                        sizeof squashes / sizeof *squashes);
    tcase_add_loop_test(tc, squashed_clients_make_no_devices, 0,
                        sizeof nodes / sizeof *nodes);
    tcase_add_test(tc, squashed_clients_give_programs_no_capabilities);
    tcase_add_test(tc, squashed_clients_neither_change_nor_ignore_protection);
    tcase_add_test(tc, the_node_states_the_ids_that_a_client_was_given);
    tcase_add_test(tc, without_a_directory_there_is_nothing_or_all);
    tcase_add_loop_test(tc, whole_files_are_changed_only_below_and_by_writers,
                        GABION__OP__BODY_CREATE_DRAFT,
                        GABION__OP__BODY_ANNOTATE + 1);
    tcase_add_test(tc, nothing_of_others_is_published);
    tcase_add_test(tc, owners_of_whole_files_are_squashed);
    tcase_add_test(tc, whole_files_are_read_only_below_and_never_the_root);
    tcase_add_test(tc, nobody_makes_a_realm_for_itself);
    tcase_add_test(tc, what_is_no_mounts_business_is_refused);
    tcase_add_test(tc, session_numbers_grow_and_name_their_client);
    tcase_add_test(tc, object_ids_keep_realm_and_session_apart);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
