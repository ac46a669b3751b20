#include "gateway/object/body.h"

#include "gateway/auth/payload.h"
#include "gateway/store/content.h"

/* Small enough to stay in the CPU's cache between the digests and the copy. */
constexpr unsigned PIECE_SIZE_MAX = 256u << 10;

constexpr unsigned EARLY_CHECK_SIZE = 16u << 20;

/* Save the client a large upload that a quota would refuse. */
static enum s3_error expect(struct s3_request *request,
                            struct put *put,
                            uint64_t size)
{
    struct quota_charge *charge = nullptr;
    enum s3_error error = size >= EARLY_CHECK_SIZE
                              ? put_charge(request, put, size, &charge)
                              : S3_OK;

    fs_whole_end_charge(charge);
    fs_draft_expect(put->draft, size);
    return error;
}

enum s3_error body_receive(struct s3_request *request, struct put *put)
{
    const struct payload_summary *summary;

    if (put->draft != nullptr && payload_size(request) != HTTP_SIZE_UNKNOWN) {
        enum s3_error error = expect(request, put, payload_size(request));

        if (error != S3_OK) {
            return error;
        }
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
