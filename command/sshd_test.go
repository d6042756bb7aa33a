package command

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/worker"
	"golang.org/x/crypto/ssh"
)

// hosts are in-process SSH servers. Each has its own port, and runs the real worker on an in-memory machine.
type hosts struct {
	t        testing.TB
	registry runner.Registry
	config   *ssh.ServerConfig
	dir      string // holds the inventory, the key and known_hosts
}

// newHosts starts n hosts in clusters of five and writes their inventory.
func newHosts(t testing.TB, registry runner.Registry, n int) *hosts {
	h := &hosts{t: t, registry: registry, dir: t.TempDir(), config: &ssh.ServerConfig{
		PublicKeyCallback: func(ssh.ConnMetadata, ssh.PublicKey) (*ssh.Permissions, error) { return nil, nil },
	}}
	h.writeKey(filepath.Join(h.dir, "key"))
	own := h.writeKey(filepath.Join(h.dir, "host_key"))
	h.config.AddHostKey(own)
	public := string(ssh.MarshalAuthorizedKey(own.PublicKey()))
	var known, inventory strings.Builder
	fmt.Fprintf(&inventory, "all:\n  vars:\n    ansible_user: admin\n    ansible_ssh_private_key_file: %[1]s/key\n"+
		"    ansible_ssh_common_args: -F none -o UserKnownHostsFile=%[1]s/known_hosts -o GlobalKnownHostsFile=none\n  "+
		"hosts:\n", h.dir)
	for i := range n {
		port := h.listen(i)
		fmt.Fprintf(&known, "[127.0.0.1]:%d %s", port, public)
		fmt.Fprintf(&inventory, "    h%d: {ansible_host: 127.0.0.1, address: 10.0.%d.%d, ansible_port: %d, cluster: {name: c%d}}\n",
			i, i/200, 1+i%200, port, i/5)
	}
	h.writeFile("known_hosts", known.String())
	h.writeFile("inventory.yml", inventory.String())
	return h
}

func (h *hosts) writeFile(name, text string) {
	if err := os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
}

// writeKey writes a new private key.
func (h *hosts) writeKey(path string) ssh.Signer {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		h.t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		h.t.Fatal(err)
	}
	h.writeFile(filepath.Base(path), string(pem.EncodeToMemory(block)))
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		h.t.Fatal(err)
	}
	return signer
}

func (h *hosts) listen(i int) (port int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { listener.Close() })
	lock := filepath.Join(h.dir, fmt.Sprintf("lock%d", i))
	go func() {
		for {
			raw, err := listener.Accept()
			if err != nil {
				return
			}
			go h.serve(raw, lock)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

func (h *hosts) serve(raw net.Conn, lock string) {
	defer raw.Close()
	conn, channels, requests, err := ssh.NewServerConn(raw, h.config)
	if err != nil {
		return
	}
	defer conn.Close()
	go ssh.DiscardRequests(requests)
	for c := range channels {
		channel, asked, err := c.Accept()
		if err != nil {
			return
		}
		go h.serveSession(channel, asked, lock)
	}
}

// serveSession responds to the worker's start command like a host that already has the binary.
func (h *hosts) serveSession(channel ssh.Channel, requests <-chan *ssh.Request, lock string) {
	defer channel.Close()
	r, ok := <-requests
	if !ok || r.Type != "exec" {
		return
	}
	_ = r.Reply(true, nil)
	go ssh.DiscardRequests(requests)
	fmt.Fprintf(channel, "\n%s\n", regexp.MustCompile(`pgrun-[0-9a-f]{32}`).Find(r.Payload))
	w := worker.Worker{Registry: h.registry, Host: fake.New(), LockPath: lock, Facts: func() runner.Facts { return runner.Facts{} }}
	_ = w.Serve(context.Background(), channel, channel)
	_, _ = channel.SendRequest("exit-status", false, make([]byte, 4))
}
