/* The names of inodes as of the records that have been passed.
 *
 * A cached name is the one that the inode loses next, or its present one. It is
 * dropped when the record of that loss is passed. For a file with hard links it
 * is the *implied* name, the only one that its records lack. */
#include <assert.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/container.h"
#include "common/sorted.h"
#include "proto/stubs.pb-c.h"
#include "proto/wire.h"

#include "client/feed/feed_impl.h"

constexpr unsigned NAMES_MAX = 131072;
constexpr int CALL_MS = 3000;

/* How long a name serves that the inode is known to have lost. */
constexpr int PAST_MS = 1000;

/* For the names of all hard links that one change has records of. */
constexpr unsigned LINKS_SIZE = 8192;

struct known_name {
    struct hash_link link;
    /* 0: the inode is outside what the client may see. */
    uint64_t parent CACHED;
    int64_t until_ms CACHED; /* 0: no limit */
    char text[] CACHED;
};

struct question {
    Gabion__FeedName name; /* owns `other` */
    uint64_t move;         /* the number of the last whose source was chosen */
    uint64_t start;        /* the shard's earlier records have been searched */
    uint64_t end;          /* as in ReadFeedNamesRequest */
    uint32_t shard;        /* to ask next */
    uint32_t rank;         /* 0: the answer is needed now */
    bool is_done;
};

DEFINE_ORDER(by_number, struct feed_move, move, move->number);
DEFINE_ORDER(by_inode, struct question, q, q->name.ino, q->rank);

/* ------------------------------------------------------------------- cache */

static struct known_name *find(const struct feed *feed, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&feed->names, hash_u64(ino)),
                      struct known_name, link);
}

static void forget(struct feed *feed, uint64_t ino)
{
    struct known_name *known = find(feed, ino);

    if (known != nullptr) {
        hash_table_remove(&feed->names, &known->link);
        free(known);
    }
}

/* Errors: -ENOMEM */
static int learn(struct feed *feed,
                 uint64_t ino,
                 uint64_t parent,
                 const ProtobufCBinaryData *name,
                 int64_t until_ms)
{
    struct known_name *known = calloc(1, sizeof *known + name->len + 1);

    forget(feed, ino);
    if (known == nullptr) {
        return -ENOMEM;
    }
    known->parent = parent;
    known->until_ms = until_ms;
    if (name->len > 0) {
        memcpy(known->text, name->data, name->len);
    }
    hash_table_insert(&feed->names, &known->link, hash_u64(ino));
    return 0;
}

void feed_paths_clear(struct feed *feed)
{
    HASH_TABLE_FOR_EACH (link, &feed->names) {
        free(HASH_ENTRY(link, struct known_name, link));
    }
    hash_table_close(&feed->names);
    free(feed->moves);
    feed->moves = nullptr;
    feed->n_moves = 0;
}

void feed_paths_pass(struct feed *feed,
                     const struct feed_source *sources,
                     size_t n)
{
    uint64_t lost[2] = { 0, 0 };

    if (feed->names.n_entries > NAMES_MAX) {
        feed_paths_clear(feed);
    }
    for (size_t i = 0; i < n; i++) {
        const Gabion__FeedRecord *record = sources[i].record;
        const struct known_name *known = find(feed, record->old_ino);

        if (known != nullptr && known->parent == record->parent &&
            wire_is_text(&record->name, known->text)) {
            forget(feed, record->old_ino);
            lost[lost[0] != 0] = record->old_ino;
        }
    }
    for (size_t i = 0; i < n; i++) {
        const Gabion__FeedRecord *record = sources[i].record;

        if (record->kind == GABION__RECORD_KIND__RECORD_ENTRY &&
            record->ino != 0 &&
            (S_ISDIR(record->type) || (record->flags & RECORD_IS_NEW) != 0 ||
             record->ino == lost[0] || record->ino == lost[1])) {
            (void)learn(feed, record->ino, record->parent, &record->name, 0);
        }
    }
}

/* ------------------------------------------------------------------- walks */

static bool is_gap(const Gabion__FeedRecord *record)
{
    return record->kind == GABION__RECORD_KIND__RECORD_INODE &&
           record->type == 0;
}

bool feed_wants(const struct feed *feed, const Gabion__FeedRecord *record)
{
    const struct feed_config *config = &feed->config;

    if (config->skips_own && feed_is_own(feed, record)) {
        return false;
    }
    return config->is_wanted == nullptr || is_gap(record) ||
           (record->ino != 0 &&
            config->is_wanted(config->context, record->parent, record->ino)) ||
           (record->old_ino != 0 &&
            config->is_wanted(config->context, record->parent,
                              record->old_ino));
}

static bool is_usable(const struct feed *feed, const struct known_name *known)
{
    return known != nullptr &&
           (known->until_ms == 0 || feed->polled_ms < known->until_ms);
}

/* Where the search has left the question's shard, if the slot has returned to
 * it. Otherwise 0. */
static uint64_t find_start(const struct feed *feed,
                           const struct question *question,
                           unsigned slot)
{
    uint64_t start = 0;

    for (size_t i = 0;
         i < feed->n_moves && feed->moves[i].number <= question->move; i++) {
        const struct feed_move *move = &feed->moves[i];

        if (move->source == question->shard &&
            slot_set_has(&move->slots, slot)) {
            start = move->end;
        }
    }
    return start;
}

/* Choose the next of the shards that have had the slot, in their order. */
static void route(const struct feed *feed, struct question *question)
{
    const Gabion__FeedName *name = &question->name;
    const uint64_t ino = name->parent != 0 ? name->parent : name->ino;

    for (size_t i = 0; i < feed->n_moves; i++) {
        const struct feed_move *move = &feed->moves[i];

        if (move->number > question->move &&
            slot_set_has(&move->slots, ino_slot(ino)) &&
            feed->shards[move->source].passed.offset < move->end) {
            question->shard = move->source;
            question->start = find_start(feed, question, ino_slot(ino));
            question->end = move->end;
            question->move = move->number;
            return;
        }
    }
    question->end = 0;
    question->shard = meta_client_shard(feed->meta, ino);
    question->start = find_start(feed, question, ino_slot(ino));
}

/* Check that the cache has the record's path.
 * Errors: -ENOENT it lacks the answer to `*ret_question`; -EXDEV the path is
 * not below the root; -ELOOP */
static int walk(const struct feed *feed,
                struct feed_source source,
                struct question *ret_question)
{
    const Gabion__FeedRecord *record = source.record;
    const struct known_name *known;
    size_t depth = 0;

    *ret_question = (struct question){ .name = GABION__FEED_NAME__INIT,
                                       .shard = source.shard };
    for (uint64_t ino = record->parent; ino != feed->config.root;
         ino = known->parent) {
        if (ino == 0 || ino == FILESYSTEM_ROOT) {
            return -EXDEV;
        }
        known = find(feed, ino);
        if (!is_usable(feed, known)) {
            ret_question->name.ino = ino;
            route(feed, ret_question);
            return -ENOENT;
        }
        if (depth++ > feed->names.n_entries) {
            return -ELOOP;
        }
    }
    known = find(feed, record->ino);
    if (record->name.len > 0 ||
        (is_usable(feed, known) && known->parent == record->parent)) {
        return 0;
    }
    ret_question->name.ino = record->ino;
    ret_question->name.parent = record->parent;
    if (source.shard == meta_client_shard(feed->meta, record->parent)) {
        route(feed, ret_question);
    }
    return -ENOENT;
}

/* The name of an inode that walk() has passed. */
static const struct known_name *get_walked(const struct feed *feed,
                                           uint64_t ino)
{
    const struct known_name *known = find(feed, ino);

    assert(known != nullptr);
    return known;
}

/* walk() must have succeeded. NULL when out of memory. */
static char *join_path(const struct feed *feed,
                       const Gabion__FeedRecord *record)
{
    const uint64_t root = feed->config.root;
    ProtobufCBinaryData name =
        record->name.len > 0 ? record->name
                             : wire_text(get_walked(feed, record->ino)->text);
    const struct known_name *known;
    size_t at = 0;
    char *path;

    for (uint64_t ino = record->parent; ino != root; ino = known->parent) {
        known = get_walked(feed, ino);
        at += strlen(known->text) + 1;
    }
    path = calloc(1, at + name.len + 1);
    if (path == nullptr) {
        return nullptr;
    }
    memcpy(&path[at], name.data, name.len);
    for (uint64_t ino = record->parent; ino != root; ino = known->parent) {
        known = get_walked(feed, ino);
        name = wire_text(known->text);
        path[--at] = '/';
        at -= name.len;
        memcpy(&path[at], name.data, name.len);
    }
    assert(at == 0);
    return path;
}

/* --------------------------------------------------------------- questions */

/* The caller frees `*ret_reply`, also after an error. Errors: -EAGAIN */
static int call_shard(struct feed *feed,
                      const Gabion__ReadFeedNamesRequest *request,
                      Gabion__ReadFeedNamesReply **ret_reply)
{
    struct meta_call call = { .shard = request->shard,
                              RPC_CALL(rpc_meta_read_feed_names, request),
                              .deadline_ms = clock_mono_ms() + CALL_MS };
    ProtobufCMessage *message = nullptr;
    bool is_sound = meta_call_run(&feed->meta->caller, &call, &message) == 0;
    Gabion__ReadFeedNamesReply *reply = *ret_reply = (void *)message;

    is_sound = is_sound && reply->n_name == request->n_name;
    for (size_t i = 0; is_sound && i < reply->n_name; i++) {
        const Gabion__FeedName *asked = request->name[i];
        const Gabion__FeedName *name = reply->name[i];

        is_sound =
            name->ino == asked->ino &&
            (asked->parent == 0 || name->parent == asked->parent) &&
            (name->name.len == 0 || validate_name(&name->name, nullptr) == 0);
    }
    return is_sound ? 0 : -EAGAIN;
}

static bool is_answer(const Gabion__FeedName *name)
{
    return name->name.len > 0 || name->is_top;
}

/* Returns whether the reply has brought the question any further. */
static bool advance(const struct feed *feed,
                    struct question *question,
                    Gabion__FeedName *name)
{
    const struct question before = *question;

    if (before.end != 0) {
        question->name.name.len = 0;
        question->name.other = name->other;
        question->name.n_other = name->n_other;
        name->other = before.name.other; /* to be freed with the reply */
        name->n_other = before.name.n_other;
    }
    question->is_done = is_answer(name) || name->is_unknown;
    question->name.is_unknown = name->is_unknown;
    question->name.parent = name->parent;
    question->name.below = name->below;
    question->move = name->parent == before.name.parent ? before.move : 0;
    route(feed, question);
    return question->is_done || question->end != before.end ||
           question->shard != before.shard || name->below != before.name.below;
}

/* Errors: -EAGAIN a move is new, so another shard may have had to be asked
 * first; -ENOMEM */
static int note_moves(struct feed *feed,
                      const Gabion__ReadFeedNamesReply *reply)
{
    int rc = 0;

    for (size_t i = 0; i < reply->n_arrival; i++) {
        const Gabion__FeedRecord *arrival = reply->arrival[i];
        struct feed_move move = { .number = arrival->move,
                                  .source = arrival->source };

        if (SEARCH(feed->moves, feed->n_moves, by_number,
                   .number = move.number) != nullptr) {
            continue;
        }
        if (move.source >= feed->n_shards ||
            arrival->source_position == nullptr ||
            arrival->slots.len != sizeof move.slots) {
            return -EAGAIN;
        }
        if (ARRAY_GROW(&feed->moves, feed->n_moves) != 0) {
            return -ENOMEM;
        }
        move.end = arrival->source_position->offset;
        memcpy(&move.slots, arrival->slots.data, sizeof move.slots);
        feed->moves[feed->n_moves++] = move;
        SORT(feed->moves, feed->n_moves, by_number);
        rc = -EAGAIN;
    }
    return rc;
}

/* Ask all questions that go the way of `needed`. Errors: -EAGAIN, -ENOMEM */
static int ask_shard(struct feed *feed,
                     const struct question *needed,
                     struct question *questions,
                     size_t n)
{
    const uint32_t shard = needed->shard;
    Gabion__FeedName *asked[FEED_INODES_MAX];
    Gabion__ReadFeedNamesRequest request =
        READ_FEED_NAMES_REQUEST(.cluster = feed->meta->cluster, .shard = shard,
                                .offset = MAX(feed->shards[shard].passed.offset,
                                              needed->start),
                                .end = needed->end, .name = asked);
    Gabion__ReadFeedNamesReply *reply;
    bool has_advanced = false;
    int rc;

    for (size_t i = 0; i < n; i++) {
        if (!questions[i].is_done && questions[i].shard == shard &&
            questions[i].start == needed->start &&
            questions[i].end == request.end) {
            /* The shard refuses any other order. */
            assert(request.n_name == 0 ||
                   asked[request.n_name - 1]->ino < questions[i].name.ino);
            asked[request.n_name++] = &questions[i].name;
        }
    }
    assert(request.n_name > 0);
    rc = call_shard(feed, &request, &reply);
    rc = rc != 0 ? rc : note_moves(feed, reply);
    for (size_t i = 0; rc == 0 && i < request.n_name; i++) {
        Gabion__FeedName *name = reply->name[i];

        has_advanced |=
            advance(feed, CONTAINER_OF(asked[i], struct question, name), name);
        if (is_answer(name)) {
            rc = learn(feed, name->ino, name->parent, &name->name, 0);
        }
    }
    gabion__read_feed_names_reply__free_unpacked(reply, nullptr);
    return rc == 0 && !has_advanced ? -EAGAIN : rc;
}

/* The inode has lost its name in a record that was passed too early. Errors:
 * -ERANGE, -EAGAIN, -ENOMEM */
static int look_back(struct feed *feed,
                     struct question question,
                     uint32_t first)
{
    Gabion__FeedName *asked = &question.name;
    int rc = -ERANGE;

    asked->name.len = 0;
    for (uint32_t i = 0; rc == -ERANGE && i < feed->n_shards; i++) {
        const Gabion__ReadFeedNamesRequest request =
            READ_FEED_NAMES_REQUEST(.cluster = feed->meta->cluster,
                                    .shard = (first + i) % feed->n_shards,
                                    .name = &asked, .n_name = 1,
                                    .looks_back = true);
        Gabion__ReadFeedNamesReply *reply;

        rc = call_shard(feed, &request, &reply);
        if (rc == 0) {
            const Gabion__FeedName *name = reply->name[0];

            rc = is_answer(name) ? learn(feed, name->ino, name->parent,
                                         &name->name, clock_mono_ms() + PAST_MS)
                                 : -ERANGE;
        }
        gabion__read_feed_names_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

/* Add what the shard's other records will need to the one question. Returns the
 * number of all, which are then sorted. */
static size_t add_questions(const struct feed *feed,
                            uint32_t number,
                            struct question questions[FEED_INODES_MAX])
{
    const struct feed_shard *shard = &feed->shards[number];
    uint32_t n = 1;

    for (size_t i = shard->first; i < shard->end && n < FEED_INODES_MAX; i++) {
        const struct feed_source source = { shard->items[i].record, number };

        if (source.record != nullptr &&
            source.record->kind != GABION__RECORD_KIND__RECORD_LINK &&
            source.record->ino != feed->config.root &&
            walk(feed, source, &questions[n]) == -ENOENT &&
            find(feed, questions[n].name.ino) == nullptr &&
            feed_wants(feed, source.record)) {
            questions[n].rank = n;
            n++;
        }
    }
    SORT(questions, n, by_inode);
    for (size_t i = 1; i < n; i++) {
        questions[i].is_done =
            questions[i].name.ino == questions[i - 1].name.ino;
    }
    return n;
}

static int answer(struct feed *feed, uint32_t shard, struct question question)
{
    struct question *questions = malloc(FEED_INODES_MAX * sizeof *questions);
    const struct question *needed = questions;
    size_t n;
    int rc = 0;

    if (questions == nullptr) {
        return -ENOMEM;
    }
    questions[0] = question;
    n = add_questions(feed, shard, questions);
    while (needed->rank != 0) {
        needed++;
    }
    assert(needed->name.ino == question.name.ino && !needed->is_done);
    while (rc == 0 && !needed->is_done) {
        rc = ask_shard(feed, needed, questions, n);
    }
    if (rc == 0 && needed->name.is_unknown) {
        rc = look_back(feed, question, needed->shard);
    }
    for (size_t i = 0; i < n; i++) {
        free(questions[i].name.other);
    }
    free(questions);
    return rc;
}

static bool is_of_root(const struct feed *feed,
                       const Gabion__FeedRecord *record)
{
    if (record->kind == GABION__RECORD_KIND__RECORD_INODE) {
        return record->ino == feed->config.root && !is_gap(record);
    }
    return record->old_ino == feed->config.root &&
           (record->flags & RECORD_IS_RENAMED) == 0;
}

/* The records after one without a name have the file's other names. List those
 * in the same directory, for FeedName.name, and return the list's size. An
 * answer for an earlier position may have put one of them in the cache. */
static size_t exclude_links(struct feed *feed,
                            struct feed_source source,
                            uint8_t ret_list[LINKS_SIZE])
{
    const struct feed_shard *shard = &feed->shards[source.shard];
    const Gabion__FeedRecord *record = source.record;
    size_t size = 0;

    assert(record->name.len > 0 || shard->items[shard->first].record == record);
    for (size_t i = shard->first + 1; record->name.len == 0 && i < shard->end;
         i++) {
        const Gabion__FeedRecord *link = shard->items[i].record;
        const struct known_name *known = find(feed, record->ino);

        if (link == nullptr || link->kind != record->kind ||
            link->ino != record->ino || link->name.len == 0 ||
            link->flags != record->flags || link->time_ns != record->time_ns ||
            size + link->name.len >= LINKS_SIZE) {
            break;
        }
        if (link->parent != record->parent) {
            continue;
        }
        if (known != nullptr && wire_is_text(&link->name, known->text)) {
            forget(feed, record->ino);
        }
        memcpy(&ret_list[size], link->name.data, link->name.len);
        size += link->name.len;
        ret_list[size++] = '/';
    }
    return size;
}

int feed_paths_find(struct feed *feed,
                    struct feed_source source,
                    char **ret_path)
{
    uint8_t links[LINKS_SIZE];
    struct question question;
    size_t links_size;
    int rc;

    *ret_path = nullptr;
    if (is_of_root(feed, source.record)) {
        *ret_path = strdup("");
        return *ret_path != nullptr ? 0 : -ENOMEM;
    }
    if (source.record->parent == 0) {
        return -ERANGE;
    }
    links_size = exclude_links(feed, source, links);
    while ((rc = walk(feed, source, &question)) == -ENOENT) {
        if (question.name.parent != 0) {
            question.name.name = (ProtobufCBinaryData){ links_size, links };
        }
        rc = answer(feed, source.shard, question);
        if (rc != 0) {
            return rc;
        }
    }
    if (rc != 0) { /* moves of directories out of order can form a loop */
        return rc == -EXDEV ? 0 : -ERANGE;
    }
    *ret_path = join_path(feed, source.record);
    return *ret_path != nullptr ? 0 : -ENOMEM;
}
