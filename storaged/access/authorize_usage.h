/* What a confined client may request about usage and quotas. The functions are
 * part of authorize_request(), and have its errors. */
#pragma once

#include "proto/usage.pb-c.h"
#include "storaged/access/authorize.h"

MUST_CHECK int authorize_ancestors(const struct authorizer *authorizer,
                                   const Gabion__AncestorsRequest *request,
                                   struct errmsg *why);
MUST_CHECK int authorize_usage(const struct authorizer *authorizer,
                               const Gabion__UsageRequest *request,
                               struct errmsg *why);
MUST_CHECK int authorize_allowance(const struct authorizer *authorizer,
                                   const Gabion__AllowanceRequest *request,
                                   struct errmsg *why);
