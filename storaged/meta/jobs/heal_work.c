/* Repairs a batch of objects. The leader only directs the work: the blocks
 * travel between the nodes that store them.
 *
 * An object that has lost a block is repaired in these steps:
 *
 * 1. heal_work_locate() queries the homes of the object's blocks, and
 *    objects_checked() notes what each has. If a home lacks its block,
 *    widen_search() queries the spares. If there are still too few blocks for a
 *    rebuild, it queries all other nodes.
 * 2. heal_work_restore() marks as `wanted` the missing blocks that can be
 *    copied from another node, or rebuilt from k others (find_restorable()).
 * 3. restore_on() sends each home a list of its wanted blocks. The home fetches
 *    or rebuilds them, and syncs before it replies.
 * 4. blocks_restored() adds them to `home`. If that is now complete, healer.c
 *    has the shard unmark the object. Nothing here deletes a block.
 *
 * Nodes are called in parallel, with one RPC in flight for each. The content of
 * a request follows from the state and order of the batch, and only that node's
 * reply changes this state. So no list has to be kept for each RPC.
 *
 * What can go wrong:
 *
 * - A node fails, times out or sends a malformed reply. It is skipped for a
 *   while (heal_nodes.h). Its blocks count as unknown, not as lost. An object
 *   that needs them is tried last, by restore_doubtful().
 * - A node's map has another layout. wait_for_map() has the query repeated for
 *   BEHIND_MS_MAX, and then treats the node as failed. If it is the batch's map
 *   that is behind, check_nodes() returns -EAGAIN at once instead.
 * - Nodes have a block for only some stripes. note_partial() records which, and
 *   the stripes that have k blocks are restored even if others are lost.
 * - A home is slow. It gets small requests, and only while no other node makes
 *   progress (restore_on_slow()).
 * - New damage is reported, or the map changes. restore_wanted() waits for its
 *   calls, and returns -EINTR so that the healer can assess that first.
 * - A block cannot be restored, or the leader changes. The object stays marked,
 *   and a later round starts again from step 1. Objects are immutable, so it
 *   does no harm to restore a block twice. */
#include "storaged/meta/jobs/heal_work.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/id_list.h"
#include "common/clock.h"
#include "common/object/stripe.h"
#include "proto/stubs.pb-c.h"

constexpr int CHECK_TIMEOUT_MS = 20000;

/* How long a node with a different map is given to catch up. */
constexpr int BEHIND_MS_MAX = 10000;

/* Restoring yields to client I/O and may take long. A dead node is detected by
 * its connection. */
constexpr int RESTORE_TIMEOUT_MS = 180000;

/* Limits of one RestoreBlocks request. Each ends with a sync, so it is made as
 * large as the node restores in BATCH_MS. */
constexpr unsigned BATCH_BLOCKS = HEAL_BATCH;
constexpr unsigned BATCH_MS = 4000;
constexpr unsigned BATCH_BYTES_MIN = 8u << 20;
constexpr unsigned BATCH_BYTES_FIRST = 128u << 20;
constexpr unsigned BATCH_BYTES_MAX = 256u << 20;

/* For PRODUCTIVE_MS after other nodes have restored blocks, a slow node gets no
 * work, and a call to it is given up after HEAL_LAG_MS. */
constexpr int PRODUCTIVE_MS = 5000;

uint32_t heal_object_all(const struct heal_object *object)
{
    return (uint32_t)((1ull << (object->stored.k + object->stored.m)) - 1);
}

/* The margin of the worst stripe, if the blocks in `assumed` exist too. */
static int32_t margin_with(const struct heal_object *object, uint32_t assumed)
{
    const struct heal_partial *partial = object->partial;
    uint32_t whole = object->home | object->found | assumed;
    int32_t n = partial != nullptr ? INT32_MAX : __builtin_popcount(whole);

    for (uint32_t i = 0; partial != nullptr && i < partial->n_stripes; i++) {
        n = MIN(n, __builtin_popcount(whole | partial->stripes[i].found));
    }
    return n - (int32_t)object->stored.k;
}

int32_t heal_object_reachable_margin(const struct heal_object *object)
{
    return margin_with(object, 0);
}

uint32_t heal_object_assumed(const struct heal_object *object)
{
    return object->no_reply & ~object->found & ~object->stored.missing;
}

/* While blocks move, one node may have the only copies of several. */
static int32_t deduct_shared(const struct heal_object *object, int32_t margin)
{
    int32_t n = object->n_unmatched;

    for (uint32_t i = 0; i < EC_BLOCKS_MAX; i++) {
        n += (object->home & ~object->found & 1u << i) != 0 &&
             id_list_has32(object->sources, EC_BLOCKS_MAX, object->list[i]);
    }
    return MAX(margin - n, MIN(margin, 0));
}

int32_t heal_object_margin(const struct heal_object *object)
{
    const struct meta_stored_object *stored = &object->stored;
    int32_t least = deduct_shared(object, heal_object_reachable_margin(object));
    int32_t most =
        deduct_shared(object, margin_with(object, heal_object_assumed(object)));

    return stored->is_marked ? MIN(MAX(stored->margin, least), most) : most;
}

static bool can_rebuild(const struct heal_object *object, uint32_t blocks)
{
    return (uint32_t)__builtin_popcount(object->found | blocks) >=
           object->stored.k;
}

/* The blocks that their homes lack, and that can be copied, or rebuilt in at
 * least one stripe if the blocks in `assumed` exist too. */
static uint32_t find_restorable(const struct heal_object *object,
                                uint32_t assumed)
{
    const struct heal_partial *partial = object->partial;
    uint32_t blocks = can_rebuild(object, assumed) ? UINT32_MAX : object->found;

    for (uint32_t i = 0; partial != nullptr && i < partial->n_stripes; i++) {
        if (can_rebuild(object, assumed | partial->stripes[i].found)) {
            blocks |= ~partial->stripes[i].home;
        }
    }
    return blocks & heal_object_all(object) & ~object->home;
}

bool heal_object_is_restorable(const struct heal_object *object)
{
    return (find_restorable(object, 0) & ~object->no_reply) != 0;
}

/* A StoredObject message and the storage for its id. */
struct wire_object {
    Gabion__StoredObject message;
    uint8_t id[OBJECT_ID_SIZE];
};

static Gabion__StoredObject *to_wire(const struct heal_object *object,
                                     struct wire_object *ret_wire)
{
    const struct meta_stored_object *stored = &object->stored;
    Gabion__StoredObject *message = &ret_wire->message;

    gabion__stored_object__init(message);
    object_id_encode(&stored->id, ret_wire->id);
    message->id = (ProtobufCBinaryData){ OBJECT_ID_SIZE, ret_wire->id };
    message->size = stored->size;
    message->k = stored->k;
    message->m = stored->m;
    message->unit = stored->unit;
    return message;
}

static void abandon_slow_calls(struct heal_work *work)
{
    int64_t now_ms = clock_mono_ms();
    size_t n;
    struct heal_node *nodes = heal_nodes_all(work->nodes, &n);

    for (size_t i = 0; i < n; i++) {
        if (nodes[i].is_calling && now_ms - nodes[i].called_ms > HEAL_LAG_MS &&
            heal_node_is_slow(&nodes[i]) &&
            now_ms < work->productive_until_ms) {
            rpc_call_cancel(&nodes[i].call);
        }
    }
}

/* Wait for calls. Errors: -ECANCELED; all calls have then ended */
static int wait_for_nodes(struct heal_work *work)
{
    heal_nodes_wait(work->nodes);
    abandon_slow_calls(work);
    if (work->is_stopping(work->context)) {
        heal_nodes_cancel(work->nodes);
        return -ECANCELED;
    }
    return 0;
}

/* ------------------------------------------------------------------- survey */

/* Index of the node in the object's list, or -1. */
static int place_of(const struct heal_work *work,
                    const struct heal_object *object,
                    uint32_t node)
{
    uint32_t width = placement_n_listed(work->placement, &object->stored.id);

    for (uint32_t i = 0; i < width; i++) {
        if (object->list[i] == node) {
            return (int)i;
        }
    }
    return -1;
}

/* Whether the current round queries the node for the object. */
static bool is_asked(const struct heal_work *work,
                     const struct heal_object *object,
                     uint32_t node)
{
    int place;

    if (object->scope != work->scope) {
        return false;
    }
    place = place_of(work, object, node);
    if (place < 0) {
        return work->scope == HEAL_UNLISTED;
    }
    return (uint32_t)place < object->stored.k + object->stored.m
               ? work->scope == HEAL_HOMES
               : work->scope == HEAL_SPARES;
}

/* Match a node to one of the blocks that it has, if need be by giving earlier
 * nodes other ones (Kuhn's algorithm). Returns whether that is possible.
 * NOLINTNEXTLINE(misc-no-recursion): at most EC_BLOCKS_MAX levels */
static bool match(uint32_t *matching, uint32_t held, uint32_t *tried)
{
    while ((held & ~*tried) != 0) {
        int i = __builtin_ctz(held & ~*tried);

        *tried |= 1u << i;
        if (matching[i] == 0 || match(matching, matching[i], tried)) {
            matching[i] = held;
            return true;
        }
    }
    return false;
}

/* Note what a node has of an object. */
static void note_held(const struct heal_work *work,
                      struct heal_object *object,
                      uint32_t node,
                      uint32_t held)
{
    int place = place_of(work, object, node);
    uint32_t home = place >= 0 && place < (int)EC_BLOCKS_MAX ? 1u << place : 0;

    assert(object->scope == work->scope && object->wanted == 0);
    held &= heal_object_all(object);
    object->no_reply &= ~home;
    object->home |= held & home;
    object->n_unmatched += __builtin_popcount(held & ~object->found) -
                           match(object->matching, held, &(uint32_t){ 0 });
    assert(object->n_unmatched >= 0);
    object->found |= held;
    for (uint32_t i = 0; i < EC_BLOCKS_MAX; i++) {
        if (held & 1u << i) {
            object->sources[i] = node;
        }
    }
}

/* Note the stripes for which a node has a block. Errors: -EPROTO, -ENOMEM */
static int note_partial(const struct heal_work *work,
                        struct heal_object *object,
                        uint32_t node,
                        const Gabion__PartialBlock *block)
{
    const struct meta_stored_object *stored = &object->stored;
    uint32_t n_stripes =
        stripe_count(stored->size, stored->k,
                     stored->unit & ~(OBJECT_COMPRESSED | OBJECT_KEY_BITS));
    struct heal_partial *partial = object->partial;
    bool is_home = place_of(work, object, node) == (int)block->index;

    if (block->index >= stored->k + stored->m ||
        block->n_stripes != howmany(n_stripes, 64)) {
        return -EPROTO;
    }
    if (partial == nullptr) {
        partial =
            calloc(1, sizeof *partial + n_stripes * sizeof *partial->stripes);
        if (partial == nullptr) {
            return -ENOMEM;
        }
        partial->n_stripes = n_stripes;
        object->partial = partial;
    }
    assert(partial->n_stripes == n_stripes);
    if (partial->n_holders == 0 ||
        partial->holders[partial->n_holders - 1] != node) {
        if (partial->n_holders == EC_BLOCKS_MAX) {
            return 0; /* the margin is then a lower bound */
        }
        partial->holders[partial->n_holders++] = node;
    }
    for (uint32_t i = 0; i < n_stripes; i++) {
        if (block->stripes[i / 64] & 1ull << i % 64) {
            partial->stripes[i].found |= 1u << block->index;
            partial->stripes[i].home |= is_home ? 1u << block->index : 0;
        }
    }
    return 0;
}

/* The error that sets the backoff for a node with a different layout. */
static int wait_for_map(struct heal_node *node)
{
    int64_t now_ms = clock_mono_ms();

    if (node->stale_map_ms == 0) {
        node->stale_map_ms = now_ms;
    }
    return now_ms - node->stale_map_ms < BEHIND_MS_MAX ? -EBUSY : -EAGAIN;
}

static int objects_checked(struct heal_node *node,
                           const ProtobufCMessage *message)
{
    const Gabion__CheckObjectsReply *reply = (const void *)message;
    struct heal_work *work = node->context;
    struct heal_object *asked[HEAL_BATCH];
    size_t n = 0;
    int rc = 0;

    if (reply->error == EAGAIN) {
        return wait_for_map(node);
    }
    if (reply->error != 0) {
        return reply->error > 0 ? -reply->error : -EPROTO;
    }
    node->stale_map_ms = 0;
    node->survey = work->survey;
    if (reply->n_held != node->n_requested) {
        return -EPROTO;
    }
    for (size_t i = 0; i < work->n; i++) {
        if (is_asked(work, &work->objects[i], node->id)) {
            note_held(work, &work->objects[i], node->id, reply->held[n]);
            asked[n++] = &work->objects[i];
        }
    }
    assert(n == node->n_requested);
    for (size_t i = 0; i < reply->n_partial && rc == 0; i++) {
        const Gabion__PartialBlock *block = reply->partial[i];

        rc = block->object < n
                 ? note_partial(work, asked[block->object], node->id, block)
                 : -EPROTO;
    }
    return rc;
}

/* Query the node, if it is ready. Returns false if it needs no query. */
static bool check_node(struct heal_work *work,
                       struct heal_node *node,
                       bool sync)
{
    Gabion__CheckObjectsRequest request = CHECK_OBJECTS_REQUEST();
    struct wire_object wires[HEAL_BATCH];
    Gabion__StoredObject *messages[HEAL_BATCH];

    assert(!node->is_calling && node->survey != work->survey);
    for (size_t i = 0; i < work->n; i++) {
        if (is_asked(work, &work->objects[i], node->id)) {
            messages[request.n_object] =
                to_wire(&work->objects[i], &wires[request.n_object]);
            request.n_object++;
        }
    }
    if (request.n_object == 0 || !heal_node_is_ready(node)) {
        return request.n_object > 0;
    }
    request.cluster = work->cluster;
    request.layout = work->layout;
    request.object = messages;
    request.sync = sync;
    node->context = work;
    node->on_reply = objects_checked;
    node->n_requested = request.n_object;
    heal_node_call(node, &rpc_block_check_objects, &request.base,
                   CHECK_TIMEOUT_MS);
    return true;
}

/* Whether nodes refuse the batch's layout, and are right to. They must not
 * count as failed then, or their damage would go unseen during their backoff.
 */
static bool is_refused_as_outdated(const struct heal_work *work,
                                   const struct heal_node *nodes,
                                   size_t n)
{
    bool is_refused = false;

    for (size_t i = 0; i < n; i++) {
        is_refused |= nodes[i].stale_map_ms != 0;
    }
    return is_refused && work->is_outdated != nullptr &&
           work->is_outdated(work->context);
}

/* Errors: -EAGAIN; -ECANCELED */
static int give_up_layout(struct heal_work *work,
                          struct heal_node *nodes,
                          size_t n)
{
    int rc = 0;

    while (rc == 0 && heal_nodes_are_calling(work->nodes)) {
        rc = wait_for_nodes(work);
    }
    for (size_t i = 0; i < n; i++) {
        nodes[i].stale_map_ms = 0;
    }
    return rc != 0 ? rc : -EAGAIN;
}

/* Query until each node has replied or is unreachable. */
static int check_nodes(struct heal_work *work, bool sync)
{
    size_t n;
    struct heal_node *nodes = heal_nodes_all(work->nodes, &n);
    bool is_done = false;
    int rc = 0;

    assert(!heal_nodes_are_calling(work->nodes));
    work->survey++;
    while (rc == 0 && !is_done) {
        is_done = true;
        for (size_t i = 0; i < n; i++) {
            if (nodes[i].is_calling || (nodes[i].survey != work->survey &&
                                        !heal_node_is_unreachable(&nodes[i]) &&
                                        check_node(work, &nodes[i], sync))) {
                is_done = false;
            }
        }
        rc = is_done ? 0 : wait_for_nodes(work);
        if (rc == 0 && is_refused_as_outdated(work, nodes, n)) {
            rc = give_up_layout(work, nodes, n);
        }
    }
    return rc;
}

static bool needs_round(const struct heal_object *object, enum heal_scope scope)
{
    return scope == HEAL_SPARES ? object->home != heal_object_all(object)
                                : heal_object_reachable_margin(object) < 0;
}

/* Query further nodes for the objects that need it. */
static int widen_search(struct heal_work *work, enum heal_scope scope)
{
    bool is_needed = false;

    assert(scope > work->scope);
    for (size_t i = 0; i < work->n; i++) {
        if (needs_round(&work->objects[i], scope)) {
            work->objects[i].scope = scope;
            is_needed = true;
        }
    }
    work->scope = scope;
    return is_needed ? check_nodes(work, false) : 0;
}

void heal_work_clear(struct heal_work *work)
{
    for (size_t i = 0; i < HEAL_BATCH; i++) {
        free(work->objects[i].partial);
        work->objects[i].partial = nullptr;
    }
}

int heal_work_locate(struct heal_work *work, bool sync)
{
    int rc;

    assert(work->n <= HEAL_BATCH);
    heal_work_clear(work);
    for (size_t i = 0; i < work->n; i++) {
        struct heal_object *object = &work->objects[i];
        uint32_t width =
            placement_n_listed(work->placement, &object->stored.id);

        *object = (struct heal_object){ .stored = object->stored };
        object->list = placement_nodes(work->placement, &object->stored.id);
        object->no_reply = heal_object_all(object);
        if (width < EC_BLOCKS_MAX) {
            object->no_reply &= (1u << width) - 1;
        }
    }
    work->scope = HEAL_HOMES;
    rc = work->choose_lists != nullptr ? work->choose_lists(work->context) : 0;
    if (rc == 0) {
        rc = check_nodes(work, sync);
    }
    if (rc == 0) {
        rc = widen_search(work, HEAL_SPARES);
    }
    return rc != 0 ? rc : widen_search(work, HEAL_UNLISTED);
}

/* ------------------------------------------------------------------ restore */

/* Whether the node shall restore block `index` of the object. */
static bool is_wanted(const struct heal_object *object,
                      uint32_t index,
                      uint32_t node)
{
    return (object->wanted & 1u << index) != 0 && object->list[index] == node;
}

/* Bytes of one block of each stripe. */
static uint64_t block_bytes(const struct heal_object *object)
{
    return object->stored.size / object->stored.k + EC_BLOCK_ALIGN;
}

/* A RestoreBlocks request being built. */
struct batch {
    Gabion__RestoreBlocksRequest request;
    struct wire_object objects[BATCH_BLOCKS];
    Gabion__RestoredBlock blocks[BATCH_BLOCKS];
    Gabion__RestoredBlock *pointers[BATCH_BLOCKS];
    uint64_t bytes;
    uint64_t bytes_max;
};

static uint64_t batch_bytes_max(const struct heal_work *work,
                                const struct heal_node *node)
{
    uint64_t bytes =
        node->batch_bytes != 0 ? node->batch_bytes : BATCH_BYTES_FIRST;

    if (heal_node_is_slow(node)) {
        return BATCH_BYTES_MIN;
    }
    if (work->bytes_per_s_max != 0) {
        bytes = MIN(bytes, work->bytes_per_s_max);
    }
    return MIN(MAX(bytes, BATCH_BYTES_MIN), BATCH_BYTES_MAX);
}

static bool is_full(const struct batch *batch)
{
    return batch->request.n_block == BATCH_BLOCKS ||
           batch->bytes >= batch->bytes_max;
}

/* List the stripes that have too few blocks, in an array that `block` owns.
 * Those that depend on an unresponsive node are attempted only when no others
 * are left, because the first timeout ends the work on the block. Without the
 * list, the node attempts all stripes. */
static void list_skipped(const struct heal_object *object,
                         Gabion__RestoredBlock *block)
{
    const struct heal_partial *partial = object->partial;
    size_t n_words = howmany(partial->n_stripes, 64);
    uint32_t assumed = (find_restorable(object, 0) & 1u << block->index) != 0
                           ? 0
                           : object->no_reply;

    assert(object->sources[block->index] == 0);
    block->skipped = calloc(n_words, sizeof *block->skipped);
    if (block->skipped == nullptr) {
        return;
    }
    block->n_skipped = n_words;
    for (uint32_t i = 0; i < partial->n_stripes; i++) {
        if (!can_rebuild(object, assumed | partial->stripes[i].found)) {
            block->skipped[i / 64] |= 1ull << i % 64;
        }
    }
}

static void add_block(struct batch *batch,
                      const struct heal_object *object,
                      uint32_t index)
{
    size_t i = batch->request.n_block++;

    assert(i < BATCH_BLOCKS && (object->home & 1u << index) == 0);
    gabion__restored_block__init(&batch->blocks[i]);
    batch->blocks[i].object = to_wire(object, &batch->objects[i]);
    batch->blocks[i].index = index;
    batch->blocks[i].source = object->sources[index];
    if (object->partial != nullptr && object->sources[index] == 0) {
        list_skipped(object, &batch->blocks[i]);
    }
    batch->pointers[i] = &batch->blocks[i];
    batch->bytes += block_bytes(object);
}

static void note_progress(struct heal_work *work,
                          struct heal_node *node,
                          uint64_t bytes)
{
    int64_t now_ms = clock_mono_ms();

    node->batch_bytes =
        1 + bytes * BATCH_MS / (uint64_t)(now_ms - node->called_ms + 1);
    if (!heal_node_is_slow(node)) {
        work->productive_until_ms = now_ms + PRODUCTIVE_MS;
    }
}

static int blocks_restored(struct heal_node *node,
                           const ProtobufCMessage *message)
{
    const Gabion__RestoreBlocksReply *reply = (const void *)message;
    struct heal_work *work = node->context;
    size_t n = 0;

    if (reply->error != 0) {
        return reply->error > 0 ? -reply->error : -EPROTO;
    }
    if (reply->n_result != node->n_requested) {
        return -EPROTO;
    }
    work->restored(work->context, reply->bytes);
    if (reply->bytes > 0) {
        note_progress(work, node, reply->bytes);
    }
    for (size_t i = 0; i < work->n; i++) {
        struct heal_object *object = &work->objects[i];

        for (uint32_t index = 0; index < EC_BLOCKS_MAX; index++) {
            if (n < reply->n_result && is_wanted(object, index, node->id)) {
                object->wanted &= ~(1u << index);
                work->has_progressed |= reply->result[n] == 0;
                object->home |= reply->result[n++] == 0 ? 1u << index : 0;
            }
        }
    }
    assert(n == node->n_requested);
    return 0;
}

/* Have the node restore some missing blocks. Returns false if it has none. */
static bool restore_on(struct heal_work *work, struct heal_node *node)
{
    struct batch batch = { .request = RESTORE_BLOCKS_REQUEST(),
                           .bytes_max = batch_bytes_max(work, node) };

    assert(!node->is_calling);
    for (size_t i = 0; i < work->n && !is_full(&batch); i++) {
        const struct heal_object *object = &work->objects[i];

        for (uint32_t index = 0; index < EC_BLOCKS_MAX && !is_full(&batch);
             index++) {
            if (is_wanted(object, index, node->id)) {
                add_block(&batch, object, index);
            }
        }
    }
    if (batch.request.n_block == 0) {
        return false;
    }
    if (heal_node_is_ready(node)) {
        batch.request.cluster = work->cluster;
        batch.request.layout = work->layout;
        batch.request.block = batch.pointers;
        node->context = work;
        node->on_reply = blocks_restored;
        node->n_requested = batch.request.n_block;
        heal_node_call(node, &rpc_block_restore_blocks, &batch.request.base,
                       RESTORE_TIMEOUT_MS);
    }
    for (size_t i = 0; i < batch.request.n_block; i++) {
        free(batch.blocks[i].skipped);
    }
    return true;
}

/* Of the `restorable` blocks, those whose assigned node is reachable. */
static uint32_t find_wanted(const struct heal_work *work,
                            const struct heal_object *object,
                            uint32_t restorable)
{
    uint32_t width = placement_n_listed(work->placement, &object->stored.id);
    uint32_t wanted = 0;

    assert((restorable & object->home) == 0);
    for (uint32_t i = 0; i < object->stored.k + object->stored.m && i < width;
         i++) {
        if ((restorable & 1u << i) != 0 &&
            !heal_node_is_unreachable(
                heal_nodes_find(work->nodes, object->list[i]))) {
            wanted |= 1u << i;
        }
    }
    return wanted;
}

static int finish_calls(struct heal_work *work)
{
    int rc = 0;

    while (rc == 0 && heal_nodes_are_calling(work->nodes)) {
        rc = wait_for_nodes(work);
    }
    return rc;
}

/* Send one request to each slow node. The next round continues. */
static int restore_on_slow(struct heal_work *work)
{
    size_t n;
    struct heal_node *nodes = heal_nodes_all(work->nodes, &n);

    assert(!heal_nodes_are_calling(work->nodes));
    for (size_t i = 0; i < n; i++) {
        if (heal_node_is_slow(&nodes[i])) {
            (void)restore_on(work, &nodes[i]);
        }
    }
    return finish_calls(work);
}

static int restore_wanted(struct heal_work *work)
{
    size_t n;
    struct heal_node *nodes = heal_nodes_all(work->nodes, &n);
    bool is_done = false;
    int rc = 0;

    assert(!heal_nodes_are_calling(work->nodes));
    work->has_progressed = false;
    while (rc == 0 && !is_done) {
        if (work->has_progressed && work->should_yield(work->context)) {
            rc = finish_calls(work);
            return rc != 0 ? rc : -EINTR;
        }
        is_done = true;
        for (size_t i = 0; i < n; i++) {
            if (nodes[i].is_calling || (!heal_node_is_unreachable(&nodes[i]) &&
                                        !heal_node_is_slow(&nodes[i]) &&
                                        restore_on(work, &nodes[i]))) {
                is_done = false;
            }
        }
        rc = is_done ? 0 : wait_for_nodes(work);
    }
    return rc != 0 || clock_mono_ms() < work->productive_until_ms
               ? rc
               : restore_on_slow(work);
}

/* Another node may reach a source that this one cannot. But if the source is
 * down, each attempt blocks all repair on that node until it times out. So
 * these objects go last and singly, up to the first failure. */
static int restore_doubtful(struct heal_work *work)
{
    assert(!heal_nodes_are_calling(work->nodes));
    for (size_t i = 0; i < work->n; i++) {
        work->objects[i].wanted = 0;
    }
    for (size_t i = 0; i < work->n && !work->should_yield(work->context); i++) {
        struct heal_object *object = &work->objects[i];
        uint32_t doubtful = find_restorable(object, object->no_reply) &
                            ~find_restorable(object, 0);

        object->wanted = find_wanted(work, object, doubtful);
        if (object->wanted != 0) {
            int rc = restore_wanted(work);

            if (rc != 0 || !work->has_progressed) {
                return rc;
            }
        }
    }
    return 0;
}

int heal_work_restore(struct heal_work *work)
{
    int rc;

    for (size_t i = 0; i < work->n; i++) {
        struct heal_object *object = &work->objects[i];

        object->wanted = find_wanted(work, object, find_restorable(object, 0));
    }
    rc = restore_wanted(work);
    return rc != 0 ? rc : restore_doubtful(work);
}
