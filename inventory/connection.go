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
)

// Connection says how to reach a host, as Ansible's variables do.
type Connection struct {
	Local          bool   // ansible_connection: local
	Address        string // ansible_host, or the host's name
	Port           int    // ansible_port; 0: as in ~/.ssh/config, or 22
	User           string // ansible_user; "": as in ~/.ssh/config, or the operator's name
	PrivateKeyFile string
	Args           []string      // ansible_ssh_args, split; the first of several values counts
	CommonArgs     []string      // ansible_ssh_common_args
	ExtraArgs      []string      // ansible_ssh_extra_args
	Timeout        time.Duration // ansible_ssh_timeout; 0: the default
	Retries        int           // ansible_ssh_retries
	Password       config.Secret
	Become         *bool         // ansible_become; if false, the worker may run without sudo
	BecomePassword config.Secret // for sudo
}

// maxRetries limits ansible_ssh_retries: there may be 10 s between two tries.
const maxRetries = 20

// Connection decodes the connection variables of a host.
func (i *Inventory) Connection(h *Host, p *config.Problems) Connection {
	r := reader{inv: i, host: h, problems: p}
	c := Connection{
		Address:        cmp.Or(r.text("address", inNoAddress, "ansible_host", "ansible_ssh_host"), h.Name),
		Port:           r.number(1, 65535, "ansible_port", "ansible_ssh_port"),
		User:           r.text("user name", inNoUser, "ansible_user", "ansible_ssh_user"),
		PrivateKeyFile: r.path("ansible_private_key_file", "ansible_ssh_private_key_file"),
		Args:           r.args("ansible_ssh_args"),
		CommonArgs:     r.args("ansible_ssh_common_args"),
		ExtraArgs:      r.args("ansible_ssh_extra_args"),
		Timeout:        time.Duration(r.number(1, 3600, "ansible_timeout", "ansible_ssh_timeout")) * time.Second,
		Retries:        r.number(0, maxRetries, "ansible_ssh_retries"),
		Password:       r.secret("ansible_password", "ansible_ssh_pass", "ansible_ssh_password"),
		Become:         r.become(),
		BecomePassword: r.secret("ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"),
	}
	c.Local = r.oneOf("pgrun reaches hosts over SSH", []string{"local", "ansible.builtin.local"}, []string{"ssh", "ansible.builtin.ssh", "smart", "paramiko", "paramiko_ssh"}, "ansible_connection")
	r.oneOf("pgrun becomes root through sudo", nil, []string{"sudo", "ansible.builtin.sudo"}, "ansible_become_method", "ansible_sudo_method")
	r.program("pgrun becomes root through sudo", "sudo", "ansible_become_exe", "ansible_sudo_exe")
	r.program("pgrun speaks SSH itself and runs no program for it", "ssh", "ansible_ssh_executable")
	r.refused()
	r.checked()
	return c
}

// become reads ansible_become. Tasks judge a value that is not true or false: it may be a template.
func (r reader) become() *bool {
	r.problems = &config.Problems{}
	return r.boolean("ansible_become", "ansible_sudo")
}

// ResolveConnection is Connection with the values of its secrets. It asks each
// source once, and does not repeat the problems that Connection reports.
func (i *Inventory) ResolveConnection(ctx context.Context, h *Host) (Connection, error) {
	vars, known := mapping(), connectionVars()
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

// reader reads the connection variables of a host.
type reader struct {
	inv      *Inventory
	host     *Host
	problems *config.Problems
}

func (r reader) problem(n *yaml.Node, name, format string, args ...any) {
	r.problems.Add(r.inv.Files.Pos(n), name, format, args...)
}

// node returns the scalar of a variable that has several names.
func (r reader) node(names ...string) (name string, n *yaml.Node) {
	for _, candidate := range names {
		value := r.host.set(candidate)
		switch {
		case value == nil:
		case n != nil && n.Value != value.Value:
			r.problem(value, candidate, "%s has another value: keep one of them", name)
		default:
			name, n = candidate, value
		}
	}
	switch {
	case n == nil:
		return name, nil
	case n.Kind != yaml.ScalarNode && n.ShortTag() != "!command":
		r.problem(n, name, "one value is expected, not a list or mapping")
		return name, nil
	case isUnrendered(n):
		r.problem(n, name, "%s", cmp.Or(config.Unrendered(n), "{{ is not closed: write }}, or !unsafe before the value"))
		return name, nil
	}
	return name, n
}

func isUnrendered(n *yaml.Node) bool {
	return config.Unrendered(n) != "" || strings.Contains(n.Value, "{{") && n.ShortTag() == "!!str"
}

// plain is node for a variable that is not a secret.
func (r reader) plain(names ...string) (name string, n *yaml.Node) {
	name, n = r.node(names...)
	if n != nil && strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!") && n.Tag != "!unsafe" {
		r.problem(n, name, "%s is for secrets: write the value itself", n.Tag)
		return name, nil
	}
	return name, n
}

// What OpenSSH refuses in names of hosts and users: a ProxyCommand may pass
// them to a shell.
const (
	inNoAddress = "'`\"$\\;&<>|(){}"
	inNoUser    = "'`\";&<>|(){}"
)

// text returns a value that must not contain certain characters.
func (r reader) text(kind, without string, names ...string) string {
	name, n := r.plain(names...)
	if n == nil {
		return ""
	}
	switch {
	case strings.HasPrefix(n.Value, "-"):
		r.problem(n, name, "%q begins with a dash, which SSH takes for an option", n.Value)
	case strings.ContainsAny(n.Value, " \t\r\n"):
		r.problem(n, name, "%q contains a space", n.Value)
	default:
		bad := strings.IndexFunc(n.Value,
			func(c rune) bool { return !unicode.IsPrint(c) || strings.ContainsRune(without, c) })
		if bad < 0 {
			return n.Value
		}
		c, _ := utf8.DecodeRuneInString(n.Value[bad:])
		r.problem(n, name, "%q contains %q, which no %s may contain", n.Value, c, kind)
	}
	return ""
}

func (r reader) number(least, most int, names ...string) int {
	name, n := r.plain(names...)
	if n == nil {
		return 0
	}
	number, err := strconv.Atoi(n.Value)
	if err != nil || number < least || number > most {
		r.problem(n, name, "a number from %d to %d is expected, not %q", least, most, n.Value)
		return 0
	}
	return number
}

// boolean accepts what Ansible accepts.
func (r reader) boolean(names ...string) *bool {
	name, n := r.plain(names...)
	if n == nil {
		return nil
	}
	value := strings.ToLower(n.Value)
	yes := slices.Contains([]string{"true", "yes", "on", "1", "y", "t"}, value)
	if !yes && !slices.Contains([]string{"false", "no", "off", "0", "n", "f"}, value) {
		r.problem(n, name, "true or false is expected, not %q", n.Value)
		return nil
	}
	return &yes
}

// path returns a path. A relative one is below the working folder, as in Ansible, if there
// is such a file, and else below the folder of the file that it is written in.
func (r reader) path(names ...string) string {
	_, n := r.plain(names...)
	if n == nil || n.Value == "" {
		return ""
	}
	folder := ""
	if _, err := os.Stat(n.Value); err != nil && r.inv.Files.Pos(n).File != "-e" {
		folder = filepath.Dir(r.inv.Files.Pos(n).File)
	}
	return config.Absolute(folder, n.Value)
}

func (r reader) args(name string) []string {
	_, n := r.plain(name)
	if n == nil {
		return nil
	}
	words, err := config.Words(n.Value)
	if err != nil {
		r.problem(n, name, "%v", err)
	}
	if fault := r.inv.Files.FaultOfSSHOptions(n, words); fault != "" {
		r.problem(n, name, "%s", fault)
	}
	return words
}

func (r reader) secret(names ...string) config.Secret {
	name, n := r.node(names...)
	var secret config.Secret
	config.Decode(r.inv.Files, n, &secret, name, r.problems)
	return secret
}

// oneOf reads a variable that pgrun supports with few values only. It returns
// whether the value is one of yes.
func (r reader) oneOf(why string, yes, no []string, names ...string) bool {
	name, n := r.plain(names...)
	switch {
	case n == nil || slices.Contains(no, n.Value):
		return false
	case slices.Contains(yes, n.Value):
		return true
	}
	r.problem(n, name, "%s: %q is not supported, only %s", why, n.Value,
		strings.Join(slices.Concat(yes[:min(1, len(yes))], no[:1]), " or "))
	return false
}

// program accepts only the usual program for a purpose. Another one would be
// ignored, and the connection made in another way than the inventory says.
func (r reader) program(why, usual string, names ...string) {
	name, n := r.plain(names...)
	if n != nil && n.Value != "" && path.Base(n.Value) != usual {
		r.problem(n, name, "%s: pgrun does not use %q; delete the variable", why, n.Value)
	}
}

// refused reports variables that would change how pgrun logs in, but that it
// does not support.
func (r reader) refused() {
	const keys = "write ansible_ssh_private_key_file, or load the key into the agent (ssh-add)"
	for _, v := range [][2]string{
		{"ansible_private_key", keys}, {"ansible_ssh_private_key", keys},
		{"ansible_private_key_passphrase", keys}, {"ansible_ssh_private_key_passphrase", keys},
		{"ansible_ssh_pkcs11_provider", "load the token into the agent (ssh-add -s)"},
	} {
		if key, value := config.Get(r.host.Vars, v[0]); value != nil && !config.IsNull(value) {
			r.problem(key, v[0], "is not read: %s", v[1])
		}
	}
}

// checked refuses variables that turn the checking of host keys off, as pgrun
// refuses the options of ssh that do.
func (r reader) checked() {
	for _, name := range []string{
		"ansible_host_key_checking", "ansible_ssh_host_key_checking", "ansible_paramiko_host_key_checking",
	} {
		key, _ := config.Get(r.host.Vars, name)
		if check := r.boolean(name); check != nil && !*check {
			r.problem(key, name, "pgrun always checks host keys; take it out, --accept-new-host-keys lets new hosts in")
		}
	}
}
