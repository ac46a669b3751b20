# An OCI image with one layer: the archive's files in /usr/local, and what they need of a host.
# Needs $version, $gzip, make_tar(), sysroot.bash and bundle.bash.
#
# shellcheck shell=bash disable=SC2154

# make_layer ROOT TREE DIR
make_layer() {
    local name path
    mkdir -p "$3"/{dev,etc/ssl/certs,lib,proc,root,run,sys,usr/local,var}
    mkdir -m 1777 "$3"/{data,tmp,var/tmp} # the container may run as any user
    cp -a "$2"/{bin,sbin,lib,share} "$3/usr/local"
    for name in $(needed_libraries "$2"/bin/* "$2"/lib/gabion/*/* | grep -E "$host_libraries"); do
        path=$(find_library "$1" "$name")
        cp "$path" "$3/lib/$name"
        add_notices "$1" "$3/usr/local" "$path"
    done
    ln -s lib "$3/lib64"
    path=$(find_library "$1" gconv/UTF-16.so) # for iconv(3)
    install -D -m 644 -t "$3$(dirname "${path#"$1"}")" "$path" "${path%/*}/gconv-modules"
    add_notices "$1" "$3/usr/local" "$path"
    awk 1 "$1"/usr/share/ca-certificates/mozilla/*.crt >"$3/etc/ssl/certs/ca-certificates.crt"
    add_notices "$1" "$3/usr/local" "$1/usr/share/ca-certificates"
    echo 'root:x:0:0:root:/root:' >"$3/etc/passwd"
    echo 'root:x:0:' >"$3/etc/group"
    echo '127.0.0.1 localhost' >"$3/etc/hosts"
    echo 'hosts: files dns' >"$3/etc/nsswitch.conf"
}

digest_of() {
    sha256sum <"$1" | cut -d' ' -f1
}

# descriptor FILE TYPE: print the members of the JSON object that refers to FILE.
descriptor() {
    printf '"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%s", "size": %d' \
        "$2" "$(digest_of "$1")" "$(stat -c %s "$1")"
}

# make_image ROOT TREE MACHINE OUT-FILE: uses the current directory, which must be empty.
make_image() {
    local platform blob
    platform="\"os\": \"linux\", \"architecture\": \"$(debian_arch "$3")\""
    make_layer "$1" "$2" rootfs
    make_tar -C rootfs . >layer
    $gzip <layer >layer.gz
    cat >config <<JSON
{
  $platform,
  "created": "$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)",
  "config": {
    "Entrypoint": ["gabion", "server"],
    "Cmd": ["/data"],
    "Env": ["PATH=/usr/local/bin:/usr/local/sbin", "GABION_CONTAINER=1"],
    "ExposedPorts": {"9000/tcp": {}},
    "Volumes": {"/data": {}},
    "Labels": {"org.opencontainers.image.title": "Gabion", "org.opencontainers.image.version": "$version"}
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest_of layer)"]}
}
JSON
    cat >manifest <<JSON
{
  "schemaVersion": 2,
  "mediaType": "application/vnd.oci.image.manifest.v1+json",
  "config": {$(descriptor config config.v1+json)},
  "layers": [{$(descriptor layer.gz layer.v1.tar+gzip)}]
}
JSON
    cat >index.json <<JSON
{
  "schemaVersion": 2,
  "manifests": [{
    $(descriptor manifest manifest.v1+json),
    "platform": {$platform},
    "annotations": {
      "org.opencontainers.image.ref.name": "localhost/gabion:$version",
      "io.containerd.image.name": "localhost/gabion:$version"
    }
  }]
}
JSON
    # The same index in the format of "docker save"
    cat >manifest.json <<JSON
[{
  "RepoTags": ["localhost/gabion:$version"],
  "Config": "blobs/sha256/$(digest_of config)",
  "Layers": ["blobs/sha256/$(digest_of layer.gz)"]
}]
JSON
    echo '{"imageLayoutVersion": "1.0.0"}' >oci-layout
    mkdir -p blobs/sha256
    for blob in config manifest layer.gz; do
        mv $blob "blobs/sha256/$(digest_of $blob)"
    done
    make_tar oci-layout index.json manifest.json blobs >"$4"
}
