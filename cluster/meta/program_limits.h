/* The limit of RenewSharesRequest.program. */
#pragma once

#define RUNNING_PROGRAMS_MAX 1024u
