// Package connstring writes the address of a cluster in the form that each driver or framework needs.
package connstring

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// Host is a name or an IP address, with a port.
type Host struct {
	Name string `json:"host"`
	Port int    `json:"port"`
}

// The values of Target.SessionAttrs, as libpq names them.
const (
	ReadWrite     = "read-write"
	PreferStandby = "prefer-standby"
)

// The values of Target.PoolMode.
const (
	NoPool          = "none"
	SessionPool     = "session"
	TransactionPool = "transaction"
)

// Target is where and how a client connects.
type Target struct {
	Hosts    []Host `json:"hosts"` // in the order in which they are tried
	PoolMode string `json:"pool_mode"`
	// SessionAttrs is set if the client, rather than a balancer, must find the leader or a replica.
	SessionAttrs string `json:"target_session_attrs,omitempty"`
	Timeout      int    `json:"connect_timeout"` // seconds, for each host

	Role, Database string `json:"-"`
	CAFile         string `json:"-"` // "" without TLS
}

// option is a keyword of a connection string. One without a value is left out.
type option struct{ key, value string }

func formatOptions(options []option, format, separator string, write func(string) string) string {
	var parts []string
	for _, o := range options {
		if o.value != "" {
			parts = append(parts, fmt.Sprintf(format, o.key, write(o.value)))
		}
	}
	return strings.Join(parts, separator)
}

// ifTLS returns the text if the server is to be verified.
func (t Target) ifTLS(text string) string {
	if t.CAFile == "" {
		return ""
	}
	return text
}

// ifPooled returns the text if the client shares its session with others.
func (t Target) ifPooled(text string) string {
	if t.PoolMode != TransactionPool {
		return ""
	}
	return text
}

func (t Target) tlsOptions() []option {
	return []option{{"sslmode", t.ifTLS("verify-full")}, {"sslrootcert", t.CAFile}}
}

func (t Target) libpqOptions() []option {
	return append([]option{{"target_session_attrs", t.SessionAttrs}, {"connect_timeout", strconv.Itoa(t.Timeout)}},
		t.tlsOptions()...)
}

// HostList returns the hosts with their ports, as a URI has them.
func (t Target) HostList() string {
	return lists.Join(t.Hosts, ",", func(h Host) string { return net.JoinHostPort(h.Name, strconv.Itoa(h.Port)) })
}

// splitHosts returns the values of libpq's keywords host and port.
func (t Target) splitHosts() (host, port string) {
	var names, ports []string
	for _, h := range t.Hosts {
		names, ports = append(names, h.Name), append(ports, strconv.Itoa(h.Port))
	}
	return strings.Join(names, ","), strings.Join(ports, ",")
}

// escapeQuery keeps a path and a list readable.
func escapeQuery(value string) string {
	return strings.NewReplacer("%2F", "/", "%2C", ",").Replace(escape.URL(value))
}

func (t Target) formatURI(options []option) string {
	u := url.URL{Scheme: "postgresql", User: url.User(t.Role), Host: t.HostList(), Path: "/" + t.Database,
		RawQuery: formatOptions(options, "%s=%s", "&", escapeQuery)}
	return u.String()
}

// URI returns the connection URI for libpq.
func (t Target) URI() string { return t.formatURI(t.libpqOptions()) }

// Psql returns a shell command.
func (t Target) Psql() string { return "psql " + quote.Shell(t.URI()) }

// JDBC returns the URL for pgJDBC.
func (t Target) JDBC() string {
	serverType := map[string]string{ReadWrite: "primary", PreferStandby: "preferSecondary"}[t.SessionAttrs]
	options := []option{
		{"targetServerType", serverType}, {"connectTimeout", strconv.Itoa(t.Timeout)}, {"prepareThreshold", t.ifPooled("0")},
	}
	return "jdbc:postgresql://" + t.HostList() + "/" + escape.URL(t.Database) + "?user=" + url.QueryEscape(t.Role) +
		"&" + formatOptions(append(options, t.tlsOptions()...), "%s=%s", "&", escapeQuery)
}

// DotNet returns the connection string for Npgsql.
func (t Target) DotNet() string {
	return formatOptions([]option{
		{"Host", t.HostList()}, {"Username", t.Role}, {"Database", t.Database},
		{"Target Session Attributes", t.SessionAttrs}, {"Timeout", strconv.Itoa(t.Timeout)},
		{"SSL Mode", t.ifTLS("VerifyFull")}, {"Root Certificate", t.CAFile},
	}, "%s=%s", ";", quoteDotNet)
}

func quoteDotNet(value string) string {
	if !strings.ContainsAny(value, `;'"=`) && !strings.ContainsFunc(value, unicode.IsSpace) {
		return value
	}
	return `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
}
