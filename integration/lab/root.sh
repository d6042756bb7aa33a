# Moves a host out of Docker's image storage before systemd starts: that storage may run in user space, and every path
# would pass through it. /image has the image's files, which all hosts share, and /own has this host's changes.
# It runs with sh -e, and host.go sets LAB_OVERLAY.

# Several file systems, as on a server, so that a rename from one to another fails.
for dir in "" /etc /usr /var/lib /var/log; do
	layer=/own/layers$dir
	rm -rf $layer/work # a volatile mount leaves a mark here that refuses the next one
	mkdir -p $layer/upper $layer/work
	mount -t overlay -o "lowerdir=/image$dir,upperdir=$layer/upper,workdir=$layer/work,$LAB_OVERLAY" "root$dir" /mnt$dir
done

if [ ! -e /own/seeded ]; then
	# The registry's image of Debian lets no package start its service. A server's does.
	rm -f /mnt/usr/sbin/policy-rc.d
	# This unit would remove the machine's own binary formats, such as those of qemu-user.
	ln -sf /dev/null /mnt/etc/systemd/system/systemd-binfmt.service
	# Other settings than the network's are the machine's, such as Debian 12's fs.protected_regular.
	mkdir -p /mnt/usr/lib/systemd/system/systemd-sysctl.service.d
	printf '%s\n' '[Service]' ExecStart= 'ExecStart=/lib/systemd/systemd-sysctl --prefix=/net' \
		>/mnt/usr/lib/systemd/system/systemd-sysctl.service.d/lab.conf
	cp --recursive /lab-files/. /mnt
	# The stamps spare the first boot an update of caches that are current.
	touch /mnt/etc/.updated /mnt/var/.updated /own/seeded
fi

mkdir -p /mnt/sys /mnt/own
if [ -d /disk ]; then
	mount --mkdir --bind /disk /mnt/disk
fi
for path in /dev /proc /sys /run /tmp /own /etc/hostname /etc/hosts /etc/resolv.conf; do
	mount --rbind $path /mnt$path
done
cd /mnt
pivot_root . mnt
cd /
umount --lazy /mnt
