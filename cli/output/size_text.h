/* Human-readable sizes. */
#pragma once

#include "common/text/size_text.h"
