package inventory

import (
	"cmp"
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/shellwords"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Connection describes how to reach a host, based on Ansible's connection variables.
type Connection struct {
	Local          bool   // ansible_connection: local
	Address        string // ansible_host, or the host's name
	Port           int    // ansible_port; 0: as in ~/.ssh/config, or 22
	User           string // ansible_user; "": as in ~/.ssh/config, or the operator's name
	PrivateKeyFile string
	Args           []string      // ansible_ssh_args, split into words; if an option is repeated, the first value wins
	CommonArgs     []string      // ansible_ssh_common_args
	ExtraArgs      []string      // ansible_ssh_extra_args
	Timeout        time.Duration // ansible_ssh_timeout; 0: the default
	Retries        int           // ansible_ssh_retries
	Password       config.Secret
	Become         *bool         // ansible_become; if false, the worker may run without sudo
	BecomePassword config.Secret // for sudo

	// Unreachable says why the host must not be contacted, and counts as unreachable. It is usually empty.
	Unreachable string
}

// maxRetries limits ansible_ssh_retries, because each retry may wait up to 10 s.
const maxRetries = 20

// Connection decodes the connection variables of a host.
func (i *Inventory) Connection(h *Host, p *config.Problems) Connection {
	if h.machine.isRemembered { // what a host reports must not decide where this machine logs in, or its ProxyCommand
		return Connection{Address: h.Name, Unreachable: "not contacted, because EC2 is unavailable in " + h.Instance.Region}
	}
	r := connReader{inv: i, host: h, problems: p}
	c := Connection{
		Address:        cmp.Or(r.readString("address", inNoAddress, "ansible_host", "ansible_ssh_host"), h.Name),
		Port:           r.readNumber(1, 65535, "ansible_port", "ansible_ssh_port"),
		User:           r.readString("user name", inNoUser, "ansible_user", "ansible_ssh_user"),
		PrivateKeyFile: r.readPath("ansible_private_key_file", "ansible_ssh_private_key_file"),
		Args:           r.readArgs("ansible_ssh_args"),
		CommonArgs:     r.readArgs("ansible_ssh_common_args"),
		ExtraArgs:      r.readArgs("ansible_ssh_extra_args"),
		Timeout:        time.Duration(r.readNumber(1, 3600, "ansible_timeout", "ansible_ssh_timeout")) * time.Second,
		Retries:        r.readNumber(0, maxRetries, "ansible_ssh_retries"),
		Password:       r.readSecret("ansible_password", "ansible_ssh_pass", "ansible_ssh_password"),
		Become:         r.readBecome(),
		BecomePassword: r.readSecret("ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"),
	}
	c.Local = r.oneOf("pgrun reaches hosts over SSH", []string{"local", "ansible.builtin.local"}, []string{"ssh", "ansible.builtin.ssh", "smart", "paramiko", "paramiko_ssh"}, "ansible_connection")
	if _, chosen := r.readNonSecret("ansible_connection"); chosen == nil {
		c.Local = i.localDefault
	}
	r.oneOf("pgrun becomes root through sudo", nil, []string{"sudo", "ansible.builtin.sudo"},
		"ansible_become_method", "ansible_sudo_method")
	r.checkProgram("pgrun becomes root through sudo", "sudo", "ansible_become_exe", "ansible_sudo_exe")
	r.checkProgram("pgrun uses its built-in SSH client", "ssh", "ansible_ssh_executable")
	r.checkUnsupported()
	r.checkHostKeyVars()
	return c
}

// readBecome reads ansible_become. It ignores a non-boolean value, which may be a template that tasks evaluate later.
func (r connReader) readBecome() *bool {
	r.problems = &config.Problems{}
	return r.readBool("ansible_become", "ansible_sudo")
}

// ResolveConnection is like Connection, but also fetches the secrets, each only once. It does not repeat the problems
// that Connection reports.
func (i *Inventory) ResolveConnection(ctx context.Context, h *Host) (Connection, error) {
	if h.machine.isRemembered {
		return i.Connection(h, nil), nil
	}
	vars, known := newMapping(), connectionVars()
	for key := range value.Pairs(h.Vars) {
		if slices.Contains(known, key.Value) {
			vars.Content = append(vars.Content, key, h.Section(key.Value))
		}
	}
	resolved, err := i.Files.Resolve(ctx, vars, "")
	if err != nil {
		return Connection{}, err
	}
	var p config.Problems
	c := i.Connection(&Host{Name: h.Name, Vars: resolved, pos: h.pos}, &p)
	return c, p.Err()
}

// connReader reads the connection variables of a host.
type connReader struct {
	inv      *Inventory
	host     *Host
	problems *config.Problems
}

func (r connReader) addProblem(n *yaml.Node, name, format string, args ...any) {
	r.problems.Add(r.inv.Files.Pos(n), name, format, args...)
}

// readScalar returns the value of a variable that has several alternative names.
func (r connReader) readScalar(names ...string) (name string, n *yaml.Node) {
	for _, candidate := range names {
		value := r.host.lookupVar(candidate)
		switch {
		case value == nil:
		case n != nil && n.Value != value.Value:
			r.addProblem(value, candidate, "its alias %s has a different value: set only one of the two", name)
		default:
			name, n = candidate, value
		}
	}
	switch {
	case n == nil:
		return name, nil
	case n.Kind != yaml.ScalarNode && n.ShortTag() != "!command":
		r.addProblem(n, name, "one value is expected, not a list or mapping")
		return name, nil
	case isUnrendered(n):
		r.addProblem(n, name, "%s", cmp.Or(yamlnode.Unrendered(n), "{{ is not closed: add }}, or write !unsafe before the "+
			"value"))
		return name, nil
	}
	return name, n
}

func isUnrendered(n *yaml.Node) bool {
	return yamlnode.Unrendered(n) != "" || strings.Contains(n.Value, "{{") && n.ShortTag() == "!!str"
}

// readNonSecret is like readScalar, for a variable that is not a secret.
func (r connReader) readNonSecret(names ...string) (name string, n *yaml.Node) {
	name, n = r.readScalar(names...)
	if n != nil && strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!") && n.Tag != "!unsafe" {
		r.addProblem(n, name, "%s is for secrets: use a literal value here", n.Tag)
		return name, nil
	}
	return name, n
}

// Characters that OpenSSH rejects in host and user names, because a ProxyCommand may pass them to a shell.
const (
	inNoAddress = "'`\"$\\;&<>|(){}"
	inNoUser    = "'`\";&<>|(){}"
)

// readString returns a variable's value. It rejects a value that contains any of the characters in the argument
// "without".
func (r connReader) readString(kind, without string, names ...string) string {
	name, n := r.readNonSecret(names...)
	if n == nil {
		return ""
	}
	switch {
	case strings.HasPrefix(n.Value, "-"):
		r.addProblem(n, name, "%q begins with a dash, so SSH would read it as an option", n.Value)
	case strings.ContainsAny(n.Value, " \t\r\n"):
		r.addProblem(n, name, "%q contains a space", n.Value)
	default:
		bad := strings.IndexFunc(n.Value,
			func(c rune) bool { return !unicode.IsPrint(c) || strings.ContainsRune(without, c) })
		if bad < 0 {
			return n.Value
		}
		c, _ := utf8.DecodeRuneInString(n.Value[bad:])
		r.addProblem(n, name, "%q contains %q, which is not allowed in the %s", n.Value, c, kind)
	}
	return ""
}

func (r connReader) readNumber(lowest, limit int, names ...string) int {
	name, n := r.readNonSecret(names...)
	if n == nil {
		return 0
	}
	number, err := strconv.Atoi(n.Value)
	if err != nil || number < lowest || number > limit {
		r.addProblem(n, name, "a number from %d to %d is expected, not %q", lowest, limit, n.Value)
		return 0
	}
	return number
}

// readBool accepts the same words as Ansible.
func (r connReader) readBool(names ...string) *bool {
	name, n := r.readNonSecret(names...)
	if n == nil {
		return nil
	}
	value := strings.ToLower(n.Value)
	yes := slices.Contains([]string{"true", "yes", "on", "1", "y", "t"}, value)
	if !yes && !slices.Contains([]string{"false", "no", "off", "0", "n", "f"}, value) {
		r.addProblem(n, name, "true or false is expected, not %q", n.Value)
		return nil
	}
	return &yes
}

// readPath reads a variable that holds a path. As in Ansible, a relative path is tried in the working directory first.
// If nothing exists there, the path is relative to the file that sets the variable.
func (r connReader) readPath(names ...string) string {
	_, n := r.readNonSecret(names...)
	if n == nil || n.Value == "" {
		return ""
	}
	dirPath := ""
	if _, err := os.Stat(n.Value); err != nil && r.inv.Files.Pos(n).File != "-e" {
		dirPath = filepath.Dir(r.inv.Files.Pos(n).File)
	}
	return inputfile.Absolute(dirPath, n.Value)
}

func (r connReader) readArgs(name string) []string {
	_, n := r.readNonSecret(name)
	if n == nil {
		return nil
	}
	words, err := shellwords.Split(n.Value)
	if err != nil {
		r.addProblem(n, name, "%v", err)
	}
	if fault := r.inv.Files.FaultOfSSHOptions(n, words); fault != "" {
		r.addProblem(n, name, "%s", fault)
	}
	return words
}

func (r connReader) readSecret(names ...string) config.Secret {
	name, n := r.readScalar(names...)
	var secret config.Secret
	config.Decode(r.inv.Files, n, &secret, name, r.problems)
	return secret
}

// oneOf reads a variable whose value must be in the "yes" list or the "no" list. It reports whether the value is in the
// "yes" list.
func (r connReader) oneOf(why string, yes, no []string, names ...string) bool {
	name, n := r.readNonSecret(names...)
	switch {
	case n == nil || slices.Contains(no, n.Value):
		return false
	case slices.Contains(yes, n.Value):
		return true
	}
	r.addProblem(n, name, "%s: %q is not supported, only %s", why, n.Value,
		strings.Join(slices.Concat(yes[:min(1, len(yes))], no[:1]), " or "))
	return false
}

// checkProgram reports a problem if a variable names a custom program to use in place of sudo or ssh. pgrun does not
// support such programs.
func (r connReader) checkProgram(why, usual string, names ...string) {
	name, n := r.readNonSecret(names...)
	if n != nil && n.Value != "" && path.Base(n.Value) != usual {
		r.addProblem(n, name, "%s: pgrun does not use %q; delete the variable", why, n.Value)
	}
}

// checkUnsupported reports login variables that pgrun does not support.
func (r connReader) checkUnsupported() {
	const keys = "set ansible_ssh_private_key_file, or load the key into the agent (ssh-add)"
	for _, v := range [][2]string{
		{"ansible_private_key", keys}, {"ansible_ssh_private_key", keys},
		{"ansible_private_key_passphrase", keys}, {"ansible_ssh_private_key_passphrase", keys},
		{"ansible_ssh_pkcs11_provider", "load the token into the agent (ssh-add -s)"},
	} {
		if key, value := yamlnode.Get(r.host.Vars, v[0]); value != nil && !yamlnode.IsNull(value) {
			r.addProblem(key, v[0], "is not supported: %s", v[1])
		}
	}
}

// checkHostKeyVars rejects variables that disable host key checking. pgrun also rejects the equivalent ssh options.
func (r connReader) checkHostKeyVars() {
	for _, name := range []string{
		"ansible_host_key_checking", "ansible_ssh_host_key_checking", "ansible_paramiko_host_key_checking",
	} {
		key, _ := yamlnode.Get(r.host.Vars, name)
		if check := r.readBool(name); check != nil && !*check {
			r.addProblem(key, name, "pgrun always checks host keys; remove this variable, and use --accept-new-host-keys for "+
				"new hosts")
		}
	}
}
