package pguri

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Source is an external server, not managed by pgrun, from which a standby cluster replicates.
type Source struct {
	Hosts   []string // names or addresses; the one that accepts writes is used
	Port    int
	SSLMode string
}

// String names the source in messages.
func (s Source) String() string { return strings.Join(s.Hosts, ",") }

// ParseSource parses postgresql://HOST[,HOST...][:PORT][?sslmode=MODE]. Its errors do not include the URI, which may
// contain a password.
func ParseSource(uri string) (Source, error) {
	scheme, rest, _ := strings.Cut(uri, "://")
	if scheme != "postgresql" && scheme != "postgres" {
		return Source{}, errors.New("must be the name of a cluster, or postgresql://HOST:PORT")
	}
	if strings.Contains(rest, "@") {
		return Source{}, errors.New("leave out the user and the password: the standby cluster logs in as replicator, with " +
			"patroni.replication_password")
	}
	rest, query, _ := strings.Cut(rest, "?")
	hosts, _, _ := strings.Cut(rest, "/") // the database name is ignored: all databases are replicated
	var s Source
	for host := range strings.SplitSeq(hosts, ",") {
		if err := s.addHost(host); err != nil {
			return s, err
		}
	}
	s.Port = cmp.Or(s.Port, 5432)
	return s, s.setOptions(query)
}

func (s *Source) addHost(host string) error {
	name, port, err := ParseHost(host)
	if err != nil {
		return err
	}
	if port != 0 && s.Port != 0 && s.Port != port {
		return errors.New("all hosts must have the same port, since Patroni accepts only one")
	}
	s.Hosts, s.Port = append(s.Hosts, name), cmp.Or(port, s.Port)
	return nil
}

func (s *Source) setOptions(query string) error {
	options, err := url.ParseQuery(query)
	s.SSLMode = cmp.Or(options.Get("sslmode"), "prefer")
	options.Del("sslmode")
	if err != nil {
		return errors.New("the options after ? cannot be parsed: the only supported option is sslmode")
	}
	if len(options) > 0 {
		return errors.New("the only option is sslmode")
	}
	if !slices.Contains([]string{"prefer", "require", "verify-full"}, s.SSLMode) {
		return fmt.Errorf("sslmode %.20q is not supported: use \"prefer\", \"require\" or \"verify-full\"", s.SSLMode)
	}
	return nil
}
