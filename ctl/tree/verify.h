/* `gabion verify`, which gabion-transfer runs, and the options that it shares
 * with the other commands on stored backups. */
#pragma once

#include "cli/tree_command.h"

#define STORE_OPTION_NAMES "endpoint=", "region=", "credentials="

/* clang-format off */
#define STORE_OPTIONS \
    "  --endpoint URL   the S3 server (default: $AWS_ENDPOINT_URL)\n" \
    "  --region NAME    its region (default: $AWS_REGION, or us-east-1)\n" \
    "  --credentials FILE\n" \
    "                   has the lines AWS_ACCESS_KEY_ID=... and\n" \
    "                   AWS_SECRET_ACCESS_KEY=... (default: the environment)\n"
/* clang-format on */
