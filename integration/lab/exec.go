package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/log"

	"github.com/pgrun/pgrun/integration/docker"
)

var connectToDocker = sync.OnceValues(func() (*testcontainers.DockerClient, error) {
	log.SetDefault(quietLogger{})
	return testcontainers.NewDockerClientWithOpts(context.Background())
})

// Exec runs a command as root, bypassing sshd, and returns its stdout. Tests use it for assertions.
func (h *Host) Exec(ctx context.Context, argv ...string) (string, error) {
	var stdout, stderr strings.Builder
	if err := h.execThroughAPI(ctx, argv, &stdout, &stderr); err != nil {
		return stdout.String(), fmt.Errorf("docker exec %s %s: %w: %s", h.Container(), strings.Join(argv, " "),
			cmp.Or(ctx.Err(), err), docker.LastLines(stderr.String()+stdout.String()))
	}
	return stdout.String(), nil
}

// execThroughAPI avoids the docker CLI, whose start takes more CPU than most commands.
func (h *Host) execThroughAPI(ctx context.Context, argv []string, stdout, stderr io.Writer) error {
	api, err := connectToDocker()
	if err != nil {
		return err
	}
	created, err := api.ExecCreate(ctx, h.Container(),
		client.ExecCreateOptions{Cmd: argv, AttachStdout: true, AttachStderr: true})
	if err != nil {
		return err
	}
	stream, err := api.ExecAttach(ctx, created.ID, client.ExecAttachOptions{})
	if err != nil {
		return err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Close)()
	if _, err := stdcopy.StdCopy(stdout, stderr, stream.Reader); err != nil {
		return err
	}
	state, err := api.ExecInspect(ctx, created.ID, client.ExecInspectOptions{})
	switch {
	case err != nil:
		return err
	case state.Running:
		return errors.New("the output ended before the command did")
	case state.ExitCode != 0:
		return fmt.Errorf("exit status %d", state.ExitCode)
	}
	return nil
}

// Feed is like Exec, with input on stdin.
func (h *Host) Feed(ctx context.Context, stdin io.Reader, argv ...string) (string, error) {
	return docker.Run(ctx, stdin, "docker", append([]string{"exec", "--interactive", h.Container()}, argv...)...)
}
