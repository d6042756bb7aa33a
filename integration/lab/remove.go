package lab

import (
	"context"
	"fmt"
	"os"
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
		if err := Remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// Remove removes everything that has a lab's label, also what a failed start has left.
func Remove(ctx context.Context, name string) error {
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
	for id := range strings.FieldsSeq(networks) {
		// Docker keeps a network with a foreign container, or with an endpoint that it has lost track of.
		if _, err := docker.Command(ctx, "network", "rm", id); err != nil {
			warn(fmt.Errorf("a network of the lab %s stays, and later labs take another: %w", name, err))
		}
	}
	return ctx.Err()
}

func warn(err error) { fmt.Fprintln(os.Stderr, "lab: warning:", err) }
