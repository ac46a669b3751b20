/* The operations of object lock. */
#pragma once

#include "gateway/protocol/request.h"

s3_handler handle_get_object_lock_configuration;
s3_handler handle_put_object_lock_configuration;
s3_handler handle_get_object_retention;
s3_handler handle_put_object_retention;
s3_handler handle_get_object_legal_hold;
s3_handler handle_put_object_legal_hold;
