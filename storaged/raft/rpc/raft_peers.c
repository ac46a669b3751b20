/* A stream's number has a random id of the sending process in its high half,
 * and a counter in its low half. Of two streams from the same process, the one
 * with the higher counter is newer. Process ids are not ordered: of a node's
 * processes, the one that opened a stream last counts as the newest. */
#include "storaged/raft/rpc/raft_peers.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/topology.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/random.h"
#include "common/rpc/rpc_stream.h"
#include "common/thread/lock_guard.h"
#include "proto/services.pb-c.h"
#include "storaged/raft/raft_message.h"

/* The limit on remembered senders. Their ids are not checked against the map,
 * because a new node may connect before this one has received its map. */
constexpr unsigned SENDERS_MAX = 1024;

constexpr int LOG_PERIOD_MS = 60000;

/* How long a stream that is opened on demand may take to connect, and how long
 * it stays after it was last needed. */
constexpr int CONNECT_MS = 1500;
constexpr int KEEP_MS = 30000;

/* Bytes that a message takes in a frame besides its own: tag and length. */
constexpr unsigned MESSAGE_PREFIX = 6;

/* A node to which messages are sent. */
struct target {
    struct target *next;       /* in peers->targets */
    struct raft_peers *peers;  /* borrowed */
    uint32_t node;             /* id */
    char *address;             /* owned */
    struct rpc_stream *stream; /* owned */
    bool is_permanent;
    bool is_muted;
    int64_t opened_ms;
    int64_t needed_ms;
};

struct incoming_stream;

/* A node that has opened a stream to this one. */
struct sender {
    struct sender *next;                  /* in peers->senders */
    uint32_t node;                        /* id */
    uint64_t number;                      /* of the newest stream */
    const struct incoming_stream *newest; /* borrowed; NULL: it has closed */
};

/* A stream that a peer has opened to this node. */
struct incoming_stream {
    struct raft_peers *peers; /* borrowed */
    struct sender *sender;    /* borrowed; NULL before the opening */
};

struct raft_peers {
    struct raft_peers_config config;
    struct rpc_streams *streams; /* owned; NULL once stopped */
    uint64_t opened;             /* atomic: number of the last stream */
    struct log_limit garbage;
    struct log_limit too_long;

    pthread_mutex_t map_lock; /* one map at a time; taken first */
    bool is_closed;           /* under map_lock: no more targets are added */

    pthread_mutex_t out_lock; /* guards the next two */
    struct cluster_map
        *large_map;         /* counted; NULL: no stream opens on demand */
    struct target *targets; /* owned */

    pthread_mutex_t in_lock; /* guards what follows; held during `receive`, to
                                keep a node's streams in order */
    struct sender *senders;  /* owned; only ever grows */
    size_t n_senders;
    bool is_stopped;
};

/* ------------------------------------------------------------------ sending */

static int make_opening(void *context, struct buf **ret_frame)
{
    struct target *target = context;
    struct raft_peers *peers = target->peers;
    struct raft_opening opening = {
        .cluster = peers->config.cluster,
        .from_node = peers->config.node,
        .to_node = target->node,
        .stream = __atomic_add_fetch(&peers->opened, 1, __ATOMIC_RELAXED),
    };

    return raft_opening_pack(&opening, ret_frame);
}

static struct target *find_target(struct raft_peers *peers, uint32_t node)
{
    struct target *target = peers->targets;

    while (target != nullptr && target->node != node) {
        target = target->next;
    }
    return target;
}

static void free_targets(struct target *target)
{
    while (target != nullptr) {
        struct target *next = target->next;

        rpc_stream_close(target->stream);
        free(target->address);
        free(target);
        target = next;
    }
}

/* The new target becomes the first. Errors: as raft_peers_set_map() */
static int add_target_locked(struct raft_peers *peers,
                             const struct cluster_node *node)
{
    struct rpc_stream_config config = { .method = rpc_raft_messages.path,
                                        .opening = make_opening };
    struct target *target = calloc(1, sizeof *target);
    int rc = -ENOMEM;

    if (target != nullptr) {
        target->peers = peers;
        target->node = node->id;
        target->address = strdup(node->address);
    }
    if (target != nullptr && target->address != nullptr) {
        config.context = target;
        rc = rpc_client_node(peers->config.client, node->id, node->address,
                             &config.peer);
    }
    if (rc == 0) {
        rc = rpc_stream_open(peers->streams, &config, &target->stream);
    }
    if (rc != 0) {
        free_targets(target);
        return rc;
    }
    target->opened_ms = clock_mono_ms();
    target->next = peers->targets;
    peers->targets = target;
    return 0;
}

/* Find the target, or open it on demand. Returns NULL if that is not possible.
 */
static struct target *need_target_locked(struct raft_peers *peers, uint32_t id)
{
    struct target *target = find_target(peers, id);

    if (target == nullptr && peers->large_map != nullptr &&
        id != peers->config.node) {
        const struct cluster_node *node =
            cluster_map_node(peers->large_map, id);

        if (node != nullptr && add_target_locked(peers, node) == 0) {
            target = peers->targets;
        }
    }
    if (target != nullptr && peers->large_map != nullptr) {
        target->needed_ms = clock_mono_ms();
    }
    return target;
}

static void send_frame(struct raft_peers *peers,
                       struct target *target,
                       Gabion__RaftMessage *const *messages,
                       size_t n)
{
    struct buf *frame = nullptr;
    uint64_t n_dropped;
    int rc = raft_frame_pack(peers->config.cluster, messages, n, &frame);

    if (rc == 0) {
        rc = rpc_stream_send(target->stream, frame);
        buf_unref(frame);
    }
    if (rc == -EMSGSIZE &&
        log_limit_allow(&peers->too_long, LOG_PERIOD_MS, &n_dropped) != 0) {
        log_error("raft message too long node=%" PRIu32 " more=%" PRIu64,
                  target->node, n_dropped);
    }
}

/* How many of the messages go into the next frame. */
static size_t frame_length(Gabion__RaftMessage *const *messages, size_t n)
{
    size_t size = 0;
    size_t length = 0;

    while (length < n && length < RAFT_FRAME_MESSAGES_MAX) {
        size += MESSAGE_PREFIX +
                gabion__raft_message__get_packed_size(messages[length]);
        if (length > 0 && size > RAFT_PEERS_FRAME_SIZE) {
            break;
        }
        length++;
    }
    return length;
}

void raft_peers_send(struct raft_peers *peers,
                     uint32_t node,
                     Gabion__RaftMessage *const *messages,
                     size_t n)
{
    struct target *target;

    LOCK_GUARD(&peers->out_lock);
    target = need_target_locked(peers, node);
    while (target != nullptr && !target->is_muted && n > 0) {
        size_t length = frame_length(messages, n);

        send_frame(peers, target, messages, length);
        messages += length;
        n -= length;
    }
}

void raft_peers_mute(struct raft_peers *peers, uint32_t node, bool is_muted)
{
    struct target *target;

    LOCK_GUARD(&peers->out_lock);
    target = find_target(peers, node);
    if (target != nullptr) {
        target->is_muted = is_muted;
    }
}

/* `target` may be NULL. */
static bool is_connected(const struct target *target)
{
    struct rpc_stream_status status = { 0 };

    if (target != nullptr) {
        rpc_stream_get_status(target->stream, &status);
    }
    return status.is_up;
}

bool raft_peers_is_up(struct raft_peers *peers, uint32_t node)
{
    LOCK_GUARD(&peers->out_lock);
    return is_connected(need_target_locked(peers, node));
}

bool raft_peers_seems_up(struct raft_peers *peers, uint32_t node)
{
    const struct cluster_node *listed = nullptr;
    const struct target *target;

    LOCK_GUARD(&peers->out_lock);
    target = find_target(peers, node);
    if (peers->large_map != nullptr &&
        (target == nullptr ||
         clock_mono_ms() < target->opened_ms + CONNECT_MS)) {
        listed = cluster_map_node(peers->large_map, node);
    }
    return (listed != nullptr && !listed->is_dead &&
            listed->incarnation != 0) ||
           is_connected(target);
}

/* ------------------------------------------------------------------ targets */

/* Unlink and return the targets that the map does not list at their address.
 * With `trims`, those that are no longer needed follow too. */
static struct target *take_obsolete(struct raft_peers *peers,
                                    const struct cluster_map *map,
                                    bool trims)
{
    struct target **link = &peers->targets;
    struct target *obsolete = nullptr;
    struct target *target;

    while ((target = *link) != nullptr) {
        const struct cluster_node *node = cluster_map_node(map, target->node);

        if (node != nullptr && strcmp(target->address, node->address) == 0 &&
            (!trims || target->is_permanent ||
             clock_mono_ms() < target->needed_ms + KEEP_MS)) {
            link = &target->next;
        } else {
            *link = target->next;
            target->next = obsolete;
            obsolete = target;
        }
    }
    return obsolete;
}

/* Errors: as raft_peers_set_map() */
static int add_permanent_locked(struct raft_peers *peers,
                                const struct cluster_map *map)
{
    bool is_partner[PLACEMENT_NODES_MAX] = { false };
    int rc = 0;

    topology_mark_partners(map, peers->config.node, is_partner);
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if ((is_partner[i] || peers->large_map == nullptr) &&
            node->id != peers->config.node &&
            find_target(peers, node->id) == nullptr) {
            int error = add_target_locked(peers, node);

            rc = rc != 0 ? rc : error;
        }
    }
    for (struct target *target = peers->targets; target != nullptr;
         target = target->next) {
        target->is_permanent =
            is_partner[cluster_map_node(map, target->node) - map->nodes];
    }
    return rc;
}

static int set_map_locked(struct raft_peers *peers, struct cluster_map *map)
{
    struct target *obsolete;

    (void)pthread_mutex_lock(&peers->out_lock);
    cluster_map_unref(peers->large_map);
    peers->large_map = topology_is_large(map) ? cluster_map_ref(map) : nullptr;
    obsolete = take_obsolete(peers, map, false);
    (void)pthread_mutex_unlock(&peers->out_lock);
    free_targets(obsolete);
    LOCK_GUARD(&peers->out_lock);
    return add_permanent_locked(peers, map);
}

int raft_peers_set_map(struct raft_peers *peers, struct cluster_map *map)
{
    LOCK_GUARD(&peers->map_lock);
    return peers->is_closed ? 0 : set_map_locked(peers, map);
}

void raft_peers_trim(struct raft_peers *peers)
{
    struct target *unused = nullptr;

    LOCK_GUARD(&peers->map_lock);
    (void)pthread_mutex_lock(&peers->out_lock);
    if (peers->large_map != nullptr) {
        unused = take_obsolete(peers, peers->large_map, true);
    }
    (void)pthread_mutex_unlock(&peers->out_lock);
    free_targets(unused);
}

/* ---------------------------------------------------------------- receiving */

static int on_opened(void *context, void **ret_state)
{
    struct incoming_stream *stream = calloc(1, sizeof *stream);

    if (stream == nullptr) {
        return -ENOMEM;
    }
    stream->peers = context;
    *ret_state = stream;
    return 0;
}

/* Find or add the sender; NULL when there are too many. */
static struct sender *get_sender_locked(struct raft_peers *peers, uint32_t node)
{
    struct sender *sender = peers->senders;

    while (sender != nullptr && sender->node != node) {
        sender = sender->next;
    }
    if (sender == nullptr && peers->n_senders < SENDERS_MAX) {
        sender = calloc(1, sizeof *sender);
        if (sender != nullptr) {
            sender->node = node;
            sender->next = peers->senders;
            peers->senders = sender;
            peers->n_senders++;
        }
    }
    return sender;
}

static bool is_older(uint64_t number, const struct sender *sender)
{
    return number >> 32 == sender->number >> 32 && number <= sender->number;
}

static int announce_locked(struct incoming_stream *stream,
                           const struct raft_opening *opening)
{
    struct raft_peers *peers = stream->peers;
    struct sender *sender;

    if (peers->is_stopped) {
        return -EAGAIN;
    }
    sender = get_sender_locked(peers, opening->from_node);
    if (sender == nullptr || is_older(opening->stream, sender)) {
        return -EAGAIN;
    }
    sender->number = opening->stream;
    sender->newest = stream;
    stream->sender = sender;
    return 0;
}

static int receive_opening(struct incoming_stream *stream,
                           const uint8_t *data,
                           size_t size,
                           struct errmsg *msg)
{
    struct raft_peers *peers = stream->peers;
    struct raft_opening opening;
    int rc = raft_opening_unpack(data, size, peers->config.cluster,
                                 peers->config.node, &opening, msg);

    if (rc == 0) {
        (void)pthread_mutex_lock(&peers->in_lock);
        rc = announce_locked(stream, &opening);
        (void)pthread_mutex_unlock(&peers->in_lock);
    }
    return rc;
}

static int check_senders(const Gabion__RaftFrame *frame,
                         uint32_t node,
                         struct errmsg *msg)
{
    for (size_t i = 0; i < frame->n_message; i++) {
        if (frame->message[i]->from_node != node) {
            errmsg_set(msg,
                       "node %" PRIu32
                       " sent a message that claims to be from node %" PRIu32,
                       node, frame->message[i]->from_node);
            return -EINVAL;
        }
    }
    return 0;
}

static int receive_frame(struct incoming_stream *stream,
                         const uint8_t *data,
                         size_t size,
                         struct errmsg *msg)
{
    struct raft_peers *peers = stream->peers;
    struct sender *sender = stream->sender;
    Gabion__RaftFrame *frame = nullptr;
    int rc = raft_frame_unpack(data, size, peers->config.cluster, &frame, msg);

    if (rc == 0) {
        rc = check_senders(frame, sender->node, msg);
    }
    if (rc == 0) {
        (void)pthread_mutex_lock(&peers->in_lock);
        if (peers->is_stopped || sender->newest != stream) {
            rc = -EAGAIN;
        } else {
            peers->config.receive(peers->config.context, frame);
            frame = nullptr;
        }
        (void)pthread_mutex_unlock(&peers->in_lock);
    }
    gabion__raft_frame__free_unpacked(frame, nullptr);
    return rc;
}

static void log_refusal(struct raft_peers *peers,
                        const struct sender *sender,
                        const char *reason)
{
    uint64_t n_dropped;

    if (log_limit_allow(&peers->garbage, LOG_PERIOD_MS, &n_dropped) == 0) {
        return;
    }
    if (sender == nullptr) {
        log_warn("raft stream refused reason=\"%s\" more=%" PRIu64, reason,
                 n_dropped);
    } else {
        log_warn("raft frame refused from_node=%" PRIu32
                 " reason=\"%s\" more=%" PRIu64,
                 sender->node, reason, n_dropped);
    }
}

static int on_frame(void *state, const uint8_t *data, size_t size)
{
    struct incoming_stream *stream = state;
    struct errmsg msg = { "" };
    int rc = stream->sender == nullptr
                 ? receive_opening(stream, data, size, &msg)
                 : receive_frame(stream, data, size, &msg);

    /* A superseded stream is normal, and is refused without a message. */
    if (rc != 0 && msg.text[0] != '\0') {
        log_refusal(stream->peers, stream->sender, msg.text);
    }
    return rc;
}

static void on_closed(void *state)
{
    struct incoming_stream *stream = state;

    (void)pthread_mutex_lock(&stream->peers->in_lock);
    if (stream->sender != nullptr && stream->sender->newest == stream) {
        stream->sender->newest = nullptr;
    }
    (void)pthread_mutex_unlock(&stream->peers->in_lock);
    free(stream);
}

int raft_peers_serve(struct raft_peers *peers, struct rpc_server *server)
{
    const struct rpc_stream_binding method = { &rpc_raft_messages, on_opened,
                                               on_frame, on_closed, peers };

    return rpc_server_add_stream(server, &method);
}

/* --------------------------------------------------------------- life cycle */

static uint64_t first_number(void)
{
    uint32_t process;

    random_fill(&process, sizeof process);
    return (uint64_t)process << 32;
}

int raft_peers_new(const struct raft_peers_config *config,
                   struct raft_peers **ret_peers)
{
    struct raft_peers *peers = calloc(1, sizeof *peers);
    int rc;

    if (peers == nullptr) {
        return -ENOMEM;
    }
    peers->config = *config;
    peers->opened = first_number();
    rc = rpc_streams_new(config->client, &peers->streams);
    if (rc != 0) {
        free(peers);
        return rc;
    }
    (void)pthread_mutex_init(&peers->map_lock, nullptr);
    (void)pthread_mutex_init(&peers->out_lock, nullptr);
    (void)pthread_mutex_init(&peers->in_lock, nullptr);
    *ret_peers = peers;
    return 0;
}

void raft_peers_stop(struct raft_peers *peers)
{
    struct target *targets;

    (void)pthread_mutex_lock(&peers->map_lock);
    peers->is_closed = true;
    (void)pthread_mutex_unlock(&peers->map_lock);
    (void)pthread_mutex_lock(&peers->in_lock);
    peers->is_stopped = true;
    (void)pthread_mutex_unlock(&peers->in_lock);
    (void)pthread_mutex_lock(&peers->out_lock);
    targets = peers->targets;
    peers->targets = nullptr;
    cluster_map_unref(peers->large_map);
    peers->large_map = nullptr;
    (void)pthread_mutex_unlock(&peers->out_lock);
    free_targets(targets);
    rpc_streams_free(peers->streams);
    peers->streams = nullptr;
}

void raft_peers_free(struct raft_peers *peers)
{
    struct sender *sender;

    if (peers == nullptr) {
        return;
    }
    if (peers->streams != nullptr) {
        raft_peers_stop(peers);
    }
    while ((sender = peers->senders) != nullptr) {
        assert(sender->newest == nullptr);
        peers->senders = sender->next;
        free(sender);
    }
    (void)pthread_mutex_destroy(&peers->in_lock);
    (void)pthread_mutex_destroy(&peers->map_lock);
    (void)pthread_mutex_destroy(&peers->out_lock);
    free(peers);
}
