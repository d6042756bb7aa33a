// Package logins carries the rules of postgres.hba to the ports in front of PostgreSQL, and explains where a rule does
// not work.
//
// PgBouncer terminates TLS, so it verifies a client's certificate itself. It then has no password for the server, and
// vouches for the client: it authenticates as itself, and a user name map lets it be the roles of the cert rules.
package logins

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// Keywords of pg_hba.conf.
const (
	all    = "all"
	cert   = "cert"
	ldap   = "ldap"
	local  = "local"
	reject = "reject"
	scram  = "scram-sha-256"
)

// Rule is a rule of postgres.hba, with its defaults filled in and without its secrets.
type Rule struct {
	Type      string       `json:"type"`
	Databases []string     `json:"databases"`
	Users     []string     `json:"users"`
	Network   netip.Prefix `json:"network"`
	Method    string       `json:"method"`
	Options   Options      `json:"options,omitempty"`
	// HasBindPassword is set if the rule has the secret option ldapbindpasswd.
	HasBindPassword bool `json:"has_bind_password,omitempty"`
	IsDirectOnly    bool `json:"direct_only,omitempty"`
}

// Options are a rule's options, by their names in pg_hba.conf.
type Options map[string]string

// Policy is what a database host publishes about client authentication.
type Policy struct {
	Rules []Rule `json:"rules"`
	// Roles are those of postgres.roles that may use a pooler. Privileged are the roles that may not.
	Roles      []string `json:"roles"`
	Privileged []string `json:"privileged"`
	// ClientCA is postgres.client_ca.
	ClientCA string `json:"client_ca,omitempty"`
	// OwnSetting names a parameter that changes how the server verifies certificates, or is "".
	OwnSetting string `json:"own_setting,omitempty"`
}

// Published is the policy's place in what the postgres role publishes.
type Published struct {
	Logins Policy `json:"logins"`
}

// LoginPolicy returns the policy.
func (p Published) LoginPolicy() Policy { return p.Logins }

// Holder is a value that embeds [Published].
type Holder interface{ LoginPolicy() Policy }

// Of returns the policy of this host if it is a database host, and otherwise that of the first one.
func Of(v *runner.View) Policy {
	if own, ok := runner.Published[Published](v.Host, "postgres"); ok {
		return own.Logins
	}
	for p := range v.Each("postgres") {
		if first, ok := runner.Published[Published](p, "postgres"); ok {
			return first.Logins
		}
	}
	return Policy{}
}

// NeedsCA reports whether a rule verifies client certificates.
func (p Policy) NeedsCA() bool { return slices.ContainsFunc(p.Rules, Rule.NeedsCA) }

// LDAPPorts returns the ports of the LDAP servers that the rules name.
func (p Policy) LDAPPorts() []uint16 {
	var ports []uint16
	for _, r := range p.Rules {
		if r.Method == ldap {
			ports = append(ports, r.ldapPort())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// ldapURL matches the scheme and the port of an ldapurl. net/url would reject some of the filters that follow.
var ldapURL = regexp.MustCompile(`^(?i)(ldaps?)://(?:\[[^]]*]|[^:/?]*)(?::(\d+))?`)

func (r Rule) ldapPort() uint16 {
	scheme, port := r.Options["ldapscheme"], r.Options["ldapport"]
	if url := ldapURL.FindStringSubmatch(r.Options["ldapurl"]); url != nil { // it comes later in the line, and so counts
		scheme, port = url[1], url[2]
	}
	if number, err := strconv.ParseUint(port, 10, 16); err == nil && number > 0 {
		return uint16(number)
	}
	if strings.EqualFold(scheme, "ldaps") {
		return 636
	}
	return 389
}

// NeedsCA reports whether the rule verifies client certificates.
func (r Rule) NeedsCA() bool {
	return r.Method == cert || r.Method != reject && r.Options["clientcert"] != ""
}

func (r Rule) isPasswordOnly() bool { return r.Method == scram && !r.NeedsCA() }

// canMatchPooled reports whether the rule is for a type of connection that PgBouncer accepts.
func (r Rule) canMatchPooled() bool { return r.Type != local && r.Type != "hostgssenc" }

// hasPattern reports whether the rule has a group or a regular expression. PgBouncer can match neither.
func (r Rule) hasPattern() bool {
	return slices.ContainsFunc(slices.Concat(r.Databases, r.Users), func(word string) bool {
		return strings.HasPrefix(word, "+") || strings.HasPrefix(word, "/") || word == "samerole" || word == "samegroup"
	})
}

// IsUnenforceable reports whether the rule keeps passwords out, for clients that PgBouncer cannot recognize.
func (r Rule) IsUnenforceable() bool {
	return r.canMatchPooled() && r.hasPattern() && r.Method != scram
}

var plainWord = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_$]*$`)

// FormatNames returns a field of pg_hba.conf. It quotes names that are not plain words, so that no character in a name
// can end the field. A group's + prefix stays outside the quotes; otherwise it would be part of the name.
func FormatNames(names ...string) string {
	var words []string
	for _, word := range names {
		name, group := strings.CutPrefix(word, "+")
		if !plainWord.MatchString(name) {
			name = quote.Identifier(name)
		}
		if group {
			name = "+" + name
		}
		words = append(words, name)
	}
	return strings.Join(words, ",")
}

// formatLine returns the rule as a line of pg_hba.conf, with the given method in place of its own method and options.
func (r Rule) formatLine(method string) string {
	words := []string{r.Type, FormatNames(r.Databases...), FormatNames(r.Users...)}
	if r.Type != local {
		words = append(words, r.Network.String())
	}
	return strings.Join(append(words, method), " ")
}

func contains(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}
