package openssh

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	"github.com/pgrun/pgrun/inventory"
)

// Resolver finds out how hosts are reached.
type Resolver struct {
	Machine    Machine
	User       string   // -u: for hosts without ansible_user
	PrivateKey string   // --private-key: for hosts without ansible_ssh_private_key_file
	KnownHosts []string // files; nil: those of the configuration
	Cache      *Cache   // may be nil

	// Warn is called for everything in ~/.ssh/config that is ignored. It may be
	// nil.
	Warn func(format string, args ...any)
}

// Resolve finds out how a host of the inventory is reached. An error in one
// variable is a [VariableError].
func (r Resolver) Resolve(c inventory.Connection, name string) (*Target, error) {
	var args arguments
	var keys []Key
	if c.PrivateKeyFile != "" {
		keys = append(keys, Key{File: c.PrivateKeyFile, From: "ansible_ssh_private_key_file"})
	} else if r.PrivateKey != "" {
		keys = append(keys, Key{File: r.PrivateKey, From: "--private-key"})
	}
	for _, v := range []struct { // in the order in which Ansible gives them to ssh
		name  string
		words []string
	}{
		{"ansible_ssh_args", c.Args},
		{"ansible_ssh_common_args", c.CommonArgs},
		{"ansible_ssh_extra_args", c.ExtraArgs},
	} {
		if err := args.parse(v.words); err != nil {
			return nil, &VariableError{Variable: v.name, Err: err}
		}
		for _, file := range args.identityFiles {
			keys = append(keys, Key{File: file, From: v.name})
		}
		args.identityFiles = nil
	}
	s := args.settings
	s.user = cmp.Or(c.User, r.User, s.user)
	s.port = cmp.Or(c.Port, s.port)
	s.connectTimeout = cmp.Or(c.Timeout, s.connectTimeout)
	t, err := r.buildTarget(s, cmp.Or(c.Address, name), 0)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		t.Keys.Named = append(t.Keys.Named, Key{File: r.Machine.expandPath(key.File, t), From: key.From})
	}
	t.Password, t.Retries = c.Password, c.Retries
	return t, nil
}

// buildTarget completes the settings s from ssh_config and the defaults.
func (r Resolver) buildTarget(s settings, alias string, depth int) (*Target, error) {
	if depth > maxHops {
		return nil, fmt.Errorf("ProxyJump: more than %d jump hosts before %s", maxHops, alias)
	}
	if err := r.readConfig(&s, alias); err != nil {
		return nil, err
	}
	t := &Target{
		Alias: alias, Host: alias, Port: cmp.Or(s.port, 22),
		User: cmp.Or(s.user, r.Machine.User), ConnectTimeout: s.connectTimeout,
	}
	if s.hostName != "" {
		t.Host = strings.NewReplacer("%%", "%", "%h", alias).Replace(s.hostName)
	}
	if err := t.validate(); err != nil {
		return nil, err
	}
	t.KeyName = t.Address()
	if s.hostKeyAlias != "" {
		t.KeyName = net.JoinHostPort(s.hostKeyAlias, "22")
	}
	t.KnownHosts = r.knownHosts(t, s)
	t.Keys = r.resolveKeys(t, s)
	return t, r.resolveJumps(t, s, depth)
}

func (r Resolver) readConfig(s *settings, alias string) error {
	files := configFiles{machine: r.Machine, cache: r.Cache, warn: r.Warn}
	if files.warn == nil {
		files.warn = func(string, ...any) {}
	}
	if s.configFile != "" {
		if s.configFile == "none" {
			return nil
		}
		return files.applyFile(s, r.Machine.expandPath(s.configFile, &Target{}), alias)
	}
	if r.Machine.Home != "" {
		if err := files.applyFile(s, filepath.Join(r.Machine.Home, ".ssh", "config"), alias); err != nil {
			return err
		}
	}
	return files.applyFile(s, r.Machine.SystemConfig, alias)
}

func (r Resolver) knownHosts(t *Target, s settings) []string {
	user, global := s.knownHosts, s.globalKnown
	if r.KnownHosts != nil {
		user, global = r.KnownHosts, []string{}
	}
	if user == nil {
		user = []string{"~/.ssh/known_hosts", "~/.ssh/known_hosts2"}
	}
	if global == nil {
		global = []string{r.Machine.SystemKnownHosts}
	}
	return r.Machine.expandAll(append(user[:len(user):len(user)], global...), t)
}

func (r Resolver) resolveKeys(t *Target, s settings) Keys {
	k := Keys{Only: s.identitiesOnly != nil && *s.identitiesOnly, Agent: r.Machine.AgentSocket}
	switch s.identityAgent {
	case "", "SSH_AUTH_SOCK":
	case "none":
		k.Agent = ""
	default:
		k.Agent = r.Machine.expandPath(s.identityAgent, t)
	}
	files := s.identityFiles
	if len(files) == 0 {
		files = []string{"~/.ssh/id_ed25519", "~/.ssh/id_ecdsa", "~/.ssh/id_rsa"}
	}
	k.Configured = r.Machine.expandAll(files, t)
	return k
}

// resolveJumps resolves the jump hosts that lead to a host. Each has its own settings in ~/.ssh/config. The key from
// --private-key is also tried on jump hosts, but the target host's own key file is not.
func (r Resolver) resolveJumps(t *Target, s settings, depth int) error {
	if s.proxy == nil || s.proxy.isSelf(t) {
		return nil
	}
	if s.proxy.command != "" {
		var err error
		t.Command, err = expandCommand(s.proxy.command, t)
		return err
	}
	for i, h := range s.proxy.hops {
		if i > 0 {
			h.with.proxy = &proxy{} // only the first may have jump hosts of its own
		}
		named := h.with.identityFiles
		if r.PrivateKey != "" {
			named = append(named[:len(named):len(named)], r.PrivateKey)
		}
		h.with.identityFiles = nil
		setOnce(&h.with.configFile, s.configFile)
		via, err := r.buildTarget(h.with, h.alias, depth+1)
		if err != nil {
			return err
		}
		for _, file := range r.Machine.expandAll(named, via) {
			via.Keys.Named = append(via.Keys.Named, Key{File: file})
		}
		t.Via = append(t.Via, append(via.Via, via)...)
		via.Via = nil
	}
	return nil
}
