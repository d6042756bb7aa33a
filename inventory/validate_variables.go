package inventory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// CheckKeys reports likely typos in the names of variables, groups and variable files. The "known" argument lists the
// role names. Other unknown variables get only one combined warning, because other tools may share the inventory.
// CheckKeys also checks empty groups, but skips hosts that are not part of the run.
func (i *Inventory) CheckKeys(known []string, p *config.Problems) {
	if i.Sections == nil {
		i.Sections = known
	}
	i.checkGroups(p)
	i.warnRoleless(p)
	i.checkStrays(p, true)
	c := checker{
		inv: i, problems: p, known: append(slices.Clone(known), "address", "custom"),
		seen: map[*yaml.Node]bool{}, unknown: map[string]bool{}, unfollowed: map[string]bool{},
		named: i.namedVariables(), slips: map[string]bool{},
	}
	c.checkLayers(i.emptyGroupLayers())
	for _, h := range i.Hosts {
		if i.Involved(h) {
			c.checkLayers(h.withoutFacts(h.layers))
		}
	}
	c.checkLayers(i.spare)
	c.checkLayers(i.extra)
	c.warnIgnored()
}

type checker struct {
	inv      *Inventory
	problems *config.Problems
	known    []string
	named    map[string]bool // variables that tasks and templates refer to

	seen                map[*yaml.Node]bool // layers already checked; hosts share them
	unknown, unfollowed map[string]bool
	slips               map[string]bool // unknown variables that have a warning of their own
}

func (c checker) checkLayers(layers []layer) {
	for _, layer := range layers {
		if c.seen[layer.node] {
			continue
		}
		c.seen[layer.node] = true
		read := false // whether pgrun reads the previous variable; other tools' variables are not checked
		for at := 0; at+1 < len(layer.node.Content); at += 2 {
			key := layer.node.Content[at]
			own := slices.Contains(connectionVars(), key.Value) || slices.Contains(c.known, key.Value)
			if !own && read && c.inv.Files.CheckComma(key, "", c.problems) {
				continue
			}
			read = own && key.Value != "custom"
			c.checkKey(key)
			switch name := key.Value; {
			case read:
				c.warnOfCurlyQuotes(layer.node.Content[at+1], name)
			case c.unknown[name] && !c.slips[name]:
				c.slips[name] = c.warnOfSlip(layer.node, at)
			}
		}
	}
}

func (c checker) checkKey(key *yaml.Node) {
	name := key.Value
	pos := c.inv.Files.Pos(key)
	switch {
	case slices.Contains(c.known, name), slices.Contains(connectionVars(), name), slices.Contains(ignoredVars(), name),
		interpreter.MatchString(name), c.unknown[name] && pos.File != "-e":
	case slices.Contains(unsupportedVars(), name):
		c.unfollowed[name] = true
	case c.named[name]:
	case c.findMeant(name, pos) != "":
		c.problems.Add(pos, "", "unknown variable %q (did you mean %q?)", name, c.findMeant(name, pos))
	case findTypoTarget(name, connectionVars()) != "":
		c.problems.Add(pos, "", "unknown connection variable %q (did you mean %q?)", name,
			findTypoTarget(name, connectionVars()))
	// an error, because the user passed it for this run and it would have no effect
	case pos.File == "-e" && c.inv.tasked == nil:
		c.problems.Add(pos, "", "unknown variable %q%s", name, c.explainExtra(name))
	default:
		c.unknown[name] = true
	}
}

// findMeant returns the playbook's variable or the role that an unknown variable is a typo of, or "".
func (c checker) findMeant(name string, pos config.Pos) string {
	if pos.File != "-e" || c.inv.tasked != nil { // tasks may read any variable
		return findTypoTarget(name, c.known)
	}
	return cmp.Or(spelling.Nearest(name, c.inv.parameters), findTypoTarget(name, c.known))
}

// explainExtra returns the end of the message about a variable of -e that nothing reads.
func (c checker) explainExtra(name string) string {
	if len(c.inv.parameters) == 0 {
		return spelling.Suggest(name, c.known) + ": no role reads it"
	}
	return `: no role reads it, and the playbook takes only "` + strings.Join(c.inv.parameters, `", "`) + `"`
}

// warnIgnored emits one warning for all unknown variables, and one for all unsupported ones.
func (c checker) warnIgnored() {
	maps.DeleteFunc(c.unknown, func(name string, _ bool) bool { return c.slips[name] })
	if len(c.unknown) > 0 {
		c.problems.Warn(config.Pos{}, "", "no role knows %s: %s", countPhrase(c.unknown), joinNames(c.unknown))
	}
	if len(c.unfollowed) > 0 {
		c.problems.Warn(config.Pos{}, "", "pgrun ignores %s, which only Ansible supports: %s", countPhrase(c.unfollowed),
			joinNames(c.unfollowed))
	}
}

func countPhrase(names map[string]bool) string {
	if len(names) == 1 {
		return "this variable"
	}
	return fmt.Sprintf("these %d variables", len(names))
}

// joinNames returns a sorted list of the names, truncated to a readable length.
func joinNames(names map[string]bool) string {
	const limit = 20
	return lists.JoinFirst(slices.Sorted(maps.Keys(names)), limit)
}

// CheckMisplaced reports hosts that are mistakenly listed as groups. It also suppresses "missing value" errors caused
// by a mistyped pgrun role name; "known" lists the correct names.
func (i *Inventory) CheckMisplaced(known []string, p *config.Problems) {
	for _, g := range i.groups {
		switch h := i.hosts[g.name]; {
		case h == nil:
		case len(g.hosts) == 0 && len(g.children) == 0 && len(g.own) == 0 && len(g.parents) > 0:
			p.Add(g.pos, "", "%s is a host (%s), but is listed here as an empty group: write it below \"hosts\", not below "+
				"\"children\"",
				g.name, h.pos)
			i.broken = true
			p.Explain("")
		default:
			warnNameClash(h, p)
		}
	}
	named := i.namedVariables()
	for _, layer := range slices.Concat(i.allLayers()...) {
		for key := range value.Pairs(layer.node) {
			if !named[key.Value] {
				explainTypo(key.Value, known, p)
			}
		}
	}
}

func warnNameClash(h *Host, p *config.Problems) {
	p.Warn(h.pos, "", "%s is a host and a group: in a pattern, this name means the host", h.Name)
}

// explainTypo suppresses errors about a role's missing settings if an unknown variable looks like a typo of that role's
// name.
func explainTypo(name string, known []string, p *config.Problems) {
	all := slices.Concat(known, connectionVars(), []string{"address", "custom"})
	if slices.Contains(all, name) {
		return
	}
	switch near := spelling.Nearest(name, all); near {
	case "":
	case "ansible_host", "ansible_ssh_host":
		p.Explain("address")
	default:
		p.Explain(near)
	}
}

func (i *Inventory) allLayers() [][]layer {
	layers := [][]layer{i.extra, i.spare}
	for _, g := range i.groups {
		layers = append(layers, g.own)
		layers = append(layers, g.files...)
	}
	for _, h := range i.Hosts {
		layers = append(layers, h.withoutFacts(h.own))
	}
	return layers
}

// Unused returns the variables of empty groups, which the per-host checks never see. In Unlisted mode, the cloud is not
// queried, so the result also includes the group_vars and host_vars files that match no known group or host.
func (i *Inventory) Unused() []*yaml.Node {
	layers := append(i.emptyGroupLayers(), i.spare...)
	if len(i.Hosts) == 0 {
		layers = append(layers, i.extra...)
	}
	return lists.Map(layers, func(layer layer) *yaml.Node { return i.withoutTemplates(layer.node) })
}

// emptyGroupLayers returns the variables of the groups that have no host.
func (i *Inventory) emptyGroupLayers() []layer {
	var layers []layer
	for _, g := range i.groups {
		if len(i.hostsOf(g)) == 0 {
			layers = append(append(layers, g.own...), slices.Concat(g.files...)...)
		}
	}
	return layers
}

// connectionVars returns the variables that Connection reads.
func connectionVars() []string {
	return []string{
		"ansible_host", "ansible_ssh_host", "ansible_port", "ansible_ssh_port", "ansible_user", "ansible_ssh_user",
		"ansible_private_key_file", "ansible_ssh_private_key_file", "ansible_ssh_common_args", "ansible_ssh_extra_args",
		"ansible_timeout", "ansible_ssh_timeout", "ansible_password", "ansible_ssh_pass", "ansible_ssh_password",
		"ansible_become", "ansible_sudo", "ansible_become_method", "ansible_sudo_method", "ansible_become_user",
		"ansible_sudo_user", "ansible_become_password", "ansible_become_pass", "ansible_sudo_pass", "ansible_connection",
		"ansible_host_key_checking", "ansible_ssh_host_key_checking", "ansible_paramiko_host_key_checking",
		"ansible_group_priority", "ansible_ssh_args", "ansible_ssh_executable", "ansible_ssh_retries", "ansible_become_exe",
		"ansible_sudo_exe", "ansible_private_key", "ansible_ssh_private_key", "ansible_private_key_passphrase",
		"ansible_ssh_private_key_passphrase", "ansible_ssh_pkcs11_provider",
	}
}

// ignoredVars returns the variables that control how Ansible runs Python on a host. They have no meaning for pgrun.
func ignoredVars() []string {
	return []string{
		"ansible_async_dir", "ansible_common_remote_group", "ansible_control_path", "ansible_control_path_dir",
		"ansible_interpreter_python_fallback", "ansible_managed", "ansible_module_compression", "ansible_pipelining",
		"ansible_remote_tmp", "ansible_shell_allow_world_readable_temp", "ansible_ssh_control_path",
		"ansible_ssh_control_path_dir", "ansible_ssh_pipelining", "ansible_ssh_verbosity", "ansible_sshpass_prompt",
		"ansible_system_tmpdirs",
	}
}

// unsupportedVars returns the variables that change Ansible's behavior on a host, but have no effect in pgrun. Setting
// one causes a warning.
func unsupportedVars() []string {
	return []string{
		"ansible_become_flags", "ansible_sudo_flags", "ansible_become_plugin", "ansible_executable",
		"ansible_shell_executable", "ansible_shell_type", "ansible_scp_executable", "ansible_scp_extra_args",
		"ansible_scp_if_ssh", "ansible_sftp_batch_mode", "ansible_sftp_executable", "ansible_sftp_extra_args",
		"ansible_ssh_transfer_method", "ansible_ssh_use_tty", "ansible_ssh_password_mechanism", "ansible_su",
		"ansible_su_user", "ansible_su_pass", "ansible_su_exe", "ansible_su_flags",
	}
}

var interpreter = regexp.MustCompile(`^ansible_\w+_interpreter$`)

// findTypoTarget returns the known name that a mistyped name was meant to be, or "".
func findTypoTarget(name string, known []string) string {
	// A match causes an error, so this is stricter than spelling.Nearest. It allows one edit, or two in a long name. A
	// name of up to three letters allows none, because too many words are one edit away.
	written := normalizeName(name)
	best, lowest := "", 3
	for _, candidate := range known {
		right := normalizeName(candidate)
		if written == right {
			return candidate
		}
		if edits := spelling.Distance(written, right); edits < lowest && edits <= allowedEdits(name, candidate) {
			best, lowest = candidate, edits
		}
	}
	return best
}

// normalizeName removes separators and converts to lower case.
func normalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '-' || r == '_' || r == '.' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// allowedEdits returns the maximum edit distance for a typo between two names. The prefix ansible_ does not count
// towards their length.
func allowedEdits(a, b string) int {
	if rest, ok := strings.CutPrefix(a, "ansible_"); ok {
		return editsForLength(max(len(rest), len(strings.TrimPrefix(b, "ansible_"))))
	}
	return editsForLength(min(len(a), len(b)))
}

func editsForLength(length int) int {
	switch {
	case length >= 8:
		return 2
	case length >= 4:
		return 1
	}
	return 0
}
