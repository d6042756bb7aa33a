package lab

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

// OwnerVariable is the environment variable that marks the labs of a process for RemoveOwnedBy.
const OwnerVariable = "PGRUN_LAB_OWNER"

const ownerLabel = label + ".owner"

// RemoveOwnedBy removes the labs that a killed process has left behind.
func RemoveOwnedBy(ctx context.Context, owner string) error {
	names, err := docker.Command(ctx, "network", "ls", "--filter", "label="+ownerLabel+"="+owner,
		"--format", `{{.Label "`+label+`"}}`)
	if err != nil {
		return err
	}
	for name := range strings.FieldsSeq(names) {
		if err := removeLab(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// removeLab removes everything that has the lab's label.
func removeLab(ctx context.Context, name string) error {
	filter := "label=" + label + "=" + name
	ids, err := docker.Command(ctx, "ps", "--all", "--quiet", "--filter", filter)
	if err != nil {
		return err
	}
	if ids := strings.Fields(ids); len(ids) > 0 {
		if _, err := docker.Command(ctx, append([]string{"rm", "--force", "--volumes"}, ids...)...); err != nil {
			return err
		}
	}
	volumes, err := docker.Command(ctx, "volume", "ls", "--quiet", "--filter", filter)
	if err != nil {
		return err
	}
	if volumes := strings.Fields(volumes); len(volumes) > 0 {
		if _, err := docker.Command(ctx, append([]string{"volume", "rm"}, volumes...)...); err != nil {
			return err
		}
	}
	networks, err := docker.Command(ctx, "network", "ls", "--quiet", "--filter", filter)
	if err != nil {
		return err
	}
	if networks := strings.Fields(networks); len(networks) > 0 {
		_, err = docker.Command(ctx, append([]string{"network", "rm"}, networks...)...)
	}
	return err
}
