package machine

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

// The kernel is prepared from a container, since a user of the group docker has no other way to.

const (
	inotifyLimit = "/proc/sys/fs/inotify/max_user_instances"
	minInotify   = 1024
)

// RaiseInotifyLimit makes room for the hosts' systemd and journald. All hosts count as the one user root, for whom
// Linux's default of 128 instances is used up by two labs. The limit stays raised until the machine reboots.
func RaiseInotifyLimit(ctx context.Context, image string) error {
	text, err := os.ReadFile(inotifyLimit)
	if err != nil {
		return err
	}
	limit, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("%s: %w", inotifyLimit, err)
	}
	if limit >= minInotify {
		return nil
	}
	if err := runInContainer(ctx, image, fmt.Sprintf("echo %d > %s", minInotify, inotifyLimit),
		"--security-opt=apparmor=unconfined", "--security-opt=systempaths=unconfined"); err != nil {
		return fmt.Errorf("fs.inotify.max_user_instances is %d, and cannot be raised to %d: %w", limit, minInotify, err)
	}
	fmt.Fprintf(os.Stderr, "lab: raised fs.inotify.max_user_instances from %d to %d, until the next reboot\n",
		limit, minInotify)
	return nil
}

// Unconfined is the AppArmor profile that confines nothing by itself.
const Unconfined = "unconfined"

// PrepareAppArmor returns the profile for hosts. Under Unconfined, a program still gets the machine's profile for its
// path, as rsyslogd does on Ubuntu. So hosts run in an empty policy namespace, which stays until the machine reboots.
// With an error it returns Unconfined, which serves most labs.
func PrepareAppArmor(ctx context.Context, image string) (profile string, _ error) {
	enabled, _ := os.ReadFile("/sys/module/apparmor/parameters/enabled") // absent in a kernel without AppArmor
	if !strings.HasPrefix(string(enabled), "Y") {
		return Unconfined, nil
	}
	const namespace = "pgrun-lab"
	profile = ":" + namespace + ":" + Unconfined
	probe := func() error { return runInContainer(ctx, image, "true", "--security-opt=apparmor="+profile) }
	if probe() == nil {
		return profile, nil
	}
	const script = "mount -t securityfs none /mnt; mkdir -p /mnt/apparmor/policy/namespaces/" + namespace
	if err := runInContainer(ctx, image, script,
		"--security-opt=apparmor=unconfined", "--cap-add=SYS_ADMIN", "--cap-add=MAC_ADMIN"); err != nil {
		return Unconfined, fmt.Errorf("this machine's AppArmor profiles also confine programs on the hosts: %w", err)
	}
	if err := probe(); err != nil {
		return Unconfined, fmt.Errorf("this machine's AppArmor profiles also confine programs on the hosts: %w", err)
	}
	return profile, nil
}

func runInContainer(ctx context.Context, image, script string, flags ...string) error {
	args := append([]string{"run", "--rm", "--network=none"}, flags...)
	_, err := docker.Command(ctx, append(args, image, "sh", "-ec", script)...)
	return err
}
