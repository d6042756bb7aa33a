package lab

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
)

// Copy copies a directory's content, or only the named files, to a directory on the host, bypassing pgrun and sshd. It
// uses tar, because docker cp cannot write to a tmpfs.
func (h *Host) Copy(ctx context.Context, from, to string, names ...string) error {
	if len(names) == 0 {
		names = []string{"."}
	}
	archive, err := docker.Run(ctx, nil, "tar", append([]string{"--create", "--owner=0", "--group=0", "--directory", from}, names...)...)
	if err != nil {
		return err
	}
	if _, err := h.Exec(ctx, "mkdir", "--parents", to); err != nil {
		return err
	}
	_, err = h.Feed(ctx, strings.NewReader(archive), "tar", "--extract", "--directory", to)
	return err
}
