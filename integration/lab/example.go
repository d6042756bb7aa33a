package lab

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	hostAddressPattern = regexp.MustCompile(`(\w+): \{ansible_host: [0-9.]+`)
	virtualIPPattern   = regexp.MustCompile(`virtual_ips: \[[0-9.]+`)
	clusterNamePattern = regexp.MustCompile(`(?m)^( +cluster:\n +name:) \S+`)
	secretFilePattern  = regexp.MustCompile(`!file (secrets/[a-z]+)\b[^.]`)
)

// Describe installs an example inventory from the documentation as the lab's inventory, with the lab's addresses.
// program is the path of pgrun, which creates the CA and the passwords. Lab-specific settings go into group_vars.
func (l *Lab) Describe(ctx context.Context, program, text string) error {
	starter := filepath.Join(l.Dir, "starter.yml")
	if out, err := exec.CommandContext(ctx, program, "init", starter).CombinedOutput(); err != nil {
		return fmt.Errorf("pgrun init: %w: %s", err, out)
	}
	if err := errors.Join(os.Remove(starter), l.createMissingSecrets(text), os.MkdirAll(filepath.Join(l.Dir, "group_vars"),
		0o700)); err != nil {
		return err
	}
	untested := ""
	if l.Release == "forky" {
		untested = "preflight: {untested_releases: [debian forky]}\n"
	}
	noBackups := ", require_backups: false"
	accepted := "pgbouncer: {pool_mode: transaction}\npatroni: {lose_unlogged: [all]}\n"
	if !strings.Contains(text, "ca_key") {
		accepted += "pki: {members: false, required: false}\n"
	}
	if l.KeepsDefaults {
		noBackups, accepted = "", ""
	}
	return errors.Join(os.WriteFile(l.Inventory(), []byte(l.Here(text)), 0o600),
		os.WriteFile(filepath.Join(l.Dir, "group_vars", "all.yml"), fmt.Appendf(nil, `ansible_user: admin
ansible_ssh_private_key_file: %[1]s/key
ansible_ssh_common_args: -o UserKnownHostsFile=%[1]s/known_hosts
cluster: {networks: [%[2]s], postgres_version: %[3]s%[5]s}
apt_repo: {source: distribution}
%[4]s`, l.Dir, l.Subnet, l.Postgres(), untested+accepted, noBackups), 0o600))
}

// createMissingSecrets creates the secrets that text refers to and that do not exist yet.
func (l *Lab) createMissingSecrets(text string) error {
	for _, found := range secretFilePattern.FindAllStringSubmatch(text, -1) {
		path := filepath.Join(l.Dir, found[1])
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := os.WriteFile(path, []byte(rand.Text()+"7\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Here rewrites an inventory to use the lab's host addresses and a free virtual IP for the balancers.
func (l *Lab) Here(text string) string {
	text = hostAddressPattern.ReplaceAllStringFunc(text, func(line string) string {
		name := hostAddressPattern.FindStringSubmatch(line)[1]
		if h := l.Host(name); h != nil {
			return fmt.Sprintf("%s: {ansible_host: %s", name, h.Address)
		}
		return line
	})
	return virtualIPPattern.ReplaceAllString(text, "virtual_ips: ["+l.virtualIP().String())
}

// Named renames the cluster of an example to the lab's name, which is what the user types to confirm an action.
func (l *Lab) Named(text string) string {
	return clusterNamePattern.ReplaceAllString(text, "$1 "+l.Name)
}

// WithBackupHost adds the lab's host backup1, if there is one, to an example that has no backups.
func (l *Lab) WithBackupHost(text string) string {
	h := l.Host("backup1")
	if h == nil || strings.Contains(text, "pgbackrest:") {
		return text
	}
	text = strings.Replace(text, "\n    pki:", "\n    pgbackrest: {cipher_pass: !file secrets/backups}\n    pki:", 1)
	return fmt.Sprintf("%s    backup:\n      hosts:\n        %s: {ansible_host: %s}\n", text, h.Name, h.Address)
}

// HostsOf returns the names of an example's hosts. A lab must have them all: any other would keep the example's
// address, which may be a real machine's.
func HostsOf(text string) (names []string) {
	for _, found := range hostAddressPattern.FindAllStringSubmatch(text, -1) {
		names = append(names, found[1])
	}
	return names
}
