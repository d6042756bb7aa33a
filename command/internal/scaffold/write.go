package scaffold

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/command/internal/schema"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules/quote"
)

const writtenText = `wrote %s, and what it needs: passwords in secrets/, and a CA for TLS, whose certificate is ca.crt.
Editors complete and check its keys with %s: see pgrun schema --help.

Keep a copy of secrets/ in a safe place outside the cluster. secrets/.gitignore keeps it out of git.
pgrun needs these files to manage the cluster, and to restore a backup on new hosts.

%sMake sure that the inventory lists your hosts, then see what would happen. The last flag trusts the
SSH keys of hosts that are not in known_hosts yet.

  pgrun site.yml -i %s --check --accept-new-host-keys
`

// Write creates an inventory file, its secrets and its JSON Schema, and prints how to check them against the hosts.
func Write(out io.Writer, path string, text, jsonSchema []byte) error {
	dir := filepath.Dir(path)
	if err := createFile(path, withSchemaLine(schema.FileName, text), 0o644); err != nil {
		return err
	}
	if err := MakeAuthority(out, dir); err != nil {
		return errors.Join(err, os.Remove(path)) // the inventory is unusable without its CA
	}
	if err := makeSecrets(dir, passwordFile, text); err != nil {
		return err
	}
	if err := ensureSchema(out, dir, jsonSchema); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, writtenText, path, schema.FileName, describeGaps(path, text), quote.ShellIfNeeded(path))
	return err
}

// PrintBuildSteps prints the commands that follow the check, for a cluster that starts empty.
func PrintBuildSteps(out io.Writer, path string) error {
	_, err := fmt.Fprintf(out, "\nThen build the cluster, and see how applications connect:\n\n"+
		"  pgrun site.yml -i %[1]s\n  pgrun connect -i %[1]s\n", quote.ShellIfNeeded(path))
	return err
}

// describeGaps returns a paragraph for each thing that a new inventory leaves to the user.
func describeGaps(path string, text []byte) string {
	var b strings.Builder
	isBackupHost := func(h *inventory.Host) bool { return slices.Contains(h.Groups, "backup") }
	if dir := filepath.Dir(path); bytes.Contains(text, []byte(s3KeyFile)) {
		fmt.Fprintf(&b, "The bucket must exist. Before the first run, write its access key into %s\n"+
			"and the key's secret into %s, both with mode 0600.\n\n",
			filepath.Join(dir, s3KeyFile), filepath.Join(dir, s3SecretFile))
	} else if !slices.ContainsFunc(inventory.Parse(path, text, &config.Problems{}).Hosts, isBackupHost) &&
		!bytes.Contains(text, []byte("require_backups: false")) {
		b.WriteString("This cluster has NO BACKUPS, and replicas do not bring back deleted data.\n" +
			"Before the first run, add a backup host or a bucket (see docs/backups.md),\n" +
			"or set cluster.require_backups to false.\n\n")
	}
	if bytes.Contains(text, []byte("virtual_ips:")) {
		b.WriteString("Most clouds do not route a virtual IP. On cloud hosts, use an inventory from --address none.\n\n")
	}
	if bytes.Contains(text, []byte("i_accept_split_brain: true")) {
		fmt.Fprintf(&b, "This inventory has no fencing: if a balancer hangs, "+
			"two balancers may hold the shared address at once. To prevent that, set pacemaker.fencing in %s.\n\n", path)
	}
	return b.String()
}
