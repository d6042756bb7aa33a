package importer

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pguri"
	"github.com/pgrun/pgrun/modules/quote"
)

// Source says where a server is, and as whom to log in. It is stored in etcd.
type Source struct {
	Hosts       []string `json:"hosts"` // the one that is a primary is used
	Ports       []string `json:"ports"` // one for each host
	User        string   `json:"user"`
	Database    string   `json:"database,omitempty"` // for the first connection; "" is postgres
	SSLMode     string   `json:"sslmode"`
	SSLRootCert string   `json:"sslrootcert,omitempty"`

	ChannelBinding string `json:"channel_binding,omitempty"`
}

// String names the server in messages.
func (s Source) String() string { return strings.Join(s.Hosts, ",") }

func (s Source) isAuthenticated() bool {
	return s.ChannelBinding == "require" || strings.HasPrefix(s.SSLMode, "verify") || s.SSLRootCert != ""
}

// ParseSource parses postgresql://USER@HOST[:PORT][,HOST...][/DATABASE][?OPTIONS]. Its errors do not include the URI,
// which may contain a password.
func ParseSource(uri string) (s Source, err error) {
	scheme, rest, _ := strings.Cut(uri, "://")
	user, rest, hasUser := strings.Cut(rest, "@")
	if scheme != "postgresql" && scheme != "postgres" || !hasUser || user == "" {
		return s, errors.New("must be postgresql://ROLE@HOST:PORT")
	}
	if strings.Contains(user, ":") {
		return s, errors.New("leave out the password: pgrun takes it from that role's entry in postgres.roles")
	}
	rest, query, _ := strings.Cut(rest, "?")
	hosts, database, _ := strings.Cut(rest, "/")
	if s.User, err = url.PathUnescape(user); err != nil {
		return s, errors.New("the role has a % without two hexadecimal digits")
	}
	if s.Database, err = url.PathUnescape(database); err != nil {
		return s, errors.New("the database has a % without two hexadecimal digits")
	}
	for host := range strings.SplitSeq(hosts, ",") {
		name, port, err := pguri.ParseHost(host)
		if err != nil {
			return s, err
		}
		s.Hosts, s.Ports = append(s.Hosts, name), append(s.Ports, strconv.Itoa(cmp.Or(port, 5432)))
	}
	err = s.setOptions(query)
	return s, err
}

func (s *Source) setOptions(query string) error {
	options, err := url.ParseQuery(query)
	if err != nil {
		return errors.New("the options after ? cannot be parsed: write NAME=VALUE&NAME=VALUE")
	}
	var security pguri.Security
	for name, values := range options {
		if err := security.Set(name, values[len(values)-1]); err != nil { // the last one counts, as in libpq
			return err
		}
	}
	if err := security.Complete(); err != nil {
		return err
	}
	s.SSLMode, s.SSLRootCert, s.ChannelBinding = security.SSLMode, security.SSLRootCert, security.ChannelBinding
	if s.SSLRootCert == pguri.SystemCA {
		s.SSLRootCert = pguri.DebianCAFile
	}
	switch modes := []string{"disable", "prefer", "require", "verify-ca", "verify-full"}; {
	case !slices.Contains(modes, s.SSLMode):
		return fmt.Errorf("sslmode %.20q is not one of %s", s.SSLMode, strings.Join(modes, ", "))
	case strings.HasPrefix(s.SSLMode, "verify") && s.SSLRootCert == "":
		return fmt.Errorf("sslmode=%s needs sslrootcert, with the path of the CA's certificate on the members", s.SSLMode)
	}
	return nil
}

// formatConninfo returns a connection string without the password, which libpq and pgconn both read.
func (s Source) formatConninfo(database string) string {
	text := formatKeyword("host", strings.Join(s.Hosts, ",")) + formatKeyword("port", strings.Join(s.Ports, ",")) +
		formatKeyword("user", s.User) + formatKeyword("dbname", database) + formatKeyword("sslmode", s.SSLMode)
	if s.SSLRootCert != "" {
		text += formatKeyword("sslrootcert", s.SSLRootCert)
	}
	if s.ChannelBinding != "" {
		text += formatKeyword("channel_binding", s.ChannelBinding)
	}
	return text + "connect_timeout=10 target_session_attrs=read-write "
}

func formatKeyword(name, value string) string { return name + "=" + quote.Conninfo(value) + " " }

// ExplainIAM returns an addition to the advice for a failed login, if RDS may have expected an IAM token.
func ExplainIAM(err error) string {
	if text := err.Error(); !strings.Contains(text, "PAM authentication failed") &&
		!strings.Contains(text, "did not authenticate using channel binding") {
		return ""
	}
	return ". RDS accepts no password from a member of rds_iam, even an indirect one: revoke that membership, and see " +
		sharedOwnerManual
}
