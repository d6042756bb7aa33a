
# stock is a machine of a user who tries the lab: Debian's kernel, AppArmor, firewall and Docker, each as its package sets it up.
# As in the stage vm, it is both the container that runs QEMU and the content of the guest's disk.
FROM bare AS stock
RUN mkdir -p /etc/initramfs-tools/conf.d \
 && printf '%s\n' MODULES=list COMPRESSLEVEL=1 RESUME=none FSTYPE=ext4 > /etc/initramfs-tools/conf.d/lab \
 && printf '%s\n' virtio_pci virtio_blk > /etc/initramfs-tools/modules \
 && apt-get update \
 && apt-get install -y --no-install-recommends linux-image-cloud-amd64 initramfs-tools zstd udev kmod apparmor libpam-systemd \
      linux-sysctl-defaults e2fsprogs qemu-system-x86 grub-pc-bin docker.io docker-cli iptables nftables \
 && useradd --create-home --shell /bin/bash --groups docker user \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
