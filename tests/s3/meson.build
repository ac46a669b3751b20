# One test for all files, so that they share a cluster.
test('s3', files('run.sh'), args: [meson.project_build_root()], depends: skew_clock,
  env: {'GABION_SESSION_NICE': '-3'}, suite: 's3', priority: 120, timeout: 1200)

test('s3_dev_cluster', files('dev_cluster.sh'), args: [meson.project_build_root()],
  suite: 's3', priority: 15, timeout: 600)

test('s3_properties', files('properties.sh'), args: [meson.project_build_root()],
  depends: lift_retention, suite: ['s3', 'slow'], priority: 40, timeout: 600)

test('s3_failback', files('failback.sh'), args: [meson.project_build_root()],
  suite: ['s3', 'slow'], priority: 40, timeout: 600)

test('s3_event_failover', files('event_failover.sh'), args: [meson.project_build_root()],
  suite: 'extended', timeout: 600)

test('s3_upgrade', files('upgrade.sh'), args: [meson.project_build_root()],
  suite: 'extended', timeout: 600)

test('s3_from_minio', files('../mount/server/from_minio.sh'), args: [meson.project_build_root()],
  suite: 'packages', timeout: 1200)

test('s3_random_minio', files('../mount/server/random_minio.sh'), args: [meson.project_build_root()],
  suite: 'packages', timeout: 1200)

test('s3_identity_sites', files('identity_sites.sh'), args: [meson.project_build_root()],
  suite: 'extended', timeout: 600)

test('s3_kubernetes', files('kubernetes.sh'), args: [meson.project_build_root()],
  suite: 'packages', timeout: 1800)
