/* The operations on multipart uploads. Each is an s3_handler for a request that
 * has been authorized. */
#pragma once

#include "gateway/protocol/request.h"

s3_handler handle_create_multipart_upload;
s3_handler handle_upload_part;
s3_handler handle_upload_part_copy;
s3_handler handle_complete_multipart_upload;
s3_handler handle_abort_multipart_upload;
s3_handler handle_list_parts;
s3_handler handle_list_multipart_uploads;
