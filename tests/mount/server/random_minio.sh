#!/bin/bash
# Random users, groups, policies and buckets of a real MinIO are converted, and both servers get random requests.
#
#   [GABION_TEST_LONG=1] [SEED=n] random_minio.sh BUILD-FOLDER
MINIO_TEST=random_minio exec "$(dirname "$0")/from_minio.sh" "$@"
