
# vm is both the container that runs QEMU and the content of the guest's disk. Emulation is slow, so all packages are installed here.
# The kernel is the last but one. The archive keeps old kernels but not their metapackage, so a stand-in is built for that.
# apt's only source is a directory with the cached packages and the newest kernel: the guest reaches nothing outside the lab.
FROM installed AS vm
RUN printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && mkdir -p /etc/initramfs-tools/conf.d /tmp/meta/DEBIAN \
 && printf '%s\n' MODULES=list COMPRESSLEVEL=1 RESUME=none FSTYPE=ext4 > /etc/initramfs-tools/conf.d/lab \
 && printf '%s\n' virtio_pci virtio_blk > /etc/initramfs-tools/modules \
 && apt-get update \
 && newest=$(apt-cache depends linux-image-cloud-amd64 | awk '$1 == "Depends:" && $2 ~ /^linux-image-/ { print $2 }') \
 && former=$(apt-cache pkgnames linux-image- | grep -E '^linux-image-[0-9].*-cloud-amd64$' | sort -V | grep -Fx -B1 "$newest" | head -1) \
 && [ "$former" != "$newest" ] \
 && printf '%s\n' 'Package: linux-image-cloud-amd64' "$(apt-cache show "$former" | grep -m1 ^Version:)" 'Architecture: amd64' \
      "Depends: $former" 'Maintainer: the lab' 'Description: the kernel before the update' > /tmp/meta/DEBIAN/control \
 && dpkg-deb --build /tmp/meta /tmp/meta.deb \
 && apt-get install -y --no-install-recommends /tmp/meta.deb initramfs-tools zstd udev kmod apparmor libpam-systemd e2fsprogs \
      qemu-system-x86 grub-pc-bin apt-utils chrony rsyslog-gnutls \
 && systemctl disable rsyslog \
 && apt-get install -y --download-only --no-install-recommends linux-image-cloud-amd64 \
 && cd /var/cache/apt && mv archives /var/lib/lab-packages && cd /var/lib/lab-packages && rm -r lock partial \
 && apt-ftparchive packages . > Packages \
 && printf '%s\n' 'Types: deb' 'URIs: copy:/var/lib/lab-packages' 'Suites: ./' 'Trusted: yes' > /etc/apt/sources.list.d/debian.sources \
 && mkdir -p /var/cache/apt/archives/partial && apt-get update \
 && rm -r /usr/sbin/policy-rc.d /tmp/meta /tmp/meta.deb
