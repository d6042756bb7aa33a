package image

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

// volumeLabel marks the volumes that hold an image's files. Its value is the image name.
const volumeLabel = "org.pgrun.lab.folders"

// Volume returns the name of a volume with the image's files, which all hosts share read-only. Docker's own image
// storage can be slow, or even run in user space. The volume is created on the first use of an image, and those of any
// previous image of that name are removed.
func Volume(ctx context.Context, image string) (string, error) {
	id, err := docker.Command(ctx, "image", "inspect", "--format", "{{.Id}}", image)
	if err != nil {
		return "", err
	}
	_, digest, _ := strings.Cut(strings.TrimSpace(id), ":")
	volume := "pgrun-lab-" + digest[:min(12, len(digest))] + "-root"
	unlock, err := lockBuild("volumes")
	if err != nil {
		return "", err
	}
	defer unlock()
	whole := volume + "-whole" // exists when the copy is complete
	known, err := docker.Command(ctx, "volume", "ls", "--quiet", "--filter", "label="+volumeLabel+"="+image)
	if err != nil {
		return "", err
	}
	old := strings.Fields(known)
	if slices.Contains(old, whole) && slices.Contains(old, volume) {
		return volume, nil
	}
	_, _ = docker.Command(ctx, "rm", "--force", volume) // left over if a copy was killed
	for _, name := range old {
		_, _ = docker.Command(ctx, "volume", "rm", name) // fails if a running lab uses it
	}
	if err := fillVolume(ctx, image, volume); err != nil {
		return "", fmt.Errorf("copying the files of %s: %w", image, err)
	}
	return volume, makeVolume(ctx, image, whole)
}

func fillVolume(ctx context.Context, image, volume string) error {
	if err := makeVolume(ctx, image, volume); err != nil {
		return err
	}
	_, err := docker.Command(ctx, "run", "--rm", "--name", volume, "--network=none", "--volume", volume+":/image", image,
		"bash", "-c", "set -o pipefail; "+
			"tar --create --one-file-system --directory / --exclude ./image --exclude ./sys . | "+
			"tar --extract --directory /image")
	return err
}

func makeVolume(ctx context.Context, image, name string) error {
	_, err := docker.Command(ctx, "volume", "create", "--label", volumeLabel+"="+image, name)
	return err
}
