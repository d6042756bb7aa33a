package firewall

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/runner"
)

//go:embed ruleset.nft
var rulesetText string

const (
	// placeholder marks where a host's rules go in the ruleset.
	placeholder = "\t\t@RULES@\n"
	// maxCommentLen is the longest comment that nftables accepts, in bytes.
	maxCommentLen = 120

	// The nftables comments for rules that do not come from a role's claims.
	sshd    = "SSH"
	allowed = "firewall.allow"
)

// rules are a host's accept rules, one per line.
type rules []string

// rulesOf builds the rules from the ports that the host's roles declare, and from the firewall settings.
func (r *Role) rulesOf(v *runner.View, ssh sshAccess) rules {
	var list rules
	for _, port := range ssh.ports {
		what := fmt.Sprintf("tcp dport %d", port)
		if len(r.SSHNetworks) == 0 {
			list = append(list, what+` accept comment "`+sshd+`"`)
		}
		list.addAccept(sshd, what, r.SSHNetworks)
	}
	for _, p := range v.Host.Ports() {
		what := fmt.Sprintf("%s dport %d", cmp.Or(p.Protocol, "tcp"), p.Number)
		if p.Portless() {
			what = fmt.Sprintf("meta l4proto %d", p.Number)
		}
		list.addAccept(p.What, what, append(groupAddresses(v, p.Groups), p.Networks...))
	}
	for _, o := range r.Allow {
		list.addAccept(allowed, fmt.Sprintf("%s dport %d", cmp.Or(o.Protocol, "tcp"), o.Port), o.Networks)
	}
	return list
}

// groupAddresses returns the addresses of the other hosts in the given groups. The host itself needs no rule, since its
// local traffic does not cross the network.
func groupAddresses(v *runner.View, groups []string) []netip.Prefix {
	var list []netip.Prefix
	for _, p := range v.Peers() {
		in := func(group string) bool { return group == "all" || p.In(group) }
		if p.Name != v.Host.Name && slices.ContainsFunc(groups, in) {
			list = append(list, hostPrefix(p.Address))
		}
	}
	if slices.Contains(groups, runner.Monitors) {
		for _, watcher := range v.Watch.By {
			list = append(list, hostPrefix(watcher))
		}
	}
	return list
}

// hostPrefix returns the prefix that contains only this address.
func hostPrefix(address netip.Addr) netip.Prefix {
	address = address.Unmap().WithZone("")
	return netip.PrefixFrom(address, address.BitLen())
}

// addAccept appends the rules for one port: one for IPv4 and one for IPv6, each only if it has sources.
func (l *rules) addAccept(why, what string, from []netip.Prefix) {
	for _, family := range []struct {
		name, all string
		is        func(netip.Addr) bool
	}{{"ip", "ipv4", netip.Addr.Is4}, {"ip6", "ipv6", netip.Addr.Is6}} {
		sources := mergePrefixes(slices.DeleteFunc(slices.Clone(from),
			func(n netip.Prefix) bool { return !family.is(n.Addr()) }))
		switch {
		case len(sources) == 0:
			continue
		case sources[0] == "":
			*l = append(*l, fmt.Sprintf("meta nfproto %s %s accept comment %q", family.all, what, sanitizeComment(why)))
		default:
			*l = append(*l, fmt.Sprintf("%s saddr { %s } %s accept comment %q", family.name, strings.Join(sources, ", "), what,
				sanitizeComment(why)))
		}
	}
}

// mergePrefixes returns the networks in nftables syntax, sorted. It drops any network that is contained in another,
// since nftables rejects a set with overlapping elements. A network of all addresses becomes "".
func mergePrefixes(networks []netip.Prefix) []string {
	slices.SortFunc(networks, func(a, b netip.Prefix) int {
		return cmp.Or(a.Masked().Addr().Compare(b.Masked().Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	var list []string
	var last netip.Prefix
	for _, n := range networks {
		if last.IsValid() && last.Contains(n.Addr()) {
			continue
		}
		last = n
		switch {
		case n.Bits() == 0:
			list = append(list, "")
		case n.IsSingleIP():
			list = append(list, n.Addr().String())
		default:
			list = append(list, n.Masked().String())
		}
	}
	return list
}

// sanitizeComment makes a string safe to quote as a rule comment. The string comes from a role, which may be
// third-party code.
func sanitizeComment(text string) string {
	text = strings.Map(func(r rune) rune {
		if r == '"' || r == '\\' || r > unicode.MaxASCII || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, text)
	return text[:min(len(text), maxCommentLen)]
}

// renderTable returns the whole table.
func (l rules) renderTable() string {
	var lines strings.Builder
	for _, line := range l {
		lines.WriteString("\t\t" + line + "\n")
	}
	return strings.Replace(rulesetText, placeholder, lines.String(), 1)
}

// sourcesPattern matches a rule's source addresses. A rule without them admits everyone.
var sourcesPattern = regexp.MustCompile(`saddr \{ (.*?) \}`)

// keepLockedOut narrows an earlier accept rule to the inventory hosts that the new rules would block. It returns "" if
// there are no such hosts. partial means that this run skips some hosts.
func (l rules) keepLockedOut(v *runner.View, rule string, partial bool) string {
	found := sourcesPattern.FindStringSubmatch(rule)
	if found == nil {
		return ""
	}
	var out []string
	for source := range strings.SplitSeq(found[1], ", ") {
		address, err := netip.ParseAddr(source)
		if err != nil { // not a single address but a network, which the operator manages
			continue
		}
		// A host that has left a group still needs access, because its services keep running. A former balancer's HAProxy,
		// for example, still routes to the database hosts.
		known := slices.ContainsFunc(v.Peers(), func(p runner.Peer) bool { return p.Address.Unmap().WithZone("") == address })
		// A partial run also keeps addresses outside the inventory: a skipped host may still use its old address.
		if (known || partial) && !l.isAllowed(address, ruleTarget(rule)) {
			out = append(out, source)
		}
	}
	if len(out) == 0 {
		return ""
	}
	return strings.Replace(rule, found[1], strings.Join(out, ", "), 1)
}

// isAllowed reports whether the rules let an address reach a port or protocol.
func (l rules) isAllowed(address netip.Addr, to string) bool {
	return slices.ContainsFunc(l, func(rule string) bool {
		found := sourcesPattern.FindStringSubmatch(rule)
		switch {
		case ruleTarget(rule) != to:
			return false
		case found == nil:
			return !strings.HasPrefix(rule, "meta nfproto ") || strings.HasPrefix(rule, "meta nfproto ipv4 ") == address.Is4()
		}
		return slices.ContainsFunc(strings.Split(found[1], ", "), func(source string) bool {
			network, err := netip.ParsePrefix(source)
			return source == address.String() || err == nil && network.Contains(address)
		})
	})
}

// acceptLine matches the accept rules with a comment in pgrun's rules file.
var acceptLine = regexp.MustCompile(`(?m)^\t\t(.* accept comment ".*")$`)

// mergeEarlier returns l plus the accept rules of the previous rules file. The keep callback may narrow each of those
// rules, or return "" to drop it.
func (l rules) mergeEarlier(before string, keep func(rule string) string) rules {
	var more rules
	for _, found := range acceptLine.FindAllStringSubmatch(before, -1) {
		if slices.Contains(l, found[1]) || slices.Contains(baseRules(), found[1]) {
			continue
		}
		if rule := keep(found[1]); rule != "" && !slices.Contains(more, rule) {
			more = append(more, rule)
		}
	}
	if len(more) == 0 {
		return l
	}
	// The order of accept rules does not matter.
	return slices.Concat(l, rules{"# From before. They end when no service needs them any more."}, more)
}

// baseRules returns the rules that every host has.
func baseRules() []string {
	return lists.Map(acceptLine.FindAllStringSubmatch(rulesetText, -1), func(found []string) string { return found[1] })
}

func keepWholeRule(rule string) string { return rule }

// acceptPattern matches a rule's protocol, its port or protocol number, and its comment.
var acceptPattern = regexp.MustCompile(`(tcp dport|udp dport|meta l4proto) (\d+) accept comment "(.*)"$`)

// ruleTarget returns the port or protocol that a rule opens, as in "tcp dport 5432".
func ruleTarget(rule string) string {
	name, _, _ := strings.Cut(acceptPattern.FindString(rule), " accept ")
	return name
}

// stillNeeded returns a filter for the previous firewall rules. The filter returns the part of a rule that is still
// needed after this run, or "" to drop the rule.
func (l rules) stillNeeded(ctx context.Context, o *runner.Observer) (func(rule string) string, error) {
	listening := map[string]map[int]procfs.Socket{}
	for what, protocol := range map[string]string{"tcp dport": "tcp", "udp dport": "udp", "meta l4proto": "raw"} {
		sockets, err := procfs.Listening(ctx, o, protocol)
		if err != nil {
			return nil, err
		}
		listening[what] = sockets
	}
	described := map[string]bool{}
	for _, rule := range l {
		described[ruleTarget(rule)] = true
	}
	partial := len(o.LeftOut) > 0
	return func(rule string) string {
		found := acceptPattern.FindStringSubmatch(rule)
		// an earlier rule from firewall.allow is never kept: the operator decides on those
		if found == nil || found[3] == allowed {
			return ""
		}
		number, _ := strconv.Atoi(found[2])
		_, listens := listening[found[1]][number]
		switch here := described[ruleTarget(rule)]; {
		case found[3] == sshd && here: // ssh_networks alone decides who may connect
			return ""
		case here:
			return l.keepLockedOut(o.View, rule, partial)
		case partial, listens:
			// The port may still be in use. A service that was removed from the inventory runs until someone stops it, and a
			// service whose restart was postponed keeps its old port.
			return rule
		}
		return ""
	}, nil
}

// closedPorts returns the listening TCP ports of other services that these rules would make unreachable.
func (l rules) closedPorts(ctx context.Context, o *runner.Observer) ([]string, error) {
	listening, err := procfs.Listening(ctx, o, "tcp")
	var closed []string
	for _, port := range slices.Sorted(maps.Keys(listening)) {
		opens := fmt.Sprintf("tcp dport %d", port)
		own := slices.ContainsFunc(o.Host.Ports(), func(p runner.Port) bool { return p.Number == port })
		if !own && !listening[port].Local &&
			!slices.ContainsFunc(l, func(rule string) bool { return ruleTarget(rule) == opens }) {
			closed = append(closed, strconv.Itoa(port))
		}
	}
	return closed, err
}
