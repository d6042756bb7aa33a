# Boots a container's own files as a virtual machine, which takes over the container's address.
# It runs with sh -e, and vm.go sets VM_ADDRESS, VM_MAC and VM_MEMORY.

mtu=$(cat /sys/class/net/eth0/mtu)

# configure_guest undoes what makes the image a container.
configure_guest() {
	ssh-keygen -A
	install -D -m 0600 /home/admin/.ssh/authorized_keys /root/.ssh/authorized_keys
	systemd-id128 new >/etc/machine-id
	rm -f /.dockerenv /etc/dpkg/dpkg.cfg.d/unsafe-io
	# The guest's kernel is its own, so it takes every setting.
	rm /usr/lib/systemd/system/systemd-sysctl.service.d/lab.conf
	echo 'LABEL=root / ext4 defaults 0 1' >/etc/fstab
	systemctl unmask systemd-udevd.service systemd-logind.service
	systemctl enable systemd-networkd.service
	systemctl mask grub-common.service e2scrub_reap.service
	# No gateway, no resolver and no time servers: the guest's traffic stays in the lab.
	printf '%s\n' '[Match]' Name=eth0 '[Link]' "MTUBytes=$mtu" '[Network]' "Address=$VM_ADDRESS" \
		LinkLocalAddressing=no IPv6AcceptRA=no >/etc/systemd/network/lab.network
	[ ! -e /etc/chrony/chrony.conf ] || sed -i '/^pool /d' /etc/chrony/chrony.conf
	# Neighbours may have seen the container's MAC at this address.
	echo 'net.ipv4.conf.all.arp_notify = 1' >/etc/sysctl.d/lab.conf
	# The profiles of a hundred programs that are not installed would be slow to compile.
	find /etc/apparmor.d -maxdepth 1 -type f ! -name "usr.sbin.*" -delete
}

make_root_disk() {
	# A bind mount shows the files without what Docker has mounted on them.
	for dir in / /etc /usr /var/lib; do mount --bind $dir /mnt$dir; done
	hostname >/mnt/etc/hostname
	echo "127.0.0.1 localhost" >/mnt/etc/hosts
	echo "${VM_ADDRESS%/*} $(hostname)" >>/mnt/etc/hosts
	: >/mnt/etc/resolv.conf
	mke2fs -q -F -t ext4 -L root -E no_copy_xattrs -d /mnt /own/root.new 32G
	mv /own/root.new /own/root.img
}

# GRUB follows the links that Debian's kernel packages maintain, so each boot starts the kernel installed last.
make_boot_disk() {
	printf '%s\n' 'linux (hd1)/vmlinuz root=LABEL=root ro console=ttyS0 net.ifnames=0 mitigations=off no_timer_check' \
		'initrd (hd1)/initrd.img' boot >/own/grub.cfg
	grub-mkimage --format i386-pc --prefix '(hd1)/boot/grub' --config /own/grub.cfg --output /own/core.img \
		biosdisk ext2 linux boot
	cat /usr/lib/grub/i386-pc/boot.img /own/core.img >/own/boot.img
	truncate --size 1M /own/boot.img
}

ip address flush dev eth0
ip tuntap add tap0 mode tap
ip link add br0 up type bridge
ip link set eth0 master br0
ip link set tap0 mtu "$mtu" master br0 up

if [ ! -e /own/root.img ]; then
	configure_guest
	make_boot_disk
	make_root_disk
fi

set --
for file in /disk/*; do
	[ ! -f "$file" ] || set -- "$@" -drive "file=$file,format=raw,if=virtio,readonly=on"
done

[ ! -e /own/memory ] || VM_MEMORY=$(cat /own/memory)

# Killing QEMU loses the guest's page cache. What the guest has written survives in the machine's, even without a flush.
exec qemu-system-x86_64 -accel tcg -smp 2 -m "$VM_MEMORY" -nodefaults -nographic -serial stdio \
	-drive file=/own/boot.img,format=raw,if=virtio -drive file=/own/root.img,format=raw,if=virtio,cache=unsafe \
	-netdev tap,id=lab,ifname=tap0,script=no,downscript=no -device "virtio-net-pci,netdev=lab,mac=$VM_MAC,romfile=" \
	-device virtio-rng-pci "$@"
