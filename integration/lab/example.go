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
)

var (
	addressed = regexp.MustCompile(`(\w+): \{ansible_host: [0-9.]+`)
	shared    = regexp.MustCompile(`virtual_ips: \[[0-9.]+`)
	named     = regexp.MustCompile(`(?m)^( +cluster:\n +name:) \S+`)
	secret    = regexp.MustCompile(`!file (secrets/[a-z]+)\b[^.]`)
)

// Describe makes an inventory of the documentation the lab's: its hosts get the lab's addresses. The program at that path, pgrun,
// makes the authority and the passwords. What the lab needs besides is in group_vars.
func (l *Lab) Describe(ctx context.Context, program, text string) error {
	starter := filepath.Join(l.Dir, "starter.yml")
	if out, err := exec.CommandContext(ctx, program, "init", starter).CombinedOutput(); err != nil {
		return fmt.Errorf("pgrun init: %w: %s", err, out)
	}
	if err := errors.Join(os.Remove(starter), l.secrets(text), os.MkdirAll(filepath.Join(l.Dir, "group_vars"), 0o700)); err != nil {
		return err
	}
	untested := ""
	if l.Release == "forky" {
		untested = "preflight: {untested_releases: [debian forky]}\n"
	}
	return errors.Join(os.WriteFile(l.Inventory(), []byte(l.Here(text)), 0o600),
		os.WriteFile(filepath.Join(l.Dir, "group_vars", "all.yml"), fmt.Appendf(nil, `ansible_user: admin
ansible_ssh_private_key_file: %[1]s/key
ansible_ssh_common_args: -o UserKnownHostsFile=%[1]s/known_hosts
cluster: {networks: [%[2]s], postgres_version: %[3]s}
apt_repo: {source: distribution}
%[4]s`, l.Dir, l.Subnet, l.Postgres(), untested), 0o600))
}

// secrets makes those that only this text names.
func (l *Lab) secrets(text string) error {
	for _, found := range secret.FindAllStringSubmatch(text, -1) {
		path := filepath.Join(l.Dir, found[1])
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := os.WriteFile(path, []byte(rand.Text()+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Here gives the hosts in a text the lab's addresses, and its balancers a free one to share.
func (l *Lab) Here(text string) string {
	text = addressed.ReplaceAllStringFunc(text, func(line string) string {
		name := addressed.FindStringSubmatch(line)[1]
		if h := l.Host(name); h != nil {
			return fmt.Sprintf("%s: {ansible_host: %s", name, h.Address)
		}
		return line
	})
	return shared.ReplaceAllString(text, "virtual_ips: ["+l.free().String())
}

// Named gives the cluster of an example the lab's name, which is what a person types as consent.
func (l *Lab) Named(text string) string { return named.ReplaceAllString(text, "$1 "+l.Name) }
