package image

import (
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

// Folders are the directories that hold nearly all of a host's packages and data. They get volumes because Docker's
// image storage can be slow, or even run in user space, and copying them for each host takes seconds.
var Folders = []string{"/usr", "/var/lib"}

// volumeLabel marks the volumes that hold an image's directories. Its value is the image name.
const volumeLabel = "org.pgrun.lab.folders"

// Volumes returns a volume name for each directory in Folders. The volumes hold the image's content and are shared
// read-only by all hosts. They are created on the first use of an image, and the volumes of any previous image of that
// name are removed.
func Volumes(ctx context.Context, image string) (map[string]string, error) {
	id, err := docker.Command(ctx, "image", "inspect", "--format", "{{.Id}}", image)
	if err != nil {
		return nil, err
	}
	_, digest, _ := strings.Cut(strings.TrimSpace(id), ":")
	prefix, volumes := "pgrun-lab-"+digest[:min(12, len(digest))], map[string]string{}
	for _, dir := range Folders {
		volumes[dir] = prefix + strings.ReplaceAll(dir, "/", "-")
	}
	unlock, err := lockBuild("volumes")
	if err != nil {
		return nil, err
	}
	defer unlock()
	whole := prefix + "-whole" // exists when the copies are complete
	known, err := docker.Command(ctx, "volume", "ls", "--quiet", "--filter", "label="+volumeLabel+"="+image)
	if err != nil {
		return nil, err
	}
	old := strings.Fields(known)
	for _, name := range old {
		if name == whole {
			return volumes, nil
		}
	}
	_, _ = docker.Command(ctx, "rm", "--force", prefix) // left over if a copy was killed
	for _, name := range old {
		_, _ = docker.Command(ctx, "volume", "rm", name) // fails if a running lab uses it
	}
	return volumes, fillVolumes(ctx, image, prefix, whole, volumes)
}

// fillVolumes makes Docker copy the directories, which it does when a container mounts an empty volume.
func fillVolumes(ctx context.Context, image, prefix, whole string, volumes map[string]string) error {
	create := []string{"create", "--name", prefix}
	for dir, name := range volumes {
		if err := makeVolume(ctx, image, name); err != nil {
			return err
		}
		create = append(create, "--volume", name+":"+dir)
	}
	if _, err := docker.Command(ctx, append(create, image)...); err != nil {
		return fmt.Errorf("copying the directories of %s: %w", image, err)
	}
	if _, err := docker.Command(ctx, "rm", prefix); err != nil {
		return err
	}
	return makeVolume(ctx, image, whole)
}

func makeVolume(ctx context.Context, image, name string) error {
	_, err := docker.Command(ctx, "volume", "create", "--label", volumeLabel+"="+image, name)
	return err
}
