package lab

import (
	"bytes"
	"crypto/rand"
	"embed"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/pgrun/pgrun/integration/image"
)

//go:embed inventory.yml.tmpl
var files embed.FS

// writeFiles writes the files that pgrun needs to the lab's directory: inventory.yml, known_hosts and secrets.
func (l *Lab) writeFiles() error {
	for _, h := range l.Hosts {
		if err := l.addKnownHost(h); err != nil {
			return err
		}
	}
	for _, name := range []string{"superuser", "replication", "rewind", "restapi", "app", "haproxy"} {
		if err := os.WriteFile(filepath.Join(l.Dir, "secrets", name), []byte(rand.Text()+"7\n"), 0o600); err != nil {
			return err
		}
	}
	t, err := template.ParseFS(files, "inventory.yml.tmpl")
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := t.Execute(&text, l); err != nil {
		return err
	}
	return os.WriteFile(l.Inventory(), text.Bytes(), 0o600)
}

// Secret reads one of the lab's passwords.
func (l *Lab) Secret(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(l.Dir, "secrets", name))
	return strings.TrimSpace(string(text)), err
}

// Postgres returns the PostgreSQL major version of the lab's Debian release.
func (l *Lab) Postgres() string {
	if l.Stage == "next" {
		return "19"
	}
	return image.Releases()[l.Release]
}

// Databases returns the hosts that run etcd and PostgreSQL.
func (l *Lab) Databases() []*Host { return l.hostsWithPrefix("db") }

// Balancers are the hosts that clients connect to.
func (l *Lab) Balancers() []*Host { return l.hostsWithPrefix("lb") }

// Entry returns the address that clients connect to: the balancer's, or the virtual IP if there are several. Without a
// balancer it is the zero address.
func (l *Lab) Entry() netip.Addr {
	balancers := l.Balancers()
	switch len(balancers) {
	case 0:
		return netip.Addr{}
	case 1:
		return balancers[0].Address
	}
	return l.virtualIP()
}

// virtualIP returns an unused address for the balancers to share.
func (l *Lab) virtualIP() netip.Addr { return hostAddress(l.Subnet, -1) }

func (l *Lab) hostsWithPrefix(prefix string) (hosts []*Host) {
	for _, h := range l.Hosts {
		if strings.HasPrefix(h.Name, prefix) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}
