package postgres

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/runner"
)

// Rule is a line of pg_hba.conf.
type Rule struct {
	// The type of the connection: local, host, hostssl, hostnossl, hostgssenc or
	// hostnogssenc. The default is host.
	Type string `yaml:"type"`
	// One or more databases, separated by commas. The default is all.
	Database string `yaml:"database"`
	// One or more roles, separated by commas; +group means the members of a group.
	// The default is all. From PostgreSQL 16 on, a name that begins with / is a
	// regular expression.
	User string `yaml:"user"`
	// A network (10.0.0.0/8) or an address; none with type local.
	Address string `yaml:"address"`
	// The authentication method: scram-sha-256, cert, peer (type local), reject, ldap, gss, radius or pam. The default is
	// scram-sha-256. With ldap, radius and pam, clients send the password in clear text. These methods therefore need type
	// hostssl or a loopback address, and ldap also needs TLS to its server.
	Method string `yaml:"method"`
	// Options of the method, by their names in pg_hba.conf. ldapbindpasswd and radiussecrets are secrets, and may come
	// from !env, !file or !command.
	Options Options `yaml:"options"`
	// Accepts that the rule does not hold behind HAProxy, where all clients have the balancer's address. Without this key,
	// site.yml refuses a rule that a client could bypass there.
	DirectOnly bool `yaml:"direct_only"`
}

// Options are the options of an authentication method.
type Options struct {
	// The password that PostgreSQL uses to bind to the LDAP server when it searches for a user.
	LDAPBindPassword config.Secret `yaml:"ldapbindpasswd"`
	// The shared secrets of the RADIUS servers, separated by commas.
	RADIUSSecrets config.Secret `yaml:"radiussecrets"`
	// Others are the remaining options, by their names in pg_hba.conf.
	Others map[string]string `yaml:",inline"`
}

func (o Options) secretOptions() map[string]config.Secret {
	return map[string]config.Secret{"ldapbindpasswd": o.LDAPBindPassword, "radiussecrets": o.RADIUSSecrets}
}

// sortedNames returns the names of the options that are set.
func (o Options) sortedNames() []string {
	list := slices.Collect(maps.Keys(o.Others))
	for name, secret := range o.secretOptions() {
		if secret.IsSet() {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

func (o Options) optionValue(name string) string {
	if secret, is := o.secretOptions()[name]; is {
		return secret.Reveal()
	}
	return o.Others[name]
}

func hbaTypes() []string {
	return []string{"local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"}
}

func hbaMethods() []string {
	return []string{"scram-sha-256", "cert", "peer", "reject", "ldap", "gss", "radius", "pam", "md5"}
}

func (r Rule) validate(v *runner.View, key string) {
	if !slices.Contains(hbaTypes(), r.connectionType()) {
		v.Problem(key+".type", "%q is not a connection type; use one of %s", r.Type, strings.Join(hbaTypes(), ", "))
	}
	r.validateMethod(v, key)
	for name, value := range map[string]string{"database": r.Database, "user": r.User} {
		for word := range strings.SplitSeq(value, ",") {
			if value != "" && !objects.ValidName(strings.TrimPrefix(strings.TrimSpace(word), "+")) ||
				strings.Contains(word, `"`) || strings.HasPrefix(word, "@") {
				v.Problem(key+"."+name, "%q cannot be written to pg_hba.conf", value)
			}
		}
	}
	r.validateAddress(v, key)
	r.validateOptions(v, key)
}

func (r Rule) validateMethod(v *runner.View, key string) {
	switch {
	case r.Method == "trust":
		v.Problem(key+".method", "the method \"trust\" lets in anyone who can reach the port; use \"scram-sha-256\", "+
			"or \"peer\" with type \"local\"")
	case !slices.Contains(hbaMethods(), r.authMethod()):
		v.Problem(key+".method", "%q is not a supported method; use one of %s", r.Method, strings.Join(hbaMethods(), ", "))
	case r.Method == "radius" && runner.Section[*cluster.Role](v).PostgresVersion >= 19:
		v.Problem(key+".method", "PostgreSQL 19 has removed the method \"radius\": use another one, such as \"pam\" or "+
			"\"ldap\", or stay with cluster.postgres_version: 18")
	case r.typeMismatch() != "":
		v.Problem(key+".method", "%s", r.typeMismatch())
	case r.cleartextProblem() != "":
		v.Problem(key+".method", "%s", r.cleartextProblem())
	case r.Method == "md5":
		v.Problem(key+".method", "with md5, anybody who has read a stored password hash can log in, "+
			"and PostgreSQL will remove this method: use scram-sha-256. That method already works for the roles that pgrun "+
			"created. Before switching, set a new password for every other role whose rolpassword in pg_authid begins with md5")
	}
}

func (r Rule) validateAddress(v *runner.View, key string) {
	if r.connectionType() == "local" {
		if r.Address != "" {
			v.Problem(key+".address", "a rule of type \"local\" cannot have an address")
		}
		return
	}
	network, err := parseNetwork(r.Address)
	switch {
	case err != nil:
		v.Problem(key+".address", "%q is not a network; use CIDR notation, such as 10.0.0.0/8", r.Address)
	case r.authMethod() != "reject" && r.authMethod() != "cert":
		runner.Section[*cluster.Role](v).RefuseOpen(v, key+".address", network)
	}
}

func parseNetwork(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil && address.Zone() == "" {
		return netip.PrefixFrom(address, address.BitLen()), nil
	}
	network, err := netip.ParsePrefix(text)
	return network.Masked(), err
}

// Sources returns the networks that the server accepts clients from: the cluster's networks and those in postgres.hba.
func (r *Role) Sources(networks []netip.Prefix) []netip.Prefix {
	all := slices.Clone(networks)
	for _, rule := range r.HBA {
		network, err := parseNetwork(rule.Address)
		if err == nil && rule.connectionType() != "local" && rule.authMethod() != "reject" && !slices.Contains(all, network) {
			all = append(all, network)
		}
	}
	return all
}

func (r Rule) connectionType() string { return cmp.Or(r.Type, "host") }

func (r Rule) authMethod() string { return cmp.Or(r.Method, "scram-sha-256") }

// Line formats the rule as a line of pg_hba.conf.
func (r Rule) Line() string {
	words := []string{r.connectionType(), hbaWords(r.Database), hbaWords(r.User)}
	if r.connectionType() != "local" {
		address := r.Address
		if network, err := parseNetwork(address); err == nil {
			address = network.String()
		}
		words = append(words, address)
	}
	words = append(words, r.authMethod())
	for _, name := range r.Options.sortedNames() {
		words = append(words, name+`="`+r.Options.optionValue(name)+`"`)
	}
	return strings.Join(words, " ")
}

// Unnamed returns the database roles, among those given, that the rule may match without naming them: through "all", a
// group or a regular expression. A quoted regular expression counts too, as it does in PostgreSQL.
func (r Rule) Unnamed(roles ...string) []string {
	named, open := map[string]bool{}, r.User == ""
	for word := range strings.SplitSeq(r.User, ",") {
		word = strings.TrimSpace(word)
		named[word] = true
		open = open || word == "all" || strings.HasPrefix(word, "+") || strings.HasPrefix(word, "/")
	}
	if !open {
		return nil
	}
	return slices.DeleteFunc(roles, func(role string) bool { return named[role] })
}

// Refusing returns a rule that rejects the given roles wherever this rule would admit them.
func (r Rule) Refusing(users ...string) Rule {
	return Rule{Type: r.Type, Database: r.Database, User: strings.Join(users, ","), Address: r.Address, Method: "reject"}
}

func hbaWords(list string) string { return logins.FormatNames(splitNames(list)...) }

// One invalid line invalidates the whole file: a reload keeps the old rules, and the next start fails.

// methodsForOption returns the authentication methods that accept a pg_hba.conf option. It does not cover the TLS
// options, which depend on the connection type.
func methodsForOption(option string) []string {
	switch {
	case option == "map":
		return []string{"peer", "gss", "cert"}
	case option == "krb_realm", option == "include_realm":
		return []string{"gss"}
	case option == "pamservice", option == "pam_use_hostname":
		return []string{"pam"}
	case slices.Contains([]string{"ldapserver", "ldapport", "ldapscheme", "ldaptls", "ldapprefix", "ldapsuffix",
		"ldapbasedn", "ldapbinddn", "ldapbindpasswd", "ldapsearchattribute", "ldapsearchfilter", "ldapurl"}, option):
		return []string{"ldap"}
	case slices.Contains([]string{"radiusservers", "radiussecrets", "radiusports", "radiusidentifiers"}, option):
		return []string{"radius"}
	}
	return nil
}

func (r Rule) validateOptions(v *runner.View, key string) {
	for _, name := range r.Options.sortedNames() {
		value := r.Options.Others[name]
		switch methods := methodsForOption(name); {
		case strings.ContainsAny(value, "\"\n\r"):
			v.Problem(key+".options", "%s=%q cannot be written to pg_hba.conf", name, value)
		case name == "clientcert" || name == "clientname":
			if r.connectionType() != "hostssl" {
				v.Problem(key+".options", "%s works with type hostssl only", name)
			}
		case methods == nil:
			v.Problem(key+".options", "%q is not an option of pg_hba.conf", name)
		case !slices.Contains(methods, r.authMethod()):
			v.Problem(key+".options", "the option %s applies to %s, not to the method %s",
				name, strings.Join(methods, ", "), r.authMethod())
		}
	}
	if missing := r.missingOption(); missing != "" {
		v.Problem(key+".options", "%s", missing)
	}
}

// missingOption describes a required option that the rule lacks, or returns "".
func (r Rule) missingOption() string {
	has := func(name string) bool { return r.Options.Others[name] != "" }
	switch r.authMethod() {
	case "ldap":
		how := has("ldapprefix") || has("ldapsuffix") || has("ldapbasedn")
		if !has("ldapurl") && (!has("ldapserver") || !how) {
			return "ldap needs ldapserver together with one of ldapprefix, ldapsuffix and ldapbasedn; alternatively, set ldapurl"
		}
	case "radius":
		if !has("radiusservers") || !r.Options.RADIUSSecrets.IsSet() {
			return "radius needs radiusservers and radiussecrets"
		}
	}
	return ""
}

// cleartextProblem describes where passwords would cross the network unencrypted, or returns "".
func (r Rule) cleartextProblem() string {
	if !slices.Contains([]string{"ldap", "pam", "radius"}, r.authMethod()) {
		return ""
	}
	network, err := parseNetwork(r.Address)
	here := r.connectionType() == "local" || err == nil && network.Addr().IsLoopback()
	if !here && !slices.Contains([]string{"hostssl", "hostgssenc"}, r.connectionType()) {
		return fmt.Sprintf("%s makes clients send their passwords in clear text, and type %s does not encrypt the "+
			"connection: use type hostssl", r.authMethod(), r.connectionType())
	}
	o := r.Options.Others
	server := o["ldapserver"]
	if r.authMethod() != "ldap" || o["ldaptls"] == "1" || o["ldapscheme"] == "ldaps" ||
		strings.HasPrefix(o["ldapurl"], "ldaps://") || server == "localhost" || server == "127.0.0.1" {
		return ""
	}
	return "PostgreSQL sends the passwords to the LDAP server in clear text: set `ldaptls: 1` or `ldapscheme: ldaps`"
}

// typeMismatch returns why the method does not work with the connection type, or "".
func (r Rule) typeMismatch() string {
	only := map[string]string{"peer": "local", "cert": "hostssl"}[r.authMethod()]
	switch {
	case only != "" && only != r.connectionType():
		return fmt.Sprintf("%s works with type %s only", r.authMethod(), only)
	case r.authMethod() == "gss" && r.connectionType() == "local":
		return "gss does not work with type local"
	}
	return ""
}
