package clonesource

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Serve returns the source's end of the tunnel. Its arguments are STANZA USER CONFIG.
func Serve() helper.Command {
	run := func(_ context.Context, args []string, std helper.Stdio) (int, error) {
		config, err := os.ReadFile(args[2])
		if err != nil {
			return 1, fmt.Errorf("%w: run site.yml for %s", err, args[0])
		}
		account, err := findAccount(args[1])
		if err != nil {
			return 1, err
		}
		b := &bucket{stanza: args[0], greeting: describeRepositories(string(config))}
		b.run = pgBackRest{stanza: args[0], config: args[2], account: account}.runCommand
		serveBucket(b, std)
		return 0, nil
	}
	return helper.Command{Name: "serve-repository", Needs: 3, Run: run}
}

func serveBucket(b *bucket, std helper.Stdio) {
	text, _ := json.Marshal(b.greeting) // cannot fail: only strings and numbers
	fmt.Fprintf(std.Out, "%s%s\n", helper.Ready, text)
	conn, ended := connectStreams(std)
	server := http.Server{Handler: b, Protocols: tunnelProtocols(), HTTP2: keepAlive()}
	_ = server.Serve(&singleListener{conn: conn, ended: ended}) // returns when the tunnel is closed
}

var (
	repositoryPath = regexp.MustCompile(`(?m)^repo([0-9]+)-path=`)
	cipherPass     = regexp.MustCompile(`(?m)^repo[0-9]+-cipher-pass=`)
)

// describeRepositories finds the repositories that a host opens itself. pgrun encrypts all of them or none.
func describeRepositories(config string) (g greeting) {
	for _, found := range repositoryPath.FindAllStringSubmatch(config, -1) {
		number, _ := strconv.Atoi(found[1]) // the pattern has checked it
		g.Repositories = append(g.Repositories, number)
	}
	if cipherPass.MatchString(config) {
		g.CipherPass = rand.Text()
	}
	return g
}

func findAccount(name string) (*syscall.Credential, error) {
	account, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	groups, err := account.GroupIds()
	if err != nil {
		return nil, err
	}
	var ids []uint32
	for _, text := range append([]string{account.Uid, account.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, err
		}
		ids = append(ids, uint32(id))
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, nil
}

// pgBackRest runs commands with the source's own configuration.
type pgBackRest struct {
	stanza, config string
	account        *syscall.Credential
}

func (p pgBackRest) runCommand(ctx context.Context, out io.Writer, args ...string) error {
	c := exec.CommandContext(ctx, "pgbackrest", append(args, "--stanza="+p.stanza, "--config="+p.config,
		"--log-level-file=off", "--log-level-console=off", "--log-level-stderr=error")...)
	var stderr bytes.Buffer
	c.Dir, c.Env, c.Stdout, c.Stderr = "/", []string{"PATH=/usr/bin:/bin"}, out, &stderr
	c.SysProcAttr = &syscall.SysProcAttr{Credential: p.account}
	if err := c.Run(); err != nil {
		// Later lines may quote an answer of S3, which names the access key.
		first, _, _ := bytes.Cut(stderr.Bytes(), []byte("\n"))
		return fmt.Errorf("pgbackrest %s on the host of %s: %w: %s", args[0], p.stanza, err, first)
	}
	return nil
}
