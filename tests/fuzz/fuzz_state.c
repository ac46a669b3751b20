/* Mutated state files against all who read them: the list of a backup, and the
 * map, the formation and the joins of a node. `fuzz_state SEED SECONDS`.
 *
 * A file is refused unless its header fits its bytes. Since that leaves little
 * to what reads the message, each one is tried again with a header that fits.
 * What is accepted lies within its limits; what is refused, with a word. */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/fd_io.h"
#include "storaged/backup/backup_manifest.h"
#include "storaged/join/formation_file.h"
#include "storaged/join/join_log.h"
#include "storaged/state/state_file.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/wire_sample.h"

#define MAGIC       "GabionS"
#define FORMAT_AT   7u
#define SEAL_AT     8u /* size and checksum */
#define HEADER_SIZE 16u

/* What a reader below answers when nonsense has been accepted. */
#define NONSENSE 1

/* One kind of file. */
struct subject {
    const char *name;                       /* in the directory */
    const ProtobufCMessageDescriptor *type; /* of its message */
    size_t (*sample)(uint8_t *ret_data);    /* packs a sound message */
    /* Reads the file, which has `message`, as a node does. */
    int (*read)(const void *message, struct errmsg *msg);
};

static char dir[64];
static int dir_fd;
static uint8_t file[HEADER_SIZE + WIRE_SAMPLE_MAX];

/* ------------------------------------------------------------------ samples */

static size_t sample_backup(uint8_t *ret_data)
{
    Gabion__Backup list = GABION__BACKUP__INIT;
    Gabion__BackupShard shard = GABION__BACKUP_SHARD__INIT;
    Gabion__BackupShard *shards[SHARDS_MAX];

    shard.size = fuzz_number();
    list.cluster = fuzz_number() | 1;
    list.shard = shards;
    list.n_shard = fuzz_one_in(2) ? SHARDS_MAX : 1 + fuzz_below(3);
    for (size_t i = 0; i < list.n_shard; i++) {
        shards[i] = &shard;
    }
    return gabion__backup__pack(&list, ret_data);
}

static size_t sample_joins(uint8_t *ret_data)
{
    Gabion__JoinLog log = GABION__JOIN_LOG__INIT;
    Gabion__Node node;
    Gabion__Node *nodes[PLACEMENT_NODES_MAX + 1];

    gabion__node__init(&node);
    node.id = (uint32_t)fuzz_number();
    node.joined_ms = fuzz_number();
    log.node = nodes;
    log.n_node = fuzz_below(3) + (fuzz_one_in(8) ? PLACEMENT_NODES_MAX - 1 : 0);
    for (size_t i = 0; i < log.n_node; i++) {
        nodes[i] = &node;
    }
    return gabion__join_log__pack(&log, ret_data);
}

static size_t sample_formation(uint8_t *ret_data)
{
    static struct initial_member founders[PLACEMENT_NODES_MAX];
    Gabion__ClusterMap *sample =
        gabion__cluster_map__unpack(NULL, wire_sample_map(ret_data), ret_data);
    Gabion__Formation *choice;
    struct cluster_map *map;
    size_t size;

    if (sample == NULL || cluster_map_decode(sample, &map, NULL) != 0) {
        abort();
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        founders[i] =
            (struct initial_member){ map->nodes[i].id, fuzz_draw() | 1, 1 };
    }
    choice = formation_choice_new(map, founders, false);
    size = gabion__formation__pack(choice, ret_data);
    gabion__formation__free_unpacked(choice, NULL);
    gabion__cluster_map__free_unpacked(sample, NULL);
    cluster_map_unref(map);
    return size;
}

/* ------------------------------------------------------------------ readers */

static int read_backup(const void *message, struct errmsg *msg)
{
    Gabion__Backup *list;
    int rc = backup_manifest_load(dir, &list, msg);

    (void)message;
    if (rc != 0) {
        return rc;
    }
    if (list->cluster == 0 || list->n_shard < 1 || list->n_shard > SHARDS_MAX) {
        rc = NONSENSE;
    }
    gabion__backup__free_unpacked(list, NULL);
    return rc;
}

static int read_joins(const void *message, struct errmsg *msg)
{
    const Gabion__JoinLog *joins = message;
    struct join_log *log = NULL;
    int rc = join_log_open(dir, &log, msg);

    if (rc == 0 && joins->n_node > 0 &&
        !join_log_has(log, joins->node[0]->id, joins->node[0]->joined_ms)) {
        rc = NONSENSE;
    }
    join_log_close(log);
    return rc;
}

/* As its first founder: anybody else refuses it at a glance. */
static int read_formation(const void *message, struct errmsg *msg)
{
    const Gabion__Formation *written = message;
    struct initial_member self = { 1, 1, 1 };
    Gabion__Formation *choice;
    int rc;

    if (written->n_founder > 0 && !written->joins) {
        self.node = written->founder[0]->node;
        self.incarnation = written->founder[0]->incarnation;
        self.started_ns = written->founder[0]->started_ns;
    }
    rc = formation_file_load(dir, written->cluster, &self, &choice, msg);
    if (rc != 0) {
        return rc;
    }
    if (choice->map->id != choice->cluster ||
        choice->map->n_node != choice->n_founder) {
        rc = NONSENSE;
    }
    gabion__formation__free_unpacked(choice, NULL);
    return rc;
}

/* Its limits are the business of fuzz_wire. */
static int read_map(const void *message, struct errmsg *msg)
{
    struct cluster_map *map = NULL;
    int rc = cluster_map_decode(message, &map, msg);

    cluster_map_unref(map);
    return rc;
}

static const struct subject subjects[] = {
    { "backup", &gabion__backup__descriptor, sample_backup, read_backup },
    { "joins", &gabion__join_log__descriptor, sample_joins, read_joins },
    { "formation", &gabion__formation__descriptor, sample_formation,
      read_formation },
    { "map", &gabion__cluster_map__descriptor, wire_sample_map, read_map },
};
#define N_SUBJECTS (sizeof subjects / sizeof *subjects)

/* ------------------------------------------------------------------- rounds */

/* Make size and checksum fit the file. Answers whether they did before. */
static bool seal(size_t size)
{
    const uint32_t right[] = {
        htole32((uint32_t)(size - HEADER_SIZE)),
        htole32(checksum_crc32c(file + HEADER_SIZE, size - HEADER_SIZE)),
    };
    bool was_right = memcmp(file + SEAL_AT, right, sizeof right) == 0;

    memcpy(file + SEAL_AT, right, sizeof right);
    return was_right;
}

/* Have the file read. It is sealed afterwards. */
static bool check(const struct subject *subject, size_t size, bool is_sound)
{
    ProtobufCMessage *message;
    struct errmsg msg = { "" };
    bool is_whole;
    int rc = fd_replace_file(dir_fd, subject->name, file, size);

    if (rc != 0) {
        return fuzz_fail("%s: %s", dir, err_text(rc));
    }
    is_whole = size >= HEADER_SIZE && seal(size) &&
               memcmp(file, MAGIC, FORMAT_AT) == 0 && file[FORMAT_AT] <= 1;
    rc = state_file_load(dir_fd, subject->name, subject->type, &message, &msg);
    if (rc == 0) {
        rc = is_whole ? subject->read(message, &msg) : NONSENSE;
        protobuf_c_message_free_unpacked(message, NULL);
    }
    (void)unlinkat(dir_fd, subject->name, 0);
    if (rc >= 0) {
        return rc == 0 || fuzz_fail("%s: nonsense is accepted", subject->name);
    }
    return (!is_sound && (rc == -EBADMSG || rc == -EINVAL) &&
            msg.text[0] != '\0') ||
           fuzz_fail("%s: refused with %d '%s'", subject->name, rc, msg.text);
}

static bool check_twice(const struct subject *subject,
                        size_t size,
                        bool is_sound)
{
    return check(subject, size, is_sound) &&
           (is_sound || check(subject, size, false));
}

/* A whole file with up to `n_fields` changed. Returns its size. */
static size_t make_file(const struct subject *subject, size_t n_fields)
{
    uint8_t *body = file + HEADER_SIZE;
    size_t size = subject->sample(body);
    ProtobufCMessage *message =
        protobuf_c_message_unpack(subject->type, NULL, size, body);

    for (size_t i = 0; i < n_fields; i++) {
        wire_mutate_field(message);
    }
    if (protobuf_c_message_get_packed_size(message) <= WIRE_SAMPLE_MAX) {
        size = protobuf_c_message_pack(message, body);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    memcpy(file, MAGIC "\1", SEAL_AT);
    (void)seal(HEADER_SIZE + size);
    return HEADER_SIZE + size;
}

static bool run_round(void)
{
    const struct subject *subject = &subjects[fuzz_below(N_SUBJECTS)];
    size_t n_fields = fuzz_below(4);
    size_t n_bytes = fuzz_one_in(2) ? 0 : fuzz_below(4);
    size_t size = make_file(subject, n_fields);

    for (size_t i = 0; i < n_bytes; i++) {
        size = fuzz_mutate(file, size, sizeof file, 400);
    }
    return check_twice(subject, size, n_fields + n_bytes == 0);
}

static bool replay_file(const struct fuzz_input *input)
{
    memcpy(file, input->data, input->size);
    for (size_t i = 0; i < N_SUBJECTS; i++) {
        if (strstr(input->name, subjects[i].name) == input->name) {
            return check_twice(&subjects[i], input->size, input->is_sound);
        }
    }
    return fuzz_fail("its name begins with that of no state file");
}

static const struct fuzz_corpus corpora[] = {
    { "state/*", replay_file },
    { NULL, NULL },
};

int main(int argc, char **argv)
{
    int status;

    (void)strcpy(dir, access("/dev/shm", W_OK) == 0
                          ? "/dev/shm/gabion-fuzz-state-XXXXXX"
                          : "/tmp/gabion-fuzz-state-XXXXXX");
    if (mkdtemp(dir) == NULL) {
        perror(dir);
        return EXIT_FAILURE;
    }
    dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    status = fuzz_main(argc, argv, run_round, corpora);
    (void)close(dir_fd);
    (void)rmdir(dir);
    return status;
}
