package cloud

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// Files that pgrun init --topology aws writes to the inventory directory.
const (
	Source      = "aws_ec2.yml"
	ClusterVars = "group_vars/all/cluster.yml"
	ServiceVars = "group_vars/all/services.yml"
	ServerVars  = "group_vars/postgres.yml"
	StandbyVars = "group_vars/standby/cluster.yml" // only with --standby
)

// Inventory is a directory written by pgrun init --topology aws.
type Inventory string

// Inventory returns the inventory in the lab's directory.
func (c *Cloud) Inventory() Inventory { return Inventory(filepath.Join(c.Lab.Dir, "inventory")) }

// Adapt makes the inventory fit the lab: Debian's packages, plain SSH in place of Session Manager, the lab's metadata
// service, and no backups.
func (c *Cloud) Adapt() error {
	i := c.Inventory()
	return errors.Join(
		i.Set(Source, "compose.ansible_host", "private_ip_address"),
		i.Set(Source, "compose.ansible_ssh_common_args", ""),
		i.Set(ClusterVars, "cluster.networks", fmt.Sprintf("[%s]", c.Lab.Subnet)),
		i.Set(ServiceVars, "ansible_ssh_private_key_file", filepath.Join(c.Lab.Dir, "key")),
		i.Set(ServiceVars, "ansible_ssh_common_args", "-o UserKnownHostsFile="+filepath.Join(c.Lab.Dir, "known_hosts")),
		i.Set(ServiceVars, "apt_repo", "{source: distribution}"),
		i.Set(ServiceVars, "imds.endpoint", c.Metadata()),
		i.Set(ServiceVars, "pgbackrest", ""),
		i.Set(ClusterVars, "cluster.require_backups", "false"),
		i.Set(ServiceVars, "pgbouncer.pool_mode", "transaction"), // the tests' clients wait through a switchover
		i.Check(),
	)
}

// realAWSPattern matches settings that contact the real AWS regardless of the environment. pgBackRest, for example, has
// the metadata address built in.
var realAWSPattern = regexp.MustCompile(`(?m)^[^#\n]*(key_type["']?:\s*["']?auto|amazonaws\.com|aws ssm start-session)`)

// Check rejects an inventory that would contact a real cloud or metadata address.
func (i Inventory) Check() error {
	return filepath.WalkDir(string(i), func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return nil
		}
		text, err := os.ReadFile(path)
		if found := realAWSPattern.FindSubmatch(text); found != nil {
			return fmt.Errorf("%s has %q, which would contact the real AWS: the lab does not run it", path, found[1])
		}
		return err
	})
}

// Set sets a key in a file, such as patroni.rto, to a YAML value. An empty value removes the key.
func (i Inventory) Set(file, key, value string) error {
	path := filepath.Join(string(i), file)
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var whole, part yaml.Node
	if err := errors.Join(yaml.Unmarshal(text, &whole), yaml.Unmarshal([]byte(value), &part)); err != nil {
		return fmt.Errorf("%s: %s: %w", path, key, err)
	}
	if len(whole.Content) == 0 {
		return fmt.Errorf("%s is empty", path)
	}
	setNode(whole.Content[0], strings.Split(key, "."), part.Content)
	if text, err = yaml.Marshal(&whole); err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

// setNode sets a nested key to the single node in value, or removes the key if value is empty.
func setNode(mapping *yaml.Node, keys []string, value []*yaml.Node) {
	at := 0
	for at < len(mapping.Content) && mapping.Content[at].Value != keys[0] {
		at += 2
	}
	if at == len(mapping.Content) {
		mapping.Content = append(mapping.Content,
			&yaml.Node{Kind: yaml.ScalarNode, Value: keys[0]}, &yaml.Node{Kind: yaml.MappingNode})
	}
	switch {
	case len(keys) > 1:
		setNode(mapping.Content[at+1], keys[1:], value)
	case len(value) == 0:
		mapping.Content = slices.Delete(mapping.Content, at, at+2)
	default:
		mapping.Content[at+1] = value[0]
	}
}
