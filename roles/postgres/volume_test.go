package postgres_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	disk   = "/dev/disk/by-id/data"
	volume = "volume: {device: " + disk + ", filesystem: ext4}"
	mounts = "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n"
	has    = "UUID=7a1b\nTYPE=ext4\nUSAGE=filesystem\n"
)

// withDisk is a machine with a disk of 2 MiB.
func withDisk() *fake.Host {
	h := bareHost()
	h.Offer(fake.Package{Name: "e2fsprogs", Version: "1"})
	h.Put("/proc/self/mountinfo", mounts)
	h.Put(disk, strings.Repeat("\x00", 2<<20))
	h.Say(`{"blockdevices": [{"maj:min": "8:16", "mountpoints": [null]}]}`, "lsblk")
	h.Fail(2, "", "blkid")
	h.Answer(func(modules.Command) (string, error) { h.Say(has, "blkid"); return "", nil }, "mkfs.ext4")
	h.Answer(func(modules.Command) (string, error) {
		h.Put("/proc/self/mountinfo", mounts+"30 22 8:16 / /var/lib/postgresql rw - ext4 /dev/sdb rw\n")
		return "", nil
	}, "mount")
	return h
}

func TestAnEmptyDiskGetsAFileSystemOnce(t *testing.T) {
	h := withDisk()
	steps, err := oneHostCluster(volume).Apply(t, "db1", "postgres", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	var commands []string
	for line := range strings.Lines(h.Log()) {
		if strings.Contains(line, "mkfs") || strings.Contains(line, "mount") || strings.Contains(line, "UUID") || strings.Contains(line, "daemon-reload") {
			commands = append(commands, line)
		}
	}
	roletest.Golden(t, "volume", strings.Join(commands, ""))
	if steps, err := oneHostCluster(volume).Apply(t, "db1", "postgres", h, false); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the second run: %v\n%s", err, steps)
	}
}

func TestADiskWithDataIsOnlyMounted(t *testing.T) {
	h := withDisk()
	h.Say(has, "blkid")
	h.Put(disk, "data")
	if steps, err := oneHostCluster(volume).Apply(t, "db1", "postgres", h, false); err != nil || strings.Contains(h.Log(),
		"mkfs") || !strings.Contains(h.Content("/etc/fstab"), "UUID=7a1b /var/lib/postgresql ext4") {
		t.Errorf("%v\n%s\n%s", err, steps, h.Log())
	}
}

// pgrun never creates a file system over existing contents of a disk.
func TestOtherDisksAreRefused(t *testing.T) {
	zeros := strings.Repeat("\x00", 2<<20)
	for want, arrange := range map[string]func(h *fake.Host){
		"there is no " + disk:               func(h *fake.Host) { h.Delete(disk) },
		"there is data at its beginning":    func(h *fake.Host) { h.Put(disk, "x"+zeros) },
		"there is data at its end":          func(h *fake.Host) { h.Put(disk, zeros+"x") },
		"blkid finds PTTYPE=gpt":            func(h *fake.Host) { h.Say("PTTYPE=gpt\n", "blkid") },
		"blkid finds TYPE=LVM2_member":      func(h *fake.Host) { h.Say("TYPE=LVM2_member\nUSAGE=raid\n", "blkid") },
		"has the file system xfs, not ext4": func(h *fake.Host) { h.Say("UUID=1\nTYPE=xfs\nUSAGE=filesystem\n", "blkid") },
		"it has partitions": func(h *fake.Host) {
			h.Say(`{"blockdevices": [{"maj:min": "8:16", "mountpoints": [null], "children": [{}]}]}`, "lsblk")
		},
		"it is in use": func(h *fake.Host) {
			h.Say(`{"blockdevices": [{"maj:min": "8:16", "mountpoints": ["[SWAP]"]}]}`, "lsblk")
		},
		"is mounted at /srv": func(h *fake.Host) {
			h.Say(has, "blkid")
			h.Say(`{"blockdevices": [{"maj:min": "8:16", "mountpoints": ["/srv"]}]}`, "lsblk")
		},
		"another disk is mounted at": func(h *fake.Host) {
			h.Put("/proc/self/mountinfo", mounts+"30 22 8:32 / /var/lib/postgresql rw - ext4 /dev/sdc rw\n")
		},
		"/var/lib (owner postgres, mode 0755)": func(h *fake.Host) {
			h.PutDir("/var/lib", modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o755})
		},
		"has the file system xfs, not ext4: pgrun": func(h *fake.Host) { // and is mounted already
			h.Say("UUID=1\nTYPE=xfs\nUSAGE=filesystem\n", "blkid")
			h.Put("/proc/self/mountinfo", mounts+"30 22 8:16 / /var/lib/postgresql rw - xfs /dev/sdb rw\n")
		},
		"/var/lib/postgresql/17/x already exists": func(h *fake.Host) { h.Put("/var/lib/postgresql/17/x", "") },
	} {
		h := withDisk()
		arrange(h)
		c := oneHostCluster(volume)
		target, _ := c.Target(t, "db1", "postgres", h, false)
		if err := c.Action(t, "db1", "postgres", "check").Do(t.Context(), target); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s, before anything is changed: %v", want, err)
		}
		steps, err := c.Apply(t, "db1", "postgres", h, false)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(h.Log(), "mkfs") || strings.Contains(h.Log(), "exec mount") {
			t.Errorf("%s: %v\n%s", want, err, steps)
		}
	}
}

// An administrator's own fstab line for the disk is kept.
func TestLinesOfFstab(t *testing.T) {
	for before, after := range map[string]string{
		"LABEL=data /var/lib/postgresql ext4 defaults 0 2\n":        "LABEL=data /var/lib/postgresql ext4 defaults 0 2\n",
		"UUID=7a1b /var/lib/postgresql ext4 discard 0 2\n":          "UUID=7a1b /var/lib/postgresql ext4 discard 0 2\n",
		"UUID=0 / ext4 x 0 1\nUUID=1 /var/lib/postgresql xfs x 0 2": "UUID=0 / ext4 x 0 1\nUUID=7a1b /var/lib/postgresql ext4 noatime,nosuid,nodev 0 2\n",
		"#LABEL=a /var/lib/postgresql ext4 defaults 0 2\n":          "#LABEL=a /var/lib/postgresql ext4 defaults 0 2\nUUID=7a1b /var/lib/postgresql ext4 noatime,nosuid,nodev 0 2\n",
	} {
		h := withDisk()
		h.Say(has, "blkid")
		h.Put("/proc/self/mountinfo", mounts+"30 22 8:16 / /var/lib/postgresql rw - ext4 /dev/sdb rw\n")
		h.Put("/etc/fstab", before)
		if steps, err := oneHostCluster(volume).Apply(t, "db1", "postgres", h, false); err != nil ||
			h.Content("/etc/fstab") != after {
			t.Errorf("%q became %q, want %q: %v\n%s", before, h.Content("/etc/fstab"), after, err, steps)
		}
	}
}

func TestVolumeIsValidated(t *testing.T) {
	for section, want := range map[string]string{
		volume: "",
		"volume: {device: /dev/sdb, filesystem: xfs}":    "warning: volume.device: /dev/sdb may refer to a different disk",
		"volume: {device: sdb, filesystem: xfs}":         `problem: volume.device: "sdb" is not a disk`,
		"volume: {device: /dev/../etc, filesystem: xfs}": `problem: volume.device: "/dev/../etc" is not a disk`,
		"volume: {device: " + disk +
			", filesystem: btrfs}": `problem: volume.filesystem: "btrfs" is not supported: use ext4 or xfs`,
	} {
		got := strings.Join(oneHostCluster(section).Validate(t, "db1", "postgres").Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", section, got, want)
		}
	}
}
