/* What reads must show: the state of one place, which is not before what
 * anybody had been told of when they began. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_whole.h"
#include "tests/sim/shard/shard_sim_witness.h"

/* ------------------------------------------------------------------- versions
 */

static void add_version(struct sim_checker *checker,
                        uint64_t ino,
                        const ProtobufCBinaryData *name,
                        const Gabion__Attr *attr)
{
    struct version *version;

    checker->versions = sim_grow(checker->versions, checker->n_versions,
                                 sizeof *checker->versions);
    version = &checker->versions[checker->n_versions++];
    memset(version, 0, sizeof *version);
    version->place = checker->place;
    version->ino = ino;
    if (name != NULL) {
        memcpy(version->name, name->data, name->len);
    }
    if (attr != NULL) {
        version->attr = *attr;
    }
}

void sim_note_inode(struct sim_checker *checker, uint64_t ino)
{
    const struct model_inode *inode = model_inode(checker->model, ino);

    add_version(checker, ino, NULL, inode != NULL ? &inode->attr : NULL);
}

static void note_name(struct sim_checker *checker,
                      uint64_t parent,
                      const ProtobufCBinaryData *name)
{
    struct model_inode *inode = model_inode(checker->model, parent);
    const struct model_entry *entry =
        inode != NULL ? model_entry(inode, name) : NULL;
    Gabion__Attr attr = { .ino = entry != NULL ? entry->ino : 0 };

    add_version(checker, parent, name, &attr);
}

void sim_note_changes(struct sim_checker *checker,
                      const Gabion__Op *op,
                      const struct model_result *result)
{
    for (size_t i = 0; i < result->n_attr; i++) {
        sim_note_inode(checker, result->attr[i].ino);
    }
    switch (op->body_case) {
    case GABION__OP__BODY_CREATE:
        note_name(checker, op->create->parent, &op->create->name);
        break;
    case GABION__OP__BODY_LINK:
        note_name(checker, op->link->parent, &op->link->name);
        break;
    case GABION__OP__BODY_UNLINK:
        note_name(checker, op->unlink->parent, &op->unlink->name);
        break;
    case GABION__OP__BODY_RENAME:
        note_name(checker, op->rename->parent, &op->rename->name);
        note_name(checker, op->rename->new_parent, &op->rename->new_name);
        break;
    case GABION__OP__BODY_PUBLISH:
        note_name(checker, op->publish->parent, &op->publish->name);
        if (op->publish->from_parent != 0) {
            note_name(checker, op->publish->from_parent,
                      &op->publish->from_name);
        }
        break;
    case GABION__OP__BODY_REMOVE:
        note_name(checker, op->remove->parent, &op->remove->name);
        break;
    case GABION__OP__BODY_REAP_ORPHANS:
        for (size_t i = 0; i < op->reap_orphans->n_ino; i++) {
            sim_note_inode(checker, op->reap_orphans->ino[i]);
        }
        break;
    default:
        break;
    }
}

/* As of `place`; NULL when there never was one. */
static const struct version *find_version(const struct sim_checker *checker,
                                          uint64_t place,
                                          uint64_t ino,
                                          const char *name)
{
    for (size_t i = checker->n_versions; i-- > 0;) {
        const struct version *version = &checker->versions[i];

        if (version->place <= place && version->ino == ino &&
            strcmp(version->name, name) == 0) {
            return version;
        }
    }
    return NULL;
}

/* ---------------------------------------------------------------------- reads
 */

/* Whether the reply shows the inode, NULL or `attr.ino` 0: that there is none.
 * With several shards each decides by itself when an inode without names goes,
 * and tells of a foreign one only the type. */
static bool is_shown(const struct sim_checker *checker,
                     const struct sim_call *call,
                     const Gabion__AttrReply *reply,
                     const struct version *version)
{
    bool is_one = checker->model->n_shards == 1;

    if (version == NULL || version->attr.ino == 0) {
        return reply->error != 0;
    }
    if (reply->error != 0) {
        return !is_one && version->attr.nlink == 0;
    }
    if (sim_world->options.has_moves
            ? call->kind == SIM_LOOKUP && reply->attr->data_version == 0
            : model_shard_of(checker->model, version->attr.ino) !=
                  call->shard) {
        return reply->attr->ino == version->attr.ino &&
               reply->attr->mode == (version->attr.mode & S_IFMT);
    }
    return sim_shows(checker, reply->attr, &version->attr);
}

/* The place that the read shows. */
static uint64_t place_of(struct sim_world *world,
                         const struct sim_call *call,
                         uint64_t index)
{
    struct sim_checker *checker = world->checker;
    const struct witness_log *log = &checker->logs[call->shard];

    if (index + 1 < log->n_entries &&
        log->entries[index + 1].place <= call->floor) {
        sim_violate(world,
                    "a read is stale: it shows entry %" PRIu64
                    " of shard %u, later ones were known when it began",
                    index, call->shard);
    }
    sim_raise_floor(checker, log->entries[index].place);
    return log->entries[index].place;
}

static void differ(struct sim_world *world,
                   const struct sim_call *call,
                   uint64_t index,
                   int error)
{
    sim_violate(world,
                "a read of inode %" PRIx64 " \"%s\" at entry %" PRIu64
                " of shard %u shows something else than the model (error %d)",
                call->ino, call->name, index, call->shard, error);
}

void sim_check_read(struct sim_world *world,
                    const struct sim_call *call,
                    uint64_t index,
                    const Gabion__AttrReply *reply)
{
    const struct sim_checker *checker = world->checker;
    uint64_t place = place_of(world, call, index);
    const struct version *version =
        find_version(checker, place, call->ino, call->name);

    if (version != NULL && version->attr.ino != 0 && call->kind == SIM_LOOKUP) {
        version = find_version(checker, place, version->attr.ino, "");
    }
    if (!is_shown(checker, call, reply, version)) {
        differ(world, call, index, reply->error);
    }
}

/* Inode that the name leads to; 0: there is no such name. */
static uint64_t find_entry(const struct sim_checker *checker,
                           uint64_t place,
                           uint64_t parent,
                           const char *name)
{
    const struct version *version = find_version(checker, place, parent, name);

    return version != NULL ? version->attr.ino : 0;
}

void sim_check_dir(struct sim_world *world,
                   const struct sim_call *call,
                   uint64_t index,
                   const Gabion__ReadDirReply *reply)
{
    const struct sim_checker *checker = world->checker;
    uint64_t place = place_of(world, call, index);
    size_t n = 0;
    bool same = true;

    for (unsigned i = 0; i < SIM_NAMES; i++) {
        char name[2] = { (char)('a' + i), '\0' };

        n += find_entry(checker, place, call->ino, name) != 0;
    }
    for (size_t i = 0; i < reply->n_entry; i++) {
        const Gabion__DirEntry *entry = reply->entry[i];
        char name[2] = { (char)entry->name.data[0], '\0' };
        const struct version *version =
            find_version(checker, place, entry->ino, "");

        same = same && entry->name.len == 1 &&
               find_entry(checker, place, call->ino, name) == entry->ino &&
               version != NULL &&
               entry->mode == (version->attr.mode & S_IFMT) &&
               (entry->attr == NULL ||
                sim_shows(checker, entry->attr, &version->attr));
    }
    if (!same || reply->n_entry != n || (reply->error != 0 && n > 0)) {
        differ(world, call, index, reply->error);
    }
}

/* ------------------------------------------------------------------- the end
 */

static void read_inode(struct sim_node *node, uint64_t ino)
{
    struct sim_world *world = node->world;
    struct sim_call call = { .kind = SIM_GET_ATTR,
                             .shard =
                                 model_shard_of(world->checker->model, ino),
                             .ino = ino };
    struct shard *shard = node->replicas[call.shard].shard;
    Gabion__GetAttrRequest request;
    struct meta_reader *reader;
    Gabion__AttrReply *reply;

    gabion__get_attr_request__init(&request);
    request.ino = ino;
    if (shard_reader_take(shard, &reader) != 0 ||
        meta_read_attr(reader, &request, &reply) != 0) {
        abort();
    }
    sim_check_read(world, &call, sim_check_last(world, call.shard), reply);
    gabion__attr_reply__free_unpacked(reply, NULL);
    shard_reader_release(shard, reader);
}

/* Compare the annotation and content version of an inode that has a name. */
static void inspect_inode(struct sim_node *node,
                          const struct model_inode *inode)
{
    struct sim_world *world = node->world;
    uint32_t number = model_shard_of(world->checker->model, inode->attr.ino);
    struct shard *shard = node->replicas[number].shard;
    Gabion__InspectRequest request = GABION__INSPECT_REQUEST__INIT;
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    Gabion__InodeQuery *queries = &query;
    struct meta_reader *reader;
    Gabion__InspectReply *reply;

    query.ino = inode->attr.ino;
    request.query = &queries;
    request.n_query = 1;
    if (shard_reader_take(shard, &reader) != 0 ||
        meta_read_inspect(reader, &request, &reply) != 0) {
        abort();
    }
    if (reply->error != 0 ||
        reply->info[0]->content_version != model_content_version(inode) ||
        !model_has_annotation(inode, &reply->info[0]->annotation)) {
        sim_violate(world,
                    "inode %" PRIx64
                    " has the wrong annotation or content version",
                    query.ino);
    }
    gabion__inspect_reply__free_unpacked(reply, NULL);
    shard_reader_release(shard, reader);
}

static int64_t count(struct sim_node *node, const char *sql)
{
    int64_t sum = 0;

    for (uint32_t i = 0; i < node->world->options.n_shards; i++) {
        struct meta_db *db = node->replicas[i].shard->db;
        int64_t value;

        if (meta_sql_integer(&db->writer, sql, &value) != 0) {
            abort();
        }
        sum += value;
    }
    return sum;
}

void sim_check_tree(struct sim_node *node)
{
    struct sim_world *world = node->world;
    const struct sim_checker *checker = world->checker;
    struct model *model = checker->model;
    bool is_one = model->n_shards == 1;
    int64_t n_inodes = 0;
    int64_t n_names = 0;

    for (size_t i = 1; i < model_end(model); i++) {
        const struct model_inode *inode = &model->inodes[i];
        const struct version *version;

        if (inode->attr.ino == 0) {
            continue;
        }
        n_inodes += is_one || inode->attr.nlink > 0;
        n_names += (int64_t)inode->n_entries;
        version = find_version(checker, checker->place, inode->attr.ino, "");
        if (version == NULL ||
            !sim_shows(checker, &version->attr, &inode->attr)) {
            sim_violate(world, "the checker has missed a change of %" PRIx64,
                        inode->attr.ino);
        }
        read_inode(node, inode->attr.ino);
        if (inode->attr.nlink > 0 &&
            model->shards[model_shard_of(model, inode->attr.ino)].is_migrated) {
            inspect_inode(node, inode);
        }
    }
    if (count(node, is_one ? "SELECT count(*) FROM inode"
                           : "SELECT count(*) FROM inode WHERE nlink > 0") !=
            n_inodes ||
        count(node, "SELECT count(*) FROM dentry") != n_names) {
        sim_violate(world, "node %u has inodes or names too many",
                    node->number);
    }
}
