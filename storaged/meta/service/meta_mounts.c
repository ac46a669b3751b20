#include "storaged/meta/service/meta_mounts.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/link_faults.h"
#include "cluster/meta/mapped_limits.h"
#include "common/array.h"
#include "common/feature.h"
#include "common/rpc/rpc_caller.h"
#include "proto/services.pb-c.h"
#include "storaged/access/old_programs.h"
#include "storaged/meta/query/meta_read_mounts.h"
#include "storaged/meta/shard/meta_reply.h"

constexpr unsigned TEXT_SIZE = 256; /* of a text in a report */

/* --------------------------------------------------------------------- list */

/* gRPC calls an address "ipv4:10.0.0.7:51234". */
static char *without_scheme(char *address)
{
    return strncmp(address, "ipv", 3) == 0 ? address + strlen("ipv4:")
                                           : address;
}

/* Reduce the report's mapped files to the shared ones, which `kept` then lists.
 */
static void keep_shared(Gabion__MountReport *report,
                        Gabion__MappedFile *kept[MAPPED_FILES_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < MIN(report->n_mapped, MAPPED_FILES_MAX); i++) {
        size_t length = strlen(report->mapped[i]->path);

        if (length > 0 && length < MAPPED_PATH_SIZE) {
            kept[n++] = report->mapped[i];
        }
    }
    report->mapped = kept;
    report->n_mapped = n;
}

void meta_mounts_find_shared(struct sessions *sessions,
                             const Gabion__MountReport *report,
                             Gabion__HeartbeatReply *reply)
{
    size_t n = report != nullptr ? MIN(report->n_mapped, MAPPED_FILES_MAX) : 0;

    for (size_t i = 0; i < n; i++) {
        if (sessions_note_mapped(sessions, report->id, report->mapped[i]) &&
            ARRAY_GROW(&reply->shared_mapping, reply->n_shared_mapping) == 0) {
            reply->shared_mapping[reply->n_shared_mapping++] =
                report->mapped[i]->ino;
        }
    }
}

void meta_mounts_record(struct sessions *sessions,
                        const struct rpc_request *rpc,
                        const Gabion__HeartbeatRequest *request)
{
    Gabion__MountInfo info;
    char address[RPC_CALLER_ADDRESS_SIZE];
    char identity[ROLE_TEXT_SIZE] = "";
    char location[TEXT_SIZE];
    char version[TEXT_SIZE];
    Gabion__MountReport report;
    struct rpc_caller caller;
    Gabion__MappedFile *shared[MAPPED_FILES_MAX];
    uint8_t packed[(size_t)5 * TEXT_SIZE +
                   MAPPED_FILES_MAX *
                       (MAPPED_PATH_SIZE + sizeof(Gabion__MappedFile))];

    if (rpc_request_caller(rpc, &caller) == 0) {
        role_print(&caller.role, identity);
        if (caller.role.kind == ROLE_CLIENT) {
            *strrchr(identity, '/') = '\0'; /* its name is unique */
        }
    }
    rpc_caller_address(&caller, address);
    address[strcspn(address, ",")] = '\0'; /* without a relay */
    gabion__mount_info__init(&info);
    info.identity = identity;
    info.address = without_scheme(address);
    if (request->report != nullptr) {
        report = *request->report;
        report.base.n_unknown_fields = 0;
        (void)snprintf(location, sizeof location, "%s", report.location);
        (void)snprintf(version, sizeof version, "%s", report.version);
        report.n_link_fault = MIN(report.n_link_fault, LINK_FAULTS_MOUNT_MAX);
        report.location = location;
        report.version = version;
        keep_shared(&report, shared);
        info.report = &report;
    }
    if (gabion__mount_info__get_packed_size(&info) <= sizeof packed) {
        sessions_set_note(sessions, request->session, packed,
                          gabion__mount_info__pack(&info, packed));
    }
}

struct listing {
    struct sessions *sessions; /* borrowed */
    struct cluster_map *map;   /* counted; may be NULL */
    bool lists_dormant;
    Gabion__ListMountsReply reply; /* owns its mounts */
};

/* meta_mount_cb */
static int add_mount(void *context,
                     uint64_t session,
                     const char *host,
                     int64_t opened_ns)
{
    struct listing *listing = context;
    struct sessions_note note;
    Gabion__MountInfo *info;
    int rc = ARRAY_GROW(&listing->reply.mount, listing->reply.n_mount);

    if (rc == 0) {
        rc = sessions_get_note(listing->sessions, session, &note);
    }
    if (rc != 0) {
        return rc == -ESTALE ? 0 : rc; /* being opened or closed */
    }
    if (note.is_dormant && !listing->lists_dormant) {
        free(note.bytes);
        return 0;
    }
    info = gabion__mount_info__unpack(nullptr, note.size, note.bytes);
    free(note.bytes);
    if (info == nullptr) {
        return -ENOMEM;
    }
    listing->reply.mount[listing->reply.n_mount++] = info;
    info->session = session;
    info->opened_ns = opened_ns;
    info->idle_ms = (uint64_t)note.idle_ms;
    info->is_dormant = note.is_dormant;
    info->evicted = listing->map != nullptr &&
                    cluster_map_is_evicted(listing->map, session);
    info->host = strdup(host);
    return info->host != nullptr ? 0 : -ENOMEM;
}

void meta_mounts_serve(struct shard *shard,
                       struct sessions *sessions,
                       const struct cluster_view *view,
                       struct rpc_request *rpc)
{
    const Gabion__ListMountsRequest *request =
        (const void *)rpc_request_message(rpc);
    struct listing listing = {
        .lists_dormant = request->lists_dormant,
        .sessions = sessions,
        .map = view != nullptr ? view->map(view->context) : nullptr,
    };
    struct meta_reader *reader;
    int rc = shard_reader_take(shard, &reader);

    gabion__list_mounts_reply__init(&listing.reply);
    if (rc == 0) {
        rc = meta_read_mounts(reader, add_mount, &listing);
        if (rc == 0) {
            rc = meta_read_highest_session(reader,
                                           &listing.reply.highest_session);
        }
        shard_reader_release(shard, reader);
    }
    if (rc == 0) {
        rpc_reply(rpc, &listing.reply.base, nullptr, 0, 0);
    } else {
        meta_reply_result(rpc, shard, rc, nullptr);
    }
    for (size_t i = 0; i < listing.reply.n_mount; i++) {
        gabion__mount_info__free_unpacked(listing.reply.mount[i], nullptr);
    }
    free(listing.reply.mount);
    cluster_map_unref(listing.map);
}

/* ----------------------------------------------------------------- eviction */

/* All ops of a valid request have the same session. */
uint64_t meta_mounts_session(const struct rpc_request *rpc)
{
    const ProtobufCMessage *message = rpc_request_message(rpc);
    const ProtobufCFieldDescriptor *field;
    uint64_t session = 0;

    if (message->descriptor == &gabion__submit_request__descriptor) {
        const Gabion__SubmitRequest *request =
            (const Gabion__SubmitRequest *)message;

        for (size_t i = 0; i < request->n_op && session == 0; i++) {
            if (request->op[i]->body_case != GABION__OP__BODY_CLOSE_SESSION) {
                session = request->op[i]->session;
            }
        }
        return session;
    }
    field = protobuf_c_message_descriptor_get_field_by_name(message->descriptor,
                                                            "session");
    if (field != nullptr && field->type == PROTOBUF_C_TYPE_FIXED64 &&
        field->label != PROTOBUF_C_LABEL_REPEATED) {
        memcpy(&session, (const char *)message + field->offset, sizeof session);
    }
    return session;
}

static bool opens_old_session(const struct rpc_request *rpc)
{
    const Gabion__SubmitRequest *submit =
        (const void *)rpc_request_message(rpc);

    return rpc_request_method(rpc) == &rpc_meta_submit && submit->n_op > 0 &&
           submit->op[0]->body_case == GABION__OP__BODY_OPEN_SESSION &&
           submit->op[0]->open_session->feature_level < FEATURE_LEVEL_FLOOR;
}

bool meta_mounts_admit(const struct cluster_view *view, struct rpc_request *rpc)
{
    struct cluster_map *map =
        view != nullptr ? view->map(view->context) : nullptr;
    const char *refusal = nullptr;

    if (map != nullptr && map->n_evicted > 0 &&
        cluster_map_is_evicted(map, meta_mounts_session(rpc))) {
        refusal = "an administrator has evicted this mount";
    } else if (opens_old_session(rpc)) {
        refusal = old_programs_refuse(rpc);
    }
    cluster_map_unref(map);
    if (refusal != nullptr) {
        meta_reply_error(rpc, EACCES, refusal);
    }
    return refusal == nullptr;
}
