#include "gateway/object/body.h"

#include "gateway/auth/payload.h"
#include "gateway/store/content.h"

/* Small enough to stay in the CPU's cache between the digests and the copy. */
#define PIECE_SIZE_MAX (256u << 10)

enum s3_error body_receive(struct s3_request *request, struct put *put)
{
    const struct payload_summary *summary;

    if (put->draft != NULL && payload_size(request) != HTTP_SIZE_UNKNOWN) {
        fs_draft_expect(put->draft, payload_size(request));
    }
    for (;;) {
        const void *data;
        size_t size;
        enum s3_error error =
            payload_read(request, PIECE_SIZE_MAX, &data, &size);

        if (error == S3_OK && size == 0) {
            break;
        }
        if (error == S3_OK) {
            error = put_write(request, put, data, size);
        }
        if (error != S3_OK) {
            return error;
        }
    }
    summary = payload_summary(request);
    content_set_md5(request->arena, put->record->content, summary->md5);
    content_set_checksum(request->arena, put->record->content,
                         &summary->checksum);
    return S3_OK;
}
