# Kept in step with debian/control and its lists of files.
Name:           gabion
Version:        0.6.0
Release:        1%{?dist}
Summary:        Fault-tolerant distributed filesystem
License:        Apache-2.0
Source0:        %{name}-%{version}.tar.xz

BuildRequires:  gcc >= 16, meson >= 1.0, python3, protobuf-c-compiler, systemd-rpm-macros
BuildRequires:  pkgconfig(libgfshare) >= 2.0, pkgconfig(minizip), pkgconfig(zlib)
BuildRequires:  pkgconfig(fuse3) >= 3.14, pkgconfig(grpc), pkgconfig(libisal)
BuildRequires:  pkgconfig(cjose), pkgconfig(expat), pkgconfig(jansson), pkgconfig(libzstd), pkgconfig(libcurl) >= 7.84
BuildRequires:  pkgconfig(libmicrohttpd), pkgconfig(libprotobuf-c), pkgconfig(raft) >= 0.22
BuildRequires:  pkgconfig(raft) <= 0.22.1
BuildRequires:  pkgconfig(sqlite3) >= 3.40, pkgconfig(libsystemd), pkgconfig(mount), pkgconfig(openssl) >= 3.0
BuildRequires:  gf-complete-devel, jerasure-devel

%description
Gabion is a filesystem that is mounted as a local directory and keeps its data,
erasure-coded, on a cluster of plain machines.

%package common
Summary:        Administrator's tool of the Gabion filesystem

%description common
The manual and the administration tool gabion, which monitors, checks and
resizes a cluster.

%package client
Summary:        Mounts of the Gabion filesystem
Requires:       fuse3, %{name}-common = %{version}-%{release}

%description client
Mounts Gabion filesystems, by mount(8), fstab(5) or systemd.

%package server
Summary:        Nodes of the Gabion filesystem
Requires(pre):  shadow-utils
Requires:       %{name}-common = %{version}-%{release}

%description server
The daemon of a storage node, and services of systemd for a node and for a whole
cluster on one machine. None is started before it is configured.

%package s3
Summary:        S3 gateway of the Gabion filesystem
Requires(pre):  shadow-utils
Requires:       %{name}-common = %{version}-%{release}

%description s3
The gateway that serves the same files over the S3 protocol, as a service of
systemd. It is not started before it is configured.

%prep
%autosetup

%build
# For charts in the dashboard: --define 'dygraphs_dir DIR', where DIR has dygraph.min.js
%meson -Dtests=false -Dsystemd_unit_dir=%{_unitdir} -Ddygraphs_dir=%{?dygraphs_dir}
%meson_build

%install
%meson_install
mkdir -p %{buildroot}%{_sysconfdir}/gabion

%pre server
getent passwd gabion >/dev/null ||
    useradd --system --user-group --home-dir /var/lib/gabion --shell /sbin/nologin \
        --comment 'Gabion storage node' gabion

%preun server
%systemd_preun 'gabion-storaged@*.service' gabion-server.service

%postun server
%systemd_postun_with_restart 'gabion-storaged@*.service' gabion-server.service

%pre s3
getent passwd gabion-s3 >/dev/null ||
    useradd --system --user-group --home-dir / --shell /sbin/nologin \
        --comment 'Gabion S3 gateway' gabion-s3

%preun s3
%systemd_preun gabion-s3.service

%postun s3
%systemd_postun_with_restart gabion-s3.service

%post client
[ "$1" -eq 1 ] || gabion-fusefs --upgrade || :

%preun common
%systemd_preun gabion-mirror.service gabion-notify.service

%postun common
%systemd_postun_with_restart gabion-mirror.service gabion-notify.service

%files common
%license LICENSE
%dir %{_sysconfdir}/gabion
%dir %{_docdir}/gabion
%dir %{_docdir}/gabion/docs
%dir %{_docdir}/gabion/examples
%{_docdir}/gabion/*.md
%{_docdir}/gabion/docs/*
%{_docdir}/gabion/examples/gabion-dashboard.service
%{_bindir}/gabion
%{_bindir}/gabion-transfer
%{_unitdir}/gabion-mirror.service
%{_unitdir}/gabion-notify.service
%{_unitdir}/gabion-backup@.service
%{_unitdir}/gabion-backup@.timer
%{_unitdir}/gabion-verify@.service
%{_unitdir}/gabion-verify@.timer
%{_datadir}/bash-completion/completions/gabion
%dir %{_datadir}/gabion
%dir %{_datadir}/gabion/monitoring
%{_datadir}/gabion/monitoring/*
%dir %{_datadir}/gabion/kubernetes
%{_datadir}/gabion/kubernetes/*
%{_datadir}/zsh/site-functions/_gabion
%{_mandir}/man1/gabion.1*
%{_mandir}/man1/gabion-transfer.1*
%{_mandir}/man5/gabion-*.5*
%{_mandir}/man7/gabion.7*

%files client
%{_bindir}/gabion-csi
%{_bindir}/gabion-fusefs
%{_sbindir}/mount.gabion
%{_sbindir}/mount.fuse.gabion
%{_sbindir}/mount.fuseblk.gabion
%{_sbindir}/umount.fuse.gabion
%{_sbindir}/umount.fuseblk.gabion
%{_unitdir}-generators/gabion-fstab-generator
%{_docdir}/gabion/examples/client.conf
%{_docdir}/gabion/examples/mnt-gabion.*
%{_mandir}/man8/*mount*.8*
%{_mandir}/man8/gabion-csi.8*
%{_mandir}/man8/gabion-fusefs.8*

%files server
%{_bindir}/gabion-storaged
%{_unitdir}/gabion-server.service
%{_unitdir}/gabion-storaged@.service
%{_sysusersdir}/gabion.conf
%{_tmpfilesdir}/gabion.conf
%{_docdir}/gabion/examples/cluster.conf
%{_docdir}/gabion/examples/storaged-1.conf
%{_mandir}/man8/gabion-storaged.8*

%files s3
%{_bindir}/gabion-s3
%{_unitdir}/gabion-s3.service
%{_sysusersdir}/gabion-s3.conf
%{_docdir}/gabion/examples/s3.conf
%{_mandir}/man8/gabion-s3.8*
