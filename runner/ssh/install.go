package ssh

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// uploadAndStart uploads the binary, installs it and starts the worker.
func (c *Client) uploadAndStart(ctx context.Context, self Binary, n hostPlatform, argv []string) (*Stream, error) {
	path, err := self.For(n.goos, n.goarch)
	if err != nil {
		return nil, advice.KindFailed.Wrap(fmt.Errorf("%s: %w", c.target, err))
	}
	release, err := c.dialer.forks.acquire(ctx, "")
	if err != nil {
		return nil, err
	}
	defer release()
	file := c.dialer.binaries.fileFor(path)
	hash, err := file.hash()
	if err != nil {
		return nil, advice.KindFailed.Wrap(err)
	}
	packed, err := file.packed()
	if err != nil {
		return nil, advice.KindFailed.Wrap(err)
	}
	dir, err := c.makeUploadDir(ctx, len(packed))
	if err != nil {
		return nil, err
	}
	if err := c.uploadFile(ctx, packed, dir+"/pgrun.gz"); err != nil {
		c.removeUpload(ctx, dir)
		return nil, err
	}
	stream, err := c.installAndStart(ctx, n, hash, dir, argv)
	if err != nil {
		c.removeUpload(ctx, dir)
	}
	return stream, err
}

var uploadDirLine = regexp.MustCompile(`^folder (/[ -~]*/\.pgrun-upload\.[A-Za-z0-9]+)$`)

// makeUploadDir creates a directory on the host that only the login user can access.
func (c *Client) makeUploadDir(ctx context.Context, size int) (string, error) {
	token := newToken()
	_, answer, err := c.runScript(ctx, c.dialer.limits.start, token, "sh", "-c", uploadDirScript(), "pgrun", token,
		strconv.Itoa(size>>10+64))
	if err != nil {
		return "", err
	}
	if found := uploadDirLine.FindStringSubmatch(answer.text); found != nil {
		return found[1], nil
	}
	return "", c.noDirectoryError("the upload", answer.text)
}

// installAndStart checks the upload, moves it into place and starts the worker, all
// with one command.
func (c *Client) installAndStart(ctx context.Context, n hostPlatform, hash, dir string, argv []string) (*Stream,
	error) {
	token := newToken()
	roots := strings.Join(c.dialer.roots, " ")
	if !c.become && n.uid != "0" {
		roots = "home"
	}
	command := append([]string{"sh", "-c", installScript(), "pgrun", token, hash, dir, roots}, argv...)
	if c.become && n.uid != "0" {
		command = slices.Concat([]string{"sudo"}, c.sudoOptions(token), []string{"--"}, command)
	}
	stream, answer, err := c.runScript(ctx, c.dialer.limits.install, token, command...)
	if err != nil || stream != nil {
		return stream, err
	}
	return nil, c.noDirectoryError("the worker", answer.text)
}

// noDirectoryError returns the error for a host that has no usable directory for the binary.
func (c *Client) noDirectoryError(what, output string) error {
	tried := strings.TrimPrefix(output, "failed ")
	switch {
	case strings.Contains(output, "No space left"), strings.Contains(output, "quota"):
		return failedError("free some space (50 MB are enough) in one of these directories",
			"%s: no space for %s; tried %s", c.target, what, tried)
	case strings.Contains(output, "noexec"):
		return failedError("mount one of these directories without noexec, so that the worker can be executed",
			"%s: no directory from which %s can be run; tried %s", c.target, what, tried)
	}
	return failedError("", "%s: no directory for %s; tried %s", c.target, what, tried)
}

// removeUpload tries to remove an upload that was not used.
func (c *Client) removeUpload(ctx context.Context, dir string) {
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.dialer.limits.start)
	defer cancel()
	stream, err := c.startCommand(limited, "rm", "-rf", "--", dir)
	if err != nil {
		return
	}
	stop := context.AfterFunc(limited, func() { c.conn.Close() })
	defer stop()
	stream.waitExitCode()
	stream.Close()
}
