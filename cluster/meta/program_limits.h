/* The limit of RenewSharesRequest.program. */
#pragma once

constexpr unsigned RUNNING_PROGRAMS_MAX = 1024;
