/* RestoreObject. Every object can be read at once, so the reply is Amazon's for
 * one that is already restored. */
#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/object/handlers.h"
#include "gateway/object/metadata.h"
#include "gateway/protocol/reply.h"

enum s3_error handle_restore_object(struct s3_request *request)
{
    const struct xml_node *unused;
    struct object object;
    enum s3_error error =
        access_stat_object(request, object_name_of(request), &object);

    if (error != S3_OK) {
        return metadata_reply_missing(request, &object, error);
    }
    if (request->http->body_size != 0) {
        error = payload_read_xml(request, "RestoreRequest", &unused);
    }
    return error != S3_OK ? error : s3_reply_empty(request, 200);
}
