/* The life of an object writer. object_write.c stores its stripes, and
 * object_sync.c makes them durable. */
#include "common/object/object_writer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/object/patient_writer.h"
#include "common/object/write_quorum.h"

static bool is_policy_valid(const struct objio_policy *policy)
{
    return stripe_is_valid(policy->k, policy->unit) && policy->m <= EC_M_MAX &&
           policy->min_write >= policy->k &&
           policy->min_write <= policy->k + policy->m;
}

/* Choose the object's key, if it needs one. */
static int choose_key(struct objio *objio,
                      const struct objio_policy *policy,
                      struct object_id *id,
                      struct object_writer *writer)
{
    struct key_ring *keys = objio->config.keys;
    int rc = policy->is_encrypted
                 ? key_ring_assign(keys, id, &writer->key_version)
                 : 0;

    return rc == 0 && policy->is_encrypted
               ? key_ring_get(keys, id, writer->key_version, &writer->key)
               : rc;
}

int object_writer_new(struct objio *objio,
                      const struct objio_policy *policy,
                      struct object_id *id,
                      struct object_writer **ret_writer)
{
    struct object_writer *writer;
    const struct ec *codec;
    int rc;

    if (!is_policy_valid(policy)) {
        return -EINVAL;
    }
    rc = objio_codec(objio, policy->k, policy->m, &codec);
    if (rc != 0) {
        return rc;
    }
    writer = calloc(1, sizeof *writer);
    if (writer == nullptr) {
        return -ENOMEM;
    }
    do {
        rc = choose_key(objio, policy, id, writer);
    } while (objio_must_retry(objio, rc));
    if (rc != 0) {
        free(writer);
        return rc;
    }
    if (policy->disk_class != DISK_CLASS_ANY) {
        objio_await_table(objio, policy->disk_class);
    }
    writer->objio = objio;
    writer->policy = *policy;
    writer->id = *id;
    writer->codec = codec;
    writer->place = objio_take_place(objio);
    writer->n_nodes = placement_n_listed(writer->place.placement, id);
    memcpy(writer->nodes, placement_nodes(writer->place.placement, id),
           writer->n_nodes * sizeof *writer->nodes);
    writer->n_blocks = policy->k + policy->m;
    (void)pthread_mutex_init(&writer->lock, nullptr);
    *ret_writer = writer;
    return 0;
}

void object_writer_free(struct object_writer *writer)
{
    if (writer == nullptr) {
        return;
    }
    (void)pthread_mutex_destroy(&writer->lock);
    free(writer->placed);
    free(writer->is_put);
    placement_unref(writer->place.placement);
    cipher_key_wipe(&writer->key);
    free(writer);
}

void object_writer_be_patient(struct object_writer *writer)
{
    writer->is_patient = true;
}

void object_writer_use_reserve(struct object_writer *writer)
{
    writer->makes_room = true;
}

void object_writer_use_set_aside(struct object_writer *writer)
{
    writer->is_reserved = true;
}

void object_writer_join_stream(struct object_writer *writer, uint64_t stream)
{
    writer->stream = stream;
}

void object_writer_cancel(struct object_writer *writer)
{
    writer->is_cancelled = true;
}

uint32_t object_writer_unit(const struct object_writer *writer)
{
    uint32_t version =
        key_version_is_extended(writer->key_version) ? writer->key_version : 0;

    return objio_policy_object_unit(&writer->policy) |
           key_version_number(version) << 1 |
           key_version_generation(version) << OBJECT_GENERATION_SHIFT;
}

uint32_t object_writer_missing(const struct object_writer *writer)
{
    return __atomic_load_n(&writer->missing, __ATOMIC_RELAXED);
}

uint64_t object_writer_layout(const struct object_writer *writer)
{
    if (writer->is_waived && object_writer_missing(writer) != 0) {
        return LAYOUT_UNPROTECTED;
    }
    return __atomic_load_n(&writer->has_misplaced, __ATOMIC_RELAXED)
               ? 0
               : writer->place.layout;
}

int object_writer_error(int rc)
{
    switch (rc) {
    case 0:
    case -ENOSPC:
    case -ETIMEDOUT:
    case -EHOSTUNREACH:
    case -ENOMEM:
        return rc;
    case -ECANCELED:
        return -ETIMEDOUT;
    default:
        return -EIO;
    }
}
