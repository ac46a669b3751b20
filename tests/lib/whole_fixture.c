#include "tests/lib/whole_fixture.h"

#include <stdio.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/query/meta_read_whole.h"

struct meta_fixture f;

static Gabion__InspectReply *inspected;

void whole_migrate(void)
{
    Gabion__Migrate body = GABION__MIGRATE__INIT;

    body.feature_level = FEATURE_LEVEL_WHOLE_FILES;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_MIGRATE, &body)->error, 0);
}

void whole_setup(void)
{
    meta_fixture_open(&f);
    whole_migrate();
}

void whole_teardown(void)
{
    gabion__inspect_reply__free_unpacked(inspected, nullptr);
    inspected = nullptr;
    meta_fixture_check_and_close(&f);
}

void publish_init_existing(struct publish *publish,
                           const char *name,
                           Gabion__PublishSource source,
                           uint64_t ino)
{
    gabion__publish__init(&publish->body);
    gabion__condition__init(&publish->condition);
    gabion__file_properties__init(&publish->properties);
    publish->properties.mode = 0640;
    publish->properties.uid = 7;
    publish->properties.gid = 8;
    publish->properties.annotation = meta_fixture_bytes("new");
    publish->body.parent = ROOT;
    publish->body.name = meta_fixture_bytes(name);
    publish->body.condition = &publish->condition;
    publish->body.source = source;
    publish->body.ino = ino;
    if (source != GABION__PUBLISH_SOURCE__PUBLISH_LINKED) {
        publish->body.properties = &publish->properties;
    }
}

void publish_init(struct publish *publish, const char *name)
{
    static const struct commit_piece pieces[] = { { 0, 100, 1, 0 },
                                                  { 100, 3, 0, 0 } };

    publish_init_existing(publish, name, GABION__PUBLISH_SOURCE__PUBLISH_NEW,
                          f.next_ino++);
    meta_commit_init(&publish->content, &f, 1);
    meta_commit_add(&publish->content, publish->body.ino, pieces, 2, 103);
    publish->body.content = &publish->content.body;
}

int publish_run(struct publish *publish)
{
    return meta_fixture_run(&f, GABION__OP__BODY_PUBLISH, &publish->body)
        ->error;
}

uint64_t whole_file(const char *name)
{
    struct publish publish;

    publish_init(&publish, name);
    ck_assert_int_eq(publish_run(&publish), 0);
    return publish.body.ino;
}

uint64_t whole_draft(void)
{
    Gabion__CreateDraft body = GABION__CREATE_DRAFT__INIT;

    body.ino = f.next_ino++;
    ck_assert_int_eq(
        meta_fixture_run(&f, GABION__OP__BODY_CREATE_DRAFT, &body)->error, 0);
    return body.ino;
}

Gabion__Condition whole_condition(uint64_t ino, uint64_t content_version)
{
    Gabion__Condition condition = GABION__CONDITION__INIT;

    condition.kind = GABION__CONDITION_KIND__CONDITION_INODE;
    condition.ino = ino;
    condition.content_version = content_version;
    return condition;
}

int whole_remove(const char *name, bool directory, Gabion__Condition *condition)
{
    Gabion__Remove body = GABION__REMOVE__INIT;

    body.parent = ROOT;
    body.name = meta_fixture_bytes(name);
    body.directory = directory;
    body.condition = condition;
    return meta_fixture_run(&f, GABION__OP__BODY_REMOVE, &body)->error;
}

int whole_annotate(uint64_t ino, const char *expected, const char *annotation)
{
    Gabion__Annotate body = GABION__ANNOTATE__INIT;

    body.ino = ino;
    body.expected = meta_fixture_bytes(expected);
    body.annotation = meta_fixture_bytes(annotation);
    return meta_fixture_run(&f, GABION__OP__BODY_ANNOTATE, &body)->error;
}

void whole_reap(uint64_t ino)
{
    Gabion__ReapOrphans body = GABION__REAP_ORPHANS__INIT;

    body.ino = &ino;
    body.n_ino = 1;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_REAP_ORPHANS, &body)->error,
        0);
}

const Gabion__InspectReply *whole_inspect(Gabion__InodeQuery *queries,
                                          size_t n_queries)
{
    Gabion__InspectRequest request = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery *pointers[INSPECT_QUERIES_MAX];

    for (size_t i = 0; i < n_queries; i++) {
        pointers[i] = &queries[i];
    }
    request.session = f.reads_as;
    request.query = pointers;
    request.n_query = n_queries;
    ck_assert_int_eq(validate_inspect(&request, nullptr), 0);
    gabion__inspect_reply__free_unpacked(inspected, nullptr);
    ck_assert_int_eq(meta_read_inspect(f.reader, &request, &inspected), 0);
    ck_assert_int_eq(validate_inspect_reply(&request, inspected, nullptr), 0);
    return inspected;
}

static const Gabion__InodeInfo *info_of(uint64_t ino)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;

    query.ino = ino;
    ck_assert_int_eq(whole_inspect(&query, 1)->error, 0);
    ck_assert_int_eq(inspected->info[0]->error, 0);
    return inspected->info[0];
}

uint64_t whole_version(uint64_t ino)
{
    return info_of(ino)->content_version;
}

const char *whole_annotation(uint64_t ino)
{
    static char text[64];
    const ProtobufCBinaryData *annotation = &info_of(ino)->annotation;

    (void)snprintf(text, sizeof text, "%.*s", (int)annotation->len,
                   annotation->len > 0 ? (const char *)annotation->data : "");
    return text;
}
