// Package machine finds out whether this machine can run lab hosts, and prepares its kernel for them.
package machine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/integration/docker"
)

// engine is what docker info reports.
type engine struct {
	ServerVersion   string
	OperatingSystem string
	DockerRootDir   string
	SecurityOptions []string
}

func (e engine) has(option string) bool {
	return slices.Contains(e.SecurityOptions, "name="+option)
}

const useEngine = "Use Docker Engine as root runs it, such as Debian's or Ubuntu's package docker.io"

// Check refuses a machine on which no lab can work. It needs no image, and starts no container.
func Check(ctx context.Context) error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("the lab does not run on %s: Docker keeps its containers in a virtual machine there, "+
			"whose addresses pgrun cannot reach. Use a virtual machine with Debian or Ubuntu", runtime.GOOS)
	}
	e, err := inspectEngine(ctx)
	if err != nil {
		return err
	}
	if err := e.check(); err != nil {
		return err
	}
	var disk unix.Statfs_t
	if unix.Statfs(e.DockerRootDir, &disk) != nil {
		return nil // a directory that this user cannot reach; the hosts' own check remains
	}
	return checkDisk(e.DockerRootDir, disk.Blocks*uint64(disk.Bsize), disk.Bavail*uint64(disk.Bsize))
}

func inspectEngine(ctx context.Context) (e engine, _ error) {
	// Podman may be the command or the server. Either way it lacks the fields that are read below.
	version, err := docker.Command(ctx, "version")
	if strings.Contains(strings.ToLower(version), "podman") {
		return e, errors.New("docker is Podman here, and the lab relies on Docker's networks and API. " + useEngine)
	}
	if err != nil {
		return e, err
	}
	endpoint, err := docker.Command(ctx, "context", "inspect", "--format", "{{.Endpoints.docker.Host}}")
	if err != nil {
		return e, err
	}
	if endpoint = strings.TrimSpace(endpoint); isRemote(endpoint) {
		return e, fmt.Errorf("the Docker daemon is at %s, and pgrun cannot reach containers of another machine. "+
			"Unset DOCKER_HOST and run `docker context use default`, or run the lab on that machine", endpoint)
	}
	info, err := docker.Command(ctx, "info", "--format", "{{json .}}")
	if err != nil {
		return e, err
	}
	if err := json.Unmarshal([]byte(info), &e); err != nil {
		return e, fmt.Errorf("reading the output of docker info: %w", err)
	}
	return e, nil
}

func isRemote(endpoint string) bool {
	return !slices.ContainsFunc([]string{"unix://", "tcp://127.", "tcp://localhost:", "tcp://[::1]:"},
		func(local string) bool { return strings.HasPrefix(endpoint, local) })
}

func (e engine) check() error {
	var major, minor int
	_, unknown := fmt.Sscanf(e.ServerVersion, "%d.%d", &major, &minor)
	switch {
	case strings.Contains(e.OperatingSystem, "Docker Desktop"):
		return errors.New("this is Docker Desktop, which keeps its containers in a virtual machine, " +
			"whose addresses pgrun cannot reach. " + useEngine)
	case e.has("rootless"):
		return errors.New("this is rootless Docker, which keeps its containers in a network namespace, " +
			"whose addresses pgrun cannot reach. " + useEngine + ", and join the group docker")
	case e.has("userns"):
		return errors.New("the Docker daemon remaps users, so a host could not mount its file systems. " +
			"Remove userns-remap from /etc/docker/daemon.json, and restart Docker")
	case unknown == nil && (major < 20 || major == 20 && minor < 10):
		return fmt.Errorf("this is Docker %s, which cannot give a host its own cgroup namespace. "+
			"Upgrade to 20.10 or later", e.ServerVersion)
	}
	return nil
}

const (
	gib = 1 << 30
	// minFree is the room for one more image with its volume, and for the hosts of a lab.
	minFree = 5 * gib
	// alertPercent is how much of a disk must be free, or pgrun status reports it as nearly full.
	alertPercent = 8
)

func checkDisk(dir string, size, free uint64) error {
	need := minFree + size/100*alertPercent
	if free >= need {
		return nil
	}
	return fmt.Errorf("%s has %.1f GiB free, and a lab needs %.1f: %d GiB for itself, and %d %% of the disk, "+
		"since its hosts see that disk and would report it as nearly full. Free some space: "+
		"`docker system df` shows what Docker takes",
		dir, float64(free)/gib, float64(need)/gib, minFree/gib, alertPercent)
}
