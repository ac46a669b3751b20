/* The handlers of operations on objects. */
#pragma once

#include "gateway/protocol/request.h"

s3_handler handle_put_object;
s3_handler handle_post_object;
s3_handler handle_copy_object;
s3_handler handle_get_object; /* also HeadObject */
s3_handler handle_get_object_attributes;
s3_handler handle_restore_object;
s3_handler handle_delete_object;
s3_handler handle_delete_objects;
s3_handler handle_get_object_tagging;
s3_handler handle_put_object_tagging;
s3_handler handle_delete_object_tagging;
