package pguri

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// SystemCA is the value of sslrootcert for the operating system's CAs, and DebianCAFile is where the hosts have them.
// libpq knows that value only from version 16 on.
const (
	SystemCA     = "system"
	DebianCAFile = "/etc/ssl/certs/ca-certificates.crt"
)

const (
	// ignoredOptions only tune a client's session. Neon's endpoint in "options" is also in the host name, which TLS sends.
	ignoredOptions = `application_name fallback_application_name connect_timeout target_session_attrs client_encoding
options keepalives keepalives_idle keepalives_interval keepalives_count tcp_user_timeout schema connection_limit
pool_timeout supa uselibpqcompat`
	unsupportedOptions = `sslcert sslkey sslpassword sslcertmode sslcrl sslcrldir ssl_min_protocol_version
ssl_max_protocol_version require_auth requirepeer gssencmode`
)

// Security is what the options of a URI demand of a connection.
type Security struct {
	SSLMode, SSLRootCert, ChannelBinding string
	IsBindingImplied                     bool // no option has asked for it

	needsTLS bool
}

// Set takes one option of a URI as a service prints it. An unknown name is not in the error, since it may be a part
// of a password.
func (s *Security) Set(name, value string) error {
	switch option := name + "=" + value; {
	case name == "sslmode":
		s.SSLMode = cmp.Or(value, s.SSLMode)
	case name == "sslrootcert":
		s.SSLRootCert = cmp.Or(value, s.SSLRootCert)
	case name == "channel_binding":
		s.ChannelBinding = cmp.Or(value, s.ChannelBinding)
	case option == "ssl=true", option == "sslnegotiation=direct":
		s.needsTLS = true
	case option == "gssencmode=disable", option == "gssencmode=prefer", option == "sslnegotiation=postgres",
		slices.Contains(strings.Fields(ignoredOptions), name):
	case name == "pgbouncer":
		return errors.New("the URI is a pooler's, which cannot replicate: use the service's direct connection")
	case slices.Contains(strings.Fields(unsupportedOptions), name):
		return fmt.Errorf("pgrun does not support the option %s: leave it out if you can do without it; "+
			"sslmode=verify-full and channel_binding=require both authenticate the server", name)
	default:
		return errors.New(`the URI has an unknown option after "?": the only options that pgrun needs are sslmode, ` +
			"sslrootcert and channel_binding")
	}
	return nil
}

// Complete sets the defaults, and rejects options that contradict each other. A connection is encrypted, and the server
// proves by channel binding that it knows the password, unless the options have a CA for that, or decline.
func (s *Security) Complete() error {
	if !slices.Contains([]string{"", "disable", "prefer", "require"}, s.ChannelBinding) {
		return errors.New("channel_binding must be disable, prefer or require")
	}
	if s.SSLRootCert == SystemCA {
		if s.SSLMode = cmp.Or(s.SSLMode, "verify-full"); s.SSLMode != "verify-full" {
			return errors.New("sslrootcert=system needs sslmode=verify-full, since anybody can get such a certificate")
		}
	}
	if s.SSLMode = cmp.Or(s.SSLMode, "require"); s.SSLMode == "require" && s.SSLRootCert+s.ChannelBinding == "" {
		s.ChannelBinding, s.IsBindingImplied = "require", true
	}
	if !s.needsTLS && s.ChannelBinding != "require" {
		return nil
	}
	switch s.SSLMode {
	case "disable":
		return errors.New("another option of the URI needs TLS: leave sslmode=disable out")
	case "allow", "prefer":
		s.SSLMode = "require"
	}
	return nil
}

// AdviseOnSecurity returns what to do about a login that the defaults of Complete have prevented, or "".
func AdviseOnSecurity(err error) string {
	switch text := strings.ToLower(err.Error()); {
	case strings.Contains(text, "refused tls"):
		return "set `ssl = on` on the source; or, to send the rows unencrypted, add ?sslmode=prefer to the URI"
	case strings.Contains(text, "channel binding"), strings.Contains(text, "channel_binding"):
		return "pgrun cannot tell that this is the right server. Let the role log in by scram-sha-256, with a password " +
			"that is stored that way; or add ?sslmode=verify-full&sslrootcert=FILE to the URI; or, to do without that " +
			"check, ?channel_binding=disable"
	}
	return ""
}
