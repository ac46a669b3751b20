/* The limits of MountReport.mapped. */
#pragma once

constexpr unsigned MAPPED_FILES_MAX = 32;
constexpr unsigned MAPPED_PATH_SIZE = 256; /* with the final NUL */
