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

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

//go:embed ruleset.nft
var rulesetText string

const (
	// place is where the rules of a host go in the text.
	place = "\t\t@RULES@\n"
	// longest is how many bytes nftables takes as a comment.
	longest = 120

	// The comments of rules that no role claims.
	sshd    = "SSH"
	allowed = "firewall.allow"
)

// rules are what a host lets in, a line each.
type rules []string

// rulesOf follow from the ports that the roles of the host claim, and from the section.
func (r *Role) rulesOf(v *runner.View, ssh access) rules {
	var list rules
	for _, port := range ssh.ports {
		what := fmt.Sprintf("tcp dport %d", port)
		if len(r.SSHNetworks) == 0 {
			list = append(list, what+` accept comment "`+sshd+`"`)
		}
		list.add(sshd, what, r.SSHNetworks)
	}
	for _, p := range v.Host.Ports() {
		what := fmt.Sprintf("%s dport %d", cmp.Or(p.Protocol, "tcp"), p.Number)
		if p.Portless() {
			what = fmt.Sprintf("meta l4proto %d", p.Number)
		}
		list.add(p.What, what, append(members(v, p.Groups), p.Networks...))
	}
	for _, o := range r.Allow {
		list.add(allowed, fmt.Sprintf("%s dport %d", cmp.Or(o.Protocol, "tcp"), o.Port), o.Networks)
	}
	return list
}

// members are the addresses of the other hosts in groups. What a host sends to itself
// does not come through the network.
func members(v *runner.View, groups []string) []netip.Prefix {
	var list []netip.Prefix
	for _, p := range v.Peers() {
		in := func(group string) bool { return group == "all" || p.In(group) }
		if p.Name != v.Host.Name && slices.ContainsFunc(groups, in) {
			list = append(list, alone(p.Address))
		}
	}
	if slices.Contains(groups, runner.Monitors) {
		for _, watcher := range v.RelatedHosts(runner.Watches) {
			list = append(list, alone(watcher.Address))
		}
	}
	return list
}

// alone returns the network that has only one address.
func alone(address netip.Addr) netip.Prefix {
	address = address.Unmap().WithZone("")
	return netip.PrefixFrom(address, address.BitLen())
}

// add appends the rules for one port: one for IPv4 and one for IPv6, if anybody has to
// reach it by them.
func (l *rules) add(why, what string, from []netip.Prefix) {
	for _, family := range []struct {
		name, all string
		is        func(netip.Addr) bool
	}{{"ip", "ipv4", netip.Addr.Is4}, {"ip6", "ipv6", netip.Addr.Is6}} {
		sources := distinct(slices.DeleteFunc(slices.Clone(from), func(n netip.Prefix) bool { return !family.is(n.Addr()) }))
		switch {
		case len(sources) == 0:
			continue
		case sources[0] == "":
			*l = append(*l, fmt.Sprintf("meta nfproto %s %s accept comment %q", family.all, what, comment(why)))
		default:
			*l = append(*l, fmt.Sprintf("%s saddr { %s } %s accept comment %q", family.name, strings.Join(sources, ", "), what, comment(why)))
		}
	}
}

// distinct returns networks as nftables writes them, in their order and without those
// that are part of others: it takes no set whose elements overlap. One that has all
// addresses is "".
func distinct(networks []netip.Prefix) []string {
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

// comment returns a text that can stand between quotes. It comes from a role, which may
// be somebody else's.
func comment(text string) string {
	text = strings.Map(func(r rune) rune {
		if r == '"' || r == '\\' || r > unicode.MaxASCII || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, text)
	return text[:min(len(text), longest)]
}

// text is the whole table.
func (l rules) text() string {
	var lines strings.Builder
	for _, line := range l {
		lines.WriteString("\t\t" + line + "\n")
	}
	return strings.Replace(rulesetText, place, lines.String(), 1)
}

// sources matches who may come by a rule, which is everybody without it.
var sources = regexp.MustCompile(`saddr \{ (.*?) \}`)

// shutOut returns a rule from before for the hosts alone that could not come any more, or "".
// One that has left a group is among them: its services run on until somebody stops them, and
// the HAProxy of a former balancer still leads to the database hosts. That ends when it leaves
// the inventory. In a run without all hosts, any address may be that of one which did not move.
func (l rules) shutOut(v *runner.View, rule string, partial bool) string {
	found := sources.FindStringSubmatch(rule)
	if found == nil {
		return ""
	}
	var out []string
	for source := range strings.SplitSeq(found[1], ", ") {
		address, err := netip.ParseAddr(source)
		if err != nil { // a network, which is the operator's word
			continue
		}
		known := slices.ContainsFunc(v.Peers(), func(p runner.Peer) bool { return p.Address.Unmap().WithZone("") == address })
		if (known || partial) && !l.admits(address, what(rule)) {
			out = append(out, source)
		}
	}
	if len(out) == 0 {
		return ""
	}
	return strings.Replace(rule, found[1], strings.Join(out, ", "), 1)
}

// admits reports whether an address may come to a port or protocol.
func (l rules) admits(address netip.Addr, to string) bool {
	return slices.ContainsFunc(l, func(rule string) bool {
		found := sources.FindStringSubmatch(rule)
		switch {
		case what(rule) != to:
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

// claimed matches the rules that follow from claims, in a file of pgrun's.
var claimed = regexp.MustCompile(`(?m)^\t\t(.* accept comment ".*")$`)

// with returns the rules and those of a text that are not among them, as far as they stay.
// All of them let something in, so their order does not matter.
func (l rules) with(before string, stays func(rule string) string) rules {
	var more rules
	for _, found := range claimed.FindAllStringSubmatch(before, -1) {
		if slices.Contains(l, found[1]) || slices.Contains(fixed(), found[1]) {
			continue
		}
		if rule := stays(found[1]); rule != "" && !slices.Contains(more, rule) {
			more = append(more, rule)
		}
	}
	if len(more) == 0 {
		return l
	}
	return slices.Concat(l, rules{"# From before. They end when no service needs them any more."}, more)
}

// fixed are the rules that every host has.
func fixed() []string {
	var list []string
	for _, found := range claimed.FindAllStringSubmatch(rulesetText, -1) {
		list = append(list, found[1])
	}
	return list
}

// whole keeps every rule.
func whole(rule string) string { return rule }

// opening is what a rule lets in: its protocol, the number of that or of a port, and why.
var opening = regexp.MustCompile(`(tcp dport|udp dport|meta l4proto) (\d+) accept comment "(.*)"$`)

// what names the port or protocol that a rule lets in, as in "tcp dport 5432".
func what(rule string) string {
	name, _, _ := strings.Cut(opening.FindString(rule), " accept ")
	return name
}

// needed returns what a service still needs of a rule from before at the end of a run. One
// that the inventory no longer has on a host runs on until somebody stops it, and one whose
// restart was postponed has its old port. A host that this run did not bring to its new
// address still comes from the old one.
func (l rules) needed(ctx context.Context, o *runner.Observer) (func(rule string) string, error) {
	listening := map[string]map[int]service.Socket{}
	for what, protocol := range map[string]string{"tcp dport": "tcp", "udp dport": "udp", "meta l4proto": "raw"} {
		sockets, err := service.Listening(ctx, o, protocol)
		if err != nil {
			return nil, err
		}
		listening[what] = sockets
	}
	described := map[string]bool{}
	for _, rule := range l {
		described[what(rule)] = true
	}
	partial := len(o.Failed)+len(o.LeftOut) > 0
	return func(rule string) string {
		found := opening.FindStringSubmatch(rule)
		if found == nil || found[3] == allowed { // which only the operator knows about
			return ""
		}
		number, _ := strconv.Atoi(found[2])
		_, listens := listening[found[1]][number]
		switch here := described[what(rule)]; {
		case found[3] == sshd && here: // who may come is in the section
			return ""
		case here:
			return l.shutOut(o.View, rule, partial)
		case partial, listens:
			return rule
		}
		return ""
	}, nil
}

// closes returns the TCP ports of others' services that hosts reach now, and that no rule opens.
func (l rules) closes(ctx context.Context, o *runner.Observer) ([]string, error) {
	listening, err := service.Listening(ctx, o, "tcp")
	var closed []string
	for _, port := range slices.Sorted(maps.Keys(listening)) {
		opens := fmt.Sprintf("tcp dport %d", port)
		own := slices.ContainsFunc(o.Host.Ports(), func(p runner.Port) bool { return p.Number == port })
		if !own && !listening[port].Local && !slices.ContainsFunc(l, func(rule string) bool { return what(rule) == opens }) {
			closed = append(closed, strconv.Itoa(port))
		}
	}
	return closed, err
}
