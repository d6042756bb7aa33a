package adopt

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// rule is a row of pg_hba_file_rules.
type rule struct {
	Line                           int
	Type, Address, Netmask, Method string
	Databases, Users               []string
	ClientCert                     bool
}

// reject is a reject rule for postgres.hba. Only reject rules are copied, because a rule that admits clients would
// bypass cluster.networks and pki.required.
type reject struct{ Type, Database, User, Address, Method string }

const (
	all          = "all"
	methodReject = "reject"
)

// addressRanges returns the rule's networks, or nil if its address is a host name, "samehost" or "samenet".
func (r rule) addressRanges() []netip.Prefix {
	if r.Address == all {
		return []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	}
	address, _ := netip.ParseAddr(r.Address) // both are checked below
	mask, _ := netip.ParseAddr(r.Netmask)
	ones, bits := net.IPMask(mask.AsSlice()).Size()
	if !address.IsValid() || bits == 0 {
		return nil
	}
	return []netip.Prefix{netip.PrefixFrom(address, ones).Masked()}
}

// isRemote reports whether the rule is for SQL clients on other machines.
func (r rule) isRemote() bool {
	networks := r.addressRanges()
	loopback := r.Address == "localhost" || r.Address == "samehost" ||
		len(networks) == 1 && networks[0].Addr().IsLoopback()
	return r.Type != "local" && !loopback && !slices.Equal(r.Databases, []string{"replication"})
}

func (r rule) isGeneral() bool {
	return slices.Contains(r.Databases, all) && slices.Contains(r.Users, all)
}

// isLikeOurs reports whether pgrun's own pg_hba.conf rule for cluster.networks already covers r.
func (r rule) isLikeOurs() bool {
	return r.isGeneral() && !r.ClientCert && slices.Contains([]string{"scram-sha-256", "md5", "password"}, r.Method)
}

// hasPattern reports whether one of the rule's database or user names is a regular expression, which Go might interpret
// differently from PostgreSQL.
func (r rule) hasPattern() bool {
	isPattern := func(name string) bool { return strings.HasPrefix(name, "/") }
	return slices.ContainsFunc(r.Databases, isPattern) || slices.ContainsFunc(r.Users, isPattern)
}

// matchesLogin reports whether the rule applies to a database and role. A regular expression is assumed to match every
// name.
func (r rule) matchesLogin(database string, user role) bool {
	return slices.ContainsFunc(r.Databases, func(word string) bool {
		switch word {
		case "sameuser":
			return database == user.Name
		case "samerole", "samegroup":
			return slices.Contains(user.Groups, database)
		}
		return word == all || word == database || strings.HasPrefix(word, "/")
	}) && slices.ContainsFunc(r.Users, func(word string) bool {
		if group, is := strings.CutPrefix(word, "+"); is {
			return slices.Contains(user.Groups, group)
		}
		return word == all || word == user.Name || strings.HasPrefix(word, "/")
	})
}

// mayOverlap reports whether a client address could match both rules.
func (r rule) mayOverlap(other rule) bool {
	ours, theirs := r.addressRanges(), other.addressRanges()
	return ours == nil || theirs == nil ||
		slices.ContainsFunc(ours, func(network netip.Prefix) bool { return slices.ContainsFunc(theirs, network.Overlaps) })
}

func (r rule) String() string {
	address := r.Address
	if networks := r.addressRanges(); len(networks) == 1 {
		address = networks[0].String()
	}
	text := fmt.Sprintf("line %d: %s %s %s %s %s", r.Line, r.Type, strings.Join(r.Databases, ","),
		strings.Join(r.Users, ","), address, r.Method)
	if r.ClientCert {
		text += " clientcert"
	}
	if strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsPrint(c) }) {
		return strconv.Quote(text)
	}
	return text
}

// rejectRules returns rules that reject the given databases and users from r's addresses. It returns nil if one of the
// names would be misread in the postgres.hba setting.
func (r rule) rejectRules(databases, users []string) (rules []reject) {
	misread := func(name string) bool {
		return strings.ContainsAny(name, `,"`) || strings.HasPrefix(name, "@") || strings.TrimSpace(name) != name ||
			strings.ContainsFunc(name, unicode.IsControl)
	}
	if len(users) == 0 || slices.ContainsFunc(slices.Concat(databases, users), misread) {
		return nil
	}
	for _, network := range r.addressRanges() {
		rules = append(rules,
			reject{r.Type, strings.Join(databases, ","), strings.Join(users, ","), network.String(), methodReject})
	}
	return rules
}

// isKeyword reports whether a name has a special meaning in pg_hba.conf.
func isKeyword(name string) bool {
	return slices.Contains([]string{all, "sameuser", "samerole", "samegroup", "replication"}, name) ||
		strings.HasPrefix(name, "+") || strings.HasPrefix(name, "/")
}

// hbaRejects converts the reject rules in the source server's pg_hba.conf to postgres.hba rules. It warns about
// restrictions that it cannot copy.
func (s *Source) hbaRejects() (copied []reject) {
	if !s.Superuser {
		s.addWarning([]string{s.address.login.User}, "%s cannot read the source's pg_hba.conf. pgrun lets any role that "+
			"has a password connect to every database from cluster.networks, with TLS: restrict that in postgres.hba")
		return nil
	}
	var admitting []rule
	var left []string
	for _, r := range s.Rules {
		if !r.isRemote() {
			continue
		}
		same := r.isLikeOurs()
		if r.Method == methodReject {
			var rules []reject
			rules, same = s.copyReject(r, admitting)
			copied = append(copied, rules...)
		} else {
			admitting = append(admitting, r)
		}
		if !same {
			left = append(left, r.String())
		}
	}
	if len(left) > 0 {
		s.warnings = append(s.warnings, "pgrun lets any role that has a password connect to every database from "+
			"cluster.networks, unless postgres.hba rejects it. These lines of the source's pg_hba.conf are not carried over, "+
			"or are carried over only for the existing roles; add the ones you need to postgres.hba:\n  "+strings.Join(left,
			"\n  "))
	}
	omitted, pairs := s.rejectOmitted(admitting)
	s.addWarning(pairs, "the new cluster will allow remote logins that the source's pg_hba.conf "+
		"does not allow, for these role:database pairs: %s. To block them, add rules with `method: reject` to postgres.hba")
	return append(copied, omitted...)
}

// copyReject converts the reject rule r to postgres.hba rules, and reports whether they are equivalent to r. If
// earlier rules admit some of the logins that r matches, the returned rules reject only the remaining logins.
func (s *Source) copyReject(r rule, earlier []rule) (rules []reject, same bool) {
	if r.isGeneral() || r.hasPattern() { // a rule for all databases and users would also reject the balancers
		return nil, false
	}
	exceptions := slices.DeleteFunc(slices.Clone(earlier), func(e rule) bool { return !e.mayOverlap(r) })
	same = true
	for _, d := range s.Databases {
		if d.Closed {
			continue
		}
		var users []string
		for _, user := range s.loginRoles() {
			switch {
			case !r.matchesLogin(d.Name, user):
			case anyMatches(exceptions, d.Name, user):
				same = false
			case !isKeyword(user.Name) && !isKeyword(d.Name):
				users = append(users, user.Name)
			}
		}
		rules = append(rules, r.rejectRules([]string{d.Name}, users)...)
	}
	if same {
		rules = r.rejectRules(r.Databases, r.Users)
	}
	return rules, same && len(rules) > 0
}

func anyMatches(rules []rule, database string, user role) bool {
	return slices.ContainsFunc(rules, func(r rule) bool { return r.matchesLogin(database, user) })
}

// rejectOmitted returns rules for the logins that match no rule in the source server's pg_hba.conf. The source denies
// them, but the new cluster would allow them. pairs lists those, as role:database, whose names no rule can have.
func (s *Source) rejectOmitted(admitting []rule) (rules []reject, pairs []string) {
	rejects := slices.DeleteFunc(slices.Clone(s.Rules), func(r rule) bool {
		return r.Method != methodReject || !r.isRemote() || r.isGeneral()
	})
	anywhere := rule{Type: "host", Address: all}
	for _, d := range s.Databases {
		var users []string
		for _, user := range s.loginRoles() {
			switch {
			case d.Closed, d.Name == "template1", user.NoPassword, anyMatches(admitting, d.Name, user),
				anyMatches(rejects, d.Name, user):
			case isKeyword(user.Name), isKeyword(d.Name), anywhere.rejectRules([]string{d.Name}, []string{user.Name}) == nil:
				pairs = append(pairs, user.Name+":"+d.Name)
			default:
				users = append(users, user.Name)
			}
		}
		rules = append(rules, anywhere.rejectRules([]string{d.Name}, users)...)
	}
	return rules, pairs
}
